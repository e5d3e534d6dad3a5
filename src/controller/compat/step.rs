//! The released types of writes.

use serde_json::Value;

use crate::controller::kind::Kind;
use crate::controller::plan::VersionedRef;
use crate::member::{BootstrapPermit, ClusterId, EvictionRequest, RemovalRequest, TaskRequest};

/// One write to the API server.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Add the controller's finalizer to the Etcd, so that its deletion waits for its members.
    AddFinalizer,
    /// Remove it again.
    RemoveFinalizer,
    /// Apply an object.
    Apply {
        /// Its kind.
        kind: Kind,
        /// Its name.
        name: String,
        /// UID of the existing object; absent if there is none.
        uid: Option<String>,
        /// The whole object.
        object: Value,
    },
    /// Delete an object.
    Delete {
        /// Its kind.
        kind: Kind,
        /// Its name.
        name: String,
        /// Its UID.
        uid: String,
    },
    /// Delete a pod, which its StatefulSet creates again from the present template.
    ReplacePod {
        /// The pod.
        pod: VersionedRef,
        /// Why.
        because: &'static str,
    },
    /// Give a pod's containers other resources while they run.
    ResizePod {
        /// The pod.
        pod: VersionedRef,
        /// These containers: a list of their names and resources.
        containers: Vec<Value>,
    },
    /// Change the revision of its StatefulSet that a pod is marked with.
    MarkRevision(VersionedRef, String),
    /// Have a volume grow.
    GrowVolume {
        /// Number of the pod that uses it.
        ordinal: u32,
        /// Its claim.
        claim: VersionedRef,
        /// The size that the claim is to request.
        size: String,
    },
    /// Give a pod the permit to bootstrap a cluster.
    GrantBootstrap(VersionedRef, BootstrapPermit),
    /// Take the permit back, before it was used.
    RevokeBootstrap(VersionedRef),
    /// Ask a member to remove itself from the cluster.
    RequestRemoval(VersionedRef, RemovalRequest),
    /// Ask a member to remove another one, which can't do so itself.
    RequestEviction(VersionedRef, EvictionRequest),
    /// Create the `EtcdOpsTask` with this name, for a full snapshot.
    CreateOpsTask(String),
    /// Take all these requests back: they were carried out, or the members are wanted again.
    RevokeRequests(VersionedRef),
    /// Ask a member to do something once.
    RequestTask(VersionedRef, TaskRequest),
    /// Remove the annotation that allows a loss of quorum, since it was used.
    ClearQuorumLossPermission,
    /// Record which cluster was formed or joined.
    RecordCluster(ClusterId),
}

impl Step {
    /// Whether it can't be taken back, so that it must be decided by a fresh read of everything.
    pub(super) const fn is_irreversible(&self) -> bool {
        self.is_disruptive()
            || !matches!(
                self,
                Self::AddFinalizer
                    | Self::Apply { .. }
                    | Self::ClearQuorumLossPermission
                    | Self::CreateOpsTask(_)
            )
    }

    /// Whether it takes a voter away, for a while or for good, or may let an eviction do so: only one such step is taken at a
    /// time.
    pub const fn is_disruptive(&self) -> bool {
        matches!(
            self,
            Self::ReplacePod { .. }
                | Self::ResizePod { .. }
                | Self::RequestRemoval(..)
                | Self::RequestEviction(..)
                | Self::RequestTask(..)
                | Self::Apply { kind: Kind::PodDisruptionBudget, uid: Some(_), .. }
        )
    }
}

/// A write to an annotation of a pod, for the requests that no [`Step`] has.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PodRequest {
    /// The pod.
    pub pod: VersionedRef,
    /// The annotation.
    pub annotation: &'static str,
    /// Its value. `None` revokes the request.
    pub value: Option<String>,
}

/// A write by which members get other volumes. It can't be taken back.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum VolumeWrite {
    /// Delete the StatefulSet without its pods, and create it with another template for claims.
    RenewStatefulSet {
        /// UID of the existing one.
        uid: String,
        /// The whole new one.
        object: Value,
    },
    /// Delete a claim that holds no member's data.
    DeleteClaim {
        /// The claim.
        claim: VersionedRef,
        /// The pod that uses it, which is deleted, too.
        pod: Option<VersionedRef>,
    },
}
