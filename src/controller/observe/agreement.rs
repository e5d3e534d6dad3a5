//! Derives from the agents' reports whether the members have the same keys, and so which source
//! members may leave.
//!
//! A source member is *retired* once a person has dropped it from the spec. It is *held* in the
//! cluster until it has an approval: it was found equal, a person has named it, or it is dead.

use super::membership::{cluster_members, is_dead, is_down, is_own};
use super::observed::Observed;
use super::pod::Pod;
use super::source_set::{SourceSet, leaving};
use super::stored_approvals::read_approvals;
use crate::base::member::comparison::{Comparison, SEE_PAGE, Scope, Verdict};
use crate::base::member::{Listed, MemberId};
use crate::controller::render::{Approval, ApprovalReason, Approvals};
use crate::controller::safeguard::Safeguard;
use crate::etcd::annotations::{ALLOW_PAUSE, ALLOW_SOURCE_REMOVAL, COMPARE, member_names};
use crate::etcd::{ConditionType, Reason};

impl Observed {
    fn listed_members(&self) -> impl Iterator<Item = &Listed> {
        cluster_members(self).unwrap_or_default().iter()
    }

    /// Whether a member is a source member that the spec no longer lists.
    fn is_retired(&self, member: &Listed) -> bool {
        leaving(&self.inputs.etcd).iter().any(|source| source.name == member.name)
            && !is_own(self, member)
    }

    fn remaining_voters(&self) -> Vec<MemberId> {
        let remaining =
            self.listed_members().filter(|member| !member.learner && !self.is_retired(member));
        remaining.map(|member| member.id).collect()
    }

    /// Returns the request id of the comparison that is needed now: for a known difference, at a
    /// person's request, or for a retired member. The id changes with the spec, the remaining
    /// voters and the annotation, so that each such change causes a new comparison.
    pub(crate) fn comparison_id(&self) -> Option<String> {
        let had_difference =
            self.inputs.is_joined() && self.inputs.etcd.status.recorded_difference().is_some();
        let is_needed = had_difference
            || self.compare_annotation().is_some()
            || self.listed_members().any(|member| self.is_retired(member));
        if !is_needed {
            return None;
        }

        let voters: Vec<String> = self.remaining_voters().iter().map(ToString::to_string).collect();
        let wish = self.compare_annotation().map_or_default(|wish| format!(", {wish}"));
        Some(format!(
            "generation {}, voters {}{wish}",
            self.inputs.etcd.generation,
            voters.join(" ")
        ))
    }

    /// Returns the value of the annotation with which a person requests a comparison.
    pub(crate) fn compare_annotation(&self) -> Option<&str> {
        let etcd = &self.inputs.etcd;
        // The annotation counts only after the join, while the source or a difference remains.
        if !self.inputs.is_joined()
            || (etcd.source_member_count() == 0 && etcd.status.recorded_difference().is_none())
        {
            return None;
        }
        etcd.annotations.get(COMPARE).map(String::as_str)
    }

    /// Returns the pod that was asked for the needed comparison, if the pod can still answer.
    pub(crate) fn comparing_pod(&self) -> Option<&Pod> {
        let request_id = self.comparison_id()?;
        // Readiness isn't required: a comparison can make the member unready for a moment.
        let mut able = self
            .inputs
            .pods
            .iter()
            .filter(|pod| pod.is_voter() && !pod.is_terminating && !pod.is_unresponsive());
        able.find(|pod| pod.comparison_requested.as_ref() == Some(&request_id))
    }

    /// Returns the result of the needed comparison, once the pod that was asked reports it.
    pub(crate) fn requested_comparison(&self) -> Option<&Comparison> {
        let pod = self.comparing_pod()?;
        pod.stamp()
            .keys
            .comparison
            .as_ref()
            .filter(|comparison| comparison.request_id == pod.comparison_requested)
    }

