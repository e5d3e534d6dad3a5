//! The controller at work: it watches, decides, and applies the decisions.
//!
//! | file | what is in it |
//! |---|---|
//! | `reconciler` | the environment of a reconciliation |
//! | `preview` | the same on objects from files |
//! | `watches`, `cache`, `index` | what is watched, and which Etcd it belongs to |
//! | `watcher`, `tolerant`, `feed` | one watch, and how it fills a cache |
//! | `lookups` | objects that are read by name, and remembered until they change |
//! | `locks` | which clusters are losing a voter right now |
//! | `upgrades` | which Etcds have their turn after an upgrade of etcd-warden |
//! | `collect`, `related_etcds` | the inputs, from the watches or by a fresh read |
//! | `requests`, `client` | writes, as requests |
//! | `trial`, `dry_run` | the dry run of a pod, and that of an operation |
//! | `secrets` | Secrets |
//! | `takeover` | the inputs of a takeover |
//! | `ops_tasks` | the status and the expiry of `EtcdOpsTasks` |
//! | `recorder` | events, of which the API server counts repeats |
//! | `unreadable` | reports a spec that can't be parsed in the object's own status |
//! | `health`, `phase_metrics`, `etcd_metrics` | what the controller reports of itself, of all Etcds, and of each |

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

use super::render::{Installation, MANAGER, Settings};
use reconciler::Reconciler;
use recorder::EventRecorder;

pub use client::etcds;
pub(crate) use dry_run::find_refusal;
pub use health::{Health, Metrics};
pub(crate) use preview::preview;
pub(crate) use takeover::preview_takeover;

/// Number of Etcds that are reconciled at the same time.
const CONCURRENCY: u16 = 8;

/// How long changes are collected before an Etcd is reconciled.
const DEBOUNCE: Duration = Duration::from_millis(200);

/// The controller. It works only while it is run.
#[derive(Clone)]
pub struct Controller {
    client: Client,
    installation: Installation,
    recorder: EventRecorder,
    health: Arc<Health>,
}

impl Controller {
    /// Creates a controller. `identity` names this replica in events.
    pub fn new(client: Client, settings: Settings, identity: String, health: Arc<Health>) -> Self {
        let reporter = Reporter { controller: MANAGER.to_owned(), instance: Some(identity) };
        Self {
            recorder: EventRecorder::new(client.clone(), reporter),
            client,
            installation: Installation { settings, ..Installation::default() },
            health,
        }
    }

    /// Sets the administrator's further settings.
    pub(crate) fn with_installation(self, installation: Installation) -> Self {
        Self { installation: Installation { settings: self.installation.settings, ..installation }, ..self }
    }

    /// Reconciles until `stop`, and abandons what is under way then: every write checks a UID or a version, or is the same
    /// whichever replica makes it.
    pub async fn run(self, stop: CancellationToken) {
        let Self { client, installation, recorder, health } = self;
        let (watches, changes) =
            watches::start(&client, &health, &installation.platform.allowances.namespaces);
        let store = watches.names.clone();
        let reconciler = Arc::new(Reconciler::new(client, installation, recorder, health, watches));
        let config = Config::default().debounce(DEBOUNCE).concurrency(CONCURRENCY);
        let reconcile = |etcd: Arc<DynamicObject>, reconciler: Arc<Reconciler>| {
            Box::pin(async move { Box::pin(reconciler.reconcile(&etcd)).await })
        };
        let work = applier(
            reconcile,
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
        reconciler.health.rest();
    }
}
