//! Notes: empty objects in a store whose names state a fact about a timeline. A release ignores the
//! notes that it doesn't know.
//!
//! A `ClusterId` also names a timeline's directory: see [`super::timeline`].

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::index::RaftIndex;
use super::marks::Unmarked;
use crate::base::member::{ClusterId, MemberId};
use crate::etcd_client::endpoint::KeyHash;

/// Directory of all timelines, below the prefix.
pub(crate) const TIMELINES: &str = "warden";
/// The kinds of [`Note::Stored`].
const STORED_KINDS: [&str; 4] = ["began", "replaced", "asked", "alive"];

/// A fact about a timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Note {
    /// The timeline is the second or a later timeline of this cluster. Its directory alone doesn't
    /// show that.
    TimelineOf(ClusterId),
    /// `backup import` has made the timeline of a snapshot file. Its id is no cluster's id.
    Imported,
    /// This data directory has had the timeline's data.
    Member(MemberData),
    /// The timeline began with a restore from another timeline.
    Parent(Parent),
    /// The timeline replaces another timeline: its cluster took the other cluster's place, or it
    /// continues the other timeline's WAL.
    Replaces(Replacement),
    /// The timeline replaces another timeline, because `backup keep` has chosen it.
    Retires(Replacement),
    /// `backup keep` has chosen the timeline. It counts as extended to this time, in milliseconds,
    /// which voids earlier notes that replace it.
    Kept(Timestamp),
    /// The backup doesn't know when the WAL entries of this period were applied.
    Unmarked(Unmarked),
    /// The cluster's keys had this hash, which `backup verify` compares.
    Hash(Check),
    /// A full snapshot was asked for at this time, in seconds.
    FullWanted(Timestamp),
    /// A backup process has exited at this time, in seconds, after uploading everything.
    Ended(Timestamp),
    /// At this time, in seconds, the member that uploads the WAL was etcd's leader. It asks a
    /// follower to take over the upload.
    Leads(Timestamp),
    /// The backup was recovered, and matched the cluster's content.
    Verified {
        /// The newest moment that was recovered, in seconds.
        until: Timestamp,
        /// When the backup was verified, in seconds.
        at: Timestamp,
    },
    /// A kind of note that only releases up to 0.8.0 write, with its time in seconds.
    Stored(&'static str, Timestamp),
}

/// How far a timeline goes. The default is less than any backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Extent {
    /// The last entry.
    pub(crate) index: RaftIndex,
    /// The time of the newest backup, which shows that an idle cluster still runs. It is only
    /// compared with other times of the same timeline.
    pub(crate) time: Timestamp,
}

/// Says that a timeline is replaced, as long as it doesn't grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replacement {
    /// The directory of the replaced timeline.
    pub(crate) directory: ClusterId,
    pub(crate) extent: Extent,
    /// When the retention of the replaced timeline begins, in seconds.
    pub(crate) at: Timestamp,
}

/// The timeline that another timeline's first data came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parent {
    /// The parent, and how far it went at the restore. If this note must not replace the parent, as
    /// for a copy of an Etcd, the extent is the default, which the parent always exceeds.
    pub(crate) replacement: Replacement,
    /// The parent's last entry that the child has.
    pub(crate) index: RaftIndex,
    /// The digest of the moment that a person has named, or 0 for the default.
    pub(crate) moment: u64,
}

/// Identifies a member's data directory. Equal flags give a new cluster the ids of a former one,
/// but an empty start and `etcdutl snapshot restore` both create the WAL's directory anew.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberData {
    pub(crate) id: MemberId,
    /// When the WAL's directory was created, in nanoseconds. 0 if that is unknown: equal values
    /// then don't prove that two directories are the same.
    pub(crate) created: u64,
    /// The digest of the Etcd's namespace and name, or 0 outside a pod. Only this tells a volume
    /// from its clone in another Etcd.
    pub(crate) etcd: u64,
}

