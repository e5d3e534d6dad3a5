//! Queues log lines for a writer thread. Logging never blocks or fails, even if the file is full or
//! nothing reads the pipe.
//!
//! The crate tracing-appender has such a queue, but limits the queue by lines instead of bytes.
//! That crate also prints to standard output if a flush times out, and standard output may be the
//! audit log.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;

/// The longest queue: some 10,000 lines of ordinary length, or seconds of the densest log.
const QUEUE_BYTES: usize = 4 * 1024 * 1024;

/// How long the writer sleeps once the queue is empty. Lines that arrive meanwhile wake no thread,
/// and share a write.
const PAUSE_WHEN_EMPTY: Duration = Duration::from_millis(5);
/// Up to this size, a write to a pipe doesn't mix with the writes of another process.
const BATCH_BYTES: usize = 4096;

/// Passes lines to the writer thread.
#[derive(Clone, Debug)]
pub(super) struct Queue {
    sender: Sender<QueueItem>,
    /// Bytes that aren't written yet.
    waiting: Arc<AtomicUsize>,
    dropped: Counter,
}

#[derive(Debug)]
enum QueueItem {
    Text(Vec<u8>),
    /// Answered once everything earlier in the queue has been written or dropped.
    Flush(Sender<()>),
}

/// The state of the writer thread.
struct Writer<W> {
    file: W,
    waiting: Arc<AtomicUsize>,
    dropped: Counter,
    /// How many dropped lines have been reported.
    reported: u64,
    /// Whether a failed write has left an incomplete line.
    torn: bool,
}

impl Queue {
    /// Starts the writer thread. When writing works again after lines were dropped, the thread
    /// calls `report` with the number of dropped lines.
    pub(super) fn start(
        file: impl Write + Send + 'static,
        report: impl Fn(u64) + Send + 'static,
    ) -> io::Result<Self> {
        let (sender, receiver) = channel();
        let queue = Self { sender, waiting: Arc::default(), dropped: Counter::default() };

        let waiting = Arc::clone(&queue.waiting);
        let dropped = queue.dropped.clone();
        let writer = Writer { file, waiting, dropped, reported: 0, torn: false };
        thread::Builder::new().name("log".into()).spawn(move || writer.run(&receiver, report))?;
        Ok(queue)
    }

    /// Queues text: a line, or the output of another process.
    pub(super) fn push(&self, text: &[u8]) {
        let waiting = self.waiting.fetch_add(text.len(), Ordering::SeqCst) + text.len();
        if waiting > QUEUE_BYTES || self.sender.send(QueueItem::Text(text.to_vec())).is_err() {
            self.waiting.fetch_sub(text.len(), Ordering::SeqCst);
            self.dropped.inc_by(count_lines(text));
        }
    }

    /// Waits until everything has been written, for at most `limit`.
    pub(super) fn flush(&self, limit: Duration) {
        let (done, finished) = channel();
        if self.sender.send(QueueItem::Flush(done)).is_ok() {
            // What isn't written by then is lost.
            let _ = finished.recv_timeout(limit);
        }
    }

    /// Returns the counter of dropped lines.
    pub(super) fn dropped(&self) -> Counter {
        self.dropped.clone()
    }
}

impl<W: Write> Writer<W> {
    fn run(mut self, entries: &Receiver<QueueItem>, report: impl Fn(u64)) {
        let mut batch = Vec::new();
        for first in entries {
            for entry in std::iter::once(first).chain(entries.try_iter()) {
                let ends_batch = match &entry {
                    QueueItem::Text(text) => batch.len() + text.len() > BATCH_BYTES,
                    QueueItem::Flush(_) => true,
                };
                if ends_batch {
                    self.write_batch(&mut batch, &report);
                }
                match entry {
                    // The caller of `flush` may have given up.
                    QueueItem::Flush(done) => drop(done.send(())),
                    QueueItem::Text(text) => batch.extend(text),
                }
            }

            self.write_batch(&mut batch, &report);
            thread::sleep(PAUSE_WHEN_EMPTY);
        }
    }

    fn write_batch(&mut self, batch: &mut Vec<u8>, report: impl Fn(u64)) {
        if batch.is_empty() {
            return;
        }

        let mut rest = batch.as_slice();
        let written = self.write(&mut rest);
        let waiting = self.waiting.fetch_sub(batch.len(), Ordering::SeqCst) - batch.len();
        if written.is_err() {
            self.dropped.inc_by(count_lines(rest));
        } else if waiting == 0 {
            // The report is a log line itself, and only an empty queue surely has room for it.
            self.report(report);
        }

        batch.clear();
    }

