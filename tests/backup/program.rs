//! Runs `etcd-warden backup`.

use std::ffi::OsString;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use etcd_warden::internal::backup::Object;
use rustix::process::{Pid, Signal, kill_process};

use super::cluster::Cluster;

/// Longer than anything takes on a busy machine.
pub const SOON: Duration = Duration::from_secs(90);

/// Waits until something holds.
#[track_caller]
pub fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + SOON;
    while !holds() {
        assert!(Instant::now() < deadline, "still not: {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Returns a command with etcd's programs in its `PATH`.
pub fn command(directories: &[&Path]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_etcd-warden"));
    let path: OsString = std::env::join_paths(directories).unwrap();
    command.env_clear().env("PATH", path).arg("backup").stdin(Stdio::null());
    command
}

/// Runs a subcommand of `backup` with a cluster's release of etcd.
pub fn run(cluster: &Cluster, arguments: &[&str]) -> Output {
    command(&[&cluster.etcd, &cluster.tools]).args(arguments).output().unwrap()
}

/// Does the same, and expects success.
#[track_caller]
pub fn succeed(cluster: &Cluster, arguments: &[&str]) -> String {
    let output = run(cluster, arguments);
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Does the same, and expects a failure. Returns the message.
#[track_caller]
pub fn fail(cluster: &Cluster, arguments: &[&str]) -> String {
    let output = run(cluster, arguments);
    assert!(!output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stdout));
    String::from_utf8(output.stderr).unwrap()
}

/// A running backup of one member. Dropping it kills it.
pub struct Backup {
    process: Child,
    log: PathBuf,
}

impl Backup {
    /// Backs up a member to a store.
    pub fn start(cluster: &Cluster, member: usize, store: &str, flags: &[&str]) -> Self {
        Self::start_at(&cluster.url(member), cluster, member, store, flags)
    }

    /// Does the same, with another endpoint.
    pub fn start_at(
        endpoint: &str,
        cluster: &Cluster,
        member: usize,
        store: &str,
        flags: &[&str],
    ) -> Self {
        let log =
            cluster.directory().join(format!("backup-{member}-{:08x}.log", fastrand::u32(..)));
        let mut command = command(&[]);
        command
            .args(["run", store, "--endpoint", endpoint, "--data-dir"])
            .arg(cluster.data(member));

        let period: &[&str] = if flags.contains(&"--period") { &[] } else { &["--period", "1s"] };
        command.args(period).args(flags).stderr(File::create(&log).unwrap());
        Self { process: command.spawn().unwrap(), log }
    }

    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    pub fn pid(&self) -> Pid {
        Pid::from_child(&self.process)
    }

    pub fn is_running(&mut self) -> bool {
        self.process.try_wait().unwrap().is_none()
    }

    /// Asks it to end, as an administrator or a kubelet does.
    pub fn terminate(&self) {
        kill_process(Pid::from_child(&self.process), Signal::TERM).unwrap();
    }

    /// Ends it. It uploads the rest first.
    pub fn stop(self) {
        self.terminate();
        self.wait();
    }

    /// Waits until it has failed. Returns its log.
    pub fn wait_for_failure(mut self) -> String {
        until("the backup has ended", || !self.is_running());
        assert!(!self.process.wait().unwrap().success());
        self.log()
    }

    /// Waits until it has ended.
    pub fn wait(mut self) {
        until("the backup has ended", || self.process.try_wait().unwrap().is_some());
        assert!(self.process.wait().unwrap().success(), "{}", self.log());
    }
}

impl Drop for Backup {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.log());
        }
        // It has ended, or ends now.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Returns the objects in a directory that is a store.
pub fn objects(store: &Path) -> Vec<(PathBuf, Object)> {
    let mut found = Vec::new();
    let mut directories = vec![store.to_owned()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            let path = entry.path();
            if path.is_dir() {
                directories.push(path);
            } else if let Some(object) =
                Object::parse(path.strip_prefix(store).unwrap().to_str().unwrap())
            {
                found.push((path, object));
            }
        }
    }

    found
}

/// Returns the index of the last entry in a store.
pub fn last_entry(store: &Path) -> u64 {
    let last = |(_, object)| match object {
        Object::Part(_, part) => part.last.0,
        Object::Full(_, full) => full.min_index.0,
        Object::Note(..) => 0,
    };
    objects(store).into_iter().map(last).max().unwrap_or_default()
}

/// Returns the number of full snapshots in a store.
pub fn count_fulls(store: &Path) -> usize {
    objects(store).iter().filter(|(_, object)| matches!(object, Object::Full(..))).count()
}
