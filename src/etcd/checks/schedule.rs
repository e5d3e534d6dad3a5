//! Schedules: cron expressions as in a `CronJob`, and the expressions that etcd-druid's CRD
//! accepts.

use std::ops::RangeInclusive;

use super::druid_schedule::{check_druid_schedule, split_fields};
use super::{CheckResult, invalid};
use crate::base::text::phrase::{Phrase, phrase, quote, string};
use crate::etcd::json::field::Field;
use crate::etcd::json::scalar::Text;
use jiff::civil::Date;
use jiff::tz::Offset;
use jiff::{Timestamp, ToSpan as _};

/// The values of one field of a schedule.
struct CronField {
    name: &'static str,
    least: u32,
    most: u32,
    /// Names of the numbers from `least` on.
    names: &'static [&'static str],
}

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];

const CRON_FIELDS: [CronField; 5] = [
    CronField { name: "minute", least: 0, most: 59, names: &[] },
    CronField { name: "hour", least: 0, most: 23, names: &[] },
    CronField { name: "day of month", least: 1, most: 31, names: &[] },
    CronField { name: "month", least: 1, most: 12, names: &MONTHS },
    CronField { name: "day of week", least: 0, most: 7, names: &WEEKDAYS },
];

impl CronField {
    /// Returns the numbers in one item of a list, one bit for each. A range that runs backwards has
    /// no numbers.
    fn read_item(&self, item: &str) -> Option<u64> {
        // Day 7 is another name for Sunday, so a range without an end stops before it.
        let last = if self.names == WEEKDAYS { 6 } else { self.most };
        if item == "*" {
            return Some(all_between(self.least, last));
        }

        let (range, step) =
            item.split_once('/').map_or((item, None), |(range, step)| (range, Some(step)));
        let (from, to) = match range.split_once('-') {
            Some((from, to)) => (self.read_number(from)?, self.read_number(to)?),
            None if matches!(range, "*" | "?") => (self.least, last),
            None => {
                let from = self.read_number(range)?;
                // `5/10` means from 5 to the end, in steps of 10.
                (from, if step.is_some() { last.max(from) } else { from })
            }
        };

        // At the end of a range, Sunday is day 7, so that `SAT-SUN` doesn't run backwards.
        let to = if to == 0 && from > 0 && self.names == WEEKDAYS { 7 } else { to };
        let step = step.map_or(Some(1), |step| step.parse().ok().filter(|step| *step > 0))?;
        if step == 1 {
            return Some(all_between(from, to));
        }
        Some((from..=to).step_by(step).fold(0, |numbers, number| numbers | 1 << number))
    }

    fn read_number(&self, text: &str) -> Option<u32> {
        let number = text.parse().ok().or_else(|| self.read_name(text))?;
        (self.least..=self.most).contains(&number).then_some(number)
    }

    fn read_name(&self, text: &str) -> Option<u32> {
        let (number, _) =
            (self.least..).zip(self.names).find(|(_, name)| name.eq_ignore_ascii_case(text))?;
        Some(number)
    }
}

/// Returns one bit for each number from `from` to `to`.
const fn all_between(from: u32, to: u32) -> u64 {
    u64::MAX << from & u64::MAX >> (63 - to)
}

const CRON_MACROS: [(&str, &str); 7] = [
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
    ("@monthly", "0 0 1 * *"),
    ("@weekly", "0 0 * * 0"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@hourly", "0 * * * *"),
];

fn expand_macro(text: &str) -> &str {
    let text = text.trim();
    CRON_MACROS.iter().find(|(name, _)| *name == text).map_or(text, |(_, fields)| fields)
}

/// Returns a regular expression for the syntax of a schedule, which the CRD uses. The pattern
/// doesn't limit the numbers.
pub(crate) fn own_schedule_pattern() -> String {
    let fields = CRON_FIELDS.each_ref().map(|field| {
        let number = format!("(?i:{})", [&[r"\+?[0-9]+"], field.names].concat().join("|"));
        let item = format!(r"([*?]|{number}(-{number})?)(/\+?[0-9]+)?");
        format!("{item}(,{item})*")
    });
    format!(r"^\s*({}|{})\s*$", CRON_MACROS.map(|(name, _)| name).join("|"), fields.join(r"\s+"))
}

/// A schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Schedule {
    /// Whether the schedule contains day 7 of the week, which the cron library of
    /// etcd-backup-restore doesn't support.
    pub weekday_7: bool,
    /// For each of [`CRON_FIELDS`], the set of its numbers: bit `n` is set if it contains `n`.
    numbers: [u64; 5],
    /// Whether the schedule restricts both the day of month and the day of week. A match of either
    /// is enough then, as in a `CronJob`.
    is_either_day: bool,
}

