//! Counts names, in bounded memory.

use std::cmp::Reverse;
use std::collections::HashMap;

use crate::base::text::shortened;

/// Number of names that remain after the rare ones are folded. Counts are exact for up to twice as
/// many names.
const KEPT_NAMES: usize = 5000;

/// Maximum length of a name, in characters. Longer names are shortened.
const NAME_MAX: usize = 256;

/// Counts how often each name occurs. If there are too many names, the rarest are folded into one
/// count. The count of a name is then a lower bound.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tally {
    counts: HashMap<String, u64>,
    folded: u64,
}

/// A name with its count.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub(crate) struct Row {
    /// The name.
    pub name: String,
    /// How often the name occurs.
    #[serde(rename = "records")]
    pub count: u64,
}

impl Tally {
    /// Counts a name once.
    pub(crate) fn add(&mut self, name: &str) {
        if let Some(count) = self.counts.get_mut(name) {
            *count += 1;
            return;
        }

        if self.counts.len() >= 2 * KEPT_NAMES {
            self.fold();
        }
        *self.counts.entry(shortened(name, NAME_MAX)).or_default() += 1;
    }

    /// Returns the names that are counted separately, the most frequent first, and equally frequent
    /// ones by name.
    pub(crate) fn rows(&self) -> Vec<Row> {
        let mut rows: Vec<Row> = self
            .counts
            .iter()
            .map(|(name, count)| Row { name: name.clone(), count: *count })
            .collect();
        rows.sort_unstable_by(|one, other| {
            (Reverse(one.count), &one.name).cmp(&(Reverse(other.count), &other.name))
        });
        rows
    }

    /// Returns how often the folded names occur in total.
    pub(crate) fn folded(&self) -> u64 {
        self.folded
    }

    fn fold(&mut self) {
        let rare = self.rows().split_off(KEPT_NAMES);
        for row in rare {
            self.counts.remove(&row.name);
            self.folded += row.count;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(name: &str, count: u64) -> Row {
        Row { name: name.into(), count }
    }

    #[test]
    fn rows_are_sorted_by_count() {
        let mut tally = Tally::default();
        for name in ["b", "a", "c", "c", "a", "c"] {
            tally.add(name);
        }
        assert_eq!(
            (tally.rows(), tally.folded()),
            (vec![row("c", 3), row("a", 2), row("b", 1)], 0)
        );
    }

    #[test]
    fn tally_of_many_names_folds_the_rarest() {
        let mut tally = Tally::default();
        for number in 0..100_000 {
            tally.add(&format!("rare-{number}"));
            if number % 10 == 0 {
                tally.add("frequent");
            }
        }

        let rows = tally.rows();
        assert!(rows.len() <= 2 * KEPT_NAMES);
        assert_eq!(rows[0], row("frequent", 10_000));
        assert_eq!(rows.iter().map(|row| row.count).sum::<u64>() + tally.folded(), 110_000);
    }

    #[test]
    fn long_name_is_shortened() {
        let mut tally = Tally::default();
        let long = "x".repeat(10_000);
        tally.add(&long);
        tally.add(&long);
        assert_eq!((tally.rows()[0].count, tally.rows()[0].name.chars().count()), (2, NAME_MAX));
    }
}
