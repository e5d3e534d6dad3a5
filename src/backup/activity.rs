//! Counts the writes and the deletions in the WAL over time, so that a mistake stands out. The WAL
//! has requests, not results, so a request that etcd denied counts too.
//!
//! A backup stores the WAL in *parts*, one object each. WAL entries have no time, so a part also
//! has *marks*, each of which says up to which entry the member had applied the WAL at some time.

use std::collections::BTreeMap;

use jiff::Timestamp;
use prost::Message as _;

use super::cursor::prefetch;
use super::error::RecoveryError;
use super::index::RaftIndex;
use super::object::Part;
use super::part::PartContent;
use super::replay::parse_part;
use super::request::Description;
use super::store::Store;
use super::timeline::Timeline;
use crate::base::pb::backuppb::record::Content;
use crate::base::pb::walpb::operation::Request as Operation;
use crate::base::pb::walpb::{Entry, Request};
use crate::base::util::moment::TimelineId;

/// How much of the WAL one call reads, in stored bytes.
/// Each part counts as at least a 500th of it, which also limits the number of downloads.
const READ_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// Number of counts that are remembered. A busy cluster has one count for each second.
const KEPT_COUNTS_MAX: usize = 1_000_000;

/// The start of the key that agents delete, to check that writes work.
const WRITE_CHECK_PREFIX: &[u8] = b"\0etcd-warden/";

/// The numbers of requests in a period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Count {
    pub(crate) writes: u64,
    /// Deletions of one key.
    pub(crate) deletions: u64,
    /// Deletions of a range, with any number of keys.
    pub(crate) ranges: u64,
    /// Index of the first counted request. `None` if nothing was counted.
    pub(crate) first: Option<RaftIndex>,
}

impl Count {
    fn add(&mut self, other: Self) {
        self.writes += other.writes;
        self.deletions += other.deletions;
        self.ranges += other.ranges;
        self.first = self.first.into_iter().chain(other.first).min();
    }

    fn add_entry(&mut self, entry: &Entry) {
        let Ok(request) = Request::decode(entry.data.as_slice()) else { return };
        // Type 0 is raft's `EntryNormal`. Only requests of the v3 API have a header.
        let is_v3_request = entry.r#type == 0 && request.header.is_some();
        if !is_v3_request {
            return;
        }

        let all = [
            request.put.map(Operation::Put),
            request.delete_range.map(Operation::DeleteRange),
            request.txn.map(Operation::Txn),
        ];

        for operation in all.iter().flatten() {
            self.add_operation(operation, entry.raft_index());
        }
    }

    fn add_operation(&mut self, operation: &Operation, index: RaftIndex) {
        match operation {
            Operation::Put(_) => self.writes += 1,
            Operation::DeleteRange(range) if range.key.starts_with(WRITE_CHECK_PREFIX) => return,
            Operation::DeleteRange(range) if range.range_end.is_empty() => self.deletions += 1,
            Operation::DeleteRange(_) => self.ranges += 1,
            Operation::Txn(txn) => {
                // The WAL doesn't show which branch has run, so both count.
                let branches = txn.success.iter().chain(&txn.failure);
                let all = branches.filter_map(|operation| operation.request.as_ref());
                return all.for_each(|operation| self.add_operation(operation, index));
            }
        }
        self.first.get_or_insert(index);
    }
}

/// Counts, each with the time of the mark that follows the requests, in milliseconds.
type Counts = Vec<(i64, Count)>;

/// Counts the requests between each two marks of a part. Ignores the entries up to the index
/// `skipped`, and leaves out the periods without a request.
fn count(part: &Part, content: &PartContent, skipped: RaftIndex) -> Counts {
    let mut counts = Vec::new();
    let mut since_mark = Count::default();
    for record in &content.records {
        match &record.content {
            Some(Content::Entry(entry)) if entry.raft_index() > skipped => {
                since_mark.add_entry(entry);
            }
            Some(Content::Mark(mark)) => counts.push((mark.time, std::mem::take(&mut since_mark))),
            _ => {}
        }
    }

    counts.push((part.until.as_millisecond(), since_mark));
    counts.retain(|(_, count)| count.first.is_some());
    counts
}

/// The time axis of a histogram: `count` steps of `length` milliseconds each, which begin at the
/// Unix time `from`, also in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Steps {
    pub(crate) from: i64,
    pub(crate) length: i64,
    pub(crate) count: i64,
}

/// The requests in each step.
#[derive(Debug, Default)]
pub(crate) struct Activity {
    /// The counts by the number of the step, each with the timeline that `Count::first` is an index
    /// of. If two timelines share a step, that is the one that was counted first.
    pub(crate) steps: BTreeMap<i64, (Count, TimelineId)>,
    /// Number of parts that a later call will count.
    pub(crate) uncounted: usize,
    pub(crate) damaged: Vec<String>,
}