impl Schedule {
    /// Parses a schedule. The error names the invalid field.
    pub(crate) fn parse(text: &str) -> Result<Self, Phrase> {
        let parts @ [_, _, day, _, weekday] = split_fields(expand_macro(text))?;
        // An item without numbers is a range that runs backwards. It is valid only in a schedule
        // that etcd-druid's CRD accepts.
        let is_valid = |numbers: &u64| *numbers != 0 || check_druid_schedule(text).is_ok();
        let mut numbers = [0; 5];
        for ((field, part), numbers) in CRON_FIELDS.iter().zip(parts).zip(&mut numbers) {
            for item in part.split(',') {
                let read = field.read_item(item).filter(is_valid);
                *numbers |=
                    read.ok_or_else(|| phrase!("{} can't be the {}", quote(item), field.name))?;
            }
        }

        Ok(Self {
            weekday_7: weekday == "7" || weekday.ends_with("-7"),
            numbers,
            is_either_day: !has_wildcard(day) && !has_wildcard(weekday),
        })
    }

    /// Whether the schedule is ever due, unlike the 31st of February.
    pub(crate) fn is_ever_due(&self) -> bool {
        self.next(Timestamp::UNIX_EPOCH).is_some()
    }

    /// Returns the first time after `after` at which the schedule is due, in UTC. Returns `None` if
    /// there is no such time within five years, as for the 31st of February.
    pub(crate) fn next(&self, after: Timestamp) -> Option<Timestamp> {
        const FIVE_YEARS_IN_DAYS: usize = 5 * 366;

        let [minutes, hours, ..] = self.numbers;
        let after = Offset::UTC.to_datetime(after);
        let dates = after.date().series(1.day()).take(FIVE_YEARS_IN_DAYS);
        // Two matching dates are enough: only on the day of `after` can all times be over.
        let next = dates.filter(|date| self.has_date(*date)).take(2).find_map(|date| {
            let times_in = |hour| list(minutes, 0..=59).map(move |min| date.at(hour, min, 0, 0));
            list(hours, 0..=23).flat_map(times_in).find(|time| *time > after)
        })?;
        Offset::UTC.to_timestamp(next).ok()
    }

    fn has_date(&self, date: Date) -> bool {
        let [_, _, days, months, weekdays] = self.numbers;
        let has_day = contains(days, date.day());
        // Sunday is day 0 or day 7.
        let has_weekday = contains(weekdays, date.weekday().to_sunday_zero_offset())
            || contains(weekdays, date.weekday().to_monday_one_offset());
        let fits = if self.is_either_day { has_day || has_weekday } else { has_day && has_weekday };
        fits && contains(months, date.month())
    }

    /// Formats the schedule for a `CronJob`, with lists in place of ranges. A `CronJob` accepts
    /// neither weekday 7 nor a range that runs backwards.
    pub(crate) fn for_kubernetes(&self) -> String {
        let [minutes, hours, days, months, weekdays] = self.numbers;

        // Move Sunday from bit 7 to bit 0.
        let weekdays = weekdays & 0x7f | weekdays >> 7 & 1;

        // A `CronJob` runs on a match of either day field only if neither field is `*`. So to keep
        // that meaning, write even a full field as a list.
        let keeps_either_day = self.is_either_day && days != 0 && weekdays != 0;
        let format_days = if keeps_either_day { format_list } else { format_field };

        // If either field may match and one is empty, the other alone decides. The empty field then
        // becomes `*`.
        let every_number = u64::MAX;
        let (days, weekdays) = match (days, weekdays) {
            (0, _) if self.is_either_day => (every_number, weekdays),
            (_, 0) if self.is_either_day => (days, every_number),
            _ => (days, weekdays),
        };

        [
            format_field(minutes, 0..=59),
            format_field(hours, 0..=23),
            format_days(days, 1..=31),
            format_field(months, 1..=12),
            format_days(weekdays, 0..=6),
        ]
        .join(" ")
    }

    /// Parses a schedule. Returns `None` for an invalid text.
    pub(crate) fn read(text: &str) -> Option<Self> {
        Self::parse(text).ok()
    }
}

fn has_wildcard(field: &str) -> bool {
    field.split(',').any(|item| matches!(item, "*" | "?" | "*/1" | "?/1"))
}

