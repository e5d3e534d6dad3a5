//! Removes members from a cluster that goes on: own members that aren't wanted any more, and source
//! members that the spec no longer lists. They go one at a time: members that are down first, and
//! the leader last.
//!
//! A member removes itself if it can. An *eviction* is the removal of a member by another member's
//! agent, and has nothing to do with Kubernetes' eviction of pods.

use std::cmp::Reverse;

use crate::base::member::{
    Config, EvictionRequest, MemberId, RemovalRequest, Role, Volume, WaitReason,
};
use crate::controller::observe::membership::{cluster_members, has_quorum, is_down, is_own};
use crate::controller::observe::node::LostNodes;
use crate::controller::observe::source_set::leaving;
use crate::controller::observe::{Inputs, Membership, Observed, Pod};
use crate::controller::plan::{Cost, Draft, Mechanism, Priority, Progress, Proposal, Write};
use crate::controller::way_out::{Command, Edit, Stall, WayOut};

/// A member that another member has to remove.
pub(super) struct DueEviction {
    pub(super) request: EvictionRequest,
    /// Whether the member is down, or is a learner. Removing such a member makes the cluster more
    /// robust.
    pub(super) is_down: bool,
}

/// What a removal demands of the voters that stay.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OtherVoters {
    MustBeHealthy,
    MayBeDown,
}

/// Proposes that a member leaves.
pub(super) fn propose_removal(
    pod: &Pod,
    request: RemovalRequest,
    others: OtherVoters,
) -> (Proposal, String) {
    let awaits_health = has_vote(pod) && others == OtherVoters::MustBeHealthy;
    let cost = if awaits_health { Cost::Voter } else { Cost::Nothing };
    let message = format!("{} ({}) is being asked to leave the cluster", pod.name, request.member);
    let proposal =
        Proposal::new(Write::RequestRemoval(pod.into(), request), cost, Priority::Departure);
    let preface = "a voter leaves only while all others are healthy: ".to_owned();
    (Proposal { preface, ..proposal }, message)
}

pub(super) fn next(observed: &Observed, draft: &mut Draft) -> Progress {
    let inputs = &observed.inputs;
    if let Some(stall) = explain_hibernation(observed) {
        return stall.into();
    }
    let Some(evictions) = evictions(observed) else { return Progress::Done };
    let is_source_stopping = draft.plan.is_unfinished(Mechanism::SourceStop);
    if is_source_stopping {
        return Progress::Done;
    }

    let is_shrinking = observed.target.members < observed.target.pods;
    if is_shrinking && let Some(advice) = super::size::advise_size(observed) {
        return Stall::new("no member can leave", advice.way_out()).into();
    }
    if !evictions.is_empty() {
        return evict(observed, draft, &evictions);
    }

    // An unwanted pod must stay until its agent reports that it won't add a member. An agent on a
    // lost node never reports that.
    let mut unwanted = inputs.pods.iter().filter(|pod| observed.is_to_leave(pod) && pod.may_join());
    if let Some(node) = unwanted.find_map(|pod| inputs.lost_node(pod)) {
        let lost = LostNodes { nodes: [node.to_owned()].into() };
        return Stall::from_lost_nodes(observed, &lost).into();
    }

    let yet_to_leave: Vec<&Pod> = inputs
        .pods
        .iter()
        .filter(|pod| observed.is_to_leave(pod) && !inputs.membership(pod).is_departed())
        .collect();
    if yet_to_leave.is_empty() {
        let is_done = observed.target.members == observed.target.pods;
        return if is_done { Progress::Done } else { Progress::Waits(why_pods_stay(observed)) };
    }

    match next_to_leave(&yet_to_leave) {
        Ok((pod, request)) => {
            let (proposal, message) = propose_removal(pod, request, OtherVoters::MustBeHealthy);
            draft.propose(Mechanism::Departure, proposal, message)
        }
        Err(DepartureBlocker { why, .. }) => Progress::Waits(why),
    }
}

/// Explains why the source members that the spec no longer lists stay while no pod exists. Without a
/// member list, the status has the last known voters.
fn explain_hibernation(observed: &Observed) -> Option<Stall> {
    let etcd = &observed.inputs.etcd;
    if observed.target.pods > 0 || !observed.inputs.pods.is_empty() {
        return None;
    }

    let mut names: Vec<&str> = leaving(etcd).iter().map(|source| source.name.as_str()).collect();
    names.retain(|name| etcd.status.other_voters.iter().any(|voter| voter == name));
    if names.is_empty() {
        return None;
    }

    let members = etcd.pods_of_known_members();
    let wake = WayOut::edit(etcd, Edit::Scale(members))
        .saying(format!("Set spec.replicas to {members}, so that the source can leave"));
    let cause = format!("no member can remove {}, since the Etcd is hibernated", names.join(", "));
    Some(Stall::new(cause, wake))
}

