//! The decision about an Etcd, as one function: inputs in; status, writes and events out. Only new keys are random.

use std::time::Duration;

use jiff::SignedDuration;
use k8s_openapi::api::apps::v1::StatefulSetStatus;
use serde::Deserialize as _;
use serde_json::Value;

use super::change;
use super::change::adoption::adoptions;
use super::change::record::record_status;
use super::change::secrets::time_to_renewal;
use super::change::takeover;
use super::change::takeover::State;
use super::change::verification::is_verifying;
use super::etcd::Etcd;
use super::kind::Kind;
use super::observe::deadline::Waits;
use super::observe::trial::trial_pod;
use super::observe::{Derived, Inputs, Observed};
use super::plan::{Mechanism, Plan, Progress, Risk, Write};
use super::status::{AUTHENTICATION_READY, TLS_READY};
use super::status::{EtcdEvent, events, status, takeover_phase, takeover_status};
use crate::etcd::{Operation, OwnedCondition, OwnedStatus};

/// How soon an Etcd is reconciled again during a takeover. Objects of etcd-druid aren't watched.
const AT_WORK: Duration = Duration::from_secs(1);
/// The same after a write, or for something that no watch brings.
const SOON: Duration = Duration::from_secs(5);
/// While it waits, perhaps for a deadline or for members of another Etcd.
const WAITING: Duration = Duration::from_secs(15);
/// While it waits for its upgrade. Thousands may do so.
const TURN: Duration = Duration::from_mins(1);
/// While it is etcd-druid's.
const LEFT_ALONE: Duration = Duration::from_mins(2);
/// While a new Etcd only waits for its pods, which are watched. Thousands may do so for long.
const STARTING: Duration = Duration::from_mins(5);
/// If nothing is to be done.
const IDLE: Duration = Duration::from_mins(10);

/// What the controller does about an Etcd.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Outcome {
    /// The Etcd as it was read.
    pub(super) etcd: Etcd,
    /// It is written first, since it records stages and attempts to bootstrap.
    pub(super) status: OwnedStatus,
    /// Copies the status into its record, before the other writes.
    pub(super) record: Option<Write>,
    pub(super) writes: Vec<Write>,
    pub(super) events: Vec<EtcdEvent>,
    pub(super) progress: Vec<(Mechanism, Progress)>,
    /// The highest of all that is written.
    pub(super) risk: Risk,
    /// The templates that the decision counts on without a trial, each with its pod. It isn't carried out before they are tried.
    pub(super) untried: Vec<(Value, Value)>,
    /// When time alone may change the decision.
    pub(super) again: Duration,
    pub(super) waits: Waits,
}

/// Decides what is to be done about an Etcd.
pub(super) fn decide(inputs: Inputs) -> Outcome {
    // What is collected depends on the status, so the next reconciliation goes on from here.
    if let Some(status) = inputs.recall_status() {
        return Outcome::of(inputs.etcd, Plan::default(), status, Risk::Irreversible, Duration::ZERO);
    }
    let mut derived = Derived::new(inputs);
    takeover::shape(&mut derived);
    if let Some(outcome) = decide_takeover(&derived) {
        return outcome;
    }
    if derived.etcd.is_terminating && !derived.etcd.has_finalizer() {
        let status = derived.etcd.status.clone();
        return Outcome::of(derived.into_etcd(), Plan::default(), status, Risk::Reversible, IDLE);
    }
    let observed = change::shape(derived);
    let mut plan = change::plan(&observed);
    plan.time_waits(&observed, observed.security.changeover.is_some());
    let status = status(&observed, &plan);
    // Before it has the finalizer, the Etcd could go without its members, whose objects have no owner.
    let first = if observed.etcd.has_finalizer() { adoptions(&observed) } else { vec![Write::AddFinalizer] };
    // An adoption fails if the ConfigMap has changed.
    let record = if first.is_empty() { record_status(&observed, &status) } else { None };
    if !first.is_empty() {
        plan = plan.replaced_by(first);
    }
    let (events, again) = (events(&observed, &status, &plan), again(&observed, &plan, &status));
    let stops_pods = observed.held_pods() == Some(0) && !observed.pods.is_empty();
    let least =
        if observed.security.is_changed || stops_pods { Risk::Irreversible } else { Risk::Reversible };
    let risk = risk(&observed.etcd, &plan, &status).max(least);
    let untried = untried(&observed, observed.next_template.as_ref(), &plan, risk);
    Outcome {
        record,
        events,
        untried,
        ..Outcome::of(observed.derived.into_etcd(), plan, status, risk, again)
    }
}

/// Returns `None` for an Etcd that the controller runs as any other.
fn decide_takeover(derived: &Derived) -> Option<Outcome> {
    let (state, mut plan) = takeover::next(derived)?;
    if matches!(state, State::InProgress | State::HandingBack) {
        plan.time_waits(derived, false);
    }
    let status = takeover_status(derived, &plan, state);
    let news = status
        .condition(takeover::TAKEN_OVER)
        .filter(|now| derived.etcd.status.condition(&now.kind) != Some(now));
    let events =
        Vec::from_iter(news.map(|news| EtcdEvent::new(&news.reason, "Takeover", news.message.clone())));
    if takeover_phase(state).is_none() && events.is_empty() {
        return None;
    }
    let again = match state {
        State::ManagedByDruid => LEFT_ALONE,
        State::ChecksFailed => WAITING,
        _ => AT_WORK,
    };
    let risk = risk(&derived.etcd, &plan, &status);
    let untried = untried(derived, None, &plan, risk);
    // The direction in a watch's copy of the Etcd may be the former one.
    let least = if plan.writes().is_empty() { Risk::Reversible } else { Risk::Irreversible };
    Some(Outcome {
        record: record_status(derived, &status),
        events,
        untried,
        ..Outcome::of(derived.etcd.clone(), plan, status, risk.max(least), again)
    })
}

