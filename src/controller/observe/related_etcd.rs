//! Another Etcd whose members are in the same cluster, or join that cluster.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::policy::v1::PodDisruptionBudget;

use super::CORRUPT;
use super::absence::{Absence, absences_of_other_etcd};
use super::census::VolumeCensus;
use super::connection::MemberIds;
use super::object::LiveObject;
use super::pod::Pod;
use crate::base::member::{ClusterId, Config, MemberId};
use crate::controller::etcd::Etcd;
use crate::controller::render::Hold;
use crate::controller::safeguard::Safeguard;
use crate::etcd::ConditionType;

/// Another Etcd whose members are in the same cluster, or join that cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct RelatedEtcd {
    /// Namespace and name, for messages.
    pub(crate) etcd: String,
    /// The peer URLs of the members that have an id, by name.
    pub(crate) members: BTreeMap<String, Vec<String>>,
    pub(crate) absences: Vec<Absence>,
    /// The members that can't join while an alarm is raised.
    pub(crate) await_alarm: Vec<String>,
    /// Whether the Etcd's `PodDisruptionBudget` holds evictions back. `None` if the gate needn't
    /// wait for a hold: the Etcd can't set one, or no eviction could take a voter.
    pub(crate) hold: Option<Hold>,
    /// Whether the Etcd runs no member, and no member is about to join: the state of the old Etcd
    /// after a migration.
    pub(crate) has_left: bool,
    /// `None` if the Etcd can't be read.
    pub(crate) ids: Option<MemberIds>,
    /// The names of the members in the Etcd's status.
    pub(crate) names: Vec<String>,
    /// The members in the status for which the Etcd runs no pod any more.
    pub(crate) stopped: Vec<String>,
    /// The members whose PVCs are deleted.
    pub(crate) endangered: Vec<String>,
    /// The members that answer linearizable reads.
    pub(crate) serving: Vec<String>,
    /// The cluster in which the `serving` members answer.
    pub(crate) served: Option<ClusterId>,
    /// The voters of all owners, in the member lists of the `serving` members.
    pub(crate) voters: BTreeSet<MemberId>,
    /// Whether this Etcd has found that members of the cluster differ.
    pub(crate) knows_difference: bool,
    /// The members whose volumes fail, or lack their data.
    pub(crate) lost: Vec<String>,
    /// Which members have a voter's data. `None` unless that is known for each member.
    pub(crate) census: Option<VolumeCensus>,
    pub(crate) namespace: String,
    pub(crate) is_terminating: bool,
    /// Whether the Etcd has members that leave the cluster when the Etcd is deleted.
    pub(crate) is_joiner: bool,
}

impl RelatedEtcd {
    /// Derives the facts from the Etcd's pods, `PodDisruptionBudget` and StatefulSet. The pods must
    /// have been read last, so that an admitted eviction shows in the budget or in a pod.
    pub(crate) fn new(
        etcd: &Etcd,
        config: Option<&Config>,
        pods: &[Pod],
        budget: Option<&PodDisruptionBudget>,
        set: Option<&LiveObject>,
    ) -> Self {
        let names = || etcd.status.members.iter().map(|member| member.name.clone());
        let members_if = |holds: fn(&Pod) -> bool| {
            pods.iter().filter(|pod| holds(pod)).map(|pod| etcd.member(pod.ordinal)).collect()
        };
        let serving_reports = pods.iter().filter(|pod| pod.proves_quorum()).filter_map(Pod::report);

        Self {
            endangered: members_if(|pod| pod.has_deleted_claim() && !pod.membership().is_removed()),
            serving: members_if(Pod::proves_quorum),
            served: serving_reports.clone().find_map(|report| report.cluster),
            voters: serving_reports
                .flat_map(|report| &report.members)
                .filter_map(|member| (!member.learner).then_some(member.id))
                .collect(),
            knows_difference: pods.iter().any(|pod| pod.has_alarm(CORRUPT))
                || etcd.status.recorded_difference().is_some(),
            lost: members_if(Pod::has_lost_data),
            census: VolumeCensus::take(etcd, pods),
            namespace: etcd.namespace.clone(),
            is_terminating: etcd.is_terminating,
            is_joiner: etcd.source_member_count() > 0
                && !etcd.status.members.is_empty()
                && !etcd.status.holds(ConditionType::Left),
            ids: Some(MemberIds::new(etcd, pods)),
            names: names().collect(),
            stopped: names().filter(|name| is_stopped(etcd, pods, name)).collect(),
            etcd: format!("{}/{}", etcd.namespace, etcd.name),
            members: config.map_or_default(|config| members(config, pods)),
            absences: absences_of_other_etcd(etcd, pods, budget, set.map(LiveObject::kept_pods)),
            await_alarm: members_if(Pod::awaits_alarm),
            has_left: (!pods.is_empty() || etcd.spec.replicas == 0)
                && pods.iter().all(|pod| pod.membership().is_removed()),
            hold: budget.and_then(|budget| effective_hold(etcd, pods, budget)),
        }
    }
}

