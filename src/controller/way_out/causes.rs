//! The ways out for errors about objects, volumes, nodes and Secrets.

use super::action::{Cause, Command, Edit, ObjectChange};
use super::other_copy::OtherCopy;
use super::stall::{Stall, WayOut};
use crate::controller::kind::Kind;
use crate::controller::observe::Observed;
use crate::controller::observe::copies::DataRisk;
use crate::controller::observe::membership::has_quorum;
use crate::controller::observe::node::LostNodes;
use crate::controller::observe::quota::TrialError;
use crate::controller::observe::security::Hazard;
use crate::controller::observe::trial::{NoSuccessor, PodBlocker};
use crate::controller::sync_error::{SyncError, SyncErrorCode};

/// The instruction for an Etcd whose name is taken. Keep the words `rename it`: the admission
/// policies in `data-deletion.yaml` look for them.
const RENAME: &str = "Delete this Etcd, and rename it";

impl Stall {
    /// Gives a request that fails its way out.
    pub(crate) fn from_rejection(error: impl Into<String>) -> Self {
        Self::new(error, WayOut::repair(Cause::RejectedRequest))
    }

    /// Gives an error about the content of a Secret its way out.
    pub(crate) fn from_secret(error: impl Into<String>) -> Self {
        Self::new(error, WayOut::repair(Cause::Secret))
    }

    /// Whether the only way out is to correct a Secret.
    pub(crate) fn is_about_secret(&self) -> bool {
        self.ways_out().eq([&WayOut::repair(Cause::Secret)])
    }

    pub(crate) fn from_sync_error(observed: &Observed, error: &SyncError) -> Self {
        let way_out = match error.code {
            SyncErrorCode::Unreadable | SyncErrorCode::Render => {
                WayOut::edit(&observed.inputs.etcd, Edit::Correct("the spec"))
            }
            SyncErrorCode::ConfigMap | SyncErrorCode::Record => WayOut::repair(Cause::Release),
            SyncErrorCode::ForeignObject | SyncErrorCode::ForeignOptionalObject => {
                WayOut::edit(&observed.inputs.etcd, Edit::Rename)
            }
            SyncErrorCode::GrowVolume(_) => WayOut::repair(Cause::Storage),
            SyncErrorCode::Sync(_)
            | SyncErrorCode::Delete(_)
            | SyncErrorCode::Finalizer
            | SyncErrorCode::PatchEtcd
            | SyncErrorCode::ReplacePod
            | SyncErrorCode::ResizePod
            | SyncErrorCode::ResizeUnsupported
            | SyncErrorCode::PatchPod
            | SyncErrorCode::RecordCluster
            | SyncErrorCode::CreateOpsTask => WayOut::repair(Cause::RejectedRequest),
        };
        Self::new(&error.message, way_out)
    }

    /// Gives the message about members with different keys its way out.
    pub(crate) fn from_difference(difference: String) -> Self {
        Self::new(difference, WayOut::repair(Cause::DifferentKeys))
    }

    pub(crate) fn from_lost_nodes(observed: &Observed, lost: &LostNodes) -> Self {
        let fence = ObjectChange::FenceNodes(lost.nodes.iter().cloned().collect());
        Self::new(lost.to_string(), WayOut::change(&observed.inputs.etcd, fence))
    }

    pub(crate) fn from_pod_blocker(observed: &Observed, blocker: &PodBlocker) -> Self {
        let way_out = match blocker {
            PodBlocker::TerminatingSet { finalizers, .. } => WayOut::change(
                &observed.inputs.etcd,
                ObjectChange::RemoveFinalizers(finalizers.clone()),
            ),
            PodBlocker::OverQuota { quota, .. } => WayOut::repair(Cause::Quota(quota.clone())),
            PodBlocker::FailedTrial(
                TrialError::MissingObject { .. } | TrialError::MissingKey { .. },
            ) => WayOut::repair(Cause::Secret).saying("Create it, or correct the spec"),
            PodBlocker::FailedTrial(TrialError::Rejected(_) | TrialError::RequestFailed(_)) => {
                WayOut::repair(Cause::RejectedRequest)
            }
        };
        Self::new(blocker.to_string(), way_out)
    }