impl Outcome {
    fn of(etcd: Etcd, plan: Plan, status: OwnedStatus, risk: Risk, again: Duration) -> Self {
        let progress = plan.open().map(|(mechanism, progress)| (mechanism, progress.clone())).collect();
        let (events, untried) = Default::default();
        let waits = plan.waits.clone();
        Self {
            etcd,
            status,
            record: None,
            writes: plan.into_writes(),
            events,
            progress,
            risk,
            untried,
            again,
            waits,
        }
    }
}

fn risk(etcd: &Etcd, plan: &Plan, status: &OwnedStatus) -> Risk {
    let of_status = if moves_on(&etcd.status, status) { Risk::Irreversible } else { Risk::Reversible };
    plan.writes().iter().map(Write::risk).fold(of_status, Risk::max)
}

/// Whether a status begins an attempt to bootstrap, or ends a stage. A watch may not have brought the last request yet.
pub(super) fn moves_on(before: &OwnedStatus, after: &OwnedStatus) -> bool {
    let stays = |before: &Operation| {
        after.active_operations().any(|after| after.id == before.id && after.stage == before.stage)
    };
    after.bootstrap_attempt != before.bootstrap_attempt || !before.active_operations().all(stays)
}

/// Templates are tried before one changes, before a pod may be deleted, and to explain a missing pod.
fn untried(observed: &Derived, next: Option<&Value>, plan: &Plan, risk: Risk) -> Vec<(Value, Value)> {
    let is_needed = if observed.etcd.is_terminating {
        // A deletion changes the template and replaces pods only to let members leave.
        let applies = |write: &Write| matches!(write, Write::Apply { kind: Kind::StatefulSet, .. });
        plan.is_open(Mechanism::Deletion) && (plan.may_delete_pod || plan.writes().iter().any(applies))
    } else {
        // A takeover writes the template itself, and an operation may stop all members.
        let is_at_work = plan.is_open(Mechanism::Takeover) || plan.is_open(Mechanism::Operation);
        next.is_some() || plan.may_delete_pod || risk > Risk::Reversible && is_at_work || lacks_pod(observed)
    };
    let Some(set) = observed.stateful_set().filter(|_| is_needed) else { return Vec::new() };
    let all = next.into_iter().chain(observed.template());
    let untried = all.filter(|template| observed.trials.iter().all(|(tried, _)| tried != *template));
    untried.map(|template| (template.clone(), trial_pod(&observed.etcd, set, template))).collect()
}

/// Whether a pod is missing. In a new Etcd, that counts only once its StatefulSet has failed to create it for a while.
fn lacks_pod(observed: &Derived) -> bool {
    if observed.missing_pod().is_none() {
        return false;
    }
    let status = observed
        .stateful_set()
        .and_then(|set| StatefulSetStatus::deserialize(set.object.get("status")?).ok());
    let created = status.and_then(|status| u32::try_from(status.replicas).ok()).unwrap_or_default();
    let is_short = observed.revision().is_some() && created < observed.target.pods;
    let is_late =
        |ready: &OwnedCondition| observed.is_older(&ready.last_transition_time, SignedDuration::from_mins(1));
    observed.has_members || is_short && observed.etcd.status.condition("Ready").is_some_and(is_late)
}

fn again(observed: &Observed, plan: &Plan, status: &OwnedStatus) -> Duration {
    let of_mechanisms = plan.open().map(|(mechanism, progress)| match mechanism {
        Mechanism::Bootstrap | Mechanism::Return | Mechanism::Rollout if !observed.has_members => STARTING,
        Mechanism::Upgrade => TURN,
        // A person has to change the spec or the storage class.
        Mechanism::Growth if progress.is_stalled() => LEFT_ALONE,
        Mechanism::Verification => IDLE,
        _ => WAITING,
    });
    let mut secured = [TLS_READY, AUTHENTICATION_READY].into_iter().filter_map(|kind| status.condition(kind));
    let others = [
        (plan.writes().iter().any(|write| !matches!(write, Write::GrowVolume { .. })), SOON),
        // Another Etcd that joins the same cluster changes nothing that belongs to this one.
        (observed.is_joining(), SOON),
        (!observed.broken_links().is_empty(), SOON),
        (secured.any(OwnedCondition::is_bad), SOON),
        (plan.holds_evictions || is_verifying(observed) || !plan.problems.is_empty(), WAITING),
        (status.condition("AllMembersReady").is_some_and(OwnedCondition::is_bad), WAITING),
    ];
    let others = others.into_iter().filter_map(|(applies, time)| applies.then_some(time));
    let reconnected = observed
        .pods
        .iter()
        .filter(|_| plan.holds_evictions)
        .filter_map(|pod| observed.time_to_reconnect(pod));
    let expiries = observed.pods.iter().filter_map(|pod| pod.time_to_expiry(observed.now)?.try_into().ok());
    let expired = expiries
        .chain(plan.waits.time_to_deadline(observed.now))
        .chain(time_to_renewal(observed))
        .map(|left: Duration| left + AT_WORK);
    of_mechanisms.chain(others).chain(reconnected).chain(expired).fold(IDLE, Duration::min)
}
