//! The number of members: what the spec asks for, and what a cluster is known to have.

use super::change::Change;
use super::view::View;
use crate::etcd::Status;
use crate::etcd::annotations::HIBERNATED_REPLICAS;

/// The field that a Scale changes.
pub(crate) const REPLICAS: &str = "spec.replicas";

/// Returns the number of members in the annotation `hibernated-replicas`, or 0 without it.
/// `/mutate` writes it when a cluster of etcd-druid is scaled in, or hibernated (scaled to 0).
pub(crate) fn hibernated_size(view: &View<'_>) -> i64 {
    view.annotation(HIBERNATED_REPLICAS).and_then(|text| text.parse().ok()).unwrap_or_default()
}

/// The number of members that a cluster is known to have.
pub(crate) struct KnownSize {
    /// 0 if the size isn't known.
    pub(crate) members: i64,
    /// The field or the annotation that records the size.
    pub(crate) source: &'static str,
}

/// Returns the size of the cluster, which is usually the length of `status.members`.
///
/// etcd-druid derives that list from the spec, even before it has applied the spec. So the list is
/// empty during a hibernation, and too short before a scale-in. The largest size on record then
/// counts.
pub(crate) fn known_size(view: &View<'_>) -> KnownSize {
    let listed = view.status().map_or(0, Status::member_count);
    let listed = i64::try_from(listed).unwrap_or(i64::MAX);
    let mut size = KnownSize { members: listed, source: "status.members" };
    let mut raise = |members: i64, source: &'static str| {
        if members > size.members {
            size = KnownSize { members, source };
        }
    };

    let awaits_druid = view.awaits_druid();
    let is_hibernated_by_druid = view.replicas() == Some(0) && view.is_run_by_druid();
    if listed == 0 || awaits_druid || is_hibernated_by_druid {
        raise(hibernated_size(view), HIBERNATED_REPLICAS);
    }
    if awaits_druid {
        raise(count_pods(view), "the pods in its status");
    }
    size
}

/// Counts the pods that the status reports. During a rollout, both `currentReplicas` and
/// `readyReplicas` omit some, so the higher number counts.
fn count_pods(view: &View<'_>) -> i64 {
    let Some(status) = view.status() else { return 0 };
    status.current_replicas.number().max(status.ready_replicas.number()).unwrap_or(0)
}

/// Returns the number of members before an update. A number of replicas that etcd-druid hasn't
/// applied counts only if nothing else is known.
pub(crate) fn present_size(view: &View<'_>) -> i64 {
    let known = known_size(view).members;
    if view.awaits_druid() && known > 0 { known } else { known.max(view.replicas().unwrap_or(0)) }
}

/// Whether the members are stopped: the Etcd is hibernated, or etcd-druid hasn't woken it yet.
///
/// The status doesn't tell, since it lists the Leases of stopped members too. But only during a
/// wake-up does an Etcd still have the annotation `hibernated-replicas`, and at least that many
/// replicas.
pub(crate) fn is_asleep(view: &View<'_>) -> bool {
    let Some(replicas) = view.replicas() else { return false };
    replicas == 0 || (view.awaits_druid() && (1..=replicas).contains(&hibernated_size(view)))
}

/// Whether an update lowers `replicas` below the number of members, but not to 0.
pub(crate) fn scales_in(old: &View<'_>, new: &View<'_>) -> bool {
    let Some(replicas) = new.replicas() else { return false };
    replicas > 0 && Some(replicas) < old.replicas() && replicas < present_size(old)
}

/// Whether a hibernated cluster wakes with the members that it had.
pub(crate) fn wakes_with_same_size(old: &View<'_>, new: &View<'_>) -> bool {
    old.replicas() == Some(0)
        && new.replicas().is_some_and(|new| new > 0 && new == known_size(old).members)
}

/// Returns the old and the new number of replicas, if the numbers differ and no rule about the
/// object rejects the new number.
pub(crate) fn replicas_changed(change: &Change<'_>) -> Option<(i64, i64)> {
    let old = change.old.replicas()?;
    let new = new_replicas(change)?;
    let is_rejected = new < 0 && change.rejects("replicas-range");
    (new != old && !is_rejected).then_some((old, new))
}

/// Returns the new number of replicas. If no rule rejects a missing number, it counts as 0, which
/// is how an operator would read it.
fn new_replicas(change: &Change<'_>) -> Option<i64> {
    match change.new.spec() {
        None if !change.rejects("required") => Some(0),
        Some(spec) if spec.replicas.is_absent() && !change.rejects("replicas-range") => Some(0),
        _ => change.new.replicas(),
    }
}

/// Whether the rule `bootstrap-replicas-frozen` rejects any change of `spec.replicas`.
pub(crate) fn is_size_frozen(change: &Change<'_>) -> bool {
    change.old.is_joining()
        && change.old.replicas() != Some(0)
        && change.rejects("bootstrap-replicas-frozen")
}
