//! Reads bytes that another thread sends, so that a quiet stream doesn't hold up the other logs.

use std::io::{self, BufRead as _, Cursor, Read};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

/// The total time that reads of a followed stream may block. Then a read returns `WouldBlock`, so
/// that the other logs have their turn, and the budget begins again.
const WAIT_BUDGET: Duration = Duration::from_millis(100);
/// Number of batches that wait for the reader. Each has at most 16 KiB.
const QUEUED_MAX: usize = 64;

/// Whether a log is followed: at its end the reader waits for more, as `tail -f` does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Follow {
    No,
    Yes,
}

/// The bytes of a log, in pieces of any size. It ends at an error, or when the sender is dropped.
pub(crate) type BatchReceiver = Receiver<io::Result<Vec<u8>>>;

/// A stream of batches. If it is followed, a pause is the error `WouldBlock`.
#[derive(Debug)]
pub(super) struct Batches {
    receiver: BatchReceiver,
    current: Cursor<Vec<u8>>,
    follow: Follow,
    /// What is left of [`WAIT_BUDGET`].
    wait_left: Duration,
}

impl Batches {
    pub(super) fn new(receiver: BatchReceiver, follow: Follow) -> Self {
        Self { receiver, current: Cursor::default(), follow, wait_left: WAIT_BUDGET }
    }

    /// Returns the next batch, or `None` at the end.
    fn receive(&mut self) -> io::Result<Option<Vec<u8>>> {
        if self.follow == Follow::No {
            return self.receiver.recv().ok().transpose();
        }

        let began = Instant::now();
        let received = self.receiver.recv_timeout(self.wait_left);
        self.wait_left = self.wait_left.saturating_sub(began.elapsed());
        match received {
            Ok(batch) => batch.map(Some),
            Err(RecvTimeoutError::Disconnected) => Ok(None),
            Err(RecvTimeoutError::Timeout) => {
                self.wait_left = WAIT_BUDGET;
                Err(io::ErrorKind::WouldBlock.into())
            }
        }
    }
}

impl Read for Batches {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.fill_buf()?.is_empty() {
            let Some(batch) = self.receive()? else { return Ok(0) };
            self.current = Cursor::new(batch);
        }
        self.current.read(buffer)
    }
}

/// Starts a thread that reads a pipe or a device. The thread exits at the end of the input, after
/// an error, or when it finds the receiver dropped.
pub(super) fn read_in_thread(input: impl Read + Send + 'static) -> io::Result<BatchReceiver> {
    let (sender, receiver) = sync_channel(QUEUED_MAX);
    let mut input = io::BufReader::with_capacity(16 * 1024, input);
    std::thread::Builder::new().name("audit-input".to_owned()).spawn(move || {
        loop {
            let batch = match input.fill_buf() {
                Ok([]) => return,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                read => read.map(<[u8]>::to_vec),
            };

            input.consume(batch.as_ref().map_or(0, Vec::len));
            let has_failed = batch.is_err();
            if sender.send(batch).is_err() || has_failed {
                return;
            }
        }
    })?;
    Ok(receiver)
}
