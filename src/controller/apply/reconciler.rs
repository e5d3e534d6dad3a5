//! Runs reconciliations against the API server, and keeps the state that outlasts a reconciliation.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use kube::Client;
use kube::core::DynamicObject;
use kube::runtime::controller::Action;
use serde_json::Value;

use super::cache::{Name, name_of};
use super::client::{CollectError, Namespaced};
use super::collect::Collector;
use super::health::Health;
use super::locks::{LockScope, Locks, ScopeLock, lock_scope};
use super::lookups::POLL_INTERVAL;
use super::recorder::EventRecorder;
use super::upgrades::Turns;
use super::watches::Watches;
use crate::base::kubernetes::{Backoff, CallError};
use crate::controller::change::upgrade::UpgradeState;
use crate::controller::decide::{Reconciled, decide};
use crate::controller::etcd::{Etcd, Unreadable};
use crate::controller::kind::Resource;
use crate::controller::observe::Inputs;
use crate::controller::observe::quota::Trial;
use crate::controller::plan::Write;
use crate::controller::reconcile::{Again, Environment, Memory, ReadFrom, WriteError, reconcile};
use crate::controller::render::Installation;
use crate::controller::status::EtcdEvent;
use crate::controller::sync_error::{SyncError, SyncErrorCode};
use crate::controller::typed::Unparsable;
use crate::etcd::OwnedStatus;

/// Longest wait after repeated failures.
const BACKOFF_MAX: Duration = Duration::from_mins(1);
/// How often an Etcd checks whether the other objects of its namespace are listed.
const UNLISTED_REQUEUE_DELAY: Duration = Duration::from_secs(1);

/// Why an Etcd could not be reconciled.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReconcileError {
    /// A request failed.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The Etcd can't be read.
    #[error(transparent)]
    Unreadable(#[from] Unreadable),
    /// Another object of the Etcd can't be read.
    #[error(transparent)]
    Unparsable(#[from] Unparsable),
    /// Writes failed in the same way as before.
    #[error("{0}")]
    Writes(String),
    /// The API server dropped a field of the status that the CRD must have.
    #[error(
        "status.bootstrapAttempt was not kept, without which no cluster can be formed: install the \
         CRD of this version (etcd-warden crd)"
    )]
    OldDefinition,
}

/// Reconciles Etcds while this replica leads.
pub(super) struct Reconciler {
    pub(super) client: Client,
    installation: Installation,
    pub(super) recorder: EventRecorder,
    pub(super) health: Arc<Health>,
    pub(super) watches: Watches,
    /// By namespace and name of the Etcd.
    memory: Mutex<HashMap<Name, (Backoff, Memory)>>,
    /// Held while a voter is taken away, for a while or for good.
    locks: Locks,
    /// Limits how many Etcds restart their members for an upgrade of etcd-warden at a time.
    upgrades: Turns,
}

impl Reconciler {
    pub(super) fn new(
        client: Client,
        installation: Installation,
        recorder: EventRecorder,
        health: Arc<Health>,
        watches: Watches,
    ) -> Self {
        Self {
            client,
            installation,
            recorder,
            health,
            watches,
            memory: Mutex::default(),
            locks: Locks::default(),
            upgrades: Turns::default(),
        }
    }

    /// Reconciles one Etcd.
    pub(super) async fn reconcile(&self, named: &DynamicObject) -> Result<Action, ReconcileError> {
        self.watches.wait_until_ready().await;
        let name = name_of(named);
        let (namespace, _) = &name;
        if !self.watches.is_namespace_cached(namespace) {
            return Ok(Action::requeue(UNLISTED_REQUEUE_DELAY));
        }

        // A settled Etcd *rests*: it isn't reconciled while its members only renew their reports.
        let began = Timestamp::now();
        if let Some(remaining) = self.watches.rests.begin_unless_resting(&name, began) {
            return Ok(Action::requeue(remaining));
        }

        let mut memory = self.with_memory(&name, |_, memory| memory.clone());
        let mut session = EtcdReconciler::new(self, &name);
        let again = Box::pin(reconcile(&mut session, &mut memory)).await;
        let lookups = &self.watches.lookups;

        // If the Etcd was deleted meanwhile, drop the lookups that this reconciliation has added.
        if !self.watches.etcds.contains(&name) {
            lookups.forget(&name);
        }

        let again = again?;
        lookups.release_unused(&name);
        self.with_memory(&name, |_, stored| *stored = memory);
        match again {
            Again::WithBackoff(why) => Err(ReconcileError::Writes(why)),
            Again::After(delay) if !session.has_removed_finalizer => {
                self.health.metrics.reconciles.inc();
                // An immediate requeue can follow a new write error, so it keeps the backoff.
                let is_immediate = delay.is_zero();
                if !is_immediate {
                    self.with_memory(&name, |backoff, _| backoff.succeeded());
                }

                let delay = if lookups.must_poll(&name) {
                    // No watch reports changes of the Etcd's Secrets, so the Etcd can't rest.
                    delay.min(POLL_INTERVAL)
                } else if !is_immediate && let Some(rest_duration) = session.rest {
                    let rests_until = began.checked_add(rest_duration).unwrap_or(began);
                    self.watches.rests.rest(&name, rests_until);
                    delay.min(rest_duration)
                } else {
                    delay
                };
                Ok(Action::requeue(delay))
            }
            Again::After(_) | Again::Never => {
                self.forget(&name);
                Ok(Action::await_change())
            }
        }
    }

