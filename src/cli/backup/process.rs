//! Starts and interrupts the processes of `backup`.

use std::ffi::OsString;

use super::{end_progress, failed};
use crate::backup::supervisor::{confine, exec, is_supervised, supervise};
use crate::backup::tools::EXEC;
use crate::base::telemetry;
use crate::base::util::signals::Signals;
use crate::cli::{CommandError, run_until_done};

/// Handles three cases before clap parses the arguments:
///
/// 1. `backup exec -- PROGRAM …` becomes PROGRAM, set to exit with its parent. A recovery starts
///    etcd and etcdutl this way.
/// 2. `backup run --report`, as in a member's pod, becomes a supervisor, which runs the same
///    command as a child and restarts it. So not even an invalid flag ends the container.
/// 3. That child limits its memory and is set to exit with the supervisor, and then goes on.
///
/// Returns `None` if the command is still to be parsed and run: in case 3, and for all others.
pub(crate) fn intercept(arguments: &[OsString]) -> Option<Result<(), CommandError>> {
    let [_, backup, command, rest @ ..] = arguments else { return None };
    if backup != "backup" {
        return None;
    }

    if command == EXEC
        && let [_dashes, program, program_arguments @ ..] = rest
    {
        // `exec` returns only if it fails.
        let error = exec(program, program_arguments);
        return Some(Err(CommandError::Failed(format!(
            "can't run {}: {error}",
            program.display()
        ))));
    }

    let runs_in_pod = command == "run" && rest.iter().any(|flag| flag == "--report");
    if !runs_in_pod {
        return None;
    }
    if is_supervised() {
        confine();
        return None;
    }

    Some(run_until_done(async {
        supervise(arguments.get(1..).unwrap_or_default()).await.map_err(failed)
    }))
}

/// Runs a recovery. A signal drops the future, which kills the child processes and deletes the
/// scratch files.
pub(super) async fn until_signal(
    work: impl Future<Output = Result<(), CommandError>>,
) -> Result<(), CommandError> {
    until_signal_with("nothing was created", work).await
}

/// Runs work until a signal arrives. `left` tells the user what the interruption has left behind.
pub(super) async fn until_signal_with(
    left: &str,
    work: impl Future<Output = Result<(), CommandError>>,
) -> Result<(), CommandError> {
    let mut signals = Signals::listen().map_err(failed)?;
    let number = tokio::select! {
        done = Box::pin(work) => return done,
        number = signals.next() => number,
    };

    end_progress();
    telemetry::write(format!("error: interrupted; {left}\n").as_bytes());
    // The exit status that shells give a process which a signal has ended.
    Err(CommandError::Reported(128 + number))
}
