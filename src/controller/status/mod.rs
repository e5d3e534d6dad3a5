//! How the controller fills in `status`.
//!
//! This file assembles the status. `is_ready` decides `status.ready`.

mod clients;
mod conditions;
mod data_origin;
mod events;
mod last_operation;
mod members;
mod phase;
mod reasons;
mod recommendations;
pub(crate) mod stall;
mod takeover;
pub(crate) mod unnamed;
mod unreadable;
mod unsupported;

use jiff::Timestamp;

use super::change::operation::authentication_revision;
use super::change::record::former_clusters;
use super::observe::membership::other_voters;
use super::observe::version::cluster_version;
use super::observe::{Inputs, Join, Observed};
use super::plan::{Mechanism, Plan};
use super::render::protection::TlsLevel;
use super::render::selector;
use super::safeguard::Safeguard;
use crate::base::member::Authentication;
use crate::etcd::desired::OwnSecret;
use crate::etcd::{
    Binding, ConditionStatus, ConditionType, CrossVersionRef, OwnedStatus, RESTORE, Reason,
};
pub use conditions::conditions_written;
pub(super) use conditions::time_to_late_backup;
pub(crate) use events::EtcdEvent;
pub(super) use events::events;
pub(crate) use phase::Phase;
pub(crate) use reasons::explanations;
pub(super) use recommendations::recommend;
pub(super) use takeover::{takeover_phase, takeover_status};
pub(super) use unreadable::unreadable_status;
#[cfg(test)]
pub(super) use unsupported::is_named;
pub use unsupported::why_ignored;

/// The maximum length of a message, in characters. An escaped message then stays below 8 KiB.
const MESSAGE_MAX: usize = 2000;

/// Puts the status together.
pub(super) fn status(observed: &Observed, plan: &Plan) -> OwnedStatus {
    let etcd = &observed.inputs.etcd;
    let mut status = plan.status.clone();
    status.conditions = conditions::conditions(observed, plan);
    status.members = if observed.is_new_cluster { Vec::new() } else { members::members(observed) };
    status.former_clusters = former_clusters(observed, &plan.status);
    status.other_voters = other_voters(observed);
    status.cluster_version = cluster_version(observed).map(|version| version.to_string());
    record_authentication(observed, &mut status);
    let way_out = stall::recommend_way_out(observed, plan, &status);
    status.recommendations = recommend(observed, &status);
    status.recommendations.extend(way_out);

    status.peer_url_tls_enabled = do_all_peers_require_tls(observed).then_some(true);
    if let Some(secrets) = &observed.inputs.secrets {
        let name = OwnSecret::Binding.name(&etcd.name);
        // `secret.etcd` is set only if the controller has created the Secret.
        let exists = secrets.iter().any(|secret| secret.name == name && secret.etcd.is_some());
        status.binding = exists.then_some(Binding { name });
    }

    status.last_errors = last_operation::last_errors(observed, plan);
    status.last_operation = Some(last_operation::last_operation(observed, plan));

    let join = observed.join();
    let phase = Phase::now(observed, plan, join.as_ref().is_some_and(Join::is_complete));
    status.phase = Some(phase.to_string());
    status.health = Some(health(&status, phase).to_owned());
    status.join = join.map(|join| join.summary(observed.target.pods));
    status.bootstrap_with_existing_cluster = observed.join_record(time(observed.inputs.now));
    status.data_origin = data_origin::find(observed, &status);

    // Remember a request to restore until there are members, even if the annotation is removed.
    let was_requested = etcd.status.restore_requested == Some(true);
    let is_requested = was_requested || etcd.annotations.contains_key(RESTORE);
    status.restore_requested = (is_requested && !observed.has_members).then_some(true);

    // A stall counts as observed too, since Flux ignores `Stalled` until the generation matches.
    if plan.is_applied || status.holds(ConditionType::Stalled) {
        status.observed_generation = Some(etcd.generation);
    }
    record_replicas(&observed.inputs, &mut status);
    status.ready = Some(is_ready(observed, plan, &status, phase));
    status
}

/// Whether the peer port takes only TLS, both in new pods and in those that are yet to be replaced.
fn do_all_peers_require_tls(observed: &Observed) -> bool {
    let in_new_pods = observed.security.next.peers.level;
    let in_old_pods = observed.security.next.peers.before;
    in_new_pods == TlsLevel::Tls && in_old_pods == TlsLevel::Tls
}

