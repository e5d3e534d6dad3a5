//! What the rows of the decision table share.

use super::facts::{Data, Facts, Live};
use super::{Blocked, Step};
use crate::base::member::{ClusterId, MemberId, WaitReason};

pub(super) fn wait(why: WaitReason, message: impl Into<String>) -> Step {
    Step::Wait(Blocked::new(why, message))
}

/// Returns the member id and the cluster id in the WAL, or `None` if there is no readable WAL.
pub(super) fn ids_in_log(facts: &Facts) -> Option<(MemberId, ClusterId)> {
    match facts.data {
        Data::Log { member, cluster } => Some((member, cluster)),
        Data::None | Data::Half | Data::Unreadable(_) => None,
    }
}

/// Returns the WAL's member id and the running cluster, if the WAL belongs to that cluster.
pub(super) fn own_cluster(facts: &Facts) -> Option<(MemberId, &Live)> {
    let (member, cluster) = ids_in_log(facts)?;
    facts.live().filter(|live| live.cluster == cluster).map(|live| (member, live))
}

/// Returns text that names the pod's `PersistentVolumeClaim`, for messages.
pub(super) fn describe_pvc(facts: &Facts) -> String {
    format!("the PVC of pod {}", facts.pod())
}
