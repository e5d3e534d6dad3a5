//! Writes decisions to the audit log before the server sends the response.
//!
//! If a record can't be written, as on a full disk, the response is sent anyway.

use std::io;
use std::sync::Arc;

use tokio::sync::oneshot;

use crate::webhook::admission::Outcome;
use crate::webhook::audit::{Bounds, Counters, Format, OpenError, Recipient, Sink, SinkError};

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

/// The audit log of a server.
pub(super) struct AuditLog {
    sink: Sink,
    format: Format,
    recipients: Arc<[Arc<dyn Recipient>]>,
}

impl AuditLog {
    /// Opens the audit log. The returned receiver resolves when the writer thread ends.
    pub(super) fn open(
        config: &Config,
        audit: &Audit,
    ) -> Result<(Self, oneshot::Receiver<()>), AuditLogError> {
        // One waiter for each connection: a request that waits for the log blocks no other.
        let bounds =
            Bounds { queue_bytes: AUDIT_QUEUE_BYTES, waiters: config.limits.max_connections };
        let counters = Counters::new();
        let medium = audit.target.open(counters.clone())?;
        let (sink, writer_exit) = Sink::start(medium, bounds, counters)?;
        let recipients = config.attached.recipients.clone().into();
        Ok((Self { sink, format: audit.format, recipients }, writer_exit))
    }

    pub(super) fn counters(&self) -> &Counters {
        self.sink.counters()
    }

    pub(super) fn unwritten(&self) -> u64 {
        self.sink.unwritten()
    }

    /// Takes the record out of an outcome, sets its time, and returns it as a line for the log.
    /// Also passes it to the recipients, which write ConfigMaps and Events. Returns `None` if there
    /// is no record, or if it can't be encoded.
    pub(super) async fn take_line(
        &self,
        call: &WebhookCall,
        outcome: &mut Outcome,
    ) -> Option<Vec<u8>> {
        let mut record = outcome.record.take()?;
        record.time = format!("{:.3}", jiff::Timestamp::now());
        record.duration_micros =
            u64::try_from(call.started.elapsed().as_micros()).unwrap_or(u64::MAX);

        let format = self.format;
        let recipients = Arc::clone(&self.recipients);
        let encode = move || {
            let json = Format::Json.line(&record)?;
            for recipient in recipients.iter() {
                recipient.receive(&record, &json);
            }
            if format == Format::Json { Ok(json) } else { format.line(&record) }
        };

        // The outer error is a panic, the inner one a failed serialization.
        let Ok(Ok(text)) = call.run(encode).await else {
            self.counters().failed(SinkError::io);
            tracing::error!(uid = %outcome.facts.uid, "audit record can't be written as JSON");
            return None;
        };
        Some(text)
    }

    /// Writes the line of a review, and waits briefly for the write. If writing fails, the response
    /// is sent unchanged.
    pub(super) async fn write(&self, line: Vec<u8>, deadline: tokio::time::Instant, uid: &str) {
        let left = deadline.saturating_duration_since(tokio::time::Instant::now());
        if let Err(reason) = self.sink.write(line, AUDIT_WAIT.min(left)).await {
            tracing::warn!(%uid, ?reason, "audit record not written before its answer");
        }
    }

    /// Accepts no more records. The writer thread ends after writing the queued records.
    pub(super) fn close(&self) {
        self.sink.close();
    }
}
