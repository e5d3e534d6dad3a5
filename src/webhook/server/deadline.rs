//! Computes how long a request may take: the API server's `?timeout=`, less a margin.
//!
//! At the deadline, `/validate` rejects with code 504, and `/mutate` allows the request unchanged.
//! A request whose body is incomplete by then gets HTTP 408.

use std::time::Duration;

use super::limits::{DEFAULT_TIMEOUT, LONGEST_TIMEOUT, TIMEOUT_MARGIN};
use crate::etcd::checks::go_duration;

/// Returns the time for a request, from its query string (`timeout=10s`): a second less than the
/// API server waits, but at least half of that. Without a valid time-out, assumes that the API
/// server waits 10 s.
pub(super) fn time_for(query: Option<&str>) -> Duration {
    let timeouts = url::form_urlencoded::parse(query.unwrap_or_default().as_bytes());
    let timeout =
        timeouts.filter(|(key, _)| key == "timeout").find_map(|(_, value)| go_duration(&value));
    let timeout = timeout.filter(|timeout| !timeout.is_zero()).unwrap_or(DEFAULT_TIMEOUT);
    let timeout = timeout.min(LONGEST_TIMEOUT);
    timeout.saturating_sub(TIMEOUT_MARGIN).max(timeout / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_for_reserves_one_second_or_half() {
        let table = [
            (Some("timeout=10s"), 9_000),
            (Some("timeout=30s"), 29_000),
            (Some("timeout=1s"), 500),
            (Some("timeout=1500ms"), 750),
            (Some("dryRun=All&timeout=5s"), 4_000),
            (Some("timeout=1.5s"), 750),
            (Some("timeout=500ms"), 250),
            (Some("timeout=1m0s"), 29_000),
            (Some("timeout=1h"), 29_000),
            (Some("timeout=0s"), 9_000),
            (Some("timeout=soon"), 9_000),
            (Some("timeout=-3s"), 9_000),
            (Some(""), 9_000),
            (None, 9_000),
        ];
        for (query, milliseconds) in table {
            assert_eq!(time_for(query), Duration::from_millis(milliseconds), "{query:?}");
        }
    }
}
