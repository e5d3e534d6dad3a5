//! Who is unavailable in a cluster, or may be at any moment: a member counts as absent from a request until its result.

use serde_json::Value;

use super::Observed;
use super::pod::Pod;
use crate::controller::etcd::Etcd;
use crate::controller::kind::Kind;
use crate::member::WaitReason;

/// A member that the cluster can't count on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::controller) struct Absence {
    /// Its name. Empty if that isn't known.
    pub(in crate::controller) member: String,
    /// Why, for a person.
    pub(in crate::controller) why: String,
    pub(in crate::controller) cause: Cause,
}

/// What shows that a member is absent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::controller) enum Cause {
    /// A request of the controller has no result yet.
    Request,
    /// Its pod, or its own report.
    Pod,
    /// The member list of this other member.
    SeenBy(String),
}

impl Absence {
    pub(in crate::controller) const fn new(member: String, cause: Cause, why: String) -> Self {
        Self { member, why, cause }
    }
}

/// Lists the absent members of an Etcd's cluster, as far as its own objects show them.
pub(in crate::controller) fn absences(observed: &Observed<'_>) -> Vec<Absence> {
    let etcd = observed.etcd;
    let is_gone = |pod: &Pod| observed.is_to_leave(pod) && observed.is_outside(pod);
    let mut all = requested(etcd, observed.pods, observed.wanted, &is_gone);

    let of_pod = |pod: &Pod, why: String| Absence::new(etcd.member(pod.ordinal), Cause::Pod, why);
    let voters = || observed.pods.iter().filter(|pod| is_required_voter(observed, pod));
    let not_ready = |pod: &Pod| pod.waits_for().unwrap_or_else(|| format!("{} is not ready", pod.name));
    all.extend(
        voters().filter(|pod| !pod.is_ready || !pod.is_voter()).map(|pod| of_pod(pod, not_ready(pod))),
    );
    let reporting = voters().filter(|pod| pod.report().is_some());
    all.extend(reporting.filter_map(|pod| Some(of_pod(pod, pod.waits_for()?))));
    all.extend(without_pod(observed));
    let budget = observed.object(Kind::PodDisruptionBudget, &etcd.name);
    all.extend(evicted(etcd, observed.pods, budget.map(|budget| &budget.object)));
    all.extend(listed(observed));
    all.extend(stopping(observed));
    all
}

/// Lists the source members that their StatefulSet is about to stop. Once they are down, the others report that.
fn stopping(observed: &Observed<'_>) -> Vec<Absence> {
    let healthy =
        super::membership::listed(observed).unwrap_or_default().iter().filter(|member| !member.unhealthy);
    let dropped =
        healthy.filter_map(|member| observed.source_set(&member.name)).filter(|set| set.has_dropped());
    dropped
        .map(|set| {
            Absence::new(set.member.clone(), Cause::Request, format!("{} is being stopped", set.member))
        })
        .collect()
}

/// Lists the absent members of another Etcd in the same cluster.
pub(super) fn of_other_etcd(etcd: &Etcd, pods: &[Pod], budget: Option<&Value>) -> Vec<Absence> {
    let title = format!("the Etcd {}/{}, of the same cluster", etcd.namespace, etcd.name);
    let wanted = if etcd.is_terminating { 0 } else { etcd.spec.replicas };
    let mut all = requested(etcd, pods, wanted, &|pod| pod.ordinal >= wanted && pod.has_left());
    all.extend(evicted(etcd, pods, budget));
    for absence in &mut all {
        absence.why = format!("in {title}, {}", absence.why);
    }
    let terminating = pods.iter().filter(|pod| pod.is_terminating).map(|pod| {
        Absence::new(etcd.member(pod.ordinal), Cause::Pod, format!("{} of {title}, is terminating", pod.name))
    });
    let votes = |name: &str| {
        let pod = pods.iter().find(|pod| etcd.member(pod.ordinal) == name);
        pod.is_some_and(|pod| {
            let is_out = pod.has_left() || pod.wait_reason() == Some(WaitReason::Removed);
            is_out || pod.is_ready && pod.is_voter()
        })
    };
    let missing = etcd.status.members.iter().filter(|member| !votes(&member.name)).map(|member| {
        Absence::new(member.name.clone(), Cause::Pod, format!("{} of {title}, is not ready", member.name))
    });
    all.into_iter().chain(terminating).chain(missing).collect()
}

