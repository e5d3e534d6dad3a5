//! Requests an operation: by an `EtcdOpsTask`, or by an annotation where no such task can be
//! created.

use super::print::DRY_RUN;
use super::watch::watch;
use super::{Common, Confirmed};
use crate::admin::remote::RemoteEtcd;
use crate::admin::remote::operations::{
    Earlier, Submitted, WriteMode, annotate, create_task, earlier_request,
};
use crate::base::text::escaped;
use crate::cli::format::Output;
use crate::cli::output::confirm;
use crate::cli::{CommandError, usage};
use crate::controller::CollectError;
use crate::controller::operation::{NO_MEMBER, OpRequest, annotation_of};
use crate::controller::{Etcd, find_blocker};
use crate::etcd::Operation;
use crate::etcd::operation::OpState;
use crate::etcd::{ConditionStatus, ConditionType};

/// Fails for a request that the controller would reject at once. Otherwise returns a description of
/// the operation's effect.
pub(super) fn admit(etcd: &Etcd, request: &OpRequest) -> Result<String, CommandError> {
    let is_run_by_controller = etcd.has_finalizer();
    if !is_run_by_controller {
        let Etcd { name, namespace, .. } = etcd;
        return Err(CommandError::Failed(format!(
            "{name} isn't run by etcd-warden's controller, which carries operations out: see \
             etcd-warden status {name} -n {namespace}"
        )));
    }

    request.admit(etcd).map_err(|error| {
        let message = escaped(&error.message);
        if error.code == NO_MEMBER {
            CommandError::Usage(message)
        } else {
            CommandError::Failed(message)
        }
    })
}

/// Fails if there is a rival: another `restore`, `recover` or `revert` that is already requested.
/// `submit` checks this too, but only after the person has read and confirmed the plan.
pub(super) async fn check_rivals(
    remote: &RemoteEtcd,
    request: &OpRequest,
) -> Result<(), CommandError> {
    match earlier_request(remote, request).await? {
        Some(Earlier::Rival(why)) => Err(CommandError::Failed(escaped(&why))),
        Some(Earlier::Operation(_) | Earlier::Task(_)) | None => Ok(()),
    }
}

/// Runs the controller's checks for a dry run, whose request never reaches the controller.
async fn check_preflight(
    remote: &RemoteEtcd,
    etcd: &Etcd,
    request: &OpRequest,
) -> Result<(), CommandError> {
    match find_blocker(&remote.cluster.client, etcd, request).await {
        Ok(None) => Ok(()),
        Ok(Some(error)) => Err(CommandError::Failed(escaped(&error.message))),
        Err(CollectError::Call(error)) if error.is_forbidden() => {
            crate::base::telemetry::warn(&format!(
                "the controller may still reject this, since not all was checked: {error}"
            ));
            Ok(())
        }
        Err(error) => Err(CommandError::Failed(escaped(&error.to_string()))),
    }
}

async fn store_request(
    remote: &RemoteEtcd,
    request: &OpRequest,
    mode: WriteMode,
) -> Result<Submitted, CommandError> {
    match create_task(remote, request, mode).await {
        Ok(task) => Ok(Submitted::Task(Box::new(task))),
        // Fall back to an annotation if the task will never be accepted: the user may have no
        // permission for tasks, and etcd-druid's CRD for tasks only knows snapshots.
        Err(error) if error.is_final() => match annotation_of(&request.kind) {
            Some(annotation) => Ok(annotate(remote, request, annotation, mode).await?),
            None if error.is_not_found() => {
                let remedy = "apply manifests/crd/etcdopstasks.yaml of this release";
                Err(CommandError::Failed(format!("{}: {remedy}", escaped(&error.to_person()))))
            }
            None => Err(error.into()),
        },
        Err(error) => Err(error.into()),
    }
}

/// Prints a warning, asks, and requests the operation.
pub(super) async fn submit_confirmed(
    remote: &RemoteEtcd,
    etcd: &Etcd,
    flags: &Confirmed,
    request: &OpRequest,
    warning: &str,
) -> Result<(), CommandError> {
    admit(etcd, request)?;
    // A dry run shows whether the API server would accept the request.
    store_request(remote, request, WriteMode::DryRun).await?;
    flags.common.wait.say(warning)?;

    if !flags.yes && !flags.common.dry_run {
        if flags.common.wait.output != Output::Text {
            return Err(usage("--output json and yaml can't ask: add --dry-run or --yes"));
        }
        confirm(&remote.name)?;
        check_same_cluster(etcd, &remote.etcd().await?)?;
    }
    submit(remote, etcd, &flags.common, request).await
}

