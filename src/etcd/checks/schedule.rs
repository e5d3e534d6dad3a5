//! Schedules: five-field cron expressions in the format of the CRD's pattern.

use super::{Checked, invalid};
use crate::etcd::field::Field;
use crate::etcd::names::ordinal;
use crate::etcd::scalar::Text;
use croner::parser::CronParser;
use croner::{CivilDateTime, CronDateTime, CronError, Resolution, Weekday};
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

/// The values that one field of a schedule accepts. The source is etcd-druid's CRD, whose pattern compares numbers
/// digit by digit: a range may run backwards within one group of numbers, but never into an earlier group.
struct CronField {
    name: &'static str,
    /// Smallest and largest number.
    numbers: (u64, u64),
    /// Largest number that a range may begin with.
    range_begin: u64,
    /// The first numbers of the second and later groups.
    groups: &'static [u64],
    /// Smallest and largest `a` of `a/step`.
    stepped: (u64, u64),
    /// Largest step; the smallest is 1.
    step: u64,
}

const FIELDS: [CronField; 5] = [
    CronField { name: "minute", numbers: (0, 59), range_begin: 59, groups: &[], stepped: (1, 59), step: 60 },
    CronField {
        name: "hour",
        numbers: (0, 23),
        range_begin: 23,
        groups: &[10, 20],
        stepped: (1, 23),
        step: 24,
    },
    CronField {
        name: "day of month",
        numbers: (1, 31),
        range_begin: 31,
        groups: &[10, 30],
        stepped: (1, 30),
        step: 31,
    },
    CronField { name: "month", numbers: (1, 12), range_begin: 12, groups: &[10], stepped: (1, 12), step: 12 },
    CronField { name: "day of week", numbers: (1, 7), range_begin: 6, groups: &[], stepped: (1, 6), step: 7 },
];

impl CronField {
    fn accepts(&self, text: &str) -> bool {
        if let Some((from, step)) = text.split_once('/') {
            let from = from == "*" || within(from, self.stepped).is_some();
            return from && within(step, (1, self.step)).is_some();
        }
        match text.split_once('-') {
            Some((low, high)) => self.accepts_range(low, high),
            None => text == "*" || within(text, self.numbers).is_some(),
        }
    }

    fn accepts_range(&self, low: &str, high: &str) -> bool {
        match (within(low, (self.numbers.0, self.range_begin)), within(high, self.numbers)) {
            (Some(low), Some(high)) => self.group(low) <= self.group(high),
            _ => false,
        }
    }

    fn group(&self, number: u64) -> usize {
        self.groups.iter().filter(|begin| number >= **begin).count()
    }
}

impl CronField {
    /// Returns the numbers that a valid value contains, one bit for each. A range that runs backwards has none.
    fn contained(&self, text: &str) -> u64 {
        let (low, high) = self.numbers;
        let number = |text: &str| ordinal(text).unwrap_or(low);
        let (from, to, step) = match (text.split_once('/'), text.split_once('-')) {
            (Some((from, step)), _) => (number(from), high, number(step).max(1)),
            (None, Some((from, to))) => (number(from), number(to), 1),
            (None, None) if text == "*" => (low, high, 1),
            (None, None) => (number(text), number(text), 1),
        };
        (from..=to)
            .step_by(usize::try_from(step).unwrap_or(1))
            .fold(0, |numbers, number| numbers | 1 << number)
    }

    /// Returns a regular expression that accepts the same values.
    fn pattern(&self) -> String {
        let from = one_of(self.stepped.0, self.stepped.1);
        let step = one_of(1, self.step);
        let ranges: Vec<String> =
            self.group_bounds().map(|(low, high)| self.range_pattern(low, high)).collect();
        format!(r"(\*|{}|{}|({from}|\*)/{step})", one_of(self.numbers.0, self.numbers.1), ranges.join("|"))
    }

