//! Defines the part `stamp` of a member's report: when and where its agent has written it, and further evidence.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::member::comparison::Comparison;
use crate::member::format::decode;
use crate::member::id::MemberId;

/// An agent writes its report at least this often.
pub(crate) const RENEWED: SignedDuration = SignedDuration::from_mins(5);
/// An older report doesn't count. An agent whose etcd keeps crashing may renew it a minute late.
pub(crate) const VALID: SignedDuration = SignedDuration::from_secs(390);

/// Agents of 0.2.0 and earlier write none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Stamp {
    /// How many pods the voters in the member's data need, if it waits and the Etcd has another number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) stored_replicas: Option<u32>,
    /// In UTC (RFC 3339), by the clock of the member's node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) written: Option<String>,
    /// The raft term in which the member leads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) term: Option<u64>,
    /// The namespace from which its volume was copied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) copied_from: Option<String>,
    /// Its volume, if that was restored and etcd hasn't started on it yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) restored: Option<RestoredVolume>,
    /// The UIDs of the restored PVCs whose data was older than this member's when it started.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) older_claims: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) comparison: Option<Comparison>,
    /// How many percent of the keys a running comparison has read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) comparing: Option<u64>,
    /// Why its learner was withdrawn. No other member of the Etcd tries in its place.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) shortage: Option<Shortage>,
    /// The listed members whose names a spec can't have, each with the checksums of its peer URLs.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) peer_checksums: BTreeMap<MemberId, Vec<u64>>,
    /// Since when the agent has found each unhealthy voter so, in UTC (RFC 3339).
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) unhealthy_since: BTreeMap<MemberId, String>,
    /// The same for each other voter whose peer port the agent can't reach.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) unreached_since: BTreeMap<MemberId, String>,
    /// Whether its storage is read-only or returns I/O errors.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) disk_fails: bool,
}

/// What a copy of the database would have needed of its sender's quota.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Shortage {
    pub(crate) needed_bytes: u64,
    /// How much the clients wrote meanwhile.
    pub(crate) revisions_per_minute: u64,
}

/// A restored volume, with the last entry of its WAL. By raft's rule, the greater one is the newer one.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RestoredVolume {
    pub(crate) term: u64,
    pub(crate) index: u64,
    /// The UID of its PVC.
    pub(crate) claim: String,
    /// Whether its data lists its member as a learner.
    pub(crate) learner: bool,
}

impl Stamp {
    /// Reads it from the annotation with a member's report.
    pub(crate) fn read(annotation: &str) -> Self {
        #[derive(Deserialize)]
        struct Part {
            stamp: Stamp,
        }
        decode(annotation).map(|Part { stamp }| stamp).unwrap_or_default()
    }

    pub(crate) fn time(&self) -> Option<Timestamp> {
        self.written.as_ref()?.parse().ok()
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
