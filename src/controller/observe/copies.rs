//! Finds the lasting copies of a cluster's data. The volume of a deleted PVC lasts only until its
//! pod terminates, perhaps weeks later.

use super::membership::{is_own, listed};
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
    /// All pods of the Etcd, which must find each of their volumes again.
    Cluster,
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

        // Only a deleted PVC, here or in a related Etcd, makes this an error. Otherwise a voter
        // that is down still has its data, and `plan::gate` counts the votes.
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

    /// Lists the pods that alone keep a deleted PVC with a member's data.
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

    /// Whether a member adds nothing to the lasting copies, or the other voters have enough lasting
    /// copies.
    fn can_spare_copy(&self, leaves: impl Fn(&Listed) -> bool) -> bool {
        let Some(members) = listed(self) else { return false };
        let Some(member) = members.iter().find(|member| leaves(member)) else { return true };

        // A voter that is down may return with its data. But no rescue can begin until a lost voter
        // is replaced.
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
        let members = listed(self).unwrap_or_default().iter();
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
