//! Handles a request to a webhook, from its headers to its response.
//!
//! A full server answers 503 at once, and the API server tries again.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::EXPECT;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use tokio::time::{Instant, timeout_at};

use crate::webhook::audit::Stage;

use super::answer::{self, HttpError};
use super::audit_log::AuditLog;
use super::body::{self, ReceivedBody};
use super::deadline::time_for;
use super::decide::{TimedOutcome, Validator, WebhookCall};
use super::listener::Caller;
use super::log;
use super::metrics::ServerMetrics;
use super::semaphore::{FairSemaphore, Permit};

/// State that both webhooks share.
pub(super) struct Webhooks {
    pub(super) validator: Arc<dyn Validator>,
    pub(super) audit_log: Option<Arc<AuditLog>>,
    /// Permits for validating short reviews, whose body has up to `SHORT_BODY_BYTES`.
    pub(super) short: Arc<FairSemaphore>,
    /// Permits for reading and validating longer reviews, which bound the memory.
    pub(super) long: Arc<FairSemaphore>,
    pub(super) metrics: Arc<ServerMetrics>,
}

impl Webhooks {
    /// Answers a request to the webhook `stage`.
    pub(super) async fn answer(&self, stage: Stage, peer: &Caller, request: Request) -> Response {
        let started = Instant::now();
        let _in_flight = self.metrics.in_flight(stage);
        let answered = self.handle(stage, peer, request, started).await;
        if let Err(error) = &answered {
            self.metrics.count_http_error(error);
        }

        let response = answered.unwrap_or_else(IntoResponse::into_response);
        self.metrics.count_response(stage, response.status(), started.elapsed());
        response
    }

    async fn handle(
        &self,
        stage: Stage,
        peer: &Caller,
        request: Request,
        started: Instant,
    ) -> Result<Response, HttpError> {
        let limit = time_for(request.uri().query());
        let (head, mut body) = request.into_parts();
        let received = match body::check(&head.headers, &body) {
            // A client that sends `Expect: 100-continue` has not sent its body yet, so there is
            // nothing to discard.
            Err(error) if head.headers.contains_key(EXPECT) => return Err(error),
            Err(error) => Err(error),
            Ok(()) => self.receive(peer, &mut body, started, limit).await,
        };

        if received.as_ref().is_err_and(HttpError::should_discard_body) {
            body::discard(&mut body).await;
        }

        let (body, permit) = received?;
        self.metrics.observe_body_length(body.len());
        self.validate(WebhookCall { stage, body, started, limit, permit: Arc::new(permit) }).await
    }

    /// Reads the body, and waits for a permit to validate the review. A short body needs no permit
    /// while it arrives, so that slow clients delay no other request.
    async fn receive(
        &self,
        peer: &Caller,
        body: &mut Body,
        started: Instant,
        limit: Duration,
    ) -> Result<(Bytes, Permit), HttpError> {
        let deadline = started + limit;
        // A client that is rejected after half of its time can try again in the other half.
        let queue_deadline = started + limit / 2;

        match body::read(body, deadline).await? {
            ReceivedBody::Whole(bytes) => {
                peer.on_body_received();
                Ok((bytes, wait_for_permit(&self.short, peer, queue_deadline).await?))
            }
            ReceivedBody::Begun(begun) => {
                let permit = wait_for_permit(&self.long, peer, queue_deadline).await?;
                let bytes = body::read_rest(body, begun, deadline).await?;
                peer.on_body_received();
                Ok((bytes, permit))
            }
        }
    }

    async fn validate(&self, call: WebhookCall) -> Result<Response, HttpError> {
        let TimedOutcome { mut outcome, late } = call
            .decide(&self.validator)
            .await
            .map_err(|error| error.refine_with_body(&call.body))?;
        self.metrics.count_decision(&outcome, late);

        let started = call.started;
        let deadline = call.deadline();

        if let Some(audit_log) = &self.audit_log {
            let line = audit_log.take_line(&call, &mut outcome).await;
            // Frees the permit: other reviews needn't wait for the audit log as well.
            drop(call);
            if let Some(line) = line {
                audit_log.write(line, deadline, &outcome.facts.uid).await;
            }
        }

        log::decision(&outcome.facts, started.elapsed());
        Ok(answer::review(outcome.body))
    }
}

async fn wait_for_permit(
    semaphore: &Arc<FairSemaphore>,
    peer: &Caller,
    deadline: Instant,
) -> Result<Permit, HttpError> {
    timeout_at(deadline, semaphore.acquire(peer.address())).await.map_err(|_| HttpError::Overloaded)
}
