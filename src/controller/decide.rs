//! The decision about an Etcd, as one function: inputs in; status, writes and events out. Only new
//! keys are random.

use std::time::Duration;

use jiff::SignedDuration;
use serde_json::Value;

use super::change;
use super::change::adoption::adoptions;
use super::change::operation::time_to_next_request;
use super::change::record::record_status;
use super::change::secrets::time_to_renewal;
use super::change::takeover;
use super::change::takeover::{AwaitedMark, TakeoverState};
use super::change::verification::is_verifying;
use super::etcd::Etcd;
use super::kind::Kind;
use super::observe::deadline::Waits;
use super::observe::trial::trial_pod;
use super::observe::{Inputs, Observed};
use super::plan::{Mechanism, Plan, Progress, Risk, Write};
use super::status::stall::find_obstacle;
use super::status::{
    EtcdEvent, events, status, takeover_phase, takeover_status, time_to_late_backup,
};
use crate::base::member::stamp::REPORT_RENEW_INTERVAL;
use crate::etcd::{ConditionType, Operation, OwnedCondition, OwnedStatus};

/// How soon an Etcd is reconciled again during a takeover. Objects of etcd-druid aren't watched.
const REQUEUE_AT_WORK: Duration = Duration::from_secs(1);
/// The delay after a write, or for a change that no watch brings.
const REQUEUE_SOON: Duration = Duration::from_secs(5);
/// The delay while an Etcd waits, perhaps for a deadline or for members of another Etcd.
const REQUEUE_WAITING: Duration = Duration::from_secs(15);
/// The delay while an Etcd waits for its upgrade. Thousands of Etcds may wait.
const REQUEUE_TURN: Duration = Duration::from_mins(1);
/// The delay while an Etcd belongs to etcd-druid, or its volumes can't grow.
const REQUEUE_LEFT_ALONE: Duration = Duration::from_mins(2);
/// The delay while a new Etcd only waits for its pods, which are watched. Thousands of Etcds may
/// wait for long.
const REQUEUE_STARTING: Duration = Duration::from_mins(5);
/// The delay if nothing is to be done.
const REQUEUE_IDLE: Duration = Duration::from_mins(10);
/// Is added to the time until a deadline, so that the next reconciliation finds it passed.
const DEADLINE_MARGIN: Duration = Duration::from_secs(1);

/// What the controller does about an Etcd.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Reconciled {
    /// The Etcd from which the decision was made.
    pub(super) etcd: Etcd,
    /// The status is written first, since it records stages and attempts to bootstrap.
    pub(crate) status: OwnedStatus,
    /// Copies the status into the status record, an annotation from which a lost status is
    /// restored. It is sent before the other writes.
    pub(super) record: Option<Write>,
    pub(super) writes: Vec<Write>,
    pub(super) events: Vec<EtcdEvent>,
    pub(crate) progress: Vec<(Mechanism, Progress)>,
    /// The highest risk of the status and the writes.
    pub(super) risk: Risk,
    /// The pod templates that the decision assumes to work, and that had no trial yet: the creation
    /// of a pod in a dry run. The decision isn't carried out before these templates are tried.
    pub(super) untried: Vec<Untried>,
    /// The delay until the next reconciliation, unless a watch brings a change before.
    pub(super) again: Duration,
    /// For how long reports that are merely renewed trigger no reconciliation. `None` unless the
    /// Etcd is settled: nothing is left to do, or to poll for.
    pub(super) rest: Option<Duration>,
    pub(super) waits: Waits,
    /// What the condition `Stalled` shows, for the model.
    #[cfg(test)]
    pub(crate) stalled_condition: Option<super::status::stall::StalledCondition>,
}

/// A pod template, with the pod for its dry run.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Untried {
    pub(super) template: Value,
    pub(super) pod: Value,
}

