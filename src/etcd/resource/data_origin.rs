//! `status.dataOrigin`: which data the cluster has begun with.
//!
//! [`super`] explains how to read the declarations.

use crate::etcd::json::fields::owned;
use crate::etcd::json::schema::Time;

owned! {
    /// `status.dataOrigin`.
    pub struct DataOrigin {
        /// Empty, Joined, Restored (from a backup), Recovered (from a member's volume) or Reverted.
        #[audit(ENUM)]
        "type" => kind: String,
        /// Id of the cluster that has begun with this data.
        #[audit(OBJECT_NAME)]
        "clusterID" => cluster_id: String,
        /// When the cluster was started, joined or restored.
        "since" => since: Time,
        /// Id of the cluster that the data comes from. Backups of etcd-druid name none.
        #[audit(OBJECT_NAME)]
        "fromClusterID" => from_cluster_id: String?,
        /// The timeline of the backup.
        "timeline" => timeline: u64?,
        /// The revision that the data had in that cluster.
        "revision" => revision: i64?,
        /// The time of the backup's state. For an imported snapshot, the file's date. After a
        /// recovery or a revert, when that cluster was replaced. In both cases, the last write may
        /// be older.
        "time" => time: Time?,
        /// The origin as a sentence, for people.
        "message" => message: String,
    }
}

/// The `type` of a [`DataOrigin`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::EnumString)]
pub(crate) enum OriginType {
    #[strum(serialize = "Empty")]
    Empty,
    #[strum(serialize = "Joined")]
    Joined,
    #[strum(serialize = "Restored")]
    Restored,
    #[strum(serialize = "Recovered")]
    Recovered,
    #[strum(serialize = "Reverted")]
    Reverted,
}
