//! Which timeline replaces which. As in PostgreSQL, a timeline names its parent, and nothing is
//! inferred from a clock or from an equal id.
//!
//! A timeline states that it replaces another one in a *note*, an empty object in its directory.
//! The note has the *extent* of the replaced timeline, which is its last entry and time. The note
//! is void once the replaced timeline has grown beyond that extent.
//!
//! A timeline that no valid note replaces is a *head*. A restore uses the only head, and otherwise
//! asks which one to use.

use jiff::{SignedDuration, Timestamp};

use super::catalog::Catalog;
use super::note::{Extent, Note, Parent, Replacement};
use super::plan::newest_foreign;
use super::timeline::Timeline;
use crate::base::member::ClusterId;

impl Extent {
    fn exceeds(self, earlier: Self) -> bool {
        self.index > earlier.index || self.time > earlier.time
    }
}

impl Replacement {
    /// Whether this replaces a timeline as it is now.
    pub(crate) fn applies_to(&self, timeline: &Timeline) -> bool {
        self.directory == timeline.directory() && !timeline.extent().exceeds(self.extent)
    }
}

impl Timeline {
    /// Returns how far the timeline goes. The note `Kept` counts like a backup, so that a person's
    /// `backup keep` can make the timeline grow.
    pub(crate) fn extent(&self) -> Extent {
        let kept = self.notes.iter().filter_map(|note| match note {
            Note::Kept(at) => Some(*at),
            _ => None,
        });
        Extent {
            index: self.indices().map_or_default(|(_, last)| last),
            time: kept.chain(self.end()).max().unwrap_or_default(),
        }
    }

    /// Returns what a successor notes to replace this timeline at its present extent.
    pub(crate) fn replacement(&self, now: Timestamp) -> Replacement {
        // The retention of this timeline begins at `at`. If it expired before the timelines that it
        // replaces, those would be heads again. So `at` is no earlier than their times, whatever
        // the clock says.
        let earlier = self.notes.iter().filter_map(Note::replacement);
        let at = earlier.flat_map(|it| [it.at, it.extent.time]).fold(now, Timestamp::max);
        Replacement { directory: self.directory(), extent: self.extent(), at }
    }

    pub(crate) fn parent(&self) -> Option<Parent> {
        self.notes.iter().find_map(|note| match note {
            Note::Parent(parent) => Some(*parent),
            _ => None,
        })
    }

    /// Returns when this timeline has replaced `other`. `None` if it hasn't, or if `other` has
    /// grown since.
    pub(crate) fn replaced(&self, other: &Self) -> Option<Timestamp> {
        let all = self.notes.iter().filter_map(Note::replacement);
        all.filter(|replacement| replacement.applies_to(other)).map(|it| it.at).min()
    }

    /// Whether a note says that this timeline replaces `other`, even if `other` has grown since.
    pub(super) fn names(&self, other: &Self) -> bool {
        let mut all = self.notes.iter().filter_map(Note::replacement);
        all.any(|replacement| replacement.directory == other.directory())
    }
}

impl Catalog {
    /// Whether a timeline has backups, or had some before they expired. A note that replaces the
    /// timeline shows that it had some.
    pub(super) fn had_backups(&self, timeline: &Timeline) -> bool {
        timeline.has_backups() || self.timelines.iter().any(|later| later.names(timeline))
    }

    /// Returns the timelines that replace a timeline. A successor counts once it has a backup.
    pub(crate) fn successors<'c>(&'c self, of: &Timeline) -> impl Iterator<Item = &'c Timeline> {
        self.timelines
            .iter()
            .filter(|later| later.replaced(of).is_some() && self.had_backups(later))
    }

    /// Returns since when a timeline is replaced, or `None` for a head.
    pub(crate) fn replaced_at(&self, timeline: &Timeline) -> Option<Timestamp> {
        self.successors(timeline).filter_map(|successor| successor.replaced(timeline)).min()
    }

    /// Returns the heads, the one with the newest backup last.
    ///
    /// With the id of a cluster or a timeline, only the selected timelines count, also as
    /// successors. A timeline that `backup import` has made of a snapshot file counts only with an
    /// id, or if the store has no other snapshots.
    pub(crate) fn heads(&self, id: Option<ClusterId>) -> Vec<&Timeline> {
        let selected = self.select(id);
        let is_selected = |other: &Timeline| selected.iter().any(|it| it.id == other.id);
        let counts_imports = id.is_some() || self.snapshot_names_except_imports().is_empty();

        let mut heads = selected.clone();
        heads.retain(|timeline| counts_imports || !timeline.is_imported());
        heads.retain(|timeline| {
            !self.successors(timeline).any(|successor| id.is_none() || is_selected(successor))
        });
        heads
    }

    /// Returns these timelines, and all that they descend from. A timeline that `backup keep` has
    /// retired is no ancestor: it may belong to an unrelated cluster.
    pub(crate) fn with_ancestors<'c>(&'c self, mut found: Vec<&'c Timeline>) -> Vec<&'c Timeline> {
        let mut next = 0;
        while let Some(&timeline) = found.get(next) {
            let inherited = timeline.notes.iter().filter(|note| !matches!(note, Note::Retires(_)));
            for replacement in inherited.filter_map(Note::replacement) {
                if found.iter().all(|known| known.directory() != replacement.directory) {
                    found.extend(self.find(replacement.directory));
                }
            }
            next += 1;
        }
        found
    }

    /// Returns the notes with which `backup keep` makes a timeline the only head, in the order in
    /// which they must be written.
    ///
    /// The first note extends the timeline, which voids every earlier note that replaces it. The
    /// other notes retire the other heads. If two people keep different heads at once, each voids
    /// the other's retirement, and both stay heads.
    pub(crate) fn keep(&self, kept: &Timeline, now: Timestamp) -> Vec<Note> {
        // The timeline must also end after the backups that belong to no timeline, such as
        // etcd-druid's. Otherwise the planner would still prefer them, or ask.
        let foreign = newest_foreign(self).map_or_default(|snapshot| snapshot.taken);
        let grown = kept.extent().time.max(foreign) + SignedDuration::from_millis(1);

        let mut others = self.select(None);
        others.retain(|other| other.id != kept.id && self.replaced_at(other).is_none());
        let retired = others.iter().map(|other| Note::Retires(other.replacement(now)));
        std::iter::once(Note::Kept(grown)).chain(retired).collect()
    }
}
