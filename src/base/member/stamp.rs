//! Defines the part `stamp` of a member's report: when the agent has written the report, and what
//! it has found on the volume, in the keys and in the cluster.
//!
//! A member *of another owner* is in the same cluster, but doesn't belong to this Etcd, such as a
//! source's member during a migration.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::base::member::comparison::Comparison;
use crate::base::member::format::known;
use crate::base::member::id::MemberId;
use crate::base::member::restored_data::RestoredData;

/// An agent writes its report at least this often.
pub(crate) const REPORT_RENEW_INTERVAL: SignedDuration = SignedDuration::from_mins(5);
/// The age at which a report no longer counts. It exceeds [`REPORT_RENEW_INTERVAL`], since an agent
/// whose etcd keeps crashing may renew the report a minute late.
pub(crate) const REPORT_LIFETIME: SignedDuration = SignedDuration::from_secs(390);

/// The part `stamp` of a report. Its JSON is one flat object. Agents of 0.2.0 and earlier write no
/// stamp.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Stamp {
    /// When the report was written, in UTC (RFC 3339), by the clock of the member's node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) written: Option<String>,
    #[serde(flatten)]
    pub(crate) volume: VolumeObservations,
    #[serde(flatten)]
    pub(crate) keys: KeyObservations,
    #[serde(flatten)]
    pub(crate) cluster: ClusterObservations,
}

/// What the agent has found on the member's volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct VolumeObservations {
    /// The replica count that the stored member list implies. Set only while no cluster answers,
    /// and if it differs from the Etcd's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) stored_replicas: Option<u32>,
    /// The namespace from which the member's volume was copied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) copied_from: Option<String>,
    /// Whether the volume holds data that isn't known to be of this Etcd's cluster.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_foreign: bool,
    /// Whether the member of that foreign data has left its cluster, so that the data can't run.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_left_elsewhere: bool,
    /// Whether the volume shows that the source in the configuration was joined, and has left.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) source_left: bool,
    /// How far the volume's WAL goes, if the volume itself was restored and etcd hasn't started
    /// since.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) restored: Option<RestoredVolume>,
    /// The UIDs of the other members' restored PVCs that had older data than this member when it
    /// started. This start lets those members start too.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) older_claims: Vec<String>,
    /// Whether the member's storage is read-only or returns I/O errors.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) disk_fails: bool,
    /// Where the data came from, if a `restore`, `recover` or `revert` has created it on this
    /// volume.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "known")]
    pub(crate) origin: Option<RestoredData>,
    /// For a person: the progress of restoring the backup from which the member prepares a new
    /// cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) preparing: Option<String>,
}

/// What the agent has found by comparing the members' keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct KeyObservations {
    /// The result of the last comparison.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) comparison: Option<Comparison>,
    /// How many percent of the keys a running comparison has read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) comparing: Option<u64>,
    /// The voters whose keys differ from those of a majority, as found after the alarm `CORRUPT`.
    /// If this member is one of them, it serves no clients.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) outvoted: Vec<MemberId>,
    /// Whether etcd's corruption check is still off although it could be on: etcd started without
    /// it in a shared cluster, which now has only this Etcd's members.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) lacks_hash_check: bool,
}

