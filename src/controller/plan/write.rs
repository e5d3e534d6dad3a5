//! Every write of the controller, as a value. `apply` and the model both match every variant.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use crate::base::member::{
    BootstrapPermit, ClusterId, EvictionRequest, RemovalRequest, SnapshotRequest, Task, TaskRequest,
};
use crate::controller::diff::with_hash;
use crate::controller::etcd::Etcd;
use crate::controller::kind::{Kind, Resource};
use crate::controller::observe::copies::LostCopies;
use crate::controller::observe::{Claim, Inputs, LiveObject, Pod};
use crate::controller::render::Rendered;
use crate::controller::secret::Secret;
use crate::controller::sync_error::SyncErrorCode;

/// One write to the API server. A write to an existing object fails if the object has changed since
/// it was observed.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(test, derive(strum::IntoStaticStr, strum::VariantNames))]
pub(crate) enum Write {
    /// Lets the Etcd's deletion wait for its members.
    AddFinalizer,
    RemoveFinalizer,
    /// Removes the annotation that allows a loss of quorum, once the permission is used.
    ClearQuorumLossPermission,
    /// Applies an object. `uid` is the UID of the existing object.
    Apply {
        kind: Kind,
        name: String,
        uid: Option<String>,
        object: Value,
    },
    Delete {
        kind: Kind,
        name: String,
        uid: String,
    },
    /// Applies the StatefulSet without replicas.
    Hibernate {
        name: String,
        uid: String,
        object: Value,
    },
    /// Records which cluster was formed or joined.
    RecordCluster(ClusterId),
    /// Stores a copy of the part of the status that can't be observed again, in the members'
    /// ConfigMap with this UID.
    RecordStatus {
        uid: String,
        text: String,
    },
    /// Deletes a pod, which its StatefulSet creates again from the present template.
    ReplacePod {
        pod: VersionedRef,
        because: &'static str,
    },
    /// Gives containers other resources while they run: a list of their names and resources.
    ResizePod {
        pod: VersionedRef,
        containers: Vec<Value>,
    },
    /// Changes the revision label of a pod, before and after a resize.
    MarkRevision(VersionedRef, String),
    GrowVolume {
        ordinal: u32,
        claim: VersionedRef,
        size: String,
    },
    /// Deletes a PVC that holds no member's data, and the PVC's pod. Only force removes a pod from
    /// a lost node.
    DeleteClaim {
        claim: VersionedRef,
        pod: Option<VersionedRef>,
        by_force: bool,
    },
    /// Deletes the StatefulSet without its pods. If there is a `successor`, creates that
    /// StatefulSet, which adopts the pods.
    OrphanPods {
        uid: String,
        successor: Option<Value>,
    },
    GrantBootstrap(VersionedRef, BootstrapPermit),
    RevokeBootstrap(VersionedRef),
    /// Asks a member to remove itself from the cluster.
    RequestRemoval(VersionedRef, RemovalRequest),
    /// Asks a member to remove another member that can't remove itself.
    RequestEviction(VersionedRef, EvictionRequest),
    RequestTask(VersionedRef, TaskRequest),
    /// Revokes a pod's requests for a removal, an eviction and a task.
    RevokeRequests(VersionedRef),
    RevokeTask(VersionedRef),
    /// Asks a backup process for a snapshot. `None` revokes the request.
    RequestSnapshot(VersionedRef, Option<SnapshotRequest>),
    /// Creates the `EtcdOpsTask` with this name, for a full snapshot.
    CreateOpsTask(String),
    /// Stops the source member with this name, by a patch of its StatefulSet.
    StopSource(String, MergePatch),
    /// Passes an object from etcd-druid to the controller, or back.
    HandOver(MergePatch),
    /// Gives an object of an earlier Etcd of the same name to this Etcd.
    Adopt(Kind, MergePatch),
    /// Writes a Secret. After a failure, no later Secret is written: a certificate must not be
    /// stored without its CA.
    PutSecret(Secret),
    /// Applies a Certificate of cert-manager.
    ApplyCertificate(Value),
    /// Applies the `CronJob` that verifies backups. The UID is that of the existing `CronJob`.
    ApplyJob(Value, Option<String>),
    /// Deletes the `CronJob` with this UID.
    DeleteJob(String),
}

