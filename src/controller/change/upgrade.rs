//! Restarts the members after an upgrade of etcd-warden. The restart waits for the Etcd's turn, and
//! for the maintenance window. A restart for any other reason doesn't wait, and brings the new
//! agent along.
//!
//! Only a limited number of Etcds have a *turn* at a time. `status.upgrade.revision` is a hash of
//! the agent's image and the pod template: it shows whether another reason to restart has come up
//! while the Etcd waits.

use jiff::SignedDuration;
use serde_json::Value;

use super::template::keep_template;
use crate::base::text::sha256;
use crate::controller::kind::Kind;
use crate::controller::observe::attendance::{absences, absences_elsewhere};
use crate::controller::observe::{Inputs, Observed, Pod};
use crate::controller::plan::{Mechanism, Plan, Progress};
use crate::controller::render::template_of;
use crate::controller::render::{POD_HASH, Rendered, agent_image, annotation, hash};
use crate::controller::safeguard::Safeguard;
use crate::controller::way_out::Stall;
use crate::etcd::raw::{at, items_of};
use crate::etcd::{ConditionType, MemberReadiness, Upgrade};

/// `status.upgrade.state`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::EnumString)]
pub(crate) enum UpgradeState {
    #[strum(serialize = "Waiting")]
    Waiting,
    #[strum(serialize = "Running")]
    Running,
    /// A member hasn't returned, and no other Etcd begins.
    #[strum(serialize = "Stalled")]
    Stalled,
}

impl UpgradeState {
    pub(crate) fn from_upgrade(upgrade: Option<&Upgrade>) -> Option<Self> {
        upgrade?.state.parse().ok()
    }
}

/// How long a restarted member may be unready. Afterwards the upgrade is stalled.
const RETURNS_WITHIN: SignedDuration = SignedDuration::from_mins(5);

/// The operations that restart no pod.
const KINDS_WITHOUT_RESTART: [&str; 5] =
    ["compact", "defragment", "lead", "onDemandSnapshot", "syncAuthentication"];

/// Returns the next `status.upgrade`. Keeps the former agent in the template until the Etcd has its
/// turn: only CPU and memory change meanwhile.
pub(super) fn shape(observed: &Observed, all: &mut Vec<Rendered>) -> Option<Upgrade> {
    let upgrade = next_upgrade(observed, all);
    if awaits_turn(upgrade.as_ref()) && has_former_agent(observed) {
        keep_template(observed, all, copy_resources);
    }
    upgrade
}

/// Gives the containers of the kept template the rendered CPU and memory.
fn copy_resources(kept: &mut Value, rendered: &Value) {
    let containers = kept.pointer_mut("/spec/containers").and_then(Value::as_array_mut);
    for container in containers.into_iter().flatten() {
        let mut wanted = items_of(at(rendered, "spec.containers")).iter();
        if let Some(wanted) = wanted.find(|wanted| wanted["name"] == container["name"]) {
            container["resources"] = wanted["resources"].clone();
        }
    }
}

/// Whether the members wait for their turn to restart.
pub(super) fn awaits_turn(upgrade: Option<&Upgrade>) -> bool {
    UpgradeState::from_upgrade(upgrade) == Some(UpgradeState::Waiting)
        && upgrade.is_some_and(is_only_reason_to_restart)
}

/// Whether nothing but the upgrade needs a restart. Only then does the status have a `revision`.
fn is_only_reason_to_restart(upgrade: &Upgrade) -> bool {
    upgrade.revision.is_some()
}