/// Writes which users and passwords the cluster has, and since when.
fn record_authentication(observed: &Observed, status: &mut OwnedStatus) {
    status.authentication_revision = authentication_revision(observed, &status.operations);
    let has_changed =
        status.authentication_revision != observed.inputs.etcd.status.authentication_revision;
    if has_changed || status.passwords_changed_at.is_none() {
        status.passwords_changed_at =
            status.authentication_revision.is_some().then(|| time(observed.inputs.now));
    }
}

/// Writes the fields about the StatefulSet and its pods.
fn record_replicas(inputs: &Inputs, status: &mut OwnedStatus) {
    let etcd = &inputs.etcd;
    let set = inputs.stateful_set();
    status.replicas = Some(set.and_then(|set| set.replicas()?.try_into().ok()).unwrap_or_default());
    status.current_replicas =
        Some(count(inputs.pods.iter().filter(|pod| inputs.is_current(pod)).count()));
    status.ready_replicas = Some(count(inputs.pods.iter().filter(|pod| pod.is_ready).count()));
    status.selector = Some(selector(&etcd.name));

    status.etcd = set.map(|_| CrossVersionRef {
        api_version: Some("apps/v1".to_owned()),
        kind: "StatefulSet".to_owned(),
        name: etcd.name.clone(),
    });
}

/// Returns `status.ready`: whether the cluster is healthy, and matches the spec.
fn is_ready(observed: &Observed, plan: &Plan, status: &OwnedStatus, phase: Phase) -> bool {
    let is_applied = status.observed_generation == Some(observed.inputs.etcd.generation)
        && !plan.is_unfinished(Mechanism::Objects);
    let is_current = is_applied && status.is_up_to_date();

    // Members can have a quorum a moment before their cluster is recorded.
    let has_cluster = phase != Phase::Bootstrapping && observed.inputs.succession().is_none();
    let serves = [ConditionType::Ready, ConditionType::AllMembersReady, ConditionType::Writable]
        .into_iter()
        .all(|kind| status.holds(kind));
    is_current
        && has_cluster
        && serves
        && is_secured(observed, status)
        && !has_endangered_data(status)
}

/// Whether the conditions about TLS and authentication allow `status.ready`.
fn is_secured(observed: &Observed, status: &OwnedStatus) -> bool {
    let is_absent_or_true = |kind| status.find(kind).is_none() || status.holds(kind);
    is_absent_or_true(ConditionType::TlsReady)
        && (is_absent_or_true(ConditionType::AuthenticationReady)
            || do_only_users_await_source(observed, status))
}

/// Whether etcd demands a user and accepts the agents, and only a change of the users waits for the
/// source to leave. That must not block `status.ready`, for which a migration waits before it lets
/// the source leave.
fn do_only_users_await_source(observed: &Observed, status: &OwnedStatus) -> bool {
    let is_enabled_in_etcd = observed.security.authentication == Some(Authentication::Enabled);
    let is_in_spec = observed.security.wanted.authentication.is_some();
    let are_agents_accepted =
        (is_enabled_in_etcd && is_in_spec) || clients::has_user_by_certificate(observed);
    are_agents_accepted
        && status.has_reason(ConditionType::AuthenticationReady, Reason::SharedCluster)
}

/// Returns `status.health`. The first arm that matches decides.
fn health(status: &OwnedStatus, phase: Phase) -> &'static str {
    use ConditionStatus::{False, True};

    let rejects_writes = status.status_of(ConditionType::Writable) == Some(False);
    match status.status_of(ConditionType::Ready) {
        _ if phase == Phase::Hibernated => "Halted",
        _ if matches!(phase, Phase::Bootstrapping | Phase::Joining) => "Provisioning",
        // `Ready` stays `True` during an alarm, since etcd still answers reads. The safeguard is
        // off only in a test of the model.
        _ if rejects_writes && Safeguard::PresentEvidence.is_on() => "NotReady",
        Some(True) if !status.holds(ConditionType::AllMembersReady) => "Critical",
        Some(True) if has_endangered_data(status) => "Critical",
        Some(True) if clients::lacks_authentication(status) => "Critical",
        Some(True) => "Ready",
        Some(False) => "NotReady",
        _ => "Unknown",
    }
}

fn has_endangered_data(status: &OwnedStatus) -> bool {
    let is_false = |kind| status.status_of(kind) == Some(ConditionStatus::False);
    is_false(ConditionType::DataVolumesReady) || is_false(ConditionType::MembersAgree)
}

fn count(number: usize) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}

/// Formats a time for a condition, in whole seconds.
pub(crate) fn time(moment: Timestamp) -> String {
    Timestamp::from_second(moment.as_second()).unwrap_or(moment).to_string()
}
