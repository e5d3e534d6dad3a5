//! One reconciliation: read, decide, try, decide again, write. The program and the model each
//! supply an [`Environment`].
//!
//! Before an irreversible write, everything is read and decided again. The status is written first,
//! then the *status record*, and then the other writes. The status record is a copy of the lasting
//! part of the status, in an annotation of the members' ConfigMap, which restores a lost status.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;

use super::conflicts::Conflicts;
use super::decide::{Reconciled, Untried};
use super::diff::Adjustments;
use super::etcd::Etcd;
use super::observe::Inputs;
use super::observe::deadline::Waits;
use super::observe::quota::Trial;
use super::observe::write_backoff::WriteBackoff;
use super::plan::{Risk, Write};
use super::safeguard::Safeguard;
use super::status::EtcdEvent;
use super::sync_error::{SyncError, SyncErrorCode};
use crate::etcd::OwnedStatus;

/// Where the inputs are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadFrom {
    /// The watches' cache, which may lag.
    Cache,
    ApiServer,
}

/// The API server, from the view of one Etcd's reconciliation.
pub(crate) trait Environment {
    type Error;
    /// Held while a voter is taken away.
    type Lock;

    /// Reads the inputs. Returns `None` if the Etcd is gone.
    async fn read(&mut self, from: ReadFrom) -> Result<Option<Inputs>, Self::Error>;
    /// Calls `decide`, and gives the Etcd a turn for an upgrade if a turn is free.
    fn decide(&mut self, inputs: Inputs) -> Reconciled;
    /// Finds out whether a pod could be created and started.
    async fn try_pod(&mut self, pod: &Value) -> Trial;
    /// Waits until no other Etcd of the cluster takes a voter away.
    async fn lock(&mut self) -> Self::Lock;
    /// Whether the lock still covers the whole cluster. A fresh read can reveal more of the cluster
    /// than was known when the lock was taken.
    fn covers(&self, _lock: &Self::Lock) -> bool {
        true
    }
    /// Writes the status. Returns `Ok(Some(…))` if the API server has dropped a part of it.
    async fn write_status(
        &mut self,
        etcd: &Etcd,
        status: &OwnedStatus,
    ) -> Result<Option<SyncError>, Self::Error>;
    async fn publish(&mut self, etcd: &Etcd, events: &[EtcdEvent]);
    /// Sends a write. Returns the stored object if the write is an apply.
    async fn write(&mut self, etcd: &Etcd, write: &Write) -> Result<Option<Value>, WriteError>;
}

/// Why a write has failed.
pub(crate) enum WriteError {
    /// The object has changed since it was read. The next reconciliation sees how. That
    /// counts as a failure only if it lasts.
    Conflict(String),
    Failed(String),
    /// The API server will never accept the write.
    Unsupported(String),
}

/// What became of an Etcd's last writes. A restarted controller learns the same again by repeating
/// the writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Memory {
    write_errors: Vec<SyncError>,
    backoff: Option<WriteBackoff>,
    conflicts: Conflicts,
    secrets_error: Option<String>,
    verification_error: Option<String>,
    adjustments: Adjustments,
    waits: Waits,
}

/// When an Etcd is reconciled again.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Again {
    After(Duration),
    /// Writes have failed in the same way as before.
    WithBackoff(String),
    /// The Etcd is gone.
    Never,
}

