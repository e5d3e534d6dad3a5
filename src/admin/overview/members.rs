//! Lists the members of the cluster, of this Etcd and others, and counts the voters.
//!
//! What is known about members outside of this Etcd comes from the report of one pod, the
//! *observer*: the pod whose member list is most likely to be recent.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::base::member::stamp::OtherMember;
use crate::base::member::{Listed, MemberId, Progress, Role, WaitReason, Waiting, quorum};
use crate::controller::observe::{Membership, Pod};
use crate::controller::{self, Etcd, ReportState};
use crate::etcd::ConditionType;

/// One member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Member {
    /// The member's name. Empty if the member is in the member list, but has never started.
    pub name: String,
    /// Whom the member belongs to.
    pub of: Affiliation,
    /// The member id in hexadecimal, once the member has an id.
    pub id: Option<String>,
    /// The member's role in the cluster, if known.
    pub role: Option<Role>,
    /// Whether the member votes and answers linearizable reads. For a member outside of this Etcd:
    /// whether a member of this Etcd finds it healthy. `None` if the report may be out of date.
    pub ready: Option<bool>,
    /// The member's version of etcd.
    pub etcd_version: Option<String>,
    /// Why the member makes no progress, if the agent can't report the cause.
    pub trouble: Option<String>,
    /// What the member waits for.
    pub waiting: Option<Waiting>,
    /// How far the member has caught up.
    pub progress: Option<Progress>,
    /// How many watches are open at a member outside of this Etcd, if its metrics can be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub watches: Option<u64>,
}

/// Where a member belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum Affiliation {
    /// A member of this Etcd.
    #[serde(rename = "own")]
    Own,
    /// A member of the existing cluster, according to the spec or the status.
    #[serde(rename = "source")]
    Source,
    /// Any other member in the cluster's member list.
    #[serde(rename = "other")]
    Other,
}

/// The number of a cluster's voters, by what is known of their health.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Votes {
    /// Number of members with a vote.
    pub voters: usize,
    /// Number of votes that a quorum needs.
    pub needed: usize,
    /// Number of this Etcd's voters that answer linearizable reads. One such voter proves that the
    /// cluster has quorum.
    pub ready: usize,
    /// Number of voters outside of this Etcd that this Etcd's members find unreachable or
    /// unhealthy.
    pub down: usize,
    /// Number of voters outside of this Etcd that aren't counted in `down`.
    #[serde(rename = "unseen")]
    pub external: usize,
}

impl Votes {
    /// Whether the members of this Etcd prove that the cluster has quorum: a member answered a
    /// linearizable read, and enough voters can be available.
    pub(crate) fn prove_quorum(&self) -> bool {
        self.ready > 0 && self.ready + self.external >= self.needed
    }
}

pub(super) fn members(etcd: &Etcd, pods: &[Pod]) -> Vec<Member> {
    let mut members: Vec<Member> =
        (0..ordinals(etcd, pods)).map(|ordinal| own_member(etcd, pods, ordinal)).collect();
    let own_ids: BTreeSet<String> = members.iter().filter_map(|member| member.id.clone()).collect();

    let list = newest_member_list(pods);
    // The report of a member without a quorum may be old.
    let observer = find_observer(pods).filter(|pod| pod.proves_quorum());
    let health_of = |id| observer?.stamp().cluster.others.get(&id);
    let others = list.iter().filter(|listed| !own_ids.contains(&listed.id.to_string()));
    let mut others: Vec<Member> =
        others.map(|listed| listed_member(etcd, listed, health_of(listed.id))).collect();
    others.sort_by(|one, other| one.name.cmp(&other.name));
    members.extend(others);

    // Until a pod reports a member list, only the names of the source's members are known.
    if list.is_empty() && !etcd.status.holds(ConditionType::SourcesLeft) {
        members.extend(sources(etcd).map(source_member_by_name));
    }
    members
}

