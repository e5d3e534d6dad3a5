//! Requests an operation: by an `EtcdOpsTask`, or by an annotation where no such task can be created.

use jiff::Timestamp;
use kube::api::PostParams;
use kube::core::DynamicObject;
use serde_json::{Value, json};

use super::print::DRY_RUN;
use super::watch::{Submitted, watch, with_all_operations};
use super::{Common, Confirmed, patch};
use crate::cli::format::Output;
use crate::cli::output::confirm;
use crate::cli::{Failure, usage};
use crate::controller::operation::{NO_MEMBER, Request, annotation_of};
use crate::controller::{Etcd, OpsTask, TASKS, ops_tasks};
use crate::etcd::Operation;
use crate::etcd::operation::{Stage, State};
use crate::kubernetes::{CallError, Target};
use crate::remote::Named;
use crate::text::escaped;

/// Checks what the controller would reject at once. Returns what would happen.
pub(super) fn admit(etcd: &Etcd, request: &Request) -> Result<String, Failure> {
    if !etcd.has_finalizer() {
        let (name, namespace) = (&etcd.name, &etcd.namespace);
        return Err(Failure::Failed(format!(
            "{name} isn't run by etcd-warden's controller, which carries operations out: see etcd-warden status {name} -n {namespace}"
        )));
    }
    request.admit(etcd).map_err(|fault| {
        let message = escaped(&fault.message);
        if fault.code == NO_MEMBER { Failure::Usage(message) } else { Failure::Failed(message) }
    })
}

async fn store(named: &Named, request: &Request, dry_run: bool) -> Result<Submitted, Failure> {
    match create_task(named, request, dry_run).await {
        Ok(task) => Ok(Submitted::Task(Box::new(task))),
        // A user may have no permission for tasks, and etcd-druid's definition of them has only snapshots.
        Err(error) if error.is_final() => match annotation_of(&request.kind) {
            Some(annotation) => annotate(named, request, annotation, dry_run).await,
            None if error.is_not_found() => {
                let remedy = "apply manifests/crd/etcdopstasks.yaml of this release";
                Err(Failure::Failed(format!("{}: {remedy}", escaped(&error.to_person()))))
            }
            None => Err(error.into()),
        },
        Err(error) => Err(error.into()),
    }
}

/// Prints a warning, asks, and requests the operation.
pub(super) async fn submit_confirmed(
    named: &Named,
    etcd: &Etcd,
    flags: &Confirmed,
    request: &Request,
    warning: &str,
) -> Result<(), Failure> {
    admit(etcd, request)?;
    // A dry run shows whether the API server would accept the request.
    store(named, request, true).await?;
    flags.common.wait.say(warning)?;
    if !flags.yes && !flags.common.dry_run {
        if flags.common.wait.output != Output::Text {
            return Err(usage("--output json and yaml can't ask: add --dry-run or --yes"));
        }
        confirm(&named.name)?;
    }
    submit(named, etcd, &flags.common, request).await
}

pub(super) async fn submit(
    named: &Named,
    etcd: &Etcd,
    common: &Common,
    request: &Request,
) -> Result<(), Failure> {
    let effect = admit(etcd, request)?;
    let wait = &common.wait;
    let end = |title: &str, task: Option<&str>, (state, message): (State, String)| {
        wait.conclude(named, task, state.name(), &message)?;
        if state == State::Succeeded { Ok(()) } else { Err(Failure::Failed(format!("{title}: {message}"))) }
    };
    let submitted = match earlier_request(named, request).await? {
        Some(Earlier::Operation(first)) => {
            let title = escaped(&first.title());
            wait.say(&format!("{title} is under way already, and isn't requested again\n"))?;
            if common.dry_run || wait.no_wait {
                return wait.conclude(named, first.task.as_deref(), &first.state, &first.message);
            }
            let ended = watch(named, etcd, |operation| operation.id == first.id, None, wait).await?;
            return end(&title, first.task.as_deref(), ended);
        }
        Some(Earlier::Task(task)) => {
            let first = Submitted::Task(task);
            wait.say(&format!("{first} waits for the controller, and isn't requested again\n"))?;
            first
        }
        None => {
            let submitted = store(named, request, common.dry_run).await?;
            if common.dry_run {
                wait.say(&dry_run(etcd, request, &effect))?;
                return wait.conclude(named, None, DRY_RUN, &effect);
            }
            wait.say(&format!("{submitted}: {}\n", escaped(&effect)))?;
            submitted
        }
    };
    if common.dry_run || wait.no_wait {
        return wait.conclude(named, submitted.task(), State::Pending.name(), &effect);
    }
    let ended = watch(named, etcd, |operation| submitted.is(operation), Some(&submitted), wait).await?;
    end(&submitted.to_string(), submitted.task(), ended)
}

