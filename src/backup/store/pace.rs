//! Slows down while a store throttles or fails, and repeats requests until it recovers.
//!
//! The client of `object_store` retries a request only for a few seconds. A longer limit there has
//! three flaws: it would also wait for a wrong endpoint, the request's signature would expire, and
//! each request would retry without regard to the others.

use std::sync::Once;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout_at};

use super::error::Cause;
use super::{SILENCE, Store, within};
use crate::base::telemetry;

/// For how long a listing or a download is repeated.
pub(super) const PATIENCE: Duration = Duration::from_mins(10);
/// Number of objects that are fetched at the same time from a store that keeps up.
const CONCURRENCY_MAX: usize = 128;
/// Time between two retries while the store fails, however many requests wait.
const PAUSE: Duration = Duration::from_secs(1);

/// How many concurrent requests a store can bear at present. All clones of a `Store` share it.
#[derive(Debug)]
pub(super) struct Pace {
    concurrency: AtomicUsize,
    /// The number of successful requests so far.
    successes: AtomicUsize,
    /// The number of transient errors so far.
    errors: AtomicU64,
    /// A failed request must hold this lock for its retry, so that only one retries at a time.
    turn: Mutex<()>,
    /// Keeps the warning about the retries from being repeated.
    warning: Once,
}

impl Pace {
    pub(super) const fn new() -> Self {
        Self {
            concurrency: AtomicUsize::new(CONCURRENCY_MAX),
            successes: AtomicUsize::new(0),
            errors: AtomicU64::new(0),
            turn: Mutex::const_new(()),
            warning: Once::new(),
        }
    }

    /// Returns how many objects to fetch at the same time.
    pub(super) fn concurrency(&self) -> usize {
        self.concurrency.load(Relaxed)
    }

    /// Counts a success. Raises the concurrency by one after about as many successes as the
    /// concurrency, that is, once in each round of requests.
    pub(super) fn speed_up(&self) {
        if self.successes.fetch_add(1, Relaxed).is_multiple_of(self.concurrency()) {
            self.concurrency.update(Relaxed, Relaxed, |now| CONCURRENCY_MAX.min(now + 1));
        }
    }

    /// Counts a transient error, and halves the concurrency.
    pub(super) fn slow_down(&self) {
        self.errors.fetch_add(1, Relaxed);
        self.concurrency.update(Relaxed, Relaxed, |now| now.div_ceil(2));
    }
}

impl Store {
    /// Sends a request, and repeats it for up to `patience` while the store throttles or fails.
    pub(super) async fn patiently<T, F: Future<Output = object_store::Result<T>>>(
        &self,
        patience: Duration,
        request: impl Fn() -> F,
    ) -> Result<T, Cause> {
        let deadline = Instant::now() + patience;
        let mut turn = None;
        loop {
            let errors_before = self.pace.errors.load(Relaxed);
            let cause = match within(SILENCE, request()).await {
                Err(Cause::Answer(answer)) if answer.is_transient() => Cause::Answer(answer),
                // A timeout counts as transient if transient errors arrived meanwhile. The time
                // then went into the client's own retries, as when a gateway is slow to answer 504.
                Err(cause @ Cause::Silence(_))
                    if self.pace.errors.load(Relaxed) > errors_before =>
                {
                    cause
                }
                done => return done,
            };
            if Instant::now() >= deadline {
                return Err(cause);
            }

            self.pace.warning.call_once(|| {
                let minutes = patience.as_secs() / 60;
                let location = &self.location;
                warn(&format!("{location}: {cause}: slows down, and retries for {minutes} min"));
            });

            // After a failed retry, the request keeps its turn during the pause, so that all other
            // waiting requests pause too. Then it queues again.
            if let Some(held) = turn.take() {
                sleep(PAUSE).await;
                drop(held);
            }
            turn = Some(timeout_at(deadline, self.pace.turn.lock()).await.map_err(|_| cause)?);
        }
    }
}

/// Logs a warning, or prints it in a command that has no log.
fn warn(message: &str) {
    if tracing::dispatcher::has_been_set() {
        tracing::warn!("{message}");
    } else {
        telemetry::warn(message);
    }
}
