//! A new cluster that succeeds the Etcd's present cluster. The operation's stage says how many pods
//! there must be. The stages come in this order:
//!
//! | stage | what happens |
//! |---|---|
//! | `Inspect`, `Prepare` | the present cluster still runs, and a member prepares the new data |
//! | `Stop` | all pods end |
//! | `Switch` | no pod exists, and the ConfigMap `<name>-cluster` gets the new cluster's id |
//! | `Start` | the pods return, and one member starts the new cluster |
//! | `Join` | the other members join it |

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
    /// after an earlier one. An Etcd that is being deleted has no succession.
    pub(crate) fn from_etcd(etcd: &'a Etcd) -> Option<Self> {
        // Only a succession has `replicas`: it records the new cluster's size in its first stage.
        let is_succession = |operation: &&Operation| operation.replicas.is_some();
        let mut running =
            etcd.status.operations.iter().filter(|operation| operation.is(OpState::InProgress));
        let operation = running.rfind(is_succession)?;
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

    /// Whether nothing else may disrupt the cluster. That holds until the new cluster has started.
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

    /// Returns the number of pods, or `None` if the spec decides the number. The recorded size
    /// counts while the new cluster starts, and for a hibernated Etcd, which wakes up for the
    /// operation.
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
