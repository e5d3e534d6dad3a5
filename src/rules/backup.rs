//! Rules about fields of compaction and backups that depend on each other.

use super::report::Report;
use super::settings::Settings;
use super::view::View;
use crate::etcd::checks::Duration;
use crate::etcd::{Field, RESTORE, RESTORE_PREFIX, SharedConfig, StoreType};
use crate::moment::Moment;

/// Path of the annotation [`RESTORE`].
pub(super) const RESTORE_FIELD: &str = "metadata.annotations[etcd-warden.dev/restore]";
const PREFIX: &str = "spec.backup.store.prefix";
const PROVIDER: &str = "spec.backup.store.provider";
const RETENTION: &str = "spec.sharedConfig.autoCompactionRetention";

/// The compaction mode, which determines how `autoCompactionRetention` is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Periodic,
    Revision,
}

impl Mode {
    /// Returns the mode, or `None` if its value is invalid.
    pub(super) fn of(shared: &SharedConfig<'_>) -> Option<Self> {
        match &shared.auto_compaction_mode {
            Field::Wrong(_) => None,
            Field::Absent => Some(Self::Periodic),
            Field::Set(mode) => match &**mode {
                "periodic" => Some(Self::Periodic),
                "revision" => Some(Self::Revision),
                _ => None,
            },
        }
    }

    /// Whether a retention is valid in this mode.
    fn accepts(self, retention: &str) -> bool {
        is_whole(retention) || (self == Self::Periodic && Duration::read(retention).is_some())
    }
}

/// Whether a text is a whole number that etcd can parse: at most 63 bits.
fn is_whole(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit()) && text.parse::<i64>().is_ok()
}

/// Whether etcd's compactor can calculate with a period: it divides by a tenth of it, and counts in 63 bits.
fn is_usable_period(retention: &str) -> bool {
    const SECOND: Duration = Duration { nanoseconds: 1_000_000_000 };
    let period = Duration::read(retention).or_else(|| Duration::read(&format!("{retention}h")));
    period.is_some_and(|period| period.is_zero() || (SECOND..Duration::TOO_LONG).contains(&period))
}

/// Whether a retention turns compaction off.
pub(super) fn turns_off(retention: &str) -> bool {
    let zero = is_whole(retention) && retention.bytes().all(|b| b == b'0');
    zero || Duration::read(retention).is_some_and(Duration::is_zero)
}

/// Checks that the retention is valid in the compaction mode.
pub(super) fn auto_compaction(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(shared) = view.spec().and_then(|spec| spec.shared_config.get()) else { return };
    let Some(mode) = Mode::of(shared) else { return };
    match (&shared.auto_compaction_retention, mode) {
        (Field::Absent, Mode::Revision) => {
            report.required(
                RETENTION,
                "write how many revisions to keep, such as \"1000\": the default, 30m, is no number of revisions, and \
                 etcd would never compact",
            );
        }
        (Field::Set(retention), Mode::Periodic) if !mode.accepts(retention) => {
            let detail =
                "in mode periodic the retention is a duration such as \"30m\", or whole hours such as \"1\"";
            report.invalid(RETENTION, retention, detail).with("periodic");
        }
        (Field::Set(retention), Mode::Periodic) if !is_usable_period(retention) => {
            let detail =
                "must be at least 1s and below 1000000h, or etcd can crash; write a duration such as \"30m\"";
            report.invalid(RETENTION, retention, detail).with("periodic");
        }
        (Field::Set(retention), Mode::Revision) if !mode.accepts(retention) => {
            let detail = "in mode revision the retention is a number of revisions such as \"1000\": etcd reads a \
                          duration as a huge number, and never compacts";
            report.invalid(RETENTION, retention, detail).with("revision");
        }
        _ => {}
    }
}

/// Checks that delta snapshots are taken more often than old snapshots are removed.
pub(super) fn backup_periods(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(backup) = view.backup() else { return };
    let (delta, garbage) = (&backup.delta_snapshot_period, &backup.garbage_collection_period);
    let (Some(delta), Some(garbage)) = (delta.text(), garbage.text()) else { return };
    let (Some(delta_length), Some(garbage_length)) = (Duration::read(delta), Duration::read(garbage)) else {
        return;
    };
    if delta_length.is_zero() || garbage_length.is_zero() || delta_length < garbage_length {
        return;
    }
    let detail = format!(
        "must be longer than spec.backup.deltaSnapshotPeriod (\"{delta}\"), or snapshots would be deleted too \
         early; write a longer period here or a shorter one there"
    );
    report.invalid("spec.backup.garbageCollectionPeriod", garbage, detail).with(delta);
}

/// Checks that the backup which a new cluster is to begin with is named, and in a store.
pub(super) fn restore(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(moment) = view.annotation(RESTORE) else { return };
    if let Err(error) = moment.parse::<Moment>() {
        report.invalid(RESTORE_FIELD, moment, error);
    }
    if view.bootstrap().is_some() {
        let detail = "a cluster that joins another one gets the data of that one: remove the annotation, or \
                      spec.etcd.bootstrapWithExistingCluster";
        report.forbidden(RESTORE_FIELD, detail);
    } else if view.backup().is_some_and(|backup| backup.store.is_absent()) {
        report.required(
            "spec.backup.store",
            format!("write where the backup is that the annotation {RESTORE} asks for"),
        );
    } else if let Some(store) = view.store() {
        let detail =
            format!("the annotation {RESTORE} needs a store of aws, azure, gcp or Local; write its provider");
        match &store.provider {
            Field::Absent => _ = report.required(PROVIDER, detail),
            Field::Set(name) if store.kind().is_some_and(|kind| !kind.is_supported()) => {
                report.not_supported(PROVIDER, name, detail);
            }
            Field::Set(_) | Field::Wrong(_) => {}
        }
    }
}

/// Checks that a new Etcd with the prefix of a backup also says which moment to restore.
pub(super) fn restore_prefix(view: &View<'_>, report: &mut Report) {
    if view.annotation(RESTORE_PREFIX).is_some() && view.annotation(RESTORE).is_none() {
        let detail =
            format!("with {RESTORE_PREFIX} alone, the cluster begins empty; write \"latest\" or a time");
        report.required(RESTORE_FIELD, detail);
    }
}

/// Checks that no other Etcd has its backups at the same place.
pub(super) fn backup_store_shared(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(other) = &view.backup_place_of else { return };
    let store = view.store();
    let prefix = store.and_then(|store| store.prefix.text()).unwrap_or_default();
    let own = format!("{}/{}", view.namespace, view.name());
    let is_free = !view.namespace.is_empty() && !view.name().is_empty() && own != prefix.trim_matches('/');
    let example = if is_free { format!(", such as \"{own}\"") } else { String::new() };
    let detail = format!("the backups of {other} are there already: write another prefix{example}");
    report.invalid(PREFIX, prefix, detail);
}

/// Checks that the store has a prefix and a container. Its other fields are checked one by one in `etcd::checks`.
pub(super) fn backup_store(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(store) = view.store() else { return };
    if store.prefix.is_absent() {
        let detail = "write the path of this cluster's backups in the container, or \"\" for its root";
        report.required(PREFIX, detail);
    }
    if let Some(prefix) = store.prefix.text().filter(|prefix| prefix.split('/').any(|part| part == "..")) {
        report.invalid(PREFIX, prefix, "a path in a store has no \"..\"; remove it");
    }
    if store.kind().is_some_and(|kind| kind != StoreType::Local) && store.container.is_absent() {
        report.required("spec.backup.store.container", "write the bucket of the backups");
    }
}
