//! Rules about the number of members.

use super::change::Change;
use super::report::Report;
use super::settings::Settings;
use super::view::View;
use crate::etcd::annotations::HIBERNATED_REPLICAS;
use crate::etcd::{Field, REPLICAS_MAX, Status};

/// Checks that `replicas` is present, and neither negative nor far too large.
pub(super) fn replicas_range(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(spec) = view.spec() else { return };
    match &spec.replicas {
        Field::Absent => {
            report
                .required("spec.replicas", "write the number of members: 1, 3 or 5, or 0 to create none yet");
        }
        Field::Set(replicas) if replicas.0 < 0 => {
            let detail =
                "a number of members can't be negative; write 1, 3 or 5, or 0 to hibernate the cluster";
            report.invalid_number("spec.replicas", replicas.0, detail);
        }
        Field::Set(replicas) if replicas.0 > REPLICAS_MAX => {
            let detail = format!("a cluster has at most {REPLICAS_MAX} members; write 1, 3 or 5");
            report.invalid_number("spec.replicas", replicas.0, detail);
        }
        Field::Set(_) | Field::Wrong(_) => {}
    }
}

/// Returns the number of members that a hibernated cluster's annotation has noted, or 0.
pub(crate) fn hibernated_size(view: &View<'_>) -> i64 {
    view.annotation(HIBERNATED_REPLICAS).and_then(|text| text.parse().ok()).unwrap_or_default()
}

/// Returns the number of members that a cluster is known to have, or 0, and what says so.
fn known_size(view: &View<'_>) -> (i64, &'static str) {
    let listed = i64::try_from(view.status().map_or(0, Status::member_count)).unwrap_or(i64::MAX);
    if listed > 0 { (listed, "status.members") } else { (hibernated_size(view), HIBERNATED_REPLICAS) }
}

/// Whether a hibernated cluster wakes with the members that it had.
pub(super) fn wakes_as_it_was(old: &View<'_>, new: &View<'_>) -> bool {
    old.replicas() == Some(0) && new.replicas().is_some_and(|new| new > 0 && new == known_size(old).0)
}

/// Returns the old and the new number if they differ and no rule about the object rejects the new one. An operator takes a
/// missing number for 0.
pub(super) fn replicas_changed(change: &Change<'_>) -> Option<(i64, i64)> {
    let is_admitted = change.new.spec().map_or_else(
        || !change.rejects("required"),
        |spec| spec.replicas.is_absent() && !change.rejects("replicas-range"),
    );
    let (old, new) = (change.old.replicas()?, change.new.replicas().or_else(|| is_admitted.then_some(0))?);
    (new >= 0 && new != old).then_some((old, new))
}

/// Whether `bootstrap-replicas-frozen` rejects every other number.
pub(super) fn is_size_frozen(change: &Change<'_>) -> bool {
    change.old.is_joining() && change.old.replicas() != Some(0) && change.rejects("bootstrap-replicas-frozen")
}

/// Checks that `replicas` shrinks only to 0, or where a controller takes members out of the cluster. etcd-druid does
/// since 0.39, and the CRD of earlier releases rejects the change. When a hibernated cluster wakes up, checks that it gets
/// at least as many members as it is known to have.
pub(super) fn replicas_no_shrink(change: &Change<'_>, report: &mut Report) {
    let Some((old, new)) = replicas_changed(change) else { return };
    if is_size_frozen(change) || new == 0 {
        return;
    }
    let (known, by) = known_size(change.old);
    // etcd-druid takes no member out of an Etcd that is being deleted.
    let is_left_to_druid = change.is_run_by_druid() && !change.new.is_terminating();
    if new < old && !change.takes_members_out() && !is_left_to_druid {
        report.forbidden("spec.replicas", shrink_detail(old, new));
    } else if old == 0 && new < known {
        report.forbidden(
            "spec.replicas",
            format!(
                "can't wake with {new}: the cluster has {known} members ({by}), and fewer may have no quorum. Write {known}"
            ),
        );
    }
}

fn shrink_detail(old: i64, new: i64) -> String {
    format!(
        "can't shrink from {old} to {new}: no controller here removes members from a cluster, so the stopped ones \
         would still count as voters, and the cluster could lose its quorum. Write {old} or more, or 0 to hibernate \
         the cluster"
    )
}
