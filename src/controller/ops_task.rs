//! An `EtcdOpsTask`: the request for an operation, and its history. The format extends
//! etcd-druid's.
//!
//! The controller *takes a task up* by recording it as an operation in the Etcd's status. That
//! record is what counts, so that a single write changes an operation's state. The task's status is
//! a copy.

use jiff::Timestamp;
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::etcd::Etcd;
use crate::etcd::checks::Duration;
use crate::etcd::operation::OpState;
use crate::etcd::{GROUP, LastError, LastOperation, Operation, VERSION};

/// Plural and group of the resource.
pub(crate) const TASKS: &str = "etcdopstasks.druid.gardener.cloud";

/// Annotation with the UID that a task had when the controller took it up. A backup tool restores a
/// task without its status and with a new UID, so only this annotation shows that it has run.
pub(super) const HANDLED_AS: &str = "etcd-warden.dev/task-uid";
/// How long a finished task is kept, in seconds, if the task sets no `ttlSecondsAfterFinished`.
const DEFAULT_TTL_SECONDS: u32 = 3600;
/// The kinds of tasks that never expire.
const NEVER_EXPIRING_KINDS: [&str; 2] = ["restore", "revert"];
/// How long a full snapshot may take, in seconds, if the Etcd has no time limit for snapshots.
const DEFAULT_SNAPSHOT_SECONDS: u64 = 900;
/// The shortest time limit that the CRD of tasks accepts, in seconds.
const SNAPSHOT_SECONDS_MIN: u64 = 120;
/// How long a full snapshot may take at most, in seconds.
const SNAPSHOT_SECONDS_MAX: u64 = 24 * 3600;

/// Describes `EtcdOpsTasks` for the API server's client.
pub(crate) fn ops_tasks() -> ApiResource {
    ApiResource::from_gvk_with_plural(
        &GroupVersionKind::gvk(GROUP, VERSION, "EtcdOpsTask"),
        "etcdopstasks",
    )
}

/// Returns how long a full snapshot of an Etcd may take, in seconds.
pub(super) fn snapshot_time(etcd: &Etcd) -> u64 {
    Duration::limit(&etcd.spec.backup.etcd_snapshot_timeout)
        .unwrap_or(DEFAULT_SNAPSHOT_SECONDS)
        .clamp(SNAPSHOT_SECONDS_MIN, SNAPSHOT_SECONDS_MAX)
}

/// Returns a task about a full snapshot of an Etcd.
pub(crate) fn full_snapshot(etcd: &Etcd, name: &str) -> DynamicObject {
    let snapshot = json!({"type": "full", "timeoutSecondsFull": snapshot_time(etcd)});
    let spec = json!({"etcdName": etcd.name, "config": {"onDemandSnapshot": snapshot}});
    DynamicObject::new(name, &ops_tasks()).data(json!({"spec": spec}))
}

/// An `EtcdOpsTask`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct OpsTask {
    pub(crate) name: String,
    pub(super) namespace: String,
    pub(crate) uid: String,
    pub(super) resource_version: String,
    pub(super) created: Timestamp,
    pub(super) is_terminating: bool,
    handled_as: Option<String>,
    pub(super) spec: TaskSpec,
    status: TaskStatus,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct TaskSpec {
    pub(super) etcd_name: String,
    /// The kind of operation, with its parameters.
    pub(super) config: Map<String, Value>,
    pub(super) timeout_seconds: Option<u32>,
    ttl_seconds_after_finished: Option<u32>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct TaskStatus {
    pub(super) state: Option<String>,
    #[serde(rename = "type")]
    kind: Option<String>,
    stage: Option<String>,
    deadline: Option<String>,
    started_at: Option<String>,
    last_transition_time: Option<String>,
    last_operation: Option<LastOperation>,
    last_errors: Option<Vec<LastError>>,
}

/// A write about a task.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum TaskStep {
    /// Change the task's status.
    Report(Box<TaskStatus>),
    /// Delete the task, which has been finished for long enough.
    Delete,
}

impl TaskStatus {
    /// Returns the result, or what the task waits for.
    pub(super) fn message(&self) -> &str {
        self.last_operation.as_ref().map_or("", |last| &last.description)
    }
}

impl OpsTask {
    /// Reads an object of the API server. What can't be read counts as absent.
    pub(crate) fn read(object: &DynamicObject) -> Self {
        let metadata = object.metadata.clone();
        let part = |name| object.data.get(name).unwrap_or(&Value::Null);
        Self {
            name: metadata.name.unwrap_or_default(),
            namespace: metadata.namespace.unwrap_or_default(),
            uid: metadata.uid.unwrap_or_default(),
            resource_version: metadata.resource_version.unwrap_or_default(),
            created: metadata.creation_timestamp.map_or_default(|created| created.0),
            is_terminating: metadata.deletion_timestamp.is_some(),
            handled_as: metadata.annotations.and_then(|mut all| all.remove(HANDLED_AS)),
            spec: TaskSpec::deserialize(part("spec")).unwrap_or_default(),
            status: TaskStatus::deserialize(part("status")).unwrap_or_default(),
        }
    }

    /// Returns a task of which nothing else is known.
    #[cfg(test)]
    pub(super) fn named(name: &str, created: Timestamp, has_ended: bool) -> Self {
        Self {
            created,
            is_terminating: has_ended,
            ..Self::read(&DynamicObject::new(name, &ops_tasks()))
        }
    }

    /// Returns the task's state, or `None` if nothing has happened yet.
    pub(crate) fn state(&self) -> Option<OpState> {
        OpState::read(self.status.state.as_ref()?)
    }

