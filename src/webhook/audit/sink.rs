//! The server's handle to the audit log: queues lines, and waits for the writer.

use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use super::lines::Medium;
use super::queue::{AuditQueue, PushError, WriteResult};
use super::writer::AuditWriter;
use super::{Counters, SinkError};

/// Length of the longest line that is accepted. A review has at most 7 MiB, and the review's
/// manifest is part of the line.
pub(crate) const RECORD_BYTES: usize = 8 * 1024 * 1024;

/// Limits for what waits for the disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    /// Maximum size of the records that aren't written yet, in bytes.
    pub queue_bytes: usize,
    /// Maximum number of reviews that wait for their record at the same time. Records of
    /// further reviews count as failed.
    pub waiters: usize,
}

/// An audit log and its writer thread.
#[derive(Debug)]
pub(crate) struct Sink {
    queue: Arc<AuditQueue>,
    waiters: Semaphore,
    counters: Counters,
}

impl Sink {
    /// Starts the writer thread. The returned receiver resolves when that thread has ended.
    /// Pass the `counters` with which the medium was opened, since it reports its defects there.
    pub(crate) fn start(
        medium: impl Medium + 'static,
        bounds: Bounds,
        counters: Counters,
    ) -> io::Result<(Self, oneshot::Receiver<()>)> {
        let queue = Arc::new(AuditQueue::new(bounds.queue_bytes));
        let writer = AuditWriter::new(medium, Arc::clone(&queue), counters.clone());

        let (exit_sender, exit_receiver) = oneshot::channel();
        thread::Builder::new().name("audit".into()).spawn(move || {
            // Dropped when the thread ends, even by a panic.
            let _exit_sender: oneshot::Sender<()> = exit_sender;
            writer.run();
        })?;

        Ok((Self { queue, waiters: Semaphore::new(bounds.waiters), counters }, exit_receiver))
    }

    /// Returns the log's counters.
    pub(crate) fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Queues `line` (from [`Format::line`](super::Format::line)) and waits up to `wait` until the
    /// line is written. A returned error is already counted; the server sends its answer in any
    /// case.
    pub(crate) async fn write(&self, line: Vec<u8>, wait: Duration) -> Result<(), SinkError> {
        let written = self.enqueue_and_wait(line, wait).await;
        if let Err(error) = written {
            self.counters.failed(error);
        }
        written
    }

    async fn enqueue_and_wait(&self, line: Vec<u8>, wait: Duration) -> WriteResult {
        if line.len() > RECORD_BYTES {
            return Err(SinkError::too_large);
        }
        let Ok(_permit) = self.waiters.try_acquire() else {
            // Too many reviews wait already, so this one queues its line without waiting.
            let number = self.enqueue(line, None)?;
            self.counters.mark_late(number);
            return Err(SinkError::waiters_full);
        };

        let (sender, receiver) = oneshot::channel();
        let number = self.enqueue(line, Some(sender))?;
        match timeout(wait, receiver).await {
            Err(_) => {
                self.counters.mark_late(number);
                Err(SinkError::timeout)
            }
            // The writer has dropped the sender, so it has stopped.
            Ok(Err(_)) => Err(SinkError::closed),
            Ok(Ok(written)) => written,
        }
    }

    fn enqueue(
        &self,
        line: Vec<u8>,
        sender: Option<oneshot::Sender<WriteResult>>,
    ) -> Result<u64, SinkError> {
        self.queue.push(line, sender).map_err(|PushError { cause, last_accepted }| {
            // A rejected line has no number. The log counts as degraded until the lines before it
            // are written.
            self.counters.mark_late(last_accepted);
            cause
        })
    }

    /// Returns how many accepted records aren't in the log.
    pub(crate) fn unwritten(&self) -> u64 {
        self.queue.accepted().saturating_sub(self.counters.written.get())
    }

