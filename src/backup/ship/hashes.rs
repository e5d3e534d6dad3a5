//! Stores hashes of the member's keys, which `backup verify` compares with the replayed WAL.

use tokio::task::JoinSet;
use tokio::time::Instant;

use super::observer::Observation;
use super::{ShipContext, ShipError, UploadPlace};
use crate::backup::index::RaftIndex;
use crate::backup::note::{Check, Note};
use crate::backup::snapshot::{self, SnapshotError};

/// Asks the member for one hash at a time, in a task, so that the upload of the WAL goes on.
pub(super) struct Hashes {
    task: JoinSet<Result<Check, SnapshotError>>,
    /// When the last task started, and the revision of that time.
    started_at: Instant,
    revision: i64,
    /// A finished hash that waits until the store has the WAL up to its index. If the member's
    /// entries never get there, the store may get other entries with these indices, and the hash
    /// would be wrong.
    waiting: Option<Check>,
}

impl Hashes {
    pub(super) fn new() -> Self {
        Self { task: JoinSet::new(), started_at: Instant::now(), revision: 0, waiting: None }
    }

    pub(super) fn begin_if_due(&mut self, context: &ShipContext, observation: &Observation) {
        let backup = &context.backup;
        let revision = observation.header().revision;
        let is_due = backup.hash_every.is_some_and(|every| self.started_at.elapsed() >= every);
        let is_idle = self.task.is_empty() && self.waiting.is_none();
        if !is_due || !is_idle || revision == self.revision || !backup.uploads_wal() {
            return;
        }

        self.started_at = Instant::now();
        self.revision = revision;
        let endpoint = backup.endpoint.clone();
        let database = backup.data.join("member/snap/db");
        self.task.spawn(async move { snapshot::check(&endpoint, database).await });
    }

    /// Stores a finished hash, once the store's last entry `stored` has reached it.
    pub(super) async fn finish(
        &mut self,
        context: &ShipContext,
        place: UploadPlace,
        stored: RaftIndex,
    ) -> Result<(), ShipError> {
        // A hash is dropped if the member has changed its history meanwhile, as after a restore.
        match self.task.try_join_next().transpose()? {
            Some(Ok(check)) if context.observer.fresh().await.history_id == place.history_id => {
                self.waiting = Some(check);
            }
            Some(Err(error)) => tracing::info!(fault = %error, "the member has given no hash"),
            _ => {}
        }

        if let Some(check) = self.waiting.take_if(|check| check.index <= stored) {
            context.write_note(place.timeline, Note::Hash(check)).await?;
        }
        Ok(())
    }
}
