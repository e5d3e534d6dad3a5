//! An update of an object.

use super::hash::HashSet;
use super::settings::Settings;
use super::view::{View, items};
use crate::etcd::effects::{ClusterFacts, Edit, Effects, effects};
use crate::etcd::json::path::is_within;
use crate::etcd::{Operator, Status};
use crate::rules::finding::{EffectiveLevels, Report, RuleLevel};
use std::cell::OnceCell;

/// Runs the rules about an object, regardless of its earlier state.
pub(crate) type ValidateObject = fn(&View<'_>, &Settings, Report) -> Report;

/// An update of an object.
#[derive(Debug)]
pub struct Change<'a> {
    /// The stored object.
    pub old: &'a View<'a>,
    /// The new object.
    pub new: &'a View<'a>,
    /// The administrator's settings.
    pub settings: &'a Settings,
    /// The user who sent the request.
    pub user: &'a str,
    /// The levels of the rules for this Etcd.
    pub(crate) levels: &'a EffectiveLevels,
    /// Runs the rules about an object. The engine passes it in, since this module can't import it.
    validate_object: ValidateObject,
    /// The violations of the old object, computed on first use.
    old_report: OnceCell<Report>,
    /// What the update does to the cluster, computed on first use.
    effects: OnceCell<Effects>,
}

impl<'a> Change<'a> {
    /// Creates the change from `old` to `new`.
    pub(crate) fn new(
        old: &'a View<'a>,
        new: &'a View<'a>,
        settings: &'a Settings,
        user: &'a str,
        levels: &'a EffectiveLevels,
        validate_object: ValidateObject,
    ) -> Self {
        Self {
            old,
            new,
            settings,
            user,
            levels,
            validate_object,
            old_report: OnceCell::new(),
            effects: OnceCell::new(),
        }
    }

    /// Returns the violations of the old object.
    pub(crate) fn old_report(&self) -> &Report {
        self.old_report.get_or_init(|| {
            (self.validate_object)(self.old, self.settings, Report::with_levels(self.levels))
        })
    }

    /// Whether a rule has the level `reject` for this Etcd. Only then may another rule leave a
    /// mistake to that rule.
    pub(crate) fn rejects(&self, rule: &str) -> bool {
        self.levels.of_rule(rule) == RuleLevel::Reject
    }

    /// Whether the old value of a field, or of a nested field, violated a rule.
    pub(crate) fn was_wrong(&self, field: &str) -> bool {
        self.old_report().found.rejecting().any(|violation| is_within(&violation.field, field))
    }

    /// Returns a rule that the new value of a field, or of a nested field, violates.
    pub(crate) fn broken_rule(&self, field: &str) -> Option<&'static str> {
        let report =
            (self.validate_object)(self.new, self.settings, Report::with_levels(self.levels));
        let violation = report.found.rejecting().find(|found| is_within(&found.field, field))?;
        Some(violation.id)
    }

    /// Whether the operator removes a member from the cluster when the spec drops it. etcd-warden's
    /// controller does. Another one does if its status has the condition `ScaleOperationComplete`.
    pub(crate) fn takes_members_out(&self) -> bool {
        self.settings.operator() == Operator::Warden
            || self.old.status().is_some_and(Status::can_scale_in)
    }

    /// Whether etcd-druid runs the cluster, according to both the settings and the stored object.
    /// The release of etcd-druid isn't known.
    pub(crate) fn is_run_by_druid(&self) -> bool {
        self.settings.operator() == Operator::Druid && self.old.is_run_by_druid()
    }

    /// Lists the addresses of externally managed members that the update drops.
    pub(crate) fn dropped_addresses(&self) -> Vec<&'a str> {
        if !self.old.has_external_members() {
            return Vec::new();
        }
        let kept: HashSet<&str> = self.new.external_addresses().collect();
        self.old.external_addresses().filter(|address| !kept.contains(address)).collect()
    }

    /// Whether the cluster has members. A manifest from Git has no status, so `spec.replicas`
    /// decides then.
    pub(crate) fn has_members(&self) -> bool {
        match self.old.status().and_then(|status| status.members.get()) {
            Some(members) => !members.is_empty(),
            None => self.old.replicas().is_some_and(|replicas| replicas > 0),
        }
    }

    /// Returns what the change does to the cluster.
    pub(crate) fn effects(&self) -> &Effects {
        self.effects.get_or_init(|| self.find_effects().unwrap_or_default())
    }

    fn find_effects(&self) -> Option<Effects> {
        let operator = self.settings.operator();
        let edit = Edit::between(self.new.name(), self.old.spec()?, self.new.spec()?, operator)?;

        let other_voters = self.old.status().and_then(|status| status.other_voters.get());
        let cluster = ClusterFacts {
            has_members: self.has_members(),
            sources: self.recorded_sources(),
            is_shared: other_voters.is_some_and(|voters| !voters.is_empty()),
            operator,
        };
        Some(effects(&edit, &cluster))
    }

    /// Returns the source members of a complete join, until they have left. They come from
    /// `status.bootstrapWithExistingCluster`, or from the stored spec if the status lacks that
    /// field.
    fn recorded_sources(&self) -> Vec<&'a str> {
        let Some(status) = self.old.status() else { return Vec::new() };
        if !status.bootstrapped() || status.sources_left() {
            return Vec::new();
        }

        let recorded = status.bootstrap_with_existing_cluster.get().map(|record| &record.members);
        let members = recorded.or_else(|| Some(&self.old.bootstrap()?.members));
        members.into_iter().flat_map(items).filter_map(|(_, member)| member.name.text()).collect()
    }

    /// Whether the rules about the new object are waived, so that the finalizers of a terminating
    /// Etcd can always be removed. A changed spec gets all rules, since the controller still
    /// applies the spec to repair members that must leave.
    pub(crate) fn waives_object_rules(&self) -> bool {
        self.new.is_terminating() && self.old.etcd.spec == self.new.etcd.spec
    }
}
