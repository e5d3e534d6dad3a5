//! Finds the requests that `/mutate` recorded and `/validate` never saw: the CRD has rejected them in between. A
//! provisional record proves no rejection, and is never one of them.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, RandomState};

use super::item::Recorded;
use crate::audit::Decision;

/// Longest time from `/mutate` to `/validate`, in milliseconds: a webhook has 30 s at most.
const APART: i64 = 35_000;
/// How far the clocks of two servers may differ, in milliseconds.
const SKEW: i64 = 5_000;
/// Memory for the records that wait for their partner, on each of the two sides, in bytes.
const BYTES_MAX: usize = 16 * 1024 * 1024;
/// Memory for one of them, without its line.
const RECORD_BYTES: usize = 128;

/// The hash of a request, its time in milliseconds, and the number of its record.
type Key = (u64, i64, u64);

/// Records of one stage, of which the oldest make room for new ones.
#[derive(Debug, Default)]
struct Waiting {
    records: BTreeMap<Key, Option<Box<Recorded>>>,
    order: VecDeque<(Key, usize)>,
    bytes: usize,
}

impl Waiting {
    fn add(&mut self, key: Key, recorded: Option<Recorded>) {
        let bytes = RECORD_BYTES + recorded.as_ref().map_or(0, |recorded| 2 * recorded.line().len());
        self.records.insert(key, recorded.map(Box::new));
        self.order.push_back((key, bytes));
        self.bytes += bytes;
    }

    /// Removes the record of a request that is nearest to its time, within a range around that.
    fn take(&mut self, (request, time, _): Key, (before, after): (i64, i64)) -> bool {
        let earlier = self.records.range((request, time - before, 0)..(request, time, 0)).next_back();
        let later = self.records.range((request, time, 0)..(request, time + after, 0)).next();
        let nearest =
            earlier.into_iter().chain(later).map(|(key, _)| *key).min_by_key(|key| key.1.abs_diff(time));
        nearest.is_some_and(|key| self.records.remove(&key).is_some())
    }

    /// Forgets records until so many bytes are left, or until it comes to a whole one, which it returns.
    fn shrink_to(&mut self, bytes_max: usize) -> Option<Recorded> {
        while self.bytes > bytes_max {
            let (key, bytes) = self.order.pop_front()?;
            self.bytes -= bytes;
            if let Some(Some(recorded)) = self.records.remove(&key) {
                return Some(*recorded);
            }
        }
        None
    }
}

/// Pairs the records of the two webhooks. They may come in any order, since two servers may have written them.
#[derive(Debug, Default)]
pub(crate) struct Pairs {
    hasher: RandomState,
    came: u64,
    found: Waiting,
    decided: Waiting,
}

impl Pairs {
    /// The two reviews of one request have different uids, and the API server changes the object in between.
    fn key(&mut self, recorded: &Recorded) -> Key {
        let entry = &recorded.entry;
        // It also makes a name of `generateName`.
        let is_generated = entry.operation == "CREATE"
            && memchr::memmem::find(recorded.line(), br#""generateName""#).is_some();
        let name = (!is_generated).then_some(&entry.object.name);
        let (what, who) = ((&entry.operation, &entry.subresource, entry.dry_run), &entry.user.name);
        self.came += 1;
        let request = self.hasher.hash_one((what, who, &entry.object.namespace, name, entry.rules()));
        (request, entry.time.at.as_millisecond(), self.came)
    }

    /// Adds a record. Returns it, unless it is one that `/mutate` has found.
    pub(crate) fn add(&mut self, mut recorded: Recorded) -> Option<Recorded> {
        if recorded.entry.decision == Decision::Allowed {
            return Some(recorded);
        }

        let key = self.key(&recorded);
        if recorded.entry.decision == Decision::Found {
            if !self.decided.take(key, (SKEW, APART)) {
                recorded.shrink();
                // A provisional record waits too, so that its partner takes no other.
                self.found.add(key, (!recorded.is_provisional()).then_some(recorded));
            }
            return None;
        }

        if !self.found.take(key, (APART, SKEW)) {
            self.decided.add(key, None);
            self.decided.shrink_to(BYTES_MAX);
        }
        Some(recorded)
    }

    /// Returns a record of `/mutate` without a partner: at the end of the log any, and before it one that there is no
    /// more room for.
    pub(crate) fn next_alone(&mut self, is_end: bool) -> Option<Recorded> {
        self.found.shrink_to(if is_end { 0 } else { BYTES_MAX })
    }
}
