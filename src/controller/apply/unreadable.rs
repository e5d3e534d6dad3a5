//! Reports a spec or an object that can't be parsed in the Etcd's own status: the spec's author
//! looks there, and not into the controller's log.

use jiff::Timestamp;
use kube::core::DynamicObject;

use super::client::Namespaced;
use super::reconciler::{ReconcileError, Reconciler};
use crate::base::text::{escaped, shortened};
use crate::controller::etcd::Etcd;
use crate::controller::status::{EtcdEvent, unreadable_status};
use crate::controller::sync_error::SyncErrorCode;

/// Longest description, in characters.
const DESCRIPTION_LENGTH_MAX: usize = 900;

impl Reconciler {
    /// Writes the error into the Etcd's status and as an event, unless the status has that error
    /// already.
    pub(super) async fn report_unreadable(
        &self,
        object: &DynamicObject,
        error: ReconcileError,
    ) -> ReconcileError {
        let message = escaped(&shortened(&error.to_string(), DESCRIPTION_LENGTH_MAX));
        if let Err(failed) = Box::pin(self.write_unreadable(object, message)).await {
            tracing::warn!(error = %failed, "failed to report an unreadable Etcd in its status");
        }
        error
    }

    async fn write_unreadable(
        &self,
        object: &DynamicObject,
        message: String,
    ) -> Result<(), ReconcileError> {
        let etcd = Etcd::read_without_spec(object);
        let status = unreadable_status(&etcd, &message, Timestamp::now());
        if status == etcd.status {
            return Ok(());
        }

        self.health.metrics.writes.inc();
        let api = Namespaced { client: &self.client, namespace: &etcd.namespace };
        api.write_status(&etcd, &status).await?;
        let event = EtcdEvent::new(&SyncErrorCode::Unreadable.to_string(), "Reconcile", message);
        self.recorder.publish(&etcd, &[event.warning()]).await;
        Ok(())
    }
}