    /// Returns the first and the last number of every group.
    fn group_bounds(&self) -> impl Iterator<Item = (u64, u64)> {
        let begins = std::iter::once(self.numbers.0).chain(self.groups.iter().copied());
        let ends = self.groups.iter().map(|begin| begin - 1).chain([self.numbers.1]);
        begins.zip(ends)
    }

    /// Returns a regular expression for the ranges that begin in a group, from `low` to `high`. They end in the same
    /// group or in a later one.
    fn range_pattern(&self, low: u64, high: u64) -> String {
        format!("{}-{}", one_of(low, high.min(self.range_begin)), one_of(low, self.numbers.1))
    }
}

/// Returns a regular expression for the numbers from `low` to `high`, which must be below 100, without leading zeros:
/// `([0-9]|[1-5][0-9])`.
fn one_of(low: u64, high: u64) -> String {
    let class = |from: u64, to: u64| if from == to { from.to_string() } else { format!("[{from}-{to}]") };
    let decades =
        (low / 10..=high / 10).map(|tens| (tens, low.max(tens * 10) % 10, high.min(tens * 10 + 9) % 10));
    let parts: Vec<String> = decades
        .map(
            |(tens, from, to)| if tens == 0 { class(from, to) } else { format!("{tens}{}", class(from, to)) },
        )
        .collect();
    format!("({})", parts.join("|"))
}

/// Returns the regular expression for a schedule, which the CRD uses.
pub(in crate::etcd) fn schedule_pattern() -> String {
    let fields: Vec<String> = FIELDS.iter().map(CronField::pattern).collect();
    format!("^{}$", fields.join(r"[ \t\n\f\r]+"))
}

fn within(text: &str, (low, high): (u64, u64)) -> Option<u64> {
    ordinal(text).filter(|number| (low..=high).contains(number))
}

/// A schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Schedule {
    /// Whether it contains day 7 of the week, which the cron library of etcd-backup-restore doesn't support.
    pub weekday_7: bool,
    /// The numbers that each field contains, one bit for each.
    numbers: [u64; 5],
    /// Whether the schedule restricts both kinds of days. One of them is enough then, as in every cron.
    is_either_day: bool,
}

impl Schedule {
    /// Parses a schedule. The error names the invalid field.
    fn parse(text: &str) -> Result<Self, String> {
        const BLANKS: [char; 5] = [' ', '\t', '\n', '\u{c}', '\r'];
        if text.starts_with(BLANKS) || text.ends_with(BLANKS) {
            return Err("a schedule has no blanks around it".to_owned());
        }
        let parts: Vec<&str> = text.split(BLANKS).filter(|part| !part.is_empty()).collect();
        let [.., weekday] = parts.as_slice() else { return Err("a schedule has five fields".to_owned()) };
        if parts.len() != FIELDS.len() {
            return Err(format!("a schedule has five fields, this one has {}", parts.len()));
        }
        if let Some((field, part)) = FIELDS.iter().zip(&parts).find(|(field, part)| !field.accepts(part)) {
            return Err(format!("\"{part}\" can't be the {}", field.name));
        }
        let mut numbers = FIELDS.iter().zip(&parts).map(|(field, part)| field.contained(part));
        let restricts = |place: usize| parts.get(place).is_some_and(|part| !part.starts_with('*'));
        Ok(Self {
            weekday_7: *weekday == "7" || weekday.ends_with("-7"),
            numbers: std::array::from_fn(|_| numbers.next().unwrap_or_default()),
            is_either_day: restricts(2) && restricts(4),
        })
    }

    /// Returns the first time after another one, in UTC. Returns `None` if there is none within five years, as for the
    /// 31st of February.
    pub fn next(&self, after: Timestamp) -> Option<Timestamp> {
        const FIVE_YEARS: i64 = 5 * 366 * 86_400;
        // croner would search thousands of years for a date that doesn't exist.
        let [_, _, days, months, _] = self.numbers;
        let has_date = |month: u32| {
            months & (1 << month) != 0 && days.trailing_zeros() <= croner::time::days_in_month(2000, month)
        };
        if !self.is_either_day && !(1..=12).any(has_date) {
            return None;
        }
        let cron = CronParser::builder()
            .dom_and_dow(!self.is_either_day)
            .build()
            .parse(&self.for_kubernetes())
            .ok()?;
        let Utc(next) =
            cron.find_next_occurrence(&Utc(Timestamp::from_second(after.as_second()).ok()?), false).ok()?;
        (next.as_second() - after.as_second() <= FIVE_YEARS).then_some(next)
    }

