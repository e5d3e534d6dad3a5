//! Asks an agent to compare the members' keys before source members leave, and says what these wait for.

use crate::controller::observe::{Observed, Pod};
use crate::controller::plan::{Cost, Draft, Mechanism, Priority, Progress, Proposal, Write};
use crate::etcd::annotations::ALLOW_SOURCE_REMOVAL;
use crate::member::Action;
use crate::member::comparison::{Comparison, SEE_PAGE, Verdict};

pub(super) fn next(observed: &Observed, draft: &mut Draft) -> Progress {
    let Some(occasion) = observed.comparison_occasion() else { return Progress::Done };
    let held = observed.held_sources();
    let difference = observed.difference();
    // Dead members leave first, and can't be compared.
    let is_leaving = draft.is_open(Mechanism::SourceStop) || draft.is_open(Mechanism::Departure);
    let is_needed = !held.is_empty() || difference.is_some();
    if observed.target.pods == 0 || !is_needed {
        return Progress::Done;
    }
    let Some(pod) = observed.comparing_pod().or_else(|| choose_pod(observed)) else {
        return Progress::Waits("no member can compare the keys now".to_owned());
    };
    let request =
        Proposal::new(Write::task(pod, occasion, Action::CompareMembers), Cost::Turn, Priority::Operation);
    let preface = match held.first() {
        Some(next) => format!("{next} is removed once all others are healthy: "),
        None => "the keys are compared again once all members are healthy: ".to_owned(),
    };
    // It takes no voter away, but needs an answer from each.
    if let Err(why) = draft.check(observed, &Proposal { cost: Cost::Voter, ..request.clone() }) {
        return if is_leaving { Progress::Done } else { why.after(&preface) };
    }
    let comparing = format!("{} compares the keys of all members", pod.name);
    if observed.comparing_pod().is_none() {
        return draft.propose(Mechanism::Comparison, request, comparing);
    }
    match observed.requested_comparison() {
        Some(Comparison { verdict: Verdict::NoHash, message, .. }) if !held.is_empty() => {
            Progress::Stalled(format!(
                "{message}. Check the data yourself, and let the source leave: kubectl annotate etcd {} -n {} --overwrite \
             {ALLOW_SOURCE_REMOVAL}={}",
                observed.etcd.name,
                observed.etcd.namespace,
                held.join(",")
            ))
        }
        _ if let Some(difference) = difference => Progress::Stalled(difference),
        Some(Comparison { message, .. }) => {
            Progress::Waits(format!("{comparing} again: {message}. {SEE_PAGE}"))
        }
        None if observed.upgrade.is_some() => Progress::Waits(format!("{comparing} after its upgrade")),
        None => Progress::Working(comparing),
    }
}

/// Chooses the last free pod, since the first one gets most other requests.
fn choose_pod(observed: &Observed) -> Option<&Pod> {
    let is_free =
        |pod: &&Pod| pod.proves_quorum() && pod.task_requested.is_none() && !observed.is_to_leave(pod);
    observed.pods.iter().filter(is_free).max_by_key(|pod| (observed.is_current(pod), pod.ordinal))
}
