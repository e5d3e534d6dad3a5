//! Takes a full snapshot for a timeline, and deletes the backups that expire with the new snapshot.

use jiff::Timestamp;
use tokio_util::sync::CancellationToken;

use super::{LastExpiryError, ShipContext, ShipError, UploadPlace};
use crate::backup::catalog::Catalog;
use crate::backup::data_dir::follower::FollowError;
use crate::backup::expiry::delete_expired;
use crate::backup::object::Full;
use crate::backup::snapshot;
use crate::base::util::moment::TimelineId;

impl ShipContext {
    /// Takes a full snapshot. Leaves no open upload if `stop` is cancelled.
    pub(super) async fn take_full(
        &self,
        place: UploadPlace,
        stop: &CancellationToken,
    ) -> Result<Full, ShipError> {
        let UploadPlace { timeline, history_id, member, .. } = place;
        let store = self.store();
        let taken = snapshot::upload(&self.backup.endpoint, store, stop).await?;
        let entry = self.last_request(taken.full.min_index).await;

        // The member's data may have been replaced meanwhile. Such a snapshot must not get a
        // description, which would add it to the timeline.
        let is_same_history = taken.cluster == timeline.cluster
            && !self.has_diverged_from(timeline).await?
            && self.confirm_wal().await?
            && self.read_member(member.id) == member;
        if !is_same_history || self.observer.fresh().await.history_id != history_id {
            return Err(FollowError::Replaced(taken.full.min_index.0).into());
        }

        let full = taken.describe(store, timeline.directory(), entry).await?;
        tracing::info!(
            revision = full.revision,
            name = full.snapshot_name(),
            "took a full snapshot"
        );

        // Keep showing the previous expiry error until the expiry below ends. `report` would drop
        // an error that is older than the new snapshot.
        self.backup.state.send_modify(|state| {
            if let Some(error) = &mut state.expiry_error {
                error.after = full.taken;
            }
        });

        // A deletion that fails now is repeated after the next snapshot.
        if let Some(expired) = stop.run_until_cancelled(self.expire(timeline)).await {
            let error = expired.err().map(|error| {
                tracing::warn!(%error, "expired backups stay");
                LastExpiryError { after: full.taken, message: error.to_string() }
            });
            self.backup.state.send_modify(|state| state.expiry_error = error);
        }
        Ok(full)
    }

    /// Deletes the backups that have expired, and updates the reported state.
    async fn expire(&self, timeline: TimelineId) -> Result<(), ShipError> {
        let store = self.store();
        let directory = timeline.directory();
        let catalog = Catalog::read(store).await?;
        self.report(&catalog, timeline).await;

        let retention = self.backup.retention;
        let expired = retention
            .map(|retention| retention.expired_names(&catalog, directory, Timestamp::now()));
        if let Some(expired) = expired.filter(|expired| !expired.is_empty()) {
            tracing::info!(objects = expired.len(), "deletes expired backups");
            drop(catalog);
            let deleted = delete_expired(store, expired).await;
            self.report(&Catalog::read(store).await?, timeline).await;
            deleted?;
        }

        Ok(())
    }
}
