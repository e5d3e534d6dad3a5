//! The status of an Etcd that belongs to etcd-druid, or is being taken over or handed back.

use super::conditions::{check_stalled, dated_condition};
use super::phase::Phase;
use super::time;
use crate::controller::change::takeover::TakeoverState;
use crate::controller::observe::Observed;
use crate::controller::plan::{Mechanism, Plan};
use crate::etcd::{ConditionStatus, ConditionType, OwnedCondition, OwnedStatus};

/// Returns the phase in a state, unless the controller runs the cluster.
pub(crate) const fn takeover_phase(state: TakeoverState) -> Option<Phase> {
    match state {
        TakeoverState::ManagedByDruid | TakeoverState::DruidRuns | TakeoverState::ChecksFailed => {
            Some(Phase::Unmanaged)
        }
        TakeoverState::InProgress => Some(Phase::TakingOver),
        TakeoverState::HandingBack => Some(Phase::HandingBack),
        TakeoverState::Complete | TakeoverState::HandBackWaits => None,
    }
}

/// Returns the status of the condition `TakenOver` in a state.
pub(super) const fn condition_status(state: TakeoverState) -> ConditionStatus {
    if takeover_phase(state).is_none() { ConditionStatus::True } else { ConditionStatus::False }
}

pub(crate) fn takeover_status(
    observed: &Observed,
    plan: &Plan,
    state: TakeoverState,
) -> OwnedStatus {
    let etcd = &observed.inputs.etcd;
    let before = &etcd.status;
    let mut status = plan.status.clone();
    let phase = takeover_phase(state);
    let condition = |kind, status, message| {
        dated_condition(
            kind,
            status,
            state.to_string(),
            message,
            before.find(kind),
            &time(observed.inputs.now),
        )
    };

    if let Some(phase) = phase {
        status.phase = Some(phase.to_string());
    }

    if matches!(state, TakeoverState::InProgress | TakeoverState::HandingBack) {
        // Admission must not go by a version that etcd-druid doesn't update.
        status.cluster_version = None;
        // etcd-druid restores a cluster under its former id.
        status.data_origin = None;

        // Nothing updates the other conditions meanwhile.
        let message = "the cluster is being taken over or handed back: see the condition TakenOver";
        status.conditions =
            vec![condition(ConditionType::Ready, ConditionStatus::Unknown, message)];
        let stalled = check_stalled(observed, plan);
        if stalled.status != ConditionStatus::False {
            status.conditions.push(stalled);
        }
        if status.holds(ConditionType::Stalled) {
            status.observed_generation = Some(etcd.generation);
        }

        status.ready = Some(false);
        status.health = Some("Unknown".to_owned());
        status.last_errors = Vec::new();
    }

    // `observedGeneration` stays unset: etcd-druid would take it for its own, and stop halfway.
    if state == TakeoverState::DruidRuns {
        set_condition(&mut status, check_stalled(observed, plan));
    } else if TakeoverState::from_etcd(etcd) == Some(TakeoverState::DruidRuns) {
        status.conditions.retain(|condition| condition.kind != ConditionType::Stalled);
    }

    let message = plan.progress(Mechanism::Takeover).message().unwrap_or_default();
    let own = condition(ConditionType::TakenOver, condition_status(state), message);
    set_condition(&mut status, own);
    status
}

fn set_condition(status: &mut OwnedStatus, new: OwnedCondition) {
    match status.conditions.iter_mut().find(|condition| condition.kind == new.kind) {
        Some(present) => *present = new,
        None => status.conditions.push(new),
    }
}