/// Decides what is to be done about an Etcd.
pub(crate) fn decide(inputs: Inputs) -> Reconciled {
    // If the Etcd has lost its status, only restore it from the status record. Which inputs are
    // read depends on the status, so all else is left to the next reconciliation.
    if let Some(status) = inputs.recall_status() {
        return Reconciled::new(
            inputs.etcd,
            Plan::default(),
            status,
            Risk::Irreversible,
            Duration::ZERO,
        );
    }

    let mut observed = Observed::new(inputs);
    takeover::shape(&mut observed);
    if let Some(outcome) = decide_takeover(&observed) {
        return outcome;
    }

    // The controller's part of the deletion is over.
    if observed.inputs.etcd.is_terminating && !observed.inputs.etcd.has_finalizer() {
        let status = observed.inputs.etcd.status.clone();
        return Reconciled::new(
            observed.inputs.etcd,
            Plan::default(),
            status,
            Risk::Reversible,
            REQUEUE_IDLE,
        );
    }

    let observed = change::shape(observed);
    let mut plan = change::plan(&observed);
    let obstacle = find_obstacle(&observed, &plan);
    plan.time_waits(&observed, obstacle);
    #[cfg(test)]
    let stalled_condition = super::status::stall::StalledCondition::find(&observed, &plan);
    let status = status(&observed, &plan);

    // The finalizer, and then the adoption of an earlier Etcd's objects, precede all other writes.
    // Without the finalizer, the Etcd could vanish before its members have left, and their
    // StatefulSet would stay: it has no owner reference.
    let prerequisites = if observed.inputs.etcd.has_finalizer() {
        adoptions(&observed.inputs)
    } else {
        vec![Write::AddFinalizer]
    };

    // The status record waits too. It changes the ConfigMap, whose adoption would then conflict.
    let record = if prerequisites.is_empty() { record_status(&observed, &status) } else { None };
    if !prerequisites.is_empty() {
        plan = plan.replaced_by(prerequisites);
    }

    let events = events(&observed, &status, &plan);
    let (again, rest) = requeue_after(&observed, &plan, &status);

    // New security settings, and a succession's stop of all pods, are ordinary applies and so count
    // as reversible. But they too must be decided on a fresh read.
    let stops_pods =
        observed.inputs.succession_pod_count() == Some(0) && !observed.inputs.pods.is_empty();
    let min_risk = if observed.security.is_changed || stops_pods {
        Risk::Irreversible
    } else {
        Risk::Reversible
    };
    let risk = risk(&observed.inputs.etcd, &plan, &status).max(min_risk);
    let untried = untried(&observed, observed.next_template.as_ref(), &plan, risk);

    Reconciled {
        record,
        events,
        untried,
        rest,
        #[cfg(test)]
        stalled_condition,
        ..Reconciled::new(observed.inputs.etcd, plan, status, risk, again)
    }
}

/// Decides about an Etcd that is etcd-druid's, or changes hands. Returns `None` for an Etcd that
/// the controller runs like any other Etcd.
fn decide_takeover(observed: &Observed) -> Option<Reconciled> {
    let inputs = &observed.inputs;
    // Report this wait only in an event. A condition `TakenOver` would stay, and later say that a
    // cluster was taken over which never was etcd-druid's.
    if let Some(AwaitedMark { message, time_left }) = takeover::await_mark(inputs) {
        let etcd = inputs.etcd.clone();
        let status = etcd.status.clone();
        let event = EtcdEvent::new(&TakeoverState::DruidRuns.to_string(), "Takeover", message);
        return Some(Reconciled {
            events: vec![event],
            ..Reconciled::new(etcd, Plan::default(), status, Risk::Reversible, time_left)
        });
    }

    let (state, mut plan) = takeover::next(observed)?;
    if matches!(
        state,
        TakeoverState::DruidRuns | TakeoverState::InProgress | TakeoverState::HandingBack
    ) {
        let obstacle = find_obstacle(observed, &plan);
        plan.time_waits(observed, obstacle);
    }

    let status = takeover_status(observed, &plan, state);
    let mut events = Vec::new();
    if let Some(condition) = status.find(ConditionType::TakenOver)
        && inputs.etcd.status.find(ConditionType::TakenOver) != Some(condition)
    {
        events.push(EtcdEvent::new(&condition.reason, "Takeover", condition.message.clone()));
    }

    // In the states without a phase of their own, the controller runs the cluster. The usual
    // decision takes over once the condition is stored.
    let is_condition_stored = events.is_empty();
    if takeover_phase(state).is_none() && is_condition_stored {
        return None;
    }

    let again = match state {
        TakeoverState::ManagedByDruid => REQUEUE_LEFT_ALONE,
        TakeoverState::DruidRuns | TakeoverState::ChecksFailed => REQUEUE_WAITING,
        _ => REQUEUE_AT_WORK,
    };
    let risk = risk(&inputs.etcd, &plan, &status);
    let untried = untried(observed, None, &plan, risk);

    // Any write needs a fresh read: the cached Etcd may still ask for a takeover instead of a
    // hand-back, or the reverse.
    let min_risk = if plan.writes().is_empty() { Risk::Reversible } else { Risk::Irreversible };
    Some(Reconciled {
        record: record_status(observed, &status),
        events,
        untried,
        ..Reconciled::new(inputs.etcd.clone(), plan, status, risk.max(min_risk), again)
    })
}

