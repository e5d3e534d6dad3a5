//! The conditions about changes, which follow from the mechanisms' progress.
#![allow(clippy::unnecessary_wraps, reason = "the checks are rows of one table")]

use super::{Assessment, finding, stopped};
use crate::base::member::WaitReason;
use crate::base::member::comparison::Verdict;
use crate::controller::observe::deadline::PATIENCE;
use crate::controller::observe::membership::new_members;
use crate::controller::observe::{CORRUPT, Derived, NOSPACE, Observed, Pod};
use crate::controller::plan::{DeletionStage, Mechanism, Plan, Progress, check_other_votes};
use crate::controller::status::Phase;
use crate::controller::status::phase::{departure, updates};
use crate::controller::status::unnamed::UnnamedVoters;
use crate::etcd::{ConditionStatus, ConditionType, Reason};

pub(super) fn all_members_updated(observed: &Observed, plan: &Plan) -> Option<Assessment> {
    if observed.stateful_set().is_none() {
        let message = format!("there is no StatefulSet {}", observed.etcd.name);
        return Some(finding(Reason::StatefulSetNotFound, message));
    }
    if observed.etcd.is_terminating {
        return Some(finding(Reason::NotAllMembersUpdated, "it is being deleted"));
    }

    let first =
        updates(plan).map(|(_, progress)| progress).min_by_key(|progress| !progress.is_stalled());
    Some(match (first, plan.progress(Mechanism::Upgrade)) {
        (Some(Progress::Waits(why) | Progress::Stalled(why)), _) => {
            finding(Reason::NotAllMembersUpdated, format!("waits: {why}"))
        }
        (Some(Progress::Working(what)), _) => finding(Reason::NotAllMembersUpdated, what),
        (_, Progress::Waits(why)) => finding(Reason::UpgradePending, why),
        _ => finding(Reason::AllMembersUpdated, "every pod is as the spec wants it"),
    })
}

/// For tools that wait until a change is carried out, such as `kubectl wait`, Flux and Argo CD:
/// `Ready` stays `True` meanwhile. Flux doesn't read `Stalled` while `Reconciling` is `True`.
pub(super) fn reconciling(observed: &Observed, plan: &Plan) -> Option<Assessment> {
    let phase = Phase::now(observed, plan, observed.is_joined());
    let has_stalled_growth = phase == Phase::Running && plan.is_open(Mechanism::Growth);
    if stalled(observed, plan).reason.status() == ConditionStatus::True || has_stalled_growth {
        return Some(finding(Reason::Stalled, "see the condition Stalled"));
    }

    Some(match phase {
        Phase::Running if plan.is_open(Mechanism::Return) => {
            finding(Reason::NothingInProgress, "no change is under way")
        }
        Phase::Running | Phase::Hibernated => {
            finding(Reason::NothingInProgress, "the spec is carried out")
        }
        phase => finding(Reason::InProgress, format!("the phase is {phase}")),
    })
}

pub(super) fn stalled(observed: &Derived, plan: &Plan) -> Assessment {
    if let Some(difference) = observed.difference()
        && !observed.etcd.is_terminating
        && observed.target.pods > 0
    {
        let also = find_unrelated_stall(observed, plan)
            .map(|why| format!(". Also, {why}"))
            .unwrap_or_default();
        return finding(Reason::MembersDisagree, difference + &also);
    }

    let keeps_failing = plan.waits.keeps_failing();
    let obstacle = observed
        .explain_partition()
        .or_else(|| UnnamedVoters::explain_stall(observed, departure(observed, plan).is_some()));
    if let Some(why) = stall_messages(plan).next().or(obstacle.as_deref()) {
        let is_lasting =
            has_outlasted_patience(observed) || keeps_failing || plan.overdue.is_some();
        return finding(if is_lasting { Reason::NoProgress } else { Reason::Hindered }, why);
    }
    if keeps_failing && let Some(attempt) = plan.progress(Mechanism::Return).message() {
        return finding(
            Reason::NoProgress,
            format!("{attempt}, and its last attempts have failed"),
        );
    }

    let has_remedy = plan.is_open(Mechanism::Operation) || updates(plan).next().is_some();
    if !has_remedy && (observed.has_alarm(NOSPACE) || observed.has_alarm(CORRUPT)) {
        return finding(Reason::NotWritable, "etcd rejects writes: see the condition Writable");
    }

    match &plan.overdue {
        Some(why) => finding(Reason::DeadlineExceeded, why),
        None => finding(Reason::NotStalled, "nothing blocks the controller"),
    }
}

