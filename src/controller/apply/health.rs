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
    /// The error of each failing watch, by resource and scope.
    errors: Mutex<BTreeMap<(&'static str, WatchScope), String>>,
}

impl Health {
    /// Counts into `metrics`.
    pub(crate) fn new(metrics: Metrics) -> Self {
        Self { metrics, errors: Mutex::default() }
    }

    /// Returns why a watch that the controller needs fails. Returns `None` while all such watches
    /// work, or another replica leads.
    pub(crate) fn error(&self) -> Option<String> {
        // Ignore the cluster-wide watch of `EtcdOpsTasks`: clusters run without them, and their CRD
        // may be missing. A watch in one namespace does count, since a controller with
        // `--namespaces` needs all its permissions there.
        let errors = self.errors();
        let errors = errors.iter().filter(|(watch, _)| **watch != (TASKS, WatchScope::All));
        let mut errors: Vec<String> = errors.map(|(_, error)| error.clone()).collect();

        // All watches of a namespace without permissions have the same error.
        errors.sort();
        errors.dedup();
        (!errors.is_empty()).then(|| errors.join("; "))
    }

    pub(super) fn clear_error(&self, resource: &'static str, scope: &WatchScope) {
        self.errors().remove(&(resource, scope.clone()));
    }

    pub(super) fn record_error(&self, resource: &'static str, scope: &WatchScope, error: &str) {
        let mut errors = self.errors();
        let is_known = errors.values().any(|known| known == error);
        errors.insert((resource, scope.clone()), error.to_owned());
        if is_known {
            tracing::debug!(fault = error, "the controller can't watch");
        } else {
            tracing::warn!(fault = error, "the controller can't watch");
        }
    }

    /// Resets what this replica reports as the leader.
    pub(super) fn reset(&self) {
        self.errors().clear();
        self.metrics.phases.forget();
    }

    fn errors(&self) -> MutexGuard<'_, BTreeMap<(&'static str, WatchScope), String>> {
        self.errors.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
