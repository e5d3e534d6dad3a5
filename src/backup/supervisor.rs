//! Supervises the backup process in a member's pod, so that a crash doesn't end the container.
//!
//! The container's first process calls [`supervise`], which starts the same program again as its
//! child. The child calls [`confine`], and does the backup. [`exec`] is for a further level: it
//! runs etcd or etcdutl so that they exit with their parent.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Resource, Rlimit, Signal, kill_process, setrlimit};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use crate::backup::memory;
use crate::backup::report::{self, OwnPod};
use crate::backup::ship::State;
use crate::base::kubernetes::Backoff;
use crate::base::telemetry;
use crate::base::util::signals::Signals;

/// The variable that marks a supervised backup process. Its value is why the previous process has
/// exited, or is empty.
const SUPERVISED_VARIABLE: &str = "ETCD_WARDEN_SUPERVISED";
/// How much of the container's memory is left for the supervisor and the kernel, in bytes.
const RESERVED_BYTES: u64 = 8 * 1024 * 1024;
/// A process that has run for longer than this resets the backoff of restarts.
const STABLE_AFTER: Duration = Duration::from_mins(10);

/// Replaces this process by a program that can't outlive its parent. Returns only on failure.
pub(crate) fn exec(program: &OsString, arguments: &[OsString]) -> io::Error {
    exit_with_parent();
    std::process::Command::new(program).args(arguments).exec()
}

pub(crate) fn is_supervised() -> bool {
    std::env::var_os(SUPERVISED_VARIABLE).is_some()
}

/// Keeps a supervised process from outliving its supervisor, and from using all memory of the
/// container.
pub(crate) fn confine() {
    exit_with_parent();
    // At the cgroup's limit, the kernel would kill the whole container. At this lower limit, only
    // an allocation fails.
    if let Some(limit) = memory::limit().and_then(|limit| limit.checked_sub(RESERVED_BYTES)) {
        let _ = setrlimit(Resource::Data, Rlimit { current: Some(limit), maximum: Some(limit) });
    }
}

/// Returns why the previous backup process has exited, or `None` for the first process.
pub(crate) fn earlier_error() -> Option<String> {
    std::env::var(SUPERVISED_VARIABLE).ok().filter(|error| !error.is_empty())
}

fn exit_with_parent() {
    // If this call fails, the only effect is that the process outlives a killed parent.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
}

/// Runs the backup process, and restarts it after each failure: a container that has exited would
/// make the member unready. Returns when the process succeeds, or after a signal to stop.
pub(crate) async fn supervise(arguments: &[OsString]) -> io::Result<()> {
    let mut signals = Signals::listen()?;
    let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_mins(1));
    let mut last_error = String::new();
    loop {
        let began = Instant::now();
        let mut is_stopping = false;
        last_error = match run_child(arguments, &last_error, &mut signals, &mut is_stopping).await {
            Ok((status, _)) if status.success() => return Ok(()),
            Ok((_, Some(cause))) => cause,
            Ok((status, None)) => format!("the backup process has exited ({status})"),
            Err(error) => format!("the backup process can't be started: {error}"),
        };

        if is_stopping {
            return Err(io::Error::other(last_error));
        }

        telemetry::write(format!("error: {last_error}\n").as_bytes());
        if began.elapsed() > STABLE_AFTER {
            backoff.succeeded();
        }

        let pause = async {
            if let Some(pod) = pod_of_environment() {
                let state = State { error: Some(last_error.clone()), ..State::default() };
                // If this report fails, the next process reports the error.
                let _ = report::write(&pod, &state).await;
            }
            sleep(backoff.failed()).await;
        };

        tokio::select! {
            () = pause => {}
            _ = signals.next() => return Ok(()),
        }
    }
}

/// Runs one backup process, and copies its standard error. At a signal, sets `is_stopping` and
/// terminates the process. Returns the exit status, and the last cause of an exit that the process
/// has printed.
async fn run_child(
    arguments: &[OsString],
    previous_error: &str,
    signals: &mut Signals,
    is_stopping: &mut bool,
) -> io::Result<(ExitStatus, Option<String>)> {
    let mut command = Command::new(std::env::current_exe()?);
    command
        .args(arguments)
        .env(SUPERVISED_VARIABLE, previous_error)
        .stderr(Stdio::piped())
        .process_group(0);

    // The child gets few threads and arenas: each stack and arena counts towards its memory limit.
    let mut child =
        command.env("TOKIO_WORKER_THREADS", "2").env("MALLOC_ARENA_MAX", "1").spawn()?;
    let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    let mut lines =
        BufReader::new(child.stderr.take().ok_or(io::ErrorKind::BrokenPipe)?).split(b'\n');

    let mut cause = None;
    loop {
        tokio::select! {
            line = lines.next_segment() => {
                // Standard error ends when the process exits.
                let Ok(Some(line)) = line else { return Ok((child.wait().await?, cause)) };
                telemetry::write(&[&line, &b"\n"[..]].concat());
                cause = describe_exit(&line).or(cause);
            }
            _ = signals.next() => {
                *is_stopping = true;
                if let Some(pid) = pid {
                    kill_process(pid, Signal::TERM)?;
                }
            }
        }
    }
}

/// Says why a backup process exits, if a line of its standard error shows that.
fn describe_exit(line: &[u8]) -> Option<String> {
    if let Some(message) = line.strip_prefix(b"error: ") {
        return Some(format!("the backup process can't run: {}", String::from_utf8_lossy(message)));
    }
    // Rust's allocator writes this before it aborts the process.
    line.starts_with(b"memory allocation").then(|| {
        "the backup process ran out of memory: raise spec.backup.resources.limits.memory".to_owned()
    })
}

fn pod_of_environment() -> Option<OwnPod> {
    let variable = |name| std::env::var(name).ok();
    Some(OwnPod {
        namespace: variable("POD_NAMESPACE")?,
        name: variable("POD_NAME")?,
        uid: variable("POD_UID")?,
    })
}
