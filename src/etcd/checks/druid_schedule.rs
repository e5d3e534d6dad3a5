//! The schedules that etcd-druid's CRD accepts, which are fewer than a `CronJob` accepts.

use std::ops::RangeInclusive;

use crate::base::text::phrase::{Phrase, phrase, quote};
use crate::etcd::names::ordinal;

/// The values that the regular expression in etcd-druid's CRD accepts for one field of a schedule.
///
/// That expression checks the order of a range only roughly. It splits the numbers into *groups*,
/// such as the hours 0 to 9, 10 to 19 and 20 to 23. A range may run backwards within a group, as
/// `15-12` does, but never into an earlier group, as `15-3` would.
struct DruidCronField {
    name: &'static str,
    /// Smallest and largest number.
    numbers: RangeInclusive<u64>,
    /// Largest number that a range may begin with.
    range_start_max: u64,
    /// The first numbers of the second and later groups.
    group_starts: &'static [u64],
    /// Smallest and largest `a` of `a/step`.
    step_starts: RangeInclusive<u64>,
    /// Largest `step` of `a/step`. The smallest is 1.
    step_max: u64,
}

const CRON_FIELDS: [DruidCronField; 5] = [
    DruidCronField {
        name: "minute",
        numbers: 0..=59,
        range_start_max: 59,
        group_starts: &[],
        step_starts: 1..=59,
        step_max: 60,
    },
    DruidCronField {
        name: "hour",
        numbers: 0..=23,
        range_start_max: 23,
        group_starts: &[10, 20],
        step_starts: 1..=23,
        step_max: 24,
    },
    DruidCronField {
        name: "day of month",
        numbers: 1..=31,
        range_start_max: 31,
        group_starts: &[10, 30],
        step_starts: 1..=30,
        step_max: 31,
    },
    DruidCronField {
        name: "month",
        numbers: 1..=12,
        range_start_max: 12,
        group_starts: &[10],
        step_starts: 1..=12,
        step_max: 12,
    },
    DruidCronField {
        name: "day of week",
        numbers: 1..=7,
        range_start_max: 6,
        group_starts: &[],
        step_starts: 1..=6,
        step_max: 7,
    },
];

impl DruidCronField {
    fn accepts(&self, text: &str) -> bool {
        if let Some((from, step)) = text.split_once('/') {
            let is_valid_start = from == "*" || parse_within(from, &self.step_starts).is_some();
            return is_valid_start && parse_within(step, &(1..=self.step_max)).is_some();
        }

        match text.split_once('-') {
            Some((low, high)) => self.accepts_range(low, high),
            None => text == "*" || parse_within(text, &self.numbers).is_some(),
        }
    }

    fn accepts_range(&self, low: &str, high: &str) -> bool {
        let Some(low) = parse_within(low, &(*self.numbers.start()..=self.range_start_max)) else {
            return false;
        };
        let Some(high) = parse_within(high, &self.numbers) else { return false };
        self.group(low) <= self.group(high)
    }

    fn group(&self, number: u64) -> usize {
        self.group_starts.iter().filter(|begin| number >= **begin).count()
    }

    /// Returns a regular expression that accepts the same values.
    fn pattern(&self) -> String {
        let from = numbers_pattern(*self.step_starts.start(), *self.step_starts.end());
        let step = numbers_pattern(1, self.step_max);
        let ranges: Vec<String> =
            self.group_bounds().map(|(low, high)| self.range_pattern(low, high)).collect();
        format!(
            r"(\*|{}|{}|({from}|\*)/{step})",
            numbers_pattern(*self.numbers.start(), *self.numbers.end()),
            ranges.join("|")
        )
    }

    /// Returns the first and the last number of every group.
    fn group_bounds(&self) -> impl Iterator<Item = (u64, u64)> {
        let begins =
            std::iter::once(*self.numbers.start()).chain(self.group_starts.iter().copied());
        let ends = self.group_starts.iter().map(|begin| begin - 1).chain([*self.numbers.end()]);
        begins.zip(ends)
    }

    /// Returns a regular expression for the ranges that begin in a group, from `low` to `high`.
    /// Such a range ends in the same group or in a later group.
    fn range_pattern(&self, low: u64, high: u64) -> String {
        format!(
            "{}-{}",
            numbers_pattern(low, high.min(self.range_start_max)),
            numbers_pattern(low, *self.numbers.end())
        )
    }
}

/// Returns a regular expression for the numbers from `low` to `high`, which must be below 100,
/// without leading zeros: `([0-9]|[1-5][0-9])`.
fn numbers_pattern(low: u64, high: u64) -> String {
    let decades: Vec<String> =
        (low / 10..=high / 10).map(|tens| decade_pattern(tens, low, high)).collect();
    format!("({})", decades.join("|"))
}

/// Returns a regular expression for the numbers from `low` to `high` whose tens digit is `tens`.
fn decade_pattern(tens: u64, low: u64, high: u64) -> String {
    let from = low.max(tens * 10) % 10;
    let to = high.min(tens * 10 + 9) % 10;
    let units = if from == to { from.to_string() } else { format!("[{from}-{to}]") };
    if tens == 0 { units } else { format!("{tens}{units}") }
}

/// Returns the regular expression for a schedule, which the CRD uses.
pub(crate) fn schedule_pattern() -> String {
    let fields: Vec<String> = CRON_FIELDS.iter().map(DruidCronField::pattern).collect();
    format!("^{}$", fields.join(r"[ \t\n\f\r]+"))
}

pub(super) fn split_fields(text: &str) -> Result<[&str; 5], Phrase> {
    let mut parts = text.split_ascii_whitespace();
    let fields = std::array::from_fn(|_| parts.next().unwrap_or_default());
    if fields.contains(&"") || parts.next().is_some() {
        let count = text.split_ascii_whitespace().count();
        return Err(phrase!("a schedule has five fields, this one has {}", count));
    }
    Ok(fields)
}

fn parse_within(text: &str, range: &RangeInclusive<u64>) -> Option<u64> {
    ordinal(text).filter(|number| range.contains(number))
}

/// Checks that etcd-druid's CRD accepts a schedule. The error names the invalid field.
pub(crate) fn check_druid_schedule(text: &str) -> Result<(), Phrase> {
    if text.trim_ascii() != text {
        return Err("a schedule has no blanks around it".into());
    }
    let invalid =
        CRON_FIELDS.iter().zip(split_fields(text)?).find(|(field, part)| !field.accepts(part));
    invalid
        .map_or(Ok(()), |(field, part)| Err(phrase!("{} can't be the {}", quote(part), field.name)))
}

#[cfg(test)]
mod tests {
    use super::*;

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
            assert!(check_druid_schedule(text).is_err(), "{text}");
        }
    }
}
