//! The backups of one history of a cluster, and the moments that they can recover, according to the
//! names of their objects.
//!
//! A cluster's first timeline is in a directory with the cluster's id. Another history with the
//! same id is another timeline, whose directory is the cluster's id plus the timeline's number.
//!
//! A timeline has three kinds of objects. A *full* describes a snapshot, which is stored
//! separately, and whose last entry has an index from `min_index` to `max_index`. A *part* has a
//! range of the WAL, and *marks*, which say which entry was applied at which time. A *note* is an
//! empty object whose name states a fact.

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
    /// Snapshots of which only the description is left, or that have fewer entries than an earlier
    /// snapshot.
    pub(crate) unusable: Vec<Full>,
    /// Snapshots that a reader has tried, and can't decrypt.
    pub(crate) undecryptable: Vec<Full>,
    /// The parts of the WAL, sorted by their entries. Parts may overlap.
    pub(crate) parts: Vec<Part>,
    /// The size of each part, in bytes.
    pub(crate) sizes: BTreeMap<Part, u64>,
    pub(crate) notes: Vec<Note>,
    /// The parts, grouped into stretches without a gap.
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

        let noted_id = notes.iter().find_map(|note| match note {
            Note::TimelineOf(cluster) => TimelineId::for_directory(*cluster, directory),
            _ => None,
        });
        let id = noted_id.unwrap_or(TimelineId { cluster: directory, number: 1 });

        // The index orders snapshots better than the time, since a clock can go back. But it grows
        // only within one history, and only the notes of members prove that there is just one.
        let is_one_history = notes.iter().any(|note| matches!(note, Note::Member(_)));
        if is_one_history {
            fulls.sort_by_key(|full| (full.max_index, full.taken));
        } else {
            fulls.sort_by_key(|full| (full.taken, full.max_index));
        }
        let mut highest_earlier = RaftIndex::default();
        let (fulls, unusable) = fulls.into_iter().partition(|full| {
            // A snapshot can be behind an earlier snapshot: release 0.1.0 also took snapshots of a
            // member without a quorum, and of a rewound cluster.
            let is_usable = full.max_index >= highest_earlier && exists(full);
            highest_earlier = highest_earlier.max(full.min_index);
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

    /// Whether the timeline was made from a snapshot file, and not uploaded by a cluster.
    pub(crate) fn is_imported(&self) -> bool {
        self.notes.contains(&Note::Imported)
    }

    /// Whether the timeline has more than notes.
    pub(crate) fn has_backups(&self) -> bool {
        self.all_fulls().next().is_some() || !self.parts.is_empty()
    }

    /// Returns all snapshots that the store describes, whether they can be used or not.
    pub(crate) fn all_fulls(&self) -> impl Iterator<Item = &Full> {
        self.fulls.iter().chain(&self.unusable).chain(&self.undecryptable)
    }

    /// Returns the WAL that follows a full snapshot without a gap, the oldest part first.
    pub(crate) fn chain(&self, full: &Full) -> Vec<Part> {
        let mut chain = Vec::new();
        let mut last = full.min_index;
        let mut until = full.taken;
        for part in &self.parts {
            // A part without entries still shows that nothing was written until the part's time.
            let extends_chain = part.last > last || (part.last == last && part.until > until);
            if extends_chain && part.first <= last + 1 {
                chain.push(*part);
                last = part.last;
                until = until.max(part.until);
            }
        }

        chain
    }

    /// Whether a snapshot has fewer entries than an earlier snapshot.
    pub(crate) fn is_behind(&self, full: &Full) -> bool {
        self.all_fulls()
            .any(|earlier| earlier.taken <= full.taken && earlier.min_index > full.max_index)
    }

    /// Returns the last entry and the last time that the WAL after a snapshot leads to.
    pub(crate) fn reach(&self, full: &Full) -> Reach {
        self.runs.reach(full)
    }

    /// Returns the lowest and the highest index that any object has. `None` if there are only
    /// notes.
    pub(crate) fn indices(&self) -> Option<(RaftIndex, RaftIndex)> {
        let fulls = self.all_fulls().map(|full| (full.min_index, full.min_index));
        // A part begins with the state before its first entry.
        let parts = self.parts.iter().map(|part| (part.first - 1, part.last));
        fulls
            .chain(parts)
            .reduce(|(lowest, highest), (from, to)| (lowest.min(from), highest.max(to)))
    }

    /// Returns a revision that the timeline's backups don't exceed.
    pub(super) fn highest_revision(&self) -> i64 {
        let last = self.indices().map_or_default(|(_, last)| last);
        let highest = |full: &Full| full.highest_revision_at(last.max(full.max_index));
        self.all_fulls().map(highest).max().unwrap_or_default()
    }

    /// Returns the time of the newest snapshot or part. Unlike [`Self::newest`], this may be a time
    /// that can't be recovered.
    pub(crate) fn end(&self) -> Option<Timestamp> {
        let parts = self.parts.iter().map(|part| part.until);
        self.all_fulls().map(|full| full.taken).chain(parts).max()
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

    /// Whether this data directory is proved to have had the timeline's data.
    pub(crate) fn has_member(&self, member: MemberData) -> bool {
        let is_creation_known = member.created != 0;
        is_creation_known && self.members().any(|noted| noted == member)
    }

    /// Returns the gaps in which entries were written, but no marks. A time in such a gap can't be
    /// recovered, since its entry is unknown.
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

        // Inclusive ranges of Unix seconds: from each snapshot to the end of its WAL, without the
        // gaps. Empty ranges are removed below.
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
        // Ranges that overlap or touch become one.
        seconds.dedup_by(|(next_from, next_until), (_, kept_until)| {
            let touches = *next_from <= *kept_until + 1;
            if touches {
                *kept_until = (*kept_until).max(*next_until);
            }
            touches
        });

        let time = |second| Timestamp::from_second(second).unwrap_or(Timestamp::MAX);
        seconds
            .into_iter()
            .map(|(from, until)| Period { from: time(from), until: time(until) })
            .collect()
    }

    /// Returns the parts that have the marks around a time.
    pub(crate) fn parts_around(&self, time: Timestamp) -> Vec<Part> {
        // A part without marks repeats the `until` of the previous part. So of several parts with
        // the same `until`, the first has the mark. `max_by_key` returns the last, hence `rev`.
        let parts = || self.parts.iter().copied();
        let before = parts().filter(|part| part.until < time).rev().max_by_key(|part| part.until);
        let later = || parts().filter(|part| part.until >= time);
        let after = later().min_by_key(|part| part.until);

        // Parts of two members can overlap. `after` may then begin after the time, so the part that
        // begins first is needed too.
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
