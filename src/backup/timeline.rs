//! The backups of one history of a cluster, and the moments that they can recover, according to the
//! names of their objects.
//!
//! A cluster's first timeline is in a directory with the cluster's id. Another history with the
//! same id is another timeline, whose directory is the cluster's id plus the timeline's number.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::index::RaftIndex;
use super::marks::Unmarked;
use super::note::{Check, MemberData, Note};
use super::object::{Full, Object, Part};
use super::runs::{Period, Reach, Runs};
use crate::base::member::ClusterId;
use crate::base::util::moment::TimelineId;

/// The objects of a timeline.
#[derive(Clone, Debug)]
pub(crate) struct Timeline {
    pub(crate) id: TimelineId,
    /// The snapshots that a recovery can start from, the oldest first.
    pub(crate) fulls: Vec<Full>,
    /// Snapshots of which only the description is left, or that are behind an earlier snapshot.
    pub(crate) unusable: Vec<Full>,
    /// Snapshots that a reader has tried, and can't decrypt.
    pub(crate) undecryptable: Vec<Full>,
    /// The parts of the WAL, sorted by their entries. Parts may overlap.
    pub(crate) parts: Vec<Part>,
    /// The size of each part, in bytes.
    pub(crate) sizes: BTreeMap<Part, u64>,
    pub(crate) notes: Vec<Note>,
    runs: Runs,
}

impl Timeline {
    /// Puts the objects of one directory together, each with its size. `exists` says whether the
    /// store has a snapshot.
    pub(super) fn new(
        directory: ClusterId,
        objects: Vec<(Object, u64)>,
        exists: impl Fn(&Full) -> bool,
    ) -> Self {
        let mut fulls = Vec::new();
        let mut sizes = BTreeMap::new();
        let mut notes = Vec::new();
        for (object, size) in objects {
            match object {
                Object::Full(_, full) => fulls.push(full),
                Object::Part(_, part) => _ = sizes.insert(part, size),
                Object::Note(_, note) => notes.push(note),
            }
        }

        let later = notes.iter().find_map(|note| match note {
            Note::TimelineOf(cluster) => TimelineId::for_directory(*cluster, directory),
            _ => None,
        });
        let id = later.unwrap_or(TimelineId { cluster: directory, number: 1 });

        // A clock can go back. But only a timeline with members is proved to be one history.
        if notes.iter().any(|note| matches!(note, Note::Member(_))) {
            fulls.sort_by_key(|full| (full.at_most, full.taken));
        } else {
            fulls.sort_by_key(|full| (full.taken, full.at_most));
        }
        let mut reached = RaftIndex::default();
        let (fulls, unusable) = fulls.into_iter().partition(|full| {
            // Release 0.1.0 also took snapshots of a member without a quorum, and of a rewound
            // cluster.
            let is_usable = full.at_most >= reached && exists(full);
            reached = reached.max(full.at_least);
            is_usable
        });

        let parts: Vec<Part> = sizes.keys().copied().collect();
        let runs = Runs::from_parts(&parts);
        Self { id, fulls, unusable, undecryptable: Vec::new(), parts, sizes, notes, runs }
    }

    /// Returns the id in the names of the timeline's objects.
    pub(crate) const fn directory(&self) -> ClusterId {
        self.id.directory()
    }

    pub(crate) fn is_imported(&self) -> bool {
        self.notes.contains(&Note::Imported)
    }

    /// Whether the timeline has more than notes.
    pub(crate) fn has_backups(&self) -> bool {
        self.described().next().is_some() || !self.parts.is_empty()
    }

    /// Returns all snapshots that have a description.
    pub(crate) fn described(&self) -> impl Iterator<Item = &Full> {
        self.fulls.iter().chain(&self.unusable).chain(&self.undecryptable)
    }

    /// Returns the WAL that follows a full snapshot without a gap, the oldest part first.
    pub(crate) fn chain(&self, full: &Full) -> Vec<Part> {
        let mut chain = Vec::new();
        let mut last = full.at_least;
        let mut until = full.taken;
        for part in &self.parts {
            // A part without entries still shows that nothing was written until the part's time.
            let adds = part.last > last || (part.last == last && part.until > until);
            if adds && part.first <= last + 1 {
                chain.push(*part);
                last = part.last;
                until = until.max(part.until);
            }
        }

        chain
    }

    /// Whether a snapshot has fewer entries than an earlier snapshot.
    pub(crate) fn is_behind(&self, full: &Full) -> bool {
        self.described()
            .any(|earlier| earlier.taken <= full.taken && earlier.at_least > full.at_most)
    }

    /// Returns the last entry and the last time that the WAL after a snapshot leads to.
    pub(crate) fn reach(&self, full: &Full) -> Reach {
        self.runs.reach(full)
    }

