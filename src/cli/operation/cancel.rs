//! `cancel`: withdraws the request for an operation, which is an `EtcdOpsTask` or an annotation.

use super::WaitArgs;
use super::watch::watch;
use crate::admin::remote::operations::{with_all_operations, withdraw_request};
use crate::base::text::escaped;
use crate::cli::CommandError;
use crate::cli::which::EtcdArgs;
use crate::controller::Etcd;
use crate::controller::operation::{check_cancellable, is_commit_uncertain};
use crate::etcd::Operation;
use crate::etcd::operation::OpState;

fn too_late(title: &str, why: &dyn std::fmt::Display) -> CommandError {
    CommandError::Failed(format!("{title} can't be cancelled: {}", escaped(&why.to_string())))
}

/// Checks that a cancellation can still succeed.
fn check_in_time(operation: &Operation, wait: &WaitArgs) -> Result<(), String> {
    // The controller has asked for a member's removal, but perhaps no agent carries it out. The
    // controller then still accepts the cancellation. With `--no-wait`, the command can't wait to
    // see which happens, and reports that it is too late.
    if is_commit_uncertain(operation) && !wait.no_wait {
        return Ok(());
    }
    check_cancellable(operation).map_err(|why| why.to_string())
}

pub(super) async fn cancel(
    etcd_args: &EtcdArgs,
    which: Option<&str>,
    wait: &WaitArgs,
) -> Result<(), CommandError> {
    let remote = etcd_args.connect().await?;
    let (etcd, unrecorded_tasks) = with_all_operations(&remote).await?;
    if !unrecorded_tasks.is_empty() {
        return Err(CommandError::Failed(escaped(&format!(
            "no controller has taken a request yet: to take it back, run \
             kubectl delete etcdopstasks {} -n {}",
            unrecorded_tasks.into_iter().map(|task| task.name).collect::<Vec<_>>().join(" "),
            remote.namespace
        ))));
    }

    let operation = choose_operation(&etcd, which)?;
    let title = escaped(&operation.title());
    check_in_time(operation, wait).map_err(|why| too_late(&title, &why))?;

    withdraw_request(&remote, operation).await?.map_err(|why| too_late(&title, &why))?;
    if wait.no_wait {
        wait.say(&format!("the request for {title} is taken back\n"))?;
        return wait.conclude(
            &remote,
            operation.task.as_deref(),
            &operation.state,
            &operation.message,
        );
    }

    if is_commit_uncertain(operation) {
        wait.say(
            "waiting to see whether the member has left already; this can take two minutes\n",
        )?;
    }

    // Stop waiting once the operation can no longer be cancelled: its remaining steps may need an
    // action of the person who is waiting for this command.
    let check_active = |latest: &Operation| {
        check_in_time(latest, wait).map_err(|why| {
            CommandError::Failed(format!(
                "the request is taken back, but {title} goes on to its next safe step: {}",
                escaped(&why)
            ))
        })
    };
    match watch(&remote, &etcd, |other| other.id == operation.id, check_active, None, wait).await? {
        (OpState::Cancelled, message) => {
            wait.say(&format!("{title} is cancelled\n"))?;
            wait.conclude(&remote, operation.task.as_deref(), OpState::Cancelled.name(), &message)
        }
        (state, message) => {
            Err(too_late(&title, &format!("it has ended first, as {}: {message}", state.name())))
        }
    }
}

/// Finds the active operation that `which` names or, without a name, the only active operation.
fn choose_operation<'a>(
    etcd: &'a Etcd,
    which: Option<&str>,
) -> Result<&'a Operation, CommandError> {
    let active = || etcd.status.operations.iter().filter(|operation| operation.is_active());
    let titles = escaped(&active().map(Operation::title).collect::<Vec<_>>().join(", "));

    let meant = active().filter(|operation| which.is_none_or(|name| is_called(operation, name)));
    match meant.collect::<Vec<_>>()[..] {
        [only] => Ok(only),
        [] if titles.is_empty() => {
            Err(CommandError::Failed(format!("no operation of {} is queued or running", etcd.name)))
        }
        _ => Err(CommandError::Usage(format!(
            "name one of these operations, by its type or by what is in brackets: {titles}"
        ))),
    }
}

/// Whether `name` is an operation's task, id or type.
fn is_called(operation: &Operation, name: &str) -> bool {
    // The command is `replace-member`, and the type `replaceMember`.
    operation.task.as_deref() == Some(name)
        || operation.id == name
        || operation.kind.eq_ignore_ascii_case(&name.replace('-', ""))
}
