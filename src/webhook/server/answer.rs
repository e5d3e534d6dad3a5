//! The responses of the webhook port: a review, or a short text that says what to do.

use axum::body::Body;
use axum::http::header::{ALLOW, CONNECTION, CONTENT_TYPE, RETRY_AFTER};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};

use crate::webhook::admission::{NoReview, is_manifest};

use super::limits::{BODY_BYTES, LONG_BODY_TIME};

const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");
const JSON: HeaderValue = HeaderValue::from_static("application/json");
const CLOSE: HeaderValue = HeaderValue::from_static("close");

const WRAP_MANIFEST: &str = "wrap it with `etcd-warden review FILE | curl -d @- …`";

/// Why a request gets no review. Each variant has a distinct status or message.
#[derive(Debug, thiserror::Error)]
pub(super) enum HttpError {
    #[error(transparent)]
    NoReview(#[from] NoReview),
    #[error("the body is a manifest, not an AdmissionReview: {WRAP_MANIFEST}")]
    Manifest,
    #[error(
        "the body begins with a byte order mark, which JSON doesn't allow: save it as UTF-8 \
         without a BOM"
    )]
    ByteOrderMark,
    #[error("the body ended early: {0}")]
    BrokenBody(axum::Error),
    #[error("no such path: post an AdmissionReview to /validate or /mutate")]
    NoSuchPath,
    #[error("only POST is answered here: post an AdmissionReview as JSON")]
    NotPost,
    #[error(
        "the body did not arrive in time: send it faster. A long one may take {} s, regardless of \
         ?timeout=",
        LONG_BODY_TIME.as_secs()
    )]
    SlowBody,
    #[error(
        "the body is longer than {BODY_BYTES} bytes, more than two objects and an envelope: no API \
         server sends that"
    )]
    LongBody,
    #[error(
        "the content type is not application/json: send the AdmissionReview as JSON, with that \
         header. For a manifest, {WRAP_MANIFEST}"
    )]
    NotJson,
    #[error(
        "the review could not be validated because of a defect in etcd-warden: see its log, and \
         report it"
    )]
    Panicked,
    #[error("too many reviews at once: try again in a second, or add replicas")]
    Overloaded,
}

impl HttpError {
    /// Replaces `NoReview` by a more specific error, if the body shows a usual mistake of people
    /// who post a file: it is a manifest, or begins with a byte order mark.
    pub(super) fn refine_with_body(self, body: &[u8]) -> Self {
        if !matches!(self, Self::NoReview(_)) {
            return self;
        }
        if is_manifest(body) {
            return Self::Manifest;
        }

        match body {
            [0xEF, 0xBB, 0xBF, ..] | [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] => Self::ByteOrderMark,
            _ => self,
        }
    }

    /// Whether the server should read and drop the rest of the body before it answers. After these
    /// errors the client may still be sending, and would otherwise lose the response.
    pub(super) fn should_discard_body(&self) -> bool {
        matches!(self, Self::LongBody | Self::NotJson | Self::Overloaded)
    }

    fn status(&self) -> StatusCode {
        match self {
            Self::NoReview(_) | Self::Manifest | Self::ByteOrderMark | Self::BrokenBody(_) => {
                StatusCode::BAD_REQUEST
            }
            Self::NoSuchPath => StatusCode::NOT_FOUND,
            Self::NotPost => StatusCode::METHOD_NOT_ALLOWED,
            Self::SlowBody => StatusCode::REQUEST_TIMEOUT,
            Self::LongBody => StatusCode::PAYLOAD_TOO_LARGE,
            Self::NotJson => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::Panicked => StatusCode::INTERNAL_SERVER_ERROR,
            Self::Overloaded => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        let mut response = text(self.status(), format!("{self}\n"));
        let headers = response.headers_mut();
        match self {
            Self::NotPost => drop(headers.insert(ALLOW, HeaderValue::from_static("POST"))),
            Self::Overloaded => drop(headers.insert(RETRY_AFTER, HeaderValue::from_static("1"))),
            Self::SlowBody => close(&mut response),
            _ => {}
        }

        response
    }
}

/// Returns the text of the HTTP 400 for a body that is no review.
pub(crate) fn explain_no_review(error: NoReview, body: &[u8]) -> String {
    HttpError::NoReview(error).refine_with_body(body).to_string()
}

/// Returns a response with an AdmissionReview.
pub(super) fn review(body: Vec<u8>) -> Response {
    with_type(StatusCode::OK, body.into(), JSON)
}

/// Returns a response with plain text.
pub(super) fn text(status: StatusCode, text: String) -> Response {
    with_type(status, text.into(), TEXT)
}

/// Makes the server close the connection after this response.
pub(super) fn close(response: &mut Response) {
    response.headers_mut().insert(CONNECTION, CLOSE);
}

pub(super) fn with_type(status: StatusCode, body: Body, content_type: HeaderValue) -> Response {
    let mut response = (status, body).into_response();
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}
