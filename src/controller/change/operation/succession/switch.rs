//! The stages from the stop of the former cluster's pods until all members have joined the new
//! cluster.

use jiff::SignedDuration;

use super::prepare::check_claims;
use super::unstoppable_pods;
use crate::base::member::WaitReason;
use crate::controller::change::operation::kind::{Next, StageEntry, why_no_voter};
use crate::controller::observe::node::Placement;
use crate::controller::observe::{Inputs, LiveObject, Observed, Pod};
use crate::controller::render::current_revision;
use crate::controller::way_out::Stall;
use crate::etcd::Operation;
use crate::etcd::operation::OpStage;

/// How long a new pod may be without a node or a volume before it counts as stuck.
const SCHEDULED_WITHIN: SignedDuration = SignedDuration::from_secs(30);

/// Waits until no pod can run the former cluster, and until the new cluster is recorded.
pub(super) fn switch(observed: &Observed, operation: &Operation) -> Next {
    let cluster = operation.cluster_id.as_deref().unwrap_or_default();
    // A PVC was deleted since the decision to stop, and its pod still runs. `check_claims` explains
    // that.
    if unstoppable_pods(observed).is_some()
        && let Err(error) = check_claims(observed)
    {
        return Next::Failed(error);
    }

    // `current_revision` is `None` until the StatefulSet's controller has seen the last change.
    let is_scaled_to_zero = |set: &LiveObject| {
        set.as_set().and_then(current_revision).is_some() && set.replicas() == Some(0)
    };
    if observed.inputs.stateful_set().is_some_and(is_scaled_to_zero)
        && observed.inputs.pods.is_empty()
    {
        let stage = if observed.is_new_cluster {
            StageEntry::for_cluster(OpStage::Start, format!("cluster {cluster} starts"))
        } else {
            StageEntry::for_cluster(OpStage::Switch, format!("cluster {cluster} is being recorded"))
        };
        return Next::Enter(stage);
    }

    match observed.inputs.check_nodes() {
        Ok(()) => Next::Waits("all members stop".to_owned()),
        Err(lost) => Next::Stalled(Stall::from_lost_nodes(observed, &lost)),
    }
}

/// Waits until the member with the prepared data serves, and then until the other members have
/// joined.
pub(super) fn start(observed: &Observed, operation: &Operation) -> Next {
    let cluster = operation.cluster_id.as_deref().unwrap_or_default();
    let votes = |member: &str| votes_in(&observed.inputs, member, cluster);

    if operation.is_at(&[OpStage::Start]) {
        let preparer =
            operation.results_of(OpStage::Prepare).next().map_or("", |result| &result.member);
        if !votes(preparer) {
            return Next::Waits(format!(
                "cluster {cluster} starts: {}",
                progress_of(observed, preparer)
            ));
        }
        return Next::Enter(StageEntry::for_cluster(
            OpStage::Join,
            format!("cluster {cluster} serves"),
        ));
    }

    let absent: Vec<String> = (0..observed.target.members)
        .map(|ordinal| observed.inputs.etcd.member(ordinal))
        .filter(|member| !votes(member))
        .collect();

    let Some(first) = absent.first() else {
        return Next::Succeeded(format!("cluster {cluster} runs with all members"));
    };
    let needs_person = |pod: &Pod| needs_person(observed, pod);
    if absent.iter().all(|member| observed.inputs.pod_of(member).is_some_and(needs_person)) {
        let why = why_no_voter(observed, first);
        return Next::Succeeded(format!(
            "cluster {cluster} serves without {}: {why}",
            absent.join(", ")
        ));
    }

    let message = format!(
        "cluster {cluster} serves, and the others join it: {}",
        progress_of(observed, first)
    );
    Next::Enter(StageEntry::new(OpStage::Join, Some(first.clone()), message))
}

fn votes_in(inputs: &Inputs, member: &str, cluster: &str) -> bool {
    let Some(pod) = inputs.pod_of(member) else { return false };
    let reported = pod.report().and_then(|report| report.cluster);
    pod.proves_quorum() && reported.is_some_and(|reported| reported.to_string() == cluster)
}

/// Whether a member has no node or no usable volume. The operation ends without such a member,
/// since the operation that repairs it would otherwise wait for this one.
fn needs_person(observed: &Observed, pod: &Pod) -> bool {
    let is_stuck = observed.inputs.is_broken(pod) || pod.placement == Placement::Unschedulable;
    is_stuck
        && pod
            .created
            .is_some_and(|created| observed.inputs.now.duration_since(created) > SCHEDULED_WITHIN)
}

/// Whether a pod waits only for what every start waits for. Until the new cluster answers, an empty
/// volume looks lost.
fn is_starting_normally(pod: &Pod) -> bool {
    pod.trouble.is_none()
        && matches!(pod.wait_reason(), None | Some(WaitReason::CatchingUp | WaitReason::DataLost))
}

/// Says what a member waits for, unless the wait is part of every start.
fn progress_of(observed: &Observed, member: &str) -> String {
    if observed.inputs.pod_of(member).is_some_and(is_starting_normally) {
        format!("{member} is next")
    } else {
        why_no_voter(observed, member)
    }
}
