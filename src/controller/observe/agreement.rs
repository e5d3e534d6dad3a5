//! Whether the members have the same keys, as their agents report it, and so which source members may leave.

use jiff::SignedDuration;

use super::derived::Derived;
use super::membership::{is_own, listed, seen_in_cluster};
use super::pod::Pod;
use super::source_set::{SourceSet, leaving};
use crate::controller::safeguard::Safeguard;
use crate::etcd::MEMBERS_AGREE;
use crate::etcd::annotations::{ALLOW_SOURCE_REMOVAL, member_names};
use crate::member::comparison::{Comparison, SEE_PAGE, Verdict};
use crate::member::{Listed, MemberId};

/// Time for a machine to restart.
const RESTARTS_WITHIN: SignedDuration = SignedDuration::from_mins(5);

impl Derived {
    fn listed_members(&self) -> impl Iterator<Item = &Listed> {
        listed(self).unwrap_or_default().iter()
    }

    /// Whether it is a source member that the spec no longer lists.
    fn is_retired(&self, member: &Listed) -> bool {
        leaving(&self.etcd).iter().any(|source| source.name == member.name) && !is_own(self, member)
    }

    fn remaining_voters(&self) -> Vec<MemberId> {
        let remaining = self.listed_members().filter(|member| !member.learner && !self.is_retired(member));
        remaining.map(|member| member.id).collect()
    }

    /// Returns the occasion of the comparison that is needed now. A known difference is checked until it ends.
    pub(in crate::controller) fn comparison_occasion(&self) -> Option<String> {
        let had_difference = self.is_joined() && self.recorded_difference().is_some();
        let is_needed = had_difference || self.listed_members().any(|member| self.is_retired(member));
        if !is_needed || self.pods_lack_comparisons {
            return None;
        }
        let voters: Vec<String> = self.remaining_voters().iter().map(ToString::to_string).collect();
        Some(format!("generation {}, voters {}", self.etcd.generation, voters.join(" ")))
    }

    /// Returns the pod that was asked for that comparison, if it can still answer.
    pub(in crate::controller) fn comparing_pod(&self) -> Option<&Pod> {
        let occasion = self.comparison_occasion()?;
        self.pods
            .iter()
            .find(|pod| pod.comparison_requested.as_ref() == Some(&occasion) && pod.proves_quorum())
    }

    pub(in crate::controller) fn requested_comparison(&self) -> Option<&Comparison> {
        let pod = self.comparing_pod()?;
        pod.stamp.comparison.as_ref().filter(|comparison| comparison.occasion == pod.comparison_requested)
    }

    /// Returns the result that a pod reports for the present members: that of a request, or of the last learner of the join.
    pub(in crate::controller) fn latest_comparison(&self) -> Option<&Comparison> {
        if !self.is_joining() {
            return self.requested_comparison().filter(|comparison| comparison.verdict != Verdict::Undecided);
        }
        let reporting = self.pods.iter().filter(|pod| pod.report().is_some());
        let reported = reporting.filter_map(|pod| pod.stamp.comparison.as_ref());
        let find = |verdict| reported.clone().find(|comparison| comparison.verdict == verdict);
        if let Some(failed) = find(Verdict::Different).or_else(|| find(Verdict::NoHash)) {
            return Some(failed);
        }
        let own = self.listed_members().filter(|member| is_own(self, member));
        let own: Vec<MemberId> = own.map(|member| member.id).collect();
        let equal = reported.filter(|it| it.verdict == Verdict::Equal && it.group_of(&own).is_some());
        equal.max_by_key(|it| it.groups.first().map(Vec::len))
    }

    /// Says which members differ. Only a comparison that finds them equal ends a difference.
    pub(in crate::controller) fn difference(&self) -> Option<String> {
        match self.latest_comparison() {
            Some(Comparison { verdict: Verdict::Different, message, .. }) => {
                Some(format!("{message}. {SEE_PAGE}"))
            }
            Some(Comparison { verdict: Verdict::Equal, .. }) => None,
            _ => self.recorded_difference().cloned(),
        }
    }

