//! Sorts an Etcd's members by whether their volumes have data, for the restore of a shared cluster.

use super::pod::Pod;
use crate::base::member::{Volume, WaitReason};
use crate::controller::etcd::Etcd;

/// The names of all wanted members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct VolumeCensus {
    /// The members that don't start before the cluster has a quorum: their volumes are empty,
    /// damaged or rolled back, or have a learner's data.
    pub(crate) empty: Vec<String>,
    /// The members with a voter's data.
    pub(crate) with_data: Vec<String>,
}

impl VolumeCensus {
    /// Returns `None` unless each member is known to be of one of the two kinds.
    pub(super) fn take(etcd: &Etcd, pods: &[Pod]) -> Option<Self> {
        let mut census = Self::default();
        for ordinal in 0..etcd.spec.replicas {
            let pod = pods.iter().find(|pod| pod.ordinal == ordinal && !pod.is_terminating)?;
            let report = pod.report()?;
            let needs_quorum = match (&report.volume, &report.stamp.volume.restored) {
                (Volume::Empty, _) => true,
                (Volume::Data { .. }, Some(restored)) => restored.learner,
                (Volume::Data { .. }, None) => pod.wait_reason() == Some(WaitReason::RolledBack),
                (Volume::Unreadable(_), _) if pod.wait_reason() == Some(WaitReason::DataLost) => {
                    true
                }
                (Volume::Unreadable(_), _) => return None,
            };
            let kind = if needs_quorum { &mut census.empty } else { &mut census.with_data };
            kind.push(etcd.member(ordinal));
        }
        Some(census)
    }
}
