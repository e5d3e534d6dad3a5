//! The result of a review.

use std::cmp::Ordering;

use super::{Finding, FindingOrigin, RuleLevel};

/// All that the rules and warnings have found in a request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Findings {
    pub(crate) all: Vec<Finding>,
    /// Number of further violations that reject, beyond the limit of a report.
    pub(crate) left_out: usize,
    /// What the audit log records about annotations and exemptions that get the request past a
    /// rule.
    pub(crate) overrides: Vec<Override>,
}

/// A safeguard that a request gets past or lifts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Override {
    /// The annotation that lets the request pass `rule`, or that the request writes.
    pub(crate) annotation: Option<&'static str>,
    /// The rule that would reject the request without the annotation or without an exemption, or
    /// the warning that announces the loss of a protection.
    pub(crate) rule: Option<&'static str>,
}

/// What a finding means for its request. Findings are sorted in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum FindingClass {
    /// A violation or a warning with the level `reject`.
    Rejecting,
    /// A violation of a rule with the level `warn`.
    Tolerated,
    /// A warning with the level `warn`.
    Warning,
    /// A violation that only warns, since the stored object already has it.
    Ratcheted,
}

impl Finding {
    pub(super) fn class(&self) -> FindingClass {
        match self.origin {
            _ if self.level == RuleLevel::Reject => FindingClass::Rejecting,
            FindingOrigin::Rule => FindingClass::Tolerated,
            FindingOrigin::Warning => FindingClass::Warning,
            FindingOrigin::Ratcheted => FindingClass::Ratcheted,
        }
    }

    /// Whether the finding rejects the request, or would reject at the rule's default level.
    pub(crate) fn is_violation(&self) -> bool {
        matches!(self.class(), FindingClass::Rejecting | FindingClass::Tolerated)
    }
}

impl Findings {
    /// Lists the findings that reject, including the warnings with the level `reject`.
    pub(crate) fn rejecting(&self) -> impl Iterator<Item = &Finding> {
        self.all.iter().filter(|finding| finding.class() == FindingClass::Rejecting)
    }

    /// Lists the violations of the rules with the level `warn`.
    pub(crate) fn tolerated(&self) -> impl Iterator<Item = &Finding> {
        self.all.iter().filter(|finding| finding.class() == FindingClass::Tolerated)
    }

    /// Lists the rejecting findings and the tolerated violations.
    pub(crate) fn violations(&self) -> impl Iterator<Item = &Finding> {
        self.all.iter().filter(|finding| finding.is_violation())
    }

    /// Lists the warnings, and the violations that ratcheting tolerates.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = &Finding> {
        self.all.iter().filter(|finding| !finding.is_violation())
    }

    /// Whether a finding rejects the request.
    pub(crate) fn rejects(&self) -> bool {
        self.rejecting().next().is_some()
    }

    /// Whether ratcheting tolerates a violation.
    pub(crate) fn has_ratcheted(&self) -> bool {
        self.all.iter().any(|finding| finding.origin == FindingOrigin::Ratcheted)
    }

    /// Removes the violations that ratcheting tolerates. Such a violation is worth a warning only
    /// if a request changes `spec`.
    pub(crate) fn remove_ratcheted(&mut self) {
        self.all.retain(|finding| finding.origin != FindingOrigin::Ratcheted);
    }

    pub(crate) fn append(&mut self, other: Self) {
        self.all.extend(other.all);
        self.left_out += other.left_out;
    }

    /// Sorts the findings by class, and the violations of one class by field. Warnings keep their
    /// order.
    pub(crate) fn sort(&mut self) {
        self.all.sort_by(|one, other| match one.class().cmp(&other.class()) {
            Ordering::Equal if one.class() != FindingClass::Warning => {
                compare_paths(&one.field, &other.field).then(one.id.cmp(other.id))
            }
            order => order,
        });
    }
}

/// Compares two field paths by their segments. For speed, skips the segments that both begin with.
fn compare_paths(one: &str, other: &str) -> Ordering {
    let first_difference = one.bytes().zip(other.bytes()).position(|(one, other)| one != other);
    let mut shared = one.bytes().take(first_difference.unwrap_or(other.len()));
    let start = shared.rposition(|byte| matches!(byte, b'.' | b'[')).map_or(0, |end| end + 1);

    let segments = |field| path_segments(str::get(field, start..).unwrap_or_default());
    segments(one).cmp(segments(other))
}

/// Splits a field path so that list indices compare as numbers: `members[2]` before `members[10]`.
/// Pairs each segment with its number, or with 0 if it is a name.
fn path_segments(field: &str) -> impl Iterator<Item = (u64, &str)> {
    let path_segments = field.split_inclusive(['.', '[', ']']);
    path_segments.map(|segment| (segment.trim_end_matches(']').parse().unwrap_or(0), segment))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_compare_as_their_segments_do() {
        let paths = ["", "a", "a.b", "a.bc", "a[2]", "a[2].b", "a[10]", "a[19]", "a[100]", "a[ä]"];
        for one in paths {
            for other in paths {
                let expected = path_segments(one).cmp(path_segments(other));
                assert_eq!(compare_paths(one, other), expected, "{one} {other}");
            }
        }
    }
}