    fn recorded_difference(&self) -> Option<&String> {
        let condition = self.etcd.status.condition(MEMBERS_AGREE)?;
        (condition.status == "False").then_some(&condition.message)
    }

    /// Names the source members that would leave, if their data were known to be on the other members.
    pub(in crate::controller) fn held_sources(&self) -> Vec<&str> {
        if self.pods_lack_comparisons || !Safeguard::CompareBeforeRemoval.is_on() {
            return Vec::new();
        }
        let held = self.listed_members().filter(|member| self.is_retired(member) && !self.may_leave(member));
        held.map(|member| member.name.as_str()).collect()
    }

    fn may_leave(&self, source: &Listed) -> bool {
        let is_asked = self.pods.iter().any(|pod| pod.eviction_requested == Some(source.id));
        let is_stopped = self.source_set(&source.name).is_some_and(SourceSet::has_dropped);
        let has_begun = is_stopped || (is_asked && !self.has_doubts());
        source.learner
            || self.is_dead(source)
            || has_begun
            || self.is_allowed_by_name(source)
            || self.is_cleared_by_comparison(source)
    }

    /// Messages have a member's real name, so that counts too, unless several members may have it.
    fn is_allowed_by_name(&self, source: &Listed) -> bool {
        let Some(allowed) = self.etcd.annotations.get(ALLOW_SOURCE_REMOVAL) else { return false };
        let real = self.pods.iter().find_map(|pod| pod.real_names.get(&source.id)).map(String::as_str);
        let unique = real.filter(|name| *name != "default");
        member_names(allowed).any(|name| name == source.name || Some(name) == unique)
    }

    /// Whether a comparison was tried, and the last one hasn't found the members equal.
    fn has_doubts(&self) -> bool {
        self.etcd.status.condition(MEMBERS_AGREE).is_some_and(|condition| condition.status != "True")
    }

    /// Whether every voter of this Etcd finds a member unhealthy. If it may have the only right copy, a restart isn't enough.
    fn is_dead(&self, source: &Listed) -> bool {
        let is_healthy =
            seen_in_cluster(self).flatten().any(|member| member.id == source.id && !member.unhealthy);
        let since = self.pods.iter().filter_map(|pod| pod.stamp.unhealthy_since.get(&source.id)).min();
        let may_return = match (since, self.time_to_return()) {
            (Some(since), Some(time)) => !self.is_older(since, time),
            _ => false,
        };
        source.unhealthy && !is_healthy && !may_return
    }

    /// Returns how long a source member that is down stays. On a slow disk, a member doesn't answer while it computes its hash.
    fn time_to_return(&self) -> Option<SignedDuration> {
        if self.has_doubts() {
            return Some(RESTARTS_WITHIN);
        }
        self.comparing_pod()?;
        // After a failed attempt, it is more likely to be down for good.
        Some(if self.requested_comparison().is_some() {
            SignedDuration::from_mins(1)
        } else {
            RESTARTS_WITHIN
        })
    }

    fn is_cleared_by_comparison(&self, source: &Listed) -> bool {
        let Some(comparison) = self.requested_comparison() else { return false };
        let Some(remaining) = comparison.group_of(&self.remaining_voters()) else { return false };
        match comparison.verdict {
            Verdict::Equal => remaining.contains(&source.id),
            // A person has chosen the copy: the spec drops the member that differs, and keeps a source member that doesn't.
            Verdict::Different => !remaining.contains(&source.id) && self.keeps_source_member(),
            Verdict::NoHash | Verdict::Undecided => false,
        }
    }

    fn keeps_source_member(&self) -> bool {
        let mut kept = self.etcd.spec.source().into_iter().flat_map(|source| &source.members);
        kept.any(|source| self.listed_members().any(|member| member.name == source.name && !member.learner))
    }
}
