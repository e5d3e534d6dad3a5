//! The probe port, over plain HTTP: liveness, readiness and metrics.

use std::sync::Arc;
use std::time::SystemTime;

use axum::Router;
use axum::extract::{ConnectInfo, RawQuery, Request, State};
use axum::http::{HeaderValue, StatusCode};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::routing::get;

use super::answer::{close, text, with_type};
use super::connections::Answered;
use super::listener::Caller;
use super::readiness::Readiness;

const OPEN_METRICS: HeaderValue =
    HeaderValue::from_static("application/openmetrics-text; version=1.0.0; charset=utf-8");

/// State that the handlers of the probe port share.
#[derive(Clone)]
pub(super) struct Probes {
    pub(super) readiness: Arc<Readiness>,
    pub(super) metrics: Arc<RenderMetrics>,
}

/// Renders the metrics. The argument is whether the process is ready.
type RenderMetrics = dyn Fn(bool) -> Result<String, std::fmt::Error> + Send + Sync;

pub(super) fn router(probes: Probes) -> Router {
    Router::new()
        .route("/livez", get(livez))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .method_not_allowed_fallback(not_get)
        .fallback(no_such_path)
        .with_state(probes)
        .layer(from_fn(close_after_response))
}

// Closes the connection after each response: an idle connection would take a place that the kubelet
// needs.
async fn close_after_response(
    ConnectInfo(peer): ConnectInfo<Caller>,
    request: Request,
    next: Next,
) -> Response {
    let mut response = next.run(request).await;
    close(&mut response);
    peer.on_answered(Answered::WithoutReview);
    response
}

// Checks nothing else: restarting a server because its disk is full would only leave one server
// less.
async fn livez() -> Response {
    text(StatusCode::OK, "alive\n".to_owned())
}

async fn readyz(State(probes): State<Probes>, RawQuery(query): RawQuery) -> Response {
    let report = probes.readiness.report(SystemTime::now());
    let status = if report.is_ready() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let mut pairs = url::form_urlencoded::parse(query.as_deref().unwrap_or_default().as_bytes());
    text(status, report.text(pairs.any(|(key, _)| key == "verbose")))
}

async fn metrics(State(probes): State<Probes>) -> Response {
    let ready = probes.readiness.report(SystemTime::now()).is_ready();
    match (probes.metrics)(ready) {
        Ok(rendered) => with_type(StatusCode::OK, rendered.into(), OPEN_METRICS),
        Err(error) => {
            text(StatusCode::INTERNAL_SERVER_ERROR, format!("metrics can't be rendered: {error}\n"))
        }
    }
}

async fn not_get() -> Response {
    let allow = [("allow", "GET, HEAD")];
    (allow, text(StatusCode::METHOD_NOT_ALLOWED, "only GET is answered here\n".to_owned()))
        .into_response()
}

async fn no_such_path() -> Response {
    let paths = "no such path: ask for /livez, /readyz, /readyz?verbose or /metrics\n";
    text(StatusCode::NOT_FOUND, paths.to_owned())
}
