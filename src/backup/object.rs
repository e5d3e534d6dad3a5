//! The names of objects in a store. A list of the names is enough to know which moments can be
//! recovered.

use jiff::Timestamp;

use crate::base::member::ClusterId;

/// A full snapshot.
///
/// A snapshot contains a little more than its member had applied at the request. So the last entry
/// is known only within two bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full {
    /// The lower bound for the index of the snapshot's last entry.
    pub at_least: u64,
    /// The upper bound for the index of the snapshot's last entry.
    pub at_most: u64,
    /// The revision when the snapshot was requested.
    pub revision: i64,
    /// When the snapshot was taken, in seconds.
    pub taken: Timestamp,
}

/// A part of a cluster's WAL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Part {
    /// Index of the part's first entry.
    pub first: u64,
    /// Index of the part's last entry, or `first - 1` if nothing was written for a while.
    pub last: u64,
    /// The time until which the part contains every entry, in milliseconds.
    pub until: Timestamp,
}

/// An object that etcd-warden has written, below the prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Object {
    /// The description of a full snapshot.
    Full(ClusterId, Full),
    /// A part of the WAL.
    Part(ClusterId, Part),
    /// A note to the program that backs the cluster up.
    Note(ClusterId, Note),
}

/// A note about the backups of a cluster. The object is empty, and its name has all the
/// information.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Note {
    /// A full snapshot was asked for at this time, in seconds.
    FullWanted(Timestamp),
    /// A backup process has exited at this time, in seconds, after uploading everything.
    Ended(Timestamp),
    /// The member whose WAL is uploaded has led the cluster since this time, in seconds. A follower
    /// takes over.
    Leads(Timestamp),
    /// The backup was recovered, and matched the cluster's content.
    Verified {
        /// The newest moment that was recovered, in seconds.
        until: Timestamp,
        /// When the backup was verified, in seconds.
        at: Timestamp,
    },
}

/// Directory of the full snapshots, below the prefix.
pub(crate) const SNAPSHOTS: &str = "v2";
/// Directory of everything else.
pub(crate) const OWN: &str = "warden";

impl Full {
    /// Returns the name of the snapshot itself, in the form that etcd-backup-restore uses.
    pub(crate) fn snapshot_name(&self) -> String {
        format!("{SNAPSHOTS}/Full-00000000-{:08}-{}.gz", self.revision, self.taken.as_second())
    }

    /// Returns the name of the snapshot's description.
    pub(crate) fn name(&self, cluster: ClusterId) -> String {
        let Self { at_least, at_most, revision, taken } = self;
        format!("{OWN}/{cluster}/full/{at_least}-{at_most}-{revision}-{}.json", taken.as_second())
    }
}

impl Part {
    /// Returns the directory of a cluster's WAL.
    pub(crate) fn directory(cluster: ClusterId) -> String {
        format!("{OWN}/{cluster}/log")
    }

    /// Returns the part's object name.
    pub(crate) fn name(&self, cluster: ClusterId) -> String {
        let Self { first, last, until } = self;
        // With leading zeros, a list of names is in the order of the WAL.
        format!("{}/{first:016}-{last:016}-{}.gz", Self::directory(cluster), until.as_millisecond())
    }
}

impl Note {
    /// Returns the directory of a cluster's notes.
    pub(crate) fn directory(cluster: ClusterId) -> String {
        format!("{OWN}/{cluster}/note")
    }

    /// Returns the note's object name.
    pub(crate) fn name(&self, cluster: ClusterId) -> String {
        let directory = Self::directory(cluster);
        match self {
            Self::FullWanted(at) => format!("{directory}/full-wanted-{}", at.as_second()),
            Self::Ended(at) => format!("{directory}/ended-{}", at.as_second()),
            Self::Leads(at) => format!("{directory}/leads-{}", at.as_second()),
            Self::Verified { until, at } => {
                format!("{directory}/verified-{}-{}", until.as_second(), at.as_second())
            }
        }
    }

    /// Returns the time of a [`Note::Ended`], and `None` for other notes.
    pub(crate) const fn ended(&self) -> Option<Timestamp> {
        match self {
            Self::Ended(at) => Some(*at),
            Self::FullWanted(_) | Self::Leads(_) | Self::Verified { .. } => None,
        }
    }

