//! The restart of the members after an upgrade of etcd-warden. It waits for its turn among all Etcds, and for the maintenance
//! window. Whatever else needs a restart doesn't wait, and brings the new agent along.

use jiff::{SignedDuration, Timestamp};

use super::facts::{Facts, MoreFacts};
use super::pod::Pod;
use crate::controller::render::{agent_image, current_revision};
use crate::etcd::Upgrade;

const WAITING: &str = "Waiting";
pub(in crate::controller) const RUNNING: &str = "Running";
pub(in crate::controller) const STALLED: &str = "Stalled";

/// After this time without a restarted member, no other Etcd begins.
const RETURNS_WITHIN: SignedDuration = SignedDuration::from_mins(5);

/// The operations that leave the pods as they are.
const WITHOUT_RESTART: [&str; 5] =
    ["compact", "defragment", "lead", "onDemandSnapshot", "syncAuthentication"];

pub(in crate::controller) fn is_waiting(upgrade: Option<&Upgrade>) -> bool {
    upgrade.is_some_and(|upgrade| upgrade.state == WAITING)
}

/// Returns the next `status.upgrade`.
pub(super) fn upgrade(facts: &Facts<'_>, more: &MoreFacts) -> Option<Upgrade> {
    let (etcd, before) = (facts.etcd, facts.etcd.status.upgrade.as_ref());
    let Some(set) = facts.stateful_set().map(|set| &set.object) else { return before.cloned() };
    if etcd.spec.replicas == 0 || etcd.is_terminating {
        return None;
    }
    let of = |state: &str, message: String, revision: Option<&str>| {
        Some(Upgrade {
            state: state.to_owned(),
            message,
            generation: etcd.generation,
            revision: revision.map(str::to_owned),
        })
    };
    let running = || of(RUNNING, "the members restart".to_owned(), None);
    let is_at_rest = etcd.status.observed_generation == Some(etcd.generation) && etcd.status.is_up_to_date();
    if agent_image(set).is_some_and(|image| image != facts.settings.agent_image) {
        let waits = is_at_rest
            || before.is_some_and(|before| before.state == WAITING && before.generation == etcd.generation);
        return if waits {
            of(WAITING, "the pod template is changed first".to_owned(), None)
        } else {
            running()
        };
    }
    let before = before?;
    let Some(revision) = current_revision(set) else { return Some(before.clone()) };
    let is_ready =
        |ordinal: &u32| facts.pod(*ordinal).is_some_and(|pod| pod.proves_quorum() && !pod.is_terminating);
    let unready: Vec<u32> = (0..etcd.spec.replicas).filter(|ordinal| !is_ready(ordinal)).collect();
    if facts.pods.iter().all(|pod| pod.revision == revision) && unready.is_empty() {
        return None;
    }
    if before.state != WAITING {
        let is_new = |ordinal: &&u32| facts.pod(**ordinal).is_none_or(|pod| pod.revision == revision);
        let mut missing = unready.iter().filter(is_new).map(|ordinal| etcd.member(*ordinal));
        return match missing.find(|member| is_overdue(facts, member)) {
            Some(member) => {
                of(STALLED, format!("{member} hasn't returned, and no other Etcd begins its upgrade"), None)
            }
            None => running(),
        };
    }
    let is_changed =
        before.generation != etcd.generation || before.revision.as_ref().is_some_and(|it| it != revision);
    let wait = match unready.first() {
        _ if is_changed || needs_restart(facts) => None,
        Some(ordinal) => Some(format!("{} is not ready", etcd.member(*ordinal))),
        None if !facts.is_maintenance_time() => Some("spec.maintenanceWindow is closed".to_owned()),
        None => more.upgrade_waits.clone(),
    };
    wait.map_or_else(running, |wait| of(WAITING, wait, Some(revision)))
}

fn needs_restart(facts: &Facts<'_>) -> bool {
    let needs_one = |pod: &Pod| {
        pod.report().is_some_and(|report| report.ca_changed)
            || pod.claim.as_ref().is_some_and(|claim| claim.needs_another_pod(pod.created, facts.now))
    };
    let mut active = facts.etcd.status.operations.iter().filter(|operation| operation.is_active());
    facts.pods.iter().any(needs_one)
        || active.any(|operation| !WITHOUT_RESTART.contains(&operation.kind.as_str()))
}

fn is_overdue(facts: &Facts<'_>, member: &str) -> bool {
    let down = facts.etcd.status.members.iter().find(|known| known.name == member && known.status != "Ready");
    let since = down.and_then(|down| down.last_transition_time.parse::<Timestamp>().ok());
    since.is_some_and(|since| facts.now.duration_since(since) >= RETURNS_WITHIN)
}