/// Formats the bits in `numbers` as `*` if all are set, and otherwise as a list.
fn format_field(numbers: u64, all: RangeInclusive<i8>) -> String {
    let has_all = all.clone().all(|number| contains(numbers, number));
    if has_all { "*".to_owned() } else { format_list(numbers, all) }
}

fn format_list(numbers: u64, all: RangeInclusive<i8>) -> String {
    list(numbers, all).map(|number| number.to_string()).collect::<Vec<_>>().join(",")
}

fn list(numbers: u64, all: RangeInclusive<i8>) -> impl Iterator<Item = i8> {
    all.filter(move |number| contains(numbers, *number))
}

const fn contains(numbers: u64, number: i8) -> bool {
    numbers & (1 << number) != 0
}

/// Checks that a field is a five-field cron expression.
pub(crate) fn schedules(text: &Field<Text<'_>>) -> CheckResult {
    let Some(text) = text.text() else { return Ok(()) };
    Schedule::parse(text).map(drop).map_err(|problem| {
        let fix = phrase!(
            "write minute, hour, day of month, month and day of week, such as {}",
            string("0 3 * * 1-5")
        );
        invalid("schedules", problem, fix)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kubernetes_gets_the_same_times_in_its_own_syntax() {
        for (text, written) in [
            ("0 3 * * *", "0 3 * * *"),
            ("*/30 3 * * 6-7", "0,30 3 * * 0,6"),
            ("5 1 1 2 1", "5 1 1 2 1"),
        ] {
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
            "60 * * * *",
            "* * 0 * *",
            "* * * * 8",
            "* * * * * *",
            "*/0 * * * *",
            "* 22-2,5 * * *",
            "@every 1h",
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
            ("0 1 * * 0", "2026-12-20T01:00:00Z", Some("2026-12-27T01:00:00Z")),
            ("0 1 ? * SAT-SUN", "2026-12-26T01:00:00Z", Some("2026-12-27T01:00:00Z")),
            ("05,35 1-9/4 * jan 6,7", "2027-01-02T01:35:00Z", Some("2027-01-02T05:05:00Z")),
            ("@monthly", "2026-12-20T01:00:00Z", Some("2027-01-01T00:00:00Z")),
            ("0 1 * * 1-5", "2026-12-20T01:00:00Z", Some("2026-12-21T01:00:00Z")),
            ("0 1 25 * 2", "2026-12-20T01:00:00Z", Some("2026-12-22T01:00:00Z")),
            ("0 0 29 2 *", "2026-12-20T01:00:00Z", Some("2028-02-29T00:00:00Z")),
            ("0 0 31 2 *", "2026-12-20T01:00:00Z", None),
            ("59-1 * * * *", "2026-12-20T01:00:00Z", None),
            ("0 1 19-12 * 2", "2026-12-20T01:00:00Z", Some("2026-12-22T01:00:00Z")),
            ("0 1 */2 * 2", "2026-12-20T01:00:00Z", Some("2026-12-21T01:00:00Z")),
        ] {
            let after: Timestamp = after.parse().unwrap();
            let found = Schedule::read(text).unwrap().next(after).map(|time| time.to_string());
            assert_eq!(found.as_deref(), next, "{text}");
        }
    }

    /// The expected days are those of `getRange` and `dayMatches` in robfig/cron 3.0.1.
    #[test]
    fn days_are_those_of_a_cron_job() {
        let odd = "1,3,5,7,9,11,13,15,17,19,21,23,25,27,29,31";
        for (text, there) in [
            ("0 3 * * */2", "0 3 * * 0,2,4,6".to_owned()),
            ("0 3 * * 1/2", "0 3 * * 1,3,5".to_owned()),
            ("0 3 * * 2/2", "0 3 * * 2,4,6".to_owned()),
            ("0 3 */2 * 6", format!("0 3 {odd} * 6")),
            ("0 3 */2 * *", format!("0 3 {odd} * *")),
            ("0 3 5 * 1,*", "0 3 5 * *".to_owned()),
        ] {
            assert_eq!(Schedule::read(text).unwrap().for_kubernetes(), there, "{text}");
        }
    }

    #[test]
    fn weekday_7_is_recognized() {
        for (text, seven) in [
            ("0 0 * * 7", true),
            ("0 0 * * 1-7", true),
            ("0 0 * * 1/7", false),
            ("7 7 7 7 *", false),
        ] {
            assert_eq!(Schedule::read(text).unwrap().weekday_7, seven, "{text}");
        }
    }
}
