//! The conditions about changes, which follow from the mechanisms' progress.
#![allow(clippy::unnecessary_wraps, reason = "the checks are rows of one table")]

use super::{Assessment, assessment, stopped};
use crate::controller::observe::Observed;
use crate::controller::observe::membership::new_members;
use crate::controller::plan::{DeletionStage, Mechanism, Plan, Progress, check_other_votes};
use crate::controller::status::Phase;
use crate::controller::status::phase::{departure, updates};
use crate::controller::status::stall::{StalledCondition, find_unrelated_stall};
use crate::etcd::{ConditionStatus, Reason};

pub(super) fn all_members_updated(observed: &Observed, plan: &Plan) -> Option<Assessment> {
    if observed.inputs.stateful_set().is_none() {
        let message = format!("there is no StatefulSet {}", observed.inputs.etcd.name);
        return Some(assessment(Reason::StatefulSetNotFound, message));
    }
    if observed.inputs.etcd.is_terminating {
        return Some(assessment(Reason::NotAllMembersUpdated, "it is being deleted"));
    }

    // Show the first stalled update, or else the first update.
    let shown_update =
        updates(plan).map(|(_, progress)| progress).min_by_key(|progress| !progress.is_stalled());
    Some(match (shown_update, plan.progress(Mechanism::Upgrade)) {
        (Some(Progress::Stalled(why)), _) => {
            assessment(Reason::NotAllMembersUpdated, format!("waits: {why}"))
        }
        (Some(Progress::Waits(why)), _) => {
            assessment(Reason::NotAllMembersUpdated, format!("waits: {why}"))
        }
        (Some(Progress::Working(what)), _) => assessment(Reason::NotAllMembersUpdated, what),
        (_, Progress::Waits(why)) => assessment(Reason::UpgradePending, why),
        _ => assessment(Reason::AllMembersUpdated, "every pod is as the spec wants it"),
    })
}

/// Says whether a change is under way, for tools such as `kubectl wait`, Flux and Argo CD. They
/// can't wait for `Ready`, which stays `True` during a change. A stall makes the condition
/// `Unknown`, since Flux doesn't read `Stalled` while `Reconciling` is `True`.
pub(super) fn reconciling(observed: &Observed, plan: &Plan) -> Option<Assessment> {
    let phase = Phase::now(observed, plan, observed.inputs.is_joined());
    // A volume that does grow makes the phase `Updating`.
    let has_stalled_growth = phase == Phase::Running && plan.is_unfinished(Mechanism::Growth);
    if stalled(observed, plan).reason.status() == ConditionStatus::True || has_stalled_growth {
        return Some(assessment(Reason::Stalled, "see the condition Stalled"));
    }

    Some(match phase {
        // A member has failed outside of any change, and has yet to start again.
        Phase::Running if plan.is_unfinished(Mechanism::MemberStart) => {
            assessment(Reason::NothingInProgress, "no change is under way")
        }
        Phase::Running | Phase::Hibernated => {
            assessment(Reason::NothingInProgress, "the spec is carried out")
        }
        phase => assessment(Reason::InProgress, format!("the phase is {phase}")),
    })
}

pub(super) fn stalled(observed: &Observed, plan: &Plan) -> Assessment {
    let Some(StalledCondition { reason, stall }) = StalledCondition::find(observed, plan) else {
        return assessment(Reason::NotStalled, "nothing blocks the controller");
    };
    match find_unrelated_stall(&observed.inputs, plan) {
        Some(other) if reason == Reason::MembersDisagree => {
            assessment(reason, format!("{stall}. Also, {other}"))
        }
        _ => assessment(reason, stall),
    }
}

/// Says whether members are joining or leaving. The type and the reasons are etcd-druid's. The
/// condition is written even without a scale operation: admission takes its presence to mean that
/// the controller can remove members, and so allows a lower `spec.replicas`.
pub(super) fn scale_operation_complete(observed: &Observed, plan: &Plan) -> Option<Assessment> {
    if observed.inputs.etcd.is_terminating {
        return None;
    }
    if observed.target.pods == 0 {
        return Some(stopped(&observed.inputs));
    }

    let wanted = observed.target.members;
    let present = observed.target.pods;
    if let Some(next) = plan.progress(Mechanism::Hibernation).message() {
        let others_need_votes = plan.progress(Mechanism::Hibernation).is_stalled()
            && check_other_votes(observed).is_err();
        return Some(assessment(
            if others_need_votes { Reason::VotesNeeded } else { Reason::Hibernating },
            next,
        ));
    }

    let new: Vec<String> = new_members(observed).collect();
    // Until a cluster is recorded, all members are new.
    let is_scaling_out = observed.cluster_record.is_some() && !new.is_empty();
    Some(match departure(observed, plan) {
        Some(next) if wanted < present => {
            assessment(Reason::ScalingIn, format!("{present} members become {wanted}: {next}"))
        }
        Some(next) => assessment(
            Reason::BootstrapMembersRemoval,
            format!("members of the source cluster leave: {next}"),
        ),
        None if observed.inputs.is_joining() || is_scaling_out => {
            let joining = if new.is_empty() {
                "the join is being completed".to_owned()
            } else {
                format!("{} will join the cluster", new.join(", "))
            };
            assessment(Reason::ScalingOut, joining)
        }
        None => assessment(Reason::NoScaleOperation, "no member joins or leaves"),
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
    Some(assessment(reason, plan.progress(Mechanism::Deletion).message()?))
}
