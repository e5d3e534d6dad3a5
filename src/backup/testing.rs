//! Builds the times and the objects that the tests of backups share.

use jiff::Timestamp;

use super::object::Full;

pub(super) fn at_second(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

/// Returns a snapshot that was taken exactly at `index`.
pub(super) fn full_at(index: u64, revision: i64, second: i64) -> Full {
    Full { at_least: index, at_most: index, revision, taken: at_second(second) }
}
