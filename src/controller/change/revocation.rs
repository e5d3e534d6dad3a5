//! Revokes the requests in pods' annotations that are of no use any more.
//!
//! A pod can have three requests about members: for the *removal* of its own member, for an
//! *eviction*, in which it removes a given member, and for a *task* of an operation.

use super::departure::{DueEviction, evictions, is_evicting};
use crate::base::member::MemberId;
use crate::controller::observe::{Inputs, Observed, Pod};
use crate::controller::plan::{Need, Plan, Write};
use crate::etcd::OwnedStatus;

/// Revokes the requests that were carried out, or whose member is wanted again.
pub(super) fn revoke_member_requests(observed: &Observed, plan: &mut Plan) {
    let inputs = &observed.inputs;
    // Until the objects reflect a departure, only the request shows that the member has left.
    let objects_lag = plan.unmet(&[Need::Template, Need::Configuration]).is_some();
    let evictions = if inputs.etcd.is_terminating { None } else { evictions(observed) };
    for pod in &inputs.pods {
        let status = &plan.status;
        let must_keep = |id: MemberId| objects_lag || is_removed_by_operation(status, id);

        // Each of the three needs is `None` if the pod has no such request.
        let needs_removal =
            pod.removal_requested.map(|id| must_keep(id) || observed.is_to_leave(pod));
        let needs_eviction = pod.eviction_requested.map(|id| {
            can_evict(inputs, pod, id)
                && (must_keep(id) || may_be_evicting(observed, evictions.as_deref(), id))
        });

        // A task that is done is revoked, since a container that starts again would repeat it.
        let is_open = pod.open_task().is_some_and(|task| is_awaited(status, task));
        let needs_task =
            pod.task_requested.as_ref().map(|task| is_open || is_prepared(status, task));
        let all = [needs_removal, needs_eviction, needs_task];
        let is_any_needed = all.contains(&Some(true));
        let is_any_obsolete = all.contains(&Some(false));

        // `RevokeRequests` removes all three requests. So an obsolete task is revoked alone while
        // another request is needed, and other obsolete requests wait while the task is needed.
        if needs_task == Some(false) && is_any_needed {
            plan.provide(inputs, Need::Requests, [Write::RevokeTask(pod.into())]);
        } else if is_any_obsolete && needs_task != Some(true) {
            plan.provide(inputs, Need::Requests, [Write::RevokeRequests(pod.into())]);
        } else if has_obsolete_comparison(observed, pod) {
            plan.provide(inputs, Need::Requests, [Write::RevokeTask(pod.into())]);
        }
    }
}

fn is_removed_by_operation(status: &OwnedStatus, member: MemberId) -> bool {
    status.active_operations().any(|operation| operation.member_id == Some(member.to_string()))
}

/// Whether a pod can still remove a member, or has done so. If not, its request is revoked, so that
/// another pod can be asked.
fn can_evict(inputs: &Inputs, pod: &Pod, member: MemberId) -> bool {
    let is_itself = inputs.member_id(pod.ordinal) == Some(member);
    if is_itself && (!pod.is_running || inputs.is_stranded(pod)) {
        return false;
    }
    let has_failed = pod.is_unresponsive() || pod.runs_no_etcd();
    !has_failed || pod.has_evicted(member)
}

/// Whether an eviction is still wanted. If the due evictions are unknown, each may be.
fn may_be_evicting(
    observed: &Observed,
    evictions: Option<&[DueEviction]>,
    member: MemberId,
) -> bool {
    evictions.is_none_or(|evictions| is_evicting(observed, evictions, member))
}

fn has_obsolete_comparison(observed: &Observed, pod: &Pod) -> bool {
    pod.comparison_requested.is_some()
        && observed.comparing_pod().is_none_or(|other| other.uid != pod.uid)
}

/// Revokes the requests for snapshots that have ended: a backup process that restarts would repeat
/// the snapshots.
pub(super) fn revoke_snapshot_requests(inputs: &Inputs, plan: &mut Plan) {
    for pod in &inputs.pods {
        if pod
            .snapshot_requested
            .as_ref()
            .is_some_and(|request_id| !is_awaited(&plan.status, request_id))
        {
            plan.write([Write::RequestSnapshot(pod.into(), None)]);
        }
    }
}

/// Whether the result of a request with this id is still awaited. An earlier release made
/// requests without a record. Such a request stands while any operation is active.
fn is_awaited(status: &OwnedStatus, request_id: &str) -> bool {
    match status.operations.iter().find(|operation| operation.has_requested(request_id)) {
        Some(owner) => owner.is_active(),
        None => status.active_operations().next().is_some(),
    }
}

/// Whether an operation may still use what a member has prepared for this request.
fn is_prepared(status: &OwnedStatus, request_id: &str) -> bool {
    status
        .active_operations()
        .any(|operation| operation.cluster_id.is_some() && operation.request_id() == request_id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::Operation;

    #[test]
    fn ended_operation_with_a_shorter_id_revokes_nothing() {
        let operation = |generation, ended_at| Operation {
            id: format!("downgrade for generation {generation}"),
            ended_at,
            ..Operation::default()
        };
        let operations =
            vec![operation(2, Some("2026-01-01T00:00:00Z".to_owned())), operation(21, None)];
        let status = OwnedStatus { operations, ..OwnedStatus::default() };
        assert!(is_awaited(&status, "downgrade for generation 21, Downgrade"));
        assert!(!is_awaited(&status, "downgrade for generation 2, Downgrade"));
    }
}
