//! Stores, finds and withdraws the requests for operations: `EtcdOpsTasks`, and annotations of the
//! Etcd.

use std::fmt;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::core::DynamicObject;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{RemoteError, RemoteEtcd};
use crate::base::kubernetes::{CallError, Target};
use crate::base::text::escaped;
use crate::controller::operation::{OpRequest, annotation_of, check_rivals_in_status};
use crate::controller::{Etcd, OpsTask, TASKS, ops_tasks};
use crate::etcd::operation::{OpSource, OpStage, OpState};
use crate::etcd::{ConditionType, Operation};

/// What the API server does with a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteMode {
    Store,
    /// Checks the write, and stores nothing.
    DryRun,
}

/// A stored request.
pub(crate) enum Submitted {
    Task(Box<OpsTask>),
    Annotation { name: &'static str, time: String },
}

impl Submitted {
    pub(crate) fn task(&self) -> Option<&str> {
        match self {
            Self::Task(task) => Some(&task.name),
            Self::Annotation { .. } => None,
        }
    }

    /// Whether this request has led to the operation.
    pub(crate) fn is(&self, operation: &Operation) -> bool {
        match self {
            Self::Task(task) => operation.id == task.uid,
            Self::Annotation { name, time } => {
                operation.is_from(OpSource::Annotation)
                    && annotation_of(&operation.kind) == Some(name)
                    && operation.requested_at == *time
            }
        }
    }
}

impl fmt::Display for Submitted {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Task(task) => write!(formatter, "EtcdOpsTask {}", task.name),
            Self::Annotation { name, .. } => write!(formatter, "annotation {name}"),
        }
    }
}

/// Requests an operation by an `EtcdOpsTask`.
pub(crate) async fn create_task(
    remote: &RemoteEtcd,
    request: &OpRequest,
    mode: WriteMode,
) -> Result<OpsTask, CallError> {
    let spec = json!({"etcdName": remote.name, "config": {&request.kind: request.parameters}});
    let mut task = DynamicObject::new("", &ops_tasks()).data(json!({"spec": spec}));
    task.metadata.name = None;
    task.metadata.generate_name = Some(format!("{}-{}-", remote.name, request.kind.to_lowercase()));

    let target =
        Target { namespace: Some(remote.namespace.clone()), ..Target::all("create", TASKS) };
    let params = PostParams { dry_run: mode == WriteMode::DryRun, ..PostParams::default() };
    Ok(OpsTask::read(&target.call(remote.tasks().create(&params, &task)).await?))
}

/// Requests an operation by an annotation of the Etcd.
pub(crate) async fn annotate(
    remote: &RemoteEtcd,
    request: &OpRequest,
    annotation: &'static str,
    mode: WriteMode,
) -> Result<Submitted, RemoteError> {
    // Whole seconds, since the controller compares this time with the creation times of pods.
    let time = format!("{:.0}", Timestamp::now());
    // The value is `TIME`, or `MEMBER TIME` for an operation on one member.
    let member = request.parameters.get("member").and_then(|member| member.as_str());
    let value = member.map_or_else(|| time.clone(), |member| format!("{member} {time}"));
    patch(remote, &json!({"metadata": {"annotations": {annotation: value}}}), mode).await?;
    Ok(Submitted::Annotation { name: annotation, time })
}

/// Sends a merge patch for the Etcd.
pub(crate) async fn patch(
    remote: &RemoteEtcd,
    change: &Value,
    mode: WriteMode,
) -> Result<(), RemoteError> {
    let params = PatchParams { dry_run: mode == WriteMode::DryRun, ..PatchParams::default() };
    remote
        .request("patch")
        .call(remote.api().patch(&remote.name, &params, &Patch::Merge(change)))
        .await?;
    Ok(())
}

/// An earlier request that hasn't ended: an equal one, or one that excludes the new request.
pub(crate) enum Earlier {
    Operation(Box<Operation>),
    /// A task that no controller has recorded yet.
    Task(Box<OpsTask>),
    /// Another request replaces the cluster. The message names it.
    Rival(String),
}

