//! Warnings about an Etcd's name, quota, schedules and periods.

use super::super::backup::{Mode, turns_off};
use super::super::object::NAME_MAX;
use super::super::report::WarningCollector;
use super::super::view::View;
use super::{NAME, QUOTA};
use crate::etcd::checks::{Duration, Quantity, Schedule};
use crate::etcd::{Field, IntOrText, Text};
use crate::text::quoted;

pub(super) fn long_name(view: &View<'_>, warnings: &mut WarningCollector) {
    const DRUID_MAX: usize = 37; // etcd-druid's labels are too long from 38 characters on
    let characters = view.name().chars().count();
    if characters > DRUID_MAX && characters <= NAME_MAX {
        warnings.at(
            NAME,
            format_args!(
                "metadata.name has {characters} characters: etcd-druid's labels overflow above {DRUID_MAX}"
            ),
        );
    }
}

/// Parses a quota or a storage capacity. Returns the default if the field is absent, and `None` if the value is
/// invalid.
fn quantity(field: Option<&Field<IntOrText<'_>>>, default: Quantity) -> Option<Quantity> {
    match field {
        None | Some(Field::Absent) => Some(default),
        Some(Field::Wrong(_)) => None,
        Some(Field::Set(value)) => Quantity::read(&value.as_text()).filter(|quantity| quantity.is_positive()),
    }
}

pub(super) fn quota(view: &View<'_>) -> Option<Quantity> {
    quantity(view.config().map(|config| &config.quota), Quantity::gibibytes(8))
}

pub(super) fn capacity(view: &View<'_>) -> Option<Quantity> {
    quantity(view.spec().map(|spec| &spec.storage_capacity), Quantity::gibibytes(16))
}

fn shown(field: Option<&Field<IntOrText<'_>>>, default: &str) -> String {
    field
        .and_then(Field::get)
        .map_or_else(|| format!("{default} by default"), |value| value.as_text().into_owned())
}

pub(super) fn large_quota(view: &View<'_>, warnings: &mut WarningCollector) {
    if quota(view).is_some_and(|quota| quota > Quantity::gibibytes(8)) {
        let quota = shown(view.config().map(|config| &config.quota), "8Gi");
        warnings.at(QUOTA, format_args!("spec.etcd.quota {quota}: etcd's own advice is 8Gi at most"));
    }
}

pub(super) fn quota_above_storage(view: &View<'_>, warnings: &mut WarningCollector) {
    let capacity_field = view.spec().map(|spec| &spec.storage_capacity);
    let (Some(quota), Some(capacity)) = (quota(view), capacity(view)) else {
        return;
    };
    if quota >= capacity {
        warnings.at(
            QUOTA,
            format_args!(
                "spec.etcd.quota ({}) isn't below spec.storageCapacity ({}): the disk is full first; write at most half of it",
                shown(view.config().map(|config| &config.quota), "8Gi"),
                shown(capacity_field, "16Gi")
            ),
        );
    }
}

pub(super) fn backup_part_off(view: &View<'_>, warnings: &mut WarningCollector) {
    let Some(backup) = view.backup() else { return };
    let off =
        |period: &Field<Text<'_>>| period.text().and_then(Duration::read).is_some_and(Duration::is_zero);
    if off(&backup.delta_snapshot_period) {
        warnings.at(
            "spec.backup.deltaSnapshotPeriod",
            "spec.backup.deltaSnapshotPeriod is 0: changes between full snapshots are not saved",
        );
    }
    if off(&backup.garbage_collection_period) {
        warnings.at(
            "spec.backup.garbageCollectionPeriod",
            "spec.backup.garbageCollectionPeriod is 0: old snapshots are never removed",
        );
    }
}

/// Returns the schedules that are set, with their fields.
pub(super) fn schedules<'a>(view: &View<'a>) -> impl Iterator<Item = (&'static str, &'a str)> + use<'a> {
    let all = [
        ("spec.etcd.defragmentationSchedule", view.config().map(|config| &config.defragmentation_schedule)),
        ("spec.backup.fullSnapshotSchedule", view.backup().map(|backup| &backup.full_snapshot_schedule)),
    ];
    all.into_iter().filter_map(|(field, value)| Some((field, value?.text()?)))
}

pub(super) fn weekday_7(view: &View<'_>, warnings: &mut WarningCollector) {
    for (field, text) in schedules(view) {
        if Schedule::read(text).is_some_and(|schedule| schedule.weekday_7) {
            warnings.at(field, format_args!(
                "{field} {}: etcd-backup-restore doesn't know weekday 7 and rejects the schedule; write *, or 1 to 6",
                quoted(text)
            ));
        }
    }
}

pub(super) fn compaction_off(view: &View<'_>, warnings: &mut WarningCollector) {
    let Some(shared) = view.spec().and_then(|spec| spec.shared_config.get()) else { return };
    if Mode::of(shared).is_some() && shared.auto_compaction_retention.text().is_some_and(turns_off) {
        warnings.at(
            "spec.sharedConfig.autoCompactionRetention",
            "spec.sharedConfig.autoCompactionRetention is 0: etcd never compacts, and grows to its quota",
        );
    }
}
