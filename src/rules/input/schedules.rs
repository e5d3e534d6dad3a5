//! The schedules of a spec, each with its field.

use super::view::View;

pub(crate) const VERIFICATION: &str = "spec.backup.verificationSchedule";
pub(crate) const WINDOW: &str = "spec.maintenanceWindow.schedule";

/// Returns the schedules that etcd-druid has too.
pub(crate) fn druid_schedules<'a>(
    view: &View<'a>,
) -> impl Iterator<Item = (&'static str, &'a str)> + use<'a> {
    let all = [
        (
            "spec.etcd.defragmentationSchedule",
            view.config().map(|config| &config.defragmentation_schedule),
        ),
        (
            "spec.backup.fullSnapshotSchedule",
            view.backup().map(|backup| &backup.full_snapshot_schedule),
        ),
    ];
    all.into_iter().filter_map(|(field, value)| Some((field, value?.text()?)))
}

/// Returns all schedules except the maintenance window's.
pub(crate) fn schedules<'a>(
    view: &View<'a>,
) -> impl Iterator<Item = (&'static str, &'a str)> + use<'a> {
    let verification = view.backup().and_then(|backup| backup.verification_schedule.text());
    druid_schedules(view).chain(verification.map(|text| (VERIFICATION, text)))
}