/// What the agent has found out about the cluster and its other members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ClusterObservations {
    /// The cluster's version, such as `3.5`: the oldest minor that a member runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cluster_version: Option<String>,
    /// The raft term in which the member leads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) term: Option<u64>,
    /// Set if this pod's learner was removed again because copying the database to it would have
    /// filled the leader's quota. No other member of the Etcd tries to join meanwhile.
    #[serde(rename = "shortage", skip_serializing_if = "Option::is_none")]
    pub(crate) quota_blocker: Option<QuotaBlocker>,
    /// The checksums of the peer URLs of each member that the spec must list under an alias, such
    /// as one named `default`. The controller recognises the member by them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) peer_checksums: BTreeMap<MemberId, Vec<u64>>,
    /// Since when the agent has found each voter unhealthy, in UTC (RFC 3339).
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) unhealthy_since: BTreeMap<MemberId, String>,
    /// Since when the agent hasn't reached the peer port of each otherwise healthy voter.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) unreached_since: BTreeMap<MemberId, String>,
    /// The quota in bytes of each member of another owner that has raised an alarm.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) quotas: BTreeMap<MemberId, u64>,
    /// The members of other owners that answer.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) others: BTreeMap<MemberId, OtherMember>,
    /// Whether the member that the agent is to remove isn't the one that the request describes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) rejects_eviction: bool,
    /// Whether the member is yet to join, and the source in the spec differs from the cluster that
    /// answers.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) misnames_source: bool,
    /// Which voters of other owners answer, while this member doesn't serve.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) probe: Option<VoterProbe>,
}

/// The result of contacting each voter of another owner in the stored member list. The probe needs
/// no quorum. Agents of 0.7.0 and earlier don't probe.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct VoterProbe {
    /// When the probe began, in UTC (RFC 3339). Only renewed while all these voters are silent.
    pub(crate) at: String,
    /// Whether the data lists this member as a voter.
    pub(crate) is_voter: bool,
    /// The names of the voters that answer, or may do so behind a failed TLS handshake.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) answering: Vec<String>,
    /// The names of the voters that don't answer.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) silent: Vec<String>,
}

impl VoterProbe {
    /// How often an agent reports the probe again while all voters stay silent.
    const RENEW_INTERVAL: SignedDuration = SignedDuration::from_secs(20);
    /// For how long a probe proves that the voters are silent. The margin over `RENEW_INTERVAL` is
    /// for a slow report, and for the node's clock.
    const LIFETIME: SignedDuration = SignedDuration::from_mins(1);

    /// Whether this result has to be reported in place of an earlier one.
    pub(crate) fn supersedes(&self, earlier: &Self, now: Timestamp) -> bool {
        let differs_apart_from_time = Self { at: self.at.clone(), ..earlier.clone() } != *self;
        let is_silence = self.answering.is_empty() && !self.silent.is_empty();
        differs_apart_from_time || (is_silence && !earlier.is_younger(Self::RENEW_INTERVAL, now))
    }

    /// Whether the probe proves that no voter of another owner answers: all were silent a moment
    /// ago, or there is no such voter.
    pub(crate) fn proves_silence(&self, now: Timestamp) -> bool {
        self.answering.is_empty()
            && (self.silent.is_empty() || self.is_younger(Self::LIFETIME, now))
    }

    fn is_younger(&self, age: SignedDuration, now: Timestamp) -> bool {
        self.at.parse().is_ok_and(|at| now.duration_since(at) < age)
    }
}

/// What a member of another owner shows of itself. It is for a person: no decision reads it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct OtherMember {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) version: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) leads: bool,
    /// The number of open watches, if the member's metrics can be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) watches: Option<u64>,
}

/// How much of the leader's quota would have been needed while a learner copies the database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct QuotaBlocker {
    /// By how much the leader's database would have grown until the copy was complete.
    pub(crate) needed_bytes: u64,
    /// The clients' rate of writes during the copy.
    pub(crate) revisions_per_minute: u64,
    /// The size of the free pages in the leader's database, if its file grew despite them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fragmented_bytes: Option<u64>,
}

/// A restored volume, with the term and the index of its WAL's last entry. The derived order
/// compares the term first and then the index, as raft does, so the greater value is the newer
/// volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RestoredVolume {
    pub(crate) term: u64,
    pub(crate) index: u64,
    /// The UID of the volume's PVC.
    pub(crate) claim: String,
    /// Whether the volume's data doesn't show its member as a voter.
    pub(crate) learner: bool,
}

impl Stamp {
    pub(crate) fn time(&self) -> Option<Timestamp> {
        self.written.as_ref()?.parse().ok()
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
