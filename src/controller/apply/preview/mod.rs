//! Runs the controller's reconciliation on objects from files, and records the writes.

mod pods;
mod store;

use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::future::ready;
use jiff::Timestamp;
use kube::runtime::events::Reporter;
use serde::Serialize;
use serde_json::Value;

use super::cache::Name;
use super::health::{Health, Metrics};
use super::reconciler::{EtcdReconciler, ReconcileError, Reconciler};
use super::recorder::EventRecorder;
use super::watches;
use crate::controller::decide::Reconciled;
use crate::controller::etcd::Etcd;
use crate::controller::observe::Inputs;
use crate::controller::observe::quota::Trial;
use crate::controller::plan::Write;
use crate::controller::reconcile::{Environment, Memory, ReadFrom, WriteError, reconcile};
use crate::controller::render::{Installation, MANAGER};
use crate::controller::status::EtcdEvent;
use crate::controller::sync_error::SyncError;
use crate::etcd::OwnedStatus;
use pods::{IgnoredReport, complete_pod, explain_ignored_report, list_reporting_pods};
use store::{MemoryApiServer, SentWrite};

/// Limit of the reconciliations in one preview: twice what a new Etcd with TLS needs.
const RECONCILIATIONS_MAX: usize = 16;

/// What the controller does before having to wait for Kubernetes or for a member.
#[derive(Debug, Serialize)]
pub(crate) struct Preview {
    /// The Etcd with its next status.
    etcd: Value,
    /// The objects that are created or applied.
    objects: Vec<Value>,
    writes: Vec<SentWrite>,
    /// The Secrets that the controller has looked up, and that don't exist.
    #[serde(skip)]
    pub(crate) missing_secrets: Vec<String>,
    #[serde(skip)]
    pub(crate) ignored_reports: Vec<IgnoredReport>,
}

#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub(crate) struct PreviewError(PreviewErrorKind);

#[derive(Debug, thiserror::Error)]
enum PreviewErrorKind {
    #[error(transparent)]
    Reconcile(ReconcileError),
    #[error(
        "the controller still writes after {RECONCILIATIONS_MAX} reconciliations: please report \
         this"
    )]
    Restless,
}

/// Reconciles one Etcd among these objects. The caller has checked that their metadata parses.
pub(crate) async fn preview(
    mut objects: Vec<Value>,
    etcd: &Name,
    installation: Installation,
    now: Timestamp,
) -> Result<Preview, PreviewError> {
    objects.iter_mut().for_each(complete_pod);

    // The output must be repeatable, but the generator of keys and passwords can't be seeded. So
    // run twice, and mask what differs, such as the checksum of a new key.
    let mut first =
        reconcile_until_stable(objects.clone(), etcd, installation.clone(), now).await?;
    if first.writes.iter().any(SentWrite::writes_secret) {
        let second = reconcile_until_stable(objects, etcd, installation, now).await?;
        mask_differences(&mut first.etcd, &second.etcd);
        for (object, other) in first.objects.iter_mut().zip(&second.objects) {
            mask_differences(object, other);
        }
        for (write, other) in first.writes.iter_mut().zip(&second.writes) {
            mask_differences(&mut write.patch, &other.patch);
        }
    }

    Ok(first)
}

