//! Finds the requests that `/mutate` recorded and `/validate` never saw: the CRD has rejected those
//! requests in between. A provisional record proves no rejection, and is never reported.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, RandomState};

use super::item::Recorded;
use crate::audit::Decision;

/// Longest time from `/mutate` to `/validate`, in milliseconds: a webhook has 30 s at most.
const STAGE_GAP_MILLIS: i64 = 35_000;
/// How far the clocks of two servers may differ, in milliseconds.
const CLOCK_SKEW_MILLIS: i64 = 5_000;
/// Memory for the records that wait for their partner, on each of the two sides, in bytes.
const BYTES_MAX: usize = 16 * 1024 * 1024;
/// Memory for one waiting record, without the line.
const RECORD_BYTES: usize = 128;

/// Orders records by request, then by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct PairKey {
    /// The hash of the request.
    request: u64,
    millis: i64,
    /// The number of the record.
    number: u64,
}

/// Records of one stage, of which the oldest make room for new ones.
#[derive(Debug, Default)]
struct UnpairedRecords {
    records: BTreeMap<PairKey, Option<Box<Recorded>>>,
    order: VecDeque<(PairKey, usize)>,
    bytes: usize,
}

impl UnpairedRecords {
    fn add(&mut self, key: PairKey, recorded: Option<Recorded>) {
        let bytes =
            RECORD_BYTES + recorded.as_ref().map_or(0, |recorded| 2 * recorded.line().len());
        self.records.insert(key, recorded.map(Box::new));
        self.order.push_back((key, bytes));
        self.bytes += bytes;
    }

    /// Removes the record of the same request that is nearest in time, at most `before`
    /// milliseconds earlier or `after` milliseconds later. Returns whether there was such a record.
    fn remove_partner(
        &mut self,
        PairKey { request, millis, .. }: PairKey,
        before: i64,
        after: i64,
    ) -> bool {
        let first_at = |millis| PairKey { request, millis, number: 0 };
        let earlier = self.records.range(first_at(millis - before)..first_at(millis)).next_back();
        let later = self.records.range(first_at(millis)..first_at(millis + after)).next();

        let candidates = earlier.into_iter().chain(later).map(|(key, _)| *key);
        let nearest = candidates.min_by_key(|key| key.millis.abs_diff(millis));
        nearest.is_some_and(|key| self.records.remove(&key).is_some())
    }

    /// Drops the oldest entries until at most `bytes_max` bytes are left. Stops early at an entry
    /// that has kept the whole record, and returns that record.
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

/// Pairs the records of the two webhooks. The records may come in any order, since two servers may
/// be involved.
#[derive(Debug, Default)]
pub(crate) struct Pairs {
    hasher: RandomState,
    added: u64,
    found: UnpairedRecords,
    decided: UnpairedRecords,
}

impl Pairs {
    /// The two reviews of one request have different uids, and the API server changes the object in
    /// between.
    fn key(&mut self, recorded: &Recorded) -> PairKey {
        let entry = &recorded.entry;
        // The API server also turns `generateName` into a name.
        let is_generated = entry.operation == "CREATE"
            && memchr::memmem::find(recorded.line(), br#""generateName""#).is_some();
        let name = (!is_generated).then_some(&entry.object.name);
        let what = (&entry.operation, &entry.subresource, entry.dry_run);
        let request = self.hasher.hash_one((
            what,
            &entry.user.name,
            &entry.object.namespace,
            name,
            entry.rules(),
        ));

        self.added += 1;
        PairKey { request, millis: entry.time.at.as_millisecond(), number: self.added }
    }

    /// Adds a record. Returns the record, unless the decision is `found`.
    pub(crate) fn add(&mut self, mut recorded: Recorded) -> Option<Recorded> {
        if recorded.entry.decision == Decision::Allowed {
            return Some(recorded);
        }

        let key = self.key(&recorded);
        if recorded.entry.decision == Decision::Found {
            if !self.decided.remove_partner(key, CLOCK_SKEW_MILLIS, STAGE_GAP_MILLIS) {
                recorded.shrink();
                // A provisional record waits too, so that the matching record of `/validate` isn't
                // paired with a wrong one.
                self.found.add(key, (!recorded.is_provisional()).then_some(recorded));
            }
            return None;
        }

        if !self.found.remove_partner(key, STAGE_GAP_MILLIS, CLOCK_SKEW_MILLIS) {
            self.decided.add(key, None);
            self.decided.shrink_to(BYTES_MAX);
        }
        Some(recorded)
    }

    /// Returns a record of `/mutate` without a partner. Before the end of the log, returns only a
    /// record that no longer fits in memory.
    pub(crate) fn next_alone(&mut self, is_end: bool) -> Option<Recorded> {
        self.found.shrink_to(if is_end { 0 } else { BYTES_MAX })
    }
}