/// Remembers the counts of parts, which never change.
#[derive(Debug, Default)]
pub(crate) struct Counter {
    /// The counts of each part, or why it is damaged. The key is the part's location, and the index
    /// up to which its entries were skipped.
    parts: BTreeMap<(String, RaftIndex), Result<Counts, String>>,
    /// The size of `parts`: one for each part, and one for each count.
    kept: usize,
}

impl Counter {
    /// Counts requests. One call reads a limited number of new parts, the newest first.
    pub(crate) async fn count(
        &mut self,
        store: &Store,
        timelines: &[&Timeline],
        steps: Steps,
    ) -> Result<Activity, RecoveryError> {
        let mut activity = Activity::default();
        let mut budget = READ_BYTES_MAX;
        let until = steps.from + steps.length * steps.count;
        for timeline in timelines {
            // Two members may have uploaded the same entries, so each part skips the entries up to
            // the last one of the earlier parts.
            let mut last = RaftIndex::default();
            let mut previous_end = i64::MIN;
            let mut parts = Vec::new();
            for part in &timeline.parts {
                let has_new_entries = part.last > last && part.has_entries();
                let overlaps_steps =
                    part.until.as_millisecond() >= steps.from && previous_end < until;
                if has_new_entries && overlaps_steps {
                    let name = format!("{}/{}", store.location(), part.name(timeline.directory()));
                    parts.push((part, (name, last)));
                }
                last = last.max(part.last);
                previous_end = previous_end.max(part.until.as_millisecond());
            }

            let mut missing: Vec<_> =
                parts.iter().rev().filter(|(_, key)| !self.parts.contains_key(key)).collect();
            missing.retain(|(part, _)| {
                let is_within_budget = budget > 0;
                let size = timeline.sizes.get(part).copied().unwrap_or(READ_BYTES_MAX);
                budget = budget.saturating_sub(size.max(READ_BYTES_MAX / 500));
                is_within_budget
            });

            let mut fetched = prefetch(store, timeline, missing.iter().map(|(part, _)| *part));
            for (part, key) in missing {
                let skipped = key.1;
                let content = parse_part(timeline.directory(), part, &fetched.next().await?);
                let counts = content
                    .map(|content| count(part, &content, skipped))
                    .map_err(|error| error.to_string());
                self.kept += 1 + counts.as_ref().map_or(0, Vec::len);
                self.parts.insert(key.clone(), counts);
            }

            for (_, key) in &parts {
                match self.parts.get(key) {
                    None => activity.uncounted += 1,
                    Some(Err(damage)) => activity.damaged.push(damage.clone()),
                    Some(Ok(counts)) => activity.add(timeline.id, counts, steps),
                }
            }
        }

        // Drop the cache only after a complete answer, or a large request would never complete.
        if self.kept > KEPT_COUNTS_MAX && activity.uncounted == 0 {
            *self = Self::default();
        }
        Ok(activity)
    }
}

impl Activity {
    fn add(&mut self, timeline: TimelineId, counts: &[(i64, Count)], steps: Steps) {
        for (time, count) in counts {
            let step = (time - steps.from).div_euclid(steps.length);
            if (0..steps.count).contains(&step) {
                let (sum, first_timeline) =
                    self.steps.entry(step).or_insert_with(|| (Count::default(), timeline));
                let first = if *first_timeline == timeline { count.first } else { None };
                sum.add(Count { first, ..*count });
            }
        }
    }
}

/// Visits the key of each write and deletion that was requested after a time.
pub(crate) async fn visit_writes(
    store: &Store,
    timeline: &Timeline,
    since: Timestamp,
    mut visit: impl FnMut(&[u8]),
) -> Result<(), RecoveryError> {
    let parts = || timeline.parts.iter().filter(|part| part.until > since);
    let mut fetched = prefetch(store, timeline, parts());

    // Two members may have uploaded the same entries.
    let mut last = RaftIndex::default();
    for part in parts() {
        let content = parse_part(timeline.directory(), part, &fetched.next().await?)?;
        let earlier = content.marks().filter(|mark| mark.time <= since.as_millisecond());
        last = earlier.map(|mark| mark.raft_index()).fold(last, Ord::max);

        for entry in content.entries() {
            if entry.raft_index() > last {
                last = entry.raft_index();
                let keys = Description::of(entry).into_iter().flat_map(Description::into_keys);
                keys.filter(|key| !key.starts_with(WRITE_CHECK_PREFIX)).for_each(|key| visit(&key));
            }
        }
    }

    Ok(())
}
