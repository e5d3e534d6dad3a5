//! Runs etcd as a child process: starts etcd, reads the output, and stops etcd.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::{Child as Process, Command};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use crate::agent::decide::facts::Member;
use crate::agent::process::log_lines::Lines;
use crate::base::member::{WaitReason, Waiting};
use crate::base::telemetry;
use crate::etcd::Release;

/// Timeout for `etcd --version`.
const VERSION_TIMEOUT: Duration = Duration::from_secs(20);

/// Whether etcd inherits an environment variable of the agent. etcd must get neither `ETCD_*`
/// settings nor proxies, through which etcd would connect to the peers.
fn is_inherited(name: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    !lower.starts_with("etcd_")
        && !matches!(lower.as_str(), "http_proxy" | "https_proxy" | "all_proxy" | "no_proxy")
}

/// The etcd binary.
#[derive(Clone, Debug)]
pub(crate) struct Binary {
    path: PathBuf,
    /// The release that `etcd --version` prints.
    pub release: Release,
}

/// Why there is no usable etcd binary.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoBinary {
    /// There is no etcd in `PATH`.
    #[error(
        "the image has no etcd in its PATH ({0}): etcd-druid's images hold etcd-wrapper instead; \
         give an etcd image with spec.etcd.image or --etcd-image"
    )]
    Missing(String),
    /// The binary can't be run, or doesn't print a release.
    #[error("{} --version: {said}: give an etcd image for this machine", .path.display())]
    Mute {
        /// The binary.
        path: PathBuf,
        /// The output, or why there is none.
        said: String,
    },
}

impl Binary {
    /// Finds etcd in `PATH`, and asks the binary for its release.
    pub(crate) async fn find(search: &std::ffi::OsStr) -> Result<Self, NoBinary> {
        let found = std::env::split_paths(search)
            .map(|directory| directory.join("etcd"))
            .find(|path| path.is_file());
        let path = found.ok_or_else(|| NoBinary::Missing(search.to_string_lossy().into_owned()))?;

        let asked =
            timeout(VERSION_TIMEOUT, command(&path).arg("--version").stdin(Stdio::null()).output())
                .await;
        let output = match asked {
            Ok(Ok(output)) => String::from_utf8_lossy(&output.stdout).into_owned(),
            Ok(Err(error)) => return Err(NoBinary::Mute { path, said: error.to_string() }),
            Err(_) => return Err(NoBinary::Mute { path, said: "no answer".to_owned() }),
        };

        match Release::of_binary(&output) {
            Some(release) => Ok(Self { path, release }),
            None => Err(NoBinary::Mute { path, said: crate::base::text::tail(&output) }),
        }
    }
}

/// A running etcd.
#[derive(Debug)]
pub(crate) struct Child {
    process: Process,
    lines: Arc<Mutex<Lines>>,
    readers: [JoinHandle<()>; 2],
    closed: CancellationToken,
}

/// How etcd exited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Ended {
    /// The reason, as far as etcd's output shows one.
    pub why: WaitReason,
    /// etcd's own message, and the remedy if one is known.
    pub message: String,
}

impl Child {
    /// Starts etcd with a configuration file. Doesn't forward the lines of the hidden log levels.
    pub(crate) fn start(
        binary: &Binary,
        file: &Path,
        hidden_levels: &'static [&str],
    ) -> io::Result<Self> {
        let mut process = command(&binary.path)
            .arg("--config-file")
            .arg(file)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            // A terminal's interrupt must only reach the agent, which then stops etcd.
            .process_group(0)
            .spawn()?;

        let lines = Arc::new(Mutex::new(Lines::default()));
        let closed = CancellationToken::new();
        let readers = [
            forward_output(
                process.stdout.take(),
                Arc::clone(&lines),
                hidden_levels,
                closed.clone(),
            ),
            forward_output(
                process.stderr.take(),
                Arc::clone(&lines),
                hidden_levels,
                closed.clone(),
            ),
        ];
        Ok(Self { process, lines, readers, closed })
    }

    /// Waits until etcd's output is closed, which happens at etcd's exit. Unlike [`Self::ended`],
    /// this doesn't borrow the child.
    pub(crate) fn output_closed(&self) -> WaitForCancellationFutureOwned {
        self.closed.clone().cancelled_owned()
    }

