//! `lead`: a member takes over leadership.

use serde::Deserialize;

use super::kind::{Fault, Kind, Next, Stage, end_with, follow, ordinal, why_no_voter};
use crate::controller::etcd::Etcd;
use crate::controller::observe::Observed;
use crate::controller::plan::proposal::{Cost, Disruption, Priority, Proposal};
use crate::etcd::Operation;
use crate::member::{Action, Task};

pub(super) const NAME: &str = "lead";
const STAGE: &str = "Lead";

/// Seconds in which an agent finds the request and carries it out, also if its container restarts.
const TIME: u64 = 180;

#[derive(Debug, Deserialize)]
pub(super) struct Lead {
    member: String,
}

impl Kind for Lead {
    fn describe(&self) -> String {
        format!("{} takes over leadership", self.member)
    }

    fn admit(&self, etcd: &Etcd) -> Result<(), Fault> {
        ordinal(etcd, &self.member).map(drop)
    }

    fn next<'a>(&self, observed: &Observed<'a>, operation: &Operation, _: &[Operation]) -> Next<'a> {
        let occasion = operation.occasion();
        if let Some(next) = operation.results.first().map(end_with) {
            return next;
        }
        if let Some(next) = follow(observed, operation, STAGE, &occasion) {
            return next;
        }
        let Some(pod) = observed.pod_of(&self.member).filter(|pod| pod.is_voter()) else {
            return Next::Waits(why_no_voter(observed, &self.member));
        };
        let stage = Stage::new(STAGE, Some(self.member.clone()), format!("{} is asked to lead", pod.name));
        let task = Disruption::Task(pod, occasion, Action::Task(Task::Lead));
        Next::Propose(stage.within(TIME), Proposal::new(task, Cost::Voter, Priority::Operation))
    }
}