    fn parse(name: &str) -> Option<Self> {
        let second = |number: u64| Timestamp::from_second(number.try_into().ok()?).ok();
        if let Some(at) = name.strip_prefix("full-wanted-") {
            let [at] = numbers(at)?;
            return second(at).map(Self::FullWanted);
        }
        if let Some(at) = name.strip_prefix("ended-") {
            let [at] = numbers(at)?;
            return second(at).map(Self::Ended);
        }
        if let Some(at) = name.strip_prefix("leads-") {
            let [at] = numbers(at)?;
            return second(at).map(Self::Leads);
        }

        let [until, at] = numbers(name.strip_prefix("verified-")?)?;
        Some(Self::Verified { until: second(until)?, at: second(at)? })
    }
}

impl Object {
    /// Parses a name. Returns `None` for objects of other programs, and of later releases.
    pub fn parse(name: &str) -> Option<Self> {
        let mut path = name.strip_prefix(OWN)?.strip_prefix('/')?.split('/');
        let cluster = path.next()?.parse().ok()?;
        let kind = path.next()?;
        let file = path.next()?;
        if path.next().is_some() {
            return None;
        }

        match kind {
            "full" => {
                let [at_least, at_most, revision, taken] = numbers(file.strip_suffix(".json")?)?;
                let taken = Timestamp::from_second(taken.try_into().ok()?).ok()?;
                let full = Full { at_least, at_most, revision: revision.try_into().ok()?, taken };
                Some(Self::Full(cluster, full))
            }
            "log" => {
                let [first, last, until] = numbers(file.strip_suffix(".gz")?)?;
                let until = Timestamp::from_millisecond(until.try_into().ok()?).ok()?;
                (first <= last.checked_add(1)?)
                    .then_some(Self::Part(cluster, Part { first, last, until }))
            }
            "note" => Note::parse(file).map(|note| Self::Note(cluster, note)),
            _ => None,
        }
    }
}

/// Parses exactly `N` numbers that are separated by hyphens.
pub(super) fn numbers<const N: usize>(text: &str) -> Option<[u64; N]> {
    let numbers: Option<Vec<u64>> = text.split('-').map(|number| number.parse().ok()).collect();
    numbers?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::testing::at_second;

    const CLUSTER: ClusterId = ClusterId(0xcdf8_1819_4e3a_8c32);

    #[test]
    fn names_say_what_objects_contain() {
        let taken = Timestamp::from_second(1_766_224_000).unwrap();
        let full = Full { at_least: 812, at_most: 815, revision: 640, taken };
        assert_eq!(full.snapshot_name(), "v2/Full-00000000-00000640-1766224000.gz");

        let name = full.name(CLUSTER);
        assert_eq!(name, "warden/cdf818194e3a8c32/full/812-815-640-1766224000.json");
        assert_eq!(Object::parse(&name), Some(Object::Full(CLUSTER, full)));

        let until = Timestamp::from_millisecond(1_766_224_020_500).unwrap();
        for (first, last) in [(813, 2000), (2001, 2000)] {
            let part = Part { first, last, until };
            assert_eq!(Object::parse(&part.name(CLUSTER)), Some(Object::Part(CLUSTER, part)));
        }

        assert_eq!(
            Part { first: 813, last: 2000, until }.name(CLUSTER),
            "warden/cdf818194e3a8c32/log/0000000000000813-0000000000002000-1766224020500.gz"
        );
    }

    #[test]
    fn notes_are_names() {
        for (note, name) in [
            (Note::FullWanted(at_second(1_766_224_000)), "full-wanted-1766224000"),
            (Note::Ended(at_second(7)), "ended-7"),
            (Note::Leads(at_second(8)), "leads-8"),
            (Note::Verified { until: at_second(9), at: at_second(12) }, "verified-9-12"),
        ] {
            let name = format!("warden/cdf818194e3a8c32/note/{name}");
            assert_eq!(note.name(CLUSTER), name);
            assert_eq!(Object::parse(&name), Some(Object::Note(CLUSTER, note)));
        }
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
