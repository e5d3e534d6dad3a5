//! Tells which pod has written a volume, by the record that the pod's agent keeps next to etcd's
//! data directory.
//!
//! A volume may be a copy, so a record counts only if the record names the reading pod. The backup
//! container, for example, treats data as a former cluster's only if the same pod has written that
//! data.

use std::fs;
use std::path::Path;

use serde::Deserialize;

use crate::base::member::Owner;
use crate::base::member::format::decode;

/// Name of the agent's record, in a volume and in the directory of each former cluster.
pub(crate) const RECORD: &str = "etcd-warden.json";

/// The part of a record that names the pod.
#[derive(Deserialize)]
struct AgentRecord {
    pod: String,
    config: RecordedConfig,
}

#[derive(Deserialize)]
struct RecordedConfig {
    owner: Owner,
}

/// A member's pod. A recreated pod has the same namespace and name.
#[derive(Clone, Debug)]
pub(crate) struct PodName {
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl PodName {
    /// Whether the record in `directory` shows that this pod has written the directory. Returns
    /// `false` without a readable record.
    pub(crate) fn has_written(&self, directory: &Path) -> bool {
        let text = fs::read_to_string(directory.join(RECORD)).unwrap_or_default();
        let Ok(record) = decode::<AgentRecord>(&text) else { return false };
        record.pod == self.name && record.config.owner.namespace == self.namespace
    }
}