/// Explains why there are still pods whose members have all left.
fn why_pods_stay(observed: &Observed) -> String {
    let mut leaving =
        observed.inputs.pods.iter().filter(|pod| observed.is_to_leave(pod) && pod.is_running);
    match leaving.find(|pod| pod.may_join()) {
        Some(pod) => format!("{} has not seen yet that it isn't wanted any more", pod.name),
        None => "the other members are about to see that all have left".to_owned(),
    }
}

/// Whether the removal of a member is still wanted, or must stay known until the member's pod is
/// gone.
pub(super) fn is_evicting(
    observed: &Observed,
    evictions: &[DueEviction],
    member: MemberId,
) -> bool {
    let mut leaving = observed.target.members..observed.target.pods;
    evictions.iter().any(|eviction| eviction.request.member == member)
        || leaving.any(|ordinal| observed.inputs.member_id(ordinal) == Some(member))
}

/// Lists the members that have to leave and can't remove themselves, members that are down first.
/// `None` if the configuration can't be rendered.
pub(super) fn evictions(observed: &Observed) -> Option<Vec<DueEviction>> {
    let config = &observed.next_config()?;
    let own = (observed.target.members..observed.target.pods)
        .filter_map(|ordinal| evict_if_unready(&observed.inputs, config, ordinal));
    let mut all: Vec<DueEviction> = own.chain(retired_sources(observed)).collect();

    // Source members go from the highest ordinal, since their StatefulSet stops its last pod first.
    let ordinal =
        |eviction: &DueEviction| observed.source_set(&eviction.request.name).map(|set| set.ordinal);
    all.sort_by_key(|eviction| (!eviction.is_down, Reverse(ordinal(eviction))));
    Some(all)
}

/// Returns the eviction of an unwanted member of this Etcd whose pod is missing or not ready.
pub(super) fn evict_if_unready(
    inputs: &Inputs,
    config: &Config,
    ordinal: u32,
) -> Option<DueEviction> {
    let pod = inputs.pod(ordinal);
    let name = inputs.etcd.member(ordinal);
    if pod.is_some_and(|pod| pod.is_ready || inputs.membership(pod).is_departed()) {
        return None;
    }

    let member = inputs.member_id(ordinal).filter(|id| !inputs.is_evicted(*id))?;
    let peer_urls = config.peer_urls(ordinal);
    Some(DueEviction { request: EvictionRequest { member, name, peer_urls }, is_down: true })
}

/// Lists the members of the source cluster that are still in the cluster, that the spec no longer
/// lists, and that wait for no comparison.
fn retired_sources(observed: &Observed) -> Vec<DueEviction> {
    let listed = cluster_members(observed).unwrap_or_default();
    let held = observed.held_sources();
    let approved = leaving(&observed.inputs.etcd)
        .into_iter()
        .filter(|source| !held.contains(&source.name.as_str()));
    let retired = approved.filter_map(|source| {
        let member =
            listed.iter().find(|other| other.name == source.name && !is_own(observed, other))?;
        let request = EvictionRequest {
            member: member.id,
            name: source.name.clone(),
            peer_urls: source.peer_urls.clone(),
        };
        Some(DueEviction { request, is_down: is_down(observed, member.id) || member.learner })
    });
    retired.collect()
}