    /// Stops accepting records. The writer thread ends once the remaining ones are written.
    pub(crate) fn close(&self) {
        self.queue.close();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::sync::{Mutex, mpsc};

    use super::*;
    use crate::webhook::audit::lines::{Preparation, Truncation};

    const SOON: Duration = Duration::from_secs(90);
    const BOUNDS: Bounds = Bounds { queue_bytes: 64, waiters: 2 };

    #[derive(Default)]
    struct Disk {
        held: Mutex<Vec<u8>>,
        full: AtomicBool,
    }

    impl Disk {
        fn text(&self) -> String {
            String::from_utf8(self.held.lock().unwrap().clone()).unwrap()
        }
    }

    impl Medium for Arc<Disk> {
        fn prepare(&mut self, _: usize) -> io::Result<Preparation> {
            Ok(Preparation::NotRotated)
        }

        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            if self.full.load(Ordering::SeqCst) {
                return Err(io::ErrorKind::StorageFull.into());
            }
            self.held.lock().map_err(|_| io::ErrorKind::Other)?.extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn take_back(&mut self, _: usize) -> io::Result<Truncation> {
            Ok(Truncation::Done)
        }
    }

    /// Blocks in every write until the channel's sender sends or is dropped.
    struct Hung(mpsc::Receiver<()>);

    impl Medium for Hung {
        fn prepare(&mut self, _: usize) -> io::Result<Preparation> {
            Ok(Preparation::NotRotated)
        }

        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let _ = self.0.recv();
            Ok(bytes.len())
        }

        fn take_back(&mut self, _: usize) -> io::Result<Truncation> {
            Ok(Truncation::Done)
        }
    }

    #[tokio::test]
    async fn write_returns_once_record_is_logged() {
        let disk = Arc::new(Disk::default());
        let (sink, end) = Sink::start(Arc::clone(&disk), BOUNDS, Counters::new()).unwrap();
        assert_eq!(sink.write(b"one\n".to_vec(), SOON).await, Ok(()));
        assert_eq!(disk.text(), "one\n");
        assert_eq!(
            (sink.counters().written.get(), sink.counters().has_unwritten_records()),
            (1, false)
        );

        sink.close();
        assert!(timeout(SOON, end).await.is_ok());
        assert_eq!(sink.write(b"two\n".to_vec(), SOON).await, Err(SinkError::closed));
    }

    #[tokio::test]
    async fn record_is_written_once_disk_has_space() {
        let disk = Arc::new(Disk::default());
        disk.full.store(true, Ordering::SeqCst);
        let (sink, _end) = Sink::start(Arc::clone(&disk), BOUNDS, Counters::new()).unwrap();
        assert_eq!(sink.write(b"one\n".to_vec(), SOON).await, Err(SinkError::io));
        assert!(sink.counters().has_unwritten_records());

        disk.full.store(false, Ordering::SeqCst);
        let recovered = async {
            while sink.counters().has_unwritten_records() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };

        assert!(timeout(SOON, recovered).await.is_ok(), "the writer tries again by itself");
        assert_eq!(disk.text(), "one\n");
        assert_eq!(
            (sink.counters().written.get(), sink.counters().failures(SinkError::io)),
            (1, 1)
        );
    }

    #[tokio::test]
    async fn hung_disk_bounds_wait_and_queue() {
        let (gate, hung) = mpsc::channel();
        let (sink, _end) = Sink::start(Hung(hung), BOUNDS, Counters::new()).unwrap();
        let short = Duration::from_millis(20);
        assert_eq!(sink.write(vec![b'a'; 32], short).await, Err(SinkError::timeout));
        assert_eq!(sink.write(vec![b'b'; 32], short).await, Err(SinkError::timeout));
        assert_eq!(sink.write(vec![b'c'; 32], short).await, Err(SinkError::queue_full));

        drop(gate);
        while sink.counters().written.get() < 2 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }

        assert!(!sink.counters().has_unwritten_records());
        assert_eq!(sink.write(vec![b'd'; 32], SOON).await, Ok(()));
    }

    #[tokio::test]
    async fn write_beyond_waiter_limit_fails_at_once() {
        let (_gate, hung) = mpsc::channel();
        let (sink, _end) = Sink::start(Hung(hung), BOUNDS, Counters::new()).unwrap();
        let sink = Arc::new(sink);
        let waiting: Vec<_> = (0..2)
            .map(|_| {
                let sink = Arc::clone(&sink);
                tokio::spawn(async move { sink.write(b"x\n".to_vec(), SOON).await })
            })
            .collect();

        while sink.waiters.available_permits() > 0 {
            tokio::task::yield_now().await;
        }

        assert_eq!(sink.write(b"y\n".to_vec(), SOON).await, Err(SinkError::waiters_full));
        for task in waiting {
            task.abort();
        }
    }

    #[tokio::test]
    async fn oversized_record_is_rejected() {
        let (sink, _end) = Sink::start(Arc::new(Disk::default()), BOUNDS, Counters::new()).unwrap();
        assert_eq!(sink.write(vec![b'x'; RECORD_BYTES + 1], SOON).await, Err(SinkError::too_large));
        assert_eq!(sink.counters().failures(SinkError::too_large), 1);
    }
}
