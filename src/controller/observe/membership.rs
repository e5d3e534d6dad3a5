//! Derives the cluster's membership from the reports: the voters of this Etcd and of other owners,
//! and whether the voters are a quorum.
//!
//! Each agent reports etcd's member list. [`lists`] has the lists of all own voters,
//! [`member_lists_with_quorum`] only those that a quorum backs, and [`cluster_members`] picks the
//! best one.

use std::collections::{BTreeMap, BTreeSet};

use jiff::SignedDuration;

use super::inputs::Inputs;
use super::observed::Observed;
use super::pod::Pod;
use crate::base::member::{Listed, MemberId, quorum};
use crate::controller::render::Others;
use crate::controller::safeguard::Safeguard;
use crate::etcd::{ConditionType, OwnedMemberStatus, Reason};

/// The role, in status, of a member that has no vote.
pub(crate) const LEARNER: &str = "Learner";

/// How many voters a cluster has, and how many of the voters are available.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct VoterCount {
    pub(crate) available: usize,
    pub(crate) all: usize,
}

/// Whether a member has a vote, by its role in status.
pub(crate) fn has_vote(member: &OwnedMemberStatus) -> bool {
    member.role.as_deref().is_some_and(|role| role != LEARNER)
}

/// Names the wanted members that have no vote yet.
pub(crate) fn new_members(observed: &Observed) -> impl Iterator<Item = String> + '_ {
    let names = (0..observed.target.pods).map(|ordinal| observed.inputs.etcd.member(ordinal));
    let listed = cluster_members(observed);

    names.filter(move |name| {
        let known = observed.inputs.etcd.status.members.iter().find(|member| member.name == *name);
        !known.is_some_and(|member| counts_as_voter(member, listed))
    })
}

/// Whether a member in the status has a vote, according to its role or else to the cluster's member
/// list.
fn counts_as_voter(member: &OwnedMemberStatus, listed: Option<&[Listed]>) -> bool {
    if member.role.is_some() {
        return has_vote(member);
    }

    // The status has no role if the member doesn't report, or has just started. If there is no
    // member list either, assume that it still has a vote.
    let Some(listed) = listed else { return true };
    let mut voters = listed.iter().filter(|other| !other.learner);
    voters.any(|voter| member.id.as_ref() == Some(&voter.id.to_string()))
}

/// Names the cluster's voters that don't belong to this Etcd. Keeps the last known names while no
/// voter reports a member list.
pub(crate) fn other_voters(observed: &Observed) -> Vec<String> {
    if has_left_completely(&observed.inputs) || observed.is_new_cluster {
        return Vec::new();
    }
    let Some(listed) = cluster_members(observed) else { return last_known_voters(observed) };

    let others = listed.iter().filter(|member| !member.learner && !is_own(observed, member));
    let others: BTreeSet<String> = others
        .map(
            |member| {
                if member.name.is_empty() { member.id.to_string() } else { member.name.clone() }
            },
        )
        .collect();
    others.into_iter().collect()
}

/// Names the voters of other owners while no agent reports a member list, normally from the status.
///
/// If the status has none, an agent's probe names the voters that it has found in its member's
/// data. That is needed if the source has failed right after the first promotion, the Etcd was
/// created again, or a restored volume is newer than the restored status.
fn last_known_voters(observed: &Observed) -> Vec<String> {
    let known = &observed.inputs.etcd.status.other_voters;
    let may_know_more = |pod: &&Pod| {
        observed.inputs.is_joining()
            || observed.cluster_record.is_none()
            || pod.stamp().volume.restored.is_some()
    };
    let mut probes = observed.inputs.pods.iter().filter(may_know_more).filter_map(Pod::probe);
    if known.is_empty()
        && let Some(probe) = probes.find(|probe| probe.is_voter)
    {
        let names: BTreeSet<&String> = probe.answering.iter().chain(&probe.silent).collect();
        return names.into_iter().cloned().collect();
    }
    known.clone()
}

/// Counts the cluster's voters that don't belong to this Etcd, and how many of these voters are
/// unhealthy.
pub(crate) fn others(observed: &Observed) -> Others {
    let etcd = &observed.inputs.etcd;
    let voters = match cluster_members(observed) {
        Some(listed) if Safeguard::CountListedVoters.is_on() => {
            listed.iter().filter(|member| !member.learner && !is_own(observed, member)).count()
        }
        _ if observed.has_source_left() => etcd.status.other_voters.len(),
        _ => etcd.status.other_voters.len().max(etcd.source_member_count()),
    };

    // If members serve without a valid report, nothing tells when the other voters fail or leave.
    // Assume the worst then.
    let is_health_unknown = cluster_members(observed).is_none()
        && observed.inputs.pods.iter().any(Pod::serves_without_report);
    Others {
        voters,
        dead: if is_health_unknown { voters } else { unhealthy_others(observed).len() },
    }
}

