//! Lists the absent members of an Etcd's cluster, according to the Etcd's own objects and the
//! objects of related Etcds.

use super::absence::{Absence, Indication, evicted_members, members_with_open_request};
use super::inputs::Inputs;
use super::membership::{VoterCount, cluster_members, member_lists_with_quorum, other_voters};
use super::object::LiveObject;
use super::observed::Observed;
use super::pod::{Membership, Pod};
use super::resize::is_being_resized;
use crate::controller::kind::Kind;
use crate::controller::render::agent_of_pod;
use crate::controller::safeguard::Safeguard;
use crate::controller::typed::PodLike as _;

/// Lists the absent members of an Etcd's cluster, according to the Etcd's own objects.
pub(crate) fn absences(observed: &Observed) -> Vec<Absence> {
    let inputs = &observed.inputs;
    let etcd = &inputs.etcd;
    let is_gone = |pod: &Pod| has_left_or_cannot(observed, pod);
    let mut all = members_with_open_request(etcd, &inputs.pods, observed.target.members, &is_gone);
    all.extend(unready_voters(observed));
    all.extend(without_pod(observed));

    let budget = inputs.object(Kind::PodDisruptionBudget, &etcd.name);
    all.extend(evicted_members(etcd, &inputs.pods, budget.and_then(LiveObject::as_budget)));
    all.extend(learners_and_unhealthy(inputs));
    for link in inputs.broken_links() {
        let why = link.describe();
        all.push(Absence::new(link.to, Indication::SeenBy(link.from), why));
    }

    all.extend(stopping(observed));
    for pod in inputs.pods.iter().filter(|pod| is_being_resized(observed, pod)) {
        let why = format!("{} gets its new CPU and memory", pod.name);
        all.push(Absence::new(etcd.member(pod.ordinal), Indication::Request, why));
    }
    all
}

/// Whether a member that is to leave has left, or can't leave by itself. A member on a lost node
/// never answers the request to leave, so another member has to remove it.
fn has_left_or_cannot(observed: &Observed, pod: &Pod) -> bool {
    observed.is_to_leave(pod)
        && (observed.inputs.membership(pod).is_departed()
            || observed.inputs.lost_node(pod).is_some())
}

/// Lists the required voters that don't vote, and then the required voters that report a wait.
fn unready_voters(observed: &Observed) -> Vec<Absence> {
    let absence = |pod: &Pod, why| {
        Absence::new(observed.inputs.etcd.member(pod.ordinal), Indication::Pod, why)
    };
    let voters = || observed.inputs.pods.iter().filter(|pod| is_required_voter(observed, pod));
    let mut all = Vec::new();
    for pod in voters() {
        if !votes(&observed.inputs, pod) {
            all.push(absence(pod, pod.explain_unready()));
        }
    }

    for pod in voters() {
        if pod.report().is_some()
            && let Some(why) = pod.waits_for()
        {
            all.push(absence(pod, why));
        }
    }
    all
}

/// Lists the absent members of the other Etcds in the cluster.
pub(crate) fn absences_elsewhere(observed: &Observed) -> impl Iterator<Item = Absence> {
    observed.inputs.related_etcds.iter().flat_map(|related| related.absences.clone())
}

/// Counts the voters that would remain without this Etcd: `available` has the voters of other
/// owners that are known to be present, and `all` has the voters of all owners. Each pod of this
/// Etcd counts in `all`, since a joining member may get its vote at any moment. Returns `None`
/// unless the cluster has both own and other voters.
pub(crate) fn count_other_voters(observed: &Observed) -> Option<VoterCount> {
    let mut others = other_voters(observed);
    if others.is_empty() && observed.inputs.is_joining() {
        others.extend(
            observed.inputs.etcd.spec.source()?.members.iter().map(|member| member.name.clone()),
        );
    }

    let own = count_own_voters(observed);
    if own == 0 || others.is_empty() {
        return None;
    }

    let absences: Vec<Absence> =
        absences(observed).into_iter().chain(absences_elsewhere(observed)).collect();
    let available = others.iter().filter(|name| is_present(observed, &absences, name)).count();
    Some(VoterCount { available, all: own + others.len() })
}

/// Whether a report shows a voter of another owner, and nothing contradicts the report.
fn is_present(observed: &Observed, absences: &[Absence], name: &String) -> bool {
    let is_proved = member_lists_with_quorum(observed).next().is_some()
        || observed.inputs.related_etcds.iter().any(|related| related.serving.contains(name))
        || !Safeguard::ProvePresence.is_on();
    // Every list must have the member: one that has just been removed is still in some lists.
    let is_listed = member_lists_with_quorum(observed)
        .all(|list| list.iter().any(|member| member.name == *name));
    is_proved && is_listed && absences.iter().all(|absence| absence.member != *name)
}