    /// Returns the result, or what the task waits for.
    pub(crate) fn message(&self) -> &str {
        self.status.message()
    }

    /// Whether the task is neither finished nor being deleted.
    pub(crate) fn is_active(&self) -> bool {
        !self.is_terminating && self.state().is_none_or(OpState::is_active)
    }

    /// Whether this is a copy of a task that was taken up before. A `restore` that ran again would
    /// undo all writes since.
    pub(super) fn is_copy(&self) -> bool {
        self.handled_as.as_ref().is_some_and(|uid| *uid != self.uid)
    }

    /// Whether the task was taken up, but still lacks the annotation by which a copy is recognized.
    pub(super) fn lacks_mark(&self) -> bool {
        !self.is_terminating && self.state().is_some() && self.handled_as.is_none()
    }

    /// Whether the task waits for its record in the status of this Etcd.
    pub(crate) fn is_new_to(&self, etcd: &Etcd) -> bool {
        self.spec.etcd_name == etcd.name
            && self.is_active()
            && etcd.status.operations.iter().all(|operation| operation.id != self.uid)
    }

    /// Decides the next write for the task, given the operations of its Etcd. `operations` is
    /// `None` if there is no such Etcd.
    pub(super) fn next(
        &self,
        operations: Option<&[Operation]>,
        now: Timestamp,
    ) -> Option<TaskStep> {
        if self.is_terminating {
            return None;
        }

        if !self.is_active() {
            return self.has_expired(now).then_some(TaskStep::Delete);
        }

        if self.is_copy() {
            let message = format!(
                "it is a copy of a task that was taken up before. To run it again, create it \
                 without the annotation {HANDLED_AS}"
            );
            return self.report_step(&self.unrecorded_outcome("ERR_COPIED_TASK", message), now);
        }
        let Some(operations) = operations else {
            return self.report_step(&self.missing_etcd_outcome(), now);
        };

        let operation = operations.iter().find(|operation| operation.id == self.uid)?;
        self.report_step(operation, now)
    }

    /// Whether a finished task has been kept for long enough.
    fn has_expired(&self, now: Timestamp) -> bool {
        // GitOps would create a deleted task again. These kinds would then run again, and undo all
        // writes since their point in time.
        if self.spec.config.keys().any(|kind| NEVER_EXPIRING_KINDS.contains(&kind.as_str())) {
            return false;
        }

        let Some(ended) = &self.status.last_transition_time else { return false };
        let Ok(ended) = ended.parse::<Timestamp>() else { return false };
        let kept = self.spec.ttl_seconds_after_finished.unwrap_or(DEFAULT_TTL_SECONDS);
        now.duration_since(ended).as_secs() >= i64::from(kept)
    }

    fn missing_etcd_outcome(&self) -> Operation {
        let name = &self.spec.etcd_name;
        let namespace = &self.namespace;
        let message = if name.is_empty() {
            "spec.etcdName is missing: name an Etcd of this namespace".to_owned()
        } else {
            format!(
                "spec.etcdName: namespace {namespace} has no Etcd {name:?}, or it is being deleted"
            )
        };
        self.unrecorded_outcome("ERR_GET_ETCD", message)
    }

    /// Returns the outcome of a task that has no record in an Etcd.
    fn unrecorded_outcome(&self, code: &str, message: String) -> Operation {
        let state = if self.state() == Some(OpState::InProgress) {
            OpState::Failed
        } else {
            OpState::Rejected
        };
        Operation {
            kind: self.spec.config.keys().next().cloned().unwrap_or_default(),
            state: state.name().to_owned(),
            code: Some(code.to_owned()),
            started_at: self.status.started_at.clone(),
            message,
            ..Operation::default()
        }
    }

    /// Returns the write that copies an operation into the task's status, or `None` if state and
    /// message are unchanged. The other fields aren't compared, since etcd-druid's CRD drops some.
    fn report_step(&self, operation: &Operation, now: Timestamp) -> Option<TaskStep> {
        // `phase` and `progress` are etcd-druid's type and state of `status.lastOperation`.
        let (state, phase, progress) = match OpState::read(&operation.state)? {
            OpState::Pending => (OpState::Pending, "Admit", "InProgress"),
            OpState::Rejected => (OpState::Rejected, "Admit", "Failed"),
            OpState::InProgress => (OpState::InProgress, "Execution", "InProgress"),
            OpState::Succeeded => (OpState::Succeeded, "Execution", "Completed"),
            OpState::Failed | OpState::Cancelled => (OpState::Failed, "Execution", "Failed"),
        };

        let is_new = self.state() != Some(state);
        if !is_new && self.message() == operation.message {
            return None;
        }

        let now = format!("{now:.0}");
        let description = operation.message.clone();
        let last_errors = operation.code.clone().map(|code| {
            vec![LastError { code, description: description.clone(), observed_at: now.clone() }]
        });

        Some(TaskStep::Report(Box::new(TaskStatus {
            state: Some(state.name().to_owned()),
            kind: Some(operation.kind.clone()),
            stage: operation.stage.clone(),
            deadline: operation.deadline.clone(),
            started_at: operation.started_at.clone(),
            last_transition_time: if is_new {
                Some(now.clone())
            } else {
                self.status.last_transition_time.clone()
            },
            last_errors,
            last_operation: Some(LastOperation {
                kind: phase.to_owned(),
                state: progress.to_owned(),
                description,
                run_id: self.uid.clone(),
                last_update_time: now,
            }),
        })))
    }
}