    /// Returns why etcd makes no progress, if the output shows a reason.
    pub(crate) fn complaint(&self) -> Option<(WaitReason, String)> {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner).reason()
    }

    /// Names the given members that have no connection to this member.
    pub(crate) fn unreached<'a>(&self, members: impl Iterator<Item = &'a Member>) -> Vec<String> {
        let lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        members
            .filter(|member| !lines.streams.is_reached_by(member.id))
            .map(Member::title)
            .collect()
    }

    pub(crate) fn is_reached_by(&self, member: crate::base::member::MemberId) -> bool {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner).streams.is_reached_by(member)
    }

    /// Returns the last message about a peer connection that was rejected by this member or by the
    /// peer.
    pub(crate) fn rejected(&self) -> Option<String> {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner).rejected()
    }

    /// Returns what to add to a message about a missing quorum if packets to a peer are lost, and
    /// otherwise an empty text.
    pub(crate) fn network_hint(&self) -> &'static str {
        if self.lines.lock().unwrap_or_else(PoisonError::into_inner).has_peer_timeouts() {
            "; connections to a peer time out: check its node, and the network"
        } else {
            ""
        }
    }

    /// Returns the last host name that etcd couldn't resolve.
    pub(crate) fn unresolved(&self) -> Option<String> {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner).unresolved()
    }

    /// Waits until etcd has exited.
    pub(crate) async fn ended(&mut self) -> Ended {
        let status = self.process.wait().await;
        for reader in self.readers.iter_mut().filter(|reader| !reader.is_finished()) {
            // This reads the rest of etcd's output, unless a process that etcd left behind keeps
            // the pipe open.
            let _ = timeout(Duration::from_secs(1), reader).await;
        }
        self.describe(status)
    }

    fn describe(&self, status: io::Result<ExitStatus>) -> Ended {
        if status.as_ref().is_ok_and(|status| status.signal() == Some(Signal::KILL.as_raw())) {
            // etcd's last output has nothing to do with a kill.
            let message = format!(
                "{}, which is mostly a lack of memory: check the pod's last state and events, and \
                 raise spec.etcd.resources.limits.memory",
                Waiting::KILLED
            );
            return Ended { why: WaitReason::EtcdCrashLooping, message };
        }

        let how = match status {
            Ok(status) => status.to_string(),
            Err(error) => error.to_string(),
        };
        let lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((why, message)) = lines.crash().or_else(|| lines.reason()) {
            return Ended { why, message: format!("etcd ended ({how}): {message}") };
        }

        let last = lines.last().unwrap_or_else(|| "nothing".to_owned());
        Ended {
            why: WaitReason::EtcdCrashLooping,
            message: format!("etcd ended ({how}); it said last: {last}"),
        }
    }

    /// Asks etcd to terminate, and kills an etcd that hasn't exited within `grace`.
    pub(crate) async fn stop(&mut self, grace: Duration) -> io::Result<()> {
        let pid = self.process.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        if let Some(pid) = pid {
            kill_process(pid, Signal::TERM)?;
        }

        match timeout(grace, self.process.wait()).await {
            Ok(ended) => ended.map(drop),
            Err(_) => self.process.kill().await,
        }
    }
}

fn command(path: &Path) -> Command {
    let mut command = Command::new(path);
    let kept = std::env::vars_os().filter(|(name, _)| is_inherited(&name.to_string_lossy()));
    command.env_clear().envs(kept);
    command
}

fn forward_output(
    from: Option<impl AsyncRead + Unpin + Send + 'static>,
    lines: Arc<Mutex<Lines>>,
    hidden_levels: &'static [&str],
    closed: CancellationToken,
) -> JoinHandle<()> {
    tokio::spawn(async move {
        let Some(mut from) = from else { return };
        let mut buffer = vec![0; 8192];
        let mut filter = LevelFilter { hidden_levels, position: LinePosition::LineStart };
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            let bytes = buffer.get(..length).unwrap_or_default();
            lines.lock().unwrap_or_else(PoisonError::into_inner).feed(bytes);
            // An output that can't be written must neither end nor block a member.
            telemetry::write(&filter.apply(bytes));
        }

        closed.cancel();
    })
}

/// Removes the lines of some levels from output that arrives in pieces.
struct LevelFilter<'a> {
    hidden_levels: &'a [&'a str],
    position: LinePosition,
}

