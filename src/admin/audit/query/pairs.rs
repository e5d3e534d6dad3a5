//! Finds the requests that `/mutate` recorded as `found` and `/validate` never saw: the CRD has
//! rejected those requests in between. A provisional record proves no rejection, and is never
//! reported.
//!
//! The two records of one request, from `/mutate` and from `/validate`, are *partners*.
//!
//! Up to 0.7.0, each invalid request has a record with `found`. Today only a request for a Scale or
//! a status can have one, if its mistake is tolerated.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use jiff::Timestamp;

use super::item::Recorded;
use crate::webhook::audit::{Decision, Stage};

/// Longest time from `/mutate` to `/validate`, in milliseconds: a webhook has 30 s at most.
const STAGE_GAP_MILLIS: i64 = 35_000;
/// How far the clocks of two servers may differ, in milliseconds.
const CLOCK_SKEW_MILLIS: i64 = 5_000;
/// How long the reader of a followed log waits for the record of `/validate`.
const PARTNER_TIMEOUT: Duration = Duration::from_secs(2);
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

/// A record's place in the order of arrival.
#[derive(Clone, Copy, Debug)]
struct Arrival {
    key: PairKey,
    bytes: usize,
    at: IdleTime,
}

/// A moment on a clock that runs only while the reader of followed logs waits for records. While
/// the reader is busy, a partner may be among the unread records, so that time doesn't count.
type IdleTime = Duration;

/// Records of one stage, of which the oldest make room for new ones.
#[derive(Debug, Default)]
struct UnpairedRecords {
    /// The value is `None` for a record that only serves as a partner, and is never reported.
    records: BTreeMap<PairKey, Option<Box<Recorded>>>,
    /// The order of arrival. A record that has found its partner stays here until it is dropped.
    order: VecDeque<Arrival>,
    bytes: usize,
}

impl UnpairedRecords {
    fn add(&mut self, key: PairKey, recorded: Option<Recorded>, at: IdleTime) {
        // The line counts twice, since the record also holds its parsed fields.
        let bytes =
            RECORD_BYTES + recorded.as_ref().map_or(0, |recorded| 2 * recorded.line().len());
        self.records.insert(key, recorded.map(Box::new));
        self.order.push_back(Arrival { key, bytes, at });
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

    /// Drops the oldest entries while there are too many, or while they are due. Stops early at an
    /// entry that has kept the whole record, and returns that record.
    fn drop_oldest(&mut self, is_due: impl Fn(&Arrival) -> bool) -> Option<Recorded> {
        loop {
            let is_full = self.bytes > BYTES_MAX;
            let Arrival { key, bytes, .. } =
                self.order.pop_front_if(|oldest| is_full || is_due(oldest))?;
            self.bytes -= bytes;
            if let Some(Some(recorded)) = self.records.remove(&key) {
                return Some(*recorded);
            }
        }
    }
}

/// Which records of `/mutate` count as having no partner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unpaired {
    /// Those whose partner is overdue, or that no longer fit in memory.
    Overdue,
    /// All that still wait: the log has ended, so no partner will come.
    All,
}

/// Pairs the records of the two webhooks. The records may come in any order, since two servers may
/// be involved.
#[derive(Debug)]
pub(crate) struct Pairs {
    hasher: RandomState,
    added: u64,
    /// The records of `/mutate` with the decision `found`.
    found: UnpairedRecords,
    /// The records of `/validate` that have arrived before their partner.
    validated: UnpairedRecords,
    /// Records from before this time are a backlog. Their partners may be far behind in another
    /// log.
    started: Timestamp,
    now: IdleTime,
    /// When the last record of the backlog arrived.
    backlog_read_at: IdleTime,
}

impl Pairs {
    pub(crate) fn new(started: Timestamp) -> Self {
        Self {
            hasher: RandomState::new(),
            added: 0,
            found: UnpairedRecords::default(),
            validated: UnpairedRecords::default(),
            started,
            now: IdleTime::ZERO,
            backlog_read_at: IdleTime::ZERO,
        }
    }