    /// Returns the stall for a pod that is kept because its replacement couldn't be created.
    pub(crate) fn from_no_successor(observed: &Observed, error: &NoSuccessor) -> Self {
        let preface = format!("{} isn't deleted, since it wouldn't return: ", error.pod);
        Self::from_pod_blocker(observed, &error.blocker).with_preface(&preface)
    }

    pub(crate) fn from_risk(observed: &Observed, risk: &DataRisk) -> Self {
        let way_out = match risk {
            DataRisk::RetentionPolicy { .. } => WayOut::repair(Cause::RetentionPolicy),
            DataRisk::OwnedClaim { claim } => {
                WayOut::change(&observed.inputs.etcd, ObjectChange::DisownClaim(claim.clone()))
            }
            DataRisk::DeletedClaims(_) => return for_deleted_claims(observed, risk.to_string()),
            DataRisk::DeletedClaimsOfOthers { etcd, .. } => {
                WayOut::repair(Cause::OtherEtcd(etcd.clone()))
            }
        };
        Self::new(risk.to_string(), way_out)
    }

    /// Returns the stall for Secrets with which a member wouldn't return from a restart.
    pub(crate) fn from_hazard(observed: &Observed, hazard: &Hazard) -> Self {
        match hazard {
            Hazard::Unusable(why) => Self::from_secret(why),
            Hazard::Distrusted { .. } => {
                Self::from_lost_ca(observed, hazard.to_string(), "Put back the former Secrets")
            }
        }
    }

    /// Returns the ways out if running members trust only a CA that the Secrets no longer have.
    /// The first is to put the former Secrets back. The second is to restart all pods at once with
    /// the new CA, unless the cluster is shared, or a volume would end with its pod.
    pub(crate) fn from_lost_ca(observed: &Observed, cause: String, instruction: &str) -> Self {
        let restore_secret = WayOut::repair(Cause::Secret);
        if observed.security.is_shared {
            return Self::new(cause, restore_secret.saying(instruction));
        }
        if observed.on_deleted_claims().next().is_some() {
            let instruction = format!("{instruction}. Delete no pod, since a PVC is deleted");
            return Self::new(cause, restore_secret.saying(instruction));
        }

        Self::new(cause, restore_secret.saying(instruction))
            .or(WayOut::change(&observed.inputs.etcd, ObjectChange::DeleteAllPods))
    }
}

impl WayOut {
    /// Returns the way out if another owner's object has a name that this Etcd needs. Nothing
    /// proves that an object isn't the source's, so none is to be touched before the source has
    /// left.
    pub(crate) fn for_foreign_object(observed: &Observed, kind: &'static str, name: &str) -> Self {
        let etcd = &observed.inputs.etcd;
        if observed.has_source() {
            return Self::spare_source(observed);
        }

        // Advise no deletion while another owner has a StatefulSet of this Etcd's name. Deleting it
        // may lose the only copy of its data, and its pods may need the other objects.
        let set = observed.inputs.object(Kind::StatefulSet, &etcd.name);
        let has_foreign_set = set.is_some_and(|set| !observed.inputs.owns(set));
        // Any pod of the namespace may use this account.
        let is_default_account = kind == Kind::ServiceAccount.name() && name == "default";
        let may_be_needed = has_foreign_set || is_default_account;
        if !may_be_needed {
            Self::change(etcd, ObjectChange::DeleteForeign { kind, name: name.to_owned() })
        } else if observed.has_members {
            Self::repair(Cause::RejectedRequest).saying("Let its owner rename it")
        } else {
            Self::edit(etcd, Edit::Rename).saying(RENAME)
        }
    }

