//! Reads the databases of two moments, with a single replay if both moments follow from the same
//! snapshot.
//!
//! A diff of two moments needs both databases, since the WAL has only requests and not their
//! results. The replay pauses at the earlier moment, so that the database file can be read.

use std::io;
use std::path::Path;

use super::cursor::{CompactionHook, Cursor, Wal};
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
    /// Recovers a single moment, and calls `read` with its database.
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

    /// Calls `read` with the database of the moment `from`, and then with that of `to`, if given.
    ///
    /// `read_history` lets the caller see every change after `from`: it gets the database just
    /// before each compaction. Without `to`, the replay then continues as far as the WAL can be
    /// read, and `read_history` also gets the last database. It isn't called if the moments need
    /// separate recoveries.
    pub(crate) async fn visit<T>(
        &self,
        (from, to): (&Prepared, Option<&Prepared>),
        read: &mut impl FnMut(&Path) -> io::Result<T>,
        read_history: Option<CompactionHook<'_>>,
    ) -> Result<(Visited<T>, Option<Visited<T>>), RecoveryError> {
        let Source::Wal { timeline, fulls, last: from_index } = &from.source else {
            return self.visit_separately(from, to, read).await;
        };

        // One replay serves both moments if they start from the same snapshot. If `to` has a newer
        // snapshot, the longer replay from the older one is worth it only for the history.
        let can_share_replay = |to_fulls: &[Full]| {
            let (Some(from_base), Some(to_base)) = (fulls.first(), to_fulls.first()) else {
                return false;
            };
            let reaches_to = timeline.reach(from_base).last >= timeline.reach(to_base).last;
            from_base == to_base
                || (read_history.is_some() && from_base.taken < to_base.taken && reaches_to)
        };
        // The last entry to replay. `None` if `to` is a revision, or isn't given.
        let to_index = match to.map(|to| &to.source) {
            None if read_history.is_some() => None,
            Some(Source::Wal { timeline: to_timeline, fulls: to_fulls, last })
                if timeline.id == to_timeline.id && can_share_replay(to_fulls) =>
            {
                *last
            }
            _ => return self.visit_separately(from, to, read).await,
        };

        if let (Some(from_index), Some(to_index)) = (*from_index, to_index)
            && from_index > to_index
        {
            return Err(RecoveryError::Reversed);
        }

        let Self { store, tools, scratch, progress } = *self;
        let recovery = Recovery { store, cluster: timeline.directory(), tools, scratch, progress };
        let Start { full, base, skipped, .. } = from.download_first(&recovery, fulls).await?;
        let mut cursor = Cursor::new(&recovery, base, Wal::fetch(store, timeline, &full, to_index));
        let ends_early = to_index.is_some() && to.is_some_and(|to| to.target != Target::Latest);

        let mut replay =
            SharedReplay { timeline, full, first_target: from.target, ends_early, skipped };

        let earlier = replay.read_moment(&mut cursor, from, *from_index, read).await?;
        cursor.before_compaction = read_history;
        if let Some(to) = to {
            let later = replay.read_moment(&mut cursor, to, to_index, read).await?;
            return Ok((earlier, Some(later)));
        }

        match cursor.advance_to_target(Target::Latest).await {
            // `from` has been read, so an unreadable rest of the WAL only shortens the history.
            Err(error)
                if error.is_about_object() || matches!(error, RecoveryError::TooOld { .. }) => {}
            advanced => advanced?,
        }

        let (database, _) = cursor.pause().await?;
        if let Some(read_history) = read_history {
            read_history(&database).map_err(RecoveryError::Keys)?;
        }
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
    /// if known. Fails with `Reversed` if the two moments turn out to be in the wrong order.
    async fn read_moment<T>(
        &mut self,
        cursor: &mut Cursor<'_>,
        moment: &Prepared,
        index: Option<RaftIndex>,
        read: &mut impl FnMut(&Path) -> io::Result<T>,
    ) -> Result<Visited<T>, RecoveryError> {
        let is_later_moment = moment.target != self.first_target;
        let advanced = match index {
            Some(index) if index < cursor.index && is_later_moment => Err(RecoveryError::Reversed),
            Some(index) => cursor.advance_to(index).await,
            None => cursor.advance_to_target(moment.target).await,
        };

        advanced.map_err(|error| match error {
            // The replay has reached the later moment without finding the earlier one's revision.
            RecoveryError::Refused(PlanBlocker::LateRevision { .. }) if self.ends_early => {
                RecoveryError::Reversed
            }
            other => other.after(cursor.index),
        })?;

        let (database, revision) = cursor.pause().await?;
        match moment.target {
            Target::Revision(expected) if revision > expected && is_later_moment => {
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
