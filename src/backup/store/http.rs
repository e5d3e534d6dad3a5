//! Replaces each error response by an [`Answer`], before the store's client sees the response. That
//! client would quote the response in its errors, and has its status only as text.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::stream;
use http_body_util::{BodyExt as _, Limited, StreamBody};
use hyper::StatusCode;
use hyper::body::Frame;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpResponseBody, HttpService,
};

use super::answer::{Answer, credentials_in};
use super::pace::Pace;

/// A longer error response is ignored, in bytes.
const BODY_MAX: usize = 64 * 1024;

/// Creates HTTP clients whose errors are [`Answer`]s.
#[derive(Clone)]
pub(super) struct AnswerConnector {
    pub inner: Arc<dyn HttpConnector>,
    pub pace: Arc<Pace>,
    /// The keys that the store knows, although no request has them as they are written.
    pub keys: Vec<String>,
}

impl std::fmt::Debug for AnswerConnector {
    // Keys must not be logged.
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("AnswerConnector")
    }
}

impl HttpConnector for AnswerConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let inner = self.inner.connect(options)?;
        Ok(HttpClient::new(AnswerClient { inner, connector: self.clone() }))
    }
}

#[derive(Debug)]
struct AnswerClient {
    inner: HttpClient,
    connector: AnswerConnector,
}

#[async_trait]
impl HttpService for AnswerClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let response = self.inner.execute(request.clone()).await?;
        let status = response.status();
        let is_batch = request.uri().query().is_some_and(|query| query.ends_with("comp=batch"));
        if status.is_success() && !is_batch {
            self.connector.pace.speed_up();
            return Ok(response);
        }

        // The client needs these statuses: for a condition, and to fall back to IMDSv1.
        let (mut head, body) = response.into_parts();
        if status == StatusCode::NOT_MODIFIED || request.uri().path() == "/latest/api/token" {
            return Ok(HttpResponse::from_parts(head, Bytes::new().into()));
        }

        let body = Limited::new(body, BODY_MAX).collect().await;
        let body = body.map_or_default(http_body_util::Collected::to_bytes);
        let text = String::from_utf8_lossy(&body);
        let failure =
            if status.is_success() { failure_in_batch(&text) } else { Some((status, &*text)) };
        let Some((status, text)) = failure else {
            return Ok(HttpResponse::from_parts(head, body.clone().into()));
        };

        let credentials = [credentials_in(&request), self.connector.keys.clone()].concat();
        let answer = Answer::parse(status, text, &credentials);
        let is_transient = answer.is_transient();
        let error = HttpError::new(HttpErrorKind::Unknown, answer);
        if is_transient {
            self.connector.pace.slow_down();
        } else if status != StatusCode::CONFLICT {
            return Err(error);
        }

        // The client repeats a request by its status. When it gives up, it reads the body, and
        // returns the body's error.
        head.status = status;
        let body = StreamBody::new(stream::iter([Err::<Frame<Bytes>, _>(error)]));
        Ok(HttpResponse::from_parts(head, HttpResponseBody::new(body)))
    }
}

/// Returns the status and the body of a failed request in Azure's response to a batch. The client
/// sends each deletion as a batch.
fn failure_in_batch(batch: &str) -> Option<(StatusCode, &str)> {
    let (_, response) = batch.split_once("HTTP/1.1 ")?;
    let status: StatusCode = response.get(..3)?.parse().ok()?;
    let body = response.find('<').and_then(|start| response.get(start..));
    (!status.is_success()).then(|| (status, body.unwrap_or_default()))
}
