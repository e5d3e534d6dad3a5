//! Defines what a member reports about the restore, recovery or revert that has made its data.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::base::member::ClusterId;

/// The state that a cluster has begun with. Only the member that has restored it knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RestoredData {
    /// The new cluster.
    pub(crate) cluster: ClusterId,
    pub(crate) from: RestoredFrom,
    /// The revision of that state, before the restore has raised it.
    pub(crate) revision: i64,
    pub(crate) restored_at: Timestamp,
}

/// Where restored data was read. The data of a backup has every write up to `until`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RestoredFrom {
    /// A timeline in a store.
    #[serde(rename = "backup")]
    Backup {
        cluster: ClusterId,
        timeline: u64,
        until: Timestamp,
        /// The timeline is a snapshot file, and `until` only that file's date. The data may be
        /// much older.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        imported: bool,
    },
    /// Backups of etcd-druid, which name no cluster.
    #[serde(rename = "druid")]
    Druid { until: Timestamp },
    /// The data directory of a member of this cluster.
    #[serde(rename = "volume")]
    Volume { cluster: ClusterId },
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::base::member::stamp::Stamp;

    #[test]
    fn stamp_keeps_the_json_and_drops_an_unknown_source() {
        let stamp = |from| {
            let at = "2026-11-29T20:00:00Z";
            let origin = json!({"cluster": "9", "from": from, "revision": 12, "restoredAt": at});
            json!({"diskFails": true, "origin": origin})
        };
        let read = |json| serde_json::from_value::<Stamp>(json).unwrap();

        let until = "2026-11-29T19:00:00Z";
        for from in [
            json!({"backup": {"cluster": "7", "timeline": 2, "until": until}}),
            json!({"backup": {"cluster": "7", "timeline": 2, "until": until, "imported": true}}),
            json!({"druid": {"until": until}}),
            json!({"volume": {"cluster": "7"}}),
        ] {
            assert_eq!(json!(read(stamp(from.clone()))), stamp(from));
        }
        assert_eq!(json!(read(stamp(json!({"tape": {}})))), json!({"diskFails": true}));
    }
}
