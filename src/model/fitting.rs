//! The promises about what members run with: the minor of etcd, its timeouts, and its quota.

use super::kubernetes::Kubernetes;
use super::world::World;
use crate::base::member::ClusterId;
use crate::controller::render::settings_of_pod;
use crate::controller::typed::PodLike as _;
use crate::etcd::checks::Quantity;
use crate::etcd::settings::times;

impl World {
    /// Checks a pod that starts.
    pub(super) fn check_settings(&mut self, site: usize, ordinal: u32) {
        let site = &self.sites[site];
        let pod = &site.pods[&ordinal];
        let all: Vec<[u64; 2]> = site
            .pods
            .values()
            .map(|pod| times(&settings_of_pod(pod.parsed().pod_spec())))
            .collect();
        let quota = site
            .etcd
            .status
            .autoscaling
            .as_ref()
            .and_then(|scaled| Quantity::read(scaled.quota.as_ref()?));
        let checks = [
            (
                all.iter()
                    .any(|[heartbeat, _]| all.iter().any(|[_, timeout]| *timeout < 5 * heartbeat)),
                "a member calls elections between another's heartbeats",
            ),
            (
                pod.release().starts_with("3.7") && self.holds_v2(),
                "etcd 3.7 starts on a log of 3.5",
            ),
            (quota > site.volumes[&pod.claim].capacity(), "the quota is larger than a volume"),
        ];

        for (_, violation) in checks.into_iter().filter(|(applies, _)| *applies) {
            self.violation(violation.to_owned());
        }
    }

    /// Whether the logs still have entries of etcd 3.5.
    pub(super) fn holds_v2(&self) -> bool {
        self.upkeep.v2_until.is_none_or(|until| self.now < until)
    }

    pub(super) fn check_snapshot(&mut self, change: &str) {
        if self.upkeep.snapshots == 0 {
            self.violation(format!("no snapshot precedes {change}"));
        }
    }

    /// Checks that the earlier minor only runs in a cluster that was prepared for it.
    pub(super) fn check_minor(&mut self, site: usize, ordinal: u32, cluster: ClusterId) {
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

impl Kubernetes {
    /// Whether all pods have volumes of at least the spec's size.
    pub(super) fn has_large_volumes(&self) -> bool {
        let wanted = self.etcd.desired().capacity();
        self.pods.values().all(|pod| self.volumes[&pod.claim].capacity() >= wanted)
    }
}