/// Whether an Etcd neither wants nor has a pod for a member.
fn is_stopped(etcd: &Etcd, pods: &[Pod], member: &str) -> bool {
    let Some(ordinal) = etcd.ordinal(member) else { return false };
    ordinal >= etcd.spec.replicas && pods.iter().all(|pod| pod.ordinal != ordinal)
}

/// Returns [`RelatedEtcd::hold`]. A terminating Etcd doesn't change its budget any more. Without a
/// ready pod there is no voter to evict, but a hold for its own member still asks others to hold.
fn effective_hold(etcd: &Etcd, pods: &[Pod], budget: &PodDisruptionBudget) -> Option<Hold> {
    if etcd.is_terminating {
        return None;
    }
    let hold = Hold::from_budget(budget);
    let has_ready_pod = pods.iter().any(|pod| pod.is_ready);
    (has_ready_pod || hold == Hold::Own).then_some(hold)
}

/// Returns the candidates that are in an Etcd's cluster, or join that cluster.
pub(crate) fn connected(
    etcd: &Etcd,
    pods: &[Pod],
    mut candidates: Vec<RelatedEtcd>,
) -> Vec<RelatedEtcd> {
    if candidates.is_empty() || !Safeguard::ProveConnection.is_on() {
        return candidates;
    }

    let own = MemberIds::new(etcd, pods);
    // Without a member list, a candidate is recognized by the other voters in the status.
    let last_known = if own.has_list() { &[][..] } else { &etcd.status.other_voters };
    candidates.retain(|other| match &other.ids {
        Some(ids) if is_leaving_with(etcd, other) && own.is_listed_by(ids) => true,
        Some(ids) => {
            own.is_connected_to(ids) || other.names.iter().any(|name| last_known.contains(name))
        }
        // An unreadable candidate stays if the cluster has any member that could be its.
        None => own.lists_others() || !last_known.is_empty(),
    });

    // A candidate's member that was stopped and removed from the cluster isn't absent.
    let lists = || pods.iter().filter_map(Pod::report).flat_map(|report| &report.members);
    let is_removed = |name: &String| own.has_list() && lists().all(|listed| listed.name != *name);
    for other in &mut candidates {
        let is_gone = |member: &String| other.stopped.contains(member) && is_removed(member);
        other.absences.retain(|absence| !is_gone(&absence.member));

        // If this Etcd has no member in the cluster, it can't take a vote away, and needs no hold
        // from the other Etcd. That Etcd may not even know of this one.
        if !own.has_members() || other.ids.as_ref().is_some_and(|ids| own.is_removed_from(ids)) {
            other.hold = None;
        }
    }

    candidates
}

/// Whether `other` has joined `source`, and both are being deleted. They must stay related even
/// when the source's list has dropped the last member of `other`: that member's agent doesn't know
/// of its removal yet, and only the source can tell it.
fn is_leaving_with(source: &Etcd, other: &RelatedEtcd) -> bool {
    let are_deleted = source.is_terminating && other.is_terminating;
    are_deleted
        && source.source_member_count() == 0
        && other.is_joiner
        && other.namespace == source.namespace
}

/// Returns the registered peer URLs of each member that has an id.
fn members(config: &Config, pods: &[Pod]) -> BTreeMap<String, Vec<String>> {
    let with_id = pods
        .iter()
        .filter(|pod| pod.report().is_some_and(|report| report.id.is_some() && !report.left));
    with_id.map(|pod| (config.member(pod.ordinal), config.peer_urls(pod.ordinal))).collect()
}
