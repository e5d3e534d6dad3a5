//! The entries that a member has applied, and that the store doesn't contain yet.
//!
//! Several members can be backed up at the same time, and each uploads only what the store lacks.
//! The member that uploaded last is the *working* member, and uploads again on time. The others are
//! *stand-ins*: they wait longer, so they upload only if the working member fails.
//!
//! The WAL is uploaded in *parts*. A part has entries and *marks*, which say when the member had
//! applied which entry.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::index::RaftIndex;
use super::object::Part;
use crate::base::pb::backuppb::record::Content;
use crate::base::pb::backuppb::{Mark, Record};
use crate::base::pb::walpb::Entry;

/// The uncompressed size, in bytes, at which the working member uploads without waiting for the end
/// of the period.
pub(crate) const PART: usize = 8 * 1024 * 1024;

/// Returns the time between two uploads of an idle cluster. Such an upload has no entries. It
/// records that nothing has changed, and shows other clusters that the prefix is still in use.
pub(crate) fn idle_period(period: Duration) -> Duration {
    period.saturating_mul(3).min(Duration::from_mins(5))
}

/// Entries and marks that the store doesn't contain yet.
#[derive(Debug)]
pub(crate) struct Pending {
    records: VecDeque<Record>,
    /// Index of the first entry that the store doesn't contain.
    first: RaftIndex,
    /// For each batch of entries, when the batch was added, and its last index.
    added: VecDeque<(Instant, RaftIndex)>,
    /// The size of the pending entries' data, in bytes.
    size: usize,
    /// When the store last got something.
    changed: Instant,
    turn: UploadTurn,
}

/// When this member uploads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UploadTurn {
    /// On time, because this member was the last to upload.
    Working,
    /// Later, and only if no other member has uploaded.
    StandIn,
    /// Before the working member, in order to take over.
    TakesOver,
}

impl UploadTurn {
    /// Returns how long this member waits, in percent of the working member's time. The pair is
    /// `(busy, idle)`: while entries are pending, and while only marks are.
    const fn percent(self) -> (u32, u32) {
        match self {
            Self::Working => (100, 100),
            // An idle stand-in waits only a little longer. Otherwise the newest backup would get so
            // old that the backup seems to have failed.
            Self::StandIn => (300, 150),
            Self::TakesOver => (50, 50),
        }
    }
}

impl Pending {
    /// Begins at `first`, the first entry that the store lacks. `is_working` says whether this
    /// member begins as the working member, as after its own full snapshot.
    pub(crate) fn new(first: RaftIndex, is_working: bool, now: Instant) -> Self {
        let turn = if is_working { UploadTurn::Working } else { UploadTurn::StandIn };
        Self {
            records: VecDeque::new(),
            first,
            added: VecDeque::new(),
            size: 0,
            changed: now,
            turn,
        }
    }

    /// Returns the index of the first pending entry.
    pub(crate) fn first(&self) -> RaftIndex {
        self.first
    }

    /// Returns the index after the last pending entry.
    pub(crate) fn next(&self) -> RaftIndex {
        self.added.back().map_or(self.first, |(_, last)| *last + 1)
    }

    /// Whether this member was the last to upload.
    pub(crate) fn is_working(&self) -> bool {
        self.turn == UploadTurn::Working
    }

    /// Makes this member take over from the working member.
    pub(crate) fn take_over(&mut self) {
        self.turn = UploadTurn::TakesOver;
    }

    /// Adds the next entries, and the mark of what the member had applied when these entries were
    /// complete.
    pub(crate) fn add(&mut self, mut entries: Vec<Entry>, mark: Option<Mark>, now: Instant) {
        // A member that lags reads entries that another member has uploaded. A mark of the store's
        // last entry, `first - 1`, is still of use.
        entries.retain(|entry| entry.raft_index() >= self.first);
        let mark = mark.filter(|mark| mark.raft_index() + 1 >= self.first);
        if let Some(last) = entries.last() {
            self.added.push_back((now, last.raft_index()));
        }

        self.size += entries.iter().map(|entry| entry.data.len()).sum::<usize>();
        self.records.extend(
            entries.into_iter().map(|entry| Record { content: Some(Content::Entry(entry)) }),
        );
        if let Some(mark) = mark {
            // Two marks per index are enough: the first says when the entry was applied, and the
            // last says until when nothing followed. So a third mark replaces the second.
            let has_same_index =
                |record: &&Record| record.mark().is_some_and(|it| it.index == mark.index);
            if self.records.iter().rev().take(2).filter(has_same_index).count() == 2 {
                self.records.pop_back();
            }
            self.records.push_back(Record { content: Some(Content::Mark(mark)) });
        }
    }

    /// Drops the records of a part that another member has uploaded.
    pub(crate) fn found(&mut self, part: &Part, now: Instant) {
        let leaves_gap = part.first > self.first;
        let is_outdated = part.last + 1 < self.first;
        if leaves_gap || is_outdated {
            return;
        }

        if self.turn == UploadTurn::Working {
            self.turn = UploadTurn::StandIn;
        }
        self.drop_until(part, now);
    }

    pub(super) fn records(&self) -> impl DoubleEndedIterator<Item = &Record> {
        self.records.iter()
    }

    /// Returns the pending records before the entry with an index.
    pub(super) fn records_before(
        &self,
        index: RaftIndex,
    ) -> impl DoubleEndedIterator<Item = &Record> {
        let is_later = |record: &Record| record.entry().is_some_and(|it| it.raft_index() >= index);
        self.records.range(..self.records.iter().position(is_later).unwrap_or(self.records.len()))
    }

