//! Checks that a step leaves enough copies of a cluster's data.
//!
//! A pod keeps running on a deleted PVC, perhaps for weeks, and the data is lost when the pod
//! terminates. Such a member is *endangered*. A *lasting* copy is on a volume that outlives its
//! pod.

use super::membership::{cluster_members, is_own};
use super::observed::Observed;
use super::pod::Pod;
use crate::base::member::{Listed, MemberId, quorum};
use crate::controller::render::{RETENTION, claim_name};
use crate::controller::safeguard::Safeguard;

/// What a step takes away from a cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LostCopies<'a> {
    /// The pod with this name. The pod's member stays in the cluster, and counts on the volume.
    Pod(&'a str),
    /// All pods of the Etcd. The members stay in the cluster, and count on their volumes.
    AllPods,
    /// All pods of the Etcd, for a succession. Unlike with `AllPods`, no PVC may be deleted.
    Cluster,
    /// The member with this id, which is removed from the cluster.
    Member(MemberId),
    /// The source member with this name.
    Source(&'a str),
}

/// Why a step could lose data.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DataRisk {
    #[error("the StatefulSet {set} would delete the PVCs by its {RETENTION}")]
    RetentionPolicy { set: String },
    #[error("the PVC {claim} would be deleted with its owner")]
    OwnedClaim { claim: String },
    /// These PVCs of this Etcd are deleted.
    #[error("{}", describe_deleted_claims(.0))]
    DeletedClaims(Vec<String>),
    #[error("the Etcd {etcd}, of the same cluster, has deleted PVCs under {}", .members.join(", "))]
    DeletedClaimsOfOthers { etcd: String, members: Vec<String> },
}

fn describe_deleted_claims(claims: &[String]) -> String {
    match claims {
        [claim] => format!("the PVC {claim} is deleted, and its data is lost when its pod ends"),
        all => format!(
            "the PVCs {} are deleted, and their data is lost when their pods end",
            all.join(", ")
        ),
    }
}

impl Observed {
    /// Checks that the data outlasts a step. The error names the endangered volumes.
    pub(crate) fn check_copies(&self, loss: LostCopies<'_>) -> Result<(), DataRisk> {
        if matches!(loss, LostCopies::AllPods | LostCopies::Cluster) {
            self.check_retention()?;
        }

        let is_safe = match loss {
            LostCopies::Pod(name) => self.irreplaceable_pods().iter().all(|pod| pod.name != name),
            LostCopies::AllPods => self.irreplaceable_pods().is_empty(),
            LostCopies::Cluster => self.on_deleted_claims().next().is_none(),
            LostCopies::Member(id) => self.can_spare_copy(|member| member.id == id),
            LostCopies::Source(name) => self.can_spare_copy(|member| member.name == name),
        };

        if is_safe {
            return Ok(());
        }

        // Too few copies are known to last. That is an error only if a PVC is deleted, here or in a
        // related Etcd. Otherwise the missing copies are on voters that are merely down, and
        // `plan::gate` decides whether the step can do without their votes.
        if let Some(risk) = self.find_deleted_claims() {
            return Err(risk);
        }
        self.check_claims_of_others()
    }

    /// Checks that Kubernetes keeps the PVCs when the StatefulSet is scaled down or deleted.
    pub(crate) fn check_retention(&self) -> Result<(), DataRisk> {
        let Some(set) = self.inputs.stateful_set() else { return Ok(()) };
        let spec = set.as_set().and_then(|set| set.spec.as_ref());
        let policy = spec.and_then(|spec| spec.persistent_volume_claim_retention_policy.as_ref());
        let mut actions = policy.into_iter().flat_map(|it| [&it.when_scaled, &it.when_deleted]);
        let deletes = actions.any(|action| action.as_deref() == Some("Delete"));
        if !deletes || !Safeguard::RetainClaims.is_on() {
            return self.check_owners();
        }

        Err(DataRisk::RetentionPolicy { set: set.name.clone() })
    }

