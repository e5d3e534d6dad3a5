//! What a person can do to end a wait.

use super::other_copy::OtherCopy;
use crate::base::member::MemberId;
use crate::controller::observe::Claim;

/// The four kinds of ways out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Edit(Edit),
    Run(Command),
    Change(ObjectChange),
    Repair(Cause),
}

/// A request about the Etcd itself, which has to pass admission.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Edit {
    Scale(u32),
    AllowQuorumLoss,
    /// These source members may leave without a comparison. Each keeps its data.
    AllowSourceRemoval(Vec<String>),
    /// A new cluster is restored from this moment of the Etcd's own backups.
    Restore(String),
    /// The Etcd is backed up to this prefix. The backups in the present one stay.
    MoveBackups(String),
    /// This field gets a value that only the person knows.
    Correct(&'static str),
    /// The Etcd is deleted for good. Its PVCs stay.
    Delete,
    /// The Etcd is deleted, and created again on its PVCs.
    Recreate,
    /// Like `Recreate`, and the new Etcd names no source.
    RecreateWithoutSource,
    /// Like `Recreate`, and the new Etcd names the source's present members.
    ImportAgain,
    /// The Etcd is deleted, and created under another name.
    Rename,
    /// The Etcd is deleted, and created again without these volumes.
    StartEmpty(KeptVolumes),
    /// Like `StartEmpty`, but the new Etcd joins its source. The deletion doesn't wait for the old
    /// members, which can't leave their cluster.
    JoinAgain(KeptVolumes),
}

impl Edit {
    /// Whether the manifest has to change too, or else GitOps would undo the edit.
    pub(super) const fn belongs_in_manifest(&self) -> bool {
        match self {
            Self::Scale(_)
            | Self::AllowSourceRemoval(_)
            | Self::Restore(_)
            | Self::MoveBackups(_)
            | Self::Correct(_)
            | Self::Delete
            | Self::RecreateWithoutSource
            | Self::ImportAgain
            | Self::Rename => true,
            // In a manifest, `AllowQuorumLoss` would also allow every later loss of the quorum. The
            // other three create the Etcd again from the same manifest.
            Self::AllowQuorumLoss | Self::Recreate | Self::StartEmpty(_) | Self::JoinAgain(_) => {
                false
            }
        }
    }
}

/// A command of etcd-warden.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    Recover,
    /// Recovers without these voters of other owners. Their volumes aren't touched.
    RecoverWithout(Vec<String>),
    /// Restores the latest backup. The members set their present data aside.
    Restore,
    RescueVolumes,
    SaveBackup,
    /// Replaces the member with this name, and deletes its PVC.
    ReplaceMember(String, OtherCopy),
    /// Removes a member that isn't this Etcd's from the cluster. The member keeps its data.
    RemoveMember(MemberId),
}

/// A change of another object than the Etcd.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ObjectChange {
    /// The PVC of the member with this ordinal is deleted, and so is the pod.
    DeleteVolume {
        ordinal: u32,
        by_force: bool,
        proof: OtherCopy,
    },
    /// Like `DeleteVolume`, but the `PersistentVolume` stays.
    SetVolumeAside {
        ordinal: u32,
        by_force: bool,
        kept: KeptVolumes,
    },
    /// The pod with this ordinal is deleted, and with it a volume whose PVC is gone.
    ReleaseVolume(u32, OtherCopy),
    /// PVCs without a pod are deleted, and their `PersistentVolumes` stay.
    SetClaimsAside(KeptVolumes),
    /// The PVCs of the members with these ordinals are deleted, and so are the pods. None of these
    /// PVCs has ever had a volume.
    DeleteUnboundClaims(Vec<u32>),
    /// The members with these ordinals get each other's volumes.
    SwapVolumes(u32, u32),
    /// The PVC with this name loses its owner references.
    DisownClaim(String),
    /// The pod with this ordinal is deleted, so that the next pod gets a valid `ServiceAccount`
    /// token.
    RenewToken(u32),
    DeleteAllPods,
    /// These nodes are marked as out of service.
    FenceNodes(Vec<String>),
    /// The StatefulSet loses these finalizers.
    RemoveFinalizers(Vec<String>),
    /// A source's StatefulSet, given as kubectl's arguments, is scaled out.
    ScaleSource {
        set: String,
        replicas: u64,
    },
    /// The controller may scale this StatefulSet of a source down.
    AllowSourceStop {
        set: String,
    },
    /// Another owner's object is deleted. Only `WayOut::for_foreign_object` advises that.
    DeleteForeign {
        kind: &'static str,
        name: String,
    },
    /// The objects of an earlier Etcd of this name are deleted, apart from its PVCs.
    DeleteEarlierObjects,
    /// The deletion of the CRD is confirmed. All PVCs stay.
    AllowCrdDeletion,
}

/// A cause outside of etcd-warden, which a person repairs by other means.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The pod with this name doesn't reach the API server.
    ApiServer(String),
    Network,
    /// The node of the pod with this name is down.
    Node(String),
    /// The pod with this name doesn't start or end. Its events say why.
    Pod(String),
    /// A member fails, and its container log says why.
    Member,
    /// These voters of other owners are down.
    Voters(Vec<String>),
    /// The source doesn't fit the spec, or takes no new member.
    Source,
    /// Another Etcd of the cluster, given as `NAMESPACE/NAME`, has to go on first.
    OtherEtcd(String),
    /// The storage provides no volume, doesn't expand one, or fails.
    Storage,
    /// Something sets a retention policy that deletes PVCs.
    RetentionPolicy,
    /// The `ResourceQuota` with this name is too small.
    Quota(String),
    /// The API server, a policy or a webhook rejects a request, or changes what it must not.
    RejectedRequest,
    /// A Secret or a ConfigMap is missing, or has the wrong content.
    Secret,
    /// The backup container can't use the store.
    BackupStore,
    /// An agent can't restore a backup.
    Restore,
    /// Members have different keys, and a person has to choose the right copy.
    DifferentKeys,
    /// A later release has written what this release can't read.
    Release,
    /// This page of the manual has the steps.
    Manual(&'static str),
}

/// PVCs whose data outlasts them, because their `PersistentVolumes` are retained first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeptVolumes {
    pub(super) claims: Vec<String>,
    pub(super) volumes: Vec<String>,
}

/// Stands for a volume whose name isn't known. The command then fails before it deletes anything.
const UNKNOWN_VOLUME: &str = "PV";

impl KeptVolumes {
    pub(crate) fn from_claims<'c>(claims: impl IntoIterator<Item = &'c Claim>) -> Self {
        let mut kept = Self { claims: Vec::new(), volumes: Vec::new() };
        for claim in claims {
            kept.claims.push(claim.name.clone());
            match &claim.volume {
                Some(volume) => kept.volumes.push(volume.clone()),
                // Only a bound PVC has a capacity. An unbound PVC has no volume to retain.
                None if claim.capacity.is_some() => kept.volumes.push(UNKNOWN_VOLUME.to_owned()),
                None => {}
            }
        }
        kept
    }

    /// Stands for a PVC that the controller hasn't seen.
    pub(super) fn from_claim_name(name: String) -> Self {
        Self { claims: vec![name], volumes: vec![UNKNOWN_VOLUME.to_owned()] }
    }
}
