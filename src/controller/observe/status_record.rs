//! Keeps a copy of the *lasting* part of the status, which can't be observed again, and restores a
//! lost status from it. Backup tools drop a status, and so can a person.
//!
//! The record is an annotation of the members' ConfigMap. Unlike `<name>-cluster`, that ConfigMap
//! exists before the cluster does, and while one cluster replaces another.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::inputs::Inputs;
use crate::base::member::ClusterId;
use crate::base::member::format::{decode, encode};
use crate::controller::etcd::Etcd;
use crate::controller::safeguard::Safeguard;
use crate::controller::typed::MetadataExt as _;
use crate::etcd::json::own::{read_owned, without_nulls};
use crate::etcd::{
    BOOTSTRAPPED, ConditionStatus, ConditionType, DataOrigin, MemberReadiness, Operation,
    OwnedCondition, OwnedMemberStatus, OwnedStatus, SOURCES_LEFT, Upgrade,
};

/// The annotation that holds the record.
pub(crate) const STATUS_RECORD: &str = "etcd-warden.dev/status-record";

#[derive(Debug, Serialize, Deserialize)]
struct StatusRecord {
    /// The UID of the Etcd.
    etcd: String,
    namespace: String,
    /// The cluster that was recorded last.
    #[serde(default)]
    cluster: Option<ClusterId>,
    status: Value,
}

impl Inputs {
    fn status_record(&self) -> Option<StatusRecord> {
        if !Safeguard::RecallStatus.is_on() {
            return None;
        }
        decode(self.config_map()?.metadata().annotation(STATUS_RECORD)?).ok()
    }

    /// Returns the cluster that this very Etcd has recorded last.
    pub(crate) fn recall_cluster(&self) -> Option<ClusterId> {
        self.status_record().filter(|record| record.etcd == self.etcd.uid)?.cluster
    }

    /// Returns the annotation for a status, unless the ConfigMap has the same annotation already.
    pub(crate) fn next_status_record(
        &self,
        status: &OwnedStatus,
        cluster: Option<ClusterId>,
    ) -> Option<String> {
        let present = self.config_map()?.metadata().annotation(STATUS_RECORD);
        let status = lasting_status(status);
        if present.is_none() && status == OwnedStatus::default() {
            return None;
        }

        let text = encode(&StatusRecord {
            etcd: self.etcd.uid.clone(),
            namespace: self.etcd.namespace.clone(),
            cluster: cluster.or_else(|| self.recall_cluster()),
            status: without_nulls(json!(status)),
        });
        (present != Some(&text)).then_some(text)
    }

    /// Returns the recorded status, if the Etcd has lost its status.
    pub(crate) fn recall_status(&self) -> Option<OwnedStatus> {
        let etcd = &self.etcd;
        let has_status =
            etcd.status.phase.is_some() || lasting_status(&etcd.status) != OwnedStatus::default();
        if has_status {
            return None;
        }

        let record = self.status_record()?;
        let mut status = lasting_status(&read_owned(record.status).ok()?);
        if record.etcd != etcd.uid {
            let is_copy = record.namespace != etcd.namespace;
            status = inherit(status, etcd, is_copy);
        }

        let now = format!("{:.0}", self.now);
        for condition in &mut status.conditions {
            condition.last_transition_time.clone_from(&now);
            condition.last_update_time.clone_from(&now);
        }

        for member in &mut status.members {
            // The role `Member` means a voter. Assume that until the member has reported, so that
            // the PodDisruptionBudget protects it.
            member.role = Some("Member".to_owned());
            member.status = MemberReadiness::Unknown.to_string();
            member.last_transition_time.clone_from(&now);
        }
        (status != OwnedStatus::default()).then_some(status)
    }
}