    /// Reports the lines that were dropped since the last report.
    fn report(&mut self, report: impl Fn(u64)) {
        let dropped = self.dropped.get();
        if dropped > self.reported {
            report(dropped - self.reported);
            self.reported = dropped;
        }
    }

    /// Writes text, and leaves the unwritten bytes in `rest`.
    fn write(&mut self, rest: &mut &[u8]) -> io::Result<()> {
        if self.torn {
            self.file.write_all(b"\n")?;
            self.torn = false;
        }

        let text = *rest;
        while !rest.is_empty() {
            match self.file.write(rest) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(bytes) => *rest = rest.get(bytes..).unwrap_or_default(),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => {
                    let last_written = text.iter().nth_back(rest.len());
                    self.torn = last_written.is_some_and(|byte| *byte != b'\n');
                    return Err(error);
                }
            }
        }

        Ok(())
    }
}

fn count_lines(text: &[u8]) -> u64 {
    memchr::memchr_iter(b'\n', text).count().max(1) as u64
}

#[cfg(test)]
mod tests {
    use std::sync::{Mutex, MutexGuard};

    use super::*;

    const SOON: Duration = Duration::from_secs(90);

    /// A file with room for a limited number of bytes.
    #[derive(Clone, Default)]
    struct Disk(Arc<Mutex<DiskState>>);

    #[derive(Default)]
    struct DiskState {
        content: Vec<u8>,
        room: usize,
    }

    impl Disk {
        fn with_room(bytes: usize) -> Self {
            Self(Arc::new(Mutex::new(DiskState { content: Vec::new(), room: bytes })))
        }

        fn inner(&self) -> MutexGuard<'_, DiskState> {
            self.0.lock().unwrap()
        }

        fn text(&self) -> String {
            String::from_utf8(self.inner().content.clone()).unwrap()
        }
    }

    impl Write for Disk {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let mut disk = self.inner();
            let fits = bytes.len().min(disk.room);
            if fits == 0 {
                return Err(io::ErrorKind::StorageFull.into());
            }

            disk.content.extend_from_slice(&bytes[..fits]);
            disk.room -= fits;
            Ok(fits)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// Blocks in every write until its gate is dropped.
    struct Stalled(Receiver<()>, Disk);

    impl Write for Stalled {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let _ = self.0.recv();
            self.1.write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn flush_returns_after_lines_are_written_in_order() {
        let disk = Disk::with_room(100);
        let queue = Queue::start(disk.clone(), |_| {}).unwrap();
        queue.push(b"one\n");
        queue.push(b"two\n");
        queue.flush(SOON);
        assert_eq!((disk.text().as_str(), queue.dropped().get()), ("one\ntwo\n", 0));
    }

    #[test]
    fn full_disk_drops_lines_and_reports_them_later() {
        let disk = Disk::with_room(2);
        let (report, reported) = channel();
        let queue = Queue::start(disk.clone(), move |lines| report.send(lines).unwrap()).unwrap();
        queue.push(b"one\n");
        queue.push(b"two\nthree\n");
        queue.flush(SOON);

        assert_eq!(queue.dropped().get(), 3);
        assert!(reported.try_recv().is_err(), "it can't be written yet");
        disk.inner().room = 100;
        queue.push(b"four\n");
        queue.push(b"five\n");
        queue.flush(SOON);

        assert_eq!((disk.text().as_str(), reported.recv()), ("on\nfour\nfive\n", Ok(3)));
        assert!(reported.try_recv().is_err(), "it is reported once");
    }

    #[test]
    fn push_to_a_stalled_file_drops_lines_without_waiting() {
        let (gate, closed) = channel();
        let disk = Disk::with_room(usize::MAX);
        let (report, reported) = channel();
        let queue =
            Queue::start(Stalled(closed, disk.clone()), move |lines| report.send(lines).unwrap());
        let (queue, line) = (queue.unwrap(), [b"x".repeat(1023), b"\n".to_vec()].concat());

        for _ in 0..QUEUE_BYTES / 1024 + 7 {
            queue.push(&line);
        }

        assert_eq!(queue.dropped().get(), 7);
        queue.flush(Duration::from_millis(10));
        drop(gate);
        queue.flush(SOON);
        assert_eq!((disk.text().len(), reported.recv()), (QUEUE_BYTES, Ok(7)));
    }
}
