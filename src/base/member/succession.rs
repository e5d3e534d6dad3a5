//! Defines what the controller and the agents exchange when a new cluster succeeds an Etcd's
//! cluster.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::member::id::ClusterId;

/// Key in the cluster's record, with the ids of the clusters that the recorded cluster has
/// succeeded. Members set the data of these clusters aside.
pub(crate) const FORMER_CLUSTERS: &str = "former-cluster-ids";

/// Returns the value for [`FORMER_CLUSTERS`].
pub(crate) fn write_former(clusters: impl Iterator<Item = ClusterId>) -> String {
    clusters.map(|cluster| cluster.to_string()).collect::<Vec<_>>().join(" ")
}

/// Reads [`FORMER_CLUSTERS`] from the data of the record.
pub(crate) fn read_former(data: Option<&BTreeMap<String, String>>) -> Vec<ClusterId> {
    let text = data.and_then(|data| data.get(FORMER_CLUSTERS)).map_or("", String::as_str);
    text.split_whitespace().filter_map(|id| id.parse().ok()).collect()
}

/// The last entry of a WAL. By raft's rule, the greater entry belongs to the newer WAL. The
/// displayed text is the message of the task `inspect`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LastEntry {
    /// The term of the leader that has created the entry.
    pub term: u64,
    /// The entry's index.
    pub index: u64,
}