pub(crate) async fn reconcile<E: Environment>(
    environment: &mut E,
    memory: &mut Memory,
) -> Result<Again, E::Error> {
    let Some(inputs) = environment.read(ReadFrom::Cache).await? else { return Ok(Again::Never) };
    let now = inputs.now;
    let mut outcome = environment.decide(memory.recall(inputs));

    // A *trial* is a dry run of a pod, for each template that the decision has no result for.
    let mut trials = Vec::new();
    for Untried { template, pod } in std::mem::take(&mut outcome.untried) {
        trials.push((template, environment.try_pod(&pod).await));
    }

    // A decision is provisional if it is risky and came from the cache, or lacked trials. Decide
    // again on a fresh read then. A disruptive decision counts only if it was made under the lock,
    // so that one voter is taken away at a time, in all Etcds of a cluster.
    let mut lock = None;
    let mut is_provisional = outcome.risk > Risk::Reversible || !trials.is_empty();
    while is_provisional {
        if outcome.risk == Risk::Disruptive {
            // A lock that covers too little is released first, or `lock` would wait for it.
            drop(lock.take());
            lock = Some(environment.lock().await);
        }

        let Some(inputs) = environment.read(ReadFrom::ApiServer).await? else {
            return Ok(Again::Never);
        };
        outcome = environment.decide(Inputs { trials: trials.clone(), ..memory.recall(inputs) });
        let is_locked = lock.as_ref().is_some_and(|lock| environment.covers(lock));
        is_provisional = outcome.risk == Risk::Disruptive && !is_locked;
    }

    // The fresh decision needs a further trial, so start over.
    if !outcome.untried.is_empty() {
        return Ok(Again::After(Duration::ZERO));
    }

    memory.waits.clone_from(&outcome.waits);
    let mut before = memory.clone();
    carry_out(environment, &outcome, memory, now).await?;
    memory.conflicts.forget_stale(now);
    // Leave the conflicts out of the comparison below: the status doesn't show them.
    before.conflicts.clone_from(&memory.conflicts);

    // Reconcile at once after Secrets were written: a watch brings them late, or not at all.
    let has_new_secrets =
        memory.secrets_error.is_none() && outcome.writes.iter().any(is_about_secrets);

    // A volume that can't grow causes no backoff. `outcome.again` has the delay for it.
    let causes_backoff = |error: &&SyncError| !matches!(error.code, SyncErrorCode::GrowVolume(_));
    let backoff_errors = memory.write_errors.iter().filter(causes_backoff);
    let backoff_errors: Vec<&str> = backoff_errors.map(|error| error.message.as_str()).collect();

    // A new failure, and the end of a failure, are written into the status at once.
    Ok(if *memory != before || has_new_secrets {
        Again::After(Duration::ZERO)
    } else if backoff_errors.is_empty() {
        Again::After(outcome.again)
    } else {
        Again::WithBackoff(backoff_errors.join("; "))
    })
}

const fn is_about_secrets(write: &Write) -> bool {
    matches!(write, Write::PutSecret(_) | Write::ApplyCertificate(_))
}

/// Writes the status, and then sends the writes. Only a status that can't be written stops
/// everything.
async fn carry_out<E: Environment>(
    environment: &mut E,
    outcome: &Reconciled,
    memory: &mut Memory,
    now: Timestamp,
) -> Result<(), E::Error> {
    let Reconciled { etcd, status, writes, events, .. } = outcome;
    let status_error =
        if *status == etcd.status { None } else { environment.write_status(etcd, status).await? };
    memory.write_errors = Vec::from_iter(status_error);
    memory.secrets_error = None;
    memory.verification_error = None;

    // An event is published once its write has succeeded, or at once if it has no write.
    let events_after = |write: Option<&Write>| -> Vec<EtcdEvent> {
        events.iter().filter(|event| event.write.as_ref() == write).cloned().collect()
    };
    environment.publish(etcd, &events_after(None)).await;

    let mut is_recorded = true;
    if let Some(record) = &outcome.record {
        let answer = environment.write(etcd, record).await;
        if let Err(error) = answer.and_then(|answer| memory.note_success(record, answer.as_ref())) {
            is_recorded = false;
            memory.note_failure(record, error, now);
        }
    }

    let mut skips_secrets = false;
    for write in writes {
        // While an operation is active, risky writes wait for the status record. If the status were
        // lost, an outdated record would make the operation repeat an earlier stage.
        if !is_recorded
            && write.risk() > Risk::Reversible
            && status.active_operations().next().is_some()
        {
            continue;
        }
        // After one Secret has failed, write no other: no certificate may be stored without its CA.
        if skips_secrets && is_about_secrets(write) {
            continue;
        }

        let answer = environment.write(etcd, write).await;
        let news = if answer.is_ok() { events_after(Some(write)) } else { Vec::new() };
        if !news.is_empty() {
            environment.publish(etcd, &news).await;
        }

        match answer.and_then(|answer| memory.note_success(write, answer.as_ref())) {
            Ok(None) => {}
            Ok(Some(warning)) => {
                let event = EtcdEvent::new("ObjectAdjusted", "Reconcile", warning).warning().cut();
                environment.publish(etcd, &[event]).await;
            }
            Err(error) => {
                skips_secrets |= is_about_secrets(write);
                memory.note_failure(write, with_remedy(error, etcd), now);
            }
        }
    }

    Ok(())
}