/// How much care a write takes, from the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Risk {
    /// The next reconciliation can correct the write.
    Reversible,
    /// The write must be decided by a fresh read of everything.
    Irreversible,
    /// The write may take a voter away, or let an eviction do so. No other such write may run in
    /// any Etcd of the cluster.
    Disruptive,
}

/// A group of objects that must be up to date before a write that depends on them is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    /// The StatefulSet.
    Template,
    /// The members' ConfigMap, and the record of the cluster.
    Configuration,
    /// The members' `ServiceAccount` and RBAC.
    Access,
    /// The Services for peers and clients. A `PodDisruptionBudget` must exist too, in any state.
    Addresses,
    /// The pods' annotations, from which obsolete requests to the agents must be revoked.
    Requests,
}

impl Need {
    pub(crate) const ALL: [Self; 5] =
        [Self::Template, Self::Configuration, Self::Access, Self::Addresses, Self::Requests];
}

/// How a write is carried out and reported.
struct WriteClass {
    risk: Risk,
    /// The write's code in `status.lastErrors`. A write without a code has a condition for its
    /// failure.
    code: Option<SyncErrorCode>,
}

/// What the gate knows about a write that needs a grant.
#[derive(Default)]
pub(super) struct GatedWrite {
    pub(super) needs: &'static [Need],
    /// What a message calls the write.
    pub(super) title: String,
}

impl Write {
    pub(crate) fn restart(pod: &Pod, because: &'static str) -> Self {
        Self::ReplacePod { pod: pod.into(), because }
    }

    pub(crate) fn task(pod: &Pod, request_id: String, task: Task) -> Self {
        Self::RequestTask(pod.into(), TaskRequest { request_id, task })
    }

    pub(crate) fn delete(object: &LiveObject) -> Self {
        Self::Delete { kind: object.kind, name: object.name.clone(), uid: object.uid.clone() }
    }

    /// Returns the apply that an object needs, or `None` if it is up to date. Doesn't check who
    /// owns the existing object.
    pub(crate) fn apply(inputs: &Inputs, wanted: &Rendered) -> Option<Self> {
        let live = inputs.object(wanted.kind, &wanted.name);
        if let Some(live) = live {
            // A terminating StatefulSet creates no pods, so an apply is useless. Any other
            // terminating object is still applied: it keeps its effect while a finalizer holds it.
            let is_terminating_set = live.is_terminating && live.kind == Kind::StatefulSet;
            if is_terminating_set || inputs.adjustments.is_applied(&wanted.object, live.json()) {
                return None;
            }
        }

        Some(Self::Apply {
            kind: wanted.kind,
            name: wanted.name.clone(),
            uid: live.map(|live| live.uid.clone()),
            object: with_hash(wanted.object.clone()),
        })
    }

