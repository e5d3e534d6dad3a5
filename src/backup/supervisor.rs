//! Runs programs as children that can't outlive this process, and keeps a pod's backup process from ending its container.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Resource, Rlimit, Signal, kill_process, setrlimit};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use crate::backup::report::{self, OwnPod};
use crate::backup::ship::State;
use crate::kubernetes::Backoff;
use crate::telemetry;
use crate::util::signals::Signals;

/// Is set for a supervised backup process: to why the one before it has exited, or to nothing.
const SUPERVISED: &str = "ETCD_WARDEN_SUPERVISED";
/// How much of the container's memory is left for the supervisor and the kernel, in bytes.
const RESERVE: u64 = 8 * 1024 * 1024;

/// Replaces this process by a program that can't outlive its parent. Returns only if that fails.
pub(crate) fn exec(program: &OsString, arguments: &[OsString]) -> io::Error {
    exit_with_parent();
    std::process::Command::new(program).args(arguments).exec()
}

pub(crate) fn is_supervised() -> bool {
    std::env::var_os(SUPERVISED).is_some()
}

/// Keeps a supervised process from outliving its supervisor, and from using all memory of the container.
pub(crate) fn confine() {
    exit_with_parent();
    // At the cgroup's limit, the kernel would kill the whole container. At this one, only an allocation fails.
    if let Some(limit) = crate::backup::memory::limit().and_then(|limit| limit.checked_sub(RESERVE)) {
        let _ = setrlimit(Resource::Data, Rlimit { current: Some(limit), maximum: Some(limit) });
    }
}

/// Returns why the backup process before this one has exited, if there was one.
pub(crate) fn earlier_fault() -> Option<String> {
    std::env::var(SUPERVISED).ok().filter(|fault| !fault.is_empty())
}

fn exit_with_parent() {
    // Without it, the process only stays if its parent is killed.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
}

/// Runs the backup process again whenever it exits. A container that has ended would make the member unready.
pub(crate) async fn supervise(arguments: &[OsString]) -> io::Result<()> {
    let mut signals = Signals::listen()?;
    let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_mins(1));
    let mut fault = String::new();
    loop {
        let (began, mut is_stopping) = (Instant::now(), false);
        fault = match run_child(arguments, &fault, &mut signals, &mut is_stopping).await {
            Ok((status, _)) if status.success() => return Ok(()),
            Ok((status, said)) => describe_exit(status, &said),
            Err(error) => format!("the backup process can't be started: {error}"),
        };

        if is_stopping {
            return Err(io::Error::other(fault));
        }

        telemetry::write(format!("error: {fault}\n").as_bytes());
        if began.elapsed() > Duration::from_mins(10) {
            backoff.succeeded();
        }

        let pause = async {
            if let Some(pod) = pod_of_environment() {
                // If that fails, the next process reports it.
                let _ = report::write(&pod, &State { fault: Some(fault.clone()), ..State::default() }).await;
            }
            sleep(backoff.failed()).await;
        };

        tokio::select! {
            () = pause => {}
            _ = signals.next() => return Ok(()),
        }
    }
}

/// Runs one backup process, and passes signals on to it. Returns its last line about an error, too.
async fn run_child(
    arguments: &[OsString],
    fault: &str,
    signals: &mut Signals,
    is_stopping: &mut bool,
) -> io::Result<(ExitStatus, String)> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(arguments).env(SUPERVISED, fault).stderr(Stdio::piped()).process_group(0);

    // The stack and the arena of each thread count towards the limit of its memory.
    let mut child = command.env("TOKIO_WORKER_THREADS", "2").env("MALLOC_ARENA_MAX", "1").spawn()?;
    let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    let mut lines = BufReader::new(child.stderr.take().ok_or(io::ErrorKind::BrokenPipe)?).split(b'\n');

    let mut said = String::new();
    loop {
        tokio::select! {
            line = lines.next_segment() => {
                let Ok(Some(line)) = line else { return Ok((child.wait().await?, said)) };
                telemetry::write(&[&line, &b"\n"[..]].concat());
                if line.starts_with(b"error: ") || line.starts_with(b"memory allocation") {
                    said = String::from_utf8_lossy(&line).into_owned();
                }
            }
            _ = signals.next() => {
                *is_stopping = true;
                pid.map(|pid| kill_process(pid, Signal::TERM)).transpose()?;
            }
        }
    }
}

fn describe_exit(status: ExitStatus, said: &str) -> String {
    match said.strip_prefix("error: ") {
        Some(error) => format!("the backup process can't run: {error}"),
        None if said.is_empty() => format!("the backup process has exited ({status})"),
        None => "the backup process ran out of memory: raise spec.backup.resources.limits.memory".to_owned(),
    }
}

fn pod_of_environment() -> Option<OwnPod> {
    let variable = |name| std::env::var(name).ok();
    Some(OwnPod {
        namespace: variable("POD_NAMESPACE")?,
        name: variable("POD_NAME")?,
        uid: variable("POD_UID")?,
    })
}
