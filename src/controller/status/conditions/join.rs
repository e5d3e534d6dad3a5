//! The conditions about a migration: the join, the comparison of the members' keys, and the removal
//! of the source.

use std::collections::BTreeSet;

use super::compat::{OF_THE_OTHERS, UNCOMPARED, uncompared_members, without_uncompared_members};
use super::reason::Reason;
use super::{Finding, finding};
use crate::controller::observe::membership::has_only_own_members;
use crate::controller::observe::{Join, Observed};
use crate::controller::plan::Plan;
use crate::etcd::{MEMBERS_AGREE, SOURCES_LEFT};
use crate::member::comparison::Verdict;

/// `True` only on proof, and after the cluster is recorded. The condition stays `True` once the
/// record of the join exists.
pub(super) fn bootstrapped(observed: &Observed, _: &Plan) -> Option<Finding> {
    let done = || {
        finding(
            Reason::BootstrapSucceeded,
            "All members have successfully joined the existing cluster",
        )
    };
    if observed.is_joined() {
        return Some(done());
    }

    let progress = |message: String| finding(Reason::BootstrapInProgress, message);
    let wanted = observed.target.pods;
    Some(match (observed.join()?, observed.cluster()) {
        (Join::Complete(cluster), Some(recorded)) if recorded == cluster => done(),
        (Join::Complete(cluster), Some(recorded)) => progress(format!(
            "{wanted}/{wanted} joined cluster {cluster}, but {recorded} is recorded"
        )),
        (Join::Complete(_), None) => {
            progress(format!("{wanted}/{wanted} joined; the cluster is being recorded"))
        }
        (Join::Waits { joined, why }, _) => {
            progress(format!("{joined}/{wanted} joined; {}", why.join("; ")))
        }
    })
}

/// Keeps the last comparison of a migration, which a pod reports only for a while.
pub(super) fn members_agree(observed: &Observed, _: &Plan) -> Option<Finding> {
    let uncompared = explain_uncompared(observed);
    if let Some(difference) = observed.difference() {
        let reason = if observed.has_difference_in_hashes() {
            Reason::HashesDiffer
        } else {
            Reason::DataDiffers
        };
        let Some(uncompared) = uncompared else { return Some(finding(reason, difference)) };

        let reported = observed.reported_difference();
        // The stored message begins with the uncompared members already.
        let difference =
            reported.as_deref().unwrap_or_else(|| without_uncompared_members(&difference));
        return Some(finding(reason, format!("{uncompared}{OF_THE_OTHERS}{difference}")));
    }

    let before = observed.etcd.status.condition(MEMBERS_AGREE);
    if let Some(message) = uncompared {
        let others = observed
            .latest_comparison()
            .map(|comparison| format!("{OF_THE_OTHERS}{}", comparison.message));
        return Some(finding(Reason::LeftUncompared, message + &others.unwrap_or_default()));
    }

    let down = observed.held_and_down_sources();
    if !down.is_empty() {
        return Some(finding(
            Reason::NotCompared,
            format!("not compared, and down: {}", down.join(", ")),
        ));
    }

    let reason = |is_equal| if is_equal { Reason::HashesEqual } else { Reason::NotCompared };
    match observed.latest_comparison() {
        Some(comparison)
            if comparison.verdict == Verdict::Equal && observed.wished_comparison().is_some() =>
        {
            Some(finding(Reason::EqualOnRequest, &comparison.message))
        }
        Some(comparison) => {
            Some(finding(reason(comparison.verdict == Verdict::Equal), &comparison.message))
        }
        None => before.map(|before| finding(reason(before.status == "True"), &before.message)),
    }
}

/// Names the dead source members that leave or have left. No later comparison covers these members.
fn explain_uncompared(observed: &Observed) -> Option<String> {
    let mut names = observed.dead_sources();
    if let Some(before) = observed.etcd.status.condition(MEMBERS_AGREE)
        && !observed.has_all_sources()
    {
        names.extend(uncompared_members(&before.message));
    }

    let sentences: BTreeSet<String> =
        names.iter().map(|name| format!("{name}{UNCOMPARED}")).collect();
    sentences.into_iter().reduce(|all, sentence| format!("{all}; {sentence}"))
}

/// Stays `True`: a member that joins the cluster later doesn't belong to the source.
pub(super) fn sources_left(observed: &Observed, _: &Plan) -> Option<Finding> {
    let is_known = observed.etcd.status.is_true(SOURCES_LEFT);
    let have_left = is_known || (observed.is_joined() && has_only_own_members(observed));
    let message = "the source's members were removed: the cluster belongs to this Etcd alone";
    have_left.then(|| finding(Reason::SourceMembersRemoved, message))
}