    const fn class(&self) -> WriteClass {
        use Risk::{Disruptive, Irreversible, Reversible};

        let (risk, code) = match self {
            Self::AddFinalizer => (Reversible, SyncErrorCode::Finalizer),
            Self::RemoveFinalizer => (Irreversible, SyncErrorCode::Finalizer),
            Self::ClearQuorumLossPermission => (Reversible, SyncErrorCode::PatchEtcd),
            // The change of an existing budget may let an eviction through.
            Self::Apply { kind: kind @ Kind::PodDisruptionBudget, uid: Some(_), .. } => {
                (Disruptive, SyncErrorCode::Sync(*kind))
            }
            Self::Apply { kind, .. } => (Reversible, SyncErrorCode::Sync(*kind)),
            Self::Delete { kind: kind @ Kind::StatefulSet, .. } => {
                (Disruptive, SyncErrorCode::Delete(*kind))
            }
            Self::Delete { kind, .. } => (Irreversible, SyncErrorCode::Delete(*kind)),
            Self::Adopt(kind, _) => (Irreversible, SyncErrorCode::Sync(*kind)),
            Self::RecordStatus { .. } => (Reversible, SyncErrorCode::RecordCluster),
            Self::RecordCluster(_) => (Irreversible, SyncErrorCode::RecordCluster),
            Self::ReplacePod { .. } => (Disruptive, SyncErrorCode::ReplacePod),
            Self::ResizePod { .. } => (Disruptive, SyncErrorCode::ResizePod),
            Self::GrowVolume { ordinal, .. } => (Irreversible, SyncErrorCode::GrowVolume(*ordinal)),
            Self::DeleteClaim { .. } | Self::OrphanPods { .. } => {
                (Irreversible, SyncErrorCode::ReplacePod)
            }
            Self::MarkRevision(..)
            | Self::GrantBootstrap(..)
            | Self::RevokeBootstrap(_)
            | Self::RevokeRequests(_)
            | Self::HandOver(_) => (Irreversible, SyncErrorCode::PatchPod),
            Self::RequestRemoval(..)
            | Self::RequestEviction(..)
            | Self::RequestTask(..)
            | Self::RevokeTask(_) => (Disruptive, SyncErrorCode::PatchPod),
            Self::RequestSnapshot(..) => (Reversible, SyncErrorCode::PatchPod),
            Self::CreateOpsTask(_) => (Reversible, SyncErrorCode::CreateOpsTask),
            Self::Hibernate { .. } | Self::StopSource(..) => {
                (Disruptive, SyncErrorCode::Sync(Kind::StatefulSet))
            }
            Self::PutSecret(_)
            | Self::ApplyCertificate(_)
            | Self::ApplyJob(..)
            | Self::DeleteJob(_) => {
                return WriteClass { risk: Reversible, code: None };
            }
        };
        WriteClass { risk, code: Some(code) }
    }

    pub(crate) const fn risk(&self) -> Risk {
        self.class().risk
    }

    pub(crate) const fn code(&self) -> Option<SyncErrorCode> {
        self.class().code
    }

    pub(crate) fn needs_grant(&self) -> bool {
        self.at_gate().is_some()
    }