    /// Writes it for a `CronJob`, which knows neither weekday 7 nor all of these ranges.
    pub(crate) fn for_kubernetes(&self) -> String {
        let [minutes, hours, days, months, weekdays] = self.numbers;
        let field = |numbers: u64, all: std::ops::RangeInclusive<u32>, may_be_any: bool| {
            let contained: Vec<String> = all
                .clone()
                .filter(|number| numbers & (1 << number) != 0)
                .map(|number| number.to_string())
                .collect();
            if may_be_any && contained.len() == all.count() { "*".to_owned() } else { contained.join(",") }
        };
        let weekdays = weekdays & 0x7e | weekdays >> 7 & 1;
        let is_and = !self.is_either_day;
        // With either kind of day, one without numbers adds nothing.
        let (days, weekdays, is_and) = match (is_and, days, weekdays) {
            (false, 0, _) => (u64::MAX, weekdays, true),
            (false, _, 0) => (days, u64::MAX, true),
            _ => (days, weekdays, is_and),
        };
        [
            field(minutes, 0..=59, true),
            field(hours, 0..=23, true),
            field(days, 1..=31, is_and),
            field(months, 1..=12, true),
            field(weekdays, 0..=6, is_and),
        ]
        .join(" ")
    }

    /// Parses a schedule. Returns `None` if it is invalid.
    pub fn read(text: &str) -> Option<Self> {
        Self::parse(text).ok()
    }
}

/// A time for croner, whose own adapter needs a later jiff than kube has.
#[derive(Clone)]
struct Utc(Timestamp);

impl CronDateTime for Utc {
    fn to_civil(&self) -> CivilDateTime {
        let (time, part) = (Offset::UTC.to_datetime(self.0), |part: i8| u32::from(part.unsigned_abs()));
        CivilDateTime::new(
            croner::CivilDate::from_parts_unchecked(time.year().into(), part(time.month()), part(time.day())),
            croner::CivilTime::from_parts_unchecked(
                part(time.hour()),
                part(time.minute()),
                part(time.second()),
            ),
        )
    }

    fn civil_weekday(&self) -> Weekday {
        Weekday::from_days_from_sunday(
            Offset::UTC.to_datetime(self.0).weekday().to_sunday_zero_offset().unsigned_abs().into(),
        )
    }

    fn resolve_civil(&self, civil: CivilDateTime) -> Result<Resolution<Self>, CronError> {
        let [month, day, hour, minute, second] =
            [civil.month(), civil.day(), civil.hour(), civil.minute(), civil.second()]
                .map(|part| i8::try_from(part).unwrap_or(-1));
        let time = DateTime::new(
            i16::try_from(civil.year()).unwrap_or(i16::MAX),
            month,
            day,
            hour,
            minute,
            second,
            0,
        );
        let time =
            time.and_then(|time| Offset::UTC.to_timestamp(time)).map_err(|_| CronError::InvalidTime)?;
        Ok(Resolution::Single(Self(time)))
    }

