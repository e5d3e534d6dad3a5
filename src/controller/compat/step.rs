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
    /// Remove the controller's finalizer.
    RemoveFinalizer,
    /// Apply an object.
    Apply {
        /// The object's kind.
        kind: Kind,
        /// The object's name.
        name: String,
        /// The UID of the existing object. `None` if the object doesn't exist.
        uid: Option<String>,
        /// The whole object.
        object: Value,
    },
    /// Delete an object.
    Delete {
        /// The object's kind.
        kind: Kind,
        /// The object's name.
        name: String,
        /// The object's UID.
        uid: String,
    },
    /// Delete a pod, which its StatefulSet creates again from the present template.
    ReplacePod {
        /// The pod.
        pod: VersionedRef,
        /// The reason for the replacement.
        because: &'static str,
    },
    /// Give a pod's containers other resources while they run.
    ResizePod {
        /// The pod.
        pod: VersionedRef,
        /// The name and the resources of each container that changes.
        containers: Vec<Value>,
    },
    /// Change the revision of its StatefulSet that a pod is marked with.
    MarkRevision(VersionedRef, String),
    /// Have a volume grow.
    GrowVolume {
        /// The ordinal of the pod that uses the volume.
        ordinal: u32,
        /// The volume's PVC.
        claim: VersionedRef,
        /// The size that the claim is to request.
        size: String,
    },
    /// Give a pod the permit to bootstrap a cluster.
    GrantBootstrap(VersionedRef, BootstrapPermit),
    /// Revoke a bootstrap permit that hasn't been used.
    RevokeBootstrap(VersionedRef),
    /// Ask a member to remove itself from the cluster.
    RequestRemoval(VersionedRef, RemovalRequest),
    /// Ask a member to remove another member that can't remove itself.
    RequestEviction(VersionedRef, EvictionRequest),
    /// Create the `EtcdOpsTask` with this name, for a full snapshot.
    CreateOpsTask(String),
    /// Revoke a pod's requests for a removal, an eviction and a task: they were carried out, or the
    /// members are wanted again.
    RevokeRequests(VersionedRef),
    /// Ask a member to do something once.
    RequestTask(VersionedRef, TaskRequest),
    /// Remove the annotation that allows a loss of quorum, once the permission is used.
    ClearQuorumLossPermission,
    /// Record which cluster was formed or joined.
    RecordCluster(ClusterId),
}

impl Step {
    /// Whether the step can't be undone, and so must be decided by a fresh read of everything.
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

    /// Whether the step takes a voter away, for a while or for good, or may let an eviction do so.
    /// Only one such step is taken at a time.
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
    /// The annotation's value. `None` revokes the request.
    pub value: Option<String>,
}

/// An irreversible write that gives members other volumes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum VolumeWrite {
    /// Delete the StatefulSet without its pods, and recreate the StatefulSet with another PVC
    /// template.
    RenewStatefulSet {
        /// The UID of the existing StatefulSet.
        uid: String,
        /// The whole new StatefulSet.
        object: Value,
    },
    /// Delete a claim that holds no member's data.
    DeleteClaim {
        /// The claim.
        claim: VersionedRef,
        /// The pod that uses the PVC. The pod is deleted too.
        pod: Option<VersionedRef>,
    },
}
