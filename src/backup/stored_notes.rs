//! Translates the notes of releases up to 0.8.0. A note is an empty object whose name states a fact
//! about a timeline.
//!
//! Those releases wrote `began` into a new timeline, and `replaced` into the old timeline, without
//! naming the successor. The successor is taken to be the last timeline that began before
//! `replaced`. It counts only if its cluster neither began empty, nor ran next to the old cluster.

use jiff::{SignedDuration, Timestamp};

use super::note::Note;
use super::timeline::Timeline;

const BEGAN: &str = "began";
const REPLACED: &str = "replaced";

/// How long before the old timeline's end its successor may seem to begin. A beginning has whole
/// seconds, and may come from another machine's clock.
const OVERLAP_MAX: SignedDuration = SignedDuration::from_secs(10);

/// Gives each successor the note that it would write today.
pub(super) fn translate(timelines: &mut [Timeline]) {
    let found: Vec<_> = timelines.iter().filter_map(|old| find_successor(timelines, old)).collect();
    for (position, note) in found {
        if let Some(successor) = timelines.get_mut(position) {
            successor.notes.push(note);
        }
    }
}

/// Returns the position of a timeline's successor, and the successor's note.
fn find_successor(timelines: &[Timeline], old: &Timeline) -> Option<(usize, Note)> {
    // A backup after `replaced` shows that the old cluster has gone on, and voids that note.
    let replaced_at = times_of(old, REPLACED).filter(|at| Some(*at) >= old.end()).min()?;
    // So does a person's choice of the old timeline, or a later release's note of a member.
    if old.notes.iter().any(|note| matches!(note, Note::Kept(_) | Note::Member(_))) {
        return None;
    }

    let with_backups = timelines.iter().enumerate().filter(|(_, it)| it.has_backups());
    let (began, position, successor) = with_backups
        .filter(|(_, it)| !it.is_imported() && it.id != old.id)
        .filter_map(|(position, it)| Some((find_beginning(it)?, position, it)))
        .filter(|(began, ..)| *began <= replaced_at)
        .max_by_key(|(began, ..)| *began)?;

    // Releases up to 0.7.0 let a copy of a cluster replace the original's timeline, and wrote no
    // `began`. Such a copy, with another cluster id, may have run long before its first snapshot.
    let is_beginning_known =
        successor.id.cluster == old.id.cluster || times_of(successor, BEGAN).next().is_some();
    let began_after_old = old.end().is_none_or(|end| end.duration_since(began) <= OVERLAP_MAX)
        && find_beginning(old) < Some(began);
    if !is_beginning_known || !began_after_old || may_have_begun_empty(successor) {
        return None;
    }
    Some((position, Note::Replaces(old.replacement(replaced_at))))
}

fn times_of(timeline: &Timeline, wanted: &str) -> impl Iterator<Item = Timestamp> {
    timeline.notes.iter().filter_map(move |note| match note {
        Note::Stored(kind, at) if *kind == wanted => Some(*at),
        _ => None,
    })
}

/// Returns the time of a timeline's first snapshot or of its note `began`, whichever is earlier.
fn find_beginning(timeline: &Timeline) -> Option<Timestamp> {
    timeline.all_fulls().map(|full| full.taken).chain(times_of(timeline, BEGAN)).min()
}

/// Whether every snapshot's revision is at least 2 below its index, as in a cluster that began
/// empty. Such a cluster still has revision 1 after three entries: its member, an election, and the
/// member's name. Each further entry adds one revision at most. A restored cluster begins a new
/// WAL, but keeps its revisions.
fn may_have_begun_empty(timeline: &Timeline) -> bool {
    timeline
        .all_fulls()
        .all(|full| full.revision.unsigned_abs().saturating_add(2) <= full.max_index.0)
}

/// Whether a note of releases up to 0.8.0 may be deleted, because the timeline has a later backup.
/// `began` always stays, since [`translate`] reads it.
pub(super) fn is_outdated(kind: &str, at: Timestamp, timeline: &Timeline) -> bool {
    kind != BEGAN && Some(at) < timeline.end()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::catalog::Catalog;
    use crate::backup::testing::{at_second, backups_of};
    use crate::base::member::ClusterId;

    const OLD: ClusterId = ClusterId(7 << 32);
    const NEW: ClusterId = ClusterId(9 << 32);

    #[test]
    fn replaced_counts_only_for_a_later_restored_cluster() {
        for (revision, began, replaced, heads) in [
            (1 << 40, Some(1100), 1401, &[NEW][..]),
            (4, Some(1100), 1401, &[NEW]),
            // It began empty.
            (3, Some(1100), 1401, &[OLD, NEW]),
            // It is a copy that ran next to the original, or may be one.
            (1 << 40, Some(900), 1401, &[OLD, NEW]),
            (1 << 40, None, 1401, &[OLD, NEW]),
            // The note is older than the timeline's last backup.
            (1 << 40, Some(995), 999, &[OLD, NEW]),
        ] {
            let mut names = backups_of(OLD, 3, 0, 1000);
            names.extend(backups_of(NEW, revision, 1400, 2000));
            names.push(Note::Stored(REPLACED, at_second(replaced)).name(OLD));
            names.extend(began.map(|began| Note::Stored(BEGAN, at_second(began)).name(NEW)));

            let catalog = Catalog::of_names(names);
            let found: Vec<_> = catalog.heads(None).iter().map(|head| head.directory()).collect();
            assert_eq!(found, heads, "{revision}, {began:?}, {replaced}");
        }
    }
}