/// A hash of a cluster's keys, with its position in the WAL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// Index of the last entry that the member had applied after the hash was made.
    pub index: RaftIndex,
    /// The hash.
    #[serde(flatten)]
    pub hash: KeyHash,
}

impl Note {
    /// Returns the directory of a timeline's notes, except hashes and unmarked times.
    pub(crate) fn directory(id: ClusterId) -> String {
        format!("{TIMELINES}/{id}/note")
    }

    /// Returns the note's object name, in the directory of a timeline.
    pub(crate) fn name(&self, id: ClusterId) -> String {
        let file = match self {
            Self::TimelineOf(cluster) => format!("timeline-of-{cluster}"),
            Self::Imported => "imported".to_owned(),
            Self::Member(MemberData { id, created, etcd }) => {
                format!("member-{id}-{created}-{etcd}")
            }
            Self::Parent(Parent { replacement, index, moment }) => {
                format!("parent-{}-{index}-{moment}", show_replacement(replacement))
            }
            Self::Replaces(replacement) => format!("replaces-{}", show_replacement(replacement)),
            Self::Retires(replacement) => format!("retires-{}", show_replacement(replacement)),
            Self::Kept(at) => format!("kept-{}", at.as_millisecond()),
            Self::FullWanted(at) => format!("full-wanted-{}", at.as_second()),
            Self::Ended(at) => format!("ended-{}", at.as_second()),
            Self::Leads(at) => format!("leads-{}", at.as_second()),
            Self::Verified { until, at } => {
                format!("verified-{}-{}", until.as_second(), at.as_second())
            }
            Self::Stored(kind, at) => format!("{kind}-{}", at.as_second()),
            Self::Unmarked(Unmarked { from, until, before, after }) => {
                let from = from.as_millisecond();
                let until = until.as_millisecond();
                return format!("{TIMELINES}/{id}/unmarked/{before}-{after}-{from}-{until}");
            }
            Self::Hash(Check { index, hash: KeyHash { revision, hash, compacted } }) => {
                // etcd says -1 before the first compaction.
                return format!(
                    "{TIMELINES}/{id}/hash/{index}-{revision}-{}-{hash}",
                    compacted.max(&0)
                );
            }
        };
        format!("{}/{file}", Self::directory(id))
    }

    /// Parses the last two components of a name. `words` are the file's, split at hyphens.
    pub(super) fn parse(folder: &str, words: &[&str]) -> Option<Self> {
        Some(match (folder, words) {
            ("note", ["timeline", "of", cluster]) => Self::TimelineOf(cluster.parse().ok()?),
            ("note", ["imported"]) => Self::Imported,
            ("note", ["member", id, created, etcd]) => Self::Member(MemberData {
                id: id.parse().ok()?,
                created: created.parse().ok()?,
                etcd: etcd.parse().ok()?,
            }),
            ("note", ["parent", replacement @ .., index, moment]) => Self::Parent(Parent {
                replacement: parse_replacement(replacement)?,
                index: index.parse().ok()?,
                moment: moment.parse().ok()?,
            }),
            ("note", ["replaces", rest @ ..]) => Self::Replaces(parse_replacement(rest)?),
            ("note", ["retires", rest @ ..]) => Self::Retires(parse_replacement(rest)?),
            ("note", ["kept", at]) => Self::Kept(parse_millisecond(at)?),
            ("note", ["full", "wanted", at]) => Self::FullWanted(parse_second(at)?),
            ("note", ["ended", at]) => Self::Ended(parse_second(at)?),
            ("note", ["leads", at]) => Self::Leads(parse_second(at)?),
            ("note", ["verified", until, at]) => {
                Self::Verified { until: parse_second(until)?, at: parse_second(at)? }
            }
            ("note", [kind, at]) => {
                let kind = STORED_KINDS.into_iter().find(|known| known == kind)?;
                Self::Stored(kind, parse_second(at)?)
            }
            ("unmarked", [before, after, from, until]) => Self::Unmarked(Unmarked {
                from: parse_millisecond(from)?,
                until: parse_millisecond(until)?,
                before: before.parse().ok()?,
                after: after.parse().ok()?,
            }),
            ("hash", [index, revision, compacted, hash]) => Self::Hash(Check {
                index: index.parse().ok()?,
                hash: KeyHash {
                    revision: revision.parse().ok()?,
                    hash: hash.parse().ok()?,
                    compacted: compacted.parse().ok()?,
                },
            }),
            _ => return None,
        })
    }

