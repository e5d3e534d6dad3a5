//! `status.operations`: the one-time requests to a cluster, with their progress and their results.
//!
//! A field is declared as `"jsonName" => rust_name: Type`. `?` makes it an `Option`, and
//! `#[audit(…)]` says which strings the audit log may record. A field's doc comment is its text in
//! the CRD. [`super`] explains the rest.

use crate::base::text::{escaped, shortened};
use crate::etcd::json::fields::owned;
use crate::etcd::json::schema::Time;

/// Longest message of an operation, in characters.
pub(crate) const MESSAGE_MAX: usize = 600;

owned! {
    /// One of `status.operations`.
    pub struct Operation {
        // "Occasion" is the id of a request that no EtcdOpsTask has made.
        /// Identifies the operation: the UID of its EtcdOpsTask, or its occasion.
        "id" => id: String,
        /// What is done, as in spec.config of an EtcdOpsTask.
        #[audit(KEY)]
        "type" => kind: String,
        /// Its parameters, as JSON.
        "parameters" => parameters: String,
        /// What has requested it: Task, Annotation, Schedule, Alarm or Spec.
        #[audit(ENUM)]
        "source" => source: String,
        /// Name of its EtcdOpsTask.
        #[audit(OBJECT_NAME)]
        "task" => task: String?,
        /// Pending, InProgress, Succeeded, Failed, Rejected or Cancelled.
        #[audit(ENUM)]
        "state" => state: String,
        /// The stage that it has reached.
        #[audit(ENUM)]
        "stage" => stage: String?,
        /// The member that this stage is about.
        #[audit(OBJECT_NAME)]
        "member" => member: String?,
        /// Id of the member that it removes from the cluster.
        #[audit(OBJECT_NAME)]
        "memberID" => member_id: String?,
        /// UID of the PVC that the operation deletes once its member is out of the cluster.
        #[audit(OBJECT_NAME)]
        "claimUID" => claim_uid: String?,
        // The next two fields are for `restore`, `recover` and `revert`, which replace the cluster.
        /// Id of the cluster that it prepares, which succeeds the present one.
        #[audit(OBJECT_NAME)]
        "clusterID" => cluster_id: String?,
        /// How many members run for that.
        "replicas" => replicas: u32?,
        /// What it does or waits for, or its result.
        "message" => message: String,
        /// Why it hasn't succeeded, for programs.
        "code" => code: String?,
        /// What the members have done.
        "results" => results: [OperationResult],
        /// How long it may wait without progress.
        "timeoutSeconds" => timeout_seconds: u32,
        /// When it was requested.
        "requestedAt" => requested_at: Time,
        /// When it began.
        "startedAt" => started_at: Time?,
        /// When it fails, unless it makes progress.
        "deadline" => deadline: Time?,
        /// When it ended.
        "endedAt" => ended_at: Time?,
    }
}

owned! {
    /// One of an operation's `results`.
    pub struct OperationResult {
        /// The stage.
        #[audit(ENUM)]
        "stage" => stage: String,
        /// The member.
        #[audit(OBJECT_NAME)]
        "member" => member: String,
        /// What it has done, or why it failed.
        "message" => message: String,
        /// Whether it failed.
        "failed" => failed: bool,
        /// In the stage Inspect: the raft term of the last entry in the member's WAL.
        "lastTerm" => last_term: u64?,
        /// In the stage Inspect: the index of the last entry in the member's WAL.
        "lastIndex" => last_index: u64?,
    }
}

owned! {
    /// One of `status.formerClusters`.
    pub struct FormerCluster {
        /// Id of the cluster.
        #[audit(OBJECT_NAME)]
        "id" => id: String,
        /// How many members it had.
        "members" => members: u32,
        /// When another cluster succeeded it.
        "endedAt" => ended_at: Time,
        /// Whether its data was discarded. Otherwise it is still in the members' volumes.
        "discarded" => discarded: bool,
    }
}

/// How far an operation is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OpState {
    Pending,
    InProgress,
    Succeeded,
    Failed,
    /// The operation was impossible, and never began.
    Rejected,
    Cancelled,
}

impl OpState {
    const ALL: [Self; 6] = [
        Self::Pending,
        Self::InProgress,
        Self::Succeeded,
        Self::Failed,
        Self::Rejected,
        Self::Cancelled,
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::InProgress => "InProgress",
            Self::Succeeded => "Succeeded",
            Self::Failed => "Failed",
            Self::Rejected => "Rejected",
            Self::Cancelled => "Cancelled",
        }
    }

    pub(crate) fn read(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|state| state.name() == name)
    }

    pub(crate) const fn is_active(self) -> bool {
        matches!(self, Self::Pending | Self::InProgress)
    }
}