    /// Whether this member should upload now. `period` is the working member's time between two
    /// uploads.
    pub(crate) fn is_due(&self, period: Duration, now: Instant) -> bool {
        let (busy, idle) = self.turn.percent();
        if let Some((added, _)) = self.added.front() {
            let is_large = self.size >= PART / 100 * busy as usize;
            is_large || now.duration_since(*added) >= period * busy / 100
        } else {
            !self.records.is_empty()
                && now.duration_since(self.changed) >= idle_period(period) * idle / 100
        }
    }

    /// Drops what this member has uploaded.
    pub(crate) fn uploaded(&mut self, part: &Part, now: Instant) {
        self.turn = UploadTurn::Working;
        self.drop_until(part, now);
    }

    fn drop_until(&mut self, part: &Part, now: Instant) {
        while let Some(record) = self.records.pop_front_if(|record| is_stored_in(part, record)) {
            self.size = self.size.saturating_sub(record.entry().map_or(0, |it| it.data.len()));
        }

        self.added.retain(|(_, last)| *last > part.last);

        self.first = self.first.max(part.last + 1);
        self.changed = now;
    }
}

fn is_stored_in(part: &Part, record: &Record) -> bool {
    match &record.content {
        Some(Content::Entry(entry)) => entry.raft_index() <= part.last,
        // A mark of the part's last entry stays pending if it is later than the part: it shows that
        // nothing was written until then.
        Some(Content::Mark(mark)) => {
            (mark.raft_index(), mark.time) <= (part.last, part.until.as_millisecond())
        }
        None => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::testing::part_of;

    const PERIOD: Duration = Duration::from_secs(20);

    fn entries(indices: std::ops::RangeInclusive<u64>) -> Vec<Entry> {
        indices.map(|index| Entry { r#type: 0, term: 2, index, data: vec![7; 9] }).collect()
    }

    #[allow(clippy::unnecessary_wraps, reason = "it stands where there may be none")]
    fn mark(index: u64) -> Option<Mark> {
        Some(Mark { time: 1000, index, revision: 1 })
    }

    fn part(first: u64, last: u64) -> Part {
        part_of(first, last, 1)
    }

    fn due(pending: &Pending, now: Instant) -> Option<usize> {
        pending.is_due(PERIOD, now).then(|| pending.records().count())
    }

    #[test]
    fn member_that_uploaded_last_is_the_first_to_do_it_again() {
        let start = Instant::now();
        let mut pending = Pending::new(RaftIndex(5), false, start);
        pending.add(entries(5..=7), mark(7), start);
        assert_eq!(due(&pending, start + PERIOD), None);
        assert_eq!(due(&pending, start + PERIOD * 3), Some(4));

        pending.uploaded(&part(5, 7), start);
        pending.add(entries(8..=8), mark(8), start);
        assert_eq!(due(&pending, start + PERIOD), Some(2));

        // Another member was faster.
        pending.found(&part(6, 8), start + PERIOD);
        assert_eq!((pending.first().0, pending.is_working()), (9, false));
        assert_eq!(due(&pending, start + PERIOD * 9), None);
    }

    #[test]
    fn member_that_takes_over_goes_on_until_it_was_first() {
        let start = Instant::now();
        let mut pending = Pending::new(RaftIndex(5), false, start);
        pending.take_over();
        pending.add(entries(5..=7), mark(7), start);
        pending.found(&part(5, 7), start);
        pending.add(entries(8..=8), mark(8), start);

        assert_eq!((due(&pending, start + PERIOD / 2), pending.is_working()), (Some(2), false));
        pending.uploaded(&part(8, 8), start);
        assert!(pending.is_working());

        pending.add(entries(9..=9), mark(9), start);
        assert_eq!(due(&pending, start + PERIOD / 2), None);
    }

    #[test]
    fn only_parts_that_continue_the_store_count() {
        let start = Instant::now();
        let mut pending = Pending::new(RaftIndex(5), false, start);
        pending.add(entries(5..=9), mark(9), start);
        for (other, first) in [(part(7, 9), 5), (part(1, 3), 5), (part(1, 6), 7), (part(7, 7), 8)] {
            pending.found(&other, start);
            assert_eq!(pending.first().0, first, "{other:?}");
        }
        assert_eq!(due(&pending, start + PERIOD * 3), Some(3));
    }

    #[test]
    fn lagging_member_adds_nothing_that_is_stored() {
        let start = Instant::now();
        let mut pending = Pending::new(RaftIndex(5), false, start);
        pending.found(&part(5, 9), start);
        pending.add(entries(5..=7), mark(7), start);
        assert_eq!((pending.next().0, pending.records().count()), (10, 0));
    }

    #[test]
    fn unchanged_cluster_is_marked_now_and_then() {
        let start = Instant::now();
        let mut pending = Pending::new(RaftIndex(5), false, start);
        pending.uploaded(&part(1, 4), start);
        for _ in 0..9 {
            pending.add(Vec::new(), mark(4), start);
        }

        assert_eq!(due(&pending, start + idle_period(PERIOD) / 2), None);
        assert_eq!(
            due(&pending, start + idle_period(PERIOD)),
            Some(2),
            "the first mark and the last"
        );
    }

    #[test]
    fn large_part_is_due_at_once() {
        let start = Instant::now();
        let mut pending = Pending::new(RaftIndex(1), false, start);
        pending.add(entries(1..=1), None, start);
        assert!(!pending.is_due(PERIOD, start));

        pending.uploaded(&part(1, 1), start);
        pending.add(vec![Entry { index: 2, data: vec![0; PART], ..Entry::default() }], None, start);
        assert!(pending.is_due(PERIOD, start));
    }
}
