//! How the controller fills in `status`.
//!
//! | file | what is in it |
//! |---|---|
//! | `conditions` | what is proved, what isn't so, and what can't be seen |
//! | `members` | the members that have an id |
//! | `phase` | what the controller is doing, in one word |
//! | `last_operation` | what it did last, and what failed |
//! | `unsupported` | fields of the spec that it doesn't act on |
//! | `recommendations` | what should be done before it does harm |
//! | `events` | what is news in a status, as events |

mod conditions;
mod events;
mod last_operation;
mod members;
mod phase;
mod recommendations;
mod unsupported;

use jiff::Timestamp;
use serde_json::Value;

use super::observe::Observed;
use super::observe::membership::other_voters;
use super::plan::operation::authentication_revision;
use super::plan::{BootstrapPlan, Plan, former_clusters};
use super::render::protection::{Level, binding_secret};
use super::render::{current_revision, selector};
use crate::etcd::{BOOTSTRAPPED, Binding, CrossVersionRef, OwnedSnapshot, OwnedStatus};

pub use conditions::conditions_written;
pub(super) use conditions::{AUTHENTICATION_READY, AUTOSCALING, TLS_READY, written as condition};
pub use events::EtcdEvent;
pub(super) use events::events;
pub(super) use phase::phases;
pub(crate) use recommendations::recommendations;
#[cfg(test)]
pub(super) use unsupported::is_named;
pub use unsupported::why_ignored;

/// Longest message, in characters: escaped, it stays below 8 KiB.
const MESSAGE_MAX: usize = 2000;

/// Puts the status together.
pub(super) fn status(observed: &Observed<'_>, plan: &Plan<'_>) -> OwnedStatus {
    let etcd = observed.etcd;
    let mut status = etcd.status.clone();
    status.conditions = conditions::conditions(observed, plan);
    status.members = if observed.is_new { Vec::new() } else { members::members(observed) };
    status.former_clusters = former_clusters(observed, &plan.operations);
    status.other_voters = other_voters(observed);
    status.operations.clone_from(&plan.operations.records);
    status.authentication_revision = authentication_revision(observed, &plan.operations.records);
    if status.authentication_revision != etcd.status.authentication_revision
        || status.passwords_changed_at.is_none()
    {
        status.passwords_changed_at = status.authentication_revision.as_ref().map(|_| time(observed.now));
    }
    status.autoscaling.clone_from(&plan.autoscaling.status);
    status.upgrade.clone_from(&observed.upgrade);
    // A spare member, or one that is leaving, is no reason for advice.
    let mut wanted = etcd.clone();
    (wanted.spec.replicas, wanted.status) = (observed.written.replicas, status.clone());
    status.recommendations = recommendations(&wanted, observed.pods, observed.more, observed.now);
    let peers = &observed.security.next.peers;
    status.peer_url_tls_enabled = (peers.level.min(peers.before) == Level::Tls).then_some(true);
    if let Some(secrets) = &observed.more.secrets {
        let binding =
            secrets.iter().find(|secret| secret.name == binding_secret(etcd) && secret.etcd.is_some());
        status.binding = binding.map(|secret| Binding { name: secret.name.clone() });
    }
    status.last_errors = last_operation::last_errors(observed, plan);
    status.last_operation = Some(last_operation::last_operation(observed, plan));

    let is_joined = observed.is_joined() || status.is_true(BOOTSTRAPPED);
    let inputs = phase::PhaseInputs { observed, plan, is_joined };
    (status.phase, status.join) = (Some(inputs.phase().to_owned()), inputs.join());

    status.health = Some(health(&status).to_owned());

    if plan.is_applied {
        status.observed_generation = Some(etcd.generation);
    }
    if let BootstrapPlan::RecordAttempt(attempt, volumes) = &plan.bootstrap {
        (status.bootstrap_attempt, status.bootstrap_volumes) = (Some(*attempt), volumes.clone());
    }
    if status.is_true(BOOTSTRAPPED) && status.bootstrap_with_existing_cluster.is_none() {
        let joined_at = time(observed.now);
        let source = etcd.spec.source();
        status.bootstrap_with_existing_cluster =
            source.map(|source| OwnedSnapshot { joined_at, members: source.members.clone() });
    }

    let set = observed.stateful_set().map(|set| &set.object);
    let replicas = set.and_then(|set| set.pointer("/spec/replicas")).and_then(Value::as_i64);
    status.replicas = Some(replicas.and_then(|number| i32::try_from(number).ok()).unwrap_or(0));
    status.current_replicas = Some(up_to_date(observed));
    status.ready_replicas = Some(count(observed.pods.iter().filter(|pod| pod.is_ready).count()));
    status.selector = Some(selector(&etcd.name));
    status.etcd = set.map(|_| CrossVersionRef {
        api_version: Some("apps/v1".to_owned()),
        kind: "StatefulSet".to_owned(),
        name: etcd.name.clone(),
    });

    let is_current = status.observed_generation == Some(etcd.generation);
    let all = ["Ready", "AllMembersReady", "Writable"];
    // Members can have a quorum a moment before their cluster is recorded.
    let is_new = status.phase.as_deref() == Some(phase::BOOTSTRAPPING);
    let is_secured = [TLS_READY, AUTHENTICATION_READY]
        .iter()
        .all(|kind| status.condition(kind).is_none() || status.is_true(kind));
    status.ready = Some(
        is_current
            && is_secured
            && status.is_up_to_date()
            && !is_new
            && observed.succession.is_none()
            && all.iter().all(|kind| status.is_true(kind)),
    );
    status
}

/// Returns how the cluster is, in one word.
fn health(status: &OwnedStatus) -> &'static str {
    let is = |kind: &str| status.condition(kind).map(|condition| condition.status.as_str());
    match (status.phase.as_deref(), is("Ready"), is("AllMembersReady")) {
        (Some("Hibernated"), ..) => "Halted",
        (Some(phase::BOOTSTRAPPING | "Joining"), ..) => "Provisioning",
        (_, Some("True"), Some("True")) => "Ready",
        (_, Some("True"), _) => "Critical",
        (_, Some("False"), _) => "NotReady",
        _ => "Unknown",
    }
}

/// Counts the pods of the StatefulSet's present revision.
fn up_to_date(observed: &Observed<'_>) -> i32 {
    let revision = observed.stateful_set().and_then(|set| current_revision(&set.object));
    count(observed.pods.iter().filter(|pod| Some(pod.revision.as_str()) == revision).count())
}

fn count(number: usize) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}

/// Formats a time as conditions have it.
pub fn time(moment: Timestamp) -> String {
    Timestamp::from_second(moment.as_second()).unwrap_or(moment).to_string()
}
