//! Lets the members leave the joined cluster, one at a time. A member needs a running pod to leave.

use super::giving_up::{find_reason_to_give_up, may_be_given_up};
use super::joins::{stop_joins, unrecorded_member};
use super::{
    DeletionPlan, create_pods, into_stall, is_in_shared_cluster, stays, wait_for_members,
    writes_for,
};
use crate::base::member::EvictionRequest;
use crate::controller::change::departure::{
    DepartureBlocker, OtherVoters, evict_if_unready, next_to_leave, propose_removal,
};
use crate::controller::change::restart::{
    NEW_TEMPLATE, can_restart_at_no_cost, needs_repair, propose,
};
use crate::controller::kind::Kind;
use crate::controller::observe::{Inputs, Observed, Pod};
use crate::controller::plan::{Cost, Plan, Priority, Progress, Proposal, Write};
use crate::controller::way_out::{Cause, Edit, Stall, WayOut};

/// Plans the next step while members have to leave. Returns `None` once no member has to leave.
pub(super) fn let_members_leave(observed: &Observed, plan: &mut Plan) -> Option<DeletionPlan> {
    let inputs = &observed.inputs;
    if let Some(first) = stop_joins(observed).or_else(|| unrecorded_member(observed)) {
        return Some(first);
    }
    if !is_in_shared_cluster(&observed.inputs) {
        return None;
    }

    let staying: Vec<&Pod> =
        inputs.pods.iter().filter(|pod| !inputs.membership(pod).is_departed()).collect();
    let without_pod = members_without_pod(inputs);
    // A terminating namespace creates no pod, so there the members that have a pod leave first.
    let waits_for_pod = !inputs.is_namespace_terminating || staying.is_empty();
    if waits_for_pod && let Some(member) = without_pod.first() {
        return Some(
            create_pods(observed)
                .unwrap_or_else(|| DeletionPlan::Waits(why_no_pod(observed, member))),
        );
    }

    let has_to_leave = !staying.is_empty()
        && inputs.etcd.status.members.iter().any(|member| stays(&observed.inputs, &member.name));
    if !has_to_leave {
        return None;
    }
    if let Some(repair) = repair_pods(observed, plan, &staying) {
        return Some(repair);
    }
    if let Some(eviction) = evict_broken(observed, plan, &staying) {
        return Some(eviction);
    }

    Some(request_removal(observed, plan, &staying))
}

/// Asks a serving member to remove a member that has lost its node or its disk, and so can't remove
/// itself.
fn evict_broken(observed: &Observed, plan: &mut Plan, staying: &[&Pod]) -> Option<DeletionPlan> {
    let inputs = &observed.inputs;
    let broken = staying.iter().filter(|pod| inputs.has_lost_volume(pod));
    let config = inputs.config()?;
    let request =
        broken.clone().find_map(|pod| evict_if_unready(inputs, &config, pod.ordinal))?.request;
    let EvictionRequest { name, member, .. } = request.clone();

    let mut serving = staying.iter().filter(|pod| pod.proves_quorum() && !pod.is_leaving());
    if let Some(asked) = serving.clone().find(|pod| pod.eviction_requested == Some(member)) {
        let cause = format!("{} is removing {name}", asked.name);
        return Some(DeletionPlan::Waits(wait_for_members(observed, &cause)));
    }

    // A member's report has room for the result of one eviction only.
    if let Some(remover) = serving.find(|pod| pod.eviction_requested.is_none()) {
        let write = Write::RequestEviction((*remover).into(), request);
        let mut proposal = Proposal::new(write, Cost::Voter, Priority::Departure);
        // The gate doesn't wait for the broken members to become healthy.
        proposal.excused = broken.map(|pod| inputs.etcd.member(pod.ordinal)).collect();
        let message = format!("{} is being asked to remove {name}", remover.name);
        return send_request(observed, plan, proposal, message).ok();
    }

    None
}

/// Lists the members that are in the cluster, and have no pod that could remove them.
fn members_without_pod(inputs: &Inputs) -> Vec<String> {
    let names = inputs.etcd.status.members.iter().map(|member| &member.name);
    names.filter(|name| inputs.pod_of(name).is_none()).cloned().collect()
}