    /// Returns the comparison that a pod reports for the present members. During a join, a learner
    /// has made the comparison. Later, the controller has requested it.
    pub(crate) fn latest_comparison(&self) -> Option<&Comparison> {
        if !self.inputs.is_joining() {
            return self
                .requested_comparison()
                .filter(|comparison| comparison.verdict != Verdict::Undecided);
        }

        // Each learner reports its own comparison, and a failure comes first.
        let reporting = self.inputs.pods.iter().filter(|pod| pod.report().is_some());
        let reported = reporting.filter_map(|pod| pod.stamp().keys.comparison.as_ref());
        let find = |verdict| reported.clone().find(|comparison| comparison.verdict == verdict);
        if let Some(failed) = find(Verdict::Different).or_else(|| find(Verdict::NoHash)) {
            return Some(failed);
        }

        // A group is a set of members with the same hash. Of the comparisons that have all own
        // members in one group, take the one that covers the most members.
        let own = self.listed_members().filter(|member| is_own(self, member));
        let own: Vec<MemberId> = own.map(|member| member.id).collect();
        let equal = reported.filter(|comparison| {
            comparison.verdict == Verdict::Equal && comparison.group_of(&own).is_some()
        });
        equal.max_by_key(|comparison| comparison.groups.first().map(Vec::len))
    }

    /// Says which members differ. A difference in the status stands until a comparison finds the
    /// members equal.
    pub(crate) fn difference(&self) -> Option<String> {
        if let Some(reported) = self.reported_difference() {
            return Some(reported);
        }
        if self.latest_comparison().is_some_and(|comparison| self.ends_difference(comparison)) {
            return None;
        }
        self.inputs.etcd.status.recorded_difference().cloned()
    }

    /// Says which members differ according to a comparison that a pod still reports.
    pub(crate) fn reported_difference(&self) -> Option<String> {
        let Comparison { verdict, message, .. } =
            self.latest_comparison().or_else(|| self.requested_difference())?;
        if *verdict != Verdict::Different {
            return None;
        }

        let check = if self.has_difference_in_hashes() {
            format!(" Only {COMPARE}={ALLOW_PAUSE} checks that again.")
        } else {
            String::new()
        };
        Some(format!(
            "{message}.{check} A source member leaves only if {ALLOW_SOURCE_REMOVAL} names it. \
             {SEE_PAGE}"
        ))
    }

    /// Whether a comparison ends a known difference. It must cover all voters: a learner compares
    /// only the healthy voters, and the voter that differs may be down.
    fn ends_difference(&self, comparison: &Comparison) -> bool {
        let voters = self.listed_members().filter(|member| !member.learner);
        let voters: Vec<MemberId> = voters.map(|voter| voter.id).collect();
        let covers_all_data = comparison.scope.is_none();
        comparison.verdict == Verdict::Equal
            && comparison.group_of(&voters).is_some()
            && (covers_all_data || !self.has_difference_in_hashes())
    }

    /// Returns a difference that answers a standing request, even if the spec has changed since.
    fn requested_difference(&self) -> Option<&Comparison> {
        self.inputs.pods.iter().find_map(|pod| {
            let comparison = pod.stamp().keys.comparison.as_ref()?;
            let is_requested = comparison.request_id.is_some()
                && comparison.request_id == pod.comparison_requested;
            (is_requested && comparison.verdict == Verdict::Different).then_some(comparison)
        })
    }

    /// Whether the known difference was found only by a hash that covers old revisions too, so that
    /// a comparison of the present keys may miss it.
    pub(crate) fn has_difference_in_hashes(&self) -> bool {
        let is_reported = self
            .requested_difference()
            .is_some_and(|comparison| comparison.scope == Some(Scope::History));
        let recorded = self.inputs.etcd.status.find(ConditionType::MembersAgree);
        is_reported || recorded.is_some_and(|condition| condition.reason == Reason::HashesDiffer)
    }

    /// Returns why a retired voter may leave, or `None` if it is held. The first row that matches
    /// counts.
    fn approval_reason(&self, source: &Listed) -> Option<ApprovalReason> {
        let is_undisputed = self.difference().is_none();
        let is_equal = self.is_found_equal(source) || self.was_stopped_as_equal(source);
        let rows = [
            (ApprovalReason::Equal, is_undisputed && is_equal),
            (ApprovalReason::Named, self.is_allowed_by_name(source)),
            (ApprovalReason::Dead, is_undisputed && is_dead(self, source.id)),
        ];
        rows.into_iter().find_map(|(approval_reason, matches)| matches.then_some(approval_reason))
    }

    /// Whether a member was equal when its StatefulSet stopped it. It can't be compared again.
    fn was_stopped_as_equal(&self, source: &Listed) -> bool {
        let equal = Approval { id: Some(source.id), why: ApprovalReason::Equal };
        self.target.approvals.members.get(&source.name) == Some(&equal)
            && self.source_set(&source.name).is_some_and(SourceSet::is_scaled_below_member)
    }

