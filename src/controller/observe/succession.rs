//! A new cluster that succeeds the Etcd's present cluster. The operation's stage says how many pods
//! there must be.

use crate::base::member::ClusterId;
use crate::controller::etcd::Etcd;
use crate::etcd::Operation;
use crate::etcd::operation::{OpStage, OpState};

/// A running operation by which a new cluster succeeds the present cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Succession<'a> {
    pub(crate) operation: &'a Operation,
}

impl<'a> Succession<'a> {
    /// Returns an Etcd's latest succession. A later succession may begin while members still join
    /// after an earlier one.
    pub(crate) fn from_etcd(etcd: &'a Etcd) -> Option<Self> {
        let mut running =
            etcd.status.operations.iter().filter(|operation| operation.is(OpState::InProgress));
        let operation = running.rfind(|operation| operation.replicas.is_some())?;
        (!etcd.is_terminating).then_some(Self { operation })
    }

    /// Whether no pod is meant to exist.
    pub(crate) fn is_stopped(self) -> bool {
        self.operation.is_at(&[OpStage::Stop, OpStage::Switch])
    }

    /// Whether no cluster is meant to serve.
    pub(crate) fn is_between_clusters(self) -> bool {
        self.is_stopped() || self.operation.is_at(&[OpStage::Start])
    }

    /// Whether nothing else may disrupt the cluster.
    pub(crate) fn is_exclusive(self) -> bool {
        !self.operation.is_at(&[OpStage::Join])
    }

    /// Returns the new cluster while the record is being replaced.
    pub(crate) fn cluster_to_record(self) -> Option<ClusterId> {
        if !self.operation.is_at(&[OpStage::Switch]) {
            return None;
        }
        self.operation.cluster_id.as_ref()?.parse().ok()
    }

    /// Returns the number of pods, unless the spec decides the number. A hibernated Etcd wakes up
    /// for the operation.
    pub(crate) fn pods(self, etcd: &Etcd) -> Option<u32> {
        if self.is_stopped() {
            return Some(0);
        }
        if etcd.spec.replicas == 0 || self.is_between_clusters() {
            self.operation.replicas
        } else {
            None
        }
    }
}
