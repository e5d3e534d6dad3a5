//! Parses times that people type, and that the program prints. A time without an offset is UTC.

use jiff::civil::{Date, Time};
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;
use jiff::{SignedDuration, Span, SpanRelativeTo, Timestamp};

/// Parses every form: a date with or without a time, a time of day, `now`, or how long ago.
pub(crate) fn parse_any(text: &str, now: Timestamp) -> Option<Timestamp> {
    parse_date(text).or_else(|| parse_time_of_day(text, now)).or_else(|| parse_ago(text, now))
}

/// Parses a date with a time, such as `2026-11-29 16:00:00 UTC` or `2026-11-29T16:00+01:00`.
pub(crate) fn parse_date_and_time(text: &str) -> Option<Timestamp> {
    let (date, time, offset) = parse_pieces(text)?;
    offset.to_timestamp(date.to_datetime(time?)).ok()
}

/// Parses a date. The time defaults to midnight.
fn parse_date(text: &str) -> Option<Timestamp> {
    let (date, time, offset) = parse_pieces(text)?;
    offset.to_timestamp(date.to_datetime(time.unwrap_or_default())).ok()
}

/// Parses how long ago: `now`, `1h30m` or `10 minutes ago`.
fn parse_ago(text: &str, now: Timestamp) -> Option<Timestamp> {
    let text = text.trim();
    if text == "now" {
        return Some(now);
    }

    // jiff reads 14:65:00 as a duration, but it is a mistyped time of day.
    if text.contains(':') {
        return None;
    }

    let span: Span = text.strip_suffix(" ago").unwrap_or(text).parse().ok()?;
    // A day has 24 hours, because UTC has no daylight saving time.
    let duration = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
    if duration.is_negative() {
        return None;
    }
    now.checked_sub(duration).ok()
}

/// Returns when a clock last showed this time, such as `9:05` or `14:05:30+02:00`.
fn parse_time_of_day(text: &str, now: Timestamp) -> Option<Timestamp> {
    // Require a leading `T` or a colon: a bare `1405` may be a duration, an index or a revision.
    let clock = text.trim().strip_prefix('T').or_else(|| text.contains(':').then_some(text))?;
    // The parser needs a date, which is then ignored.
    let (_, time, offset) = parse_pieces(&format!("2000-01-01 {clock}"))?;
    let today = offset.to_timestamp(offset.to_datetime(now).date().to_datetime(time?)).ok()?;
    if today <= now { Some(today) } else { today.checked_sub(SignedDuration::from_hours(24)).ok() }
}

/// Rewrites a text such as `2026-11-29 9:05 +01:00` to ISO 8601, and parses that.
fn parse_pieces(text: &str) -> Option<(Date, Option<Time>, Offset)> {
    let text = text.trim();
    let text =
        ["UTC", "utc"].iter().find_map(|zone| text.strip_suffix(zone)).unwrap_or(text).trim_end();
    let iso = match text.split_once([' ', 'T', 't']) {
        Some((date, clock)) => {
            let clock = clock.trim_start().replace(" +", "+").replace(" -", "-");
            let hour_has_one_digit = clock.find(':') == Some(1);
            let zero = if hour_has_one_digit { "0" } else { "" };
            format!("{date}T{zero}{clock}")
        }
        None => text.to_owned(),
    };

    let pieces = Pieces::parse(&iso).ok()?;
    let offset = match pieces.to_numeric_offset() {
        Some(offset) => offset,
        // Reject `[Europe/Berlin]` without an offset: daylight saving skips and repeats times.
        None if pieces.time_zone_annotation().is_some() => return None,
        None => Offset::UTC,
    };
    Some((pieces.date(), pieces.time(), offset))
}

/// Returns the first whole second after a time.
pub(crate) fn next_second(time: Timestamp) -> Timestamp {
    Timestamp::from_second(time.as_second() + 1).unwrap_or(time)
}

/// Returns a time for people: `2026-11-29 16:00:00`, in UTC.
pub(crate) fn shown(time: Timestamp) -> impl std::fmt::Display {
    time.strftime("%Y-%m-%d %H:%M:%S")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Option<String> {
        parse_any(text, "2026-12-25T02:46:00Z".parse().unwrap()).map(|time| time.to_string())
    }

    #[test]
    fn date_and_offset_count() {
        for text in [
            "2026-11-29T16:00",
            "2026-11-29 16:00:00",
            " 2026-11-29  16:00:00 UTC\n",
            "2026-11-29T16:00:00Z",
            "2026-11-29T17:00:00+01:00",
            "2026-11-29 17:00:00 +0100",
            "2026-11-29 16:00:00 +0000 UTC",
            "2026-11-29 8:00 -08:00",
            "2026-11-29T17:00+01:00[Europe/Berlin]",
            "20261129T160000Z",
        ] {
            assert_eq!(parsed(text).as_deref(), Some("2026-11-29T16:00:00Z"), "{text:?}");
            assert_eq!(
                parse_date_and_time(text).map(|time| time.to_string()),
                parsed(text),
                "{text:?}"
            );
        }
    }

    #[test]
    fn time_without_a_date_is_in_the_past() {
        for (text, expected) in [
            ("2:05", "2026-12-25T02:05:00Z"),
            ("9:05", "2026-12-24T09:05:00Z"),
            ("02:46:01", "2026-12-24T02:46:01Z"),
            ("14:05 UTC", "2026-12-24T14:05:00Z"),
            ("14:05Z", "2026-12-24T14:05:00Z"),
            ("T1405", "2026-12-24T14:05:00Z"),
            ("14:05+02:00", "2026-12-24T12:05:00Z"),
            ("04:00+02:00", "2026-12-25T02:00:00Z"),
            ("18:00-08:00", "2026-12-25T02:00:00Z"),
            ("now", "2026-12-25T02:46:00Z"),
            ("7d", "2026-12-18T02:46:00Z"),
            ("2w", "2026-12-11T02:46:00Z"),
            ("1h30m", "2026-12-25T01:16:00Z"),
            ("2h", "2026-12-25T00:46:00Z"),
            ("10 minutes ago", "2026-12-25T02:36:00Z"),
        ] {
            assert_eq!(parsed(text).as_deref(), Some(expected), "{text:?}");
            assert_eq!(
                parse_date_and_time(text),
                None,
                "{text:?} would mean another time tomorrow"
            );
        }
    }

    #[test]
    fn no_part_of_a_time_is_ignored() {
        for text in [
            "",
            "10",
            "200230",
            "25:00",
            "14:65:00",
            "41:05:00",
            "1d 14:05:00",
            "1mo",
            "999999999h",
            "9:05 pm",
            "14:05 CET",
            "14:05[Europe/Berlin]",
            "2026-11",
            "2026-11-31 16:00",
            "2026-11-29T16:00[Europe/Berlin]",
            "29.11.2026 16:00",
            "-2h",
            "yesterday 14:05",
        ] {
            assert_eq!(parsed(text), None, "{text:?}");
        }
    }
}
