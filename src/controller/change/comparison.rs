//! Asks an agent to compare the members' keys before source members leave, and says what the source
//! members wait for.
//!
//! A source member that the spec no longer lists is *held*: it stays in the cluster until its data
//! is known to be on the other members, or a person allows its removal.

use crate::base::member::Task;
use crate::base::member::comparison::{Comparison, SEE_PAGE, Verdict};
use crate::controller::observe::{Observed, Pod};
use crate::controller::plan::{Cost, Draft, Mechanism, Priority, Progress, Proposal, Write};
use crate::controller::way_out::{Cause, Stall, WayOut};
use crate::etcd::annotations::{ALLOW_PAUSE, ALLOW_SOURCE_REMOVAL};

pub(super) fn next(observed: &Observed, draft: &mut Draft) -> Progress {
    let Some(request_id) = observed.comparison_id() else { return Progress::Done };
    let held = observed.held_sources();
    let difference = observed.difference();

    // While a member is being stopped or removed, the gate may refuse a comparison. That mechanism
    // then explains the wait.
    let is_removal_under_way = draft.plan.is_unfinished(Mechanism::SourceStop)
        || draft.plan.is_unfinished(Mechanism::Departure);
    let is_requested_by_person =
        observed.compare_annotation().is_some() && observed.latest_comparison().is_none();
    let is_needed = !held.is_empty() || difference.is_some() || is_requested_by_person;
    if observed.target.pods == 0 || !is_needed {
        return Progress::Done;
    }

    let down = observed.held_and_down_sources();
    if !down.is_empty() {
        return await_down(observed, &down, difference.is_some());
    }
    let Some(pod) = observed.comparing_pod().or_else(|| choose_pod(observed)) else {
        return Progress::Waits("no member can compare the keys now".to_owned());
    };

    // `HashMembers` may use etcd's hash, even if that pauses each member.
    let allows_pause = observed.compare_annotation() == Some(ALLOW_PAUSE);
    let task = if allows_pause { Task::HashMembers } else { Task::CompareMembers };
    let request =
        Proposal::new(Write::task(pod, request_id, task), Cost::Turn, Priority::Operation);
    let preface = match held.first() {
        Some(next) => format!("the removal of {next} waits for a comparison of all voters: "),
        None => "the keys are compared again once all members are healthy: ".to_owned(),
    };

    // A comparison takes no voter away, but needs an answer from each voter. So ask the gate as if
    // it cost a voter, which demands that all are healthy.
    if let Err(why) = draft.plan.check(observed, &Proposal { cost: Cost::Voter, ..request.clone() })
    {
        return if is_removal_under_way { Progress::Done } else { why.with_preface(&preface) };
    }

    let percent = pod.stamp().keys.comparing.map_or_default(|percent| format!(" ({percent}%)"));
    let comparing = format!("{} compares the keys of all members{percent}", pod.name);
    if observed.comparing_pod().is_none() {
        return draft.propose(Mechanism::Comparison, request, comparing);
    }

    match observed.requested_comparison() {
        Some(Comparison { verdict: Verdict::NoHash, message, .. }) if !held.is_empty() => {
            draft.plan.stalling_verdict = Some(Verdict::NoHash);
            let steps = WayOut::repair(Cause::Manual("migrate.md#nothing-was-compared"));
            let allow = WayOut::allow_source_removal(observed, &held)
                .saying("Or check the data yourself, and let the source leave");
            Stall::new(message, steps).or(allow).into()
        }
        _ if let Some(difference) = difference => {
            draft.plan.stalling_verdict = Some(Verdict::Different);
            Stall::from_difference(difference).into()
        }
        // The last comparison has approved no removal, and the agent repeats it.
        Some(Comparison { message, .. }) => Progress::Waits(format!(
            "{comparing} again: {message}. {SEE_PAGE}, also for {ALLOW_SOURCE_REMOVAL}"
        )),
        None if observed.upgrade.is_some() => {
            Progress::Waits(format!("{comparing} after its upgrade"))
        }
        None => Progress::Working(comparing),
    }
}

/// Says what the held source members that are `down` wait for.
fn await_down(observed: &Observed, down: &[&str], has_difference: bool) -> Progress {
    let names = down.join(", ");
    let allow = WayOut::allow_source_removal(observed, down);
    if has_difference {
        let cause =
            format!("the members differ, and the right copy may be on {names}, which is down");
        let voters = down.iter().copied().map(str::to_owned).collect();
        let start = WayOut::repair(Cause::Voters(voters)).saying("Start it");
        return Stall::new(cause, start).or(allow.saying("If you don't need its data")).into();
    }

    Progress::Waits(format!(
        "{names} can't be compared, and leaves once it has been down for five minutes. {}",
        allow.saying("To remove it now")
    ))
}

/// Chooses a serving pod without a task, if possible an up-to-date pod. Among those it takes the
/// highest ordinal, since the first pod gets most other requests.
fn choose_pod(observed: &Observed) -> Option<&Pod> {
    let is_free = |pod: &&Pod| {
        pod.proves_quorum() && pod.task_requested.is_none() && !observed.is_to_leave(pod)
    };
    observed
        .inputs
        .pods
        .iter()
        .filter(is_free)
        .max_by_key(|pod| (observed.inputs.is_current(pod), pod.ordinal))
}
