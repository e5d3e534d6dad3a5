//! Reconciles one Etcd: observes, decides, and applies the decision.

use std::collections::HashMap;
use std::mem::{replace, take};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use kube::Client;
use kube::core::DynamicObject;
use kube::runtime::controller::Action;
use tokio::sync::Mutex as AsyncMutex;

use super::cache::name_of;
use super::health::Health;
use super::recorder::EventRecorder;
use super::upgrades::Turns;
use super::watches::{WITH_HOST_PATH, Watches};
use crate::controller::decide::{Reconciliation, reconcile_for};
use crate::controller::etcd::{Etcd, Unreadable};
use crate::controller::kind::Kind;
use crate::controller::observe::upgrade::is_waiting;
use crate::controller::plan::Step;
use crate::controller::problem::{Problem, ProblemCode};
use crate::controller::render::{Destination, Installation, Settings};
use crate::controller::status::{AUTHENTICATION_READY, TLS_READY};
use crate::etcd::{BOOTSTRAPPED, OwnedCondition, SCALE_OPERATION_COMPLETE};
use crate::kubernetes::{Backoff, CallError};

/// How soon an Etcd is reconciled again after a write. The watch is mostly quicker.
const SOON: Duration = Duration::from_secs(5);

/// How soon an Etcd is reconciled again that waits, perhaps for members of another Etcd.
const WAITING: Duration = Duration::from_secs(15);

/// How soon a new Etcd is reconciled again that only waits for its pods, which are watched. Thousands may do so for long.
const STARTING: Duration = Duration::from_mins(5);

/// How soon an Etcd is reconciled again if nothing is to be done.
const IDLE: Duration = Duration::from_mins(10);

/// How soon an Etcd with Secrets is reconciled again, since they aren't watched.
const SECRETS: Duration = Duration::from_secs(45);

/// How soon an Etcd is reconciled again that waits for its upgrade. Thousands may do so.
const TURN: Duration = Duration::from_mins(1);

/// Longest wait after repeated failures.
const BACKOFF_MAX: Duration = Duration::from_mins(1);

/// Why an Etcd could not be reconciled.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReconcileError {
    /// A request failed.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The Etcd can't be read.
    #[error(transparent)]
    Unreadable(#[from] Unreadable),
    /// Steps failed in the same way as before.
    #[error("{0}")]
    Steps(String),
    /// The API server dropped a field of the status that the CRD must have.
    #[error(
        "status.bootstrapAttempt was not kept, without which no cluster can be formed: install the CRD of this version \
         (etcd-warden crd)"
    )]
    OldDefinition,
}

/// Reconciles Etcds while this replica leads.
pub(super) struct Reconciler {
    pub(super) client: Client,
    pub(super) settings: Settings,
    installation: Installation,
    pub(super) recorder: EventRecorder,
    pub(super) health: Arc<Health>,
    pub(super) watches: Watches,
    /// By namespace and name of the Etcd.
    memory: Mutex<HashMap<(String, String), Memory>>,
    /// Held while a voter is taken away, for a while or for good.
    disruption: AsyncMutex<()>,
    upgrades: Turns,
}

/// What is remembered of an Etcd between reconciliations.
struct Memory {
    backoff: Backoff,
    /// What failed when the last decision was applied.
    failures: Vec<Problem>,
    /// Why the job that verifies backups wasn't written then.
    verification_fault: Option<String>,
    /// Why a Secret wasn't written then.
    secrets_fault: Option<String>,
}

impl Default for Memory {
    fn default() -> Self {
        Self {
            backoff: Backoff::new(Duration::from_secs(1), BACKOFF_MAX),
            failures: Vec::new(),
            verification_fault: None,
            secrets_fault: None,
        }
    }
}

impl Reconciler {
    pub(super) fn new(
        client: Client,
        settings: Settings,
        installation: Installation,
        recorder: EventRecorder,
        health: Arc<Health>,
        watches: Watches,
    ) -> Self {
        let (memory, disruption, upgrades) = Default::default();
        Self { client, settings, installation, recorder, health, watches, memory, disruption, upgrades }
    }

