//! The names of objects in a store. A list of the names is enough to know which moments can be
//! recovered.

use jiff::Timestamp;

use super::index::RaftIndex;
use super::note::{Note, TIMELINES, parse_millisecond, parse_second};
use crate::base::member::ClusterId;
use crate::base::pb::backuppb::Mark;

/// A full snapshot.
///
/// The member goes on applying entries while the snapshot is requested. So the snapshot's last
/// entry is known only within two bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full {
    /// The lower bound for the index of the snapshot's last entry.
    pub min_index: RaftIndex,
    /// The upper bound for the index of the snapshot's last entry.
    pub max_index: RaftIndex,
    /// The revision when the snapshot was requested.
    pub revision: i64,
    /// When the snapshot was taken, in seconds.
    pub taken: Timestamp,
}

/// A part of a cluster's WAL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Part {
    /// Index of the part's first entry.
    pub first: RaftIndex,
    /// Index of the part's last entry, or `first - 1` if nothing was written for a while.
    pub last: RaftIndex,
    /// The time until which the part contains every entry, in milliseconds.
    pub until: Timestamp,
}

/// An object that etcd-warden has written, below the prefix. The `ClusterId` names the directory of
/// the object's timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Object {
    /// The description of a full snapshot, in JSON. The snapshot itself is a separate object.
    Full(ClusterId, Full),
    /// A part of the WAL.
    Part(ClusterId, Part),
    /// A fact about the timeline.
    Note(ClusterId, Note),
}

/// Directory of the full snapshots, below the prefix.
pub(crate) const SNAPSHOTS: &str = "v2";

impl Full {
    /// Describes a snapshot whose last entry is known exactly.
    pub(crate) const fn at(index: RaftIndex, revision: i64, taken: Timestamp) -> Self {
        Self { min_index: index, max_index: index, revision, taken }
    }

    /// Returns the snapshot's time, index and revision as a mark, which dates a position in the
    /// WAL.
    pub(super) fn mark(&self) -> Mark {
        Mark { time: self.taken.as_millisecond(), index: self.min_index.0, revision: self.revision }
    }

    /// Returns the highest possible revision after an entry. Each entry adds one at most.
    pub(super) const fn highest_revision_at(&self, index: RaftIndex) -> i64 {
        self.revision.saturating_add_unsigned(index.entries_since(self.min_index))
    }

    /// Returns the name of the snapshot itself, in the form that etcd-backup-restore uses.
    pub(crate) fn snapshot_name(&self) -> String {
        format!("{SNAPSHOTS}/Full-00000000-{:08}-{}.gz", self.revision, self.taken.as_second())
    }

    /// Returns the name of the snapshot's description.
    pub(crate) fn name(&self, cluster: ClusterId) -> String {
        let Self { min_index, max_index, revision, taken } = self;
        format!(
            "{TIMELINES}/{cluster}/full/{min_index}-{max_index}-{revision}-{}.json",
            taken.as_second()
        )
    }
}

impl Part {
    pub(crate) fn has_entries(&self) -> bool {
        self.first <= self.last
    }

    pub(crate) fn directory(cluster: ClusterId) -> String {
        format!("{TIMELINES}/{cluster}/log")
    }

    /// Returns the part's object name.
    pub(crate) fn name(&self, cluster: ClusterId) -> String {
        let Self { first, last, until } = self;
        // With leading zeros, a list of names is in the order of the WAL.
        format!("{}/{first:016}-{last:016}-{}.gz", Self::directory(cluster), until.as_millisecond())
    }
}

impl Object {
    /// Parses a name. Returns `None` for objects of other programs, and of later releases.
    pub fn parse(name: &str) -> Option<Self> {
        let [TIMELINES, id, folder, file] = name.split('/').collect::<Vec<_>>()[..] else {
            return None;
        };
        let id = id.parse().ok()?;
        let words: Vec<&str> = file.split('-').collect();

        match (folder, words.as_slice()) {
            ("full", [min_index, max_index, revision, taken]) => {
                let full = Full {
                    min_index: min_index.parse().ok()?,
                    max_index: max_index.parse().ok()?,
                    revision: revision.parse().ok()?,
                    taken: parse_second(taken.strip_suffix(".json")?)?,
                };
                Some(Self::Full(id, full))
            }
            ("log", [first, last, until]) => {
                let part = Part {
                    first: first.parse().ok()?,
                    last: last.parse().ok()?,
                    until: parse_millisecond(until.strip_suffix(".gz")?)?,
                };
                let is_valid_range = part.first.0 <= part.last.0.checked_add(1)?;
                is_valid_range.then_some(Self::Part(id, part))
            }
            _ => Note::parse(folder, &words).map(|note| Self::Note(id, note)),
        }
    }

    /// Returns the directory of the object's timeline.
    pub(crate) const fn directory(&self) -> ClusterId {
        let (Self::Full(id, _) | Self::Part(id, _) | Self::Note(id, _)) = self;
        *id
    }

    /// Returns the name of the snapshot, if the object is a snapshot's description.
    pub(super) fn snapshot_name(&self) -> Option<String> {
        if let Self::Full(_, full) = self { Some(full.snapshot_name()) } else { None }
    }

    pub(crate) fn name(&self) -> String {
        match self {
            Self::Full(id, full) => full.name(*id),
            Self::Part(id, part) => part.name(*id),
            Self::Note(id, note) => note.name(*id),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: ClusterId = ClusterId(0xcdf8_1819_4e3a_8c32);

    #[test]
    fn names_say_what_objects_contain() {
        let taken = Timestamp::from_second(1_766_224_000).unwrap();
        let full =
            Full { min_index: RaftIndex(812), max_index: RaftIndex(815), revision: 640, taken };
        assert_eq!(full.snapshot_name(), "v2/Full-00000000-00000640-1766224000.gz");

        let name = full.name(CLUSTER);
        assert_eq!(name, "warden/cdf818194e3a8c32/full/812-815-640-1766224000.json");
        assert_eq!(Object::parse(&name), Some(Object::Full(CLUSTER, full)));

        let until = Timestamp::from_millisecond(1_766_224_020_500).unwrap();
        let from = |first| Part { first: RaftIndex(first), last: RaftIndex(2000), until };
        for part in [from(813), from(2001)] {
            assert_eq!(Object::parse(&part.name(CLUSTER)), Some(Object::Part(CLUSTER, part)));
        }

        assert_eq!(
            from(813).name(CLUSTER),
            "warden/cdf818194e3a8c32/log/0000000000000813-0000000000002000-1766224020500.gz"
        );
    }

    #[test]
    fn other_names_are_ignored() {
        for name in [
            "",
            "warden/cdf818194e3a8c32/note/verified-1",
            "warden/cdf818194e3a8c32/note/later-1",
            "v2/Full-00000000-00000640-1766224000.gz",
            "warden/cdf818194e3a8c32/log/9-7-1766224020500.gz",
            "warden/cdf818194e3a8c32/log/1-2.gz",
            "warden/cdf818194e3a8c32/log/1-2-3.zst",
            "warden/cdf818194e3a8c32/log/1-2-99999999999999999999.gz",
            "warden/cdf818194e3a8c32/full/1-2-3-4-5.json",
            "warden/main/full/1-2-3-4.json",
            "warden/cdf818194e3a8c32/log/1-2-3.gz/4",
            "warden/cdf818194e3a8c32/later/1-2-3.gz",
        ] {
            assert_eq!(Object::parse(name), None, "{name}");
        }
    }
}
