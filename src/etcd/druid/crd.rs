//! What only etcd-druid's CRDs demand of an Etcd, and the fields that they have replaced.
//!
//! An admission request doesn't show which release of etcd-druid runs. So a rule rejects a field's
//! value only if every release with that field does. `tests/cluster/druid` compares this module
//! with the CRDs.

use super::Release;
use crate::etcd::conditions::Reason;

/// A list whose length only etcd-druid limits.
#[derive(Clone, Copy, Debug)]
pub struct LimitedList {
    /// The field's path.
    pub path: &'static str,
    /// Maximum number of entries.
    pub entries_max: usize,
    /// The first release with the field.
    pub(crate) since: Release,
}

impl LimitedList {
    /// Returns the minor version of the first release with the field.
    pub const fn first_minor(&self) -> u8 {
        self.since.minor
    }
}

/// The lists that are copied into the pods.
pub const LIMITED_LISTS: [LimitedList; 5] = [
    limit_pod_list("spec.volumes"),
    limit_pod_list("spec.etcd.env"),
    limit_pod_list("spec.etcd.volumeMounts"),
    limit_pod_list("spec.backup.env"),
    limit_pod_list("spec.backup.volumeMounts"),
];

const fn limit_pod_list(path: &'static str) -> LimitedList {
    LimitedList { path, entries_max: 5, since: Release { minor: 39 } }
}

/// A field that has a successor in a later release.
#[derive(Clone, Copy, Debug)]
pub struct ReplacedField {
    /// The field's path.
    pub path: &'static str,
    /// The successor's path.
    pub successor: &'static str,
    /// Whether the releases with the successor lack the field. Otherwise it is deprecated.
    pub is_removed: bool,
    /// The first release with the successor.
    pub(crate) since: Release,
}

impl ReplacedField {
    /// Returns the minor version of the first release with the successor.
    pub const fn first_minor(&self) -> u8 {
        self.since.minor
    }
}

/// The further peer URLs of the members.
pub(crate) const ADVERTISED_PEER_URLS: ReplacedField = ReplacedField {
    path: "spec.etcd.additionalAdvertisePeerURLs",
    successor: "spec.etcd.additionalAdvertisedURLs.peerURLs",
    is_removed: true,
    since: Release { minor: 39 },
};

/// The addresses of members that run outside of pods.
pub(crate) const EXTERNAL_ADDRESSES: ReplacedField = ReplacedField {
    path: "spec.externallyManagedMemberAddresses",
    successor: "spec.etcd.externallyManagedMembers.addresses",
    is_removed: false,
    since: Release { minor: 40 },
};

/// All fields with a successor.
pub const REPLACED_FIELDS: [ReplacedField; 2] = [ADVERTISED_PEER_URLS, EXTERNAL_ADDRESSES];

/// An edit that changes the members of a running cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) enum MembershipEdit {
    ScaleOut,
    ScaleIn,
    Hibernation,
    /// The list of source members changes, or `bootstrapWithExistingCluster` is removed.
    SourceMembers,
}

impl MembershipEdit {
    /// Returns the operations during which etcd-druid's CRD rejects this edit, each as the reason
    /// of the condition `ScaleOperationComplete: False`. The condition and these rules both exist
    /// since 0.39.
    pub(crate) const fn conflicts(self) -> [Reason; 2] {
        match self {
            Self::ScaleOut | Self::Hibernation => {
                [Reason::ScalingIn, Reason::BootstrapMembersRemoval]
            }
            Self::ScaleIn => [Reason::ScalingOut, Reason::BootstrapMembersRemoval],
            Self::SourceMembers => [Reason::ScalingIn, Reason::ScalingOut],
        }
    }
}
