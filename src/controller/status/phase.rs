//! The phase: what the controller is doing with an Etcd, in one word; and how far its join is.

use crate::controller::observe::membership::new_members;
use crate::controller::observe::{Join, Observed};
use crate::controller::plan::operation::pending_authentication;
use crate::controller::plan::{BootstrapPlan, DeparturePlan, Plan, RolloutPlan};

/// What the phase depends on.
pub(super) struct PhaseInputs<'a> {
    pub(super) observed: &'a Observed<'a>,
    pub(super) plan: &'a Plan<'a>,
    /// Whether the join is complete, by the status that is being written.
    pub(super) is_joined: bool,
}

/// One phase: its name, and whether an Etcd is in it.
type Phase = (&'static str, fn(&PhaseInputs<'_>) -> bool);

/// The phases; the first that applies counts.
const PHASES: [Phase; 9] = [
    ("Deleting", |inputs| inputs.observed.etcd.is_terminating),
    ("Restoring", |inputs| inputs.observed.succession.is_some()),
    ("Hibernating", |inputs| inputs.observed.etcd.spec.replicas == 0 && !inputs.observed.pods.is_empty()),
    ("Hibernated", |inputs| inputs.observed.etcd.spec.replicas == 0),
    ("Joining", |inputs| inputs.observed.join.is_some() && !inputs.is_joined),
    // Until a quorum is proved.
    (BOOTSTRAPPING, |inputs| {
        let is_new = inputs.observed.record.is_none() && !inputs.is_joined;
        is_new || !inputs.observed.has_members || matches!(inputs.plan.bootstrap, BootstrapPlan::Granted)
    }),
    ("Maintaining", |inputs| inputs.plan.operations.is_maintaining()),
    ("Scaling", |inputs| {
        let observed = inputs.observed;
        !matches!(inputs.plan.departure, DeparturePlan::Done) || new_members(observed).next().is_some()
    }),
    ("Updating", |inputs| {
        let etcd = inputs.observed.etcd;
        let is_carried_out = etcd.status.observed_generation == Some(etcd.generation);
        (!inputs.plan.is_applied && !is_carried_out)
            || !matches!(inputs.plan.rollout, RolloutPlan::Done)
            || inputs.plan.operations.restart().is_some()
            || inputs.plan.growth.is_under_way()
            || inputs.observed.wants_other_volumes()
            || pending_authentication(inputs.observed).is_some()
    }),
];

/// The phase of an Etcd whose cluster isn't recorded yet.
pub(super) const BOOTSTRAPPING: &str = "Bootstrapping";

/// The phase if none of the others applies.
const RUNNING: &str = "Running";

/// Lists every phase.
pub(in crate::controller) fn phases() -> impl Iterator<Item = &'static str> {
    PHASES.iter().map(|(name, _)| *name).chain([RUNNING]).chain(crate::controller::takeover::PHASES)
}

/// Phases in which nothing is being done.
const AT_REST: [&str; 2] = [RUNNING, "Hibernated"];

/// Returns the phase if something is being done in it.
pub(super) fn in_progress(observed: &Observed<'_>, plan: &Plan<'_>) -> Option<&'static str> {
    let phase = PhaseInputs { observed, plan, is_joined: observed.is_joined() }.phase();
    (!AT_REST.contains(&phase)).then_some(phase)
}

impl PhaseInputs<'_> {
    pub(super) fn phase(&self) -> &'static str {
        PHASES.iter().find(|(_, applies)| applies(self)).map_or(RUNNING, |(name, _)| name)
    }

    /// Returns `2/3 joined` during a join, `joined` afterwards, and nothing without one.
    pub(super) fn join(&self) -> Option<String> {
        if self.is_joined {
            return Some("joined".to_owned());
        }
        let wanted = self.observed.etcd.spec.replicas;
        let joined = match self.observed.join.as_ref()? {
            Join::Complete(_) => usize::try_from(wanted).unwrap_or(usize::MAX),
            Join::Waits { joined, .. } => *joined,
        };
        Some(format!("{joined}/{wanted} joined"))
    }
}
