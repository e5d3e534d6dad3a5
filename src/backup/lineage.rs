//! Which timeline replaces which. As in PostgreSQL, a timeline names its parent, and nothing is
//! inferred from a clock or from an equal id.
//!
//! A note replaces a timeline only as far as the timeline went then. A timeline that nothing
//! replaces, or that has grown since, is a *head*. A restore uses the only head, and otherwise
//! asks.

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

    /// Returns the replacement of all that the timeline has now. Whatever the clock says, the
    /// timeline expires no earlier than those that it replaces, which would be heads again.
    pub(crate) fn replacement(&self, now: Timestamp) -> Replacement {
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

    /// Returns when this timeline has replaced another one, unless that one has grown since.
    pub(crate) fn replaced(&self, other: &Self) -> Option<Timestamp> {
        let all = self.notes.iter().filter_map(Note::replacement);
        all.filter(|replacement| replacement.applies_to(other)).map(|it| it.at).min()
    }

    /// Whether a note of this timeline names another one, even if that one has grown since.
    pub(super) fn names(&self, other: &Self) -> bool {
        let mut all = self.notes.iter().filter_map(Note::replacement);
        all.any(|replacement| replacement.directory == other.directory())
    }
}

impl Catalog {
    /// Whether a timeline has backups, or had some before they expired.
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

    /// Returns the heads, the one with the newest backup last. An id selects a cluster or a
    /// timeline, and then other clusters replace nothing. An import counts only if it is selected,
    /// or if the store has nothing else.
    pub(crate) fn heads(&self, id: Option<ClusterId>) -> Vec<&Timeline> {
        let selected = self.select(id);
        let is_selected = |other: &Timeline| selected.iter().any(|it| it.id == other.id);
        let counts_imports = id.is_some() || self.not_imported().is_empty();

        let mut heads = selected.clone();
        heads.retain(|timeline| counts_imports || !timeline.is_imported());
        heads.retain(|timeline| {
            !self.successors(timeline).any(|successor| id.is_none() || is_selected(successor))
        });
        heads
    }

    /// Returns these timelines, and all that they descend from. A timeline that a person has
    /// retired is no ancestor: it may be a stranger's.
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

    /// Returns the notes that make a timeline the only head, in the order of their writing.
    ///
    /// The first note lets the timeline grow, which ends every earlier replacement of it. So if two
    /// people keep different heads at once, both stay heads.
    pub(crate) fn keep(&self, kept: &Timeline, now: Timestamp) -> Vec<Note> {
        let foreign = newest_foreign(self).map_or_default(|snapshot| snapshot.taken);
        let grown = kept.extent().time.max(foreign) + SignedDuration::from_millis(1);

        let mut others = self.select(None);
        others.retain(|other| other.id != kept.id && self.replaced_at(other).is_none());
        let retired = others.iter().map(|other| Note::Retires(other.replacement(now)));
        std::iter::once(Note::Kept(grown)).chain(retired).collect()
    }
}
