//! Warnings about an Etcd's quota, schedules and periods.

use super::super::backup::{Mode, turns_off};
use super::super::druid_fields::druid_schedules;
use super::super::report::WarningCollector;
use super::super::tuning::{MAX_QUOTA, capacity, quota, setting};
use super::super::view::View;
use super::QUOTA;
use crate::etcd::checks::{Duration, Quantity, Schedule};
use crate::etcd::settings::WALS;
use crate::etcd::{Field, Text};
use crate::text::quoted;

pub(super) fn large_quota(view: &View<'_>, warnings: &mut WarningCollector) {
    let quota = quota(view);
    if quota.amount().is_some_and(|quota| quota > Quantity::gibibytes(8)) {
        warnings.at(QUOTA, format_args!("spec.etcd.quota {quota}: etcd's own advice is 8Gi at most"));
    } else if let Some(most) =
        view.spec().and_then(|spec| spec.autoscaling.get()?.storage.get()?.max_quota.get())
        && Quantity::read(&most.as_text()).is_some_and(|most| most > Quantity::gibibytes(8))
    {
        warnings
            .at(MAX_QUOTA, format_args!("{MAX_QUOTA} {}: etcd's own advice is 8Gi at most", most.as_text()));
    }
}

pub(super) fn quota_above_storage(view: &View<'_>, warnings: &mut WarningCollector) {
    let (quota_text, capacity_text) = (quota(view), capacity(view));
    let (Some(quota), Some(capacity)) = (quota_text.amount(), capacity_text.amount()) else {
        return;
    };
    let files = setting(view, WALS).and_then(|files| files.parse::<u16>().ok()).unwrap_or(5);
    // etcd keeps so many files, and prepares the next one.
    let wal_mebibytes = (u64::from(files) + 1) * 64;
    let room =
        capacity.rounded_up().unwrap_or(u64::MAX).saturating_sub(quota.rounded_up().unwrap_or_default());
    if quota < capacity && room >= wal_mebibytes << 20 {
        return;
    }
    if quota >= capacity {
        warnings.at(QUOTA, format_args!(
            "spec.etcd.quota ({quota_text}) isn't below spec.storageCapacity ({capacity_text}): the disk is full first; write at most half of it"
        ));
    } else {
        warnings.at(QUOTA, format_args!(
            "spec.etcd.quota ({quota_text}) leaves {}Mi of spec.storageCapacity ({capacity_text}), and the WAL takes {wal_mebibytes}Mi: the disk is full first; lower the quota, or raise the capacity",
            room >> 20
        ));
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

pub(super) fn weekday_7(view: &View<'_>, warnings: &mut WarningCollector) {
    for (field, text) in druid_schedules(view).filter(|(_, text)| text.ends_with('7')) {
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
