//! Validates a review without blocking other requests. Answers within the deadline, and survives a panic.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};

use crate::admission::{Audited, Enforcement, FullPolicy, NoReview, Options, Outcome, Stored};
use crate::audit::Stage;
use crate::rules::Settings;

use super::answer::Rejection;
use super::limits::SHORT_BODY_BYTES;
use super::turns::Turn;

/// Validates reviews: the rules, or a test double that is slow or panics.
pub trait Validator: Send + Sync {
    /// Answers a request to a webhook.
    fn review(&self, stage: Stage, body: &[u8]) -> Result<Outcome, NoReview>;

    /// Returns the answer to a review that was not validated within `limit`.
    fn timed_out(&self, stage: Stage, body: &[u8], limit: Duration) -> Result<Outcome, NoReview>;
}

/// Validates reviews with the catalogue of rules. It owns what a [`FullPolicy`] borrows.
pub(crate) struct Rules {
    pub(crate) settings: Settings,
    pub(crate) options: Options,
    pub(crate) audited: Audited,
    pub(crate) enforcement: Enforcement,
    pub(crate) stored: Option<Arc<dyn Stored>>,
    pub(crate) docs_url: Option<String>,
}

impl Rules {
    fn policy(&self) -> FullPolicy<'_> {
        FullPolicy {
            settings: &self.settings,
            options: &self.options,
            audited: self.audited,
            enforcement: self.enforcement,
            stored: self.stored.as_deref(),
            docs_url: self.docs_url.as_deref(),
        }
    }
}

impl Validator for Rules {
    fn review(&self, stage: Stage, body: &[u8]) -> Result<Outcome, NoReview> {
        self.policy().review(stage, body)
    }

    fn timed_out(&self, stage: Stage, body: &[u8], limit: Duration) -> Result<Outcome, NoReview> {
        self.policy().timed_out(stage, body, limit)
    }
}

/// A request to a webhook, with its body.
#[derive(Clone)]
pub(super) struct Call {
    pub(super) stage: Stage,
    pub(super) body: Bytes,
    pub(super) started: Instant,
    /// How long after `started` the server must send the response.
    pub(super) limit: Duration,
    /// The request's place among the short or the long reviews. Work that continues after the deadline keeps it.
    pub(super) place: Arc<Turn>,
}

/// The decision on a request.
pub(super) struct Decided {
    pub(super) outcome: Outcome,
    /// Whether the deadline passed before the review was validated.
    pub(super) late: bool,
}

impl Call {
    pub(super) fn deadline(&self) -> Instant {
        self.started + self.limit
    }

    /// Validates the review. If the deadline passes first, returns the answer for that case.
    pub(super) async fn decide(&self, validate: &Arc<dyn Validator>) -> Result<Decided, Rejection> {
        let (validating, call) = (Arc::clone(validate), self.clone());
        let validated = self.run(move || validating.review(call.stage, &call.body));
        match timeout_at(self.deadline(), validated).await {
            Ok(outcome) if Instant::now() < self.deadline() => {
                Ok(Decided { outcome: outcome??, late: false })
            }
            _ => self.give_up(validate).await,
        }
    }

    async fn give_up(&self, validate: &Arc<dyn Validator>) -> Result<Decided, Rejection> {
        let (validating, call) = (Arc::clone(validate), self.clone());
        let answered = self.run(move || validating.timed_out(call.stage, &call.body, call.limit));
        Ok(Decided { outcome: answered.await??, late: true })
    }

    /// Runs `work` on this thread, or on a thread for blocking work if the body is long. That thread can't be
    /// cancelled: after the deadline it continues, and keeps its place.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Rejection> {
        if self.body.len() <= SHORT_BODY_BYTES {
            return catch(work);
        }
        let place = Arc::clone(&self.place);
        let done = spawn_blocking(move || {
            let _place = place;
            catch(work)
        });
        done.await.unwrap_or(Err(Rejection::Panicked))
    }
}

// Unwind safe: a panic in `work` leaves no half-changed state that other requests share.
fn catch<T>(work: impl FnOnce() -> T) -> Result<T, Rejection> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|_| Rejection::Panicked)
}
