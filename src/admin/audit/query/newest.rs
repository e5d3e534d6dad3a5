//! Keeps the newest records, in bounded memory.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::item::Recorded;

/// Keeps the newest records, whatever the order of arrival. Limits the number of records and their
/// total bytes.
#[derive(Debug)]
pub(crate) struct Newest {
    most: usize,
    bytes_max: usize,
    /// Sorted by time. Records with the same time stay in the order of arrival.
    kept: BTreeMap<(Timestamp, u64), Recorded>,
    added: u64,
    bytes: usize,
}

impl Newest {
    /// Creates an empty collection.
    pub(crate) fn new(most: usize, bytes_max: usize) -> Self {
        Self { most, bytes_max, kept: BTreeMap::new(), added: 0, bytes: 0 }
    }

    /// Adds a record, and drops the oldest ones if a limit is exceeded.
    pub(crate) fn add(&mut self, mut recorded: Recorded) {
        recorded.shrink();
        self.bytes += recorded.line().len();
        self.kept.insert((recorded.entry.time.at, self.added), recorded);
        self.added += 1;

        while self.kept.len() > self.most || self.bytes > self.bytes_max {
            let Some((_, oldest)) = self.kept.pop_first() else { return };
            self.bytes -= oldest.line().len();
        }
    }

    /// Returns the kept records, the oldest first.
    pub(crate) fn kept(&self) -> impl DoubleEndedIterator<Item = &Recorded> {
        self.kept.values()
    }

    /// Returns how many older records were dropped.
    pub(crate) fn left_out(&self) -> u64 {
        self.added - self.kept.len() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::audit::query::item::tests::recorded;

    /// Adds four records, of which the third arrives last. Returns the kept uids, and how many
    /// records were dropped.
    fn newest(most: usize, bytes_max: usize) -> (Vec<String>, u64) {
        let mut newest = Newest::new(most, bytes_max);
        for (uid, minute) in [("1", 1), ("2", 2), ("4", 3), ("3", 2)] {
            newest.add(recorded(|record| {
                uid.clone_into(&mut record.uid);
                record.time = format!("2026-11-29T16:{minute:02}:00.000Z");
            }));
        }
        (newest.kept().map(|recorded| recorded.entry.uid.clone()).collect(), newest.left_out())
    }

    #[test]
    fn oldest_records_are_dropped_first() {
        let length = recorded(|record| "1".clone_into(&mut record.uid)).line().len();
        assert_eq!(newest(9, usize::MAX), (["1", "2", "3", "4"].map(String::from).to_vec(), 0));
        assert_eq!(newest(2, usize::MAX), (["3", "4"].map(String::from).to_vec(), 2));
        assert_eq!(newest(9, 3 * length), (["2", "3", "4"].map(String::from).to_vec(), 1));
        assert_eq!(newest(0, usize::MAX), (vec![], 4));
    }
}
