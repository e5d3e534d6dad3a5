//! Replacements for the rules in tests: validators that wait or panic.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use etcd_warden::Stage;
use etcd_warden::admission::{self, Audited, NoReview, Outcome, Policy};
use etcd_warden::internal::admission::timed_out;
use etcd_warden::internal::server::Validator;
use etcd_warden::rules::Settings;

use crate::support::{SOON, until};

/// Makes every long review wait until the gate is opened. Short reviews don't wait, since they
/// would block a worker thread.
#[derive(Default)]
pub struct Gate {
    open: Mutex<bool>,
    opened: Condvar,
    arrived: AtomicUsize,
}

impl Gate {
    fn wait(&self) {
        self.arrived.fetch_add(1, Ordering::SeqCst);
        // If a test fails with a closed gate, the server must be able to end all the same.
        let open = self.open.lock().unwrap();
        drop(self.opened.wait_timeout_while(open, SOON * 2, |open| !*open).unwrap());
    }

    /// Waits until so many reviews have reached the gate.
    pub async fn until_reached_by(&self, count: usize) {
        until("the review is at the gate", async || self.arrived.load(Ordering::SeqCst) >= count)
            .await;
    }

    /// Sends a request, and advances the stopped clock once its review has reached the gate.
    pub async fn delay<T>(&self, time: Duration, request: impl Future<Output = T>) -> T {
        let next = self.arrived.load(Ordering::SeqCst) + 1;
        let pass = async {
            self.until_reached_by(next).await;
            tokio::time::advance(time).await;
        };
        tokio::join!(request, pass).0
    }

    pub fn open(&self) {
        *self.open.lock().unwrap() = true;
        self.opened.notify_all();
    }
}

/// A length between those of the short and the long reviews in these tests.
const SHORT: usize = 100 * 1024;

pub struct Gated(pub Arc<Gate>);

impl Validator for Gated {
    fn review(&self, stage: Stage, body: &[u8]) -> Result<Outcome, NoReview> {
        if body.len() > SHORT {
            self.0.wait();
        }
        admission::review(stage, body, &Policy::new(Settings::default(), Audited::Rejections))
    }

    fn timed_out(&self, stage: Stage, body: &[u8], limit: Duration) -> Result<Outcome, NoReview> {
        timed_out(stage, body, limit, &Policy::new(Settings::default(), Audited::Rejections))
    }
}

/// Panics if the body contains the word `panic`.
pub struct Panicking;

impl Validator for Panicking {
    fn review(&self, stage: Stage, body: &[u8]) -> Result<Outcome, NoReview> {
        assert!(!body.windows(5).any(|bytes| bytes == b"panic"), "asked to");
        admission::review(stage, body, &Policy::new(Settings::default(), Audited::Rejections))
    }

    fn timed_out(&self, stage: Stage, body: &[u8], limit: Duration) -> Result<Outcome, NoReview> {
        timed_out(stage, body, limit, &Policy::new(Settings::default(), Audited::Rejections))
    }
}
