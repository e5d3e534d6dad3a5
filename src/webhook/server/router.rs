//! The routes of the webhook port, and what happens to every response.

use std::sync::Arc;

use axum::Router;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use axum::routing::post;
use tokio_util::sync::CancellationToken;

use crate::webhook::audit::Stage;

use super::answer::{HttpError, close};
use super::connections::Answered;
use super::handler::Webhooks;
use super::listener::Caller;

/// Creates the router. Once `draining` is cancelled, every response closes its connection.
pub(super) fn router(webhooks: Arc<Webhooks>, draining: CancellationToken) -> Router {
    Router::new()
        .route("/validate", post(validate))
        .route("/mutate", post(mutate))
        .method_not_allowed_fallback(async || HttpError::NotPost)
        .fallback(async || HttpError::NoSuchPath)
        .with_state(webhooks)
        .layer(from_fn_with_state(draining, track_connection))
}

async fn validate(
    State(webhooks): State<Arc<Webhooks>>,
    ConnectInfo(peer): ConnectInfo<Caller>,
    request: Request,
) -> Response {
    webhooks.answer(Stage::Validate, &peer, request).await
}

async fn mutate(
    State(webhooks): State<Arc<Webhooks>>,
    ConnectInfo(peer): ConnectInfo<Caller>,
    request: Request,
) -> Response {
    webhooks.answer(Stage::Mutate, &peer, request).await
}

async fn track_connection(
    State(draining): State<CancellationToken>,
    ConnectInfo(peer): ConnectInfo<Caller>,
    request: Request,
    next: Next,
) -> Response {
    peer.on_headers_received();
    let mut response = next.run(request).await;
    if draining.is_cancelled() {
        close(&mut response);
    }

    // Only a review is answered with 200. Every other response of this port is an error.
    let is_review = response.status() == StatusCode::OK;
    peer.on_answered(if is_review { Answered::WithReview } else { Answered::WithoutReview });
    response
}