/// Lists the members that belong to no known Etcd, and that the join didn't name, learners first.
/// The source's owner has added or renamed such a member since, so no change of the spec removes it.
pub(crate) fn unnamed_members(observed: &Observed) -> Vec<&Listed> {
    if !observed.inputs.is_joined() || observed.has_source_left() {
        return Vec::new();
    }

    // A member has no name until it starts, so it may be one that an Etcd is adding.
    let may_be_added =
        new_members(observed).next().is_some() || observed.inputs.sharing_etcd().is_some();
    let is_known = |member: &Listed| {
        is_own(observed, member)
            || is_named_by_join(observed, member)
            || is_of_related_etcd(observed, member)
            || (member.learner && member.name.is_empty() && may_be_added)
    };
    let mut unnamed: Vec<&Listed> = cluster_members(observed)
        .unwrap_or_default()
        .iter()
        .filter(|member| !is_known(member))
        .collect();
    unnamed.sort_by_key(|member| !member.learner);
    unnamed
}

/// Whether a quorum lists only members of this Etcd, and of other Etcds that weren't its source.
pub(crate) fn lists_no_source_member(observed: &Observed) -> bool {
    let is_no_source = |member: &Listed| {
        is_own(observed, member)
            || (is_of_related_etcd(observed, member) && !is_named_by_join(observed, member))
    };
    member_lists_with_quorum(observed).any(|list| !list.is_empty() && list.iter().all(is_no_source))
}

fn is_named_by_join(observed: &Observed, member: &Listed) -> bool {
    let joined = observed.inputs.etcd.status.bootstrap_with_existing_cluster.iter();
    joined.flat_map(|joined| &joined.members).any(|source| source.name == member.name)
}

fn is_of_related_etcd(observed: &Observed, member: &Listed) -> bool {
    observed.inputs.related_etcds.iter().any(|related| related.names.contains(&member.name))
}

/// Returns the names, by id, of the voters of other owners that any voter of this Etcd finds
/// unhealthy.
pub(crate) fn unhealthy_others(observed: &Observed) -> BTreeMap<MemberId, String> {
    let unhealthy = lists(observed).flatten().filter(|member| member.unhealthy && !member.learner);
    let others = unhealthy.filter(|member| !is_own(observed, member));
    others.map(|member| (member.id, member.name.clone())).collect()
}

/// Whether a member is down: at least one member of this Etcd has a quorum, and no such observer
/// finds the member healthy. A member that is only busy still answers at its peer port.
pub(crate) fn is_down(observed: &Observed, id: MemberId) -> bool {
    member_lists_with_quorum(observed).next().is_some()
        && member_lists_with_quorum(observed)
            .flatten()
            .all(|member| member.id != id || member.unhealthy)
}

/// Whether there is a member list, and it lacks this member. The id 0 never counts as departed:
/// etcd uses it in an alarm if it can't tell the member.
pub(crate) fn has_departed(observed: &Observed, id: MemberId) -> bool {
    id != MemberId(0)
        && cluster_members(observed).is_some_and(|list| list.iter().all(|it| it.id != id))
}

/// Whether a member is dead: every voter of this Etcd has missed the member for longer than a
/// machine needs to restart, or has itself been down for that long.
pub(crate) fn is_dead(observed: &Observed, id: MemberId) -> bool {
    const RESTARTS_WITHIN: SignedDuration = SignedDuration::from_mins(5);

    let has_long_missed = |pod: &Pod, id: MemberId| {
        let since = pod.stamp().cluster.unhealthy_since.get(&id);
        since.is_some_and(|since| observed.inputs.is_older(since, RESTARTS_WITHIN))
    };

    // The observers are the pods that have a quorum, and still list the member. A pod that has seen
    // the member's removal no longer reports since when the member is unhealthy.
    let lists_member = |pod: &&Pod| {
        pod.report().is_some_and(|report| report.members.iter().any(|member| member.id == id))
    };
    let observers =
        || observed.inputs.pods.iter().filter(|pod| pod.proves_quorum()).filter(lists_member);

    // An own voter without a quorum may have reached the member a moment ago, unless it has missed
    // the member for long, or an observer has missed that voter for long.
    let may_have_reached = |voter: &Listed| {
        let pod = observed.inputs.pod_of(&voter.name);
        !pod.is_some_and(|pod| pod.proves_quorum() || has_long_missed(pod, id))
            && !observers().any(|observer| has_long_missed(observer, voter.id))
    };
    let voters =
        cluster_members(observed).unwrap_or_default().iter().filter(|member| !member.learner);

    is_down(observed, id)
        && observers().next().is_some()
        && observers().all(|pod| has_long_missed(pod, id))
        && !voters.filter(|voter| is_own(observed, voter)).any(may_have_reached)
}

