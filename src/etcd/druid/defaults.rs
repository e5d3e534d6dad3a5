//! The defaults that etcd-druid applies in code, where etcd-warden's controller has another or
//! none. A default without a release is the same from 0.38 to 0.40.
//!
//! The other defaults in etcd-druid's `internal/component/{configmap,statefulset}` equal ours:
//! quota, snapshot count, metrics, gateway, freelist, compaction mode, ports, resources, the user,
//! the timeout of a defragmentation, and the policy and number of full snapshots.

use super::Release;

/// `spec.sharedConfig.autoCompactionRetention`, since [`COMPACTION_RETENTION_SINCE`]. Earlier
/// releases have the controller's default.
pub(crate) const COMPACTION_RETENTION: &str = "15m";
pub(crate) const COMPACTION_RETENTION_SINCE: Release = Release { minor: 39 };

/// `spec.storageCapacity`.
pub(crate) const STORAGE_CAPACITY: &str = "16Gi";

/// `spec.backup.port`.
pub(crate) const BACKUP_PORT: u16 = 8080;

// For these three fields, etcd-druid passes no flag to its sidecar, etcd-backup-restore. So the
// sidecar's defaults apply, and no object shows them.

/// `spec.etcd.defragmentationSchedule`.
pub(crate) const DEFRAGMENTATION_SCHEDULE: &str = "0 0 */3 * *";
/// `spec.backup.fullSnapshotSchedule`.
pub(crate) const FULL_SNAPSHOT_SCHEDULE: &str = "0 */1 * * *";
/// `spec.backup.deltaSnapshotRetentionPeriod`.
pub(crate) const DELTA_SNAPSHOT_RETENTION: &str = "0s";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::crd::{Cel, Strength, schema};

    /// A description is a doc comment, which can't contain a constant.
    #[test]
    fn descriptions_of_fields_name_these_defaults() {
        let schema = schema(Strength::Structural, Cel::Omitted).unwrap();
        let since = COMPACTION_RETENTION_SINCE.to_string();
        for (field, text) in [
            ("sharedConfig.autoCompactionRetention", COMPACTION_RETENTION),
            ("sharedConfig.autoCompactionRetention", since.as_str()),
            ("storageCapacity", STORAGE_CAPACITY),
            ("backup.port", BACKUP_PORT.to_string().as_str()),
            ("etcd.defragmentationSchedule", DEFRAGMENTATION_SCHEDULE),
            ("backup.fullSnapshotSchedule", FULL_SNAPSHOT_SCHEDULE),
            ("backup.deltaSnapshotRetentionPeriod", DELTA_SNAPSHOT_RETENTION),
        ] {
            let pointer = format!("/properties/spec.{field}").replace('.', "/properties/");
            let description = schema.pointer(&pointer).unwrap()["description"].as_str().unwrap();
            assert!(description.contains(text), "{field}: {description}");
        }
    }
}