/// Says what to do if the namespace is deleted under an Etcd that stays. The API server then
/// rejects every creation.
fn with_remedy(error: WriteError, etcd: &Etcd) -> WriteError {
    match error {
        WriteError::Failed(why)
            if why.contains("because it is being terminated") && !etcd.is_terminating =>
        {
            WriteError::Failed(format!(
                "the namespace is being deleted, and no lost pod can return: save the data and the \
                 Secrets now. See etcd-warden explain docs/delete.md#delete-the-namespace. {why}"
            ))
        }
        other => other,
    }
}

impl Memory {
    fn recall(&self, inputs: Inputs) -> Inputs {
        Inputs {
            write_errors: self.write_errors.clone(),
            backoff: self.backoff.clone(),
            waits: self.waits.clone(),
            adjustments: self.adjustments.clone(),
            secrets_error: inputs.secrets_error.or_else(|| self.secrets_error.clone()),
            verification_error: inputs
                .verification_error
                .or_else(|| self.verification_error.clone()),
            ..inputs
        }
    }

    /// Records that a write has succeeded. For an apply, returns a warning if the stored object
    /// differs from the applied object in a new way, and an error if an essential field differs.
    fn note_success(
        &mut self,
        write: &Write,
        answer: Option<&Value>,
    ) -> Result<Option<String>, WriteError> {
        self.conflicts.end(write);
        self.backoff.take_if(|backoff| write.needs_grant() && backoff.is_about(write.code()));
        let Some(answer) = answer else { return Ok(None) };
        match write {
            Write::Apply { object, .. }
            | Write::Hibernate { object, .. }
            | Write::ApplyCertificate(object)
            | Write::ApplyJob(object, _) => self
                .adjustments
                .note(object, answer)
                .map_err(|change| WriteError::Failed(change.to_string())),
            _ => Ok(None),
        }
    }

    fn note_failure(&mut self, write: &Write, error: WriteError, now: Timestamp) {
        match error {
            WriteError::Conflict(why) => {
                if let Some(lasting) = self.conflicts.note(write, &why, now)
                    && Safeguard::CountConflicts.is_on()
                {
                    self.note_failure(write, WriteError::Failed(lasting), now);
                }
            }
            WriteError::Unsupported(why) if write.code() == Some(SyncErrorCode::ResizePod) => {
                self.write_errors.push(SyncError::new(SyncErrorCode::ResizeUnsupported, why));
            }
            WriteError::Failed(why) | WriteError::Unsupported(why) => match write.code() {
                Some(code) => {
                    let error = SyncError::new(code, why);
                    if write.needs_grant() {
                        self.backoff =
                            Some(WriteBackoff::after(self.backoff.take(), error.clone(), now));
                    }
                    self.write_errors.push(error);
                }
                // Only the writes of Secrets, Certificates and the verification job have no code.
                None if is_about_secrets(write) => self.secrets_error = Some(why),
                None => self.verification_error = Some(why),
            },
        }
    }
}
