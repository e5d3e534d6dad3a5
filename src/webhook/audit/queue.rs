//! Lines that wait for the writer. The queue's size is bounded, so that a hung disk can't make
//! memory grow.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;

use super::SinkError;

/// The result for the review that waits for a record: written, or why not.
pub(super) type WriteResult = Result<(), SinkError>;

/// One line with its newline, and the review that waits for the write.
#[derive(Debug)]
pub(super) struct QueuedLine {
    /// Position among all lines ever queued, from 1. [`AuditQueue::push`] assigns the number.
    pub(super) number: u64,
    pub(super) line: Vec<u8>,
    pub(super) waiting: Option<oneshot::Sender<WriteResult>>,
}

#[derive(Debug)]
pub(super) struct AuditQueue {
    state: Mutex<QueueState>,
    arrived: Condvar,
    limit_bytes: usize,
}

#[derive(Debug, Default)]
struct QueueState {
    entries: VecDeque<QueuedLine>,
    /// Bytes of `entries`, and of lines that the writer has taken but not finished.
    bytes: usize,
    /// Number of lines ever queued.
    pushed: u64,
    closed: bool,
}

/// Why a line was rejected.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct PushError {
    pub(super) cause: SinkError,
    /// Number of the last line that was accepted.
    pub(super) last_accepted: u64,
}

/// The result of [`AuditQueue::take`].
#[derive(Debug)]
pub(super) enum TakenLines {
    /// At least one line, in order.
    Some(Vec<QueuedLine>),
    /// No line arrived within the wait time.
    Nothing,
    /// The queue is closed and empty.
    Closed,
}

impl AuditQueue {
    pub(super) fn new(limit_bytes: usize) -> Self {
        Self { state: Mutex::default(), arrived: Condvar::new(), limit_bytes }
    }

    /// Adds a line and returns its number. Rejects the line if the queue is closed or would exceed
    /// its limit.
    pub(super) fn push(
        &self,
        line: Vec<u8>,
        waiting: Option<oneshot::Sender<WriteResult>>,
    ) -> Result<u64, PushError> {
        let mut state = self.state();
        if state.closed {
            return Err(PushError { cause: SinkError::closed, last_accepted: state.pushed });
        }
        if state.bytes + line.len() > self.limit_bytes {
            return Err(PushError { cause: SinkError::queue_full, last_accepted: state.pushed });
        }

        state.pushed += 1;
        state.bytes += line.len();
        let number = state.pushed;
        state.entries.push_back(QueuedLine { number, line, waiting });

        // The writer only waits for the first line, and each notification is a system call.
        if state.entries.len() == 1 {
            drop(state);
            self.arrived.notify_one();
        }
        Ok(number)
    }

    /// Takes lines of up to `batch_bytes` in total, but at least one. Waits for the first line up
    /// to `wait`, or without a limit if `wait` is `None`. The bytes count towards the queue's limit
    /// until [`AuditQueue::done`].
    pub(super) fn take(&self, batch_bytes: usize, wait: Option<Duration>) -> TakenLines {
        let mut state = self.wait(wait);

        let mut batch = Vec::new();
        let mut bytes = 0;
        while let Some(next) = state.entries.front() {
            if !batch.is_empty() && bytes + next.line.len() > batch_bytes {
                break;
            }
            bytes += next.line.len();
            batch.extend(state.entries.pop_front());
        }

        match (batch.is_empty(), state.closed) {
            (false, _) => TakenLines::Some(batch),
            (true, true) => TakenLines::Closed,
            (true, false) => TakenLines::Nothing,
        }
    }

    /// Releases `bytes` of lines that the writer has finished.
    pub(super) fn done(&self, bytes: usize) {
        let mut state = self.state();
        state.bytes = state.bytes.saturating_sub(bytes);
    }

    /// Returns how many lines the queue has accepted.
    pub(super) fn accepted(&self) -> u64 {
        self.state().pushed
    }

    /// Closes the queue for new lines. The writer stops after taking the remaining lines.
    pub(super) fn close(&self) {
        self.state().closed = true;
        self.arrived.notify_all();
    }

    fn wait(&self, wait: Option<Duration>) -> MutexGuard<'_, QueueState> {
        let is_idle = |state: &mut QueueState| state.entries.is_empty() && !state.closed;
        let state = self.state();
        match wait {
            None => self.arrived.wait_while(state, is_idle).unwrap_or_else(PoisonError::into_inner),
            Some(wait) => {
                let waited = self.arrived.wait_timeout_while(state, wait, is_idle);
                let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
                state
            }
        }
    }

    // A poisoned lock is safe to use: no code that can panic runs while the lock is held.
    fn state(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn push(queue: &AuditQueue, bytes: usize) -> Result<u64, SinkError> {
        queue.push(vec![b'x'; bytes], None).map_err(|error| error.cause)
    }

    fn taken(queue: &AuditQueue, batch_bytes: usize) -> usize {
        match queue.take(batch_bytes, Some(Duration::ZERO)) {
            TakenLines::Some(batch) => batch.len(),
            TakenLines::Nothing | TakenLines::Closed => 0,
        }
    }

    #[test]
    fn taken_bytes_count_until_done() {
        let queue = AuditQueue::new(10);
        assert_eq!(push(&queue, 6), Ok(1));
        assert_eq!(push(&queue, 6), Err(SinkError::queue_full));
        assert_eq!(taken(&queue, 100), 1);
        assert_eq!(push(&queue, 6), Err(SinkError::queue_full), "taken is not done");

        queue.done(6);
        assert_eq!(push(&queue, 6), Ok(2));
    }

    #[test]
    fn batch_is_bounded_and_never_empty() {
        let queue = AuditQueue::new(100);
        for bytes in [4, 4, 4, 20] {
            assert!(push(&queue, bytes).is_ok());
        }

        assert_eq!(taken(&queue, 8), 2);
        assert_eq!(taken(&queue, 8), 1);
        assert_eq!(taken(&queue, 8), 1, "a line longer than a batch goes alone");
        assert_eq!(taken(&queue, 8), 0);
    }

    #[test]
    fn closed_queue_returns_remaining_lines() {
        let queue = AuditQueue::new(100);
        assert_eq!(push(&queue, 4), Ok(1));
        queue.close();
        assert_eq!(push(&queue, 4), Err(SinkError::closed));
        assert!(matches!(queue.take(8, None), TakenLines::Some(_)));
        assert!(matches!(queue.take(8, None), TakenLines::Closed));
    }
}
