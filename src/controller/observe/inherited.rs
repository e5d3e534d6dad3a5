//! Finds the cluster that a deleted Etcd has left on too few volumes for a quorum. The missing
//! volumes may have had later writes, so only a person's `recover` or `restore` adopts that cluster.

use std::collections::BTreeSet;

use super::join::clusters;
use super::observed::Observed;
use super::pod::Pod;
use crate::base::member::{ClusterId, Volume, WaitReason};

impl Observed {
    /// Whether a volume has data, although this Etcd has no cluster yet. Its agent reports
    /// `DataLost` while it waits for the other volumes of that cluster.
    pub(crate) fn has_earlier_data(&self, pod: &Pod) -> bool {
        pod.has_data() && self.inputs.cluster_record().is_none()
    }

    /// Returns that cluster, once every volume is known to have its data, or to be empty or out of
    /// reach. After a cancelled operation, the cluster is recorded already.
    pub(crate) fn inherited_cluster(&self) -> Option<ClusterId> {
        let inputs = &self.inputs;
        let held: BTreeSet<ClusterId> = inputs.reports().flat_map(clusters).collect();
        let is_missing = |pod: &Pod| {
            let is_empty = pod.report().is_some_and(|report| report.volume == Volume::Empty);
            is_empty || inputs.has_lost_volume(pod)
        };
        let is_proved = !inputs.is_joining()
            && self.missing_pod().is_none()
            && inputs.pods.iter().any(is_missing)
            && inputs.pods.iter().any(is_left_over)
            && inputs.pods.iter().all(|pod| is_missing(pod) || is_left_over(pod))
            && held.len() == 1;
        if is_proved { held.first().copied() } else { None }
    }
}

/// Whether a pod doesn't start with a voter's data, which lists no voter of another owner. Such a
/// voter could go on as a second cluster.
fn is_left_over(pod: &Pod) -> bool {
    let is_alone = pod.probe().is_some_and(|probe| {
        probe.is_voter && probe.answering.is_empty() && probe.silent.is_empty()
    });
    is_alone && pod.has_data() && pod.wait_reason() == Some(WaitReason::DataLost)
}
