//! Finds the WAL entry that a cluster had applied at a time. The WAL has no times, so the backup
//! records a *mark* once a second: the time, and the index and revision that its member has
//! applied.
//!
//! A mark is made after a linearizable read, and has the time at which etcd's answer arrived. So a
//! mark covers no later write, and every write that is at least [`LATENCY`] older.

use std::time::Duration;

use jiff::Timestamp;

use super::index::RaftIndex;
use crate::base::pb::backuppb::Mark;

/// Longest time that etcd may take to answer. A slower answer makes no mark.
pub(super) const LATENCY: Duration = Duration::from_secs(1);
/// For how long after a mark its index still counts as the cluster's state, in milliseconds. Writes
/// in that time are ignored.
pub(super) const SLACK: i64 = 2000;

/// A gap of more than two seconds between two marks, in which entries were written. The times of
/// these entries are unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Unmarked {
    /// Time of the mark before the gap.
    pub(crate) from: Timestamp,
    /// Time of the mark after the gap.
    pub(crate) until: Timestamp,
    /// Index of the mark before the gap.
    pub(crate) before: RaftIndex,
    /// Index of the mark after the gap.
    pub(crate) after: RaftIndex,
}

impl Unmarked {
    /// Returns the gap between two consecutive marks, if the state isn't known throughout.
    fn between(earlier: &Mark, later: &Mark) -> Option<Self> {
        let is_unknown =
            later.time.saturating_sub(earlier.time) > SLACK && later.index > earlier.index;
        is_unknown.then_some(Self {
            from: time_of(earlier),
            until: time_of(later),
            before: earlier.raft_index(),
            after: later.raft_index(),
        })
    }

    /// Returns the last time that the mark before the gap stands for.
    pub(super) fn last_known(&self) -> Timestamp {
        Timestamp::from_millisecond(self.from.as_millisecond() + SLACK).unwrap_or(self.from)
    }

    /// Whether the state at a time is unknown.
    pub(super) fn contains(&self, time: Timestamp) -> bool {
        self.last_known() < time && time < self.until
    }
}

pub(crate) fn time_of(mark: &Mark) -> Timestamp {
    Timestamp::from_millisecond(mark.time).unwrap_or(Timestamp::UNIX_EPOCH)
}

/// Returns the unmarked times among marks that are sorted by time.
pub(super) fn find_unmarked(marks: &[Mark]) -> impl Iterator<Item = Unmarked> {
    marks.array_windows().filter_map(|[earlier, later]| Unmarked::between(earlier, later))
}

/// Returns the index of the last entry that was applied at a time. Fails with `Some(gap)` if the
/// time is in a gap, and with `None` if it is before the first mark, or too long after the last.
pub(super) fn index_at(marks: &[Mark], time: Timestamp) -> Result<RaftIndex, Option<Unmarked>> {
    let (earlier, later): (Vec<Mark>, Vec<Mark>) =
        marks.iter().partition(|mark| time_of(mark) <= time);
    let index = earlier.iter().map(Mark::raft_index).max().ok_or(None)?;
    // The latest mark needn't have the highest index, since a snapshot's time is rounded up.
    let last = Mark { index: index.0, ..*earlier.iter().max_by_key(|mark| mark.time).ok_or(None)? };
    if time.as_millisecond() - last.time <= SLACK {
        return Ok(index);
    }

    let next = later.iter().min_by_key(|mark| mark.time).ok_or(None)?;
    Unmarked::between(&last, next).map_or(Ok(index), |unmarked| Err(Some(unmarked)))
}

/// Returns the lowest and the highest revision that the state after the entry `index` can have.
/// `earlier` and `later` are consecutive marks of one member.
///
/// An entry adds one revision at most. etcd doesn't read a mark's revision and index atomically:
/// `later.revision` includes at least the entries up to `earlier.index`, and at most those up to
/// `later.index + 1`, the entry that was being applied.
pub(super) fn revisions_at(index: RaftIndex, earlier: &Mark, later: &Mark) -> (i64, i64) {
    let lowest =
        later.revision.saturating_sub_unsigned((later.raft_index() + 1).entries_since(index));
    let highest = later.revision.saturating_add_unsigned(index.entries_since(earlier.raft_index()));
    (lowest, highest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::testing::at_second;

    fn mark(second: i64, index: u64) -> Mark {
        Mark { time: second * 1000, index, revision: 100 + i64::try_from(index).unwrap() }
    }

    #[test]
    fn time_needs_a_recent_mark_or_an_idle_cluster() {
        let marks = [mark(10, 5), mark(11, 7), mark(300, 7), mark(301, 8), mark(400, 90)];
        let outage = Unmarked {
            from: at_second(301),
            until: at_second(400),
            before: RaftIndex(8),
            after: RaftIndex(90),
        };
        assert_eq!(find_unmarked(&marks).collect::<Vec<_>>(), [outage]);

        for (second, expected) in [
            (9, Err(None)),
            (10, Ok(5)),
            (150, Ok(7)),
            (303, Ok(8)),
            (304, Err(Some(outage))),
            (399, Err(Some(outage))),
            (400, Ok(90)),
            (403, Err(None)),
        ] {
            let time = at_second(second);
            assert_eq!(index_at(&marks, time), expected.map(RaftIndex), "{second}");
            assert_eq!(outage.contains(time), expected == Err(Some(outage)), "{second}");
        }
    }

    #[test]
    fn marks_limit_the_revision_of_an_entry() {
        assert_eq!(revisions_at(RaftIndex(7), &mark(1, 7), &mark(2, 7)), (106, 107));
        assert_eq!(revisions_at(RaftIndex(9), &mark(1, 5), &mark(2, 7)), (107, 111));
        assert_eq!(revisions_at(RaftIndex(5), &mark(1, 5), &mark(2, 9)), (104, 109));
    }
}