pub(super) fn next(observed: &Observed, plan: &mut Plan) -> Progress {
    plan.status.upgrade.clone_from(&observed.upgrade);
    let restarts =
        [Mechanism::Template, Mechanism::Rollout].map(|mechanism| plan.progress(mechanism));
    let stall = restarts.into_iter().find(|progress| progress.is_stalled());
    let stall = stall.and_then(Progress::message).map(str::to_owned);
    let Some(upgrade) = &mut plan.status.upgrade else { return Progress::Done };

    // An Etcd that can't restart a member gives up its turn. Turns are limited, so the Etcd would
    // block other upgrades.
    if let Some(why) = stall
        && Safeguard::ReturnTurn.is_on()
        && UpgradeState::from_upgrade(Some(upgrade)) == Some(UpgradeState::Running)
    {
        upgrade.state = UpgradeState::Waiting.to_string();
        upgrade.message = why;
    }

    match UpgradeState::from_upgrade(Some(upgrade)) {
        Some(UpgradeState::Running) => Progress::Working(upgrade.message.clone()),
        Some(UpgradeState::Stalled) => Stall::from_cluster(observed, &upgrade.message).into(),
        _ => Progress::Waits(format!(
            "the members have yet to restart for this release of etcd-warden: {}",
            upgrade.message
        )),
    }
}

/// Whether the StatefulSet has another image of the agent than this installation.
fn has_former_agent(observed: &Observed) -> bool {
    let present = observed.inputs.typed_set().and_then(agent_image);
    present.is_some_and(|image| image != observed.inputs.installation.agent_image)
}

/// Returns the next `status.upgrade`, which has a `revision` while the upgrade is the only reason
/// to restart.
fn next_upgrade(observed: &Observed, rendered: &[Rendered]) -> Option<Upgrade> {
    let etcd = &observed.inputs.etcd;
    let before = etcd.status.upgrade.as_ref();
    let wanted = rendered.iter().find(|object| object.kind == Kind::StatefulSet);
    let Some(wanted) = observed.inputs.stateful_set().and(wanted) else {
        return before.cloned();
    };
    if observed.target.pods == 0 || etcd.is_terminating {
        return None;
    }

    let has_unfinished_member =
        (0..observed.target.pods).any(|ordinal| !has_returned(&observed.inputs, ordinal));
    let is_under_way = has_former_agent(observed) || (before.is_some() && has_unfinished_member);
    if !is_under_way {
        return None;
    }

    let revision = next_revision(&observed.inputs, template_of(&wanted.object));
    let is_urgent = !can_wait(observed, &revision);
    let has_turn = is_urgent
        || matches!(
            UpgradeState::from_upgrade(before),
            Some(UpgradeState::Running | UpgradeState::Stalled)
        );
    let (state, message) = next_state(observed, has_turn);
    let revision = if is_urgent { None } else { Some(revision) };
    Some(Upgrade { state: state.to_string(), message, generation: etcd.generation, revision })
}

/// Whether a member runs with the present template, and has a quorum.
fn has_returned(inputs: &Inputs, ordinal: u32) -> bool {
    inputs
        .pod(ordinal)
        .is_some_and(|pod| inputs.is_current(pod) && pod.proves_quorum() && !pod.is_terminating)
}

/// Returns the members whose former pod is gone, and that have yet to return with the new agent.
fn restarting_members(observed: &Observed) -> Vec<String> {
    let inputs = &observed.inputs;
    if has_former_agent(observed) {
        return Vec::new();
    }
    (0..observed.target.pods)
        .filter(|ordinal| !has_returned(inputs, *ordinal))
        .filter(|ordinal| inputs.pod(*ordinal).is_none_or(|pod| inputs.is_current(pod)))
        .map(|ordinal| inputs.etcd.member(ordinal))
        .collect()
}

/// Returns the next state and message.
fn next_state(observed: &Observed, has_turn: bool) -> (UpgradeState, String) {
    let restarting = restarting_members(observed);
    let mut absences = absences(observed).into_iter().chain(absences_elsewhere(observed));
    if has_turn
        && let Some(member) = restarting.iter().find(|member| is_overdue(&observed.inputs, member))
    {
        return (
            UpgradeState::Stalled,
            format!("{member} hasn't returned, and no other Etcd begins its upgrade"),
        );
    }

    // An absent member holds up the restarts, so a turn would be wasted. During a turn, short
    // absences are expected.
    if Safeguard::ReturnTurn.is_on()
        && let Some(obstacle) =
            absences.find(|absence| !has_turn || is_overdue(&observed.inputs, &absence.member))
    {
        return (UpgradeState::Waiting, obstacle.why);
    }
    if !has_turn && let Some(wait) = why_no_turn(&observed.inputs) {
        return (UpgradeState::Waiting, wait);
    }

    (UpgradeState::Running, "the members restart".to_owned())
}

