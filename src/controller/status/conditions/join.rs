//! The conditions about a migration: the join, the comparison of the members' keys, and the removal
//! of the source.

use super::stored_messages::without_uncompared_members;
use super::{Assessment, assessment};
use crate::base::member::comparison::Verdict;
use crate::controller::observe::Observed;
use crate::controller::observe::stored_approvals::{OF_THE_OTHERS, UNCOMPARED};
use crate::controller::plan::Plan;
use crate::etcd::{ConditionStatus, ConditionType, Reason};

pub(super) fn bootstrapped(observed: &Observed, _: &Plan) -> Option<Assessment> {
    let join = observed.join()?;
    let reason =
        if join.is_complete() { Reason::BootstrapSucceeded } else { Reason::BootstrapInProgress };
    Some(assessment(reason, join.message(observed.target.pods)))
}

/// Shows the last comparison of the members' keys in a migration. A pod reports a comparison only
/// for a while. After that, the result is taken from the stored condition.
///
/// If dead source members leave without a comparison, the message names them first. The result for
/// the other members follows after [`OF_THE_OTHERS`].
pub(super) fn members_agree(observed: &Observed, _: &Plan) -> Option<Assessment> {
    let uncompared = explain_uncompared(observed);
    if let Some(difference) = observed.difference() {
        let reason = if observed.has_difference_in_hashes() {
            Reason::HashesDiffer
        } else {
            Reason::DataDiffers
        };
        let Some(uncompared) = uncompared else { return Some(assessment(reason, difference)) };

        let reported = observed.reported_difference();
        // Without a report, `difference` is the stored message. Don't name the members twice.
        let difference =
            reported.as_deref().unwrap_or_else(|| without_uncompared_members(&difference));
        return Some(assessment(reason, format!("{uncompared}{OF_THE_OTHERS}{difference}")));
    }

    let before = observed.inputs.etcd.status.find(ConditionType::MembersAgree);
    if let Some(message) = uncompared {
        let others = observed
            .latest_comparison()
            .map(|comparison| format!("{OF_THE_OTHERS}{}", comparison.message));
        return Some(assessment(Reason::LeftUncompared, message + &others.unwrap_or_default()));
    }

    // These source members need a comparison before they may leave, but are down.
    let down = observed.held_and_down_sources();
    if !down.is_empty() {
        return Some(assessment(
            Reason::NotCompared,
            format!("not compared, and down: {}", down.join(", ")),
        ));
    }

    let reason = |is_equal| if is_equal { Reason::HashesEqual } else { Reason::NotCompared };
    let is_requested = observed.compare_annotation().is_some();
    match observed.latest_comparison() {
        Some(comparison) if comparison.verdict == Verdict::Equal && is_requested => {
            Some(assessment(Reason::EqualOnRequest, &comparison.message))
        }
        Some(comparison) => {
            Some(assessment(reason(comparison.verdict == Verdict::Equal), &comparison.message))
        }
        None => before.map(|before| {
            assessment(reason(before.status == ConditionStatus::True), &before.message)
        }),
    }
}

/// Names the dead source members that leave or have left. No later comparison covers these members.
fn explain_uncompared(observed: &Observed) -> Option<String> {
    let sentences = observed.uncompared_sources().map(|name| format!("{name}{UNCOMPARED}"));
    sentences.reduce(|all, sentence| format!("{all}; {sentence}"))
}

pub(super) fn sources_left(observed: &Observed, _: &Plan) -> Option<Assessment> {
    let message = "the source's members were removed: the cluster belongs to this Etcd alone";
    observed.has_source_left().then(|| assessment(Reason::SourceMembersRemoved, message))
}
