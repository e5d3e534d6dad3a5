//! The problem and the fix of each violation in a record.

use serde::Deserialize;

use super::entry::RecordedViolation;
use super::item::Recorded;
use super::stored_messages::parse_value;
use crate::lint::diagnostics::{Sentence, is_about_its_key};

/// A violation with the parts of its message.
pub(crate) struct ExplainedViolation<'r> {
    pub(crate) found: &'r RecordedViolation,
    pub(crate) sentence: Sentence,
    /// The value as the problem shows it. Empty if the problem shows none.
    pub(crate) value: String,
    /// Whether the mistake is in the key of the field, and not in the value.
    pub(crate) is_at_key: bool,
}

#[derive(Default, Deserialize)]
struct StoredViolations {
    violations: Vec<MessageParts>,
}

/// The fields that a record has next to a violation's message. Records of 0.3.0 and earlier lack
/// these fields, and records of 0.7.0 and earlier lack `value`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct MessageParts {
    problem: Option<String>,
    fix: Option<String>,
    value: Option<String>,
    at_key: bool,
}

impl Recorded {
    /// Lists the violations. The message of an older record is taken apart.
    pub(crate) fn explain_violations(&self) -> Vec<ExplainedViolation<'_>> {
        let stored: StoredViolations = serde_json::from_slice(self.line()).unwrap_or_default();
        let mut all_parts = stored.violations.into_iter();
        let violations = self.entry.violations.iter();
        violations.map(|found| explain(found, all_parts.next().unwrap_or_default())).collect()
    }
}

fn explain(found: &RecordedViolation, parts: MessageParts) -> ExplainedViolation<'_> {
    let Some(what) = parts.problem else {
        let sentence = Sentence::read(&found.message, &found.rule);
        let value = parse_value(&sentence.what);
        let is_at_key = is_about_its_key(&found.field, &sentence.what);
        return ExplainedViolation { found, sentence, value, is_at_key };
    };

    let value = parts.value.unwrap_or_else(|| parse_value(&what));
    let sentence = Sentence { what, help: parts.fix };
    ExplainedViolation { found, sentence, value, is_at_key: parts.at_key }
}