/// Returns the ids of the clusters that pods report, in hexadecimal.
pub(super) fn clusters(pods: &[Pod]) -> Vec<String> {
    let reported = pods.iter().filter_map(Pod::report).flat_map(controller::clusters);
    reported.map(|cluster| cluster.to_string()).collect::<BTreeSet<_>>().into_iter().collect()
}

pub(super) fn votes(pods: &[Pod], members: &[Member]) -> Option<Votes> {
    let list = newest_member_list(pods);
    let listed: BTreeSet<String> =
        list.iter().filter(|listed| !listed.learner).map(|listed| listed.id.to_string()).collect();

    let voters: Vec<&Member> = members.iter().filter(|member| is_voter(member, &listed)).collect();
    if voters.is_empty() {
        return None;
    }

    let own = || voters.iter().filter(|voter| voter.of == Affiliation::Own);
    let others = || voters.iter().filter(|voter| voter.of != Affiliation::Own);
    Some(Votes {
        voters: voters.len(),
        needed: quorum(voters.len()),
        ready: own().filter(|voter| voter.ready == Some(true)).count(),
        down: others().filter(|voter| voter.ready == Some(false)).count(),
        external: others().filter(|voter| voter.ready != Some(false)).count(),
    })
}

/// Whether a member is a voter. Its own role counts first, since its report is newer than another
/// member's list.
fn is_voter(member: &Member, listed_voters: &BTreeSet<String>) -> bool {
    match member.role {
        Some(role) => role != Role::Learner,
        None => member.id.as_ref().is_some_and(|id| listed_voters.contains(id)),
    }
}

/// Returns the member list that is most likely to be recent.
fn newest_member_list(pods: &[Pod]) -> Vec<Listed> {
    let report = find_observer(pods).and_then(Pod::report);
    report.map_or_default(|report| report.members.clone())
}

/// Returns the pod whose member list is most likely to be recent. Prefers a ready pod, then the
/// list with the most ready members, then the leader.
fn find_observer(pods: &[Pod]) -> Option<&Pod> {
    let listing =
        pods.iter().filter(|pod| pod.report().is_some_and(|report| !report.members.is_empty()));
    // A list that lacks a ready member predates that member's join, and may still have the member's
    // former id.
    let ready: Vec<_> =
        pods.iter().filter(|pod| pod.is_ready).filter_map(|pod| pod.report()?.id).collect();
    listing.max_by_key(|pod| {
        (pod.is_ready, count_listed(pod, &ready), pod.role() == Some(Role::Leader))
    })
}

/// Counts how many of these members a pod's member list has.
fn count_listed(pod: &Pod, ids: &[MemberId]) -> usize {
    let members = pod.report().into_iter().flat_map(|report| &report.members);
    members.filter(|listed| ids.contains(&listed.id)).count()
}

/// Returns how many ordinals to show: the ordinals in the spec, and every ordinal whose pod or
/// recorded member still exists.
fn ordinals(etcd: &Etcd, pods: &[Pod]) -> u32 {
    let existing = pods.iter().map(|pod| pod.ordinal.saturating_add(1)).max().unwrap_or(0);
    let recorded = u32::try_from(etcd.status.members.len()).unwrap_or(u32::MAX);
    etcd.spec.replicas.max(existing).max(recorded)
}

fn own_member(etcd: &Etcd, pods: &[Pod], ordinal: u32) -> Member {
    let name = etcd.member(ordinal);
    let pod = pods.iter().find(|pod| pod.ordinal == ordinal);
    let report = pod.and_then(Pod::report);
    let recorded = etcd.status.members.iter().find(|member| member.name == name);
    let id = report.and_then(|report| report.id).map(|id| id.to_string());
    let suspected_down = pod.and_then(|pod| explain_suspected_down(pod, pods));

    Member {
        of: Affiliation::Own,
        id: id.or_else(|| recorded.and_then(|recorded| recorded.id.clone())),
        role: pod.and_then(|pod| pod.role_among(pods)),
        ready: suspected_down.is_none().then(|| pod.is_some_and(Pod::proves_quorum)),
        etcd_version: report.and_then(|report| report.etcd_version.clone()),
        trouble: trouble(etcd, ordinal, pod).or(suspected_down),
        waiting: report.and_then(|report| report.waiting.clone()),
        progress: report.and_then(|report| report.progress),
        watches: None,
        name,
    }
}

