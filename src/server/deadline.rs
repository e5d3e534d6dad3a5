//! Computes how long a request may take: the API server's `?timeout=`, less a margin.

use std::time::Duration;

use super::limits::{DEFAULT_TIMEOUT, LONGEST_TIMEOUT, TIMEOUT_MARGIN};

/// Units of Go's `time.ParseDuration`, in nanoseconds.
const UNITS: [(&str, f64); 8] = [
    ("ns", 1.0),
    ("us", 1e3),
    ("µs", 1e3),
    ("μs", 1e3),
    ("ms", 1e6),
    ("s", 1e9),
    ("m", 6e10),
    ("h", 3.6e12),
];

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

/// Parses a duration in Go's format: `10s`, `500ms`, `1m30s`, `1.5s`. Returns `None` if the
/// duration is negative, or longer than a hundred years.
pub fn go_duration(text: &str) -> Option<Duration> {
    if text == "0" {
        return Some(Duration::ZERO);
    }

    let mut rest = text.strip_prefix('+').unwrap_or(text);
    if rest.is_empty() {
        return None;
    }

    let mut nanoseconds = 0.0;
    while !rest.is_empty() {
        let (number, after) = split_number(rest)?;
        let (unit, after) = split_unit(after)?;
        nanoseconds += number * unit;
        rest = after;
    }

    let seconds = nanoseconds / 1e9;
    if seconds > 3.2e9 { None } else { Duration::try_from_secs_f64(seconds).ok() }
}

fn split_number(text: &str) -> Option<(f64, &str)> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, rest) = text.split_at_checked(end)?;
    Some((number.parse().ok()?, rest))
}

fn split_unit(text: &str) -> Option<(f64, &str)> {
    let end = text.find(|c: char| c.is_ascii_digit() || c == '.').unwrap_or(text.len());
    let (name, rest) = text.split_at_checked(end)?;
    let (_, unit) = UNITS.iter().find(|(unit, _)| *unit == name)?;
    Some((*unit, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn go_duration_parses_the_format_of_go() {
        let table = [
            ("10s", Some(10_000)),
            ("500ms", Some(500)),
            ("1m30s", Some(90_000)),
            ("1.5s", Some(1_500)),
            ("+2s", Some(2_000)),
            ("0", Some(0)),
            ("1h", Some(3_600_000)),
            ("3000us", Some(3)),
            ("3000µs", Some(3)),
            ("", None),
            ("+", None),
            ("10", None),
            ("s", None),
            ("-5s", None),
            ("10 s", None),
            ("1e3s", None),
            ("1.2.3s", None),
            ("10sekunden", None),
            ("99999999999999999999h", None),
        ];
        for (text, milliseconds) in table {
            assert_eq!(go_duration(text), milliseconds.map(Duration::from_millis), "{text:?}");
        }
    }

    #[test]
    fn time_for_reserves_one_second_or_half() {
        let table = [
            (Some("timeout=10s"), 9_000),
            (Some("timeout=30s"), 29_000),
            (Some("timeout=1s"), 500),
            (Some("timeout=1500ms"), 750),
            (Some("dryRun=All&timeout=5s"), 4_000),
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
