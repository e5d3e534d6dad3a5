//! `discard`: the members delete the data that they have set aside, of a former cluster or of a
//! replaced member.

use serde::Deserialize;

use super::kind::{
    Next, OperationError, OperationKind, StageEntry, end_with, follow_task, why_no_voter,
};
use crate::base::member::{ClusterId, Task, WaitReason};
use crate::controller::etcd::Etcd;
use crate::controller::observe::membership::has_quorum;
use crate::controller::observe::{Observed, Pod};
use crate::controller::plan::{Cost, Priority, Proposal, Write};
use crate::etcd::operation::OpStage;
use crate::etcd::{FormerCluster, Operation};

pub(super) const NAME: &str = "discard";

/// Tells an agent that no former cluster is meant, but the data of a replaced member. No cluster
/// has this id.
const NO_CLUSTER: ClusterId = ClusterId(0);

#[derive(Debug, Deserialize)]
pub(super) struct Discard {
    /// The former cluster. `None` for the data of replaced members.
    cluster: Option<ClusterId>,
}

/// Finds a former cluster whose data is kept.
pub(super) fn find_former_cluster(
    etcd: &Etcd,
    cluster: ClusterId,
) -> Result<&FormerCluster, OperationError> {
    let kept = || etcd.status.former_clusters.iter().filter(|former| !former.discarded);
    if let Some(former) = kept().find(|former| former.id == cluster.to_string()) {
        return Ok(former);
    }

    let ids: Vec<&str> = kept().map(|former| former.id.as_str()).collect();
    let names = if ids.is_empty() { "none".to_owned() } else { ids.join(", ") };
    let message =
        format!("{} keeps no data of a former cluster {cluster}; it keeps {names}", etcd.name);
    Err(OperationError::new("ERR_NO_DATA", message))
}

impl Discard {
    fn data(&self) -> String {
        match self.cluster {
            Some(cluster) => format!("the data of cluster {cluster}"),
            None => "the data that replaced members have set aside".to_owned(),
        }
    }
}

impl OperationKind for Discard {
    fn describe(&self) -> String {
        match self.cluster {
            Some(cluster) => {
                format!("the members delete their data of the former cluster {cluster}")
            }
            None => format!("the members delete {}", self.data()),
        }
    }

    fn admit(&self, etcd: &Etcd, _: u32) -> Result<(), OperationError> {
        if let Some(cluster) = self.cluster {
            find_former_cluster(etcd, cluster)?;
        }
        Ok(())
    }

    fn next(&self, observed: &Observed, operation: &Operation, _: &[Operation]) -> Next {
        let request_id = operation.request_id();
        if let Some(failure) = operation.results.iter().find(|result| result.failed) {
            return end_with(failure);
        }
        if let Some(next) = follow_task(observed, operation, OpStage::Discard, &request_id) {
            return next;
        }

        let members =
            (0..observed.target.members).map(|ordinal| observed.inputs.etcd.member(ordinal));
        let remaining = members.filter(|member| {
            operation.results_of(OpStage::Discard).all(|result| result.member != *member)
        });
        let able_pod =
            |member: &str| observed.inputs.pod_of(member).filter(|pod| can_discard(observed, pod));
        // Members that can discard now come first.
        let Some(member) = remaining.min_by_key(|member| able_pod(member).is_none()) else {
            return Next::Succeeded(format!("{} is deleted", self.data()));
        };
        let Some(pod) = able_pod(&member) else {
            return Next::Waits(why_no_voter(observed, &member));
        };

        let stage = StageEntry::new(
            OpStage::Discard,
            Some(member),
            format!("{} is asked to delete the data", pod.name),
        );

        let task = Write::task(
            pod,
            request_id,
            Task::Discard { cluster: self.cluster.unwrap_or(NO_CLUSTER) },
        );
        Next::Propose(stage, Proposal::new(task, Cost::Turn, Priority::Operation))
    }
}

/// Whether a member votes, or waits for the space that a discard frees while the other members
/// serve. Any other member may not have set its data aside yet.
fn can_discard(observed: &Observed, pod: &Pod) -> bool {
    if pod.proves_quorum() {
        return true;
    }
    let still_uses_former_data = pod
        .report()
        .and_then(|report| report.cluster)
        .is_some_and(|id| Some(id) != observed.cluster());
    pod.wait_reason() == Some(WaitReason::Space) && has_quorum(observed) && !still_uses_former_data
}