    /// Returns the lowest and the highest index that any object has. `None` if there are only
    /// notes.
    pub(crate) fn indices(&self) -> Option<(RaftIndex, RaftIndex)> {
        let fulls = self.described().map(|full| (full.at_least, full.at_least));
        let parts = self.parts.iter().map(|part| (part.first - 1, part.last));
        fulls.chain(parts).reduce(|one, other| (one.0.min(other.0), one.1.max(other.1)))
    }

    /// Returns a revision that the timeline's backups don't exceed.
    pub(super) fn highest_revision(&self) -> i64 {
        let last = self.indices().map_or_default(|(_, last)| last);
        let highest = |full: &Full| full.highest_revision_at(last.max(full.at_most));
        self.described().map(highest).max().unwrap_or_default()
    }

    /// Returns the time of the newest snapshot or part, even if that time can't be recovered.
    pub(crate) fn end(&self) -> Option<Timestamp> {
        let parts = self.parts.iter().map(|part| part.until);
        self.described().map(|full| full.taken).chain(parts).max()
    }

    /// Returns the newest moment that can be recovered, or `None` without a full snapshot.
    pub(crate) fn newest(&self) -> Option<Timestamp> {
        self.fulls.iter().map(|full| self.reach(full).until).max()
    }

    /// Returns when the backups were last verified.
    pub(crate) fn verified(&self) -> Option<Timestamp> {
        let times = self.notes.iter().filter_map(|note| match note {
            Note::Verified { at, .. } => Some(*at),
            _ => None,
        });
        times.max()
    }

    /// Returns when the last backup process has exited, unless there are later backups.
    pub(crate) fn ended(&self) -> Option<Timestamp> {
        let times = self.notes.iter().filter_map(|note| match note {
            Note::Ended(at) => Some(*at),
            _ => None,
        });
        times.max().filter(|ended| self.newest() <= Some(*ended))
    }

    /// Returns the data directories that have had the timeline's data.
    pub(crate) fn members(&self) -> impl Iterator<Item = MemberData> {
        self.notes.iter().filter_map(|note| match note {
            Note::Member(member) => Some(*member),
            _ => None,
        })
    }

    pub(crate) fn has_member(&self, member: MemberData) -> bool {
        member.created != 0 && self.members().any(|noted| noted == member)
    }

    /// Returns the times without marks.
    pub(crate) fn unmarked(&self) -> impl Iterator<Item = Unmarked> {
        self.notes.iter().filter_map(|note| match note {
            Note::Unmarked(unmarked) => Some(*unmarked),
            _ => None,
        })
    }

    /// Returns the hashes that were taken along the WAL.
    pub(super) fn hashes(&self) -> impl Iterator<Item = Check> {
        self.notes.iter().filter_map(|note| match note {
            Note::Hash(check) => Some(*check),
            _ => None,
        })
    }

    /// Returns the periods in which every whole second can be recovered, the oldest first.
    pub(crate) fn periods(&self) -> Vec<Period> {
        let mut unmarked: Vec<Unmarked> = self.unmarked().collect();
        unmarked.sort_unstable();

        let mut seconds: Vec<(i64, i64)> = Vec::new();
        for full in &self.fulls {
            let mut from = full.taken;
            let until = self.reach(full).until;
            // The snapshot's own second needs no marks.
            seconds.push((from.as_second(), from.as_second()));
            for gap in unmarked.iter().filter(|gap| gap.from < until) {
                seconds.push((round_up(from), gap.last_known().as_second().min(until.as_second())));
                from = from.max(gap.until);
            }
            seconds.push((round_up(from), until.as_second()));
        }

        seconds.retain(|(from, until)| from <= until);
        seconds.sort_unstable();
        seconds.dedup_by(|next, before| {
            let follows = next.0 <= before.1 + 1;
            before.1 = if follows { before.1.max(next.1) } else { before.1 };
            follows
        });

        let time = |second| Timestamp::from_second(second).unwrap_or(Timestamp::MAX);
        seconds
            .into_iter()
            .map(|(from, until)| Period { from: time(from), until: time(until) })
            .collect()
    }

    /// Returns the parts that have the marks around a time.
    pub(crate) fn parts_around(&self, time: Timestamp) -> Vec<Part> {
        // A part without marks has the time of the previous part, so the first part with a time has
        // the mark of that time.
        let parts = || self.parts.iter().copied();
        let before = parts().filter(|part| part.until < time).rev().max_by_key(|part| part.until);
        let later = || parts().filter(|part| part.until >= time);
        let after = later().min_by_key(|part| part.until);

        // Parts of two members can overlap. The part that ends first may begin after the time.
        let overlapping = later().min_by_key(|part| (part.first, part.until));
        before
            .into_iter()
            .chain(overlapping.filter(|part| Some(*part) != after))
            .chain(after)
            .collect()
    }
}

fn round_up(time: Timestamp) -> i64 {
    time.as_second() + i64::from(time.subsec_nanosecond() > 0)
}
