//! `compact`: the cluster drops the history of its keys.

use std::num::NonZeroU64;

use serde::Deserialize;

use super::kind::{Next, OperationKind, StageEntry, available_pods, end_with, follow_task};
use crate::base::member::{Role, Task};
use crate::controller::observe::{NOSPACE, Observed, Pod};
use crate::controller::plan::{Cost, Priority, Proposal, Write};
use crate::etcd::Operation;
use crate::etcd::operation::OpStage;

pub(super) const NAME: &str = "compact";

/// Longer than the timeout of the agent's request to etcd.
const TIMEOUT_SECONDS: u64 = 1020;

#[derive(Debug, Deserialize)]
pub(super) struct Compact {
    revision: Option<NonZeroU64>,
}

impl OperationKind for Compact {
    fn describe(&self) -> String {
        let revision = match self.revision {
            Some(revision) => format!("revision {revision}"),
            None => "the current revision".to_owned(),
        };
        format!(
            "the history before {revision} is dropped: clients can't read or watch from there any \
             more"
        )
    }

    fn next(&self, observed: &Observed, operation: &Operation, _: &[Operation]) -> Next {
        let request_id = operation.request_id();
        if let Some(result) = operation.results.first() {
            return end_with(result);
        }
        if let Some(next) = follow_task(observed, operation, OpStage::Compact, &request_id) {
            return next;
        }
        let leader_first = |pod: &&Pod| (pod.role() != Some(Role::Leader), pod.ordinal);
        let Some(pod) = available_pods(observed).min_by_key(leader_first) else {
            return Next::Waits("no member has a quorum".to_owned());
        };

        let message = format!("{} is asked to compact the history", pod.name);
        let stage = StageEntry::new(
            OpStage::Compact,
            Some(observed.inputs.etcd.member(pod.ordinal)),
            message,
        );
        let task = Write::task(pod, request_id, Task::Compact { revision: self.revision });
        let priority =
            if observed.inputs.has_alarm(NOSPACE) { Priority::Remedy } else { Priority::Operation };
        Next::Propose(stage.within(TIMEOUT_SECONDS), Proposal::new(task, Cost::Turn, priority))
    }
}
