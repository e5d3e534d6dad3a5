//! The columns of `kubectl get etcd`.

use crate::etcd::ConditionType;
use serde_json::{Value, json};

/// Returns etcd-druid's columns in its order, with four more: "Writable" after the quorum, "Phase"
/// and "Join" before the age, and "Health" after the age.
pub(super) fn columns() -> Value {
    json!([
        column("Ready", ".status.ready", "string"),
        condition_column("Quorate", ConditionType::Ready),
        condition_column("Writable", ConditionType::Writable),
        condition_column("All Members Ready", ConditionType::AllMembersReady),
        condition_column("Backup Ready", ConditionType::BackupReady),
        condition_column("Cluster ID Mismatch", ConditionType::ClusterIdMismatch),
        column("Phase", ".status.phase", "string"),
        column("Join", ".status.join", "string"),
        column("Age", ".metadata.creationTimestamp", "date"),
        wide_column("Health", ".status.health", "string"),
        wide_column("Cluster Size", ".spec.replicas", "integer"),
        wide_column("Current Replicas", ".status.currentReplicas", "integer"),
        wide_column("Ready Replicas", ".status.readyReplicas", "integer"),
    ])
}

/// Returns a column without `priority`. The API server removes a priority of 0, so a tool that
/// compares manifests would always find a difference.
fn column(name: &str, path: &str, kind: &str) -> Value {
    json!({"name": name, "jsonPath": path, "type": kind})
}

/// Returns a column that only `-o wide` shows.
fn wide_column(name: &str, path: &str, kind: &str) -> Value {
    json!({"name": name, "jsonPath": path, "type": kind, "priority": 1})
}

fn condition_column(name: &str, kind: ConditionType) -> Value {
    column(name, &format!(r#".status.conditions[?(@.type=="{kind}")].status"#), "string")
}
