//! Lists the members of the cluster, of this Etcd and others, and counts their votes.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::controller::observe::Pod;
use crate::controller::{self, Etcd, ReportState};
use crate::member::{Listed, Progress, Role, WaitReason, Waiting, quorum};

/// One member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// Its name; empty if it is in the member list but never started.
    pub name: String,
    /// Where it belongs.
    pub of: Of,
    /// Its id in hexadecimal, once it has one.
    pub id: Option<String>,
    /// Its role in the cluster, if that is known.
    pub role: Option<Role>,
    /// Whether it votes and answers linearizable reads. For a member outside of this Etcd, only `Some(false)` is known:
    /// a member of this Etcd doesn't reach it, or finds it unhealthy. `None` also if its report may be out of date.
    pub ready: Option<bool>,
    /// Its version of etcd.
    pub etcd_version: Option<String>,
    /// Why it makes no progress, if its agent doesn't report that itself.
    pub trouble: Option<String>,
    /// What it waits for.
    pub waiting: Option<Waiting>,
    /// How far it has caught up.
    pub progress: Option<Progress>,
}

/// Where a member belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Of {
    /// It is a member of this Etcd.
    Own,
    /// It is a member of the existing cluster, according to the spec or the status.
    Source,
    /// It is another member in the cluster's member list.
    Other,
}

/// The votes of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Votes {
    /// Number of members with a vote.
    pub voters: usize,
    /// Number of votes that a quorum needs.
    pub needed: usize,
    /// Number of this Etcd's voters that answer linearizable reads. One of them proves that the cluster has quorum.
    pub ready: usize,
    /// Number of voters outside of this Etcd that its members don't reach or find unhealthy.
    pub down: usize,
    /// Number of the other voters outside of this Etcd. Their health isn't known.
    pub unseen: usize,
}

impl Votes {
    /// Whether the members of this Etcd prove that the cluster has quorum: one answered a linearizable read, and enough
    /// voters can be available.
    pub fn prove_quorum(&self) -> bool {
        self.ready > 0 && self.ready + self.unseen >= self.needed
    }
}

pub(super) fn members(etcd: &Etcd, pods: &[Pod]) -> Vec<Member> {
    let mut members: Vec<Member> =
        (0..ordinals(etcd, pods)).map(|ordinal| own(etcd, pods, ordinal)).collect();
    let ids: BTreeSet<String> = members.iter().filter_map(|member| member.id.clone()).collect();
    let list = list(pods);
    let others = list.iter().filter(|listed| !ids.contains(&listed.id.to_string()));
    let mut others: Vec<Member> = others.map(|listed| listed_one(etcd, listed)).collect();
    others.sort_by(|one, other| one.name.cmp(&other.name));
    members.extend(others);

    if list.is_empty() {
        members.extend(sources(etcd).map(unknown));
    }
    members
}

/// Returns the ids of the clusters that pods report, in hexadecimal.
pub(super) fn clusters(pods: &[Pod]) -> Vec<String> {
    let reported = pods.iter().filter_map(Pod::report).flat_map(controller::clusters);
    reported.map(|cluster| cluster.to_string()).collect::<BTreeSet<_>>().into_iter().collect()
}

pub(super) fn votes(pods: &[Pod], members: &[Member]) -> Option<Votes> {
    let list = list(pods);
    let listed: BTreeSet<String> =
        list.iter().filter(|listed| !listed.learner).map(|listed| listed.id.to_string()).collect();

    // What a member reports of itself is newer than the list of another one.
    let is_voter = |member: &&Member| match member.role {
        Some(role) => role != Role::Learner,
        None => member.id.as_ref().is_some_and(|id| listed.contains(id)),
    };
    let voters = members.iter().filter(is_voter).count();
    let count = |is_own: bool, ready: Option<bool>| {
        let all = members.iter().filter(|member| (member.of == Of::Own) == is_own && member.ready == ready);
        all.filter(is_voter).count()
    };

    (voters > 0).then(|| Votes {
        voters,
        needed: quorum(voters),
        ready: count(true, Some(true)),
        down: count(false, Some(false)),
        unseen: count(false, None),
    })
}

