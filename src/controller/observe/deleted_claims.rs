//! PVCs that somebody has deleted under running members. Each volume goes when its pod ends, perhaps weeks later.

use super::derived::Derived;
use super::membership::{has_quorum, is_own, listed};
use super::node::Placement;
use super::pod::Pod;
use crate::controller::safeguard::Safeguard;
use crate::member::{Listed, Volume, quorum};

impl Derived {
    /// Lists the pods that alone keep a deleted PVC with a member's data.
    pub(in crate::controller) fn on_deleted_claims(&self) -> impl Iterator<Item = &Pod> {
        self.pods.iter().filter(|pod| {
            let keeps_it = !pod.is_terminating && pod.placement != Placement::Unschedulable;
            let is_empty = pod.report().is_some_and(|report| report.volume == Volume::Empty);
            has_deleted_claim(pod) && keeps_it && !is_empty && !pod.is_out() && !self.is_outside(pod)
        })
    }

    /// Lists those of them that must not end, because the voters on other volumes are no quorum.
    pub(in crate::controller) fn irreplaceable_pods(&self) -> impl Iterator<Item = &Pod> {
        self.on_deleted_claims().filter(|_| !self.has_quorum_on_kept_volumes())
    }

    fn has_quorum_on_kept_volumes(&self) -> bool {
        let voters = listed(self).unwrap_or_default().iter().filter(|member| !member.learner);
        let is_safe = |pod: &Pod| pod.proves_quorum() && !pod.is_terminating && !has_deleted_claim(pod);
        let is_kept = |voter: &&Listed| {
            if is_own(self, voter) { self.pod_of(&voter.name).is_some_and(is_safe) } else { !voter.unhealthy }
        };
        voters.clone().filter(is_kept).count() >= quorum(voters.count())
    }

    /// Names the deleted PVCs, and the step that saves their data. Returns `None` if there are none.
    pub(in crate::controller) fn explain_deleted_claims(&self) -> Option<String> {
        let claims = self.on_deleted_claims().filter_map(|pod| Some(pod.claim.as_ref()?.name.as_str()));
        let fact = match claims.collect::<Vec<_>>()[..] {
            [] => return None,
            [claim] => format!("the PVC {claim} is deleted, and its data is lost when its pod ends"),
            ref all => {
                format!("the PVCs {} are deleted, and their data is lost when their pods end", all.join(", "))
            }
        };
        let (name, namespace) = (&self.etcd.name, &self.etcd.namespace);
        let step = if !has_quorum(self) {
            format!(
                "Without a quorum, no member can copy it. Save it now: etcd-warden backup save {name} {name}.db"
            )
        } else if self.etcd.spec.replicas == 0 {
            let pods = self.target.pods;
            format!(
                "Set spec.replicas to {pods}, and move it to new volumes: etcd-warden rescue-volumes {name}"
            )
        } else {
            format!("Move it to new volumes: etcd-warden rescue-volumes {name}")
        };
        Some(format!("{fact}. {step} -n {namespace}"))
    }
}

fn has_deleted_claim(pod: &Pod) -> bool {
    pod.claim.as_ref().is_some_and(|claim| claim.is_deleted) && Safeguard::KeepDeletedClaims.is_on()
}
