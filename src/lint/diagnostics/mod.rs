//! Shows findings in a text to people and to programs.
//!
//! [`text`] shows findings as a compiler does, with the value underlined; the other modules write
//! what CI systems read. All formats escape untrusted text.

pub(crate) mod github;
pub(crate) mod json;
pub(crate) mod sarif;
mod sentence;
mod source;
#[cfg(test)]
mod tests;
pub(crate) mod text;

pub(crate) use sentence::Sentence;
pub use source::{Position, Region, Source};

use crate::base::text::quoted;
use crate::lint::manifest::Location;

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Level {
    /// The object is rejected.
    Error,
    /// The object is valid, but unwise.
    Warning,
}

impl Level {
    /// Returns the level's name, which is the same in every format.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warning => "warning",
        }
    }
}

/// A finding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The severity.
    pub level: Level,
    /// Id of the rule or warning.
    pub rule: String,
    /// What is wrong, without the rule's id.
    pub message: String,
    /// How to fix the problem.
    pub help: Option<String>,
    /// Kubernetes field path, if the finding is about a field.
    pub field: Option<String>,
    /// The field as a JSON pointer (RFC 6901) into the object, if the text contains the object.
    pub pointer: Option<String>,
    /// The object that the finding is about, such as `Etcd prod/main`.
    pub object: Option<String>,
    /// The position in the text; `None` if the finding is about the whole file.
    pub place: Option<Location>,
}

impl Finding {
    /// Returns a finding about a whole file.
    pub(crate) fn new(level: Level, rule: &str, message: String, help: Option<String>) -> Self {
        let rule = rule.to_owned();
        Self { level, rule, message, help, field: None, pointer: None, object: None, place: None }
    }

    /// Names the object that the finding is about.
    pub(crate) fn about(self, object: &str) -> Self {
        Self { object: Some(object.to_owned()), ..self }
    }

    /// Adds advice after the existing help.
    pub(crate) fn add_help(&mut self, more: &str) {
        self.help = Some(
            self.help.take().map_or_else(|| more.to_owned(), |help| format!("{help}; {more}")),
        );
    }

    /// Returns the finding of a rule about a field. To the message `Required value`, it adds
    /// whether the field is missing or empty, which `place` shows.
    pub(crate) fn at_field(
        level: Level,
        rule: &str,
        field: &str,
        sentence: Sentence,
        place: Location,
    ) -> Self {
        let Sentence { what, help } = sentence;
        let message =
            if what == sentence::REQUIRED_VALUE { describe_required(field, place) } else { what };
        Self {
            field: Some(field.to_owned()),
            place: Some(place),
            ..Self::new(level, rule, message, help)
        }
    }
}

/// Whether a message rejects the key of a map, and not its value, as `Invalid value: "a b": …` does
/// for the field `spec.labels[a b]`.
pub(crate) fn is_about_its_key(field: &str, what: &str) -> bool {
    let Some((_, key)) = field.strip_suffix(']').and_then(|field| field.split_once('[')) else {
        return false;
    };
    let Some((_, value)) = what.split_once("Invalid value: ") else { return false };
    value.starts_with(&format!("{}: ", quoted(key)))
}

/// Returns the message for a required value that is missing or empty.
fn describe_required(field: &str, place: Location) -> String {
    // The name is what follows the last dot, unless that dot is in a map's key: `labels[a.b/c]`.
    let key = field.strip_suffix(']').and_then(|field| field.rsplit_once('[')).map(|(_, key)| key);
    let name =
        key.filter(|key| key.contains('.')).or_else(|| field.rsplit('.').next()).unwrap_or(field);
    let how = if place.missing { "missing" } else { "empty" };
    format!("{}: \"{name}\" is {how}", sentence::REQUIRED_VALUE)
}

/// Findings of one text.
#[derive(Debug)]
pub struct Report {
    /// The text.
    pub source: Source,
    /// The findings, in the order of the text.
    pub findings: Vec<Finding>,
}