    /// Returns the way out that leaves all objects of the source as they are.
    pub(crate) fn spare_source(observed: &Observed) -> Self {
        if observed.has_members {
            return Self::repair(Cause::Manual("migrate.md#cancel-a-migration")).saying(
                "It may be the source's, so keep it until the source has left. If the migration \
                 waits for it, cancel the migration, and create the Etcd under another name",
            );
        }
        Self::edit(&observed.inputs.etcd, Edit::Rename)
            .saying(format!("It may be the source's, so keep it. {RENAME}"))
    }
}

impl Observed {
    /// Whether the members are to join a source, or still share their cluster with it.
    pub(crate) fn has_source(&self) -> bool {
        (self.inputs.is_joining() || self.inputs.is_joined()) && !self.has_source_left()
    }

    /// Names the deleted PVCs, and the step that saves their data. Returns `None` if no PVC is
    /// deleted.
    pub(crate) fn explain_deleted_claims(&self) -> Option<Stall> {
        Some(Stall::from_risk(self, &self.find_deleted_claims()?))
    }

    /// Returns the stall for members that have been unable to reach each other for a while.
    pub(crate) fn explain_partition(&self) -> Option<Stall> {
        let confirmed = self.inputs.broken_links().into_iter().filter(|link| link.is_confirmed);
        let confirmed: Vec<String> = confirmed.map(|link| link.describe()).collect();
        if confirmed.is_empty() {
            return None;
        }

        let repair = WayOut::repair(Cause::Network).saying(
            "Repair the network between them. Until then, evictions wait, since the loss of \
             another member could stop the cluster",
        );
        Some(Stall::new(confirmed.join(", "), repair))
    }
}

/// Advises to give up a volume and restore the backup, as the last resort of a cluster that has no
/// quorum and isn't shared.
fn fall_back_on_backup(observed: &Observed) -> Option<WayOut> {
    let is_shared = !observed.inputs.etcd.status.other_voters.is_empty();
    if is_shared || has_quorum(observed) {
        return None;
    }
    // The PVC object no longer exists, since it has lost its finalizer. Its volume may be gone too.
    let pod = observed.on_deleted_claims().find(|pod| pod.claim.is_none())?;
    let (proof, until) = OtherCopy::find_in_backup(observed)?;

    let release =
        WayOut::change(&observed.inputs.etcd, ObjectChange::ReleaseVolume(pod.ordinal, proof));
    Some(release.saying(format!(
        "If nothing can be saved, give the volume up, and then restore the backup, which may lack \
         the writes after {until}"
    )))
}

/// Returns the ways to save the data of deleted PVCs, whose volumes end with their pods.
fn for_deleted_claims(observed: &Observed, cause: String) -> Stall {
    let etcd = &observed.inputs.etcd;
    if observed.inputs.pods.iter().all(|pod| pod.runs_no_etcd() || pod.trouble.is_some()) {
        let retain = WayOut::repair(Cause::Manual("deleted-pvc.md#no-member-can-start"))
            .saying("If no member can start in its present pod, retain the volume");
        return Stall::new(cause, retain).or(fall_back_on_backup(observed));
    }
    if !has_quorum(observed) {
        let save = WayOut::run(etcd, Command::SaveBackup)
            .saying("Without a quorum, no member can copy it. Save it now");
        let steps = WayOut::repair(Cause::Manual("deleted-pvc.md#without-a-quorum"));
        let stall = Stall::new(cause, save).or(steps.saying("Then follow the steps"));
        return stall.or(fall_back_on_backup(observed));
    }
    if etcd.spec.replicas > 0 {
        return Stall::new(cause, WayOut::run(etcd, Command::RescueVolumes));
    }

    // The Etcd is to hibernate, and still runs its pods.
    let pods = observed.target.pods;
    let wake = WayOut::edit(etcd, Edit::Scale(pods))
        .saying(format!("Set spec.replicas to {pods}, so that it can move to new volumes"));
    Stall::new(cause, wake)
}
