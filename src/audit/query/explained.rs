//! The problem and the fix of each violation in a record.

use serde::Deserialize;

use super::entry::Found;
use super::item::Recorded;
use crate::diagnostics::{Sentence, is_about_its_key};

/// A violation with the parts of its message.
pub(crate) struct Explained<'r> {
    pub(crate) found: &'r Found,
    pub(crate) sentence: Sentence,
    /// Whether the mistake is in the key of the field, and not in its value.
    pub(crate) is_at_key: bool,
}

#[derive(Default, Deserialize)]
struct Stored {
    violations: Vec<Parts>,
}

/// What a record has next to a message. Those of 0.3.0 and earlier have none of it.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Parts {
    problem: Option<String>,
    fix: Option<String>,
    at_key: bool,
}

impl Recorded {
    /// Lists the violations. The message of an older record is taken apart.
    pub(crate) fn explain_violations(&self) -> Vec<Explained<'_>> {
        let stored: Stored = serde_json::from_slice(self.line()).unwrap_or_default();
        let mut all_parts = stored.violations.into_iter();
        let explain = |found| explain(found, all_parts.next().unwrap_or_default());
        self.entry.violations.iter().map(explain).collect()
    }
}

fn explain(found: &Found, Parts { problem, fix, at_key }: Parts) -> Explained<'_> {
    if let Some(what) = problem {
        return Explained { found, sentence: Sentence { what, help: fix }, is_at_key: at_key };
    }
    let sentence = Sentence::read(&found.message, &found.rule);
    Explained { found, is_at_key: is_about_its_key(&found.field, &sentence.what), sentence }
}
