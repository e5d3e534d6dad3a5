//! The conditions about a migration: the join, the comparison of the members' keys, and the removal of the source.

use super::reason::Reason;
use super::{Finding, finding};
use crate::controller::observe::membership::has_only_own_members;
use crate::controller::observe::{Join, Observed};
use crate::controller::plan::Plan;
use crate::etcd::{MEMBERS_AGREE, SOURCES_LEFT};
use crate::member::comparison::Verdict;

/// `True` only on proof, and after the cluster is recorded. It stays so once the record of the join exists.
pub(super) fn bootstrapped(observed: &Observed, _: &Plan) -> Option<Finding> {
    let done =
        || finding(Reason::BootstrapSucceeded, "All members have successfully joined the existing cluster");
    if observed.is_joined() {
        return Some(done());
    }
    let progress = |message: String| finding(Reason::BootstrapInProgress, message);
    let wanted = observed.target.pods;
    Some(match (observed.join()?, observed.cluster()) {
        (Join::Complete(cluster), Some(recorded)) if recorded == cluster => done(),
        (Join::Complete(cluster), Some(recorded)) => {
            progress(format!("{wanted}/{wanted} joined cluster {cluster}, but {recorded} is recorded"))
        }
        (Join::Complete(_), None) => {
            progress(format!("{wanted}/{wanted} joined; the cluster is being recorded"))
        }
        (Join::Waits { joined, why }, _) => progress(format!("{joined}/{wanted} joined; {}", why.join("; "))),
    })
}

/// Keeps the last result of a migration, which a pod reports only for a while.
pub(super) fn members_agree(observed: &Observed, _: &Plan) -> Option<Finding> {
    if let Some(difference) = observed.difference() {
        return Some(finding(Reason::DataDiffers, difference));
    }
    let reason = |is_equal| if is_equal { Reason::HashesEqual } else { Reason::NotCompared };
    if let Some(comparison) = observed.latest_comparison() {
        return Some(finding(reason(comparison.verdict == Verdict::Equal), &comparison.message));
    }
    let before = observed.etcd.status.condition(MEMBERS_AGREE)?;
    Some(finding(reason(before.status == "True"), &before.message))
}

/// Stays `True`: a member that joins the cluster later doesn't belong to the source.
pub(super) fn sources_left(observed: &Observed, _: &Plan) -> Option<Finding> {
    let is_known = observed.etcd.status.is_true(SOURCES_LEFT);
    let have_left = is_known || (observed.is_joined() && has_only_own_members(observed));
    let message = "the source's members were removed: the cluster belongs to this Etcd alone";
    have_left.then(|| finding(Reason::SourceMembersRemoved, message))
}
