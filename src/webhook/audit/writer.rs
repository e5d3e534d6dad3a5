//! The thread that writes the audit log. A disk that hangs blocks only this thread.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use super::lines::{Appended, LineAppender, Medium};
use super::queue::{AuditQueue, QueuedLine, TakenLines, WriteResult};
use super::{Counters, SinkError};

/// Maximum size of a write(2). Such a write takes a few milliseconds, and hundreds of records share
/// the cost.
const BATCH_BYTES: usize = 1024 * 1024;

/// How long the writer sleeps after a write. Records that arrive meanwhile share the next write and
/// the context switches.
const PAUSE_AFTER_WRITE: Duration = Duration::from_micros(500);

/// How often a failed write is retried while no new record arrives.
const RETRY_EVERY: Duration = Duration::from_secs(1);

/// Writes the queued lines until the queue is closed and empty.
pub(super) struct AuditWriter<M> {
    lines: LineAppender<M>,
    queue: Arc<AuditQueue>,
    counters: Counters,
    /// Lines that aren't written yet, for example after a failed write. These lines are written
    /// before any newer line, and still count towards the queue's limit.
    unwritten: Vec<QueuedLine>,
}

impl<M: Medium> AuditWriter<M> {
    pub(super) fn new(medium: M, queue: Arc<AuditQueue>, counters: Counters) -> Self {
        Self { lines: LineAppender::new(medium), queue, counters, unwritten: Vec::new() }
    }

    /// Runs until the queue is closed and empty. Lines that still can't be written then are lost.
    pub(super) fn run(mut self) {
        loop {
            // With nothing to retry, the writer waits for the next line without a limit.
            let has_failed_lines = !self.unwritten.is_empty();
            let wait = has_failed_lines.then_some(RETRY_EVERY);
            match self.queue.take(BATCH_BYTES, wait) {
                TakenLines::Some(batch) => self.unwritten.extend(batch),
                TakenLines::Nothing => {}
                TakenLines::Closed => break,
            }

            self.write();
            std::thread::sleep(PAUSE_AFTER_WRITE);
        }
        if !self.unwritten.is_empty() {
            self.write();
        }
    }

    fn write(&mut self) {
        while !self.unwritten.is_empty() {
            let lines = first_lines(&self.unwritten, BATCH_BYTES);
            let Appended { whole, rotated, result } = self.lines.append(&lines);
            self.counters.rotations.inc_by(u64::from(rotated));
            self.acknowledge(whole);
            self.report_result(&result);

            if result.is_err() {
                return self.fail_waiting_reviews();
            }
        }
    }

    /// Removes the first `line_count` lines, which are written now, and notifies their reviews.
    fn acknowledge(&mut self, line_count: usize) {
        let written: Vec<QueuedLine> = self.unwritten.drain(..line_count).collect();
        self.queue.done(written.iter().map(|entry| entry.line.len()).sum());
        if let Some(last) = written.last() {
            self.counters.count_written(written.len() as u64, last.number);
        }
        for entry in written {
            notify(entry.waiting, Ok(()));
        }
    }

    /// Lets the waiting reviews go on with an error. Their lines stay for the next attempt.
    fn fail_waiting_reviews(&mut self) {
        for entry in &mut self.unwritten {
            self.counters.mark_late(entry.number);
            notify(entry.waiting.take(), Err(SinkError::io));
        }
    }

    /// Stores the result for readiness. Logs only the first failure, and the recovery.
    fn report_result(&self, result: &io::Result<()>) {
        let cause = result.as_ref().err().map(ToString::to_string);
        let begins_or_ends_failure = self.counters.set_write_failure(cause);
        if !begins_or_ends_failure {
            return;
        }

        if let Err(error) = result {
            tracing::error!(%error, "audit log can't be written: records are kept in memory, \
                                     tried again every second");
        } else {
            tracing::info!("audit log is written again");
        }
    }
}

/// Returns the first lines that have at most `limit` bytes together, but at least one.
fn first_lines(entries: &[QueuedLine], limit: usize) -> Vec<&[u8]> {
    let mut lines = Vec::new();
    let mut bytes = 0;
    for entry in entries {
        let is_first = bytes == 0;
        bytes += entry.line.len();
        if !is_first && bytes > limit {
            break;
        }
        lines.push(entry.line.as_slice());
    }
    lines
}

// The review may have stopped waiting by now.
fn notify(waiting: Option<tokio::sync::oneshot::Sender<WriteResult>>, written: WriteResult) {
    if let Some(waiting) = waiting {
        let _ = waiting.send(written);
    }
}
