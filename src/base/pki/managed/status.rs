//! Collects the current errors of the tasks that manage the webhook's certificates, for the log,
//! readiness and metrics.

use std::sync::{Mutex, MutexGuard, PoisonError};

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::signers::Signers;
use crate::base::util::ready_state::ReadyState;

/// Metrics about certificates.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    pub(super) ca_not_after: Gauge,
    pub(super) leaves: Counter,
    pub(super) rotations: Counter,
    pub(super) repairs: Counter,
    pub(super) errors: Counter,
}

impl Metrics {
    /// Registers the metrics.
    pub fn register(&self, registry: &mut Registry) {
        registry.register(
            "etcd_warden_ca_not_after_seconds",
            "When the CA of the serving certificate expires, in seconds since 1970",
            self.ca_not_after.clone(),
        );
        registry.register(
            "etcd_warden_leaves",
            "Serving certificates that this replica has created",
            self.leaves.clone(),
        );
        registry.register(
            "etcd_warden_ca_rotations",
            "Rotations of the CA by this replica",
            self.rotations.clone(),
        );
        registry.register(
            "etcd_warden_ca_bundle_repairs",
            "Repairs of a caBundle that another client had overwritten",
            self.repairs.clone(),
        );

        registry.register(
            "etcd_warden_ca_errors",
            "Failed attempts to renew the certificate, the CA or caBundle",
            self.errors.clone(),
        );
    }
}

/// The task that reports an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CaTask {
    /// Every replica's renewal of its leaf certificate.
    Leaf,
    /// The leader's upkeep of the CA and the CA bundles.
    Keeper,
    /// The leader's watch of the webhook configurations.
    Watch,
}

/// What the tasks of a replica share: the current errors, the metrics, and the CAs in use.
#[derive(Debug, Default)]
pub struct Status {
    pub(super) metrics: Metrics,
    health: Mutex<CaHealth>,
    signers: Mutex<Signers>,
}

#[derive(Debug, Default)]
struct CaHealth {
    /// Whether the configurations have been seen to trust this replica's leaf certificate.
    trusted: bool,
    errors: Vec<(CaTask, String)>,
}

impl Status {
    /// Creates a status without known errors. This replica isn't trusted yet.
    pub fn new(metrics: Metrics) -> Self {
        Self { metrics, ..Self::default() }
    }

    /// Returns whether the certificates work. A replica isn't ready until API servers trust it.
    pub fn state(&self) -> ReadyState {
        let health = self.lock();
        let errors: Vec<&str> = health.errors.iter().map(|(_, error)| error.as_str()).collect();
        match (health.trusted, errors.join("; ")) {
            (true, errors) if errors.is_empty() => ReadyState::Good,
            (true, errors) => ReadyState::Degraded(errors.into()),
            (false, errors) if errors.is_empty() => {
                ReadyState::NotReady("waiting for the first certificate".into())
            }
            (false, errors) => ReadyState::NotReady(errors.into()),
        }
    }

    /// Marks this replica as ready: the configurations trust the replica, or there are no
    /// configurations.
    pub(super) fn mark_trusted(&self) {
        self.lock().trusted = true;
    }

    /// Sets or clears the error of a task. Counts every error, but logs only a change.
    pub(super) fn set_error(&self, task: CaTask, error: Option<String>) {
        let mut health = self.lock();
        let position = health.errors.iter().position(|(reporter, _)| *reporter == task);
        let previous = position.map(|index| health.errors.remove(index)).map(|(_, error)| error);

        if let Some(error) = &error {
            self.metrics.errors.inc();
            if previous.as_ref() != Some(error) {
                tracing::warn!(part = ?task, fault = %error, "certificates need attention");
            }
        } else if previous.is_some() {
            tracing::info!(part = ?task, "certificates are valid again");
        }

        health.errors.extend(error.map(|error| (task, error)));
    }

    pub(super) fn signers(&self) -> MutexGuard<'_, Signers> {
        self.signers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    // A poisoned lock is safe to use: no code that can panic runs while the lock is held.
    fn lock(&self) -> MutexGuard<'_, CaHealth> {
        self.health.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_waits_until_trusted_then_degrades() {
        let status = Status::default();
        assert!(matches!(status.state(), ReadyState::NotReady(_)));
        status.set_error(CaTask::Leaf, Some("no CA".to_owned()));
        assert_eq!(status.state(), ReadyState::NotReady("no CA".into()));

        status.set_error(CaTask::Leaf, None);
        status.mark_trusted();
        assert_eq!(status.state(), ReadyState::Good);

        status.set_error(CaTask::Keeper, Some("no permission".to_owned()));
        status.set_error(CaTask::Keeper, Some("no answer".to_owned()));
        assert_eq!(status.state(), ReadyState::Degraded("no answer".into()));
        assert_eq!(status.metrics.errors.get(), 3);
    }
}