    /// Checks that no PVC has an owner. Kubernetes removes the owner references of an earlier
    /// retention policy only from PVCs that have a pod.
    fn check_owners(&self) -> Result<(), DataRisk> {
        let Some(claim) = self.inputs.claims.values().find(|claim| claim.has_owner) else {
            return Ok(());
        };
        Err(DataRisk::OwnedClaim { claim: claim.name.clone() })
    }

    /// Lists the pods whose member has its data on a deleted PVC.
    pub(crate) fn on_deleted_claims(&self) -> impl Iterator<Item = &Pod> {
        self.inputs.pods.iter().filter(|pod| {
            self.has_members
                && pod.keeps_deleted_claim()
                && !self.inputs.membership(pod).is_departed()
        })
    }

    /// Lists the pods on deleted PVCs that must not terminate, because the voters on other volumes
    /// are no quorum.
    pub(crate) fn irreplaceable_pods(&self) -> Vec<&Pod> {
        let pods: Vec<&Pod> = self.on_deleted_claims().collect();
        if pods.is_empty() || self.has_lasting_quorum(None) { Vec::new() } else { pods }
    }

    /// Whether the member that `leaves` selects may go: it has no lasting copy, or a quorum of the
    /// other voters has one.
    fn can_spare_copy(&self, leaves: impl Fn(&Listed) -> bool) -> bool {
        let Some(members) = cluster_members(self) else { return false };
        let Some(member) = members.iter().find(|member| leaves(member)) else { return true };

        // An unhealthy voter normally counts as a copy, since it may return with its data. But if
        // it is removed only to join again, its data counts as lost: `rescueVolumes` can't begin
        // until that voter is replaced.
        let is_replaced =
            self.inputs.pod_of(&member.name).is_some_and(|pod| !self.is_to_leave(pod));
        let is_lost = member.unhealthy && is_replaced;
        let has_no_lasting_copy = member.learner || is_lost || self.is_endangered(&member.name);
        has_no_lasting_copy
            || self.has_lasting_quorum(Some(member.id))
            || !Safeguard::KeepLastingVoters.is_on()
    }

    /// Whether a quorum of the voters is known to run on lasting volumes, not counting `leaving`.
    fn has_lasting_quorum(&self, leaving: Option<MemberId>) -> bool {
        let members = cluster_members(self).unwrap_or_default().iter();
        let voters = members.filter(|member| !member.learner && Some(member.id) != leaving);
        let lasting = voters.clone().filter(|voter| self.has_lasting_copy(voter)).count();
        lasting >= quorum(voters.count())
    }

    fn has_lasting_copy(&self, voter: &Listed) -> bool {
        let runs = if is_own(self, voter) {
            self.inputs
                .pod_of(&voter.name)
                .is_some_and(|pod| pod.proves_quorum() && !pod.is_terminating)
        } else {
            !voter.unhealthy
        };
        runs && !self.is_endangered(&voter.name)
    }

    /// Whether a member of any Etcd loses its data with its pod.
    fn is_endangered(&self, member: &str) -> bool {
        let mut elsewhere =
            self.inputs.related_etcds.iter().flat_map(|related| &related.endangered);
        self.inputs.pod_of(member).is_some_and(Pod::has_deleted_claim)
            || elsewhere.any(|name| name == member)
    }

    /// Names the deleted PVCs that have a member's data. Returns `None` if there are none.
    pub(crate) fn find_deleted_claims(&self) -> Option<DataRisk> {
        let claims: Vec<String> =
            self.on_deleted_claims().map(|pod| claim_name(&self.inputs.etcd, &pod.name)).collect();
        (!claims.is_empty()).then_some(DataRisk::DeletedClaims(claims))
    }

    fn check_claims_of_others(&self) -> Result<(), DataRisk> {
        let Some(related) =
            self.inputs.related_etcds.iter().find(|related| !related.endangered.is_empty())
        else {
            return Ok(());
        };
        Err(DataRisk::DeletedClaimsOfOthers {
            etcd: related.etcd.clone(),
            members: related.endangered.clone(),
        })
    }
}
