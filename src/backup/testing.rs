//! Builds the times and the objects that the tests of backups share.

use jiff::Timestamp;

use super::history::History;
use super::object::Full;
use super::plan::{Refusal, choose_fulls};
use super::timeline::{Target, Timeline};

pub(super) fn at_second(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

/// Returns a snapshot that was taken exactly at `index`.
pub(super) fn full_at(index: u64, revision: i64, second: i64) -> Full {
    Full { at_least: index, at_most: index, revision, taken: at_second(second) }
}

/// Returns the snapshot from which the planner recovers a moment of a timeline.
pub(super) fn best_full(timeline: &Timeline, target: Target) -> Result<Full, Refusal> {
    let history = History::new(timeline.clone(), Vec::new(), |_| true);
    choose_fulls(&history, target).map(|fulls| fulls[0])
}