    /// Logs an error, and says when the Etcd is tried again.
    pub(super) fn error_policy(&self, object: &DynamicObject, error: &ReconcileError) -> Action {
        let (namespace, name) = name_of(object);
        let (wait, failures) =
            self.with_memory(&name_of(object), |backoff, _| (backoff.failed(), backoff.failures()));

        // Somebody else has written the object first, and the watch brings their change.
        if matches!(error, ReconcileError::Call(error) if error.is_conflict()) {
            return Action::requeue(wait);
        }

        self.health.metrics.failures.inc();
        if failures == 1 {
            tracing::warn!(%namespace, %name, %error, "failed to reconcile Etcd, will retry");
        } else {
            tracing::debug!(%namespace, %name, %error, failures, "failed to reconcile Etcd again");
        }
        Action::requeue(wait)
    }

    /// Counts the Etcds in each phase, until the future is dropped.
    pub(super) async fn keep_phase_metrics(&self) {
        self.health.metrics.phases.keep(&self.watches.etcds, &self.watches.pods).await;
    }

    /// Forgets an Etcd that is gone.
    fn forget(&self, name: &Name) {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner).remove(name);
        self.watches.last_reports.forget(name);
        self.watches.related.record(name, &BTreeSet::new());
    }

    fn with_memory<T>(
        &self,
        name: &Name,
        access: impl FnOnce(&mut Backoff, &mut Memory) -> T,
    ) -> T {
        let mut all = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        let new = || (Backoff::new(Duration::from_secs(1), BACKOFF_MAX), Memory::default());
        let (backoff, memory) = all.entry(name.clone()).or_insert_with(new);
        access(backoff, memory)
    }
}

/// The reconciliation of one Etcd.
pub(super) struct EtcdReconciler<'a> {
    reconciler: &'a Reconciler,
    api: Namespaced<'a>,
    name: &'a Name,
    /// What `lock` has to lock: every key of the Etcd's cluster in the inputs decided on so far.
    scope: LockScope,
    /// Whether the finalizer was removed, after which no reconciliation may follow.
    has_removed_finalizer: bool,
    /// How long the Etcd may rest, from [`Reconciled::rest`] of the last decision.
    rest: Option<Duration>,
}

impl<'a> EtcdReconciler<'a> {
    pub(super) fn new(reconciler: &'a Reconciler, name: &'a Name) -> Self {
        let (namespace, _) = name;
        let api = Namespaced { client: &reconciler.client, namespace };
        Self {
            reconciler,
            api,
            name,
            scope: LockScope::new(),
            has_removed_finalizer: false,
            rest: None,
        }
    }
}

