//! A new cluster that succeeds the Etcd's present one. Its operation's stage says how many pods there must be.

use crate::controller::etcd::Etcd;
use crate::etcd::Operation;
use crate::etcd::operation::State;

/// The members say how far their data goes.
pub(in crate::controller) const INSPECT: &str = "Inspect";
/// One member creates the data of the new cluster. The present one still runs.
pub(in crate::controller) const PREPARE: &str = "Prepare";
/// All pods end.
pub(in crate::controller) const STOP: &str = "Stop";
/// The record of the cluster is replaced.
pub(in crate::controller) const SWITCH: &str = "Switch";
/// The pods are created again. They set their data aside, and one of them starts the new cluster.
pub(in crate::controller) const START: &str = "Start";
/// The others join it.
pub(in crate::controller) const JOIN: &str = "Join";

/// The operation by which a new cluster succeeds the present one, once it has begun.
#[derive(Clone, Copy, Debug)]
pub(in crate::controller) struct Succession<'a> {
    pub(in crate::controller) operation: &'a Operation,
}

impl<'a> Succession<'a> {
    /// Returns that of an Etcd. A later one may begin while members still join after an earlier one.
    pub(in crate::controller) fn of(etcd: &'a Etcd) -> Option<Self> {
        let mut running = etcd.status.operations.iter().filter(|operation| operation.is(State::InProgress));
        let operation = running.rfind(|operation| operation.replicas.is_some())?;
        (!etcd.is_terminating).then_some(Self { operation })
    }

    pub(in crate::controller) fn is_at(self, stages: &[&str]) -> bool {
        self.operation.stage.as_deref().is_some_and(|stage| stages.contains(&stage))
    }

    /// Whether no cluster is meant to serve.
    pub(in crate::controller) fn is_between_clusters(self) -> bool {
        self.is_at(&[STOP, SWITCH, START])
    }

    /// Returns the number of pods, unless the spec decides it. A hibernated Etcd wakes up for the operation.
    pub(super) fn pods(self, etcd: &Etcd) -> Option<u32> {
        if self.is_at(&[STOP, SWITCH]) {
            return Some(0);
        }
        self.operation.replicas.filter(|_| etcd.spec.replicas == 0 || self.is_at(&[START]))
    }
}
