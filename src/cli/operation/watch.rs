//! Follows an operation in the status of its Etcd, and prints its progress.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::WaitArgs;
use super::print::{MessageKind, PrintedSteps};
use crate::admin::remote::operations::{Submitted, end_of_task};
use crate::admin::remote::{RemoteError, RemoteEtcd};
use crate::base::telemetry;
use crate::base::text::escaped;
use crate::base::util::signals::Signals;
use crate::cli::CommandError;
use crate::controller::Etcd;
use crate::etcd::Operation;
use crate::etcd::operation::{OpStage, OpState};

/// Time between two reads of the Etcd.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// After this time without a record in the status, no controller works on the request. A failover
/// of the controller takes less time.
const UNRECORDED_TIMEOUT: Duration = Duration::from_mins(2);

/// Prints the progress of an operation until the operation ends. Returns the final state and
/// message. While the operation is active, an error of `check_active` ends the wait. If the status
/// lacks the operation, the result is looked up in the task of `submitted`.
pub(super) async fn watch(
    remote: &RemoteEtcd,
    etcd: &Etcd,
    is_watched: impl Fn(&Operation) -> bool,
    check_active: impl Fn(&Operation) -> Result<(), CommandError>,
    submitted: Option<&Submitted>,
    wait: &WaitArgs,
) -> Result<(OpState, String), CommandError> {
    let mut signals = Signals::listen()
        .map_err(|error| CommandError::Failed(format!("can't listen for signals: {error}")))?;
    let signal = tokio::select! {
        end = Box::pin(poll(remote, etcd, is_watched, check_active, submitted, wait)) => return end,
        signal = signals.next() => signal,
    };

    let advice = describe_how_to_continue(remote);
    telemetry::write(format!("error: interrupted, and {advice}\n").as_bytes());
    Err(CommandError::Reported(128 + signal))
}

/// Says what goes on once the command stops waiting.
fn describe_how_to_continue(RemoteEtcd { name, namespace, .. }: &RemoteEtcd) -> String {
    format!(
        "the operation continues: follow it with etcd-warden status {name} -n {namespace}, or stop \
         it with etcd-warden cancel {name} -n {namespace}"
    )
}

async fn poll(
    remote: &RemoteEtcd,
    etcd: &Etcd,
    is_watched: impl Fn(&Operation) -> bool,
    check_active: impl Fn(&Operation) -> Result<(), CommandError>,
    submitted: Option<&Submitted>,
    wait: &WaitArgs,
) -> Result<(OpState, String), CommandError> {
    let began = Instant::now();
    let mut unrecorded_since = Instant::now();
    let mut progress = PrintedProgress::default();
    let arguments = format!("{} -n {}", remote.name, remote.namespace);

    loop {
        sleep(wait.timeout.map_or(POLL_INTERVAL, |timeout| timeout.min(POLL_INTERVAL))).await;
        match remote.find().await {
            // Retry after a passing error. Its time doesn't count toward `UNRECORDED_TIMEOUT`,
            // since the controller may be working meanwhile.
            Err(error) if !error.is_final() => {
                let now = Instant::now();
                unrecorded_since = now;
                wait.say(&progress.steps.line(&error.to_person(), MessageKind::Step, now))?;
            }
            Err(error) => return Err(error.into()),
            Ok(found) => {
                // An Etcd that was deleted and created again counts as missing.
                let found = found.filter(|found| found.metadata.uid.as_ref() == Some(&etcd.uid));
                let found = found.ok_or_else(|| remote.missing())?;
                let current = Etcd::read(&found).map_err(RemoteError::from)?;
                let operations = &current.status.operations;
                let end = match operations.iter().find(|operation| is_watched(operation)) {
                    Some(operation) => {
                        unrecorded_since = Instant::now();
                        if operation.is_active() {
                            check_active(operation)?;
                        }
                        progress.print(operation, wait)?
                    }
                    None => end_of_task(remote, submitted).await,
                };

                if let Some(end) = end {
                    return Ok(end);
                }
            }
        }

        if unrecorded_since.elapsed() > UNRECORDED_TIMEOUT {
            return Err(CommandError::Failed(format!(
                "no controller has taken the request, which stays stored: see \
                 etcd-warden status {arguments}"
            )));
        }
        if wait.timeout.is_some_and(|timeout| began.elapsed() >= timeout) {
            let advice = describe_how_to_continue(remote);
            return Err(CommandError::Failed(format!("--timeout is over, and {advice}")));
        }
    }
}

/// The progress that was printed so far.
#[derive(Default)]
struct PrintedProgress {
    /// How many of the operation's results are printed.
    results: usize,
    stage: Option<OpStage>,
    member: Option<String>,
    steps: PrintedSteps,
}

impl PrintedProgress {
    /// Prints new results and steps. Returns the final state and message once the operation has
    /// ended.
    fn print(
        &mut self,
        operation: &Operation,
        wait: &WaitArgs,
    ) -> Result<Option<(OpState, String)>, CommandError> {
        let results: Vec<String> = operation
            .results
            .iter()
            .map(|result| format!("{}: {}", result.member, result.message))
            .collect();
        for result in results.iter().skip(self.results) {
            wait.say(&(escaped(result) + "\n"))?;
        }

        self.results = results.len();
        if operation.is_active() {
            let has_moved = self.stage != operation.stage() || self.member != operation.member;
            self.stage = operation.stage();
            self.member.clone_from(&operation.member);
            let begins_step = has_moved && self.stage.is_some();
            let kind = if begins_step { MessageKind::Step } else { MessageKind::Detail };
            wait.say(&self.steps.line(&operation.message, kind, Instant::now()))?;
            return Ok(None);
        }

        let state = OpState::read(&operation.state).unwrap_or(OpState::Failed);
        let message = escaped(&operation.message);
        // The caller reports any other end than success.
        let is_printed_as_result = results.contains(&operation.message);
        if state == OpState::Succeeded && !is_printed_as_result {
            wait.say(&format!("{message}\n"))?;
        }
        Ok(Some((state, message)))
    }
}