/// Replaces each word in a string by `(random)` if `other` has another word at the same place.
fn mask_differences(value: &mut Value, other: &Value) {
    match value {
        Value::Object(fields) => {
            fields.iter_mut().for_each(|(name, field)| mask_differences(field, &other[name]));
        }
        Value::Array(items) => {
            items
                .iter_mut()
                .enumerate()
                .for_each(|(index, item)| mask_differences(item, &other[index]));
        }
        Value::String(text) => *text = mask_words(text, other.as_str().unwrap_or_default()),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn mask_words(text: &str, other: &str) -> String {
    let is_separator = |character: char| !character.is_alphanumeric();
    let mut other_words = other.split_inclusive(is_separator);

    let mut masked = String::new();
    for word in text.split_inclusive(is_separator) {
        if other_words.next() == Some(word) {
            masked += word;
        } else {
            masked += "(random)";
            // Keep the separator at the word's end.
            masked += word.trim_start_matches(char::is_alphanumeric);
        }
    }
    masked
}

/// Reconciles until nothing changes any more, or until only Kubernetes could take the next step.
async fn reconcile_until_stable(
    objects: Vec<Value>,
    etcd: &Name,
    installation: Installation,
    now: Timestamp,
) -> Result<Preview, PreviewError> {
    let mut unchecked_pods = list_reporting_pods(&objects, etcd);
    let mut ignored_reports = Vec::new();
    let store = MemoryApiServer::new(objects);
    let reconciler = start_reconciler(&store, installation).await;
    let mut memory = Memory::default();

    for _ in 0..RECONCILIATIONS_MAX {
        let writes_before = store.lock().writes.len();
        let memory_before = memory.clone();
        let mut session = OfflineSession {
            session: EtcdReconciler::new(&reconciler, etcd),
            now,
            unchecked_pods: &mut unchecked_pods,
            ignored_reports: &mut ignored_reports,
        };
        let done = Box::pin(reconcile(&mut session, &mut memory)).await;
        done.map_err(|error| PreviewError(PreviewErrorKind::Reconcile(error)))?;

        let state = store.lock();
        if state.awaits_kubernetes
            || (state.writes.len() == writes_before && memory == memory_before)
        {
            return Ok(Preview {
                etcd: state.etcd(etcd),
                objects: state.written_objects(),
                writes: state.writes.clone(),
                missing_secrets: state.missing_secrets(),
                ignored_reports,
            });
        }
    }
    Err(PreviewError(PreviewErrorKind::Restless))
}

/// Returns a reconciler whose watches have listed the store once.
async fn start_reconciler(store: &MemoryApiServer, installation: Installation) -> Reconciler {
    let client = store.client();
    let health = Arc::new(Health::new(Metrics::default()));
    let (watches, changes) =
        watches::start(&client, &health, &installation.platform.allowances.namespaces);
    tokio::select! {
        () = watches.wait_until_ready() => {}
        () = changes.for_each(|_| ready(())) => {}
    }

    let recorder = EventRecorder::new(client.clone(), Reporter::from(MANAGER));
    Reconciler::new(client, installation, recorder, health, watches)
}

/// A session at a fixed time, which publishes no events.
struct OfflineSession<'a> {
    session: EtcdReconciler<'a>,
    now: Timestamp,
    /// The pods that have a report in the files. The first `read` empties this list, and adds the
    /// reports that the controller ignores to `ignored_reports`.
    unchecked_pods: &'a mut Vec<String>,
    ignored_reports: &'a mut Vec<IgnoredReport>,
}

impl Environment for OfflineSession<'_> {
    type Error = ReconcileError;
    type Lock = ();

    async fn read(&mut self, _: ReadFrom) -> Result<Option<Inputs>, ReconcileError> {
        // Always read from the store: its watches send no events, so the caches miss all writes.
        let Some(inputs) = self.session.read(ReadFrom::ApiServer).await? else { return Ok(None) };

        let pods = self.unchecked_pods.drain(..);
        self.ignored_reports.extend(pods.filter_map(|pod| explain_ignored_report(pod, &inputs)));
        Ok(Some(Inputs { now: self.now, ..inputs }))
    }

    fn decide(&mut self, inputs: Inputs) -> Reconciled {
        self.session.decide(inputs)
    }

    async fn try_pod(&mut self, pod: &Value) -> Trial {
        self.session.try_pod(pod).await
    }

    async fn lock(&mut self) {}

    async fn write_status(
        &mut self,
        etcd: &Etcd,
        status: &OwnedStatus,
    ) -> Result<Option<SyncError>, ReconcileError> {
        self.session.write_status(etcd, status).await
    }

    async fn publish(&mut self, _: &Etcd, _: &[EtcdEvent]) {}

    async fn write(&mut self, etcd: &Etcd, write: &Write) -> Result<Option<Value>, WriteError> {
        self.session.write(etcd, write).await
    }
}
