//! Reads the API server's clock.

use std::time::{Duration, SystemTime};

use hyper::Request;
use hyper::header::DATE;
use jiff::fmt::rfc2822::DateTimeParser;
use kube::Client;
use kube::client::Body;

use super::{CallError, Target};

/// Needs no permission.
const PATH: &str = "/version";

/// Clocks that differ by less agree: the header has whole seconds, and is as old as the response.
const TOLERANCE: Duration = Duration::from_mins(1);

/// Returns the present time by the API server's clock, from the header `Date` of any response.
pub(crate) async fn api_server_time(client: &Client) -> Result<SystemTime, CallError> {
    let exchange = async {
        let request = Request::get(PATH).body(Body::empty()).map_err(kube::Error::HttpError)?;
        let (head, body) = client.send(request).await?.into_parts();
        // An unread body would close the connection.
        body.collect_bytes().await?;
        Ok(head.headers)
    };
    let target = Target::all("get", PATH);
    let headers = target.clone().call(exchange).await?;

    let date = headers.get(DATE).and_then(|date| parse_date(date.as_bytes()));
    let date = date.ok_or_else(|| {
        target.unexpected_answer(
            "the answer has no valid header Date: let the API server's proxy pass it on",
        )
    })?;

    let own = SystemTime::now();
    let difference = own.duration_since(date).unwrap_or_else(|ahead| ahead.duration());
    Ok(if difference < TOLERANCE { own } else { date })
}

fn parse_date(header: &[u8]) -> Option<SystemTime> {
    DateTimeParser::new().parse_timestamp(header).ok().map(SystemTime::from)
}