/// Says that a ready pod may be down. A pod whose node has lost power stays ready for most of a
/// minute, with its last report. A running member notices within seconds that another member has no
/// quorum.
fn explain_suspected_down(pod: &Pod, pods: &[Pod]) -> Option<String> {
    if !pod.proves_quorum() {
        return None;
    }

    // Find a voter that reports no quorum, but that this pod's report still calls healthy.
    let seen = &pod.report()?.members;
    let is_seen_healthy = |id| seen.iter().any(|listed| listed.id == id && !listed.unhealthy);
    let other = pods
        .iter()
        .filter(|other| other.is_voter() && !other.is_leaving() && !other.is_terminating)
        .filter(|other| other.wait_reason() == Some(WaitReason::Unhealthy))
        .find(|other| other.report().and_then(|report| report.id).is_some_and(is_seen_healthy))?;
    Some(format!("{} may be down: it hasn't noticed that {} has no quorum", pod.name, other.name))
}

/// Explains a problem that the agent can't report.
fn trouble(etcd: &Etcd, ordinal: u32, pod: Option<&Pod>) -> Option<String> {
    match pod {
        None if etcd.spec.replicas == 0 => None,
        None => Some(format!("{} has no pod", etcd.member(ordinal))),
        Some(pod) if pod.membership() == Membership::Left => {
            Some(format!("{} has left the cluster", pod.name))
        }
        Some(pod) if pod.is_terminating || !matches!(pod.report_state, ReportState::Current(_)) => {
            pod.waits_for()
        }
        Some(_) => None,
    }
}

/// Describes a member outside of this Etcd. `observed` is what the observer has found out about it.
fn listed_member(etcd: &Etcd, listed: &Listed, observed: Option<&OtherMember>) -> Member {
    let is_source = sources(etcd).any(|name| name == listed.name);
    let role = if listed.learner {
        Role::Learner
    } else if observed.is_some_and(|it| it.leads) {
        Role::Leader
    } else {
        Role::Voter
    };
    // A list can say "unhealthy" by itself. "Ready" needs the observer, and a member that votes.
    let is_readiness_known = listed.unhealthy || (observed.is_some() && !listed.learner);

    Member {
        of: if is_source { Affiliation::Source } else { Affiliation::Other },
        id: Some(listed.id.to_string()),
        role: Some(role),
        ready: is_readiness_known.then_some(!listed.unhealthy),
        etcd_version: observed.and_then(|it| it.version.clone()),
        watches: observed.and_then(|it| it.watches),
        ..source_member_by_name(&listed.name)
    }
}

/// Returns a member of the source about which only the name is known.
fn source_member_by_name(source: &str) -> Member {
    Member {
        name: source.to_owned(),
        of: Affiliation::Source,
        id: None,
        role: None,
        ready: None,
        etcd_version: None,
        trouble: None,
        waiting: None,
        progress: None,
        watches: None,
    }
}

/// Returns the names of the existing cluster's members: as recorded when the join was complete,
/// else from the spec.
fn sources(etcd: &Etcd) -> impl Iterator<Item = &str> {
    let recorded =
        etcd.status.bootstrap_with_existing_cluster.as_ref().map(|snapshot| &snapshot.members);
    let members = recorded.or_else(|| Some(&etcd.spec.source()?.members));
    members.into_iter().flatten().map(|member| member.name.as_str())
}