    /// Returns what the write takes away from the cluster.
    pub(super) fn loss(&self) -> Option<LostCopies<'_>> {
        match self {
            Self::ReplacePod { pod, .. } => Some(LostCopies::Pod(&pod.name)),
            Self::Hibernate { .. } => Some(LostCopies::AllPods),
            Self::RequestRemoval(_, RemovalRequest { member })
            | Self::RequestEviction(_, EvictionRequest { member, .. }) => {
                Some(LostCopies::Member(*member))
            }
            Self::StopSource(name, _) => Some(LostCopies::Source(name)),
            // An apply or a deletion terminates a pod only after the member has left, or the
            // mechanism has checked the copies.
            Self::Apply { .. }
            | Self::DeleteClaim { .. }
            | Self::AddFinalizer
            | Self::RemoveFinalizer
            | Self::ClearQuorumLossPermission
            | Self::Delete { .. }
            | Self::RecordCluster(_)
            | Self::RecordStatus { .. }
            | Self::ResizePod { .. }
            | Self::MarkRevision(..)
            | Self::GrowVolume { .. }
            | Self::OrphanPods { .. }
            | Self::GrantBootstrap(..)
            | Self::RevokeBootstrap(_)
            | Self::RequestTask(..)
            | Self::RevokeRequests(_)
            | Self::RevokeTask(_)
            | Self::RequestSnapshot(..)
            | Self::CreateOpsTask(_)
            | Self::HandOver(_)
            | Self::Adopt(..)
            | Self::PutSecret(_)
            | Self::ApplyCertificate(_)
            | Self::ApplyJob(..)
            | Self::DeleteJob(_) => None,
        }
    }

    /// Returns the write's needs and title for the gate. `None` if the write needs no grant.
    pub(super) fn at_gate(&self) -> Option<GatedWrite> {
        use Need::{Access, Configuration, Requests, Template};
        // A member that leaves reads the present configuration first.
        const TO_LEAVE: &[Need] = &[Configuration, Access, Requests];

        let (needs, title): (&[Need], String) = match self {
            Self::ReplacePod { pod, .. } => (&Need::ALL, format!("the restart of {}", pod.name)),
            Self::ResizePod { pod, .. } | Self::MarkRevision(pod, _) => {
                (&[Template, Requests], format!("the resizing of {}", pod.name))
            }
            Self::Hibernate { .. } => (&[], "the hibernation".to_owned()),
            Self::RequestRemoval(pod, _) => (TO_LEAVE, format!("the removal of {}", pod.name)),
            Self::RequestEviction(_, request) => {
                (TO_LEAVE, format!("the removal of {}", request.name))
            }
            Self::StopSource(member, _) => (TO_LEAVE, format!("the stop of {member}")),
            Self::RequestTask(pod, TaskRequest { task, .. }) => {
                let needs: &[Need] = match task {
                    Task::Prepare(_) | Task::Inspect { .. } => &[Template, Configuration, Requests],
                    Task::EnableAuthentication { .. }
                    | Task::SyncUsers { .. }
                    | Task::EnableDowngrade { .. } => &[Template, Configuration, Access, Requests],
                    _ => &[Requests],
                };
                (needs, format!("the task {} of {}", task.kind(), pod.name))
            }
            Self::AddFinalizer
            | Self::RemoveFinalizer
            | Self::ClearQuorumLossPermission
            | Self::Apply { .. }
            | Self::Delete { .. }
            | Self::RecordCluster(_)
            | Self::RecordStatus { .. }
            | Self::GrowVolume { .. }
            | Self::DeleteClaim { .. }
            | Self::OrphanPods { .. }
            | Self::GrantBootstrap(..)
            | Self::RevokeBootstrap(_)
            | Self::RevokeRequests(_)
            | Self::RevokeTask(_)
            | Self::RequestSnapshot(..)
            | Self::CreateOpsTask(_)
            | Self::HandOver(_)
            | Self::Adopt(..)
            | Self::PutSecret(_)
            | Self::ApplyCertificate(_)
            | Self::ApplyJob(..)
            | Self::DeleteJob(_) => return None,
        };
        Some(GatedWrite { needs, title })
    }
}

/// A merge patch of an object that the controller doesn't render. The patch fails if the object has
/// changed since it was observed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MergePatch {
    pub(crate) resource: Resource,
    pub(crate) namespace: String,
    pub(crate) object: VersionedRef,
    pub(crate) patch: Value,
}

impl MergePatch {
    /// Creates a patch for the observed version of an object.
    pub(crate) fn for_object(resource: Resource, metadata: &ObjectMeta, patch: Value) -> Self {
        let object = VersionedRef {
            name: metadata.name.clone().unwrap_or_default(),
            uid: metadata.uid.clone().unwrap_or_default(),
            resource_version: metadata.resource_version.clone().unwrap_or_default(),
        };
        Self { resource, namespace: metadata.namespace.clone().unwrap_or_default(), object, patch }
    }
}

/// A pod or a PVC in the observed version. A write fails if the object has changed since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct VersionedRef {
    /// The object's name.
    pub name: String,
    /// The object's UID.
    pub uid: String,
    /// The object's resource version.
    pub resource_version: String,
}

impl From<&Pod> for VersionedRef {
    fn from(pod: &Pod) -> Self {
        Self {
            name: pod.name.clone(),
            uid: pod.uid.clone(),
            resource_version: pod.resource_version.clone(),
        }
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

impl From<&Etcd> for VersionedRef {
    fn from(etcd: &Etcd) -> Self {
        Self {
            name: etcd.name.clone(),
            uid: etcd.uid.clone(),
            resource_version: etcd.resource_version.clone(),
        }
    }
}