/// Where the last piece of output ended. Only the start of a line shows the log level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LinePosition {
    LineStart,
    InShownLine,
    InHiddenLine,
}

impl LevelFilter<'_> {
    /// Returns the bytes of the next piece that are forwarded.
    fn apply(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut output = Vec::new();
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            if self.position == LinePosition::LineStart {
                self.position = if self.has_hidden_level(part) {
                    LinePosition::InHiddenLine
                } else {
                    LinePosition::InShownLine
                };
            }

            if self.position == LinePosition::InShownLine {
                output.extend_from_slice(part);
            }
            if part.ends_with(b"\n") {
                self.position = LinePosition::LineStart;
            }
        }

        output
    }

    fn has_hidden_level(&self, line: &[u8]) -> bool {
        let level = line.strip_prefix(br#"{"level":""#).unwrap_or_default();
        self.hidden_levels.iter().any(|hidden| level.starts_with(hidden.as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a directory with this script as its `etcd`. Another process writes the file: a child
    /// that another thread starts meanwhile would inherit this process's descriptor for a moment,
    /// and a file that is open for writing can't be executed.
    fn script(text: &str) -> (tempfile::TempDir, PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("etcd");
        let write = "printf '#!/bin/sh\\n%s\\n' \"$2\" >\"$1\" && chmod 755 \"$1\"";
        let mut writer = std::process::Command::new("sh");
        assert!(writer.args(["-c", write, "sh"]).arg(&path).arg(text).status().unwrap().success());
        (directory, path)
    }

    const VERSION_LINE: &str = "[ \"$1\" = --version ] && echo 'etcd Version: 3.6.16' && exit";

    #[tokio::test]
    async fn binary_is_found_in_path_with_its_release() {
        let (directory, _) = script(VERSION_LINE);
        let binary = Binary::find(directory.path().as_os_str()).await.unwrap();
        assert_eq!(binary.release.to_string(), "3.6.16");

        let (mute, _) = script("echo nothing");
        let error = Binary::find(mute.path().as_os_str()).await.unwrap_err().to_string();
        assert!(error.contains("nothing"), "{error}");
        assert!(error.contains("image"), "{error}");

        let error = Binary::find("/nowhere".as_ref()).await.unwrap_err().to_string();
        assert!(error.contains("etcd-wrapper"), "{error}");
        assert!(error.contains("--etcd-image"), "{error}");
    }

    async fn run_to_exit(commands: &str) -> Ended {
        let (directory, _) = script(&format!("{VERSION_LINE}\n{commands}"));
        let binary = Binary::find(directory.path().as_os_str()).await.unwrap();
        Child::start(&binary, Path::new("/none"), &[]).unwrap().ended().await
    }

    #[tokio::test]
    async fn exit_is_explained_by_its_output() {
        let ended = run_to_exit("echo 'panic: tocommit(8) is out of range' >&2\nexit 2").await;
        assert_eq!(ended.why, WaitReason::DataLost);
        assert!(ended.message.contains("exit status: 2"), "{ended:?}");
        assert!(ended.message.contains("tocommit(8)"), "{ended:?}");
    }

    #[tokio::test]
    async fn kill_is_not_explained_by_its_output() {
        let ended = run_to_exit("echo 'crc mismatch' >&2\nkill -9 $$").await;
        assert_eq!(ended.why, WaitReason::EtcdCrashLooping);
        assert!(ended.message.contains("memory"), "{ended:?}");
        assert!(!ended.message.contains("crc"), "{ended:?}");
    }

    #[tokio::test]
    async fn stop_kills_a_process_that_ignores_sigterm() {
        for trap in ["", "trap '' TERM"] {
            let (directory, _) =
                script(&format!("{VERSION_LINE}\n{trap}\nwhile :; do sleep 0.05; done"));
            let binary = Binary::find(directory.path().as_os_str()).await.unwrap();
            let mut child = Child::start(&binary, Path::new("/none"), &[]).unwrap();
            child.stop(Duration::from_millis(300)).await.unwrap();
            assert_eq!(child.process.id(), None);
        }
    }

    #[test]
    fn proxy_and_etcd_variables_are_not_passed_on() {
        for (name, kept) in
            [("HTTPS_PROXY", false), ("no_proxy", false), ("ETCD_NAME", false), ("GOGC", true)]
        {
            assert_eq!(is_inherited(name), kept, "{name}");
        }
    }
}
