//! Finds the members that are unavailable, or may be at any moment.
//!
//! The controller sends an agent a *request* in an annotation of its pod: to run a task, to leave,
//! or to remove another member. The member counts as absent until the agent reports the result.

use k8s_openapi::api::policy::v1::PodDisruptionBudget;

use super::pod::{Membership, Pod};
use crate::controller::etcd::Etcd;

/// A member that the cluster can't count on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Absence {
    /// The member's name. Empty if the name isn't known.
    pub(crate) member: String,
    /// Why the member is absent, for a person.
    pub(crate) why: String,
    pub(crate) cause: Indication,
}

/// What shows that a member is absent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Indication {
    /// A request of the controller has no result yet.
    Request,
    /// The member's pod, or the member's own report.
    Pod,
    /// The member list of this other member.
    SeenBy(String),
}

impl Absence {
    pub(crate) const fn new(member: String, cause: Indication, why: String) -> Self {
        Self { member, why, cause }
    }
}

/// Lists the absent members of another Etcd in the same cluster. Its StatefulSet, if there is one,
/// keeps `kept` pods, and is about to delete the pods with higher ordinals.
pub(super) fn absences_of_other_etcd(
    etcd: &Etcd,
    pods: &[Pod],
    budget: Option<&PodDisruptionBudget>,
    kept: Option<u32>,
) -> Vec<Absence> {
    let title = format!("the Etcd {}/{}, of the same cluster", etcd.namespace, etcd.name);
    let wanted = if etcd.is_terminating { 0 } else { etcd.spec.replicas };
    let is_gone = |pod: &Pod| pod.ordinal >= wanted && pod.membership() == Membership::Left;
    let mut all = members_with_open_request(etcd, pods, wanted, &is_gone);
    all.extend(evicted_members(etcd, pods, budget));
    all.extend(
        pods.iter().filter(|pod| pod.proves_quorum()).flat_map(|pod| unreached_by(etcd, pod)),
    );

    for absence in &mut all {
        absence.why = format!("in {title}, {}", absence.why);
    }

    for pod in pods {
        if pod.is_terminating || kept.is_some_and(|kept| pod.ordinal >= kept) {
            let why = format!("{} of {title}, is terminating", pod.name);
            all.push(Absence::new(etcd.member(pod.ordinal), Indication::Pod, why));
        }
    }

    for member in &etcd.status.members {
        let pod = pods.iter().find(|pod| etcd.member(pod.ordinal) == member.name);
        let votes = pod.is_some_and(|pod| pod.is_ready && pod.is_voter());
        if !votes && !pod.is_some_and(|pod| pod.membership().is_removed()) {
            let why = format!("{} of {title}, is not ready", member.name);
            all.push(Absence::new(member.name.clone(), Indication::Pod, why));
        }
    }

    all
}

/// Lists the other voters that a pod finds unhealthy, or can't reach.
fn unreached_by(etcd: &Etcd, pod: &Pod) -> Vec<Absence> {
    let Some(report) = pod.report() else { return Vec::new() };
    let mut all = Vec::new();
    for other in report.members.iter().filter(|member| Some(member.id) != report.id) {
        if other.unhealthy || pod.stamp().cluster.unreached_since.contains_key(&other.id) {
            let why = format!("{} can't reach {}", pod.name, other.name);
            all.push(Absence::new(
                other.name.clone(),
                Indication::SeenBy(etcd.member(pod.ordinal)),
                why,
            ));
        }
    }

    all
}

/// Lists the members with an open request. The Etcd keeps the members with an ordinal below
/// `wanted`: the removal of such a member is open until it has joined again under another id.
/// `is_gone` says whether a member that was asked to leave has left for good.
pub(super) fn members_with_open_request(
    etcd: &Etcd,
    pods: &[Pod],
    wanted: u32,
    is_gone: &dyn Fn(&Pod) -> bool,
) -> Vec<Absence> {
    let mut all = Vec::new();
    for pod in pods {
        // The gate waits for each `Indication::Request`. An unresponsive member may never answer,
        // so it counts as absent by its pod, and can still be replaced.
        let cause = if pod.is_unresponsive() { Indication::Pod } else { Indication::Request };
        let mut note =
            |member: String, why: String| all.push(Absence::new(member, cause.clone(), why));

        // An open task makes a member absent only while its container and its etcd can run.
        if pod.open_task().is_some() && pod.is_running && !pod.runs_no_etcd() {
            note(etcd.member(pod.ordinal), format!("{} is at work on a request", pod.name));
        }
        if pod.is_leaving() && !is_gone(pod) {
            note(etcd.member(pod.ordinal), format!("{} is leaving", pod.name));
        }

        // This eviction isn't Kubernetes': the agent was asked to remove another member from etcd.
        let Some(id) = pod.eviction_requested else { continue };
        let has_evicted_id = |other: &&Pod| other.member_id() == Some(id);
        match pods.iter().filter(|other| other.ordinal < wanted).find(has_evicted_id) {
            Some(other) => {
                note(etcd.member(other.ordinal), format!("{} is being replaced", other.name));
            }
            None if pod.has_evicted(id) => {}
            None => note(String::new(), format!("{} is removing member {id}", pod.name)),
        }
    }

    all
}

/// Lists the members whose eviction the API server has admitted, and whose pods it is about to
/// delete.
pub(super) fn evicted_members(
    etcd: &Etcd,
    pods: &[Pod],
    budget: Option<&PodDisruptionBudget>,
) -> Vec<Absence> {
    let admitted = budget.and_then(|budget| budget.status.as_ref()?.disrupted_pods.as_ref());
    let pods =
        pods.iter().filter(|pod| admitted.is_some_and(|admitted| admitted.contains_key(&pod.name)));
    let mut all = Vec::new();
    for pod in pods {
        all.push(Absence::new(
            etcd.member(pod.ordinal),
            Indication::Pod,
            format!("{} is being evicted", pod.name),
        ));
    }
    all
}
