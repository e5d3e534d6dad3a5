//! Reports a spec or an object that can't be parsed in the Etcd's own status: the spec's author
//! looks there, and not into the controller's log.

use jiff::Timestamp;
use kube::core::DynamicObject;
use serde_json::{Value, json};

use super::client::Namespaced;
use super::reconciler::{ReconcileError, Reconciler};
use crate::base::text::{escaped, shortened};
use crate::controller::etcd::Etcd;
use crate::controller::kind::Resource;
use crate::controller::problem::ProblemCode;
use crate::controller::status::{EtcdEvent, time};
use crate::etcd::raw::items_of;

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
        let is_known = object
            .data
            .pointer("/status/lastErrors")
            .is_some_and(|errors| has_error(errors, &message));
        if !is_known && let Err(failed) = Box::pin(self.write_unreadable(object, &message)).await {
            tracing::warn!(error = %failed, "failed to report an unreadable Etcd in its status");
        }
        error
    }

    async fn write_unreadable(
        &self,
        object: &DynamicObject,
        message: &str,
    ) -> Result<(), ReconcileError> {
        let namespace = object.metadata.namespace.clone().unwrap_or_default();
        let name = object.metadata.name.clone().unwrap_or_default();
        let uid = object.metadata.uid.clone().unwrap_or_default();
        let code = ProblemCode::Unreadable.to_string();
        let error =
            json!({"code": code, "description": message, "observedAt": time(Timestamp::now())});
        let patch = json!({"metadata": {"uid": uid}, "status": {"lastErrors": [error]}});
        self.health.metrics.writes.inc();

        let api = Namespaced { client: &self.client, namespace: &namespace };
        api.patch_status(Resource::Etcd, &name, patch).await?;
        let event = EtcdEvent::new(&code, "Reconcile", message.to_owned()).warning();
        self.recorder.publish(&Etcd { name, namespace, uid, ..Etcd::default() }, &[event]).await;
        Ok(())
    }
}

fn has_error(errors: &Value, message: &str) -> bool {
    let code = ProblemCode::Unreadable.to_string();
    items_of(errors).iter().any(|error| error["code"] == code && error["description"] == message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_known_error_is_not_written_again() {
        let errors = json!([{
            "code": "ERR_UNREADABLE",
            "description": "x",
            "observedAt": "2026-11-29T20:00:00Z"
        }]);
        assert!(has_error(&errors, "x"));
        assert!(!has_error(&errors, "y"));
        assert!(!has_error(&json!([]), "x"));
        assert!(!has_error(&Value::Null, "x"));
    }
}