/// A stage of an operation. The status stores a stage by name. The file of each kind of operation
/// explains its stages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::EnumString)]
pub(crate) enum OpStage {
    #[strum(serialize = "Cancel")]
    Cancel,
    #[strum(serialize = "ClearAlarm")]
    ClearAlarm,
    #[strum(serialize = "Compact")]
    Compact,
    #[strum(serialize = "Compare")]
    Compare,
    #[strum(serialize = "Defragment")]
    Defragment,
    #[strum(serialize = "Discard")]
    Discard,
    #[strum(serialize = "Enable")]
    Enable,
    #[strum(serialize = "Inspect")]
    Inspect,
    #[strum(serialize = "Issue")]
    Issue,
    #[strum(serialize = "Join")]
    Join,
    #[strum(serialize = "Lead")]
    Lead,
    #[strum(serialize = "Overlap")]
    Overlap,
    #[strum(serialize = "Prepare")]
    Prepare,
    #[strum(serialize = "Remove")]
    Remove,
    #[strum(serialize = "Renew")]
    Renew,
    #[strum(serialize = "Replace")]
    Replace,
    #[strum(serialize = "Restart")]
    Restart,
    #[strum(serialize = "Retire")]
    Retire,
    #[strum(serialize = "Snapshot")]
    Snapshot,
    #[strum(serialize = "Spare")]
    Spare,
    #[strum(serialize = "Start")]
    Start,
    #[strum(serialize = "Stop")]
    Stop,
    #[strum(serialize = "Switch")]
    Switch,
    #[strum(serialize = "Sync")]
    Sync,
}

/// What has requested an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OpSource {
    Task,
    Annotation,
    Schedule,
    Alarm,
    /// The spec, or a Secret that the spec names.
    Spec,
}

impl OpSource {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Task => "Task",
            Self::Annotation => "Annotation",
            Self::Schedule => "Schedule",
            Self::Alarm => "Alarm",
            Self::Spec => "Spec",
        }
    }
}

impl Operation {
    /// Whether the operation is queued or running.
    pub(crate) fn is_active(&self) -> bool {
        self.ended_at.is_none()
    }

    pub(crate) fn is(&self, state: OpState) -> bool {
        self.state == state.name()
    }

    pub(crate) fn is_from(&self, source: OpSource) -> bool {
        self.source == source.name()
    }

    /// Sets the operation's message, shortened and escaped.
    pub(crate) fn set_message(&mut self, message: &str) {
        self.message = escaped(&shortened(message, MESSAGE_MAX));
    }

    /// Returns a string from the JSON in `parameters`. The controller also stores values there that
    /// a later stage needs.
    pub(crate) fn parameter(&self, name: &str) -> Option<String> {
        let parameters: serde_json::Value = serde_json::from_str(&self.parameters).ok()?;
        parameters.get(name)?.as_str().map(str::to_owned)
    }

    pub(crate) fn stage(&self) -> Option<OpStage> {
        self.stage.as_ref()?.parse().ok()
    }

    pub(crate) fn is_at(&self, stages: &[OpStage]) -> bool {
        self.stage().is_some_and(|stage| stages.contains(&stage))
    }

    /// Returns the id of the operation's requests to members. A member carries out a request only
    /// once for each id.
    pub(crate) fn request_id(&self) -> String {
        self.task
            .as_ref()
            .map_or_else(|| self.id.clone(), |task| format!("EtcdOpsTask {task} ({})", self.id))
    }

    /// Whether a request with this id belongs to the operation. If an operation makes several
    /// requests, each request appends a comma and a word to the operation's request id.
    pub(crate) fn has_requested(&self, request_id: &str) -> bool {
        request_id
            .strip_prefix(&self.request_id())
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(", "))
    }

    /// Names the operation for a person.
    pub(crate) fn title(&self) -> String {
        format!("{} ({})", self.kind, self.task.as_ref().unwrap_or(&self.id))
    }

    /// Returns what members have done in a stage.
    pub(crate) fn results_of(&self, stage: OpStage) -> impl Iterator<Item = &OperationResult> {
        self.results.iter().filter(move |result| result.stage.parse() == Ok(stage))
    }
}
