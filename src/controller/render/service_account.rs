//! Renders the `ServiceAccount` that the members run as.

use k8s_openapi::api::core::v1::ServiceAccount;
use serde_json::json;

use crate::controller::render::{Kind, ObjectPart, Render};

pub(super) fn build(render: Render<'_>) -> ObjectPart {
    // The members' pods request a token explicitly. Any other pod that uses this account doesn't
    // get one by default.
    let account = ServiceAccount {
        automount_service_account_token: Some(false),
        ..ServiceAccount::default()
    };
    ObjectPart::new(Kind::ServiceAccount, &render.etcd.name, "etcd-service-account", json!(account))
}
