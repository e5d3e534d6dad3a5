//! Defines what a member without data has found in its Etcd's backup store.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::base::member::ClusterId;

/// The result of listing a store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoreListing {
    /// The store has no backup.
    #[serde(rename = "empty")]
    Empty,
    /// The store has backups.
    #[serde(rename = "backups")]
    Backups(FoundBackups),
    /// The store can't be listed, for this reason.
    #[serde(rename = "failed")]
    Failed(String),
}

/// The backups in a store, of etcd-warden or of etcd-druid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundBackups {
    /// The time of the newest backup.
    pub until: Timestamp,
    /// The newest timelines, ordered by their ends. Imported snapshots and etcd-druid's backups
    /// aren't among them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub timelines: Vec<FoundTimeline>,
}

/// A timeline in a store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundTimeline {
    /// The cluster.
    pub cluster: ClusterId,
    /// The timeline's number, from 1.
    pub number: u64,
    /// The time of the oldest snapshot.
    pub from: Timestamp,
    /// The time of the newest backup.
    pub until: Timestamp,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::member::BackupReport;
    use crate::base::member::format::encode;

    #[test]
    fn listing_keeps_its_json() {
        let from = "2026-11-28T08:00:00Z".parse().unwrap();
        let until = "2026-11-29T08:00:00Z".parse().unwrap();
        let timelines = vec![FoundTimeline { cluster: ClusterId(0x1f), number: 2, from, until }];
        let backups = concat!(
            r#"{"backups":{"until":"2026-11-29T08:00:00Z","timelines":[{"cluster":"1f","#,
            r#""number":2,"from":"2026-11-28T08:00:00Z","until":"2026-11-29T08:00:00Z"}]}}"#
        );

        for (listing, json) in [
            (StoreListing::Empty, r#""empty""#),
            (StoreListing::Failed("403".to_owned()), r#"{"failed":"403"}"#),
            (StoreListing::Backups(FoundBackups { until, timelines }), backups),
        ] {
            let report = BackupReport { listing: Some(listing), ..BackupReport::default() };
            let text = format!(r#"{{"format":1,"listing":{json}}}"#);
            assert_eq!(encode(&report), text);
            assert_eq!(BackupReport::read(&text), Ok(report));
        }
    }

    #[test]
    fn listing_of_a_later_release_proves_nothing() {
        let report = BackupReport::read(r#"{"listing":"archived"}"#);
        assert_eq!(report, Ok(BackupReport::default()));
    }
}
