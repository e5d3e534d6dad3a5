//! Recognizes a record that several exports have, in bounded memory.

use std::collections::{BTreeSet, VecDeque};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, RandomState};

use super::entry::Entry;
use super::item::Recorded;

/// Number of records that are remembered, in about 4 MiB.
pub(super) const REMEMBERED_MAX: usize = 100_000;
/// How many earlier records [`EqualCalls`] compares. Equal records have the same millisecond, so a
/// server writes them at most this many lines apart.
const NEIGHBOURS_MAX: usize = 256;

/// Remembers the newest records. Merged logs bring the copies of a record one after the other, so
/// the limit only matters for exports that follow each other in one log.
#[derive(Debug)]
pub(super) struct Seen {
    records_max: usize,
    hasher: RandomState,
    /// The time of each record in milliseconds, and its hash.
    records: BTreeSet<(i64, u64)>,
    /// The time of the newest record that was forgotten.
    forgotten: Option<i64>,
    /// Number of records that were older than `forgotten`, and so may be undetected copies.
    uncertain: u64,
}

impl Default for Seen {
    fn default() -> Self {
        Self::new(REMEMBERED_MAX)
    }
}

impl Seen {
    fn new(records_max: usize) -> Self {
        Self {
            records_max,
            hasher: RandomState::new(),
            records: BTreeSet::new(),
            forgotten: None,
            uncertain: 0,
        }
    }

    /// Adds a record. Returns `false` if it is a copy of a remembered one.
    pub(super) fn insert(&mut self, recorded: &Recorded) -> bool {
        let millis = recorded.entry.time.at.as_millisecond();
        let hash = self.hasher.hash_one((identify(&recorded.entry), recorded.equal_calls));
        if !self.records.insert((millis, hash)) {
            return false;
        }

        self.uncertain += u64::from(self.forgotten.is_some_and(|forgotten| millis < forgotten));
        if self.records.len() > self.records_max {
            let oldest = self.records.pop_first().map(|(millis, _)| millis);
            self.forgotten = self.forgotten.max(oldest);
        }
        true
    }

    /// Returns the number of records that may be copies of forgotten ones.
    pub(super) fn uncertain(&self) -> u64 {
        self.uncertain
    }
}

/// Counts equal records in a file that a server has written, where each line is a call of its own.
/// The API server gives each call another uid, but a load test sends one review again and again.
/// [`Seen`] hashes the count with the record, so that it doesn't drop such calls as copies.
#[derive(Debug, Default)]
pub(super) struct EqualCalls(VecDeque<u64>);

impl EqualCalls {
    /// Adds a record, and returns how many equal ones came before it.
    pub(super) fn add(&mut self, entry: &Entry) -> usize {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(identify(entry));
        let before = self.0.iter().filter(|earlier| **earlier == hash).count();
        self.0.truncate(NEIGHBOURS_MAX);
        self.0.push_front(hash);
        before
    }
}

/// Returns what tells one call from another. The line's bytes don't: a collector reorders the
/// fields, and `audit list` removes credentials from the messages of earlier releases.
fn identify(entry: &Entry) -> impl std::hash::Hash {
    let object = &entry.object;
    let call = (entry.time.at, &entry.uid, entry.stage, entry.duration_micros);
    let request = (&entry.operation, &entry.subresource, entry.dry_run, &entry.user.name);
    let answer = (entry.decision, entry.code, entry.rules());
    (call, request, (&object.namespace, &object.name, &object.hash), answer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::audit::query::item::tests::recorded;
    use crate::webhook::audit::{Record, Stage};

    #[test]
    fn calls_with_one_uid_are_no_copies() {
        let changes: [fn(&mut Record); 6] = [
            |_| {},
            |record| "2020-01-01T00:00:00.001Z".clone_into(&mut record.time),
            |record| record.duration_micros += 1,
            |record| record.stage = Stage::Mutate,
            |record| record.object.hash.push('0'),
            |record| record.user.name.push('0'),
        ];

        let mut seen = Seen::default();
        assert_eq!(changes.map(|change| seen.insert(&recorded(change))), [true; 6]);
        assert_eq!(changes.map(|change| seen.insert(&recorded(change))), [false; 6]);
    }

    #[test]
    fn copy_of_a_forgotten_record_is_uncertain() {
        let mut seen = Seen::new(2);
        let mut insert = |second: u8| {
            seen.insert(&recorded(|record| record.time = format!("2026-11-29T16:00:0{second}Z")))
        };

        assert_eq!([1, 2, 3, 4, 1, 3].map(&mut insert), [true, true, true, true, true, false]);
        assert_eq!((seen.records.len(), seen.uncertain()), (2, 1));
    }
}