/// Returns the part of a status that can't be observed again, without messages about progress. All
/// fields are spelled out, so that a new field doesn't compile until it is listed here.
fn lasting_status(status: &OwnedStatus) -> OwnedStatus {
    OwnedStatus {
        conditions: status.conditions.iter().filter_map(lasting_condition).collect(),
        members: status.members.iter().map(lasting_member).collect(),
        operations: status.operations.iter().map(lasting_operation).collect(),
        upgrade: status
            .upgrade
            .clone()
            .map(|upgrade| Upgrade { message: String::new(), ..upgrade }),
        bootstrap_with_existing_cluster: status.bootstrap_with_existing_cluster.clone(),
        other_voters: status.other_voters.clone(),
        bootstrap_attempt: status.bootstrap_attempt,
        bootstrap_volumes: status.bootstrap_volumes.clone(),
        former_clusters: status.former_clusters.clone(),
        data_origin: status.data_origin.clone(),
        authentication_revision: status.authentication_revision.clone(),
        passwords_changed_at: status.passwords_changed_at.clone(),
        autoscaling: status.autoscaling.clone(),

        cluster_version: None,
        observed_generation: None,
        ready: None,
        replicas: None,
        current_replicas: None,
        ready_replicas: None,
        selector: None,
        label_selector: None,
        peer_url_tls_enabled: None,
        etcd: None,
        last_operation: None,
        last_errors: Vec::new(),
        phase: None,
        health: None,
        join: None,
        restore_requested: None,
        binding: None,
        recommendations: Vec::new(),
    }
}

fn lasting_member(member: &OwnedMemberStatus) -> OwnedMemberStatus {
    OwnedMemberStatus {
        name: member.name.clone(),
        id: member.id.clone(),
        ..OwnedMemberStatus::default()
    }
}

fn lasting_operation(operation: &Operation) -> Operation {
    let message = if operation.is_active() { String::new() } else { operation.message.clone() };
    Operation { message, ..operation.clone() }
}

/// Returns a condition without its message and times, if it can't be observed again: it records a
/// past event, a takeover, or that the controller has created the verification job.
fn lasting_condition(condition: &OwnedCondition) -> Option<OwnedCondition> {
    let is_lasting = match condition.kind.parse().ok()? {
        ConditionType::Bootstrapped | ConditionType::SourcesLeft | ConditionType::Left => {
            condition.status == ConditionStatus::True
        }
        ConditionType::TakenOver | ConditionType::VerificationScheduled => true,
        _ => false,
    };

    if !is_lasting {
        return None;
    }

    Some(OwnedCondition {
        kind: condition.kind.clone(),
        status: condition.status.clone(),
        reason: condition.reason.clone(),
        ..OwnedCondition::default()
    })
}

/// Adds a warning to `status.dataOrigin` that the volumes may have been rolled back.
fn note_recreation(origin: DataOrigin, etcd: &Etcd) -> DataOrigin {
    let message = format!(
        "{}. The Etcd was created again at {:.0}: if its volumes came from snapshots, later writes \
         are lost",
        origin.message,
        etcd.created.unwrap_or_default()
    );
    DataOrigin { message, ..origin }
}

/// Returns what a restored or copied Etcd takes from the earlier Etcd: the facts about the data,
/// and nothing that was under way. A copy is in another namespace, and doesn't take the members.
fn inherit(earlier: OwnedStatus, etcd: &Etcd, is_copy: bool) -> OwnedStatus {
    let has_source_left = earlier.holds(ConditionType::SourcesLeft);
    let mut status = OwnedStatus {
        autoscaling: earlier.autoscaling,
        former_clusters: earlier.former_clusters,
        ..OwnedStatus::default()
    };

    if !is_copy {
        status.members = earlier.members;
        status.other_voters = earlier.other_voters;
        status.data_origin = earlier.data_origin.map(|origin| note_recreation(origin, etcd));
    }

    let Some(mut join) = earlier.bootstrap_with_existing_cluster else { return status };
    if !has_source_left {
        // Keep only the source members that the spec lists, and in a copy none. The controller
        // would remove any other recorded member from the cluster, although no person has dropped
        // it from this Etcd's spec.
        let named = etcd.spec.source().map_or_default(|source| source.members.as_slice());
        join.members
            .retain(|member| !is_copy && named.iter().any(|other| other.name == member.name));
    }

    if !join.members.is_empty() {
        status.bootstrap_with_existing_cluster = Some(join);
        status.conditions = earlier.conditions;
        status
            .conditions
            .retain(|condition| [BOOTSTRAPPED, SOURCES_LEFT].contains(&condition.kind.as_str()));
    }
    status
}
