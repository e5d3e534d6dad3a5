//! Builds the parts of a message. A [`Phrase`] is text in which two kinds of words are marked:
//!
//! - A *quote* repeats text of the user's manifest. Before a finding is shown, its filter looks for
//!   credentials in the quotes, and only there.
//! - A *suggestion* names an edit of the manifest, such as a value to write. A test applies it.
//!
//! A quote can't stay unmarked by accident: a `&str` converts to a phrase only if it is `'static`,
//! so text from a manifest needs a function such as [`quote`].

use std::borrow::Cow;
use std::fmt::{self, Display};
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::{VALUE_MAX, escaped, quoted, shortened};

/// Length of the longest text that a quote keeps for the filter, in bytes. The longest valid URL
/// has half of that.
const ORIGINAL_MAX: usize = 4096;

/// Fills the `{}` of a template with numbers, constants and other phrases.
macro_rules! phrase {
    ($template:literal, $($part:expr),+ $(,)?) => {{
        const {
            let parts = [$(stringify!($part)),+].len();
            let holes = $crate::base::text::phrase::count_holes($template);
            assert!(holes == parts, "each part needs one hole");
        }
        $crate::base::text::phrase::Phrase::fill(
            $template,
            [$($crate::base::text::phrase::Phrase::from($part)),+],
        )
    }};
}
pub(crate) use phrase;

/// A part of a message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Phrase {
    text: Cow<'static, str>,
    /// The quotes and suggestions in `text`. The quotes are sorted by position.
    marks: Vec<MarkedWords>,
}

/// Some words of a phrase.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct MarkedWords {
    range: Range<usize>,
    role: WordRole,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum WordRole {
    /// The words quote a manifest. `has_marks` means quotation marks. For `substitute`, see
    /// [`Phrase::if_removed`].
    Quote { original: Original, has_marks: bool, substitute: Option<Cow<'static, str>> },
    /// The words are the value or the key of an edit, as YAML.
    Suggestion(Suggestion),
}

/// Whether a quote is shown in quotation marks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum QuoteStyle {
    Quoted,
    Bare,
}

/// The text of a manifest from which a quote was made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Original {
    /// The quote shows the text unchanged, so no copy is kept.
    AsShown,
    /// The quote has escaped or shortened this text.
    Altered(String),
    /// The text is longer than [`ORIGINAL_MAX`], and isn't kept.
    TooLong,
}

/// A quote, as a filter sees it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Quote<'p> {
    /// The whole text of the manifest, or `None` if it was too long to keep.
    pub(crate) text: Option<&'p str>,
    pub(crate) has_quotation_marks: bool,
    /// See [`Phrase::if_removed`].
    pub(crate) substitute: Option<&'p str>,
}

impl Quote<'_> {
    /// Escapes and shortens `text`, and puts it in quotation marks if this quote has them.
    pub(crate) fn show(self, text: &str) -> String {
        if self.has_quotation_marks { quoted(text) } else { escaped(&shortened(text, VALUE_MAX)) }
    }
}

/// An edit of the manifest that a phrase names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Suggestion {
    pub(crate) action: FixAction,
    /// The field to edit, if the message is about another field.
    pub(crate) field: Option<Cow<'static, str>>,
}

/// What a suggestion does to the field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FixAction {
    /// Writes a value.
    Write,
    /// Writes one value from the full list of those that the field allows. Unlike with `Write`,
    /// the edit may not be enough: most of these values need changes in other fields too.
    Choose,
    /// Gives the field another key.
    Rename,
    /// Removes the field.
    Remove,
}

/// What a check has found in an input: the problem and the fix. A rule adds the field and its id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InputFinding {
    /// Empty if the rejected value needs no explanation.
    pub(crate) problem: Phrase,
    pub(crate) fix: Phrase,
}

impl InputFinding {
    pub(crate) fn new(problem: impl Into<Phrase>, fix: impl Into<Phrase>) -> Self {
        Self { problem: problem.into(), fix: fix.into() }
    }
}

impl Display for InputFinding {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.problem.is_empty() { "" } else { "; " };
        write!(formatter, "{}{separator}{}", self.problem, self.fix)
    }
}