/// Fails if the plan that a person has confirmed was for an Etcd or a cluster that is gone by now.
fn check_same_cluster(shown: &Etcd, present: &Etcd) -> Result<(), CommandError> {
    let was_known = |id: &str| shown.status.former_clusters.iter().any(|former| former.id == id);
    let is_replaced = present.status.former_clusters.iter().any(|former| !was_known(&former.id));
    if is_replaced || present.uid != shown.uid {
        return Err(CommandError::Failed(format!(
            "the cluster of {} was replaced after this plan was made. Nothing was changed: run the \
             command again for a new plan",
            shown.name
        )));
    }
    Ok(())
}

/// Requests an operation, and follows it to its end unless the flags say otherwise. If an equal
/// request is found, as after an interrupted command, follows that request instead.
pub(super) async fn submit(
    remote: &RemoteEtcd,
    etcd: &Etcd,
    common: &Common,
    request: &OpRequest,
) -> Result<(), CommandError> {
    let effect = admit(etcd, request)?;
    let wait = &common.wait;

    let submitted = match earlier_request(remote, request).await? {
        Some(Earlier::Rival(why)) => return Err(CommandError::Failed(escaped(&why))),
        Some(Earlier::Operation(first)) => {
            let title = escaped(&first.title());
            wait.say(&format!("{title} is under way already, and isn't requested again\n"))?;
            if common.dry_run || wait.no_wait {
                return wait.conclude(remote, first.task.as_deref(), &first.state, &first.message);
            }

            let is_first = |operation: &Operation| operation.id == first.id;
            let ended = watch(remote, etcd, is_first, |_| Ok(()), None, wait).await?;
            return conclude_ended(remote, wait, &title, first.task.as_deref(), ended);
        }
        Some(Earlier::Task(task)) => {
            let first = Submitted::Task(task);
            wait.say(&format!("{first} waits for the controller, and isn't requested again\n"))?;
            first
        }
        None => {
            let submitted = store_request(remote, request, common.write_mode()).await?;
            if common.dry_run {
                check_preflight(remote, etcd, request).await?;
                wait.say(&describe_dry_run(etcd, request, &effect))?;
                return wait.conclude(remote, None, DRY_RUN, &effect);
            }

            wait.say(&format!("{submitted}: {}\n", escaped(&effect)))?;
            submitted
        }
    };

    if common.dry_run || wait.no_wait {
        return wait.conclude(remote, submitted.task(), OpState::Pending.name(), &effect);
    }

    let is_submitted = |operation: &Operation| submitted.is(operation);
    let ended = watch(remote, etcd, is_submitted, |_| Ok(()), Some(&submitted), wait).await?;
    conclude_ended(remote, wait, &submitted.to_string(), submitted.task(), ended)
}

/// Prints the result of an operation that has ended. Fails unless the operation has succeeded.
fn conclude_ended(
    remote: &RemoteEtcd,
    wait: &super::WaitArgs,
    title: &str,
    task: Option<&str>,
    (state, message): (OpState, String),
) -> Result<(), CommandError> {
    wait.conclude(remote, task, state.name(), &message)?;
    if state == OpState::Succeeded {
        Ok(())
    } else {
        Err(CommandError::Failed(format!("{title}: {message}")))
    }
}

fn describe_dry_run(etcd: &Etcd, request: &OpRequest, effect: &str) -> String {
    let active = etcd.status.operations.iter().filter(|operation| operation.is_active());
    let ahead =
        active.map(|operation| format!("before it: {}: {}", operation.title(), operation.message));

    // `recover` is meant for a cluster with unready members, so it doesn't wait for them.
    let waits_for_members = request.kind != "recover";
    let unready = match etcd.status.find(ConditionType::AllMembersReady) {
        Some(ready) if ready.status != ConditionStatus::True && waits_for_members => {
            Some(format!("it may have to wait: {}", ready.message))
        }
        _ => None,
    };
    let lines =
        [format!("dry run, nothing was changed: {effect}")].into_iter().chain(ahead).chain(unready);
    lines.map(|line| escaped(&line) + "\n").collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::FormerCluster;

    #[test]
    fn confirmed_plan_holds_only_for_the_cluster_shown() {
        let shown = Etcd::default();
        assert!(check_same_cluster(&shown, &shown).is_ok());

        let recreated = Etcd { uid: "new".to_owned(), ..shown.clone() };
        let mut restored = shown.clone();
        let former = FormerCluster { id: "7".to_owned(), ..FormerCluster::default() };
        restored.status.former_clusters.push(former);
        for present in [recreated, restored] {
            assert!(check_same_cluster(&shown, &present).is_err());
        }
    }
}