impl Environment for EtcdReconciler<'_> {
    type Error = ReconcileError;
    type Lock = ScopeLock;

    async fn read(&mut self, from: ReadFrom) -> Result<Option<Inputs>, ReconcileError> {
        let is_fresh = from == ReadFrom::ApiServer;
        let Reconciler { watches, installation, .. } = self.reconciler;
        let (namespace, name) = self.name;
        let found = if is_fresh {
            self.api.get(Resource::Etcd, name).await?
        } else {
            watches.etcds.get(namespace, name)
        };

        let Some(object) = found else { return Ok(None) };
        let etcd = match Etcd::read(&object) {
            Ok(etcd) => etcd,
            Err(error) => {
                return Err(
                    Box::pin(self.reconciler.report_unreadable(&object, error.into())).await
                );
            }
        };

        let collector = Collector { api: self.api, watches, etcd: self.name, is_fresh };
        match Box::pin(collector.collect(etcd, installation)).await {
            Ok(inputs) => Ok(Some(inputs)),
            Err(CollectError::Call(error)) => Err(error.into()),
            Err(CollectError::Unparsable(error)) => {
                Err(Box::pin(self.reconciler.report_unreadable(&object, error.into())).await)
            }
        }
    }

    fn decide(&mut self, mut inputs: Inputs) -> Reconciled {
        let Reconciler { upgrades, watches, installation, .. } = self.reconciler;
        let is_queued = UpgradeState::from_upgrade(inputs.etcd.status.upgrade.as_ref())
            == Some(UpgradeState::Waiting);
        if is_queued && let Some(most) = installation.concurrent_upgrades {
            let blocker = upgrades.take(&watches.etcds, self.name.clone(), most).err();
            inputs.upgrade_waits = blocker.map(|blocker| blocker.to_string());
        }

        self.scope.extend(lock_scope(&inputs));
        let outcome = decide(inputs);
        self.rest = outcome.rest;
        let has_no_use_for_turn = matches!(
            UpgradeState::from_upgrade(outcome.status.upgrade.as_ref()),
            None | Some(UpgradeState::Waiting)
        );
        if has_no_use_for_turn {
            upgrades.give_back(self.name);
        }
        outcome
    }

    async fn try_pod(&mut self, pod: &Value) -> Trial {
        self.api.try_pod(pod).await
    }

    async fn lock(&mut self) -> ScopeLock {
        self.reconciler.locks.lock(self.scope.clone()).await
    }

    fn covers(&self, lock: &ScopeLock) -> bool {
        self.scope.is_subset(&lock.scope)
    }

    async fn write_status(
        &mut self,
        etcd: &Etcd,
        status: &OwnedStatus,
    ) -> Result<Option<SyncError>, ReconcileError> {
        self.reconciler.health.metrics.writes.inc();
        let stored = Etcd::read(&self.api.write_status(etcd, status).await?)?.status;
        // The API server silently drops the fields that an older CRD lacks.
        if stored.bootstrap_attempt != status.bootstrap_attempt {
            return Err(ReconcileError::OldDefinition);
        }
        if stored.operations.len() == status.operations.len() {
            return Ok(None);
        }

        let message = "status.operations was not kept, without which no operation begins: install \
                       the CRD of this version (etcd-warden crd)";
        Ok(Some(SyncError::new(SyncErrorCode::CreateOpsTask, message)))
    }

    async fn publish(&mut self, etcd: &Etcd, events: &[EtcdEvent]) {
        self.reconciler.recorder.publish(etcd, events).await;
    }

    async fn write(&mut self, etcd: &Etcd, write: &Write) -> Result<Option<Value>, WriteError> {
        self.reconciler.health.metrics.writes.inc();
        let answer = Box::pin(self.api.write(etcd, write)).await;
        if let Some(resource) = looked_up_resource(write) {
            self.reconciler.watches.lookups.expire(self.name, resource);
        }

        self.has_removed_finalizer |= answer.is_ok() && *write == Write::RemoveFinalizer;
        // `WriteError::Conflict` means that a retry with a newer version may succeed. That doesn't
        // hold for an apply, whose conflict means that another owner has the object.
        let is_apply = matches!(write, Write::Apply { .. } | Write::ApplyJob(..));
        answer.map_err(|error| {
            if error.is_conflict() && !is_apply {
                WriteError::Conflict(error.to_string())
            } else if error.is_final() || error.is_infeasible() {
                WriteError::Unsupported(error.to_string())
            } else {
                WriteError::Failed(error.to_string())
            }
        })
    }
}

