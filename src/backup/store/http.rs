//! Wraps the HTTP client of `object_store`, and replaces each error response by an [`Answer`].
//! Otherwise `object_store` would quote the response in its errors, credentials included, and would
//! give the status only as text.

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

/// Maximum length of an error response's body, in bytes. A longer body counts as empty.
const BODY_MAX: usize = 64 * 1024;

/// Creates HTTP clients whose errors are [`Answer`]s.
#[derive(Clone)]
pub(super) struct AnswerConnector {
    pub inner: Arc<dyn HttpConnector>,
    pub pace: Arc<Pace>,
    /// Secret keys that an error response may repeat, although no request has them in this form.
    pub secret_keys: Vec<String>,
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
        // Azure answers a batch with success even if the request inside has failed.
        let is_azure_batch =
            request.uri().query().is_some_and(|query| query.ends_with("comp=batch"));
        if status.is_success() && !is_azure_batch {
            self.connector.pace.speed_up();
            return Ok(response);
        }

        // `object_store` needs the status of these two responses, so only their body is dropped.
        // 304 answers a conditional request, and a rejected token request can lead to IMDSv1.
        let (mut head, body) = response.into_parts();
        let is_imds_token_request = request.uri().path() == "/latest/api/token";
        if status == StatusCode::NOT_MODIFIED || is_imds_token_request {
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

        let credentials = [credentials_in(&request), self.connector.secret_keys.clone()].concat();
        let answer = Answer::parse(status, text, &credentials);
        let is_transient = answer.is_transient();
        let error = HttpError::new(HttpErrorKind::Unknown, answer);
        if is_transient {
            self.connector.pace.slow_down();
        }
        let may_be_retried = is_transient || status == StatusCode::CONFLICT;
        if !may_be_retried {
            return Err(error);
        }

        // `object_store` decides by the status whether to retry, so it must get a response. When it
        // gives up, it reads the body. This body fails with the `Answer`, and the caller gets that
        // error.
        head.status = status;
        let body = StreamBody::new(stream::iter([Err::<Frame<Bytes>, _>(error)]));
        Ok(HttpResponse::from_parts(head, HttpResponseBody::new(body)))
    }
}

/// Returns the status and the body of a failed request in Azure's response to a batch.
/// `object_store` sends each deletion as a batch with one request.
fn failure_in_batch(batch: &str) -> Option<(StatusCode, &str)> {
    let (_, response) = batch.split_once("HTTP/1.1 ")?;
    let status: StatusCode = response.get(..3)?.parse().ok()?;
    let body = response.find('<').and_then(|start| response.get(start..));
    (!status.is_success()).then(|| (status, body.unwrap_or_default()))
}
