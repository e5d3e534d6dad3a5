//! Replacements for the rules in tests: validators that wait or panic.

use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use etcd_warden::admission::{self, Audited, NoReview, Outcome, Policy};
use etcd_warden::audit::Stage;
use etcd_warden::rules::Settings;
use etcd_warden::server::Validator;

use crate::support::SOON;

/// Makes every long review wait until the gate is opened. Short reviews don't wait, since they would block a worker
/// thread.
#[derive(Default)]
pub struct Gate {
    open: Mutex<bool>,
    opened: Condvar,
}

impl Gate {
    fn wait(&self) {
        // If a test fails with a closed gate, the server must be able to end all the same.
        let open = self.open.lock().unwrap();
        drop(self.opened.wait_timeout_while(open, SOON * 2, |open| !*open).unwrap());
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
        admission::review(stage, body, &Policy::new(&Settings::default(), Audited::Rejections))
    }

    fn timed_out(&self, stage: Stage, body: &[u8], limit: Duration) -> Result<Outcome, NoReview> {
        admission::timed_out(stage, body, limit, &Policy::new(&Settings::default(), Audited::Rejections))
    }
}

/// Panics if the body contains the word `panic`.
pub struct Panicking;

impl Validator for Panicking {
    fn review(&self, stage: Stage, body: &[u8]) -> Result<Outcome, NoReview> {
        assert!(!body.windows(5).any(|bytes| bytes == b"panic"), "asked to");
        admission::review(stage, body, &Policy::new(&Settings::default(), Audited::Rejections))
    }

    fn timed_out(&self, stage: Stage, body: &[u8], limit: Duration) -> Result<Outcome, NoReview> {
        admission::timed_out(stage, body, limit, &Policy::new(&Settings::default(), Audited::Rejections))
    }
}