fn why_no_pod(observed: &Observed, member: &str) -> Progress {
    let etcd = &observed.inputs.etcd;
    let cause = format!("{member} has no pod that could take it out of the cluster");
    if observed.inputs.is_namespace_terminating {
        let cause =
            format!("{cause}, and none can be created in a namespace that is being deleted");
        let steps = WayOut::repair(Cause::Manual("delete.md#delete-the-namespace"));
        return Stall::new(cause, steps).into();
    }
    if observed.target.pods > 0 {
        let cause = format!("{cause}, and its StatefulSet is about to create one");
        return wait_for_members(observed, &cause);
    }

    let members = etcd.pods_of_known_members();
    let wake = WayOut::edit(etcd, Edit::Scale(members))
        .saying(format!("Set spec.replicas to {members}, and the members wake up and leave"));
    Stall::new(format!("{cause}, since the Etcd is hibernated"), wake).into()
}

/// Replaces a pod that doesn't run, or runs no etcd, if the spec has been corrected since. The
/// cause may be an image that can't be pulled, or a node that is too small. Returns `None` if no
/// pod can be repaired now.
fn repair_pods(observed: &Observed, plan: &mut Plan, staying: &[&Pod]) -> Option<DeletionPlan> {
    // A terminating namespace doesn't let a deleted pod be created again.
    if observed.inputs.is_namespace_terminating {
        return None;
    }

    let is_stuck =
        |pod: &&Pod| can_restart_at_no_cost(observed, pod) || needs_repair(observed, pod);
    let listed = staying
        .iter()
        .copied()
        .filter(|pod| !pod.is_terminating && observed.inputs.is_listed_in_status(pod));
    let mut stuck = listed.filter(is_stuck).peekable();
    let has_stuck_pod = stuck.peek().is_some();
    if !has_stuck_pod {
        return None;
    }

    let writes = writes_for(observed, |object| object.kind == Kind::StatefulSet).ok()?;
    if !writes.is_empty() {
        return Some(DeletionPlan::RepairPods(writes));
    }

    let revision = observed.inputs.revision()?;
    for pod in stuck.filter(|pod| pod.revision != revision) {
        let restart = propose(observed, pod, Write::restart(pod, NEW_TEMPLATE), Priority::Repair);
        if plan.pass(observed, restart).is_ok() {
            // `pass` has added the restart to the plan already.
            return Some(DeletionPlan::RepairPods(Vec::new()));
        }
    }
    None
}

/// Asks one member at a time to leave.
fn request_removal(observed: &Observed, plan: &mut Plan, staying: &[&Pod]) -> DeletionPlan {
    let (pod, request) = match next_to_leave(staying) {
        Ok(next) => next,
        Err(DepartureBlocker { why, pod }) => {
            return wait_with_advice(observed, Progress::Waits(why), pod);
        }
    };

    // If the other members may be given up, a member leaves as soon as its agent finds that the
    // remaining voters keep the quorum.
    let others = if may_be_given_up(&observed.inputs) {
        OtherVoters::MayBeDown
    } else {
        OtherVoters::MustBeHealthy
    };
    let (proposal, message) = propose_removal(pod, request, others);
    send_request(observed, plan, proposal, message).unwrap_or_else(|wait| {
        let unready = staying.iter().copied().find(|pod| !pod.is_ready);
        wait_with_advice(observed, wait, unready)
    })
}

/// Passes the request for a removal through the gate. The error says what the gate waits for. If
/// the last attempt to write the request has failed, it is sent again, and the failure is shown.
fn send_request(
    observed: &Observed,
    plan: &mut Plan,
    mut proposal: Proposal,
    message: String,
) -> Result<DeletionPlan, Progress> {
    let Some(write_error) = proposal.write.explain_failure(&observed.inputs) else {
        return plan.pass(observed, proposal).map(|()| DeletionPlan::RequestRemoval(message));
    };

    // Drop the precondition on the pod's version, which each report changes. Every member of a
    // deleted Etcd is to leave, whatever its agent has reported since, and the agent itself checks
    // the quorum.
    if let Write::RequestRemoval(pod, _) | Write::RequestEviction(pod, _) = &mut proposal.write {
        pod.resource_version.clear();
    }
    plan.pass(observed, proposal)?;
    Ok(DeletionPlan::Waits(Stall::from_rejection(write_error).into()))
}

/// Waits, and advises to give the members up if `pod` may never be able to leave.
fn wait_with_advice(observed: &Observed, wait: Progress, pod: Option<&Pod>) -> DeletionPlan {
    let give_up = pod.and_then(|pod| find_reason_to_give_up(observed, pod));
    DeletionPlan::Waits(match wait {
        Progress::Waits(why) if give_up.is_none() => wait_for_members(observed, &why),
        wait => into_stall(observed, wait).or(give_up).into(),
    })
}