/// Waits for an eviction that is under way, or asks a remaining member to carry out the first
/// eviction: the leader, if possible.
fn evict(observed: &Observed, draft: &mut Draft, evictions: &[DueEviction]) -> Progress {
    let inputs = &observed.inputs;
    let removers =
        || inputs.pods.iter().filter(|pod| pod.proves_quorum() && !observed.is_to_leave(pod));
    for DueEviction { request, .. } in evictions {
        let Some(pod) = removers().find(|pod| pod.eviction_requested == Some(request.member))
        else {
            continue;
        };
        let why = explain_eviction_wait(pod, request.member)
            .unwrap_or_else(|| format!("{} is being removed", request.name));
        let why = format!("{}: {why}", pod.name);
        if !pod.stamp().cluster.rejects_eviction {
            return Progress::Waits(why);
        }

        let remove = WayOut::run(&inputs.etcd, Command::RemoveMember(request.member))
            .saying("If it can go, remove it");
        return Stall::new(why, remove).into();
    }

    let Some(DueEviction { request, .. }) = evictions.first() else { return Progress::Done };
    let Some(pod) = removers().min_by_key(|pod| (pod.role() != Some(Role::Leader), pod.ordinal))
    else {
        return Progress::Waits(format!("no member that remains can remove {}", request.name));
    };

    // The gate doesn't wait for the members that are down and due for eviction to become healthy.
    // They are first in the list.
    let down = evictions.iter().take_while(|eviction| eviction.is_down);
    let mut excused: Vec<String> = down.map(|eviction| eviction.request.name.clone()).collect();

    // Nor does it wait for absent members of this Etcd: etcd may refuse to add them again while a
    // source member is down.
    if observed.is_retired_and_down(&request.name) && has_quorum(observed) {
        let is_absent = |ordinal: &u32| !inputs.pod(*ordinal).is_some_and(Pod::proves_quorum);
        let absent = (0..observed.target.pods).filter(is_absent);
        excused.extend(absent.map(|ordinal| inputs.etcd.member(ordinal)));
    }

    let proposal = Proposal {
        excused,
        preface: format!("the removal of {} waits: ", request.name),
        ..Proposal::new(
            Write::RequestEviction(pod.into(), request.clone()),
            Cost::Voter,
            Priority::Departure,
        )
    };
    let message =
        format!("{} is being asked to remove {} ({})", pod.name, request.name, request.member);
    draft.propose(Mechanism::Departure, proposal, message)
}

/// Returns what a pod's agent waits for before it removes a member.
fn explain_eviction_wait(pod: &Pod, member: MemberId) -> Option<String> {
    let eviction = pod.report()?.eviction.as_ref()?;
    if eviction.member == member { eviction.waiting.clone() } else { None }
}

/// Why no member can be asked to leave now.
pub(super) struct DepartureBlocker<'a> {
    /// Who waits for what.
    pub(super) why: String,
    /// The pod that waits, if the cause is one pod.
    pub(super) pod: Option<&'a Pod>,
}

/// Chooses the member that is asked to leave next, among those that are still in the cluster:
/// removed members and learners first, the leader last.
pub(super) fn next_to_leave<'a>(
    staying: &[&'a Pod],
) -> Result<(&'a Pod, RemovalRequest), DepartureBlocker<'a>> {
    if let Some(leaving) = staying.iter().find(|pod| pod.is_leaving()) {
        // A member that leaves stops its etcd, so these reasons are no trouble worth showing.
        let is_expected = matches!(
            leaving.wait_reason(),
            Some(WaitReason::EtcdCrashLooping | WaitReason::Removed)
        );
        let why = match leaving.waits_for() {
            Some(why) if !is_expected => why,
            _ => format!("{} is leaving", leaving.name),
        };
        return Err(DepartureBlocker { why, pod: Some(leaving) });
    }

    let with_id = staying.iter().filter_map(|pod| Some((*pod, pod.report()?.held_id()?)));
    let Some((pod, member)) = with_id.max_by_key(|(pod, _)| rank_for_departure(pod)) else {
        let waiting = staying.iter().copied().find(|pod| pod.waits_for().is_some());
        let why = waiting.and_then(Pod::waits_for);
        let why = why.unwrap_or_else(|| "no member has reported its id yet".to_owned());
        return Err(DepartureBlocker { why, pod: waiting });
    };
    Ok((pod, RemovalRequest { member }))
}

/// The highest rank leaves first: members without a vote, then members on deleted PVCs, then
/// followers from the last ordinal.
fn rank_for_departure(pod: &Pod) -> impl Ord + use<> {
    let is_follower = pod.role() != Some(Role::Leader);
    (!has_vote(pod), pod.has_deleted_claim(), is_follower, pod.ordinal)
}

/// Whether a member may vote. A member that was only added, and for which etcd never wrote a WAL,
/// is a learner.
fn has_vote(pod: &Pod) -> bool {
    let Some(report) = pod.report() else { return true };
    if report.id.is_some()
        && matches!(pod.membership(), Membership::Abandoned | Membership::Removed)
    {
        return false;
    }

    let is_listed_as_learner =
        report.members.iter().any(|member| Some(member.id) == report.id && member.learner);
    match report.role {
        Some(role) => role != Role::Learner,
        None => report.volume != Volume::Empty && !is_listed_as_learner,
    }
}