    /// Reconciles one Etcd.
    pub(super) async fn reconcile(&self, named: &DynamicObject) -> Result<Action, ReconcileError> {
        self.watches.are_ready().await;
        self.ops_tasks_are_known().await;
        let (namespace, name) = name_of(named);
        let Some(object) = self.watches.etcds.get(&namespace, &name) else {
            return Ok(Action::await_change());
        };
        let mut etcd = match Etcd::read(&object) {
            Ok(etcd) => etcd,
            Err(error) => return Err(Box::pin(self.report_unreadable(&object, error)).await),
        };
        if let Some(action) = Box::pin(self.reconcile_takeover(&etcd)).await? {
            return Ok(action);
        }
        let failures = self.remember(&etcd.namespace, &etcd.name, |memory| memory.failures.clone());
        let failed_before = !failures.is_empty();
        let mut decided = self.decide(&etcd, &failures, false).await?;

        // One voter is taken away at a time, in all Etcds: the next reconciliation sees what became of it.
        let turn = if decided.is_disruptive() { Some(self.disruption.lock().await) } else { None };
        if decided.is_irreversible(&etcd.status) {
            let Some(now) = self.etcd_now(&etcd).await? else { return Ok(Action::await_change()) };
            etcd = now;
            decided = self.decide(&etcd, &failures, true).await?;
            // A disruption that the first decision didn't have waits for its turn, and so does the status that announces it.
            if turn.is_none() && decided.is_disruptive() {
                return Ok(Action::requeue(Duration::ZERO));
            }
        }

        // After a conflict, the next reconciliation sees what was written first.
        let unwritten = self.write_secrets(&etcd, &decided).await.err().filter(|error| !error.is_conflict());
        let secrets_fault = unwritten.map(|error| error.to_string());
        // No watch brings what was written.
        let has_new_secrets =
            secrets_fault.is_none() && !(decided.secrets.is_empty() && decided.certificates.is_empty());
        let failures = self.apply(&etcd, &decided).await?;
        let verification_fault = match &decided.verification {
            Some(write) => self.write_verification(&etcd, write).await.err().map(|error| error.to_string()),
            None => None,
        };
        // A volume that can't grow is no reason to hurry: a person has to change the spec or the storage class.
        let urgent = failures.iter().filter(|problem| !matches!(problem.code, ProblemCode::GrowVolume(_)));
        let messages: Vec<String> = urgent.map(|problem| problem.message.clone()).collect();
        let has_failures = !messages.is_empty();
        let is_news = self.remember(&etcd.namespace, &etcd.name, |memory| {
            let before = (take(&mut memory.failures), take(&mut memory.verification_fault));
            (memory.failures, memory.verification_fault) = (failures.clone(), verification_fault.clone());
            let is_new_fault = replace(&mut memory.secrets_fault, secrets_fault.clone()) != secrets_fault;
            before != (failures, verification_fault) || is_new_fault
        });
        if has_failures && !is_news {
            return Err(ReconcileError::Steps(messages.join("; ")));
        }
        if !has_failures {
            self.health.metrics.reconciles.inc();
            self.remember(&etcd.namespace, &etcd.name, |memory| memory.backoff.succeeded());
        }
        // A new failure, and the end of one, are written into the status at once.
        Ok(if is_news || has_new_secrets || failed_before != has_failures {
            Action::requeue(Duration::ZERO)
        } else {
            requeue(&etcd, &decided)
        })
    }