    /// Notes that the reader has waited, since no followed log had a record.
    pub(super) fn add_wait(&mut self, time: Duration) {
        self.now += time;
    }

    /// Returns a record's key, whose `request` is equal for partners. It can't use the uid or the
    /// manifest: each review has its own uid, and the API server changes the object in between.
    fn key(&mut self, recorded: &Recorded) -> PairKey {
        let entry = &recorded.entry;
        // Leave out a name that the API server may generate between the two reviews.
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
        if recorded.entry.time.at < self.started {
            self.backlog_read_at = self.now;
        }
        let is_decided_by_mutate =
            recorded.entry.stage == Stage::Mutate && recorded.entry.decision != Decision::Found;
        let has_no_partner = recorded.entry.decision == Decision::Allowed || is_decided_by_mutate;
        if has_no_partner {
            return Some(recorded);
        }

        let key = self.key(&recorded);
        if recorded.entry.decision == Decision::Found {
            if !self.validated.remove_partner(key, CLOCK_SKEW_MILLIS, STAGE_GAP_MILLIS) {
                recorded.shrink();
                // The key of a provisional record is kept too, so that its partner isn't paired
                // with the record of another request.
                let to_report = (!recorded.is_provisional()).then_some(recorded);
                self.found.add(key, to_report, self.now);
            }
            return None;
        }

        // The record is from `/validate`.
        if !self.found.remove_partner(key, STAGE_GAP_MILLIS, CLOCK_SKEW_MILLIS) {
            self.validated.add(key, None, self.now);
            // These keys are never due: only the memory limit drops them.
            self.validated.drop_oldest(|_| false);
        }
        Some(recorded)
    }

    /// Returns a record of `/mutate` without a partner.
    pub(crate) fn next_unpaired(&mut self, which: Unpaired) -> Option<Recorded> {
        let is_overdue = |arrival: &Arrival| {
            // As long as a backlog is being read, the partner may be in it.
            let waiting_since = arrival.at.max(self.backlog_read_at);
            let deadline = waiting_since + PARTNER_TIMEOUT;
            self.now >= deadline
        };
        self.found.drop_oldest(|arrival| which == Unpaired::All || is_overdue(arrival))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::audit::query::item::tests::recorded;

    const STARTED: &str = "2026-11-29T16:00:00Z";
    const EARLIER: &str = "2026-11-29T15:00:00Z";

    fn found(time: &str, number: u32) -> Recorded {
        recorded(|record| {
            record.decision = Decision::Found;
            record.time = time.to_owned();
            record.object.name = number.to_string();
        })
    }

    /// Adds a record each second, and returns the names of those that were reported meanwhile.
    fn stream(pairs: &mut Pairs, time: &str) -> Vec<String> {
        let mut alone = Vec::new();
        for number in 0..5 {
            pairs.add(found(time, number));
            pairs.add_wait(Duration::from_secs(1));
            alone.extend(
                pairs.next_unpaired(Unpaired::Overdue).map(|recorded| recorded.entry.object.name),
            );
        }
        alone
    }

    #[test]
    fn steady_stream_delays_no_record() {
        let mut pairs = Pairs::new(STARTED.parse().unwrap());
        assert_eq!(stream(&mut pairs, STARTED), ["0", "1", "2", "3"]);
    }

    #[test]
    fn partner_is_awaited_until_the_backlog_is_read() {
        let mut pairs = Pairs::new(STARTED.parse().unwrap());
        assert_eq!(stream(&mut pairs, EARLIER), [""; 0]);

        pairs.add_wait(PARTNER_TIMEOUT);
        assert_eq!(std::iter::from_fn(|| pairs.next_unpaired(Unpaired::Overdue)).count(), 5);
    }
}