impl Phrase {
    /// Does the work of [`phrase!`].
    pub(crate) fn fill<const PARTS: usize>(template: &'static str, parts: [Self; PARTS]) -> Self {
        let length = template.len() + parts.iter().map(|part| part.text.len()).sum::<usize>();
        let mut filled = Self { text: String::with_capacity(length).into(), ..Self::default() };
        let mut parts = parts.into_iter();
        let mut rest = template;
        while let Some((before, after)) = rest.split_once('{') {
            filled.text.to_mut().push_str(before);
            if let Some(after_hole) = after.strip_prefix('}') {
                filled.append(parts.next().unwrap_or_default());
                rest = after_hole;
            } else {
                filled.text.to_mut().push('{');
                rest = after;
            }
        }

        filled.text.to_mut().push_str(rest);
        filled
    }

    /// Joins phrases with commas.
    pub(crate) fn list(items: impl IntoIterator<Item = Self>) -> Self {
        let mut list = Self::default();
        for (index, item) in items.into_iter().enumerate() {
            if index > 0 {
                list.text.to_mut().push_str(", ");
            }
            list.append(item);
        }
        list
    }

    fn append(&mut self, other: Self) {
        let start = self.text.len();
        self.text.to_mut().push_str(&other.text);
        for MarkedWords { range, role } in other.marks {
            self.marks.push(MarkedWords { range: start + range.start..start + range.end, role });
        }
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.text.is_empty()
    }

    /// Replaces each quote, with its quotation marks, for which `replace` returns other words.
    /// Returns whether any was replaced. If so, the phrase forgets its quotes and suggestions,
    /// whose ranges no longer fit the text.
    pub(crate) fn replace_quotes(&mut self, replace: impl Fn(Quote<'_>) -> Option<String>) -> bool {
        let mut replaced: Option<String> = None;
        // Back to front, so that a replacement doesn't shift the ranges that are still to come.
        for MarkedWords { range, role } in self.marks.iter().rev() {
            let WordRole::Quote { original, has_marks, substitute } = role else { continue };
            let quotation_mark_bytes = usize::from(*has_marks);
            let inner = range.start + quotation_mark_bytes..range.end - quotation_mark_bytes;
            let text = match original {
                Original::AsShown => self.text.get(inner),
                Original::Altered(text) => Some(text.as_str()),
                Original::TooLong => None,
            };

            let quote =
                Quote { text, has_quotation_marks: *has_marks, substitute: substitute.as_deref() };
            if let Some(words) = replace(quote) {
                let text = replaced.get_or_insert_with(|| self.text.to_string());
                text.replace_range(range.clone(), &words);
            }
        }

        let Some(text) = replaced else { return false };
        *self = Self { text: text.into(), ..Self::default() };
        true
    }

    /// Sets the words, such as "the stored value", that a fix shows instead of this quote if the
    /// filter removes the quote as a possible credential.
    pub(crate) fn if_removed(mut self, words: &'static str) -> Self {
        for mark in &mut self.marks {
            if let WordRole::Quote { substitute, .. } = &mut mark.role {
                *substitute = Some(words.into());
            }
        }
        self
    }

    /// Lists the edits that the phrase names, each with the marked words.
    #[cfg(test)]
    pub(crate) fn suggestions(&self) -> impl Iterator<Item = (&Suggestion, &str)> {
        self.marks.iter().filter_map(|mark| match &mark.role {
            WordRole::Suggestion(suggestion) => Some((suggestion, &self.text[mark.range.clone()])),
            WordRole::Quote { .. } => None,
        })
    }

    /// Says that the phrase's edits are for another field than the one that the message is about.
    pub(crate) fn at(mut self, field: impl Into<Cow<'static, str>>) -> Self {
        let field = field.into();
        for mark in &mut self.marks {
            if let WordRole::Suggestion(suggestion) = &mut mark.role {
                suggestion.field = Some(field.clone());
            }
        }
        self
    }

    fn suggesting(mut self, action: FixAction) -> Self {
        let role = WordRole::Suggestion(Suggestion { action, field: None });
        self.marks.push(MarkedWords { range: 0..self.text.len(), role });
        self
    }

    fn quoting(text: &str, style: QuoteStyle) -> Self {
        let has_marks = style == QuoteStyle::Quoted;
        let shown =
            Quote { text: None, has_quotation_marks: has_marks, substitute: None }.show(text);
        let quotation_mark_bytes = usize::from(has_marks);
        let inner = quotation_mark_bytes..shown.len() - quotation_mark_bytes;
        let original = if shown.get(inner) == Some(text) {
            Original::AsShown
        } else if text.len() <= ORIGINAL_MAX {
            Original::Altered(text.to_owned())
        } else {
            Original::TooLong
        };

        let role = WordRole::Quote { original, has_marks, substitute: None };
        Self { marks: vec![MarkedWords { range: 0..shown.len(), role }], text: shown.into() }
    }
}

impl Display for Phrase {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text)
    }
}