fn count_own_voters(observed: &Observed) -> usize {
    let inputs = &observed.inputs;
    let is_gone = |ordinal: &u32| {
        inputs.pod(*ordinal).is_some_and(|pod| {
            pod.membership().is_removed() || inputs.membership(pod).is_departed()
        })
    };
    // An ordinal without a member id counts only if the StatefulSet keeps a pod for it. During a
    // deletion, the StatefulSet doesn't grow to the spec's size.
    let kept = inputs.stateful_set().map_or(observed.target.pods, LiveObject::kept_pods);
    let is_member = |ordinal: &u32| *ordinal < kept || inputs.member_id(*ordinal).is_some();
    (0..observed.target.pods).filter(is_member).filter(|ordinal| !is_gone(ordinal)).count()
}

/// Whether a pod's member votes. For a pod of etcd-druid, readiness is the only evidence.
fn votes(inputs: &Inputs, pod: &Pod) -> bool {
    // The inventory is read during a takeover. etcd-druid's pods are the ones without an agent.
    let is_druids = inputs.inventory.is_some()
        && pod
            .outdated_object
            .as_ref()
            .is_some_and(|whole| agent_of_pod(whole.pod_spec()).is_none());
    let runs_for_druid = is_druids && !pod.is_terminating;
    pod.is_ready && (pod.is_voter() || runs_for_druid)
}

/// Lists the source members that their StatefulSet is about to stop. Once such a member is down,
/// the other members report it.
fn stopping(observed: &Observed) -> Vec<Absence> {
    let mut all = Vec::new();
    for member in cluster_members(observed).unwrap_or_default() {
        if !member.unhealthy
            && let Some(set) = observed.source_set(&member.name)
            && set.is_scaled_below_member()
        {
            let why = format!("{} is being stopped", set.member);
            all.push(Absence::new(set.member.clone(), Indication::Request, why));
        }
    }

    all
}

/// Lists the members that the cluster has, and that have no pod.
fn without_pod(observed: &Observed) -> Vec<Absence> {
    let ordinals = (0..observed.target.pods).filter(|ordinal| lacks_pod(observed, *ordinal));
    let missing = ordinals.map(|ordinal| observed.inputs.etcd.member(ordinal));
    missing
        .map(|name| Absence::new(name.clone(), Indication::Pod, format!("{name} has no pod")))
        .collect()
}

fn lacks_pod(observed: &Observed, ordinal: u32) -> bool {
    let etcd = &observed.inputs.etcd;
    let name = etcd.member(ordinal);
    let is_wanted = ordinal < observed.target.members;
    let is_removed = !is_wanted
        && observed.inputs.member_id(ordinal).is_some_and(|id| observed.inputs.is_evicted(id));
    let is_known = etcd.status.members.iter().any(|member| member.name == name);

    // A wanted member counts even if the status lacks it, as it does during its replacement.
    let is_expected = is_wanted && !etcd.is_terminating;
    observed.inputs.pod(ordinal).is_none() && (is_known || is_expected) && !is_removed
}

/// Whether a pod is expected to have a healthy voter. The exception is a pod that is to leave and
/// has no member: it won't join any more, so the gate must not wait for it.
fn is_required_voter(observed: &Observed, pod: &Pod) -> bool {
    let has_no_member = observed.inputs.membership(pod) != Membership::Presumed
        || pod.gave_up_joining()
        || !is_known(observed, pod);
    !(observed.is_to_leave(pod) && has_no_member)
}

/// Whether the pod itself, the status, or a list of the cluster's members shows a member in this
/// pod.
fn is_known(observed: &Observed, pod: &Pod) -> bool {
    let name = observed.inputs.etcd.member(pod.ordinal);
    let mut listed = observed.inputs.reports().flat_map(|report| &report.members);
    pod.member_id().is_some()
        || observed.inputs.is_listed_in_status(pod)
        || listed.any(|member| member.name == name)
}

/// Lists the learners and the unhealthy voters in the lists that members report.
fn learners_and_unhealthy(inputs: &Inputs) -> Vec<Absence> {
    let mut all = Vec::new();
    for pod in &inputs.pods {
        let Some(report) = pod.report() else { continue };
        for member in &report.members {
            // The readiness probe shows a member's own health. A member that lists itself as
            // unhealthy may only lack credentials.
            let is_other = report.id != Some(member.id);
            let why = if member.learner {
                format!(
                    "a membership change is under way: {} ({}) is a learner",
                    member.id, member.name
                )
            } else if member.unhealthy && is_other {
                format!("{} ({}) is not healthy, as another member sees it", member.name, member.id)
            } else {
                continue;
            };
            let cause = Indication::SeenBy(inputs.etcd.member(pod.ordinal));
            all.push(Absence::new(member.name.clone(), cause, why));
        }
    }

    all
}
