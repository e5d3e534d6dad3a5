//! The thread that writes the audit log. If the disk hangs, it blocks only this thread.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use super::lines::{Appended, Lines, Medium};
use super::queue::{Entry, Queue, Taken, Written};
use super::{Counters, Failure};

/// Maximum size of a write(2). One takes a few milliseconds, and hundreds of records share its cost.
const BATCH_BYTES: usize = 1024 * 1024;

/// How long the writer sleeps after a write. Records that arrive meanwhile share the next write and its switches between threads.
const PAUSE: Duration = Duration::from_micros(500);

/// How often a failed write is retried while no new record arrives.
const RETRY_EVERY: Duration = Duration::from_secs(1);

/// Writes the queued lines until the queue is closed and empty.
pub(super) struct Writer<M> {
    lines: Lines<M>,
    queue: Arc<Queue>,
    counters: Counters,
    /// Lines that aren't written yet, for example after a failed write. They are written before any newer one, and
    /// their bytes still count in the queue.
    kept: Vec<Entry>,
    /// Whether the last write failed. Only the first failure and the recovery are logged.
    failing: bool,
}

impl<M: Medium> Writer<M> {
    pub(super) fn new(medium: M, queue: Arc<Queue>, counters: Counters) -> Self {
        Self { lines: Lines::new(medium), queue, counters, kept: Vec::new(), failing: false }
    }

    /// Runs until the queue is closed and empty. Lines that still can't be written then are lost.
    pub(super) fn run(mut self) {
        loop {
            let wait = (!self.kept.is_empty()).then_some(RETRY_EVERY);
            match self.queue.take(BATCH_BYTES, wait) {
                Taken::Some(batch) => self.kept.extend(batch),
                Taken::Nothing => {}
                Taken::Closed => break,
            }

            self.write();
            std::thread::sleep(PAUSE);
        }
        if !self.kept.is_empty() {
            self.write();
        }
    }

    fn write(&mut self) {
        while !self.kept.is_empty() {
            let lines = first_lines(&self.kept, BATCH_BYTES);
            let Appended { whole, rotated, result } = self.lines.append(&lines);
            self.counters.rotations.inc_by(u64::from(rotated));
            self.acknowledge(whole);
            self.log_result(&result);

            if result.is_err() {
                return self.fail_waiting_reviews();
            }
        }
    }

    fn acknowledge(&mut self, whole: usize) {
        let written: Vec<Entry> = self.kept.drain(..whole).collect();
        self.queue.done(written.iter().map(|entry| entry.line.len()).sum());
        if let Some(last) = written.last() {
            self.counters.wrote(written.len() as u64, last.number);
        }
        for entry in written {
            notify(entry.waiting, Ok(()));
        }
    }

    fn fail_waiting_reviews(&mut self) {
        for entry in &mut self.kept {
            self.counters.is_behind(entry.number);
            notify(entry.waiting.take(), Err(Failure::io));
        }
    }

    fn log_result(&mut self, result: &io::Result<()>) {
        match result {
            Err(error) if !self.failing => {
                tracing::error!(%error, "audit log can't be written: records are kept in memory, tried again every second");
            }
            Ok(()) if self.failing => tracing::info!("audit log is written again"),
            _ => {}
        }
        self.failing = result.is_err();
    }
}

fn first_lines(entries: &[Entry], limit: usize) -> Vec<&[u8]> {
    let mut bytes = 0;
    let fits = |entry: &&Entry| {
        let first = bytes == 0;
        bytes += entry.line.len();
        first || bytes <= limit
    };
    entries.iter().take_while(fits).map(|entry| entry.line.as_slice()).collect()
}

// The review may have stopped waiting by now.
fn notify(waiting: Option<tokio::sync::oneshot::Sender<Written>>, written: Written) {
    if let Some(waiting) = waiting {
        let _ = waiting.send(written);
    }
}