impl From<&'static str> for Phrase {
    fn from(words: &'static str) -> Self {
        Self { text: words.into(), ..Self::default() }
    }
}

impl From<&Self> for Phrase {
    fn from(phrase: &Self) -> Self {
        phrase.clone()
    }
}

macro_rules! from_numbers {
    ($($number:ty),+) => {$(
        impl From<$number> for Phrase {
            fn from(number: $number) -> Self {
                plain(number)
            }
        }
    )+};
}
from_numbers!(u16, u64, usize, i64, i128);

/// Counts the `{}` in a template.
pub(crate) const fn count_holes(template: &str) -> usize {
    let mut count = 0;
    let mut rest = template.as_bytes();
    while let [first, after @ ..] = rest {
        if *first == b'{' && matches!(after, [b'}', ..]) {
            count += 1;
        }
        rest = after;
    }

    count
}

/// Quotes a text that is taken or derived from the manifest, in quotation marks.
pub(crate) fn quote(text: &str) -> Phrase {
    Phrase::quoting(text, QuoteStyle::Quoted)
}

/// Quotes like [`quote`], but without quotation marks.
pub(crate) fn bare(text: impl Display) -> Phrase {
    Phrase::quoting(&text.to_string(), QuoteStyle::Bare)
}

/// Returns words that hold no value of the manifest, such as the path of a field.
pub(crate) fn plain(words: impl Display) -> Phrase {
    Phrase { text: words.to_string().into(), ..Phrase::default() }
}

/// Names a value to write, as YAML.
pub(crate) fn value(yaml: impl Into<Phrase>) -> Phrase {
    yaml.into().suggesting(FixAction::Write)
}

/// Names a string to write, in quotation marks.
pub(crate) fn string(text: &'static str) -> Phrase {
    value(phrase!("\"{}\"", text))
}

/// Names one of all values that a field allows, as YAML.
pub(crate) fn choice(yaml: impl Into<Phrase>) -> Phrase {
    yaml.into().suggesting(FixAction::Choose)
}

/// Lists all values that a field allows.
pub(crate) fn choices(words: &[&'static str]) -> Phrase {
    Phrase::list(words.iter().map(|word| choice(*word)))
}

/// Names the key to write instead of a field's own, as YAML.
pub(crate) fn key(yaml: impl Into<Phrase>) -> Phrase {
    yaml.into().suggesting(FixAction::Rename)
}

/// Marks words that advise to remove a field.
pub(crate) fn removal(words: impl Into<Phrase>) -> Phrase {
    words.into().suggesting(FixAction::Remove)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_quotes_are_replaced() {
        let inner = phrase!("{} would replace {}", quote("to"), bare("from"));
        let mut outer = phrase!("can't change from {} to {ä}: {}", 1_i64, inner);
        assert_eq!(outer.as_str(), "can't change from 1 to {ä}: \"to\" would replace from");
        assert!(outer.replace_quotes(|quote| Some(quote.show("?"))));
        assert_eq!(outer.as_str(), "can't change from 1 to {ä}: \"?\" would replace ?");
    }

    #[test]
    fn suggestions_keep_their_words_and_fields() {
        let fix = phrase!("write {}, or {}", string("30m"), removal("remove that").at("spec.a"));
        let fix = phrase!("first {}", fix);
        let found = fix.suggestions().map(|(it, words)| (it.action, it.field.as_deref(), words));
        assert_eq!(
            found.collect::<Vec<_>>(),
            [
                (FixAction::Write, None, "\"30m\""),
                (FixAction::Remove, Some("spec.a"), "remove that")
            ]
        );
    }
}