    /// Returns which other timeline the note replaces, if any.
    pub(crate) const fn replacement(&self) -> Option<Replacement> {
        match *self {
            Self::Parent(Parent { replacement, .. })
            | Self::Replaces(replacement)
            | Self::Retires(replacement) => Some(replacement),
            _ => None,
        }
    }
}

fn show_replacement(Replacement { directory, extent, at }: &Replacement) -> String {
    format!("{directory}-{}-{}-{}", extent.index, extent.time.as_millisecond(), at.as_second())
}

fn parse_replacement(words: &[&str]) -> Option<Replacement> {
    let [directory, index, time, at] = words else { return None };
    let extent = Extent { index: index.parse().ok()?, time: parse_millisecond(time)? };
    Some(Replacement { directory: directory.parse().ok()?, extent, at: parse_second(at)? })
}

pub(super) fn parse_second(text: &str) -> Option<Timestamp> {
    Timestamp::from_second(text.parse().ok()?).ok()
}

pub(super) fn parse_millisecond(text: &str) -> Option<Timestamp> {
    Timestamp::from_millisecond(text.parse().ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::object::Object;
    use crate::backup::testing::at_second;

    #[test]
    fn notes_keep_their_names() {
        let at = at_second(7);
        let unmarked = Unmarked {
            from: at_second(1),
            until: at_second(9),
            before: RaftIndex(5),
            after: RaftIndex(70),
        };
        let hash = KeyHash { revision: 640, hash: 77, compacted: 600 };
        let member = MemberData { id: MemberId(0x8e), created: 15, etcd: 33 };
        let extent = Extent { index: RaftIndex(90), time: at_second(5) };
        let replacement = Replacement { directory: ClusterId(0x1f), extent, at };
        let parent = Parent { replacement, index: RaftIndex(11), moment: 44 };

        for (note, name) in [
            (Note::TimelineOf(ClusterId(0xcdf6)), "note/timeline-of-cdf6"),
            (Note::Imported, "note/imported"),
            (Note::Member(member), "note/member-8e-15-33"),
            (Note::Parent(parent), "note/parent-1f-90-5000-7-11-44"),
            (Note::Replaces(replacement), "note/replaces-1f-90-5000-7"),
            (Note::Retires(replacement), "note/retires-1f-90-5000-7"),
            (Note::Kept(at), "note/kept-7000"),
            (Note::Unmarked(unmarked), "unmarked/5-70-1000-9000"),
            (Note::Hash(Check { index: RaftIndex(812), hash }), "hash/812-640-600-77"),
            (Note::FullWanted(at), "note/full-wanted-7"),
            (Note::Ended(at), "note/ended-7"),
            (Note::Leads(at), "note/leads-7"),
            (Note::Verified { until: at, at: at_second(12) }, "note/verified-7-12"),
            (Note::Stored("replaced", at), "note/replaced-7"),
            (Note::Stored("began", at), "note/began-7"),
            (Note::Stored("asked", at), "note/asked-7"),
            (Note::Stored("alive", at), "note/alive-7"),
        ] {
            let name = format!("warden/cdf8/{name}");
            assert_eq!(note.name(ClusterId(0xcdf8)), name);
            assert_eq!(Object::parse(&name), Some(Object::Note(ClusterId(0xcdf8), note)));
        }
    }
}
