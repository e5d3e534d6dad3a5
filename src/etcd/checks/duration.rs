//! Durations in Go's format: `1h2m3s`, `1.5h`, `300ms`. The CRD's pattern allows fewer spellings
//! than flags do.

use std::time;

use super::{CheckResult, advise_default, invalid};
use crate::base::text::phrase::{choice, phrase, string};
use crate::etcd::json::field::Field;
use crate::etcd::json::scalar::Text;

/// Longer names come before their prefixes, such as `ms` before `m`. Go accepts both spellings of
/// `µs`; the CRD's pattern accepts U+00B5 only.
const UNITS: [(&str, u128); 8] = [
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("ms", 1_000_000),
    ("s", SECOND),
    ("m", 60 * SECOND),
    ("h", 3600 * SECOND),
    ("d", 86_400 * SECOND),
];
const SECOND: u128 = 1_000_000_000;

/// A duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Duration {
    /// The length in nanoseconds. A longer duration than fits counts as `u128::MAX`.
    pub nanoseconds: u128,
}

impl Duration {
    /// More than a century. Go's durations end at 2,562,047 hours, and Go programs can't parse an
    /// Etcd with a longer duration.
    pub(crate) const TOO_LONG: Self = Self { nanoseconds: 1_000_000 * 3_600_000_000_000 };

    /// Parses a duration: one or more groups of digits, an optional fraction and a unit. Days,
    /// signs, blanks and a bare `0` aren't allowed.
    pub(crate) fn read(text: &str) -> Option<Self> {
        if text.contains('d') {
            return None;
        }
        Self::read_with_days(text)
    }

    /// Parses a duration that may also have days, such as `90d`. Go can't parse days, so
    /// etcd-druid's fields don't allow them.
    pub(crate) fn read_with_days(text: &str) -> Option<Self> {
        Self::parse(text, Syntax::Crd)
    }

    fn parse(text: &str, syntax: Syntax) -> Option<Self> {
        let mut rest = text;
        let mut nanoseconds = 0_u128;
        while !rest.is_empty() {
            let (part, tail) = parse_part(rest, syntax)?;
            nanoseconds = nanoseconds.saturating_add(part);
            rest = tail;
        }
        (!text.is_empty()).then_some(Self { nanoseconds })
    }

    /// Parses a time limit, in whole seconds. `None` means no limit: the text is invalid, or 0.
    pub(crate) fn limit(text: &str) -> Option<u64> {
        Self::read(text)?.seconds()
    }

    /// Returns the whole seconds, or `None` if the duration is 0 or too long.
    pub(crate) fn seconds(self) -> Option<u64> {
        if self.is_zero() {
            return None;
        }
        u64::try_from(self.nanoseconds / SECOND).ok()
    }

    /// Returns the seconds without their fraction, as etcd-druid's CRD compares durations.
    pub(crate) const fn whole_seconds(self) -> u128 {
        self.nanoseconds / SECOND
    }

    /// Whether the duration is 0.
    pub(crate) fn is_zero(self) -> bool {
        self.nanoseconds == 0
    }
}

/// Parses a duration as Go does, which also allows `0`, `+5s`, `.5s` and the Greek `μs`. Returns
/// `None` if the duration is negative, or longer than a century.
pub(crate) fn go_duration(text: &str) -> Option<time::Duration> {
    if text == "0" {
        return Some(time::Duration::ZERO);
    }
    if text.contains('d') {
        return None;
    }

    let text = text.strip_prefix('+').unwrap_or(text).replace('\u{3bc}', "µ");
    let duration = Duration::parse(&text, Syntax::Go).filter(|read| *read < Duration::TOO_LONG)?;
    u64::try_from(duration.nanoseconds).ok().map(time::Duration::from_nanos)
}

/// Which spellings of a fraction are accepted.
#[derive(Clone, Copy)]
enum Syntax {
    /// A decimal point needs digits on both sides, as in `1.5s`.
    Crd,
    /// `.5s` and `1.s` are valid too.
    Go,
}

/// Returns the first `<number><unit>` in nanoseconds, and the rest of the text.
fn parse_part(text: &str, syntax: Syntax) -> Option<(u128, &str)> {
    let (whole, rest) = split_digits(text);
    let has_point = rest.starts_with('.');
    let (fraction, rest) = rest.strip_prefix('.').map_or(("", rest), split_digits);
    let lacks_digits = match syntax {
        Syntax::Crd => whole.is_empty() || (has_point && fraction.is_empty()),
        Syntax::Go => whole.is_empty() && fraction.is_empty(),
    };
    if lacks_digits {
        return None;
    }

    let (unit, unit_nanos) = UNITS.iter().find(|(unit, _)| rest.starts_with(unit))?;
    let whole = if whole.is_empty() { 0 } else { whole.parse().unwrap_or(u128::MAX) };
    let whole_nanos = whole.saturating_mul(*unit_nanos);

    // Computes `0.FRACTION × unit` from the last digit to the first, so that a long fraction
    // can't overflow. Rounds up, so that only 0 is read as 0.
    let fraction_nanos = fraction
        .bytes()
        .rfold(0, |sum, digit| (sum + u128::from(digit - b'0') * unit_nanos).div_ceil(10));
    Some((whole_nanos.saturating_add(fraction_nanos), rest.get(unit.len()..)?))
}

