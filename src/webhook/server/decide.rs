//! Validates a review without blocking other requests. Answers within the deadline, and survives a
//! panic.

use std::borrow::Cow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};

use crate::rules::Levels;
use crate::webhook::admission::{self, NoReview, Outcome, Policy, Stored};
use crate::webhook::audit::Stage;

use super::answer::HttpError;
use super::limits::SHORT_BODY_BYTES;
use super::semaphore::Permit;

/// Validates reviews: the rules, or a test double that is slow or panics.
pub trait Validator: Send + Sync {
    /// Answers a request to a webhook.
    fn review(&self, stage: Stage, body: &[u8]) -> Result<Outcome, NoReview>;

    /// Returns the answer to a review that was not validated within `limit`.
    fn timed_out(&self, stage: Stage, body: &[u8], limit: Duration) -> Result<Outcome, NoReview>;

    /// Returns the levels of the rules, which the server shows in its metrics.
    fn levels(&self) -> Levels {
        Levels::default()
    }
}

/// Validates reviews with the catalogue of rules.
pub struct Rules {
    /// The administrator's settings.
    pub policy: Policy,
    /// The stored Etcds. `None` if there is no cluster.
    pub stored: Option<Arc<dyn Stored>>,
}

impl Rules {
    /// Returns the policy without the levels whose end date has passed.
    fn current_policy(&self) -> Cow<'_, Policy> {
        if self.policy.levels.has_dates() {
            Cow::Owned(self.policy.at(SystemTime::now()))
        } else {
            Cow::Borrowed(&self.policy)
        }
    }
}

impl Validator for Rules {
    fn review(&self, stage: Stage, body: &[u8]) -> Result<Outcome, NoReview> {
        admission::review_with_stored(stage, body, &self.current_policy(), self.stored.as_deref())
    }

    fn timed_out(&self, stage: Stage, body: &[u8], limit: Duration) -> Result<Outcome, NoReview> {
        admission::timed_out(stage, body, limit, &self.current_policy())
    }

    fn levels(&self) -> Levels {
        self.policy.levels.clone()
    }
}

/// A request to a webhook, with its body.
#[derive(Clone)]
pub(super) struct WebhookCall {
    pub(super) stage: Stage,
    pub(super) body: Bytes,
    pub(super) started: Instant,
    /// How long after `started` the server must send the response.
    pub(super) limit: Duration,
    /// Limits how many reviews are validated at once. It is shared, since work that continues after
    /// the deadline must keep it.
    pub(super) permit: Arc<Permit>,
}

/// The outcome of a request, and whether the deadline was met.
pub(super) struct TimedOutcome {
    pub(super) outcome: Outcome,
    /// Whether the deadline passed before the review was validated.
    pub(super) late: bool,
}

impl WebhookCall {
    pub(super) fn deadline(&self) -> Instant {
        self.started + self.limit
    }

    /// Validates the review. If the deadline passes first, returns the answer for that case.
    pub(super) async fn decide(
        &self,
        validator: &Arc<dyn Validator>,
    ) -> Result<TimedOutcome, HttpError> {
        let validated = {
            let validator = Arc::clone(validator);
            let call = self.clone();
            self.run(move || validator.review(call.stage, &call.body))
        };
        // A short body is validated within one poll, which `timeout_at` can't interrupt. So the
        // clock is checked again afterwards.
        if let Ok(finished) = timeout_at(self.deadline(), validated).await
            && Instant::now() < self.deadline()
        {
            let outcome = finished?.map_err(HttpError::NoReview)?;
            return Ok(TimedOutcome { outcome, late: false });
        }

        self.give_up(validator).await
    }

    async fn give_up(&self, validator: &Arc<dyn Validator>) -> Result<TimedOutcome, HttpError> {
        let validator = Arc::clone(validator);
        let call = self.clone();
        let answered = self.run(move || validator.timed_out(call.stage, &call.body, call.limit));
        let outcome = answered.await?.map_err(HttpError::NoReview)?;
        Ok(TimedOutcome { outcome, late: true })
    }

    /// Runs `work` on this thread, or on a thread for blocking work if the body is long. That
    /// thread can't be cancelled: the work continues after the deadline, and keeps the permit.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, HttpError> {
        if self.body.len() <= SHORT_BODY_BYTES {
            return catch_panic(work);
        }

        let permit = Arc::clone(&self.permit);
        let done = spawn_blocking(move || {
            let _permit = permit;
            catch_panic(work)
        });
        done.await.unwrap_or(Err(HttpError::Panicked))
    }
}

// Unwind safe: a panic in `work` leaves no half-changed state that other requests share.
fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, HttpError> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|_| HttpError::Panicked)
}