/// Returns the message of the first stall that doesn't merely repeat the result of a comparison.
fn find_unrelated_stall<'p>(observed: &Derived, plan: &'p Plan) -> Option<&'p str> {
    let waits: Vec<&str> = observed.pods.iter().filter_map(wait_for_difference).collect();

    for (mechanism, progress) in plan.open() {
        let Progress::Stalled(why) = progress else { continue };
        let is_verdict = mechanism == Mechanism::Comparison && plan.stalling_verdict.is_some();
        let is_quoted = waits.iter().any(|wait| why.contains(wait));
        if !is_verdict && !is_quoted {
            return Some(why);
        }
    }
    None
}

/// Returns the message of a learner that waits because its comparison has found a difference.
fn wait_for_difference(pod: &Pod) -> Option<&str> {
    let verdict = pod.stamp().keys.comparison.as_ref()?.verdict;
    let waiting = pod.report()?.waiting.as_ref()?;
    let is_for_difference =
        verdict == Verdict::Different && waiting.why == WaitReason::SourceMismatch;
    is_for_difference.then_some(&waiting.message)
}

fn stall_messages(plan: &Plan) -> impl Iterator<Item = &str> {
    let stalls = plan.open().filter(|(_, progress)| progress.is_stalled());
    stalls.filter_map(|(_, progress)| progress.message())
}

/// Whether the condition `Stalled` has shown an obstacle for [`PATIENCE`].
fn has_outlasted_patience(observed: &Derived) -> bool {
    let etcd = &observed.etcd;
    let Some(before) = etcd.status.find(ConditionType::Stalled) else { return false };

    // The patience begins again with a corrected spec.
    let is_corrected =
        etcd.status.observed_generation != Some(etcd.generation) && observed.inventory.is_none();
    match before.status.parse() {
        Ok(ConditionStatus::Unknown) => observed.is_older(&before.last_transition_time, PATIENCE),
        Ok(ConditionStatus::True) => !is_corrected,
        _ => false,
    }
}

/// The type and the reasons are etcd-druid's, for programs that wait for this condition. The
/// condition exists before any member leaves, since it tells admission that a controller removes
/// members.
pub(super) fn scale_operation_complete(observed: &Observed, plan: &Plan) -> Option<Assessment> {
    if observed.etcd.is_terminating {
        return None;
    }
    if observed.target.pods == 0 {
        return Some(stopped(observed));
    }

    let wanted = observed.target.members;
    let present = observed.target.pods;
    if let Some(next) = plan.progress(Mechanism::Hibernation).message() {
        let is_needed = plan.progress(Mechanism::Hibernation).is_stalled()
            && check_other_votes(observed).is_err();
        return Some(finding(
            if is_needed { Reason::VotesNeeded } else { Reason::Hibernating },
            next,
        ));
    }

    let new: Vec<String> = new_members(observed).collect();
    let is_growing = observed.record.is_some() && !new.is_empty();
    Some(match departure(observed, plan) {
        Some(next) if wanted < present => {
            finding(Reason::ScalingIn, format!("{present} members become {wanted}: {next}"))
        }
        Some(next) => finding(
            Reason::BootstrapMembersRemoval,
            format!("members of the source cluster leave: {next}"),
        ),
        None if observed.is_joining() || is_growing => {
            let joining = if new.is_empty() {
                "the join is being completed".to_owned()
            } else {
                format!("{} will join the cluster", new.join(", "))
            };
            finding(Reason::ScalingOut, joining)
        }
        None => finding(Reason::NoScaleOperation, "no member joins or leaves"),
    })
}

/// How far the members of an Etcd that is being deleted are with leaving.
pub(super) fn left(_: &Observed, plan: &Plan) -> Option<Assessment> {
    let reason = match plan.deletion? {
        DeletionStage::MembersLeave => Reason::LeaveInProgress,
        DeletionStage::VotesNeeded => Reason::VotesNeeded,
        DeletionStage::GivingUp => Reason::GivingUp,
        DeletionStage::ObjectsGo => Reason::ObjectsBeingDeleted,
        DeletionStage::NothingIsLeft => Reason::AllObjectsDeleted,
    };
    Some(finding(reason, plan.progress(Mechanism::Deletion).message()?))
}
