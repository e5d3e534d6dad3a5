//! Sorts an Etcd's members by whether their volumes have data, for the restore of a shared cluster.

use super::pod::Pod;
use crate::base::member::Volume;
use crate::controller::etcd::Etcd;

/// The names of all wanted members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct VolumeCensus {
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
            let is_learner = report.stamp.volume.restored.as_ref().is_some_and(|it| it.learner);
            match report.volume {
                Volume::Empty => census.empty.push(etcd.member(ordinal)),
                Volume::Data { .. } if !is_learner => census.with_data.push(etcd.member(ordinal)),
                _ => return None,
            }
        }
        Some(census)
    }
}
