//! Reads the databases of two moments, with a single replay if both moments follow from the same
//! snapshot.
//!
//! The WAL has requests, not results, so a difference needs two databases. The replay pauses at the
//! first moment, and the file is read directly.

use std::io;
use std::path::Path;

use super::cursor::{Cursor, Harvest, Wal};
use super::error::RecoveryError;
use super::index::RaftIndex;
use super::object::Full;
use super::plan::PlanBlocker;
use super::prepared::{Outcome, Prepared, Source, Start, time_of_state};
use super::replay::{Progress, Recovery};
use super::runs::Period;
use super::store::Store;
use super::timeline::Timeline;
use super::tools::Tools;
use crate::base::util::moment::Target;

/// What was read from the database of a moment.
#[derive(Debug)]
pub(crate) struct Visited<T> {
    pub(crate) content: T,
    pub(crate) revision: i64,
    pub(crate) time: Period,
    /// Why newer snapshots weren't used.
    pub(crate) skipped: Vec<RecoveryError>,
}

/// Recovers moments, one after the other, in a directory that is empty at the beginning.
pub(crate) struct Visitor<'a> {
    pub(crate) store: &'a Store,
    pub(crate) tools: &'a Tools,
    pub(crate) scratch: &'a Path,
    pub(crate) progress: &'a (dyn Fn(Progress) + Sync),
}

impl Visitor<'_> {
    pub(crate) async fn one<T>(
        &self,
        moment: &Prepared,
        read: &mut impl FnMut(&Path) -> io::Result<T>,
    ) -> Result<Visited<T>, RecoveryError> {
        let Outcome { recovered, time, skipped, .. } =
            moment.recover(self.store, self.tools, self.scratch, self.progress).await?;
        let content = read(&recovered.database).map_err(RecoveryError::Keys)?;
        Ok(Visited { content, revision: recovered.revision, time, skipped })
    }

    /// Reads one or two moments. `harvest` gets the database before each compaction in between.
    /// Without a later moment, the replay continues as far as the WAL can be read, and `harvest`
    /// also gets the last database.
    pub(crate) async fn visit<T>(
        &self,
        (from, to): (&Prepared, Option<&Prepared>),
        read: &mut impl FnMut(&Path) -> io::Result<T>,
        harvest: Option<Harvest<'_>>,
    ) -> Result<(Visited<T>, Option<Visited<T>>), RecoveryError> {
        let Source::Wal { timeline, fulls, last: first } = &from.source else {
            return self.visit_separately(from, to, read).await;
        };

        let leads_on = |later: &[Full]| {
            let (Some(own), Some(next)) = (fulls.first(), later.first()) else { return false };
            let reaches = timeline.reach(own).last >= timeline.reach(next).last;
            own == next || (harvest.is_some() && own.taken < next.taken && reaches)
        };
        let last = match to.map(|to| &to.source) {
            None if harvest.is_some() => None,
            Some(Source::Wal { timeline: other, fulls: later, last })
                if timeline.id == other.id && leads_on(later) =>
            {
                *last
            }
            _ => return self.visit_separately(from, to, read).await,
        };

        if let (Some(first), Some(last)) = (*first, last)
            && first > last
        {
            return Err(RecoveryError::Reversed);
        }

        let Self { store, tools, scratch, progress } = *self;
        let recovery = Recovery { store, cluster: timeline.directory(), tools, scratch, progress };
        let Start { full, base, skipped, .. } = from.download_first(&recovery, fulls).await?;
        let mut cursor = Cursor::new(&recovery, base, Wal::fetch(store, timeline, &full, last));
        let ends_early = last.is_some() && to.is_some_and(|to| to.target != Target::Latest);

        let mut replay =
            SharedReplay { timeline, full, first_target: from.target, ends_early, skipped };

        let earlier = replay.read_moment(&mut cursor, from, *first, read).await?;
        cursor.harvest = harvest;
        if let Some(to) = to {
            return Ok((earlier, Some(replay.read_moment(&mut cursor, to, last, read).await?)));
        }

        match cursor.advance_to_target(Target::Latest).await {
            // The earlier moment doesn't need the unreadable part.
            Err(error)
                if error.is_about_object() || matches!(error, RecoveryError::TooOld { .. }) => {}
            advanced => advanced?,
        }

        let (database, _) = cursor.pause().await?;
        harvest.map_or(Ok(()), |harvest| harvest(&database)).map_err(RecoveryError::Keys)?;
        Ok((earlier, None))
    }

    /// Recovers each moment by itself.
    async fn visit_separately<T>(
        &self,
        from: &Prepared,
        to: Option<&Prepared>,
        read: &mut impl FnMut(&Path) -> io::Result<T>,
    ) -> Result<(Visited<T>, Option<Visited<T>>), RecoveryError> {
        let earlier = self.one(from, read).await?;
        let Some(to) = to else { return Ok((earlier, None)) };
        let later = self.one(to, read).await?;
        let is_one_history = from.timeline().map(|timeline| timeline.id)
            == to.timeline().map(|timeline| timeline.id);
        let is_reversed = if is_one_history {
            earlier.revision > later.revision
        } else {
            earlier.time.from > later.time.until
        };
        if is_reversed { Err(RecoveryError::Reversed) } else { Ok((earlier, Some(later))) }
    }
}

/// A replay from one snapshot that passes both moments.
struct SharedReplay<'a> {
    timeline: &'a Timeline,
    full: Full,
    /// The target of the earlier moment.
    first_target: Target,
    /// Whether the replay stops at the later moment, before the end of the WAL.
    ends_early: bool,
    /// Why newer snapshots weren't used. The first moment that is read takes these errors.
    skipped: Vec<RecoveryError>,
}

impl SharedReplay<'_> {
    /// Advances the cursor to a moment, and reads the database. `index` is the moment's last entry,
    /// if known.
    async fn read_moment<T>(
        &mut self,
        cursor: &mut Cursor<'_>,
        moment: &Prepared,
        index: Option<RaftIndex>,
        read: &mut impl FnMut(&Path) -> io::Result<T>,
    ) -> Result<Visited<T>, RecoveryError> {
        let advanced = match index {
            Some(index) if index < cursor.index && moment.target != self.first_target => {
                Err(RecoveryError::Reversed)
            }
            Some(index) => cursor.advance_to(index).await,
            None => cursor.advance_to_target(moment.target).await,
        };

        advanced.map_err(|error| match error {
            RecoveryError::Refused(PlanBlocker::LateRevision { .. }) if self.ends_early => {
                RecoveryError::Reversed
            }
            other => other.after(cursor.index),
        })?;

        let (database, revision) = cursor.pause().await?;
        match moment.target {
            Target::Revision(expected)
                if revision > expected && moment.target != self.first_target =>
            {
                Err(RecoveryError::Reversed)
            }
            Target::Revision(expected) if revision != expected => {
                Err(RecoveryError::Revision { found: revision, expected })
            }
            _ => {
                let marks = cursor.marks();
                let time =
                    time_of_state(moment.target, self.timeline, &self.full, &marks, cursor.index);
                let content = read(&database).map_err(RecoveryError::Keys)?;
                Ok(Visited { content, revision, time, skipped: std::mem::take(&mut self.skipped) })
            }
        }
    }
}
