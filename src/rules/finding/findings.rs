//! The result of a review.

use std::cmp::Ordering;

use super::{Finding, Level, Origin};

/// All that the rules and warnings have found in a request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Findings {
    pub(crate) all: Vec<Finding>,
    /// Number of further violations that reject, beyond those that a report keeps.
    pub(crate) left_out: usize,
}

/// What a finding means for its request. Findings are sorted in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Class {
    Rejecting,
    Tolerated,
    Warning,
    Ratcheted,
}

impl Finding {
    pub(super) fn class(&self) -> Class {
        match self.origin {
            _ if self.level == Level::Reject => Class::Rejecting,
            Origin::Rule => Class::Tolerated,
            Origin::Warning => Class::Warning,
            Origin::Ratcheted => Class::Ratcheted,
        }
    }

    /// Whether it rejects the request, or would with the default level of its rule.
    pub(crate) fn is_violation(&self) -> bool {
        self.class() <= Class::Tolerated
    }
}

impl Findings {
    /// Lists the findings that reject, among them the warnings with the level `reject`.
    pub(crate) fn rejecting(&self) -> impl Iterator<Item = &Finding> {
        self.all.iter().filter(|finding| finding.class() == Class::Rejecting)
    }

    /// Lists the violations of the rules with the level `warn`.
    pub(crate) fn tolerated(&self) -> impl Iterator<Item = &Finding> {
        self.all.iter().filter(|finding| finding.class() == Class::Tolerated)
    }

    /// Lists both.
    pub(crate) fn violations(&self) -> impl Iterator<Item = &Finding> {
        self.all.iter().filter(|finding| finding.is_violation())
    }

    /// Lists all others: the warnings, and the violations that ratcheting tolerates.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = &Finding> {
        self.all.iter().filter(|finding| !finding.is_violation())
    }

    /// Whether a finding rejects the request.
    pub(crate) fn rejects(&self) -> bool {
        self.rejecting().next().is_some()
    }

    /// Whether ratcheting tolerates a violation.
    pub(crate) fn has_ratcheted(&self) -> bool {
        self.all.iter().any(|finding| finding.origin == Origin::Ratcheted)
    }

    /// Removes the violations that ratcheting tolerates. They are worth a warning only if a request changes `spec`.
    pub(crate) fn remove_ratcheted(&mut self) {
        self.all.retain(|finding| finding.origin != Origin::Ratcheted);
    }

    pub(in crate::rules) fn append(&mut self, other: Self) {
        self.all.extend(other.all);
        self.left_out += other.left_out;
    }

    /// Sorts them by what they mean for the request, and the violations by field. Warnings keep their order.
    pub(in crate::rules) fn sort(&mut self) {
        self.all.sort_by(|one, other| match one.class().cmp(&other.class()) {
            Ordering::Equal if one.class() != Class::Warning => {
                pieces(&one.field).cmp(pieces(&other.field)).then(one.id.cmp(other.id))
            }
            order => order,
        });
    }
}

/// Splits a field path so that list indices compare as numbers: `members[2]` before `members[10]`.
fn pieces(field: &str) -> impl Iterator<Item = (u64, &str)> {
    let pieces = field.split_inclusive(['.', '[', ']']);
    pieces.map(|piece| (piece.trim_end_matches(']').parse().unwrap_or(0), piece))
}
