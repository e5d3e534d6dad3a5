//! A timeline in a store, and the moments that can be recovered according to the names of the
//! timeline's objects.
//!
//! A cluster's first timeline is in a directory with the cluster's id. A cluster that is rewound
//! and keeps its id begins another timeline, whose directory is the cluster's id plus the
//! timeline's number.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::label::Label;
use super::marks::Unmarked;
use super::object::{Full, Part};
use super::snapshot::Check;
use super::timeline::{Period, Reach, Runs, Timeline};
use crate::base::member::ClusterId;
pub(crate) use crate::base::util::moment::TimelineId;

/// The objects of a timeline.
#[derive(Clone, Debug)]
pub(crate) struct History {
    pub(crate) id: TimelineId,
    /// The WAL, the notes, and the snapshots that a recovery can start from.
    pub(crate) timeline: Timeline,
    /// Snapshots of which only the description is left, or that are behind an earlier snapshot.
    pub(crate) unusable: Vec<Full>,
    pub(super) labels: Vec<Label>,
    /// The size of each part, in bytes.
    pub(crate) sizes: BTreeMap<Part, u64>,
    runs: Runs,
}

impl History {
    /// Puts the objects of one directory together. `exists` says whether the store has a snapshot.
    pub(super) fn new(
        mut timeline: Timeline,
        labels: Vec<Label>,
        exists: impl Fn(&Full) -> bool,
    ) -> Self {
        let of_label = labels.iter().find_map(|label| match label {
            Label::TimelineOf(cluster) => TimelineId::for_directory(*cluster, timeline.cluster),
            _ => None,
        });
        let id = of_label.unwrap_or(TimelineId { cluster: timeline.cluster, number: 1 });
        timeline.fulls.sort_by_key(|full| (full.taken, full.at_most));

        let mut unusable = Vec::new();
        let mut reached = 0;
        timeline.fulls.retain(|full| {
            // Release 0.1.0 also took snapshots of a member without a quorum, and of a rewound
            // cluster.
            let is_usable = full.at_most >= reached && exists(full);
            reached = reached.max(full.at_least);
            if !is_usable {
                unusable.push(*full);
            }
            is_usable
        });

        let runs = Runs::from_parts(&timeline.parts);
        Self { id, timeline, unusable, labels, sizes: BTreeMap::new(), runs }
    }

    /// Returns the id in the names of the timeline's objects.
    pub(crate) const fn directory(&self) -> ClusterId {
        self.timeline.cluster
    }

    pub(crate) fn is_imported(&self) -> bool {
        self.labels.contains(&Label::Imported)
    }

    /// Returns all snapshots that have a description.
    pub(super) fn described(&self) -> impl Iterator<Item = &Full> {
        self.timeline.fulls.iter().chain(&self.unusable)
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
    pub(crate) fn indices(&self) -> Option<(u64, u64)> {
        let fulls = self.described().map(|full| (full.at_least, full.at_least));
        let parts =
            self.timeline.parts.iter().map(|part| (part.first.saturating_sub(1), part.last));
        fulls.chain(parts).reduce(|one, other| (one.0.min(other.0), one.1.max(other.1)))
    }

    /// Returns a revision that the timeline's backups don't exceed. An entry adds one at most.
    pub(super) fn highest_revision(&self) -> i64 {
        let last = self.indices().map_or(0, |(_, last)| last);
        let highest = |full: &Full| {
            full.revision.saturating_add_unsigned(last.max(full.at_most) - full.at_least)
        };
        self.described().map(highest).max().unwrap_or_default()
    }

    /// Returns the time of the newest snapshot or part, even if that time can't be recovered.
    pub(crate) fn end(&self) -> Option<Timestamp> {
        let parts = self.timeline.parts.iter().map(|part| part.until);
        self.described().map(|full| full.taken).chain(parts).max()
    }

    /// Whether this timeline's cluster began empty, after the end of `other`: another cluster's
    /// timeline that nothing has replaced.
    pub(crate) fn overshadows(&self, other: &Self) -> bool {
        // A request adds one revision at most. A restored cluster has a new WAL but keeps its
        // revisions, so its revision exceeds its index.
        let began_empty = !self.is_imported()
            && self
                .described()
                .all(|full| full.revision.unsigned_abs() <= full.at_most.saturating_add(1));
        let is_earlier = other.end().is_some() && other.end() <= self.end();
        began_empty
            && is_earlier
            && other.id.cluster != self.id.cluster
            && other.replaced().is_none()
    }

    /// Returns when another timeline replaced this timeline, unless this timeline has later
    /// backups.
    pub(crate) fn replaced(&self) -> Option<Timestamp> {
        let end = self.end();
        let times = self.labels.iter().filter_map(|label| match label {
            Label::Replaced(at) if Some(*at) >= end => Some(*at),
            _ => None,
        });
        times.min()
    }

    /// Returns the times without marks.
    pub(crate) fn unmarked(&self) -> impl Iterator<Item = Unmarked> {
        self.labels.iter().filter_map(|label| match label {
            Label::Unmarked(unmarked) => Some(*unmarked),
            _ => None,
        })
    }

    /// Returns the hashes that were taken along the WAL.
    pub(super) fn hashes(&self) -> impl Iterator<Item = Check> {
        self.labels.iter().filter_map(|label| match label {
            Label::Hash(check) => Some(*check),
            _ => None,
        })
    }

    /// Returns the periods in which every whole second can be recovered, the oldest first.
    pub(crate) fn periods(&self) -> Vec<Period> {
        let mut unmarked: Vec<Unmarked> = self.unmarked().collect();
        unmarked.sort_unstable();

        let taken = self.timeline.fulls.iter().map(|full| full.taken.as_second());
        let mut seconds: Vec<(i64, i64)> = taken.map(|second| (second, second)).collect();

        for Period { mut from, until } in self.runs.periods(&self.timeline.fulls) {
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
        let parts = || self.timeline.parts.iter().copied();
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
