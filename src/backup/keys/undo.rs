//! Undoes a mistake: reads the running cluster, plans, and then writes the plan.
//!
//! `from` is the moment before the mistake, and `to` the moment after it. Without `to`, the mistake
//! lasts up to the running cluster's present state.

use std::path::Path;

use super::continuity::fill_lost_keys;
use super::filter::Filter;
use super::live::{Progress, Running, WATCHED_REVISIONS_MAX};
use super::plan::{Options, RestoredValues, States, UndoBlocker, UndoPlan, choose_values, plan};
use super::state::{Keys, KeysError, Reader, State};
use super::trail::{Moments, Trail};

/// An undo in a running cluster.
pub(crate) struct Undo<'a> {
    pub(crate) running: &'a Running,
    pub(crate) options: &'a Options,
    pub(crate) reader: Reader<'a>,
    /// A directory with room for a snapshot, which other users can't read.
    pub(crate) scratch: &'a Path,
    pub(crate) progress: Progress<'a>,
}

impl Undo<'_> {
    /// Returns the cluster's present keys. Fails unless the cluster continues the backup's history.
    ///
    /// Also completes `backup`. Its trail, the record of each deleted key's last value, gets the
    /// revisions that only the cluster has. Keys that a damaged file has lost get their present
    /// versions.
    pub(crate) async fn read_cluster(
        &self,
        backup: &mut Moments,
        filter: &Filter,
    ) -> Result<State, KeysError> {
        let prefix = filter.scope(&backup.from.keys);
        let without_values = Reader { keeps: &|_, _| false, ..self.reader };
        let live = self.running.read(without_values, prefix, self.progress).await?;

        match self.running.check_history(backup, &live, prefix).await {
            Err(KeysError::Unproven) if self.options.unchecked => {}
            checked => checked?,
        }

        match &mut backup.to {
            Some(to) => fill_lost_keys(to, &live.keys),
            None => self.read_history(&mut backup.trail, live.revision).await?,
        }
        fill_lost_keys(&mut backup.from, &live.keys);

        self.running.refuse_corrupt().await?;
        Ok(live)
    }

    /// Continues a trail with the cluster's uncompacted revisions, up to `until`. A watch reads the
    /// newest ones. Older ones need a snapshot, which is taken only if the options ask for the last
    /// values.
    async fn read_history(&self, trail: &mut Trail, until: i64) -> Result<(), KeysError> {
        let watch_start = until - WATCHED_REVISIONS_MAX;
        let values = self.options.values;
        let wants_last_values =
            matches!(values, RestoredValues::Last | RestoredValues::LastOrEarlier);
        let accepts_earlier_values =
            matches!(values, RestoredValues::Earlier | RestoredValues::LastOrEarlier);

        if wants_last_values
            && trail.end.revision < watch_start
            && !self.running.endpoint.is_compacted(watch_start).await
        {
            let snapshot = self.running.snapshot(self.scratch, self.progress).await?;
            trail.read_on(self.reader, &snapshot, Some(until))?;
        }

        trail.skip_to(watch_start);
        match self.running.watch(trail, self.reader, until).await {
            // The history may have a gap: a key that was deleted in it gets its value at `from`.
            Err(KeysError::NoWatch(_)) if accepts_earlier_values => {
                trail.skip_to(until);
                Ok(())
            }
            watched => watched,
        }
    }

    /// Chooses a value for each deleted key, and plans the writes.
    pub(crate) fn plan<'k>(
        &self,
        Moments { from, to, trail }: &'k mut Moments,
        live: &'k Keys,
        filter: &Filter,
    ) -> Result<UndoPlan<'k>, UndoBlocker> {
        choose_values(&mut from.keys, &trail.deleted, self.options);
        let to = to.as_ref().map_or(live, |to| &to.keys);
        plan(States { from: &from.keys, to, live, trail }, filter, self.options)
    }
}
