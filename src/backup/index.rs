//! The position of an entry in the WAL.

use std::fmt;
use std::num::ParseIntError;
use std::ops::{Add, Sub};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::base::pb::backuppb::Mark;
use crate::base::pb::walpb::Entry;

/// The Raft index of an entry. The first entry has index 1, so the default precedes all entries.
///
/// An index is no revision: every entry has an index, but only a write to keys adds a revision.
/// Arithmetic saturates, since an object's name can contain any number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RaftIndex(pub u64);

impl RaftIndex {
    pub(crate) const MAX: Self = Self(u64::MAX);

    /// Counts the entries after `earlier`, up to and including this one.
    pub(crate) const fn entries_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl Add<u64> for RaftIndex {
    type Output = Self;

    fn add(self, entries: u64) -> Self {
        Self(self.0.saturating_add(entries))
    }
}

impl Sub<u64> for RaftIndex {
    type Output = Self;

    fn sub(self, entries: u64) -> Self {
        Self(self.0.saturating_sub(entries))
    }
}

impl fmt::Display for RaftIndex {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

impl FromStr for RaftIndex {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self)
    }
}

impl Entry {
    pub(crate) const fn raft_index(&self) -> RaftIndex {
        RaftIndex(self.index)
    }
}

impl Mark {
    pub(crate) const fn raft_index(&self) -> RaftIndex {
        RaftIndex(self.index)
    }
}
