//! Writes decisions to the audit log before the server sends the response.
//!
//! A full disk costs the record, never the response.

use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use tokio::sync::oneshot;

use crate::webhook::admission::Outcome;
use crate::webhook::audit::{
    Bounds, Counters, Decision, Failure, Format, Key, OpenError, Seen, Sink,
};

use super::Config;
use super::config::Audit;
use super::decide::WebhookCall;
use super::limits::{AUDIT_QUEUE_BYTES, AUDIT_WAIT};

/// Why the audit log can't be opened.
#[derive(Debug, thiserror::Error)]
pub enum AuditLogError {
    /// The file can't be used.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The writer thread can't be started.
    #[error("can't start the thread that writes the audit log: {0}")]
    Thread(#[from] io::Error),
}

/// The audit log of a server, and the objects that were recorded recently.
#[derive(Debug)]
pub(super) struct AuditLog {
    sink: Sink,
    format: Format,
    seen: Mutex<Seen>,
}

/// A record, serialized for the log.
pub(super) struct AuditLine {
    text: Vec<u8>,
    /// Identifies the record's object if the log has only one record per object.
    dedup_key: Option<Key>,
}

impl AuditLog {
    /// Opens the audit log. The returned receiver resolves when the writer thread ends.
    pub(super) fn open(
        config: &Config,
        audit: &Audit,
    ) -> Result<(Self, oneshot::Receiver<()>), AuditLogError> {
        // A request that waits for the log blocks no other request, so every connection may wait.
        let bounds =
            Bounds { queue_bytes: AUDIT_QUEUE_BYTES, waiters: config.limits.max_connections };
        let counters = Counters::new();
        let medium = audit.target.open(counters.clone())?;
        let (sink, end) = Sink::start(medium, bounds, counters)?;
        Ok((Self { sink, format: audit.format, seen: Mutex::default() }, end))
    }

    pub(super) fn counters(&self) -> &Counters {
        self.sink.counters()
    }

    /// Returns the record of an outcome as a line. Returns `None` if there is no record, or if the
    /// log already has that object.
    pub(super) async fn line(
        &self,
        call: &WebhookCall,
        outcome: &mut Outcome,
    ) -> Option<AuditLine> {
        let mut record = outcome.record.take()?;
        record.time = format!("{:.3}", jiff::Timestamp::now());
        record.duration_micros =
            u64::try_from(call.started.elapsed().as_micros()).unwrap_or(u64::MAX);

        let mut dedup_key = None;
        if record.decision == Decision::Found {
            let key = Key::from_record(&record);
            if !self.seen().is_new(&key, Instant::now()) {
                return None;
            }
            dedup_key = Some(key);
        }

        let format = self.format;
        let Ok(Ok(text)) = call.run(move || format.line(&record)).await else {
            self.counters().failed(Failure::io);
            tracing::error!(uid = %outcome.facts.uid, "audit record can't be written as JSON");
            return None;
        };
        Some(AuditLine { text, dedup_key })
    }

    /// Writes the line of a review, and waits briefly for the write. If writing fails, the response
    /// is sent unchanged.
    pub(super) async fn write(&self, line: AuditLine, deadline: tokio::time::Instant, uid: &str) {
        let left = deadline.saturating_duration_since(tokio::time::Instant::now());
        if let Err(reason) = self.sink.write(line.text, AUDIT_WAIT.min(left)).await {
            tracing::warn!(%uid, ?reason, "audit record not written before its answer");
            if reason.is_loss()
                && let Some(key) = line.dedup_key
            {
                self.seen().forget(&key);
            }
        }
    }

    // No code that can panic runs while the lock is held.
    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Accepts no more records. The writer thread ends after writing the queued records.
    pub(super) fn close(&self) {
        self.sink.close();
    }
}