/// Finds an unfinished request that equals or excludes this one, perhaps from an interrupted
/// command or another person. Checks only the kinds of operation that discard data, and so must not
/// run twice.
pub(crate) async fn earlier_request(
    remote: &RemoteEtcd,
    request: &OpRequest,
) -> Result<Option<Earlier>, RemoteError> {
    if !["recover", "replaceMember", "restore", "revert"].contains(&request.kind.as_str()) {
        return Ok(None);
    }

    let (etcd, new_tasks) = with_all_operations(remote).await?;
    let mut active = etcd.status.operations.iter().filter(|operation| operation.is_active());
    if let Some(operation) = active
        .find(|operation| !has_lost_quorum(&etcd, operation) && is_for_request(operation, request))
    {
        return Ok(Some(Earlier::Operation(Box::new(operation.clone()))));
    }

    // A rival is another succession, since only one can replace the cluster at a time.
    if let Err(error) = check_rivals_in_status(&etcd, request) {
        return Ok(Some(Earlier::Rival(error.message)));
    }
    if let Some(task) = new_tasks.iter().find(|task| OpRequest::from_task(task) == *request) {
        return Ok(Some(Earlier::Task(Box::new(task.clone()))));
    }

    let rival = new_tasks
        .iter()
        .find(|task| request.is_succession() && OpRequest::from_task(task).is_succession());
    Ok(rival.map(|OpsTask { name, .. }| {
        Earlier::Rival(format!(
            "EtcdOpsTask {name} replaces the cluster once a controller takes it: wait until it \
             ends, or take it back: kubectl delete etcdopstasks {name} -n {}",
            remote.namespace
        ))
    }))
}

/// Whether the new cluster of an operation has lost its quorum again, and so needs another
/// operation.
fn has_lost_quorum(etcd: &Etcd, operation: &Operation) -> bool {
    let has_new_cluster = operation.cluster_id.is_some();
    // At the stage `Join`, the new cluster has started, and the other members join it.
    has_new_cluster && operation.is_at(&[OpStage::Join]) && !etcd.status.holds(ConditionType::Ready)
}

fn is_for_request(operation: &Operation, request: &OpRequest) -> bool {
    operation.kind == request.kind
        && serde_json::from_str::<Value>(&operation.parameters)
            .is_ok_and(|parameters| parameters == request.parameters)
}

/// Reads the Etcd once the status has all requested operations, or after a few seconds. Also
/// returns the tasks that the status still lacks.
pub(crate) async fn with_all_operations(
    remote: &RemoteEtcd,
) -> Result<(Etcd, Vec<OpsTask>), RemoteError> {
    const POLL_INTERVAL: Duration = Duration::from_millis(500);
    const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

    let began = Instant::now();
    loop {
        let etcd = remote.etcd().await?;
        // An error counts as no tasks, since a user may have no permission to list them.
        let tasks =
            Target::all("list", TASKS).call(remote.tasks().list(&ListParams::default())).await;
        let tasks = tasks.into_iter().flatten().map(|task| OpsTask::read(&task));

        let new: Vec<OpsTask> = tasks.filter(|task| task.is_new_to(&etcd)).collect();
        if new.is_empty() || began.elapsed() > STATUS_TIMEOUT {
            return Ok((etcd, new));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the final state and the message of a request's task, for an operation that the Etcd's
/// status doesn't list. `None` if there is no task to read, or if it is still active.
pub(crate) async fn end_of_task(
    remote: &RemoteEtcd,
    submitted: Option<&Submitted>,
) -> Option<(OpState, String)> {
    let Submitted::Task(task) = submitted? else { return None };
    let target = Target::in_namespace("get", TASKS, &remote.namespace, &task.name);
    let task = OpsTask::read(&target.call(remote.tasks().get(&task.name)).await.ok()?);
    task.state().filter(|state| !state.is_active()).map(|state| (state, escaped(task.message())))
}

/// Why an operation has no request that could be removed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WithdrawalBlocker {
    #[error("it stops if you remove spec.etcd.defragmentationSchedule")]
    Scheduled,
    #[error("the spec asks for it: change that")]
    InSpec,
    #[error("the cluster rejects writes until its databases have room")]
    QuotaAlarm,
}

/// Removes the request for an operation.
pub(crate) async fn withdraw_request(
    remote: &RemoteEtcd,
    operation: &Operation,
) -> Result<Result<(), WithdrawalBlocker>, RemoteError> {
    if let Some(task) = &operation.task {
        let preconditions =
            Some(Preconditions { uid: Some(operation.id.clone()), resource_version: None });
        let params = DeleteParams { preconditions, ..DeleteParams::default() };
        let target = Target::in_namespace("delete", TASKS, &remote.namespace, task);
        match target.call(remote.tasks().delete(task, &params)).await {
            Err(error) if !error.is_not_found() => return Err(error.into()),
            Ok(_) | Err(_) => {}
        }
    } else if operation.is_from(OpSource::Annotation)
        && let Some(annotation) = annotation_of(&operation.kind)
    {
        let change = json!({"metadata": {"annotations": {annotation: null}}});
        patch(remote, &change, WriteMode::Store).await?;
    } else if operation.is_from(OpSource::Schedule) {
        return Ok(Err(WithdrawalBlocker::Scheduled));
    } else if operation.is_from(OpSource::Spec) {
        return Ok(Err(WithdrawalBlocker::InSpec));
    } else {
        // The remaining source is `OpSource::Alarm`.
        return Ok(Err(WithdrawalBlocker::QuotaAlarm));
    }
    Ok(Ok(()))
}
