//! Reads request bodies, with limits for size and time.
//!
//! A *short* body, of up to [`SHORT_BODY_BYTES`], is read in one go. A *long* one is read in two
//! steps, so that the handler can wait for a permit before the rest takes up memory.

use axum::body::{Body, HttpBody};
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use tokio::time::{Instant, timeout, timeout_at};

use super::answer::HttpError;
use super::limits::{BODY_BYTES, DISCARD_TIME, DISCARDED_BYTES, LONG_BODY_TIME, SHORT_BODY_BYTES};

/// Checks the content type and the announced length before the server reads the body.
pub(super) fn check(headers: &HeaderMap, body: &Body) -> Result<(), HttpError> {
    check_type(headers)?;
    if announced_length(body) > BODY_BYTES { Err(HttpError::LongBody) } else { Ok(()) }
}

/// Checks that the content type is `application/json`, with or without parameters.
fn check_type(headers: &HeaderMap) -> Result<(), HttpError> {
    let found = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let media_type = found.split(';').next().unwrap_or_default().trim();
    if media_type.eq_ignore_ascii_case("application/json") {
        Ok(())
    } else {
        Err(HttpError::NotJson)
    }
}

/// What has been read of a body.
pub(super) enum ReceivedBody {
    /// A complete body: a short one, or one that arrived in one piece.
    Whole(Bytes),
    /// The beginning of a long body.
    Begun(BytesMut),
}

/// Reads a short body, or the beginning of a long one.
pub(super) async fn read(body: &mut Body, deadline: Instant) -> Result<ReceivedBody, HttpError> {
    before_deadline(deadline, async {
        let mut buffer = BytesMut::new();
        while let Some(data) = next_chunk(body).await? {
            // Most bodies arrive in one piece, which needs no copy.
            if buffer.is_empty() && body.is_end_stream() {
                return Ok(ReceivedBody::Whole(data));
            }

            if buffer.is_empty() {
                buffer.reserve(
                    announced_length(body).saturating_add(data.len()).min(SHORT_BODY_BYTES),
                );
            }

            buffer.extend_from_slice(&data);
            if buffer.len() > SHORT_BODY_BYTES {
                return Ok(ReceivedBody::Begun(buffer));
            }
        }

        Ok(ReceivedBody::Whole(buffer.freeze()))
    })
    .await
}

/// Reads the rest of a long body.
pub(super) async fn read_rest(
    body: &mut Body,
    mut begun: BytesMut,
    deadline: Instant,
) -> Result<Bytes, HttpError> {
    before_deadline(deadline.min(Instant::now() + LONG_BODY_TIME), async {
        begun.reserve(announced_length(body).min(BODY_BYTES));
        while let Some(data) = next_chunk(body).await? {
            if begun.len() + data.len() > BODY_BYTES {
                return Err(HttpError::LongBody);
            }
            begun.extend_from_slice(&data);
        }
        Ok(begun.freeze())
    })
    .await
}

async fn before_deadline<T>(
    deadline: Instant,
    reading: impl Future<Output = Result<T, HttpError>>,
) -> Result<T, HttpError> {
    timeout_at(deadline, reading).await.unwrap_or(Err(HttpError::SlowBody))
}

async fn next_chunk(body: &mut Body) -> Result<Option<Bytes>, HttpError> {
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(HttpError::BrokenBody)?;
        if let Ok(data) = frame.into_data() {
            return Ok(Some(data));
        }
    }
    Ok(None)
}

/// Returns how many bytes are still to come, according to the client's `Content-Length`.
fn announced_length(body: &Body) -> usize {
    usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX)
}

/// Reads and drops the rest of an unwanted body, for a limited time. Closing a connection with
/// unread bytes would cause a TCP reset, and the client would lose the response.
pub(super) async fn discard(body: &mut Body) {
    let rest = async {
        let mut bytes = 0;
        while let Some(Ok(frame)) = body.frame().await {
            bytes += frame.data_ref().map_or(0, Bytes::len);
            if bytes > DISCARDED_BYTES {
                return;
            }
        }
    };
    // A client that is slower may lose the response.
    let _ = timeout(DISCARD_TIME, rest).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_json(content_type: &str) -> bool {
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, content_type.parse().unwrap());
        check_type(&headers).is_ok()
    }

    #[test]
    fn json_may_have_parameters() {
        for accepted in
            ["application/json", "application/json; charset=utf-8", "Application/JSON ;v=1"]
        {
            assert!(is_json(accepted), "{accepted}");
        }
        for rejected in
            ["", "text/plain", "application/jsonp", "application/yaml", "json", "text/json"]
        {
            assert!(!is_json(rejected), "{rejected}");
        }
        assert!(check_type(&HeaderMap::new()).is_err());
    }
}
