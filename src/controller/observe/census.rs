//! Sorts an Etcd's members by whether their volumes can vote, for the restore of a shared cluster.

use super::pod::Pod;
use crate::base::member::{Volume, has_no_vote};
use crate::controller::etcd::Etcd;

/// The names of all wanted members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct VolumeCensus {
    /// The members that don't start before the cluster has a quorum, learners included.
    pub(crate) without_vote: Vec<String>,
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
                (Volume::Data { .. }, Some(restored)) => restored.learner,
                (volume, _) if has_no_vote(Some(volume), pod.wait_reason(), report.left) => true,
                (Volume::Data { .. }, None) => false,
                (Volume::Empty | Volume::Unreadable(_), _) => return None,
            };
            let kind = if needs_quorum { &mut census.without_vote } else { &mut census.with_data };
            kind.push(etcd.member(ordinal));
        }
        Some(census)
    }
}
