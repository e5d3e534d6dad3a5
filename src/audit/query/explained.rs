//! The problem and the fix of each violation in a record.

use serde::Deserialize;

use super::entry::Found;
use super::item::Recorded;
use crate::audit::stored_messages;
use crate::diagnostics::{Sentence, is_about_its_key};

/// A violation with the parts of its message.
pub(crate) struct ExplainedViolation<'r> {
    pub(crate) found: &'r Found,
    pub(crate) sentence: Sentence,
    /// Whether the mistake is in the key of the field, and not in the value.
    pub(crate) is_at_key: bool,
}

#[derive(Default, Deserialize)]
struct StoredViolations {
    violations: Vec<MessageParts>,
}

/// The fields that a record has next to a violation's message. Records of 0.3.0 and earlier lack
/// these fields.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct MessageParts {
    problem: Option<String>,
    fix: Option<String>,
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

fn explain(
    found: &Found,
    MessageParts { problem, fix, at_key }: MessageParts,
) -> ExplainedViolation<'_> {
    let Some(what) = problem else {
        let sentence = stored_messages::split_message(&found.message, &found.rule);
        let is_at_key = is_about_its_key(&found.field, &sentence.what);
        return ExplainedViolation { found, sentence, is_at_key };
    };

    ExplainedViolation { found, sentence: Sentence { what, help: fix }, is_at_key: at_key }
}
