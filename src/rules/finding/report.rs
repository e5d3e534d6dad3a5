//! Collects the findings while the engine runs the rules and the warnings, one at a time.

use std::collections::{BTreeMap, HashMap};

use super::findings::FindingClass;
use super::{EffectiveLevels, Finding, FindingDraft, FindingOrigin, Findings, RuleLevel};
use crate::etcd::Operator;

/// Maximum number of violations of one class that a report keeps. The limit is many times what a
/// response has room for, and prevents a manifest from filling gigabytes of memory.
const KEPT_VIOLATIONS_MAX: usize = 2000;

/// Collects the violations of all rules, and gives each the id and the level of the current rule.
#[derive(Debug, Default)]
pub struct Report {
    /// The id of the current rule.
    rule: &'static str,
    levels: EffectiveLevels,
    pub(crate) found: Findings,
    /// How many violations of each class there are. Each class has its own limit, so that no class
    /// displaces another.
    counts: BTreeMap<FindingClass, usize>,
    /// The identities of all violations, whether kept or not: hashes of rule, field and value, by
    /// which ratcheting recognizes a violation of the old object.
    identities: Vec<u64>,
    /// The identities of the old object's violations, and how often each may still occur.
    tolerated: HashMap<u64, usize>,
}

impl Report {
    /// Creates a report that gives each violation the level of its rule.
    pub(crate) fn with_levels(levels: &EffectiveLevels) -> Self {
        Self { levels: levels.clone(), ..Self::default() }
    }

    /// Creates a report that tolerates the violations of `old`.
    pub(crate) fn ratcheting(old: &Self) -> Self {
        let mut tolerated = HashMap::new();
        for identity in &old.identities {
            *tolerated.entry(*identity).or_default() += 1;
        }
        Self { tolerated, ..Self::with_levels(&old.levels) }
    }

    /// Whether a rule has the level `reject` for this Etcd. Only then may another rule leave a
    /// mistake to that rule.
    pub(crate) fn rejects(&self, rule: &str) -> bool {
        self.levels.of_rule(rule) == RuleLevel::Reject
    }

    /// Whether the current rule is off, and so needn't run.
    pub(crate) fn is_off(&self) -> bool {
        self.levels.of_rule(self.rule) == RuleLevel::Off
    }

    /// Whether the administrator has given the current rule a level.
    pub(crate) fn is_level_set(&self) -> bool {
        // `of_safe_default` returns `None` exactly for the ids that a setting names.
        self.levels.of_safe_default(self.rule).is_none()
    }

    /// Whether no rule is violated.
    pub(crate) fn is_empty(&self) -> bool {
        self.identities.is_empty()
    }

    /// Sets the rule of the following violations.
    pub(crate) fn begin(&mut self, rule: &'static str) {
        self.rule = rule;
    }

    /// Adds a violation of the current rule. Does nothing for `None`.
    #[inline]
    pub(crate) fn add(&mut self, finding: impl Into<Option<Finding>>) {
        if let Some(finding) = finding.into() {
            self.push(finding);
        }
    }

    fn push(&mut self, mut finding: Finding) {
        finding.id = self.rule;
        finding.level = self.levels.of_rule(self.rule);
        if finding.level == RuleLevel::Off {
            return;
        }

        let identity = finding.identity.hash_with(finding.id, finding.unfiltered_field());
        self.identities.push(identity);
        if let Some(remaining @ 1..) = self.tolerated.get_mut(&identity) {
            *remaining -= 1;
            finding.origin = FindingOrigin::Ratcheted;
            finding.level = RuleLevel::Warn;
        }

        let count = self.counts.entry(finding.class()).or_default();
        *count += 1;
        if *count <= KEPT_VIOLATIONS_MAX {
            self.found.all.push(finding);
        } else if finding.level == RuleLevel::Reject {
            self.found.left_out += 1;
        }
    }
}

/// Collects warnings.
#[derive(Debug, Default)]
pub struct WarningCollector {
    /// The id of the warning whose check is running.
    pub(crate) id: &'static str,
    pub(crate) operator: Operator,
    /// The warnings so far.
    pub(crate) warnings: Vec<Finding>,
}

impl WarningCollector {
    /// Adds a warning that goes away if the user follows its fix.
    pub(crate) fn add(&mut self, finding: Finding) {
        self.warnings.push(finding.with_id(self.id));
    }

    /// Adds a warning about the effect of a request.
    pub(crate) fn announce(&mut self, effect: FindingDraft) {
        self.announce_with_advice(effect.without_fix());
    }

    /// Adds a warning about the effect of a request, with a fix that says how to prepare for the
    /// effect.
    pub(crate) fn announce_with_advice(&mut self, finding: Finding) {
        self.add(Finding { is_announcement: true, ..finding });
    }
}

#[cfg(test)]
mod tests {
    use super::super::invalid;
    use super::*;

    fn add(report: &mut Report, index: usize, value: &str) {
        report.begin("some-rule");
        report.add(invalid(format_args!("spec.list[{index}]"), value).fix("remove it"));
    }

    /// Counts the violations that are tolerated, and those that reject.
    fn counts(report: &Report) -> (usize, usize) {
        (report.found.warnings().count(), report.found.rejecting().count())
    }

    #[test]
    fn old_violation_is_tolerated_as_often_as_before() {
        let mut old = Report::default();
        add(&mut old, 7, "x");
        for (value, expected) in [("x", (1, 1)), ("y", (0, 2))] {
            let mut new = Report::ratcheting(&old);
            add(&mut new, 0, value);
            add(&mut new, 1, value);
            assert_eq!(counts(&new), expected);
        }
    }

    #[test]
    fn new_violation_is_found_after_many_old_ones() {
        let fill = |report: &mut Report| {
            for number in 0..KEPT_VIOLATIONS_MAX + 10 {
                add(report, number, &number.to_string());
            }
        };
        let mut old = Report::default();
        fill(&mut old);

        assert_eq!((old.found.rejecting().count(), old.found.left_out), (KEPT_VIOLATIONS_MAX, 10));
        let mut new = Report::ratcheting(&old);
        fill(&mut new);
        add(&mut new, 0, "new");
        assert_eq!((new.found.rejecting().count(), new.found.left_out), (1, 0));
    }
}
