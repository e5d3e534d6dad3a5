//! Requests in the annotations of pods that are of no use any more.

use super::departure::{evictions, is_evicting};
use crate::controller::observe::Observed;
use crate::controller::plan::{Need, Plan, Write};
use crate::etcd::{Operation, OwnedStatus};
use crate::member::MemberId;

/// Revokes the requests that were carried out, or whose member is wanted again.
pub(super) fn of_members(observed: &Observed, plan: &mut Plan) {
    // Until the objects follow a departure, only its request shows it.
    let is_pending = plan.unmet(&[Need::Template, Need::Configuration]).is_some();
    let evictions = evictions(observed).filter(|_| !observed.etcd.is_terminating);
    for pod in &observed.pods {
        let status = &plan.status;
        let stays = |id: MemberId| {
            is_pending
                || status.active_operations().any(|operation| operation.member_id == Some(id.to_string()))
        };
        let removal = pod.removal_requested.map(|id| stays(id) || observed.is_to_leave(pod));
        let eviction = pod.eviction_requested.map(|id| {
            // Another member takes over from one that has failed.
            if observed.member_id(pod.ordinal) == Some(id) && (!pod.is_running || observed.is_stranded(pod)) {
                return false;
            }
            if (pod.is_unresponsive() || pod.runs_no_etcd()) && !pod.has_evicted(id) {
                return false;
            }
            stays(id) || evictions.as_ref().is_none_or(|evictions| is_evicting(observed, evictions, id))
        });
        // A container that starts again would repeat a task that is done.
        let is_open = pod.open_task().is_some_and(|task| is_awaited(status, task));
        let task = pod.task_requested.as_ref().map(|task| is_open || is_prepared(status, task));
        let are_needed = [removal, eviction, task];
        if task == Some(false) && are_needed.contains(&Some(true)) {
            plan.provide(observed, Need::Requests, [Write::RevokeTask(pod.into())]);
        } else if are_needed.contains(&Some(false)) && task != Some(true) {
            plan.provide(observed, Need::Requests, [Write::RevokeRequests(pod.into())]);
        } else if pod.comparison_requested.is_some()
            && observed.comparing_pod().is_none_or(|it| it.uid != pod.uid)
        {
            plan.provide(observed, Need::Requests, [Write::RevokeTask(pod.into())]);
        }
    }
}

/// Revokes the requests for snapshots that have ended: a backup process that restarts would take them again.
pub(super) fn of_snapshots(observed: &Observed, plan: &mut Plan) {
    for pod in &observed.pods {
        if pod.snapshot_requested.as_ref().is_some_and(|occasion| !is_awaited(&plan.status, occasion)) {
            plan.write([Write::RequestSnapshot(pod.into(), None)]);
        }
    }
}

/// Whether the result of a request with this occasion is still awaited. An earlier release made requests without a record:
/// they stand while an operation may be behind them.
fn is_awaited(status: &OwnedStatus, occasion: &str) -> bool {
    let owner = status.operations.iter().find(|operation| operation.has_requested(occasion));
    owner.map_or_else(|| status.active_operations().next().is_some(), Operation::is_active)
}

/// Whether an operation may still use what a member has prepared on this occasion.
fn is_prepared(status: &OwnedStatus, occasion: &str) -> bool {
    status
        .active_operations()
        .any(|operation| operation.cluster_id.is_some() && operation.occasion() == occasion)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ended_operation_with_a_shorter_id_revokes_nothing() {
        let operation = |generation, ended_at| Operation {
            id: format!("downgrade for generation {generation}"),
            ended_at,
            ..Operation::default()
        };
        let operations = vec![operation(2, Some("2026-01-01T00:00:00Z".to_owned())), operation(21, None)];
        let status = OwnedStatus { operations, ..OwnedStatus::default() };
        assert!(is_awaited(&status, "downgrade for generation 21, Downgrade"));
        assert!(!is_awaited(&status, "downgrade for generation 2, Downgrade"));
    }
}
