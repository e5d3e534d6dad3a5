//! The columns of `kubectl get etcd`.

use serde_json::{Value, json};

/// Returns etcd-druid's columns in its order, with four more: "Writable" after the quorum, "Phase" and "Join" before the age, and
/// "Health" after it.
pub(super) fn columns() -> Value {
    // The API server removes a priority of 0, so a tool that compares manifests would always find a difference.
    let column = |name: &str, path: &str, kind: &str| json!({"name": name, "jsonPath": path, "type": kind});
    let wide = |name: &str, path: &str, kind: &str| json!({"name": name, "jsonPath": path, "type": kind, "priority": 1});
    let condition = |name: &str, kind: &str| {
        column(name, &format!(r#".status.conditions[?(@.type=="{kind}")].status"#), "string")
    };

    json!([
        column("Ready", ".status.ready", "string"),
        condition("Quorate", "Ready"),
        condition("Writable", "Writable"),
        condition("All Members Ready", "AllMembersReady"),
        condition("Backup Ready", "BackupReady"),
        condition("Cluster ID Mismatch", "ClusterIDMismatch"),
        column("Phase", ".status.phase", "string"),
        column("Join", ".status.join", "string"),
        column("Age", ".metadata.creationTimestamp", "date"),
        wide("Health", ".status.health", "string"),
        wide("Cluster Size", ".spec.replicas", "integer"),
        wide("Current Replicas", ".status.currentReplicas", "integer"),
        wide("Ready Replicas", ".status.readyReplicas", "integer"),
    ])
}
