//! What the containers of a member's pod share.

use serde_json::{Value, json};

use crate::etcd::desired::variables;

/// Directory of a member's data.
pub(super) const DATA: &str = "/var/etcd/data";

/// Returns the security context of a container. If the user asks for root, it keeps its capabilities: without them
/// root couldn't read files of other users.
pub(super) fn container_security(root: bool) -> Value {
    if root {
        json!({"allowPrivilegeEscalation": false})
    } else {
        json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}})
    }
}

/// Returns variables that name the pod, and the further ones of the spec.
pub(super) fn environment<'a>(further: impl IntoIterator<Item = &'a Value>) -> Vec<Value> {
    [("POD_NAME", "metadata.name"), ("POD_NAMESPACE", "metadata.namespace"), ("POD_UID", "metadata.uid")]
        .map(|(name, path)| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}}))
        .into_iter()
        .chain(variables(further))
        .collect()
}
