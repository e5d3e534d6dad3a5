//! Which pod restarts next, and what that costs the cluster: for rollouts, restarts on request, and repairs during a deletion.

use super::proposal::{Cost, Disruption, Priority, Proposal};
use crate::controller::observe::{Observed, Pod, SnapshotFirst};
use crate::controller::render::current_revision;
use crate::etcd::Minor;
use crate::member::Role;

/// Checks that a pod which is deleted now would be created again, and that no other one is being replaced.
pub(super) fn check_replaceable(observed: &Observed<'_>) -> Result<(), String> {
    if observed.namespace_ends {
        return Err("the namespace is being deleted, and no pod can be created in it any more".to_owned());
    }
    let missing = (0..observed.etcd.spec.replicas).find(|ordinal| observed.pod(*ordinal).is_none());
    let terminating = || observed.pods.iter().find(|pod| pod.is_terminating).map(|pod| pod.name.clone());
    let pod = missing.map(|ordinal| format!("{}-{ordinal}", observed.etcd.name)).or_else(terminating);
    pod.map_or(Ok(()), |pod| Err(format!("{pod} is being replaced")))
}

/// Chooses the next of these pods: one that is down already, since the restart may be what it needs; the leader last.
pub(super) fn next_pod<'a>(observed: &Observed<'a>, pods: &[&'a Pod]) -> Result<&'a Pod, String> {
    let idle = pods.iter().find(|pod| is_no_member(observed, pod) || is_down(observed, pod));
    if let Some(pod) = idle.or_else(|| pods.iter().rfind(|pod| needs_repair(observed, pod))) {
        return Ok(pod);
    }
    let snapshot = observed.snapshot_first.as_ref().and_then(SnapshotFirst::why);
    let hazard = || {
        observed.security.hazard.as_ref().map(|why| format!("a member that restarts wouldn't return: {why}"))
    };
    if let Some(wait) = snapshot.or_else(|| image_jumps(observed)).or_else(hazard) {
        return Err(wait);
    }
    let next = pods.iter().max_by_key(|pod| (pod.role() != Some(Role::Leader), pod.ordinal));
    next.copied().ok_or_else(|| "no pod has to restart".to_owned())
}

/// Proposes to restart or resize a pod. `priority` applies if its member is healthy.
pub(super) fn propose<'a>(
    observed: &Observed<'_>,
    pod: &Pod,
    disruption: Disruption<'a>,
    priority: Priority,
) -> Proposal<'a> {
    if is_no_member(observed, pod) || is_down(observed, pod) {
        return Proposal::new(disruption, Cost::Nothing, Priority::Repair);
    }
    if needs_repair(observed, pod) {
        let excused = vec![observed.etcd.member(pod.ordinal)];
        return Proposal { excused, ..Proposal::new(disruption, Cost::Voter, Priority::Repair) };
    }
    Proposal::new(disruption, Cost::Voter, priority)
}

/// Whether a pod doesn't run; or runs no etcd, and the present spec isn't to blame.
pub(super) fn is_down(observed: &Observed<'_>, pod: &Pod) -> bool {
    // A pod that is as the spec wants it, and isn't ready, may show that the spec is wrong.
    let revision = observed.stateful_set().and_then(|set| current_revision(&set.object));
    let is_unready = |pod: &Pod| Some(pod.revision.as_str()) == revision && !pod.is_ready;
    let spec_may_be_wrong = || observed.pods.iter().any(is_unready);
    !pod.is_running || pod.runs_no_etcd() && !spec_may_be_wrong() && image_jumps(observed).is_none()
}

/// Whether a pod isn't ready, and may restart if it is the only such one.
pub(super) fn needs_repair(observed: &Observed<'_>, pod: &Pod) -> bool {
    !pod.is_ready && pod.role() != Some(Role::Learner) && image_jumps(observed).is_none()
}

/// Whether a pod has no member. One that holds a bootstrap permit is about to have one.
fn is_no_member(observed: &Observed<'_>, pod: &Pod) -> bool {
    if observed.record.is_none() && pod.permit.is_some() {
        return false;
    }
    pod.report().is_some_and(|report| report.id.is_none()) && !observed.lists(pod)
}

/// Names a member that runs an etcd from which the wanted image is more than one minor away: etcd supports no more.
fn image_jumps(observed: &Observed<'_>) -> Option<String> {
    let image = observed.settings.image(observed.etcd)?;
    let wanted = Minor::of_image(image)?;
    observed.pods.iter().find_map(|pod| {
        let version = pod.report()?.etcd_version.as_deref()?;
        let runs = Minor::of_version(version)?;
        let goes_back = observed.etcd.spec.etcd.allow_downgrade && runs.can_go_back_to(wanted);
        (!runs.may_become(wanted) && !goes_back).then(|| {
            format!("{} runs etcd {version}, and {image} is more than one minor away: name an image of the next minor first", pod.name)
        })
    })
}