fn split_digits(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    text.split_at(end)
}

/// Whether a field takes a duration of 0, which turns its feature off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Zero {
    Allowed,
    Rejected,
}

/// Checks that a field is a duration above 0.
pub(crate) fn durations(text: &Field<Text<'_>>) -> CheckResult {
    check_duration(text, Zero::Rejected)
}

/// Checks that a field is a duration. Zero is allowed, and turns the feature off.
pub(crate) fn durations_or_off(text: &Field<Text<'_>>) -> CheckResult {
    check_duration(text, Zero::Allowed)
}

/// Checks that a field is a duration above 0, which may have days.
pub(crate) fn durations_with_days(text: &Field<Text<'_>>) -> CheckResult {
    let Some(text) = text.text() else { return Ok(()) };
    let Some(duration) = Duration::read_with_days(text) else {
        let fix = phrase!(
            "write numbers with the units s, m, h or d, such as {} or {}",
            string("90d"),
            string("1h30m")
        );
        return Err(invalid("durations", "not a duration", fix));
    };

    check_range(duration, Zero::Rejected)
}

fn check_duration(text: &Field<Text<'_>>, zero: Zero) -> CheckResult {
    let Some(text) = text.text() else { return Ok(()) };

    match Duration::read(text) {
        None if is_negative(text) && zero == Zero::Allowed => Err(invalid(
            "durations",
            "must not be negative",
            phrase!("remove the sign, or write {} to turn it off", string("0s")),
        )),
        None if is_negative(text) => Err(invalid("durations", "must be above 0", advise_default())),
        None => Err(invalid(
            "durations",
            "not a duration",
            phrase!(
                "write numbers with the units ns, us, ms, s, m or h, such as {} or {} (a day is \
                 \"24h\")",
                choice("\"30s\""),
                choice("\"1h30m\"")
            ),
        )),
        Some(duration) => check_range(duration, zero),
    }
}

fn is_negative(text: &str) -> bool {
    text.strip_prefix('-').is_some_and(|rest| Duration::read(rest).is_some())
}

fn check_range(duration: Duration, zero: Zero) -> CheckResult {
    if duration.is_zero() && zero == Zero::Rejected {
        Err(invalid("durations", "must be above 0", advise_default()))
    } else if duration >= Duration::TOO_LONG {
        Err(invalid("durations", "must be below \"1000000h\"", "write a shorter duration"))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_durations_are_parsed() {
        let hours = 3_600_000_000_000;
        for (text, nanoseconds) in [
            ("1h2m3s", hours + 123_000_000_000),
            ("3m735s", 915_000_000_000),
            ("10h5m6m", 10 * hours + 660_000_000_000),
            ("1.5h", hours * 3 / 2),
            ("0s", 0),
            ("0.0h0m", 0),
            ("1µs", 1_000),
            ("1us", 1_000),
            ("0.5ns", 1),
            ("99999999999h", 99_999_999_999 * hours),
        ] {
            assert_eq!(Duration::read(text), Some(Duration { nanoseconds }), "{text}");
        }
    }

    #[test]
    fn invalid_durations_are_rejected() {
        for text in [
            "", "0", "5", "1d", ".5s", "1.s", "-1h", "+1h", "1h 2m", " 1h", "1h ", "hms", "1e3s",
            "1H", "1μs",
        ] {
            assert_eq!(Duration::read(text), None, "{text}");
        }
    }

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
            ("3000\u{3bc}s", Some(3)),
            (".5s", Some(500)),
            ("5.s", Some(5_000)),
            ("1m.5s", Some(60_500)),
            ("30m1h", Some(5_400_000)),
            ("0s", Some(0)),
            (".s", None),
            ("1d", None),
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
            assert_eq!(
                go_duration(text),
                milliseconds.map(time::Duration::from_millis),
                "{text:?}"
            );
        }
    }

    #[test]
    fn rejection_explains_what_is_wrong() {
        let rejection =
            |text: &'static str, zero| match check_duration(&Field::Set(Text(text.into())), zero) {
                Ok(()) => String::new(),
                Err(rejected) => format!("{rejected:?}"),
            };
        for (text, zero, expected) in [
            ("-5s", Zero::Rejected, "must be above 0"),
            ("-5s", Zero::Allowed, "must not be negative"),
            ("0s", Zero::Rejected, "must be above 0"),
            ("0s", Zero::Allowed, ""),
            ("-5", Zero::Rejected, "not a duration"),
            ("--5s", Zero::Allowed, "not a duration"),
            ("1000000h", Zero::Allowed, "must be below"),
            ("999999h", Zero::Rejected, ""),
        ] {
            let message = rejection(text, zero);
            assert!(message.contains(expected), "{text}: {message}");
            assert_eq!(message.is_empty(), expected.is_empty(), "{text}: {message}");
        }
    }

    #[test]
    fn huge_numbers_do_not_overflow() {
        let huge = format!("{}h", "9".repeat(500));
        assert_eq!(Duration::read(&huge), Some(Duration { nanoseconds: u128::MAX }));
        let long = format!("0.{}1s", "0".repeat(500));
        assert_eq!(Duration::read(&long), Some(Duration { nanoseconds: 1 }));
    }
}
