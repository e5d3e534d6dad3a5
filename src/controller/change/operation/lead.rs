//! `lead`: a member takes over leadership.

use serde::Deserialize;

use super::kind::{
    Next, OperationError, OperationKind, StageEntry, end_with, follow_task, ordinal, why_no_voter,
};
use crate::base::member::Task;
use crate::controller::etcd::Etcd;
use crate::controller::observe::Observed;
use crate::controller::plan::{Cost, Priority, Proposal, Write};
use crate::etcd::Operation;
use crate::etcd::operation::OpStage;

pub(super) const NAME: &str = "lead";

/// Time for an agent to find the request and carry it out, even if the agent's container restarts.
const TIMEOUT_SECONDS: u64 = 180;

#[derive(Debug, Deserialize)]
pub(super) struct Lead {
    member: String,
}

impl OperationKind for Lead {
    fn describe(&self) -> String {
        format!("{} takes over leadership", self.member)
    }

    fn admit(&self, etcd: &Etcd, pods: u32) -> Result<(), OperationError> {
        ordinal(etcd, pods, &self.member).map(drop)
    }

    fn next(&self, observed: &Observed, operation: &Operation, _: &[Operation]) -> Next {
        let request_id = operation.request_id();
        if let Some(result) = operation.results.first() {
            return end_with(result);
        }
        if let Some(next) = follow_task(observed, operation, OpStage::Lead, &request_id) {
            return next;
        }
        let Some(pod) = observed.inputs.pod_of(&self.member).filter(|pod| pod.is_voter()) else {
            return Next::Waits(why_no_voter(observed, &self.member));
        };

        let stage = StageEntry::new(
            OpStage::Lead,
            Some(self.member.clone()),
            format!("{} is asked to lead", pod.name),
        );
        let task = Write::task(pod, request_id, Task::Lead);
        Next::Propose(
            stage.within(TIMEOUT_SECONDS),
            Proposal::new(task, Cost::Voter, Priority::Operation),
        )
    }
}