    fn cmp_instant(&self, other: &Self) -> std::cmp::Ordering {
        self.0.cmp(&other.0)
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Self> {
        Timestamp::from_second(self.0.as_second().checked_add(seconds)?).ok().map(Self)
    }
}

/// Checks that a field is a five-field cron expression.
pub fn schedules(text: &Field<Text<'_>>) -> Checked {
    let Some(text) = text.text() else { return Ok(()) };
    Schedule::parse(text).map(drop).map_err(|fault| {
        invalid(
            "schedules",
            format!(
                "{fault}: write minute, hour, day of month, month and day of week (1-7), each as *, a number, a-b, \
                 a/step or */step, such as \"0 */24 * * *\""
            ),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kubernetes_gets_the_same_times_in_its_own_syntax() {
        for (text, written) in
            [("0 3 * * *", "0 3 * * *"), ("*/30 3 * * 6-7", "0,30 3 * * 0,6"), ("5 1 1 2 1", "5 1 1 2 1")]
        {
            assert_eq!(Schedule::read(text).unwrap().for_kubernetes(), written);
        }
    }

    #[test]
    fn valid_schedules_are_parsed() {
        for text in [
            "* * * * *",
            "0 */24 * * *",
            "*/57 23 30/31 6-12 2/7",
            "0 21-22 30/31 11-12 2/7",
            "59-1 5-3 25-12 3-1 3-1",
            "*/60 * * * 7",
            "0  1 * * 1",
            "1/60 1/24 1/31 1/12 1/7",
        ] {
            assert!(Schedule::read(text).is_some(), "{text}");
        }
    }

    #[test]
    fn invalid_schedules_are_rejected() {
        for text in [
            "",
            "61 23 * * *",
            "60 * * * *",
            "* 24 * * *",
            "* * 0 * *",
            "* * 32 * *",
            "* * * 13 *",
            "* * * * 0",
            "* * * * 8",
            "3 */24 12 *",
            "* * * * * *",
            "@daily",
            "0,30 * * * *",
            "* * * JAN *",
            "* * * * MON",
            "*/0 * * * *",
            "0/5 * * * *",
            " * * * * *",
            "* * * * * ",
            "05 * * * *",
            "* 20-19 * * *",
            "* * 30-29 * *",
            "* * * 10-9 *",
            "* * * * 7-1",
            "* * 31/2 * *",
            "? * * * *",
        ] {
            assert!(Schedule::read(text).is_none(), "{text}");
        }
    }

    #[test]
    fn next_time_is_found() {
        for (text, after, next) in [
            ("0 */24 * * *", "2026-12-20T10:00:00Z", Some("2026-12-21T00:00:00Z")),
            ("*/15 * * * *", "2026-12-20T10:14:59Z", Some("2026-12-20T10:15:00Z")),
            ("*/15 * * * *", "2026-12-20T10:15:00Z", Some("2026-12-20T10:30:00Z")),
            ("30 2 1 1-3 *", "2026-12-20T10:00:00Z", Some("2027-01-01T02:30:00Z")),
            // 2026-12-20 is a Sunday.
            ("0 1 * * 7", "2026-12-20T01:00:00Z", Some("2026-12-27T01:00:00Z")),
            ("0 1 * * 1-5", "2026-12-20T01:00:00Z", Some("2026-12-21T01:00:00Z")),
            ("0 1 25 * 2", "2026-12-20T01:00:00Z", Some("2026-12-22T01:00:00Z")),
            ("0 0 29 2 *", "2026-12-20T01:00:00Z", Some("2028-02-29T00:00:00Z")),
            ("0 0 31 2 *", "2026-12-20T01:00:00Z", None),
            ("59-1 * * * *", "2026-12-20T01:00:00Z", None),
            ("0 1 19-12 * 2", "2026-12-20T01:00:00Z", Some("2026-12-22T01:00:00Z")),
            ("0 1 */2 * 2", "2026-12-20T01:00:00Z", Some("2026-12-29T01:00:00Z")),
        ] {
            let after: Timestamp = after.parse().unwrap();
            let found = Schedule::read(text).unwrap().next(after).map(|time| time.to_string());
            assert_eq!(found.as_deref(), next, "{text}");
        }
    }

    #[test]
    fn weekday_7_is_recognized() {
        for (text, seven) in
            [("0 0 * * 7", true), ("0 0 * * 1-7", true), ("0 0 * * 1/7", false), ("7 7 7 7 *", false)]
        {
            assert_eq!(Schedule::read(text).unwrap().weekday_7, seven, "{text}");
        }
    }
}
