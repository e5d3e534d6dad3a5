//! Requests a full snapshot by a note in the store, and waits for the snapshot.

use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use super::note::{Note, OWN};
use super::object::{Full, Object};
use super::store::{Store, StoreError};
use super::timeline::Timeline;
use crate::base::util::time::next_second;

/// Time between two listings of the store.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// After this time without an answer, no program backs the cluster up.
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
        // Names have whole seconds. A snapshot with a later second than the note has begun after
        // the note.
        let now = Timestamp::now();
        let fraction = Duration::from_nanos(now.subsec_nanosecond().unsigned_abs().into());
        sleep(Duration::from_secs(1).saturating_sub(fraction)).await;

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

    async fn find_snapshot(&self) -> Result<Option<Full>, StoreError> {
        let directory = self.timeline.directory();
        let before = &self.timeline.fulls;

        // The note is deleted once the snapshot is taken, if the credentials may delete.
        let note = Object::Note(directory, Note::FullWanted(self.at));
        let notes = self.store.list_after(&Note::directory(directory), "").await?;
        let is_done = notes.iter().all(|listed| listed.object != note);
        let fulls = self.store.list_after(&format!("{OWN}/{directory}/full"), "").await?;
        let new = fulls.into_iter().filter_map(|listed| match listed.object {
            Object::Full(_, full)
                if !before.contains(&full) && (is_done || full.taken > self.at) =>
            {
                Some(full)
            }
            _ => None,
        });
        Ok(new.max_by_key(|full| full.taken))
    }
}