/// Returns the resource whose cached lookups a write outdates. Expiring those lets the next
/// reconciliation see the write, even before a watch has delivered it.
const fn looked_up_resource(write: &Write) -> Option<Resource> {
    match write {
        Write::PutSecret(_) => Some(Resource::Secret),
        Write::ApplyCertificate(_) => Some(Resource::Certificate),
        Write::ApplyJob(..) | Write::DeleteJob(_) => Some(Resource::Job),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use kube::runtime::events::Reporter;
    use serde_json::json;

    use super::*;
    use crate::base::member::{ClusterRecord, Config};
    use crate::controller::apply::{Metrics, watches};
    use crate::controller::kind::Kind;
    use crate::controller::observe::{LiveObject, Pod, RelatedEtcd};
    use crate::controller::render::{self, Target};

    /// Returns a reconciler that must send no request.
    fn reconciler() -> Reconciler {
        let client = watches::unconnected_client();
        let recorder = EventRecorder::new(client.clone(), Reporter::from("test"));
        let health = Arc::new(Health::new(Metrics::default()));
        Reconciler::new(client, Installation::default(), recorder, health, watches::unconnected())
    }

    /// Returns an Etcd with one pod, which may have recorded a cluster and may join the member at a
    /// URL.
    fn inputs(name: &str, cluster: Option<&str>, joins: Option<&str>) -> Inputs {
        let source = joins.map(
            |url| json!({"members": [{"name": "s", "peerUrls": [url]}], "clientEndpoints": [url]}),
        );
        let further = json!([{
            "memberName": format!("{name}-0"),
            "urls": [format!("http://{name}.example:2380")]
        }]);
        let etcd = json!({
            "apiVersion": "v",
            "kind": "Etcd",
            "metadata": {"name": name, "namespace": "shop", "uid": name},
            "spec": {
                "replicas": 1,
                "etcd": {
                    "bootstrapWithExistingCluster": source,
                    "additionalAdvertisePeerURLs": further
                }
            },
        });

        let etcd = Etcd::read(&serde_json::from_value(etcd).unwrap()).unwrap();
        let map = |name: String, key: &str, text: &str| {
            let object = json!({"metadata": {"name": name}, "data": {key: text}});
            LiveObject::read(Kind::ConfigMap, object).unwrap()
        };
        let config = render::config(&etcd, &Target::from_etcd(&etcd)).unwrap().text();
        let mut objects = vec![map(Config::name(name), Config::KEY, &config)];
        objects.extend(cluster.map(|id| map(ClusterRecord::name(name), ClusterRecord::KEY, id)));

        let owner = json!({
            "apiVersion": "apps/v1",
            "kind": "StatefulSet",
            "name": name,
            "uid": "set",
            "controller": true
        });
        let pod = json!({
            "metadata": {
                "name": format!("{name}-0"),
                "uid": "u",
                "resourceVersion": "1",
                "ownerReferences": [owner]
            }
        });
        Inputs {
            pods: vec![Pod::read(crate::controller::sample::to_whole(&pod), &etcd, "set").unwrap()],
            etcd,
            objects,
            ..Inputs::default()
        }
    }

    /// Whether the second Etcd waits while the first one holds the lock.
    fn waits(first: Inputs, second: Inputs) -> bool {
        let reconciler = reconciler();
        let first_name = first.etcd.key();
        let second_name = second.etcd.key();
        let mut one = EtcdReconciler::new(&reconciler, &first_name);
        let mut two = EtcdReconciler::new(&reconciler, &second_name);
        one.decide(first);
        two.decide(second);

        let held = one.lock().now_or_never().unwrap();
        let mut wanted = Box::pin(two.lock());
        let waits = wanted.as_mut().now_or_never().is_none();
        drop(held);

        assert!(!waits || wanted.now_or_never().is_some(), "the lock stays held");
        waits
    }

    #[test]
    fn another_cluster_does_not_wait_for_the_lock() {
        assert!(!waits(inputs("one", Some("7"), None), inputs("two", Some("8"), None)));
        let joining = |name, url| inputs(name, None, Some(url));
        assert!(!waits(joining("one", "http://a:2380"), joining("two", "http://b:2380")));
    }

    #[test]
    fn etcds_of_one_cluster_exclude_each_other() {
        let one = || inputs("one", Some("7"), Some("http://src:2380"));
        let related = vec![RelatedEtcd { etcd: "shop/one".to_owned(), ..RelatedEtcd::default() }];
        let cases = vec![
            ("same id", inputs("two", Some("7"), None)),
            ("same source", inputs("two", None, Some("http://SRC.:2380"))),
            (
                "begins to join",
                inputs("two", None, Some("http://one-0.one-peer.shop.svc.cluster.local:2380")),
            ),
            ("by a further URL", inputs("two", None, Some("http://one.example:2380"))),
            ("related", Inputs { related_etcds: related, ..inputs("two", None, None) }),
        ];

        for (case, two) in cases {
            assert!(waits(one(), two.clone()), "{case}");
            assert!(waits(two, one()), "{case}");
        }
    }

    #[test]
    fn lock_does_not_cover_a_cluster_that_only_the_fresh_read_shows() {
        let (reconciler, name) = (reconciler(), ("shop".to_owned(), "one".to_owned()));
        let mut session = EtcdReconciler::new(&reconciler, &name);
        session.decide(inputs("one", None, None));
        let lock = session.lock().now_or_never().unwrap();
        assert!(session.covers(&lock));

        session.decide(inputs("one", Some("7"), None));
        assert!(!session.covers(&lock));
    }
}
