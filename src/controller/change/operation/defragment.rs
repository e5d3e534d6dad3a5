//! `defragment`: each member rewrites its database, one after the other.
//!
//! The leader is last, and first transfers leadership, since a defragmenting leader can't renew
//! leases. A member first sends its clients to the others, by a restart with its client port
//! closed, unless it has less than 16 MiB of keys. A second restart opens the port again.

use serde::Deserialize;

use super::kind::{Next, OperationKind, StageEntry, end_with, follow_task, why_no_voter};
use crate::base::member::{Role, Task};
use crate::controller::observe::{NOSPACE, Observed};
use crate::controller::plan::{Cost, Priority, Proposal, Write};
use crate::etcd::Operation;
use crate::etcd::checks::Duration;
use crate::etcd::operation::OpStage;

pub(crate) const NAME: &str = "defragment";

/// Time limit for one member, if the spec has none.
const TIMEOUT_SECONDS: u64 = 900;
/// Extra time for an agent to find the request, send its clients to the other members, and report.
const MARGIN_SECONDS: u64 = 300;

#[derive(Debug, Deserialize)]
pub(super) struct Defragment {}

impl OperationKind for Defragment {
    fn describe(&self) -> String {
        "one member after the other rewrites its database, the leader last, and serves no clients \
         meanwhile"
            .to_owned()
    }

    fn next(&self, observed: &Observed, operation: &Operation, _: &[Operation]) -> Next {
        let etcd = &observed.inputs.etcd;
        let request_id = operation.request_id();
        if let Some(next) = follow_task(observed, operation, OpStage::Defragment, &request_id) {
            return next;
        }

        let is_full = observed.inputs.has_alarm(NOSPACE);
        let is_done = |member: &str| {
            operation.results_of(OpStage::Defragment).any(|result| result.member == member)
        };
        let members = (0..observed.target.pods).map(|ordinal| etcd.member(ordinal));
        let remaining: Vec<String> = members
            .filter(|member| !is_done(member) && !has_no_database(observed, member))
            .collect();
        let Some(first) = remaining.first() else { return conclude(observed, operation) };

        let voters = remaining
            .iter()
            .filter_map(|member| observed.inputs.pod_of(member))
            .filter(|pod| pod.is_voter());
        // The leader comes last: no lease is renewed while the leader defragments.
        let Some(pod) = voters.min_by_key(|pod| (pod.role() == Some(Role::Leader), pod.ordinal))
        else {
            return Next::Waits(why_no_voter(observed, first));
        };

        let seconds =
            Duration::limit(&etcd.spec.etcd.etcd_defrag_timeout).unwrap_or(TIMEOUT_SECONDS).max(1);
        let message = format!("{} is asked to defragment its database", pod.name);
        let stage = StageEntry::new(OpStage::Defragment, Some(etcd.member(pod.ordinal)), message);
        let task = Write::task(pod, request_id, Task::Defragment { seconds });
        let priority = if is_full { Priority::Remedy } else { Priority::Operation };
        let proposal = Proposal::new(task, Cost::Voter, priority);
        Next::Propose(stage.within(seconds.saturating_add(MARGIN_SECONDS)), proposal)
    }
}

/// Whether a member is skipped: it can't join while the database is full, or it has left in a
/// scale-in.
fn has_no_database(observed: &Observed, member: &str) -> bool {
    let Some(pod) = observed.inputs.pod_of(member) else { return false };
    let cannot_join = observed.inputs.has_alarm(NOSPACE) && pod.awaits_alarm();
    let has_left = observed.is_to_leave(pod) && !pod.is_voter();
    cannot_join || has_left
}

/// Ends the operation, once the last member serves clients again or isn't expected to.
fn conclude(observed: &Observed, operation: &Operation) -> Next {
    if let Some(failure) = operation.results.iter().find(|result| result.failed) {
        return end_with(failure);
    }
    if observed.target.pods == 0 || operation.results.is_empty() {
        return Next::Waits("no member runs".to_owned());
    }

    let last = operation.results.last().and_then(|result| observed.inputs.pod_of(&result.member));
    let returning = last.filter(|pod| {
        pod.is_running
            && !pod.is_ready
            && !observed.inputs.is_stranded(pod)
            && !observed.is_to_leave(pod)
    });
    let Some(pod) = returning else {
        return Next::Succeeded("the defragmentation is complete".to_owned());
    };
    Next::Waits(pod.waits_for().unwrap_or_else(|| format!("{} returns to its clients", pod.name)))
}
