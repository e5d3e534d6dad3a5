//! What a change does to the backups: where they go, and which are kept.

use serde_json::Value;

use super::{Cluster, Edit, Effect, Effects};
use crate::etcd::checks::Duration;
use crate::etcd::{Spec, Store, StoreType};

pub(super) const STORE: &str = "spec.backup.store";
pub(super) const POLICY: &str = "spec.backup.garbageCollectionPolicy";
pub(super) const PERIOD: &str = "spec.backup.garbageCollectionPeriod";
pub(super) const LIMIT: &str = "spec.backup.maxBackupsLimitBasedGC";
pub(super) const RETENTION: &str = "spec.backup.deltaSnapshotRetentionPeriod";
/// For how long the controller's members keep the WAL by default.
pub(super) const DEFAULT_RETENTION: &str = "48h";
const VERIFICATION: &str = "spec.backup.verificationSchedule";

/// What becomes of the backups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Backups {
    /// They go on at the same place, or begin, or there are none.
    #[default]
    AsBefore,
    Stop,
    /// They go to another place, because these fields of the store differ.
    Move(Vec<&'static str>),
}

/// A store to which backups are taken.
type Used<'a> = (StoreType, &'a Store<'a>);

pub(super) fn store<'a>(spec: &'a Spec<'a>, cluster: &Cluster<'_>) -> Option<Used<'a>> {
    let store = spec.backup.get()?.store.get()?;
    let kind = StoreType::of(store.provider.text()?)
        .filter(|kind| !cluster.has_controller || kind.is_supported())?;
    Some((kind, store))
}

pub(super) fn find(edit: &Edit<'_>, cluster: &Cluster<'_>, effects: &mut Effects) {
    let [old, new] = edit.specs.map(|spec| store(spec, cluster));
    if old.map(arguments) != new.map(arguments) {
        effects.add_restart(STORE);
    }
    let Some(old) = old else { return };
    let Some(new) = new else { return effects.backups = Backups::Stop };
    let parts =
        place(old).into_iter().zip(place(new)).filter(|(old, new)| old != new).map(|((name, _), _)| name);
    let moved: Vec<&str> = (old.0 != new.0).then_some("provider").into_iter().chain(parts).collect();
    if !moved.is_empty() {
        effects.backups = Backups::Move(moved);
    } else if edit.touches("spec.backup") {
        find_deletions(edit, cluster, effects);
    }
    let is_verified =
        |(kind, _): Used<'_>, spec: &Spec<'_>| kind != StoreType::Local && !spec.at(VERIFICATION).is_null();
    if cluster.has_controller && is_verified(old, edit.specs[0]) && !is_verified(new, edit.specs[1]) {
        effects.add(
            Effect::ProtectionLowered,
            VERIFICATION,
            "backups aren't verified any more: damage shows only in a restore",
        );
    }
}

/// Returns the fields that say where in a type of store the backups are.
fn place((kind, store): Used<'_>) -> [(&'static str, &str); 3] {
    let endpoint = store.endpoint_override.text().filter(|_| kind != StoreType::Local);
    [
        ("endpointOverride", endpoint.unwrap_or_default().trim_end_matches('/')),
        ("container", store.container.text().unwrap_or_default()),
        ("prefix", store.prefix.text().unwrap_or_default().trim_matches('/')),
    ]
}

/// Returns the settings of the store that the backup container gets.
fn arguments((kind, store): Used<'_>) -> (StoreType, [Option<&str>; 4]) {
    let prefix = store.prefix.text().unwrap_or_default();
    let prefix = if kind == StoreType::Local { prefix.trim_matches('/') } else { prefix };
    let secret = store.secret_ref.get().and_then(|secret| secret.name.text());
    (kind, [store.container.text(), Some(prefix), store.endpoint_override.text(), secret])
}

/// Whether a `garbageCollectionPeriod` switches all deletions off.
pub(super) fn keeps_all(period: &Value) -> bool {
    period.as_str().and_then(Duration::read).is_some_and(Duration::is_zero)
}

fn find_deletions(edit: &Edit<'_>, cluster: &Cluster<'_>, effects: &mut Effects) {
    let mut add =
        |field, what: &str| effects.add(Effect::BackupsDeleted, field, format!("{what} ({field} changed)"));
    match edit.values(PERIOD).each_ref().map(keeps_all) {
        [_, true] => return,
        [true, false] => return add(PERIOD, "all backups beyond the retention are deleted"),
        [false, false] => {}
    }
    let [old_policy, new_policy] = edit.values(POLICY);
    if old_policy != new_policy {
        add(POLICY, "the full snapshots that the new policy doesn't keep are deleted");
    } else if let Some([Some(old), Some(new)]) = edit.change(LIMIT, Value::as_i64)
        && new < old
        && new_policy == "LimitBased"
    {
        add(LIMIT, &format!("full snapshots are deleted: the limit falls from {old} to {new}"));
    }
    let default = if cluster.has_controller { DEFAULT_RETENTION } else { "0s" };
    let retention = edit.change(RETENTION, |period| Duration::read(period.as_str().unwrap_or(default)));
    if matches!(retention, Some([Some(old), Some(new)]) if new < old) {
        add(
            RETENTION,
            "older changes are deleted from the backups: point-in-time recovery reaches less far back",
        );
    }
}
