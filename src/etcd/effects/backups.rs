//! What a change does to the backups: where they go, and which are kept.

use super::edit::{Cluster, Edit};
use super::result::{Backups, Effects};
use crate::etcd::checks::Duration;
use crate::etcd::desired::Desired;
use crate::etcd::json::declaration::Effect;
use crate::etcd::{Operator, OwnedStore, StoreType};
use crate::text::phrase::{phrase, plain};

/// A store to which backups are taken.
type Used<'a> = (StoreType, &'a OwnedStore);

pub(super) fn find(edit: &Edit<'_>, cluster: &Cluster<'_>, effects: &mut Effects) {
    let [old, new] = edit.both(|desired| desired.store(cluster.operator));
    if old.map(arguments) != new.map(arguments) {
        effects.add_restart("spec.backup.store");
    }

    let Some(old) = old else { return };
    let Some(new) = new else { return effects.backups = Backups::Stop };
    let parts =
        place(old).into_iter().zip(place(new)).filter(|(old, new)| old != new).map(|((name, _), _)| name);

    let moved: Vec<&str> = (old.0 != new.0).then_some("provider").into_iter().chain(parts).collect();
    if moved.is_empty() {
        find_deletions(edit, cluster.operator, effects);
    } else {
        effects.backups = Backups::Move(moved);
    }

    let is_verified = |desired: Desired<'_>| {
        desired.spec.backup.verification_schedule.is_some()
            && desired.store(cluster.operator).is_some_and(|(kind, _)| kind != StoreType::Local)
    };

    if cluster.operator == Operator::Warden && edit.both(is_verified) == [true, false] {
        let sentence = "backups aren't verified any more: damage shows only in a restore";
        effects.add(Effect::ProtectionLowered, "spec.backup.verificationSchedule", sentence);
    }
}

/// Returns the fields that say where in a type of store the backups are.
fn place((kind, store): Used<'_>) -> [(&'static str, &str); 3] {
    let endpoint = store.endpoint_override.as_deref().filter(|_| kind != StoreType::Local);
    [
        ("endpointOverride", endpoint.unwrap_or_default().trim_end_matches('/')),
        ("container", store.container.as_deref().unwrap_or_default()),
        ("prefix", store.prefix.trim_matches('/')),
    ]
}

/// Returns the settings of the store that the backup container gets.
fn arguments((kind, store): Used<'_>) -> (StoreType, [Option<&str>; 4]) {
    let prefix = if kind == StoreType::Local { store.prefix.trim_matches('/') } else { &store.prefix };
    let secret = store.secret_ref.as_ref().map(|secret| secret.name.as_str());
    (kind, [store.container.as_deref(), Some(prefix), store.endpoint_override.as_deref(), secret])
}

fn find_deletions(edit: &Edit<'_>, operator: Operator, effects: &mut Effects) {
    let mut add = |field: &'static str, what: &str| {
        effects.add(Effect::BackupsDeleted, field, phrase!("{} ({} changed)", plain(what), field));
    };
    match edit.both(Desired::keeps_all_backups) {
        [_, true] => return,
        [true, false] => {
            return add(
                "spec.backup.garbageCollectionPeriod",
                "all backups beyond the retention are deleted",
            );
        }
        [false, false] => {}
    }

    if edit.changes(|desired| &desired.spec.backup.garbage_collection_policy) {
        add(
            "spec.backup.garbageCollectionPolicy",
            "the full snapshots that the new policy doesn't keep are deleted",
        );
    } else if let [Some(old), Some(new)] = edit.both(Desired::snapshot_limit)
        && new < old
    {
        let what = format!("full snapshots are deleted: the limit falls from {old} to {new}");
        add("spec.backup.maxBackupsLimitBasedGC", &what);
    }

    let retention =
        edit.change(|desired| desired.wal_retention(operator)).map(|both| both.map(Duration::read));
    if matches!(retention, Some([Some(old), Some(new)]) if new < old) {
        add(
            "spec.backup.deltaSnapshotRetentionPeriod",
            "older changes are deleted from the backups: point-in-time recovery reaches less far back",
        );
    }
}
