//! Checks single values within Kubernetes' own types, such as a volume or an affinity.
//!
//! The checks of a value pass if it is absent or has the wrong JSON type: the checks against the
//! schema report that. A method that *begins* a finding returns a draft, which still needs its fix.

use std::ops::RangeInclusive;

use super::names::check_object_name;
use crate::base::text::phrase::{Phrase, choices, phrase, string, value};
use crate::etcd::checks::Quantity;
use crate::etcd::is_key;
use crate::rules::finding::{
    Finding, FindingDraft, forbidden, invalid, invalid_number, required, unsupported,
};
use crate::rules::input::node::JsonNode;

impl JsonNode<'_, '_> {
    /// Begins a finding about the node's text.
    pub(crate) fn invalid(&self) -> FindingDraft {
        invalid(self.path, self.text())
    }

    /// Begins a finding about the node as a whole.
    pub(crate) fn forbidden(&self) -> FindingDraft {
        forbidden(self.path)
    }

    /// Whether the node is a string that isn't valid.
    pub(crate) fn fails(&self, is_valid: impl FnOnce(&str) -> bool) -> bool {
        self.value.as_str().is_some_and(|text| !is_valid(text))
    }

    /// Begins a finding if the node is an object in which a field is absent or empty.
    pub(crate) fn lacks(&self, name: &'static str) -> Option<FindingDraft> {
        let field = self.non_empty_field(name);
        let is_missing = !field.is_set() || field.is_empty_list();
        (self.value.is_object() && is_missing).then(|| required(field.path))
    }

    /// Finds an object that lacks a field which Kubernetes requires.
    pub(crate) fn require(&self, name: &'static str) -> Option<Finding> {
        self.lacks(name).map(required_by_kubernetes)
    }

    /// Finds a string that is none of `words`.
    pub(crate) fn check_word(&self, words: &[&'static str]) -> Option<Finding> {
        if !self.fails(|text| words.contains(&text)) {
            return None;
        }
        Some(unsupported(self.path, self.text()).fix(phrase!("write one of {}", choices(words))))
    }

    /// Begins a finding if the node is an integer outside of a range.
    pub(crate) fn outside(&self, valid: &RangeInclusive<i64>) -> Option<FindingDraft> {
        let number = self.value.as_i64()?;
        (!valid.contains(&number)).then(|| invalid_number(self.path, number))
    }

    /// Finds a number outside of a range.
    pub(crate) fn check_range(&self, valid: RangeInclusive<i64>) -> Option<Finding> {
        let draft = self.outside(&valid)?;
        Some(draft.fix(phrase!("write {}", describe_range(valid))))
    }

    /// Finds a name that no object can have.
    pub(crate) fn check_object_name(&self) -> Option<Finding> {
        check_object_name(self.path, self.value.as_str()?)
    }

    /// Finds a key that no Secret and no ConfigMap can have.
    pub(crate) fn check_data_key(&self) -> Option<Finding> {
        if !self.fails(is_key) {
            return None;
        }
        let draft = self.invalid().because("no key of a Secret or a ConfigMap can have this name");
        Some(draft.fix("write A-Z a-z 0-9 - _ ."))
    }

    /// Finds a path that leaves its volume.
    pub(crate) fn check_relative_path(&self) -> Option<Finding> {
        if !self.fails(|path| !path.starts_with('/') && has_no_dot_dot(path)) {
            return None;
        }
        let draft = self.invalid().because("must be a path within the volume");
        Some(draft.fix("write it without / at the beginning, and without .."))
    }

    /// Finds a size that is invalid or below `least`. A size may be written as text or as an
    /// integer. `least` must be at most 1, since every positive integer passes.
    pub(crate) fn check_size(&self, least: Quantity) -> Option<Finding> {
        if Quantity::of_json(self.value).is_some_and(|size| size >= least) {
            return None;
        }

        let draft = if self.value.is_string() {
            self.invalid()
        } else {
            // An integer that gets here is below 1. The `?` returns for an absent value, and for a
            // wrong type, such as 0.5.
            self.outside(&(1..=i64::MAX))?
        };
        let fix =
            phrase!("write a number with a unit, such as {} or {}", string("1Gi"), string("500M"));
        Some(draft.because("is no size").fix(fix))
    }
}

/// Completes a finding about a missing field of one of Kubernetes' own types.
pub(crate) fn required_by_kubernetes(draft: FindingDraft) -> Finding {
    draft.because("Kubernetes requires this field").fix("write it")
}

/// Names the first and the last number of a range.
pub(crate) fn describe_range(range: RangeInclusive<i64>) -> Phrase {
    match range.into_inner() {
        (least, i64::MAX) => phrase!("{} or more", value(least)),
        (least, most) => phrase!("{} to {}", value(least), value(most)),
    }
}

/// Whether a path has no `..`.
pub(crate) fn has_no_dot_dot(path: &str) -> bool {
    path.split('/').all(|part| part != "..")
}