impl Reconciled {
    fn new(etcd: Etcd, plan: Plan, status: OwnedStatus, risk: Risk, again: Duration) -> Self {
        let progress =
            plan.open().map(|(mechanism, progress)| (mechanism, progress.clone())).collect();
        let waits = plan.waits.clone();
        Self {
            etcd,
            status,
            record: None,
            writes: plan.into_writes(),
            events: Vec::new(),
            progress,
            risk,
            untried: Vec::new(),
            again,
            rest: None,
            waits,
            #[cfg(test)]
            stalled_condition: None,
        }
    }
}

fn risk(etcd: &Etcd, plan: &Plan, status: &OwnedStatus) -> Risk {
    let of_status = if begins_attempt_or_ends_stage(&etcd.status, status) {
        Risk::Irreversible
    } else {
        Risk::Reversible
    };
    plan.writes().iter().map(Write::risk).fold(of_status, Risk::max)
}

/// Whether a status begins an attempt to bootstrap, or ends a stage of an operation. That needs a
/// fresh read, since the cached pods may lack the last request to an agent.
fn begins_attempt_or_ends_stage(before: &OwnedStatus, after: &OwnedStatus) -> bool {
    let mut active = before.active_operations();
    after.bootstrap_attempt != before.bootstrap_attempt
        || !active.all(|operation| stays_in_stage(operation, after))
}

fn stays_in_stage(operation: &Operation, after: &OwnedStatus) -> bool {
    after.active_operations().any(|next| next.id == operation.id && next.stage == operation.stage)
}

/// Lists the templates that need a trial: before the template changes, before a pod may be deleted,
/// and to explain a missing pod. `next` is the template that the StatefulSet has yet to get.
fn untried(observed: &Observed, next: Option<&Value>, plan: &Plan, risk: Risk) -> Vec<Untried> {
    let inputs = &observed.inputs;
    let is_needed = if inputs.etcd.is_terminating {
        // A deletion changes the template and replaces pods only to let members leave.
        let applies = |write: &Write| matches!(write, Write::Apply { kind: Kind::StatefulSet, .. });
        plan.is_unfinished(Mechanism::Deletion)
            && (plan.may_delete_pod || plan.writes().iter().any(applies))
    } else {
        // A takeover writes the template itself, and an operation may stop all members.
        let is_at_work =
            plan.is_unfinished(Mechanism::Takeover) || plan.is_unfinished(Mechanism::Operation);
        let takes_risk = is_at_work && risk > Risk::Reversible;
        next.is_some() || plan.may_delete_pod || takes_risk || lacks_pod(observed)
    };

    if !is_needed {
        return Vec::new();
    }
    let Some(set) = inputs.stateful_set() else { return Vec::new() };

    let all = next.into_iter().chain(inputs.template());
    let untried = all.filter(|template| inputs.trials.iter().all(|(tried, _)| tried != *template));
    untried
        .map(|template| Untried {
            template: template.clone(),
            pod: trial_pod(&inputs.etcd, set, template),
        })
        .collect()
}

