//! `restart`: replaces the pods one after the other, the leader's last.

use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;

use super::kind::{Next, OperationKind, StageEntry, why_no_voter};
use crate::controller::change::restart::{check_replaceable, next_pod, propose};
use crate::controller::observe::{Observed, Pod};
use crate::controller::plan::{Priority, Write};
use crate::etcd::operation::OpStage;
use crate::etcd::{Operation, OperationResult};

pub(super) const NAME: &str = "restart";

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Restart {
    /// The time in the annotation that requests the restart. A task has none, and restarts the pods
    /// that existed when the task was created.
    created_before: Option<String>,
}

impl OperationKind for Restart {
    fn describe(&self) -> String {
        "the members restart one after the other, the leader last".to_owned()
    }

    fn next(&self, observed: &Observed, operation: &Operation, _: &[Operation]) -> Next {
        let inputs = &observed.inputs;
        let cutoff = self.cutoff(operation);
        let is_old = |pod: &Pod| cutoff.is_some_and(|cutoff| was_created_before(pod, cutoff));
        let is_back =
            |member: &str| inputs.pod_of(member).is_some_and(|pod| !is_old(pod) && pod.is_ready);
        if let Some(member) = operation.member.clone().filter(|member| is_back(member)) {
            let stage = OpStage::Restart.to_string();
            let message = "has restarted".to_owned();
            return Next::Note(OperationResult {
                stage,
                member,
                message,
                ..OperationResult::default()
            });
        }

        let old: Vec<&Pod> =
            inputs.pods.iter().filter(|pod| is_old(pod) && !observed.is_to_leave(pod)).collect();
        if old.is_empty() {
            let mut wanted =
                (0..observed.target.members).map(|ordinal| inputs.etcd.member(ordinal));
            return match wanted.find(|member| !is_back(member)) {
                Some(member) => Next::Waits(why_no_voter(observed, &member)),
                None if observed.target.members == 0 => Next::Waits("no member runs".to_owned()),
                None => Next::Succeeded("all members have restarted".to_owned()),
            };
        }

        match check_replaceable(observed).and_then(|()| next_pod(observed, &old)) {
            Err(why) => why.into(),
            Ok(pod) => {
                let member = inputs.etcd.member(pod.ordinal);
                let stage = StageEntry::new(
                    OpStage::Restart,
                    Some(member),
                    format!("{} is being replaced", pod.name),
                );
                let restart = Write::restart(pod, "a restart was requested");
                Next::Propose(stage, propose(observed, pod, restart, Priority::Operation))
            }
        }
    }
}

fn was_created_before(pod: &Pod, time: Timestamp) -> bool {
    pod.created.is_some_and(|created| created < time)
}

impl Restart {
    /// Returns the cut-off: every pod that was created before this time has to restart.
    fn cutoff(&self, operation: &Operation) -> Option<Timestamp> {
        if let Some(time) = &self.created_before {
            return time.parse().ok();
        }
        // The API server gives creation times in whole seconds. One more second includes the pods
        // that were created in the same second as the task.
        let requested: Timestamp = operation.requested_at.parse().ok()?;
        requested.checked_add(SignedDuration::from_secs(1)).ok()
    }
}
