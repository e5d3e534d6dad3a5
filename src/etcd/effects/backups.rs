//! What a change does to the backups: where backups go, and which backups are kept.
//!
//! A pair from `Edit` is `[old, new]`.

use super::edit::{ClusterFacts, Edit};
use super::result::{BackupEffect, Effects};
use crate::base::text::phrase::{phrase, plain};
use crate::etcd::checks::Duration;
use crate::etcd::desired::Desired;
use crate::etcd::json::declaration::Effect;
use crate::etcd::{Operator, OwnedStore, StoreType};

/// A store to which backups are taken.
type UsedStore<'a> = (StoreType, &'a OwnedStore);

pub(super) fn find(edit: &Edit<'_>, cluster: &ClusterFacts<'_>, effects: &mut Effects) {
    let [old, new] = edit.both(|desired| desired.store(cluster.operator));
    if old.map(backup_container_arguments) != new.map(backup_container_arguments) {
        effects.add_restart("spec.backup.store");
    }

    // Without an old store, there are no backups that the edit could stop, move or delete.
    let Some(old) = old else { return };
    let Some(new) = new else {
        effects.backups = BackupEffect::Stop;
        return;
    };

    let moved = moved_fields(old, new);
    if moved.is_empty() {
        find_deletions(edit, cluster.operator, effects);
    } else {
        effects.backups = BackupEffect::Move(moved);
    }

    if cluster.operator == Operator::Warden && edit.both(is_verified) == [true, false] {
        let sentence = "backups aren't verified any more: damage shows only in a restore";
        effects.add(Effect::ProtectionLowered, "spec.backup.verificationSchedule", sentence);
    }
}

/// Whether a job of etcd-warden's controller verifies the backups. No job does for a local store.
fn is_verified(desired: Desired<'_>) -> bool {
    desired.spec.backup.verification_schedule.is_some()
        && desired.store(Operator::Warden).is_some_and(|(kind, _)| kind != StoreType::Local)
}

/// Returns the names of the store's fields whose change moves the backups.
fn moved_fields(old: UsedStore<'_>, new: UsedStore<'_>) -> Vec<&'static str> {
    let (old_kind, _) = old;
    let (new_kind, _) = new;

    let mut moved = Vec::new();
    if old_kind != new_kind {
        moved.push("provider");
    }
    for ((name, old), (_, new)) in place_fields(old).into_iter().zip(place_fields(new)) {
        if old != new {
            moved.push(name);
        }
    }
    moved
}

/// Returns the name and the value of each field that locates the backups at their provider. Slashes
/// that make no difference are trimmed. A local store has no endpoint.
fn place_fields((kind, store): UsedStore<'_>) -> [(&'static str, &str); 3] {
    let endpoint = if kind == StoreType::Local { None } else { store.endpoint_override.as_deref() };
    [
        ("endpointOverride", endpoint.unwrap_or_default().trim_end_matches('/')),
        ("container", store.container.as_deref().unwrap_or_default()),
        ("prefix", store.prefix.trim_matches('/')),
    ]
}

/// Returns the store's settings as the pods' backup container gets them, only for a comparison: if
/// they differ, the pods restart.
fn backup_container_arguments((kind, store): UsedStore<'_>) -> (StoreType, [Option<&str>; 4]) {
    let prefix =
        if kind == StoreType::Local { store.prefix.trim_matches('/') } else { &store.prefix };
    let secret = store.secret_ref.as_ref().map(|secret| secret.name.as_str());
    (kind, [store.container.as_deref(), Some(prefix), store.endpoint_override.as_deref(), secret])
}

fn add_deletion(effects: &mut Effects, field: &'static str, what: &str) {
    effects.add(Effect::BackupsDeleted, field, phrase!("{} ({} changed)", plain(what), field));
}

/// Finds the changes of the retention that delete existing backups.
fn find_deletions(edit: &Edit<'_>, operator: Operator, effects: &mut Effects) {
    let [kept_all, keeps_all] = edit.both(Desired::keeps_all_backups);
    if keeps_all {
        return;
    }
    if kept_all {
        return add_deletion(
            effects,
            "spec.backup.garbageCollectionPeriod",
            "all backups beyond the retention are deleted",
        );
    }

    if edit.changes(|desired| &desired.spec.backup.garbage_collection_policy) {
        add_deletion(
            effects,
            "spec.backup.garbageCollectionPolicy",
            "the full snapshots that the new policy doesn't keep are deleted",
        );
    } else if let [Some(old), Some(new)] = edit.both(Desired::snapshot_limit)
        && new < old
    {
        let what = format!("full snapshots are deleted: the limit falls from {old} to {new}");
        add_deletion(effects, "spec.backup.maxBackupsLimitBasedGC", &what);
    }

    let retention =
        edit.change(|desired| desired.wal_retention(operator)).map(|both| both.map(Duration::read));
    if matches!(retention, Some([Some(old), Some(new)]) if new < old) {
        add_deletion(
            effects,
            "spec.backup.deltaSnapshotRetentionPeriod",
            "older changes are deleted from the backups: point-in-time recovery reaches less far \
             back",
        );
    }
}
