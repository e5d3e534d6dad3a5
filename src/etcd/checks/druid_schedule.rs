//! The schedules that etcd-druid's CRD accepts, which are fewer than those of a `CronJob`.

use crate::etcd::names::ordinal;
use crate::text::phrase::{Phrase, phrase, quote};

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

pub(super) fn split_fields(text: &str) -> Result<[&str; 5], Phrase> {
    let parts: Vec<&str> = text.split_ascii_whitespace().collect();
    parts
        .try_into()
        .map_err(|parts: Vec<_>| phrase!("a schedule has five fields, this one has {}", parts.len()))
}

fn within(text: &str, (low, high): (u64, u64)) -> Option<u64> {
    ordinal(text).filter(|number| (low..=high).contains(number))
}

/// Checks that etcd-druid's CRD accepts a schedule. The error names the invalid field.
pub(crate) fn check_druid_schedule(text: &str) -> Result<(), Phrase> {
    if text.trim_ascii() != text {
        return Err("a schedule has no blanks around it".into());
    }
    let invalid = FIELDS.iter().zip(split_fields(text)?).find(|(field, part)| !field.accepts(part));
    invalid.map_or(Ok(()), |(field, part)| Err(phrase!("{} can't be the {}", quote(part), field.name)))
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