fn why_no_turn(inputs: &Inputs) -> Option<String> {
    if !inputs.is_maintenance_time() {
        return Some("spec.maintenanceWindow is closed".to_owned());
    }
    if inputs.etcd.status.upgrade.is_none() {
        return Some("it joins the queue".to_owned());
    }
    inputs.upgrade_waits.clone()
}

/// Identifies the agent, and all else in a template that needs a restart.
fn next_revision(inputs: &Inputs, template: &Value) -> String {
    // `POD_HASH` leaves out the fields that can change in a running pod, so that such a change
    // doesn't skip the queue.
    let pod_hash = match annotation(template, POD_HASH) {
        Some(annotated) if Safeguard::UpgradeInTurn.is_on() => annotated.to_owned(),
        _ => hash(template),
    };
    let agent = sha256(inputs.installation.agent_image.as_bytes());
    format!("{agent:.8}/{pod_hash:.16}")
}

/// Returns the part of a revision that identifies the agent.
fn agent_of(revision: &str) -> &str {
    revision.split('/').next().unwrap_or_default()
}

/// Whether two revisions show a change of the template. The templates of two agents can't be
/// compared.
fn shows_template_change(before: &str, now: &str) -> bool {
    agent_of(before) == agent_of(now) && before != now
}

/// Whether the restart can wait for the Etcd's turn, because the members have no other reason to
/// restart.
fn can_wait(observed: &Observed, revision: &str) -> bool {
    let etcd = &observed.inputs.etcd;
    let status = &etcd.status;
    let is_unchanged = match &status.upgrade {
        // The upgrade begins now. A cluster that isn't ready may need the new agent at once.
        None => {
            status.observed_generation == Some(etcd.generation)
                && status.is_up_to_date()
                && status.holds(ConditionType::Ready)
        }
        Some(before) => {
            // A restart that was urgent stays urgent.
            let Some(recorded) = &before.revision else { return false };
            // Yet another agent was installed after the upgrade stalled, perhaps to repair it.
            let is_correction = UpgradeState::from_upgrade(Some(before))
                == Some(UpgradeState::Stalled)
                && has_former_agent(observed);
            before.generation == etcd.generation
                && !shows_template_change(recorded, revision)
                && !is_correction
        }
    };
    is_unchanged && !needs_restart(&observed.inputs)
}

fn needs_restart(inputs: &Inputs) -> bool {
    let mut active = inputs.etcd.status.active_operations();
    inputs.pods.iter().any(|pod| needs_new_pod(inputs, pod))
        || active.any(|operation| !KINDS_WITHOUT_RESTART.contains(&operation.kind.as_str()))
}

/// Whether a pod has to be replaced: for a changed CA, to end the watches of a user who has lost
/// access, or to grow its file system.
fn needs_new_pod(inputs: &Inputs, pod: &Pod) -> bool {
    pod.report().is_some_and(|report| report.ca_changed)
        || pod.has_stale_watches()
        || pod.claim.as_ref().is_some_and(|claim| claim.needs_another_pod(pod.created, inputs.now))
}

/// Whether the status has shown a member as not ready for [`RETURNS_WITHIN`].
fn is_overdue(inputs: &Inputs, member: &str) -> bool {
    let down = inputs
        .etcd
        .status
        .members
        .iter()
        .find(|known| known.name == member && known.status != MemberReadiness::Ready);
    down.is_some_and(|down| inputs.is_older(&down.last_transition_time, RETURNS_WITHIN))
}
