//! What the controller reports of itself: metrics, and whether the watches work.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;

use crate::controller::apply::phase_metrics::PhaseMetrics;
use crate::controller::ops_task::TASKS;
use crate::etcd::namespaces::WatchScope;

/// What the controller counts.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    pub(super) reconciles: Counter,
    pub(super) writes: Counter,
    pub(super) failures: Counter,
    pub(super) phases: PhaseMetrics,
}

impl Metrics {
    /// Registers the metrics.
    pub fn register(&self, registry: &mut Registry) {
        registry.register(
            "etcd_warden_reconciles",
            "Successful reconciliations of an Etcd",
            self.reconciles.clone(),
        );
        registry.register(
            "etcd_warden_reconcile_writes",
            "Write requests of the controller, including rejected ones",
            self.writes.clone(),
        );
        registry.register(
            "etcd_warden_reconcile_failures",
            "Failed reconciliations of an Etcd",
            self.failures.clone(),
        );
        self.phases.register(registry);
    }
}

/// Reports whether the controller works.
#[derive(Debug, Default)]
pub(crate) struct Health {
    pub(super) metrics: Metrics,
    /// Why a resource can't be watched in an extent.
    faults: Mutex<BTreeMap<(&'static str, WatchScope), String>>,
}

impl Health {
    /// Counts into `metrics`.
    pub(crate) fn new(metrics: Metrics) -> Self {
        Self { metrics, faults: Mutex::default() }
    }

    /// Returns why a watch that the controller needs fails. Returns `None` while all such watches
    /// work, or another replica leads.
    pub(crate) fn fault(&self) -> Option<String> {
        // Clusters run without requested snapshots. But a limited controller needs all its
        // permissions in a namespace.
        let faults = self.faults();
        let faults = faults.iter().filter(|(watch, _)| **watch != (TASKS, WatchScope::All));
        let mut faults: Vec<String> = faults.map(|(_, fault)| fault.clone()).collect();

        // All watches of a namespace without permissions have the same fault.
        faults.sort();
        faults.dedup();
        (!faults.is_empty()).then(|| faults.join("; "))
    }

    pub(super) fn clear_fault(&self, resource: &'static str, extent: &WatchScope) {
        self.faults().remove(&(resource, extent.clone()));
    }

    pub(super) fn record_fault(&self, resource: &'static str, extent: &WatchScope, fault: &str) {
        let mut faults = self.faults();
        let is_known = faults.values().any(|known| known == fault);
        faults.insert((resource, extent.clone()), fault.to_owned());
        if is_known {
            tracing::debug!(fault, "the controller can't watch");
        } else {
            tracing::warn!(fault, "the controller can't watch");
        }
    }

    /// Resets what this replica reports as the leader.
    pub(super) fn reset(&self) {
        self.faults().clear();
        self.metrics.phases.forget();
    }

    fn faults(&self) -> MutexGuard<'_, BTreeMap<(&'static str, WatchScope), String>> {
        self.faults.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
