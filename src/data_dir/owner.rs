//! Tells which pod has written a volume, by the record that its agent keeps next to etcd's data directory.
//!
//! A volume may be a copy, so a file on it counts only if it names the pod that reads it. The backup, for example, takes a
//! cluster for a former one only if its own pod has written that data.

use std::fs;
use std::path::Path;

use serde::Deserialize;

use crate::member::Owner;
use crate::member::format::decode;

/// Name of the agent's record, in a volume and in the directory of each former cluster.
pub(crate) const RECORD: &str = "etcd-warden.json";

/// The part of a record that names its pod.
#[derive(Deserialize)]
struct Record {
    pod: String,
    config: Config,
}

#[derive(Deserialize)]
struct Config {
    owner: Owner,
}

/// A member's pod. Its successors have the same namespace and name.
#[derive(Clone, Debug)]
pub(crate) struct PodName {
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl PodName {
    /// Whether the record in `directory` shows that this pod has written it. Without a readable record, nothing shows that.
    pub(crate) fn has_written(&self, directory: &Path) -> bool {
        let text = fs::read_to_string(directory.join(RECORD)).unwrap_or_default();
        let Ok(record) = decode::<Record>(&text) else { return false };
        record.pod == self.name && record.config.owner.namespace == self.namespace
    }
}
