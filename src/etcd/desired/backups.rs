//! Where a spec has its backups, and which backups are kept.

use super::Desired;
use crate::etcd::checks::Duration;
use crate::etcd::{Operator, OwnedStore, StoreType, druid};

/// For how long etcd-warden keeps the WAL by default.
pub(crate) const DEFAULT_WAL_RETENTION: &str = "48h";

impl<'a> Desired<'a> {
    /// Returns the store with its type, if the operator takes backups to that store.
    pub(crate) fn store(self, operator: Operator) -> Option<(StoreType, &'a OwnedStore)> {
        let store = self.spec.backup.store.as_ref()?;
        let kind = StoreType::of(store.provider.as_deref()?)?;
        (operator == Operator::Druid || kind.is_supported()).then_some((kind, store))
    }

    /// Returns for how long an operator keeps the WAL, or its delta snapshots.
    pub(crate) fn wal_retention(self, operator: Operator) -> &'a str {
        self.spec.backup.delta_snapshot_retention_period.as_deref().unwrap_or(match operator {
            Operator::Warden => DEFAULT_WAL_RETENTION,
            Operator::Druid => druid::defaults::DELTA_SNAPSHOT_RETENTION,
        })
    }

    /// Returns how many full snapshots are kept. `None` for the policy `Exponential`, which thins
    /// out older snapshots instead.
    pub(crate) fn snapshot_limit(self) -> Option<i32> {
        let backup = &self.spec.backup;
        (backup.garbage_collection_policy == "LimitBased")
            .then_some(backup.max_backups_limit_based_gc)
    }

    /// Whether no backup is ever deleted.
    pub(crate) fn keeps_all_backups(self) -> bool {
        let period = self.spec.backup.garbage_collection_period.as_deref();
        period.and_then(Duration::read).is_some_and(Duration::is_zero)
    }
}