/// Lists the members with an open request. That to remove a member which is wanted is open until the member has another id.
fn requested(etcd: &Etcd, pods: &[Pod], wanted: u32, is_gone: &dyn Fn(&Pod) -> bool) -> Vec<Absence> {
    let mut all = Vec::new();
    for pod in pods {
        let mut note = |member: String, why: String| all.push(Absence::new(member, Cause::Request, why));
        // A container that doesn't run is absent anyway, and must not keep its member from being removed.
        if let Some(occasion) = pod.open_task().filter(|_| pod.is_running) {
            note(etcd.member(pod.ordinal), format!("{} is at work: {occasion}", pod.name));
        }
        if pod.is_leaving() && !is_gone(pod) {
            note(etcd.member(pod.ordinal), format!("{} is leaving", pod.name));
        }
        let Some(id) = pod.eviction_requested else { continue };
        let is_it = |other: &&Pod| other.report().is_some_and(|report| report.id == Some(id));
        match pods.iter().filter(|other| other.ordinal < wanted).find(is_it) {
            Some(other) => note(etcd.member(other.ordinal), format!("{} is being replaced", other.name)),
            None if pod.has_evicted(id) => {}
            None => note(String::new(), format!("{} is removing member {id}", pod.name)),
        }
    }
    all
}

/// Lists the members whose eviction the API server has admitted, and whose pods it is about to delete.
fn evicted(etcd: &Etcd, pods: &[Pod], budget: Option<&Value>) -> Vec<Absence> {
    let admitted = budget.and_then(|budget| budget.pointer("/status/disruptedPods"));
    let pods = pods.iter().filter(|pod| admitted.is_some_and(|admitted| admitted.get(&pod.name).is_some()));
    let absence = |pod: &Pod| {
        Absence::new(etcd.member(pod.ordinal), Cause::Pod, format!("{} is being evicted", pod.name))
    };
    pods.map(absence).collect()
}

/// Lists the members that the cluster has, and that have no pod.
fn without_pod(observed: &Observed<'_>) -> Vec<Absence> {
    let is_missing = |ordinal: &u32| {
        let name = observed.etcd.member(*ordinal);
        let is_removed = *ordinal >= observed.wanted
            && observed.member_id(*ordinal).is_some_and(|id| observed.is_evicted(id));
        let is_known = observed.etcd.status.members.iter().any(|member| member.name == name);
        // The status forgets a member that is being replaced.
        let is_expected = *ordinal < observed.wanted && !observed.etcd.is_terminating;
        observed.pod(*ordinal).is_none() && (is_known || is_expected) && !is_removed
    };
    let missing =
        (0..observed.etcd.spec.replicas).filter(is_missing).map(|ordinal| observed.etcd.member(ordinal));
    missing.map(|name| Absence::new(name.clone(), Cause::Pod, format!("{name} has no pod"))).collect()
}

/// Whether the cluster may count on the member of a pod. One that is to leave doesn't join any more: if it isn't a member, it
/// keeps no other from leaving.
fn is_required_voter(observed: &Observed<'_>, pod: &Pod) -> bool {
    let is_outside =
        observed.is_outside(pod) || pod.gave_up_joining() || pod.is_unlisted() || !is_known(observed, pod);
    !(observed.is_to_leave(pod) && is_outside)
}

/// Whether the pod itself, the status, or a list of the cluster's members shows a member in this pod.
fn is_known(observed: &Observed<'_>, pod: &Pod) -> bool {
    let name = observed.etcd.member(pod.ordinal);
    let mut listed = observed.pods.iter().filter_map(Pod::report).flat_map(|report| &report.members);
    pod.report().is_some_and(|report| report.id.is_some())
        || observed.lists(pod)
        || listed.any(|member| member.name == name)
}

/// Lists the learners and the unhealthy voters in the lists that members report.
fn listed(observed: &Observed<'_>) -> Vec<Absence> {
    let lists = observed.pods.iter().filter_map(|pod| Some((pod, &pod.report()?.members)));
    let listed = lists.flat_map(|(pod, members)| members.iter().map(move |member| (pod, member)));
    let troubled = listed.filter(|(_, member)| member.learner || member.unhealthy).map(|(pod, member)| {
        let why = if member.learner {
            format!("a membership change is under way: {} ({}) is a learner", member.id, member.name)
        } else {
            format!("{} ({}) is not healthy, as another member sees it", member.name, member.id)
        };
        Absence::new(member.name.clone(), Cause::SeenBy(observed.etcd.member(pod.ordinal)), why)
    });
    troubled.collect()
}
