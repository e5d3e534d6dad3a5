//! Carries out `backup now`: requests a full snapshot, and waits for it. The request is a *note*,
//! an empty object in the store, which the running backup process reads.

use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use super::note::{Note, TIMELINES};
use super::object::{Full, Object};
use super::store::{Store, StoreError};
use super::timeline::Timeline;
use crate::base::util::time::next_second;

/// Time between two listings of the store.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How long to wait for the snapshot. After this time, presumably no process backs the cluster up.
pub(crate) const NO_ANSWER: Duration = Duration::from_mins(10);

/// A stored request for a full snapshot.
pub(crate) struct SnapshotRequest<'a> {
    store: &'a Store,
    /// The timeline before the request.
    timeline: &'a Timeline,
    at: Timestamp,
}

impl<'a> SnapshotRequest<'a> {
    /// Writes the note.
    pub(crate) async fn send(store: &'a Store, timeline: &'a Timeline) -> Result<Self, StoreError> {
        // The names of notes and snapshots have whole seconds. The note is written at the start of
        // a second, so that a snapshot with a later second is known to have begun after the note.
        let now = Timestamp::now();
        let fraction = Duration::from_nanos(now.subsec_nanosecond().unsigned_abs().into());
        sleep(Duration::from_secs(1).saturating_sub(fraction)).await;

        // The backup process ignores a note that is older than its last snapshot, and its clock may
        // be ahead.
        let at =
            timeline.fulls.iter().map(|full| full.taken).fold(next_second(now), Timestamp::max);
        store.create(&Note::FullWanted(at).name(timeline.directory()), Bytes::new()).await?;
        Ok(Self { store, timeline, at })
    }

    /// Waits for the snapshot. Returns `None` after [`NO_ANSWER`].
    pub(crate) async fn wait(&self) -> Result<Option<Full>, StoreError> {
        let since = Instant::now();
        loop {
            sleep(POLL_INTERVAL).await;
            let snapshot = self.find_snapshot().await?;
            if snapshot.is_some() || since.elapsed() > NO_ANSWER {
                return Ok(snapshot);
            }
        }
    }

    /// Returns the newest snapshot that answers the request, if there is one yet.
    async fn find_snapshot(&self) -> Result<Option<Full>, StoreError> {
        let directory = self.timeline.directory();
        let before = &self.timeline.fulls;

        // The backup process deletes the note after the snapshot. If its credentials may not
        // delete, only the snapshot's time shows that it answers the request.
        let note = Object::Note(directory, Note::FullWanted(self.at));
        let notes = self.store.list_after(&Note::directory(directory), "").await?;
        let is_note_deleted = notes.iter().all(|listed| listed.object != note);
        let fulls = self.store.list_after(&format!("{TIMELINES}/{directory}/full"), "").await?;
        let new = fulls.into_iter().filter_map(|listed| match listed.object {
            Object::Full(_, full)
                if !before.contains(&full) && (is_note_deleted || full.taken > self.at) =>
            {
                Some(full)
            }
            _ => None,
        });
        Ok(new.max_by_key(|full| full.taken))
    }
}
