//! The phase: what the controller is doing with an Etcd, in one word.

use crate::controller::change::operation::is_maintenance;
use crate::controller::observe::Observed;
use crate::controller::observe::membership::new_members;
use crate::controller::plan::{Mechanism, Plan, Progress};
use crate::etcd::OwnedStatus;

/// `status.phase`.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::EnumString, strum::VariantNames,
)]
pub(crate) enum Phase {
    #[strum(serialize = "Deleting")]
    Deleting,
    #[strum(serialize = "Restoring")]
    Restoring,
    #[strum(serialize = "Hibernating")]
    Hibernating,
    #[strum(serialize = "Hibernated")]
    Hibernated,
    #[strum(serialize = "Joining")]
    Joining,
    #[strum(serialize = "Bootstrapping")]
    Bootstrapping,
    #[strum(serialize = "Maintaining")]
    Maintaining,
    #[strum(serialize = "Scaling")]
    Scaling,
    #[strum(serialize = "Updating")]
    Updating,
    #[strum(serialize = "Running")]
    Running,
    #[strum(serialize = "Unmanaged")]
    Unmanaged,
    #[strum(serialize = "TakingOver")]
    TakingOver,
    #[strum(serialize = "HandingBack")]
    HandingBack,
}

impl Phase {
    pub(crate) fn from_status(status: &OwnedStatus) -> Option<Self> {
        status.phase.as_ref()?.parse().ok()
    }

    /// Returns the first phase that applies.
    pub(super) fn now(observed: &Observed, plan: &Plan, is_joined: bool) -> Self {
        let inputs = &observed.inputs;
        // `MemberStart` waits for members to start. That is the end of an update, unless the phase
        // was `Running`: then a member has merely failed.
        let was_running = Self::from_status(&inputs.etcd.status) == Some(Self::Running);
        let is_updating =
            updates(plan).any(|(mechanism, _)| mechanism != Mechanism::MemberStart || !was_running);
        if plan.is_unfinished(Mechanism::Deletion) {
            Self::Deleting
        } else if inputs.succession().is_some() {
            Self::Restoring
        } else if plan.is_unfinished(Mechanism::Hibernation) {
            Self::Hibernating
        } else if observed.target.pods == 0 {
            if inputs.pods.is_empty() { Self::Hibernated } else { Self::Hibernating }
        } else if inputs.is_joining() && !is_joined {
            Self::Joining
        } else if plan.is_unfinished(Mechanism::Bootstrap) {
            Self::Bootstrapping
        } else if plan.status.active_operations().any(is_maintenance) {
            Self::Maintaining
        } else if departure(observed, plan).is_some() || new_members(observed).next().is_some() {
            Self::Scaling
        } else if is_updating
            || plan.is_unfinished(Mechanism::Objects)
            || plan.is_unfinished(Mechanism::Authentication)
        {
            Self::Updating
        } else {
            Self::Running
        }
    }
}

/// Lists the unfinished mechanisms that bring a pod or a volume in line with the spec.
pub(super) fn updates(plan: &Plan) -> impl Iterator<Item = (Mechanism, &Progress)> {
    plan.open().filter(|(mechanism, progress)| match mechanism {
        Mechanism::Template
        | Mechanism::Rollout
        | Mechanism::SnapshotFirst
        | Mechanism::Image
        | Mechanism::Timing
        | Mechanism::Tls
        | Mechanism::Replacement
        | Mechanism::MemberStart => true,
        // A volume that can't grow is no update under way. The condition `Supported` names it.
        Mechanism::Growth => !progress.is_stalled(),
        Mechanism::Takeover
        | Mechanism::Secrets
        | Mechanism::Rescue
        | Mechanism::Objects
        | Mechanism::Bootstrap
        | Mechanism::Hibernation
        | Mechanism::SourceStop
        | Mechanism::Departure
        | Mechanism::Comparison
        | Mechanism::Operation
        | Mechanism::Authentication
        | Mechanism::Autoscaling
        | Mechanism::Upgrade
        | Mechanism::Verification
        | Mechanism::Deletion => false,
    })
}

/// Describes the next step of removing members, in a scale-in or at the end of a migration. Returns
/// `None` if no member is to leave.
pub(super) fn departure<'p>(observed: &Observed, plan: &'p Plan) -> Option<&'p str> {
    let mut steps = vec![Mechanism::SourceStop, Mechanism::Departure];
    // A comparison is such a step, unless a person has requested it and no source member waits for
    // its result.
    let is_only_on_request =
        observed.compare_annotation().is_some() && observed.held_sources().is_empty();
    if !is_only_on_request {
        steps.push(Mechanism::Comparison);
    }
    steps.into_iter().find_map(|step| plan.progress(step).message())
}
