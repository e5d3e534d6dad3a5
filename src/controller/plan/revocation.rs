//! Requests in the annotations of pods that are of no use any more.

use super::departure::{Helpless, is_evicting};
use super::operation::Operations;
use super::step::{PodRequest, Step};
use crate::controller::observe::{Observed, Pod};
use crate::member::{SNAPSHOT_REQUEST, TASK_REQUEST};

/// Revokes the requests that were carried out, or whose member is wanted again. `helpless` is `None` while it isn't known
/// who has to leave.
pub(super) fn of_members(
    observed: &Observed<'_>,
    helpless: Option<&[Helpless]>,
    operations: &Operations<'_>,
) -> (Vec<Step>, Vec<PodRequest>) {
    let (mut steps, mut requests) = (Vec::new(), Vec::new());
    for pod in observed.pods {
        let removal = pod.removal_requested.map(|id| observed.is_to_leave(pod) || operations.removes(id));
        let eviction = pod.eviction_requested.map(|id| {
            helpless.is_none_or(|helpless| is_evicting(observed, helpless, id)) || operations.removes(id)
        });
        // A container that starts again would repeat a task that is done.
        let is_awaited = pod.open_task().is_some_and(|task| operations.awaits(task));
        let task = pod.task_requested.as_ref().map(|task| is_awaited || operations.is_preparing(task));
        let are_needed = [removal, eviction, task];
        if task == Some(false) && are_needed.contains(&Some(true)) {
            requests.push(revoke(pod, TASK_REQUEST));
        } else if are_needed.contains(&Some(false)) && task != Some(true) {
            steps.push(Step::RevokeRequests(pod.into()));
        }
    }
    (steps, requests)
}

/// Revokes the requests for snapshots that have ended: a backup process that restarts would take them again.
pub(super) fn of_snapshots(observed: &Observed<'_>, operations: &Operations<'_>) -> Vec<PodRequest> {
    let has_ended =
        |pod: &&Pod| pod.snapshot_requested.as_ref().is_some_and(|occasion| !operations.awaits(occasion));
    observed.pods.iter().filter(has_ended).map(|pod| revoke(pod, SNAPSHOT_REQUEST)).collect()
}

fn revoke(pod: &Pod, annotation: &'static str) -> PodRequest {
    PodRequest { pod: pod.into(), annotation, value: None }
}
