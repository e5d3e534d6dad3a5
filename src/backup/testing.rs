//! Builds the times and the objects that the tests of backups share.

use jiff::Timestamp;

use super::index::RaftIndex;
use super::object::{Full, Object, Part};
use super::plan::{PlanBlocker, choose_fulls};
use super::timeline::Timeline;
use crate::base::member::ClusterId;
use crate::base::util::moment::Target;

pub(super) fn at_second(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

/// Returns a snapshot that was taken exactly at `index`.
pub(super) fn full_at(index: u64, revision: i64, second: i64) -> Full {
    Full::at(RaftIndex(index), revision, at_second(second))
}

pub(super) fn part_of(first: u64, last: u64, second: i64) -> Part {
    Part { first: RaftIndex(first), last: RaftIndex(last), until: at_second(second) }
}

/// Returns the names of a snapshot at entry 5, and of the WAL up to entry 9.
pub(super) fn backups_of(cluster: ClusterId, revision: i64, from: i64, until: i64) -> Vec<String> {
    let full = full_at(5, revision, from);
    vec![full.name(cluster), full.snapshot_name(), part_of(6, 9, until).name(cluster)]
}

/// Returns the timeline of some objects of one directory. All its snapshots exist.
pub(super) fn timeline_of(objects: &[Object]) -> Timeline {
    let sized = objects.iter().map(|object| (*object, 512)).collect();
    Timeline::new(objects[0].directory(), sized, |_| true)
}

/// Returns the snapshot from which the planner recovers a moment of a timeline.
pub(super) fn best_full(timeline: &Timeline, target: Target) -> Result<Full, PlanBlocker> {
    choose_fulls(timeline, target).map(|fulls| fulls[0])
}