/// Whether no member of this Etcd is in the cluster any more: each left, or was removed.
fn has_left_completely(inputs: &Inputs) -> bool {
    !inputs.pods.is_empty() && inputs.pods.iter().all(|pod| pod.membership().is_removed())
}

/// Whether at least one voter of this Etcd reports a member list, and all such lists have only
/// members of this Etcd.
pub(crate) fn has_only_own_members(observed: &Observed) -> bool {
    cluster_members(observed).is_some()
        && lists(observed).flatten().all(|member| is_own(observed, member))
}

/// Returns the member lists that the voters of this Etcd report.
fn lists(observed: &Observed) -> impl Iterator<Item = &[Listed]> {
    let voters = observed.inputs.pods.iter().filter(|pod| pod.is_voter()).filter_map(Pod::report);
    voters.map(|report| report.members.as_slice()).filter(|members| !members.is_empty())
}

/// Returns the member lists of the members that answer linearizable reads.
pub(crate) fn member_lists_with_quorum(observed: &Observed) -> impl Iterator<Item = &[Listed]> {
    let answering =
        observed.inputs.pods.iter().filter(|pod| pod.proves_quorum()).filter_map(Pod::report);
    answering.map(|report| report.members.as_slice())
}

/// Returns the cluster's members. The list of a voter without a quorum may be old, so it counts only
/// if no other voter reports a list.
pub(crate) fn cluster_members(observed: &Observed) -> Option<&[Listed]> {
    member_lists_with_quorum(observed)
        .find(|list| !list.is_empty())
        .or_else(|| lists(observed).next())
}

/// Counts all voters, and the available voters apart from `without`. An own voter counts by its
/// pod, since the other members take a while to notice that a pod is gone.
pub(crate) fn count_voters(observed: &Observed, without: Option<&str>) -> Option<VoterCount> {
    let voters = cluster_members(observed)?.iter().filter(|member| !member.learner);
    let is_there = |voter: &&Listed| match observed.inputs.pod_of(&voter.name) {
        _ if !is_own(observed, voter) => !voter.unhealthy,
        // A new pod may have an empty volume.
        Some(pod) => pod.is_running && (pod.is_ready || pod.member_id() == Some(voter.id)),
        None => false,
    };
    let remaining = voters.clone().filter(|voter| Some(voter.name.as_str()) != without);
    Some(VoterCount { available: remaining.filter(is_there).count(), all: voters.count() })
}

/// Counts the voters, if too few voters are available for a quorum.
pub(crate) fn missing_quorum(observed: &Observed) -> Option<VoterCount> {
    count_voters(observed, None).filter(|voters| voters.available < quorum(voters.all))
}

/// Whether a member answers linearizable reads, and enough voters are available for a quorum.
pub(crate) fn has_quorum(observed: &Observed) -> bool {
    observed.inputs.pods.iter().any(Pod::proves_quorum) && missing_quorum(observed).is_none()
}

/// Whether a listed member is this Etcd's: by its name or id in the status, by the id that a pod
/// reports, or by the name of a wanted member.
pub(crate) fn is_own(observed: &Observed, listed: &Listed) -> bool {
    let is_id = |id: &str| id == listed.id.to_string();
    let mut known = observed.inputs.etcd.status.members.iter();
    let mut reported = observed.inputs.pods.iter().filter_map(Pod::member_id);
    let mut named = (0..observed.target.pods).map(|ordinal| observed.inputs.etcd.member(ordinal));
    known.any(|member| member.name == listed.name || member.id.as_deref().is_some_and(is_id))
        || reported.any(|id| id == listed.id)
        || named.any(|name| name == listed.name)
}

/// Whether the pods have had no quorum for longer than a restart or an election takes.
pub(crate) fn has_lost_quorum(observed: &Observed) -> bool {
    let Some(ready) = observed.inputs.etcd.status.find(ConditionType::Ready) else { return false };
    let had_no_quorum = ready.reason == Reason::QuorumLost || ready.reason == Reason::NotQuorateYet;
    had_no_quorum
        && !has_quorum(observed)
        && observed.inputs.is_older(&ready.last_transition_time, SignedDuration::from_mins(1))
}
