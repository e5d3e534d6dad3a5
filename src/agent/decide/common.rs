//! What the rows of the decision table share.

use super::facts::{Facts, Live};
use super::{Blocker, Step};
use crate::base::member::{MemberId, WaitReason};

pub(super) fn wait(why: WaitReason, message: impl Into<String>) -> Step {
    Step::Wait(Blocker::new(why, message))
}

/// Returns the WAL's member id and the running cluster, if the WAL belongs to that cluster, and
/// the Etcd to no other.
pub(super) fn own_cluster(facts: &Facts) -> Option<(MemberId, &Live)> {
    if facts.holds_another_cluster() {
        return None;
    }
    let live = facts.live()?;
    Some((facts.identity()?.id_in(live.cluster)?, live))
}

/// Returns text that names the pod's `PersistentVolumeClaim`, for messages.
pub(super) fn describe_pvc(facts: &Facts) -> String {
    format!("the PVC of pod {}", facts.pod())
}
