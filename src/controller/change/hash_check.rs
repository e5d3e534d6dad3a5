//! Decides when a member restarts to get etcd's corruption check. The check is off in a shared
//! cluster, and etcd reads the setting only when it starts.

use crate::controller::observe::membership::{cluster_members, has_only_own_members};
use crate::controller::observe::{Observed, Pod};
use crate::controller::safeguard::Safeguard;

/// With fewer voters, a restart interrupts the cluster, and no member can be outvoted.
const VOTERS_MIN: usize = 3;

/// Whether a restart would switch a member's corruption check on, and keep the quorum.
pub(super) fn awaits_hash_check(observed: &Observed, pod: &Pod) -> bool {
    let voters =
        cluster_members(observed).unwrap_or_default().iter().filter(|member| !member.learner);
    // Until the join is over, the next agent may take the cluster for a shared one again.
    let is_alone = has_only_own_members(observed) && !observed.inputs.is_joining();

    pod.report().is_some_and(|report| report.stamp.keys.lacks_hash_check)
        && is_alone
        && voters.count() >= VOTERS_MIN
        && Safeguard::EnableHashCheck.is_on()
}
