//! `discard`: the members delete what they have set aside of a former cluster.

use serde::Deserialize;

use super::kind::{Fault, Kind, Next, Stage, end_with, follow, why_no_voter};
use crate::controller::etcd::Etcd;
use crate::controller::observe::Observed;
use crate::controller::plan::proposal::{Cost, Disruption, Priority, Proposal};
use crate::etcd::{FormerCluster, Operation};
use crate::member::{Action, ClusterId};

pub(super) const NAME: &str = "discard";
const STAGE: &str = "Discard";

#[derive(Debug, Deserialize)]
pub(super) struct Discard {
    cluster: ClusterId,
}

/// Finds a former cluster whose data is kept.
pub(super) fn former(etcd: &Etcd, cluster: ClusterId) -> Result<&FormerCluster, Fault> {
    let kept = || etcd.status.former_clusters.iter().filter(|former| !former.discarded);
    kept().find(|former| former.id == cluster.to_string()).ok_or_else(|| {
        let ids: Vec<&str> = kept().map(|former| former.id.as_str()).collect();
        let kept = if ids.is_empty() { "none".to_owned() } else { ids.join(", ") };
        Fault::new(
            "ERR_NO_DATA",
            format!("{} keeps no data of a former cluster {cluster}; it keeps {kept}", etcd.name),
        )
    })
}

impl Kind for Discard {
    fn describe(&self) -> String {
        format!("the members delete their data of the former cluster {}", self.cluster)
    }

    fn admit(&self, etcd: &Etcd) -> Result<(), Fault> {
        former(etcd, self.cluster).map(drop)
    }

    fn next<'a>(&self, observed: &Observed<'a>, operation: &Operation, _: &[Operation]) -> Next<'a> {
        let occasion = operation.occasion();
        let failure = operation.results.iter().find(|result| result.failed).map(end_with);
        if let Some(next) = failure.or_else(|| follow(observed, operation, STAGE, &occasion)) {
            return next;
        }
        let mut members = (0..observed.wanted).map(|ordinal| observed.etcd.member(ordinal));
        let Some(member) =
            members.find(|member| operation.results_of(STAGE).all(|result| result.member != *member))
        else {
            return Next::Succeeded(format!("the data of cluster {} is deleted", self.cluster));
        };
        // One that doesn't vote may not have set its data aside yet.
        let Some(pod) = observed.pod_of(&member).filter(|pod| pod.proves_quorum()) else {
            return Next::Waits(why_no_voter(observed, &member));
        };
        let stage = Stage::new(STAGE, Some(member), format!("{} is asked to delete the data", pod.name));
        let task = Disruption::Task(pod, occasion, Action::Discard { cluster: self.cluster });
        Next::Propose(stage, Proposal::new(task, Cost::Turn, Priority::Operation))
    }
}