    /// Adds the present approvals to the stored ones. The gate stops or removes no member before
    /// the ConfigMap has them.
    pub(super) fn shape_approvals(&mut self) {
        if !self.inputs.is_joined() {
            return;
        }
        let stored = self.inputs.config_map().and_then(|map| Approvals::read(map.as_config_map()?));
        self.target.approvals = stored.unwrap_or_else(|| read_approvals(&self.inputs.etcd.status));

        let approved = self.retired_voters().filter_map(|source| {
            let why = self.approval_reason(source)?;
            Some((source.name.clone(), Approval { id: Some(source.id), why }))
        });
        let approved: Vec<_> = approved.collect();
        self.target.approvals.members.extend(approved);
    }

    /// Lists the retired members that vote, and so need an approval.
    fn retired_voters(&self) -> impl Iterator<Item = &Listed> {
        let is_checked = Safeguard::CompareBeforeRemoval.is_on();
        self.listed_members()
            .filter(move |member| is_checked && !member.learner && self.is_retired(member))
    }

    /// Lists the retired voters that have this approval now. `None` selects the held voters.
    fn retired_voters_with(
        &self,
        approval_reason: Option<ApprovalReason>,
    ) -> impl Iterator<Item = &Listed> {
        self.retired_voters().filter(move |source| self.approval_reason(source) == approval_reason)
    }

    /// Names the source members that would leave, if their data were known to be on the other
    /// members.
    pub(crate) fn held_sources(&self) -> Vec<&str> {
        self.retired_voters_with(None).map(|source| source.name.as_str()).collect()
    }

    /// Names the held source members that are down, and so can't be compared.
    pub(crate) fn held_and_down_sources(&self) -> Vec<&str> {
        let down = self
            .retired_voters_with(None)
            .filter(|source| source.unhealthy && is_down(self, source.id));
        down.map(|source| source.name.as_str()).collect()
    }

    /// Whether a source member that the spec no longer lists is down, even if the member may not
    /// leave yet.
    pub(crate) fn is_retired_and_down(&self, name: &str) -> bool {
        self.listed_members().any(|member| {
            member.name == name && self.is_retired(member) && is_down(self, member.id)
        })
    }

    /// Names the source members that leave by a person's annotation.
    pub(crate) fn named_sources(&self) -> Vec<&str> {
        self.retired_voters_with(Some(ApprovalReason::Named))
            .map(|source| source.name.as_str())
            .collect()
    }

    /// Names the held source members that a person's annotation has named before.
    pub(crate) fn formerly_named_sources(&self) -> Vec<&str> {
        let was_named = |source: &&Listed| {
            let named = Approval { id: Some(source.id), why: ApprovalReason::Named };
            self.target.approvals.members.get(&source.name) == Some(&named)
        };
        let held = self.retired_voters_with(None);
        held.filter(was_named).map(|source| source.name.as_str()).collect()
    }

    /// Names the source members that leave or have left without a comparison, and without a
    /// person's consent.
    pub(crate) fn uncompared_sources(&self) -> impl Iterator<Item = &str> {
        let is_uncompared = |(name, approved): &(&String, &Approval)| {
            // The stored approval counts once the member has left.
            let voter = self.retired_voters().find(|source| source.name == **name);
            let reason = voter.map_or(Some(approved.why), |source| self.approval_reason(source));
            reason == Some(ApprovalReason::Dead)
        };
        self.target.approvals.members.iter().filter(is_uncompared).map(|(name, _)| name.as_str())
    }

    /// Whether the annotation [`ALLOW_SOURCE_REMOVAL`] names a source member, by its name in the
    /// spec or by its name in etcd, which messages show. etcd's name `default` doesn't count, since
    /// several members may have it.
    fn is_allowed_by_name(&self, source: &Listed) -> bool {
        let Some(allowed) = self.inputs.etcd.annotations.get(ALLOW_SOURCE_REMOVAL) else {
            return false;
        };
        let real = self
            .inputs
            .pods
            .iter()
            .find_map(|pod| pod.real_names.get(&source.id))
            .map(String::as_str);
        let unique = real.filter(|name| *name != "default");
        member_names(allowed).any(|name| name == source.name || Some(name) == unique)
    }

    fn is_found_equal(&self, source: &Listed) -> bool {
        let Some(comparison) = self.requested_comparison() else { return false };
        comparison
            .group_of(&self.remaining_voters())
            .is_some_and(|group| group.contains(&source.id))
    }
}
