//! Other volumes and an earlier minor in the model, with the promises about them.

use std::rc::Rc;

use etcd_warden::controller::VolumeWrite;
use etcd_warden::member::ClusterId;

use super::world::World;

impl World {
    /// Does the first half of a write. Returns whether the second follows.
    pub fn begin_volume_write(&mut self, site: usize, write: &VolumeWrite) -> bool {
        if self.choices.choose(2) == 1 {
            return false;
        }
        self.sites[site].next();
        match write {
            VolumeWrite::RenewStatefulSet { uid, .. } => {
                Rc::make_mut(&mut self.sites[site].objects).retain(|object| object.uid != *uid);
                self.event("controller: deletes the StatefulSet without its pods");
            }
            VolumeWrite::DeleteClaim { claim, .. } => {
                let log = self.volumes.get(&claim.uid).and_then(|volume| volume.log);
                let current = log.filter(|log| Some(log.cluster) == self.sites[site].formed());
                if current
                    .is_some_and(|log| self.members(log.cluster).iter().any(|member| member.id == log.member))
                {
                    self.violation(format!("the claim {} of a member is deleted", claim.uid));
                }
                self.sites[site].claims.retain(|_, volume| *volume != claim.uid);
                self.event(format!("controller: deletes the claim {}", claim.uid));
            }
            _ => panic!("the model doesn't know {write:?}"),
        }
        self.choices.choose(2) == 0
    }

    pub fn end_volume_write(&mut self, site: usize, write: &VolumeWrite) {
        let site = &mut self.sites[site];
        match write {
            VolumeWrite::RenewStatefulSet { object, .. } => {
                let name = site.etcd.name.clone();
                site.apply(etcd_warden::controller::Kind::StatefulSet, &name, None, object.clone());
            }
            VolumeWrite::DeleteClaim { pod: Some(seen), .. } => {
                if let Some(ordinal) =
                    site.pods.iter().find(|(_, pod)| pod.uid == seen.uid).map(|(ordinal, _)| *ordinal)
                {
                    site.delete_pod(ordinal);
                }
            }
            _ => {}
        }
    }

    /// Checks that the earlier minor only runs in a cluster that was prepared for it.
    pub fn check_minor(&mut self, site: usize, ordinal: u32, cluster: ClusterId) {
        let is_earlier =
            self.sites[site].pods.get(&ordinal).is_some_and(|pod| pod.release().starts_with("3.5"));
        let is_first = self.sites[site].etcd.status.former_clusters.iter().all(|former| {
            self.upkeep.downgraded.iter().all(|downgraded| downgraded.to_string() != former.id)
        });
        if is_earlier && is_first && !self.upkeep.downgraded.contains(&cluster) {
            self.violation("etcd 3.5 runs in a cluster whose downgrade isn't enabled".to_owned());
        }
    }
}
