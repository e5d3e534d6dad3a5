//! Renders the `ServiceAccount` that the members run as.

use serde_json::json;

use crate::controller::render::{Kind, Part, Render};

pub(super) fn part(render: Render<'_>) -> Part {
    // The members' pods request a token explicitly. Any other pod that uses this account doesn't get one by default.
    let content = json!({"automountServiceAccountToken": false});
    Part::new(Kind::ServiceAccount, &render.etcd.name, "etcd-service-account", content)
}
