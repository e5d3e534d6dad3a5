//! What is missing in a damaged database, and which keys that can affect.
//!
//! Code that reads keys from a salvaged database also gets its `Loss`, so that a diff or an undo
//! never takes an unreadable key for a deleted one.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

/// What couldn't be read. The default describes an intact database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent findings")]
pub(crate) struct Loss {
    /// The pages that are damaged, or beyond the end of the file.
    pub(crate) pages: Vec<u64>,
    /// The revisions whose changes can be missing, in ascending order. If the end is lost, the last
    /// range ends with `i64::MAX`.
    pub(crate) gaps: Vec<RangeInclusive<i64>>,
    /// Number of changes that were found in pages that no tree leads to.
    pub(crate) found: usize,
    /// The other buckets that are incomplete or outdated, such as `lease`.
    pub(crate) buckets: Vec<&'static str>,
    /// Whether only a checksum shows the damage, so that any value may be damaged.
    pub(crate) is_unlocated: bool,
    /// Whether the alarm CORRUPT may be about this database, so that any value can be wrong.
    pub(crate) is_corrupt: bool,
    /// Whether the older meta page leads to later writes than the newer one.
    pub(crate) is_behind_older_root: bool,
    /// The key and the revision of each value that seems overwritten.
    pub(crate) suspects: BTreeSet<(Vec<u8>, i64)>,
    /// Whether the salvaged database keeps the suspect values.
    pub(crate) keeps_suspects: bool,
    /// The revision of the last finished compaction. Up to that revision, no key has two versions.
    pub(super) compacted: i64,
    /// The revision of the last compaction that has begun.
    pub(super) scheduled: i64,
    /// The last revision that was read.
    pub(super) last: i64,
}

impl Loss {
    pub(crate) fn is_empty(&self) -> bool {
        self.has_all_changes() && self.has_right_values()
    }

    fn has_right_values(&self) -> bool {
        self.suspects.is_empty() && !self.affects_any_value()
    }

    pub(crate) const fn affects_any_value(&self) -> bool {
        self.is_unlocated || self.is_corrupt
    }

    /// Whether nothing is missing, although values may be wrong.
    pub(crate) const fn has_all_changes(&self) -> bool {
        self.pages.is_empty() && self.gaps.is_empty() && self.buckets.is_empty()
    }

    /// Marks all revisions from `first` on as lost.
    pub(crate) fn lose_end(&mut self, mut first: i64) {
        while let Some(gap) = self.gaps.pop_if(|gap| *gap.end() >= first - 1) {
            first = first.min(*gap.start());
        }
        self.gaps.push(first..=i64::MAX);
    }

    /// Returns the revision up to which the keys are exact, if only later revisions are lost. That
    /// needs a single gap, which begins after the last compaction and has no end.
    pub(crate) fn exact_until(&self) -> Option<i64> {
        let [gap] = self.gaps.as_slice() else { return None };
        let is_sure = self.has_right_values() && !self.may_have_leftovers();
        (is_sure && self.lacks_end() && *gap.start() > self.scheduled).then(|| gap.start() - 1)
    }

    /// Whether the database may have had revisions after the last readable one.
    pub(crate) fn lacks_end(&self) -> bool {
        self.touches(i64::MAX..=i64::MAX)
    }

    /// Whether a deleted key may have come back. A page that no tree leads to can still have a
    /// change that a compaction has removed together with the key's tombstone. That is possible in
    /// a gap up to the last compaction, or in any gap if `meta` has lost that revision.
    pub(crate) fn may_have_leftovers(&self) -> bool {
        self.found > 0 && (self.buckets.contains(&"meta") || self.touches(0..=self.scheduled))
    }

    /// Whether a change of these revisions can be missing.
    pub(crate) fn touches(&self, revisions: RangeInclusive<i64>) -> bool {
        let gap = self.gaps.get(self.gaps.partition_point(|gap| gap.end() < revisions.start()));
        gap.is_some_and(|gap| gap.start() <= revisions.end()) && !revisions.is_empty()
    }

    /// Whether a key may have had another value at `revision`, or none, although the key's last
    /// readable write has the revision `written`.
    pub(crate) fn may_be_outdated(&self, written: i64, revision: i64) -> bool {
        // The last readable revision stands for the newest state, so a lost end counts too.
        let until = if revision < self.last { revision } else { i64::MAX };
        // A write that was found in a gap may be one that a compaction has removed.
        let may_be_leftover = || self.touches(written..=written);
        let may_lack_later_change =
            || self.touches(written.max(self.compacted).saturating_add(1)..=until);

        let is_from_this_database = written <= self.last;
        is_from_this_database && (may_be_leftover() || may_lack_later_change())
    }
}
