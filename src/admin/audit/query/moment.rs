//! Parses times that people type: absolute, or relative to now.

use jiff::Timestamp;

use crate::base::util::time::{parse_ago, parse_date};

/// Parses a time that is relative to `now`, such as `2h`, `1h30m` or `7d` ago; or absolute, such as
/// `2026-11-29T16:00:00Z` with any offset. Without an offset, as in `2026-11-29` or
/// `2026-11-29T16:00`, the time is UTC like the times in the log.
pub(crate) fn moment(text: &str, now: Timestamp) -> Option<Timestamp> {
    parse_ago(text, now).or_else(|| parse_date(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moment_parses_absolute_and_relative_times() {
        let now: Timestamp = "2026-11-29T16:00:00Z".parse().unwrap();
        for (text, expected) in [
            ("2h", Some("2026-11-29T14:00:00Z")),
            ("1h30m", Some("2026-11-29T14:30:00Z")),
            ("90s", Some("2026-11-29T15:58:30Z")),
            ("7d", Some("2026-11-22T16:00:00Z")),
            ("2w", Some("2026-11-15T16:00:00Z")),
            ("0s", Some("2026-11-29T16:00:00Z")),
            ("2026-11-28T10:00:00Z", Some("2026-11-28T10:00:00Z")),
            ("2026-11-28T10:00:00+02:00", Some("2026-11-28T08:00:00Z")),
            ("2026-11-28T10:00:00.250Z", Some("2026-11-28T10:00:00.25Z")),
            ("2026-11-28", Some("2026-11-28T00:00:00Z")),
            ("2026-11-28T10:30", Some("2026-11-28T10:30:00Z")),
            ("2026-11-28 10:30", Some("2026-11-28T10:30:00Z")),
            ("", None),
            ("2", None),
            ("-2h", None),
            ("1mo", None),
            ("yesterday", None),
            ("2026-13-01", None),
            ("999999999h", None),
        ] {
            assert_eq!(moment(text, now).map(|at| at.to_string()).as_deref(), expected, "{text:?}");
        }
    }
}