    /// Logs an error, and says when the Etcd is tried again.
    pub(super) fn error_policy(&self, object: &DynamicObject, error: &ReconcileError) -> Action {
        let (namespace, name) = name_of(object);
        let (wait, failures) =
            self.remember(&namespace, &name, |memory| (memory.backoff.failed(), memory.backoff.failures()));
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

    /// Counts the Etcds in each phase, until it is dropped.
    pub(super) async fn keep_phase_metrics(&self) {
        self.health.metrics.phases.keep(&self.watches.etcds).await;
    }

    /// Resets what this replica reports as the leader.
    pub(super) fn rest(&self) {
        self.health.rest();
    }

    /// Forgets an Etcd that is gone.
    pub(super) fn forget(&self, etcd: &Etcd) {
        let mut memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        memory.remove(&(etcd.namespace.clone(), etcd.name.clone()));
        self.watches.last_reports.forget(&etcd.namespace, &etcd.name);
        self.watches.related.note(etcd, &[]);
    }

    fn remember<T>(&self, namespace: &str, name: &str, with: impl FnOnce(&mut Memory) -> T) -> T {
        let mut memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        with(memory.entry((namespace.to_owned(), name.to_owned())).or_default())
    }

    /// Returns the administrator's settings, as they apply to an Etcd.
    pub(super) fn installation_for(&self, etcd: &Etcd) -> Installation {
        let is_local = matches!(Destination::of(etcd), Destination::Store(_, "file"));
        let sets = if is_local { self.watches.find(Kind::StatefulSet, &WITH_HOST_PATH) } else { Vec::new() };
        let sets = sets.iter().filter_map(|set| {
            Some((set.metadata.namespace.as_deref()?, set.metadata.name.as_deref()?, set.data.get("spec")?))
        });
        let refused_store = self.installation.platform.allowances.local_stores.refuse(etcd, sets);
        Installation { refused_store, ..self.installation.clone() }
    }

    /// Decides by the watches, or by a fresh read of everything.
    async fn decide(
        &self,
        etcd: &Etcd,
        failures: &[Problem],
        is_fresh: bool,
    ) -> Result<Reconciliation, ReconcileError> {
        let mut collected = self.collect(etcd, is_fresh).await?;
        self.remember(&etcd.namespace, &etcd.name, |memory| {
            let more = &mut collected.more;
            more.verification_fault =
                more.verification_fault.take().or_else(|| memory.verification_fault.clone());
            more.secrets_fault = more.secrets_fault.take().or_else(|| memory.secrets_fault.clone());
        });
        let installation = self.installation_for(etcd);
        if let Some(account) = installation.platform.own_account(etcd).filter(|_| !etcd.is_terminating) {
            collected.more.lacks_account =
                self.read(Kind::ServiceAccount, &etcd.namespace, account).await?.is_none();
        }
        let name = (etcd.namespace.clone(), etcd.name.clone());
        if let Some(most) =
            installation.concurrent_upgrades.filter(|_| is_waiting(etcd.status.upgrade.as_ref()))
        {
            collected.more.upgrade_waits = self.upgrades.take(&self.watches.etcds, name.clone(), most).err();
        }
        let decided =
            reconcile_for(&installation, &collected.facts(etcd, &self.settings, failures), &collected.more);
        let upgrade = decided.decision.status.upgrade.as_ref();
        if upgrade.is_none() || is_waiting(upgrade) {
            self.upgrades.give_back(&name);
        }
        Ok(decided)
    }
}

fn requeue(etcd: &Etcd, decided: &Reconciliation) -> Action {
    let decision = &decided.decision;
    // Members that are about to hibernate wait for a snapshot.
    let has_members = etcd.spec.replicas > 0 || decision.status.replicas != Some(0);
    let waits = etcd.is_terminating
        || !decision.status.last_errors.is_empty()
        || decision.status.condition(SCALE_OPERATION_COMPLETE).is_some_and(OwnedCondition::is_bad)
        || decided.has_deadline
        || !decision.status.is_up_to_date() && has_members;
    // Another Etcd that joins the same cluster changes nothing that belongs to this one.
    let joins = decision.status.condition(BOOTSTRAPPED).is_some_and(|condition| condition.status != "True");
    let has_steps = !decided.requests.is_empty()
        || !decided.volumes.is_empty()
        || decision.steps.iter().any(|step| !matches!(step, Step::GrowVolume { .. }));
    let secured = [TLS_READY, AUTHENTICATION_READY].map(|kind| decision.status.condition(kind));
    let waits_for_pods = decision.status.phase.as_deref() == Some("Bootstrapping")
        && decision.status.last_errors.is_empty()
        && !decided.has_deadline
        && secured.iter().all(Option::is_none);
    Action::requeue(match (has_steps, waits) {
        _ if joins => SOON,
        _ if secured.iter().flatten().any(|condition| condition.status == "False") => SOON,
        (false, false) if secured.iter().any(Option::is_some) => SECRETS,
        (true, _) => SOON,
        (false, true) if waits_for_pods => STARTING,
        (false, true) => WAITING,
        (false, false) if decision.status.upgrade.is_some() => TURN,
        (false, false) => IDLE,
    })
}
