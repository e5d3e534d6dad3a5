//! Empty objects whose names state a fact about a timeline. A release ignores the labels that it
//! doesn't know.

use jiff::Timestamp;

use super::marks::Unmarked;
use super::object::{Note, OWN, numbers};
use super::snapshot::Check;
use crate::base::member::ClusterId;
use crate::etcd_client::endpoint::KeyHash;

/// A fact about a timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Label {
    /// The timeline is a later timeline of this cluster.
    TimelineOf(ClusterId),
    /// Another timeline replaced the timeline at this time, in seconds.
    Replaced(Timestamp),
    /// The timeline's cluster has run since this time, in seconds.
    Began(Timestamp),
    /// Another cluster, which has run since this time, asks whether the timeline is still backed
    /// up.
    Asked(Timestamp),
    /// The answer: the timeline was still backed up at this time, in seconds.
    Alive(Timestamp),
    /// The timeline consists of a snapshot file, and its id is no cluster's id.
    Imported,
    /// The timeline's entries of this time have no marks.
    Unmarked(Unmarked),
    /// The cluster had this hash.
    Hash(Check),
}

impl Label {
    /// Returns the label's object name, in the directory of a timeline.
    pub(super) fn name(&self, id: ClusterId) -> String {
        match self {
            Self::TimelineOf(cluster) => format!("{}/timeline-of-{cluster}", Note::directory(id)),
            Self::Replaced(at) => format!("{}/replaced-{}", Note::directory(id), at.as_second()),
            Self::Began(at) => format!("{}/began-{}", Note::directory(id), at.as_second()),
            Self::Asked(at) => format!("{}/asked-{}", Note::directory(id), at.as_second()),
            Self::Alive(at) => format!("{}/alive-{}", Note::directory(id), at.as_second()),
            Self::Imported => format!("{}/imported", Note::directory(id)),
            Self::Unmarked(Unmarked { from, until, before, after }) => {
                let from = from.as_millisecond();
                let until = until.as_millisecond();
                format!("{OWN}/{id}/unmarked/{before}-{after}-{from}-{until}")
            }
            Self::Hash(Check { index, hash: KeyHash { revision, hash, compacted } }) => {
                // etcd says -1 before the first compaction.
                format!("{OWN}/{id}/hash/{index}-{revision}-{}-{hash}", compacted.max(&0))
            }
        }
    }

    /// Parses a name. Returns the directory of the timeline, too.
    pub(super) fn parse(name: &str) -> Option<(ClusterId, Self)> {
        let (id, path) = name.strip_prefix(OWN)?.strip_prefix('/')?.split_once('/')?;
        let signed = |number: u64| i64::try_from(number).ok();
        let second = |text: &str| Timestamp::from_second(text.parse().ok()?).ok();
        let label = if let Some(cluster) = path.strip_prefix("note/timeline-of-") {
            Self::TimelineOf(cluster.parse().ok()?)
        } else if let Some(at) = path.strip_prefix("note/replaced-") {
            Self::Replaced(second(at)?)
        } else if let Some(at) = path.strip_prefix("note/began-") {
            Self::Began(second(at)?)
        } else if let Some(at) = path.strip_prefix("note/asked-") {
            Self::Asked(second(at)?)
        } else if let Some(at) = path.strip_prefix("note/alive-") {
            Self::Alive(second(at)?)
        } else if path == "note/imported" {
            Self::Imported
        } else if let Some(file) = path.strip_prefix("unmarked/") {
            let [before, after, from, until] = numbers(file)?;
            let time = |number| Timestamp::from_millisecond(signed(number)?).ok();
            Self::Unmarked(Unmarked { from: time(from)?, until: time(until)?, before, after })
        } else {
            let [index, revision, compacted, hash] = numbers(path.strip_prefix("hash/")?)?;
            let revision = signed(revision)?;
            let compacted = signed(compacted)?;
            Self::Hash(Check {
                index,
                hash: KeyHash { revision, hash: hash.try_into().ok()?, compacted },
            })
        };
        Some((id.parse().ok()?, label))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::object::Object;
    use crate::backup::testing::at_second;

    #[test]
    fn labels_are_names_that_older_releases_ignore() {
        let unmarked = Unmarked { from: at_second(1), until: at_second(9), before: 5, after: 70 };
        let hash = KeyHash { revision: 640, hash: 77, compacted: 600 };
        for (label, name) in [
            (Label::TimelineOf(ClusterId(0xcdf6)), "warden/cdf8/note/timeline-of-cdf6"),
            (Label::Replaced(at_second(7)), "warden/cdf8/note/replaced-7"),
            (Label::Began(at_second(7)), "warden/cdf8/note/began-7"),
            (Label::Asked(at_second(7)), "warden/cdf8/note/asked-7"),
            (Label::Alive(at_second(7)), "warden/cdf8/note/alive-7"),
            (Label::Imported, "warden/cdf8/note/imported"),
            (Label::Unmarked(unmarked), "warden/cdf8/unmarked/5-70-1000-9000"),
            (Label::Hash(Check { index: 812, hash }), "warden/cdf8/hash/812-640-600-77"),
        ] {
            assert_eq!(label.name(ClusterId(0xcdf8)), name);
            assert_eq!(Label::parse(name), Some((ClusterId(0xcdf8), label)));
            assert_eq!(Object::parse(name), None);
        }
    }
}
