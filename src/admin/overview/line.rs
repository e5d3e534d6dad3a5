//! A line of text for a person, with the mark that gives it a colour.

use crate::base::text::{escaped, shortened};

/// Maximum length of untrusted text in a line, in characters.
const TEXT_MAX: usize = 600;

/// One line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Line {
    /// The kind of line.
    pub mark: Mark,
    /// The text of the line.
    pub text: String,
}

/// Kinds of lines, which determine their colours.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    /// Nothing special.
    Plain,
    /// A title.
    Title,
    /// A good state.
    Good,
    /// A problem.
    Bad,
    /// Something that waits.
    Waiting,
}

pub(super) fn line(mark: Mark, text: impl Into<String>) -> Line {
    Line { mark, text: text.into() }
}

/// Escapes and shortens untrusted text.
pub(super) fn clean(text: &str) -> String {
    escaped(&shortened(text, TEXT_MAX))
}
