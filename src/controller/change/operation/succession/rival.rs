//! Allows one succession at a time. A person has requested the second succession for the cluster
//! that the first replaces. Run afterwards, it would discard the writes of a cluster that this
//! person has never seen.
//!
//! The exception is a first succession whose new cluster has failed: only another succession helps
//! then.

use super::ANSWER_TIMEOUT;
use crate::base::member::WaitReason;
use crate::controller::change::operation::kind::OperationError;
use crate::controller::change::operation::{OpRequest, check_cancellable};
use crate::controller::etcd::Etcd;
use crate::controller::observe::membership::has_lost_quorum;
use crate::controller::observe::{Inputs, Observed};
use crate::controller::safeguard::Safeguard;
use crate::etcd::operation::OpStage;
use crate::etcd::{ConditionType, Operation};

/// Code of a succession that was requested while another was queued or running.
pub(crate) const REPLACEMENT_UNDER_WAY: &str = "ERR_REPLACEMENT_UNDER_WAY";

/// Checks that a request is no succession, or that none of the `earlier` operations is in its way.
pub(crate) fn check_rivals(
    observed: &Observed,
    request: &OpRequest,
    earlier: &[Operation],
) -> Result<(), OperationError> {
    if !request.is_succession() || !Safeguard::OneSuccession.is_on() {
        return Ok(());
    }
    match active_successions(earlier).find(|first| !has_new_cluster_failed(observed, first)) {
        Some(first) => Err(refuse(&observed.inputs.etcd, first)),
        None => Ok(()),
    }
}

/// Like [`check_rivals`], for the command line, which only has the status. It lets a request pass
/// if the first succession's new cluster doesn't serve, since only the controller can tell whether
/// that cluster has failed.
pub(crate) fn check_rivals_in_status(
    etcd: &Etcd,
    request: &OpRequest,
) -> Result<(), OperationError> {
    if !request.is_succession() {
        return Ok(());
    }

    let serves = etcd.status.holds(ConditionType::Ready);
    let cannot_have_failed =
        |first: &&Operation| serves || !first.is_at(&[OpStage::Start, OpStage::Join]);
    match active_successions(&etcd.status.operations).find(cannot_have_failed) {
        Some(first) => Err(refuse(etcd, first)),
        None => Ok(()),
    }
}

/// Whether another succession would be rejected, also because of a task that has no record yet.
pub(crate) fn is_being_replaced(observed: &Observed) -> bool {
    let etcd = &observed.inputs.etcd;
    let tasks = observed.inputs.tasks.iter().flatten();
    let mut new = tasks.filter(|task| task.is_new_to(etcd) && !task.is_copy());
    new.any(|task| OpRequest::from_task(task).is_succession())
        || active_successions(&etcd.status.operations)
            .any(|first| !has_new_cluster_failed(observed, first))
}

fn active_successions(operations: &[Operation]) -> impl Iterator<Item = &Operation> {
    let active = operations.iter().filter(|operation| operation.is_active());
    active.filter(|operation| OpRequest::from_operation(operation).is_succession())
}

/// Whether the new cluster of an operation can't start, or has lost its quorum. The operation can't
/// be cancelled any more, and only another succession may help.
fn has_new_cluster_failed(observed: &Observed, operation: &Operation) -> bool {
    match operation.stage() {
        Some(OpStage::Start) => is_founder_stuck(&observed.inputs, operation),
        Some(OpStage::Join) => has_lost_quorum(observed),
        _ => false,
    }
}

/// Whether the member with the new cluster's data has had its time, and can't start.
fn is_founder_stuck(inputs: &Inputs, operation: &Operation) -> bool {
    let Some(prepared) = operation.results_of(OpStage::Prepare).next() else { return false };
    let Some(pod) = inputs.pod_of(&prepared.member) else { return false };

    let has_had_time =
        pod.created.is_some_and(|created| inputs.now.duration_since(created) >= ANSWER_TIMEOUT);
    let is_blocked = !matches!(pod.wait_reason(), None | Some(WaitReason::CatchingUp));
    has_had_time && (is_blocked || pod.trouble.is_some() || inputs.is_broken(pod))
}

fn refuse(etcd: &Etcd, first: &Operation) -> OperationError {
    let Etcd { name, namespace, .. } = etcd;
    let cancel = match &first.task {
        Some(task) if check_cancellable(first).is_ok() => {
            format!(", or cancel it: etcd-warden cancel {name} {task} -n {namespace}")
        }
        _ => String::new(),
    };
    let message =
        format!("{} is replacing the cluster already: wait until it ends{cancel}", first.title());
    OperationError::new(REPLACEMENT_UNDER_WAY, message)
}
