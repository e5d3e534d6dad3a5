//! The status of an Etcd that belongs to etcd-druid, or is being taken over or handed back.

use super::conditions::{check_stalled, dated_condition};
use super::phase::Phase;
use super::time;
use crate::controller::change::takeover::TakeoverState;
use crate::controller::observe::Observed;
use crate::controller::plan::{Mechanism, Plan};
use crate::etcd::{ConditionStatus, ConditionType, OwnedCondition, OwnedStatus};

/// Returns the phase for a state of the takeover. Returns `None` if the controller runs the
/// cluster, so that the ordinary phases apply.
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

/// Returns the status of the condition `TakenOver` for a state of the takeover.
pub(super) const fn condition_status(state: TakeoverState) -> ConditionStatus {
    let controller_runs_cluster = takeover_phase(state).is_none();
    if controller_runs_cluster { ConditionStatus::True } else { ConditionStatus::False }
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
        // Admission checks images against this version, which would go stale under etcd-druid.
        status.cluster_version = None;
        // An origin is kept while the cluster id stays. etcd-druid restores a cluster under the
        // same id, so the origin could become wrong unnoticed.
        status.data_origin = None;

        // Drop the other conditions, since nothing updates them meanwhile.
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

    // Show `Stalled` while etcd-druid runs too, and remove it afterwards. Unlike above, don't set
    // `observedGeneration`: etcd-druid would think that it has applied the spec, and stop halfway.
    let stored_state = TakeoverState::from_etcd(etcd);
    if state == TakeoverState::DruidRuns {
        set_condition(&mut status, check_stalled(observed, plan));
    } else if stored_state == Some(TakeoverState::DruidRuns) {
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
