//! One write to the API server, as a value.

use serde_json::Value;

use crate::controller::kind::Kind;
use crate::controller::observe::{Claim, Pod};
use crate::etcd::raw::at;
use crate::member::{BootstrapPermit, ClusterId, EvictionRequest, RemovalRequest, TASK_REQUEST, TaskRequest};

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
    pub(in crate::controller) const fn is_irreversible(&self) -> bool {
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

impl PodRequest {
    /// Whether other disruptions wait for its result.
    pub(in crate::controller) fn is_disruptive(&self) -> bool {
        self.annotation == TASK_REQUEST
    }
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

/// A merge patch of an object that the controller doesn't render. It fails if the object has changed since it was observed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::controller) struct MergePatch {
    pub(in crate::controller) resource: Patched,
    pub(in crate::controller) namespace: String,
    pub(in crate::controller) object: VersionedRef,
    pub(in crate::controller) patch: Value,
}

/// What a [`MergePatch`] changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::controller) enum Patched {
    Object(Kind),
    Pod,
    Claim,
    Etcd,
}

impl MergePatch {
    /// Creates the patch of an object as the API server has returned it.
    pub(in crate::controller) fn of(resource: Patched, object: &Value, patch: Value) -> Self {
        let field = |name| at(at(object, "metadata"), name).as_str().unwrap_or_default().to_owned();
        let object = VersionedRef {
            name: field("name"),
            uid: field("uid"),
            resource_version: field("resourceVersion"),
        };
        Self { resource, namespace: field("namespace"), object, patch }
    }
}

/// A pod or a claim in the version that was observed: a write to it fails if it has changed since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionedRef {
    /// Its name.
    pub name: String,
    /// Its UID.
    pub uid: String,
    /// Its resource version.
    pub resource_version: String,
}

impl From<&Pod> for VersionedRef {
    fn from(pod: &Pod) -> Self {
        Self { name: pod.name.clone(), uid: pod.uid.clone(), resource_version: pod.resource_version.clone() }
    }
}

impl From<&Claim> for VersionedRef {
    fn from(claim: &Claim) -> Self {
        Self {
            name: claim.name.clone(),
            uid: claim.uid.clone(),
            resource_version: claim.resource_version.clone(),
        }
    }
}