/// Whether a pod is missing. In a new Etcd, a pod counts as missing only once the StatefulSet has
/// failed to create it for a while.
fn lacks_pod(observed: &Observed) -> bool {
    let inputs = &observed.inputs;
    if observed.missing_pod().is_none() {
        return false;
    }
    if observed.has_members {
        return true;
    }

    let status = inputs.typed_set().and_then(|set| set.status.as_ref());
    let created = status.and_then(|status| u32::try_from(status.replicas).ok()).unwrap_or_default();
    let is_short = inputs.revision().is_some() && created < observed.target.pods;
    // The condition `Ready` was first written when the controller began this Etcd.
    let is_late = |ready: &OwnedCondition| {
        inputs.is_older(&ready.last_transition_time, SignedDuration::from_mins(1))
    };
    is_short && inputs.etcd.status.find(ConditionType::Ready).is_some_and(is_late)
}

/// Returns [`Reconciled::again`] and [`Reconciled::rest`]. Each reason to look again adds a delay,
/// and the shortest delay counts.
fn requeue_after(
    observed: &Observed,
    plan: &Plan,
    status: &OwnedStatus,
) -> (Duration, Option<Duration>) {
    let inputs = &observed.inputs;
    let of_mechanisms = plan.open().map(|(mechanism, progress)| match mechanism {
        Mechanism::Bootstrap | Mechanism::MemberStart | Mechanism::Rollout
            if !observed.has_members =>
        {
            REQUEUE_STARTING
        }
        Mechanism::Upgrade => REQUEUE_TURN,
        // A person has to change the spec or the storage class.
        Mechanism::Growth if progress.is_stalled() => REQUEUE_LEFT_ALONE,
        Mechanism::Verification => REQUEUE_IDLE,
        _ => REQUEUE_WAITING,
    });
    let mut times: Vec<Duration> = of_mechanisms.collect();
    let is_bad = |kind| status.find(kind).is_some_and(OwnedCondition::is_bad);

    // The growth of a volume already has its delay, from `Mechanism::Growth`.
    let has_written = plan.writes().iter().any(|write| !matches!(write, Write::GrowVolume { .. }));
    let lacks_security =
        is_bad(ConditionType::TlsReady) || is_bad(ConditionType::AuthenticationReady);
    // A join is polled: another Etcd that joins the same cluster changes no watched object of this
    // Etcd.
    if inputs.is_joining() || has_written || lacks_security || !inputs.broken_links().is_empty() {
        times.push(REQUEUE_SOON);
    }

    let has_trouble = !plan.errors.is_empty() || is_bad(ConditionType::AllMembersReady);
    if has_trouble || plan.holds_evictions || is_verifying(inputs) {
        times.push(REQUEUE_WAITING);
    }
    if plan.holds_evictions {
        times.extend(inputs.pods.iter().filter_map(|pod| inputs.time_to_reconnect(pod)));
    }

    // With a related Etcd, this Etcd is never settled: a change of the related Etcd's pods triggers
    // no reconciliation here.
    let is_settled = times.is_empty() && inputs.related_etcds.is_empty();

    let deadlines = [
        plan.waits.time_to_deadline(inputs.now),
        time_to_renewal(inputs),
        time_to_next_request(inputs),
        time_to_late_backup(inputs),
    ];
    times.extend(deadlines.into_iter().flatten().map(|left| left + DEADLINE_MARGIN));

    // No deadline tells when a maintenance window opens, so a rest lasts at most as long as the
    // period at which an agent renews its report.
    let rest = is_settled
        .then(|| times.iter().copied().fold(REPORT_RENEW_INTERVAL.unsigned_abs(), Duration::min));

    let expiries =
        inputs.pods.iter().filter_map(|pod| pod.time_to_expiry(inputs.now)?.try_into().ok());
    times.extend(expiries.map(|left: Duration| left + DEADLINE_MARGIN));
    (times.into_iter().fold(REQUEUE_IDLE, Duration::min), rest)
}
