//! Stops the clock of a server in this process, so that its deadlines pass only when a test
//! advances it.

use std::sync::mpsc;

use super::SOON;

/// While it exists, Tokio's time moves only by `tokio::time::advance`. The runtime must have a
/// single thread.
pub struct StoppedClock {
    sender: mpsc::Sender<()>,
}

impl StoppedClock {
    pub fn new() -> Self {
        tokio::time::pause();
        let (sender, dropped) = mpsc::channel();
        // Tokio skips ahead whenever all tasks wait, also for a socket, unless blocking work is
        // under way. If the test hangs, this work ends, and all timeouts pass.
        tokio::task::spawn_blocking(move || dropped.recv_timeout(2 * SOON));
        Self { sender }
    }
}

impl Drop for StoppedClock {
    fn drop(&mut self) {
        tokio::time::resume();
        let is_still_stopped = self.sender.send(()).is_ok();
        assert!(
            is_still_stopped || std::thread::panicking(),
            "the test has waited for a deadline of the stopped clock"
        );
    }
}