/// An equal request that hasn't ended.
enum Earlier {
    Operation(Box<Operation>),
    /// No controller has recorded it yet.
    Task(Box<OpsTask>),
}

/// Finds what a command has requested before it was interrupted, for the kinds that give data up each time.
async fn earlier_request(named: &Named, request: &Request) -> Result<Option<Earlier>, Failure> {
    if !["recover", "replaceMember", "restore", "revert"].contains(&request.kind.as_str()) {
        return Ok(None);
    }
    let (etcd, new) = with_all_operations(named).await?;
    // A new cluster that has lost its quorum again needs another one.
    let is_lost = |operation: &Operation| {
        operation.cluster_id.is_some() && operation.is_at(&[Stage::Join]) && !etcd.status.is_true("Ready")
    };
    let is_same = |operation: &&Operation| {
        operation.kind == request.kind
            && serde_json::from_str::<Value>(&operation.parameters).is_ok_and(|all| all == request.parameters)
    };
    let active = etcd.status.operations.iter().filter(|operation| operation.is_active());
    if let Some(operation) = active.filter(|operation| !is_lost(operation)).find(is_same) {
        return Ok(Some(Earlier::Operation(Box::new(operation.clone()))));
    }
    let task = new.into_iter().find(|task| task.requests(&request.kind, &request.parameters));
    Ok(task.map(|task| Earlier::Task(Box::new(task))))
}

fn dry_run(etcd: &Etcd, request: &Request, effect: &str) -> String {
    let active = etcd.status.operations.iter().filter(|operation| operation.is_active());
    let ahead = active.map(|operation| format!("before it: {}: {}", operation.title(), operation.message));
    // A recovery doesn't wait for the members that it is about.
    let unready = etcd
        .status
        .condition("AllMembersReady")
        .filter(|ready| ready.status != "True" && request.kind != "recover");
    let unready = unready.map(|ready| format!("it may have to wait: {}", ready.message));
    let lines = [format!("dry run, nothing was changed: {effect}")].into_iter().chain(ahead).chain(unready);
    lines.map(|line| escaped(&line) + "\n").collect()
}

async fn create_task(named: &Named, request: &Request, dry_run: bool) -> Result<OpsTask, CallError> {
    let spec = json!({"etcdName": named.name, "config": {&request.kind: request.parameters}});
    let mut task = DynamicObject::new("", &ops_tasks()).data(json!({"spec": spec}));
    task.metadata.name = None;
    task.metadata.generate_name = Some(format!("{}-{}-", named.name, request.kind.to_lowercase()));
    let target = Target { namespace: Some(named.namespace.clone()), ..Target::all("create", TASKS) };
    let params = PostParams { dry_run, ..PostParams::default() };
    Ok(OpsTask::read(&target.call(named.tasks().create(&params, &task)).await?))
}

async fn annotate(
    named: &Named,
    request: &Request,
    annotation: &'static str,
    dry_run: bool,
) -> Result<Submitted, Failure> {
    // The creation times of pods have whole seconds.
    let time = format!("{:.0}", Timestamp::now());
    let member = request.parameters.get("member").and_then(|member| member.as_str());
    let value = member.map_or_else(|| time.clone(), |member| format!("{member} {time}"));
    patch(named, &json!({"metadata": {"annotations": {annotation: value}}}), dry_run).await?;
    Ok(Submitted::Annotation { name: annotation, time })
}