/// Returns the member list of the pod that most likely has a recent one.
fn list(pods: &[Pod]) -> Vec<Listed> {
    let listing = pods.iter().filter(|pod| pod.report().is_some_and(|report| !report.members.is_empty()));
    // A list that lacks a ready member is from before it joined, and may still have its former id.
    let ready: Vec<_> = pods.iter().filter(|pod| pod.is_ready).filter_map(|pod| pod.report()?.id).collect();
    let count_ready = |pod: &Pod| {
        pod.report().map(|report| report.members.iter().filter(|listed| ready.contains(&listed.id)).count())
    };
    let best = listing.max_by_key(|pod| (pod.is_ready, count_ready(pod), pod.role() == Some(Role::Leader)));
    best.and_then(Pod::report).map(|report| report.members.clone()).unwrap_or_default()
}

/// Returns how many ordinals to show: those in the spec, and those whose pod or recorded member still exists.
fn ordinals(etcd: &Etcd, pods: &[Pod]) -> u32 {
    let existing = pods.iter().map(|pod| pod.ordinal.saturating_add(1)).max().unwrap_or(0);
    let recorded = u32::try_from(etcd.status.members.len()).unwrap_or(u32::MAX);
    etcd.spec.replicas.max(existing).max(recorded)
}

fn own(etcd: &Etcd, pods: &[Pod], ordinal: u32) -> Member {
    let name = etcd.member(ordinal);
    let pod = pods.iter().find(|pod| pod.ordinal == ordinal);
    let report = pod.and_then(Pod::report);
    let recorded = etcd.status.members.iter().find(|member| member.name == name);
    let id = report.and_then(|report| report.id).map(|id| id.to_string());
    let doubt = pod.and_then(|pod| describe_doubt(pod, pods));

    Member {
        of: Of::Own,
        id: id.or_else(|| recorded.and_then(|recorded| recorded.id.clone())),
        role: pod.and_then(|pod| pod.role_among(pods)),
        ready: doubt.is_none().then(|| pod.is_some_and(Pod::proves_quorum)),
        etcd_version: report.and_then(|report| report.etcd_version.clone()),
        trouble: trouble(etcd, ordinal, pod).or(doubt),
        waiting: report.and_then(|report| report.waiting.clone()),
        progress: report.and_then(|report| report.progress),
        name,
    }
}

/// A pod whose node has lost power stays ready for most of a minute, with its last report. A member that runs notices within
/// seconds that another has no quorum.
fn describe_doubt(pod: &Pod, pods: &[Pod]) -> Option<String> {
    let seen = &pod.report().filter(|_| pod.proves_quorum())?.members;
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
        Some(pod) if pod.has_left() => Some(format!("{} has left the cluster", pod.name)),
        Some(pod) if pod.is_terminating || !matches!(pod.report_state, ReportState::Current(_)) => {
            pod.waits_for()
        }
        Some(_) => None,
    }
}

fn listed_one(etcd: &Etcd, listed: &Listed) -> Member {
    let is_source = sources(etcd).any(|name| name == listed.name);
    Member {
        of: if is_source { Of::Source } else { Of::Other },
        id: Some(listed.id.to_string()),
        role: Some(if listed.learner { Role::Learner } else { Role::Voter }),
        ready: listed.unhealthy.then_some(false),
        ..unknown(&listed.name)
    }
}

fn unknown(source: &str) -> Member {
    Member {
        name: source.to_owned(),
        of: Of::Source,
        id: None,
        role: None,
        ready: None,
        etcd_version: None,
        trouble: None,
        waiting: None,
        progress: None,
    }
}

/// Returns the names of the existing cluster's members: as recorded when the join was complete, else from the spec.
fn sources(etcd: &Etcd) -> impl Iterator<Item = &str> {
    let recorded = etcd.status.bootstrap_with_existing_cluster.as_ref().map(|snapshot| &snapshot.members);
    let members = recorded.or_else(|| Some(&etcd.spec.source()?.members));
    members.into_iter().flatten().map(|member| member.name.as_str())
}
