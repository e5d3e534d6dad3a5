//! Reads the databases of two moments, by one replay if the later one follows from the same snapshot.
//!
//! The WAL has requests, not results, so a difference needs two databases. The replay pauses at the first moment, and the
//! file is read directly.

use std::io;
use std::path::Path;

use super::cursor::{Cursor, Harvest, Wal};
use super::error::RecoveryError;
use super::object::Full;
use super::plan::Refusal;
use super::prepared::{Prepared, Source, Start};
use super::replay::{Progress, Recovery, ReplayError};
use super::store::Store;
use super::timeline::{Period, Target};
use super::tools::Tools;
use crate::pb::backuppb::Mark;

/// What was read from the database of a moment.
#[derive(Debug)]
pub(crate) struct Visited<T> {
    pub(crate) content: T,
    pub(crate) revision: i64,
    pub(crate) time: Period,
    /// Why newer snapshots weren't used.
    pub(crate) skipped: Vec<ReplayError>,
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
        let outcome = moment.recover(self.store, self.tools, self.scratch, self.progress).await?;
        let content = read(&outcome.recovered.database).map_err(RecoveryError::Keys)?;
        Ok(Visited {
            content,
            revision: outcome.recovered.revision,
            time: outcome.time,
            skipped: outcome.skipped,
        })
    }

    /// Reads one or two moments. `harvest` gets the database before each compaction in between. Without a later moment, that goes on
    /// as far as the WAL can be read, and it gets the last database, too.
    pub(crate) async fn visit<T>(
        &self,
        (from, to): (&Prepared, Option<&Prepared>),
        read: &mut impl FnMut(&Path) -> io::Result<T>,
        harvest: Option<Harvest<'_>>,
    ) -> Result<(Visited<T>, Option<Visited<T>>), RecoveryError> {
        let Source::Wal { history, fulls, last: first } = &from.source else {
            return self.apart(from, to, read).await;
        };

        let last = match to.map(|to| &to.source) {
            None if harvest.is_some() => None,
            Some(Source::Wal { history: other, fulls: later, last }) if history.id == other.id => {
                let leads_on = |(own, its): (&Full, &Full)| {
                    own == its
                        || (harvest.is_some()
                            && own.taken < its.taken
                            && history.reach(own).0 >= history.reach(its).0)
                };

                if !fulls.first().zip(later.first()).is_some_and(leads_on) {
                    return self.apart(from, to, read).await;
                }
                *last
            }
            _ => return self.apart(from, to, read).await,
        };

        if first.zip(last).is_some_and(|(first, last)| first > last) {
            return Err(RecoveryError::Reversed);
        }

        let Self { store, tools, scratch, progress } = *self;
        let recovery = Recovery { store, cluster: history.directory(), tools, scratch, progress };
        let Start { full, base, mut skipped, .. } = from.download_first(&recovery, fulls).await?;
        let mut cursor = Cursor::new(&recovery, base, Wal::fetch(store, history, &full, last));
        let ends_early = last.is_some() && to.is_some_and(|to| to.target != Target::Latest);
        let mut visit = async |cursor: &mut Cursor<'_>, moment: &Prepared, index: Option<u64>| {
            let advanced = match index {
                Some(index) if index < cursor.index && moment.target != from.target => {
                    Err(RecoveryError::Reversed)
                }
                Some(index) => cursor.advance_to(index).await.map_err(Into::into),
                None => cursor.advance_to_target(moment.target).await,
            };

            advanced.map_err(|error| match error {
                RecoveryError::Refused(Refusal::LateRevision { .. }) if ends_early => RecoveryError::Reversed,
                other => other.after(cursor.index),
            })?;

            let (database, revision) = cursor.pause().await?;
            match moment.target {
                Target::Revision(expected) if revision > expected && moment.target != from.target => {
                    Err(RecoveryError::Reversed)
                }
                Target::Revision(expected) if revision != expected => {
                    Err(RecoveryError::Revision { found: revision, expected })
                }
                _ => {
                    let marks: Vec<Mark> = cursor.read.iter().flat_map(|(_, marks)| marks.clone()).collect();
                    let time = Prepared::time_of_state(moment.target, history, &full, &marks, cursor.index);
                    let content = read(&database).map_err(RecoveryError::Keys)?;
                    Ok(Visited { content, revision, time, skipped: std::mem::take(&mut skipped) })
                }
            }
        };

        let earlier = visit(&mut cursor, from, *first).await?;
        cursor.harvest = harvest;
        if let Some(to) = to {
            return Ok((earlier, Some(visit(&mut cursor, to, last).await?)));
        }

        match cursor.advance_to_target(Target::Latest).await {
            // The earlier moment doesn't need that part.
            Err(RecoveryError::Replay(error))
                if error.is_about_object() || matches!(error, ReplayError::TooOld { .. }) => {}
            advanced => advanced?,
        }

        let (database, _) = cursor.pause().await?;
        harvest.map_or(Ok(()), |harvest| harvest(&database)).map_err(RecoveryError::Keys)?;
        Ok((earlier, None))
    }

    /// Recovers each moment by itself.
    async fn apart<T>(
        &self,
        from: &Prepared,
        to: Option<&Prepared>,
        read: &mut impl FnMut(&Path) -> io::Result<T>,
    ) -> Result<(Visited<T>, Option<Visited<T>>), RecoveryError> {
        let earlier = self.one(from, read).await?;
        let Some(to) = to else { return Ok((earlier, None)) };
        let later = self.one(to, read).await?;
        let is_one_history = from.history().map(|it| it.id) == to.history().map(|it| it.id);
        let is_reversed = if is_one_history {
            earlier.revision > later.revision
        } else {
            earlier.time.from > later.time.until
        };
        if is_reversed { Err(RecoveryError::Reversed) } else { Ok((earlier, Some(later))) }
    }
}
