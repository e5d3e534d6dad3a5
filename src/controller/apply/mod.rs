//! Runs the controller: watches the API server, decides, and applies the decisions.

mod cache;
mod client;
mod collect;
mod dry_run;
mod etcd_metrics;
mod feed;
mod health;
mod index;
mod locks;
mod lookups;
mod ops_tasks;
mod phase_metrics;
mod preview;
mod reconciler;
mod recorder;
mod related_etcds;
mod requests;
mod rests;
mod secrets;
mod takeover;
mod tolerant;
mod trial;
mod unreadable;
mod upgrades;
mod watcher;
mod watches;

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::ready;
use kube::Client;
use kube::core::DynamicObject;
use kube::runtime::controller::{Config, applier};
use kube::runtime::events::Reporter;
use tokio_util::sync::CancellationToken;

use super::render::{Installation, MANAGER};
use reconciler::Reconciler;
use recorder::EventRecorder;

pub(crate) use client::CollectError;
pub(crate) use client::etcds;
pub(crate) use dry_run::find_blocker;
pub(crate) use health::Health;
pub use health::Metrics;
pub(crate) use preview::preview;
pub(crate) use takeover::preview_takeover;

/// Number of Etcds that are reconciled at the same time.
const CONCURRENCY: u16 = 8;

/// How long changes are collected before an Etcd is reconciled.
const DEBOUNCE: Duration = Duration::from_millis(200);

/// The controller, which sends no request before [`Controller::run`].
#[derive(Clone)]
pub(crate) struct Controller {
    client: Client,
    installation: Installation,
    recorder: EventRecorder,
    health: Arc<Health>,
}

impl Controller {
    /// Creates a controller. `identity` names this replica in events.
    pub(crate) fn new(
        client: Client,
        installation: Installation,
        identity: String,
        health: Arc<Health>,
    ) -> Self {
        let reporter = Reporter { controller: MANAGER.to_owned(), instance: Some(identity) };
        Self {
            recorder: EventRecorder::new(client.clone(), reporter),
            client,
            installation,
            health,
        }
    }

    /// Reconciles until `stop`, and then drops the running reconciliations. A write that is still
    /// in flight can't harm the next leader: it checks a UID or a version, or is the same from any
    /// replica.
    pub(crate) async fn run(self, stop: CancellationToken) {
        let Self { client, installation, recorder, health } = self;
        let (watches, changes) =
            watches::start(&client, &health, &installation.platform.allowances.namespaces);

        let store = watches.names.clone();
        let reconciler = Arc::new(Reconciler::new(client, installation, recorder, health, watches));
        let config = Config::default().debounce(DEBOUNCE).concurrency(CONCURRENCY);

        let work = applier(
            |etcd: Arc<DynamicObject>, reconciler: Arc<Reconciler>| {
                Box::pin(async move { Box::pin(reconciler.reconcile(&etcd)).await })
            },
            |etcd, error, reconciler: Arc<Reconciler>| reconciler.error_policy(&etcd, error),
            Arc::clone(&reconciler),
            store,
            changes,
            config,
        );

        // `error_policy` has logged what failed.
        let work = work.for_each(|_| ready(()));
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = work => tracing::warn!("the controller's watches have ended"),
            () = reconciler.keep_phase_metrics() => {}
            () = reconciler.keep_ops_tasks() => {}
        }
        reconciler.health.reset();
    }
}
