//! Starts the servers that benchmarks compare, and reads their CPU time.

use std::collections::HashMap;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, fs};

use crate::support::process::{self, Process};

/// The flags that the manifests set. The benchmarks' Etcds join a source without TLS.
pub const SHIPPED_FLAGS: [&str; 4] = [
    "--controller-user=controller",
    "--audit-log=-",
    "--audit-after-mutation",
    "--rule-levels=require-tls=off",
];

/// A server in a process of its own.
pub struct Server {
    pub name: String,
    pub https: SocketAddr,
    pub process: Child,
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Server {
    /// Starts a program that prints the address that it listens on.
    pub fn start(name: &str, command: &mut Command) -> Self {
        let mut process = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let https = line.trim().parse().expect("an address");
        Self { name: name.to_owned(), https, process }
    }

    /// Takes over a running build of etcd-warden.
    pub fn from_process(program: &Path, mut process: Process) -> Self {
        let placeholder = Command::new("true").spawn().unwrap();
        Self {
            name: file_name(program),
            https: process.https,
            process: std::mem::replace(&mut process.child, placeholder),
        }
    }

    /// Builds the Go webhook in `directory`, and starts it with `tls.crt` and `tls.key` from there.
    pub fn start_peer(host: &str, directory: &Path) -> Self {
        let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("benches/peer");
        let program = directory.join("peer");
        let built =
            Command::new("go").arg("build").arg("-o").arg(&program).current_dir(sources).status();
        assert!(built.expect("Go is installed").success());

        let mut command = process::isolated("setpriv", directory);
        command.args(["--pdeathsig", "KILL", "--"]).arg(program);
        command.args(["-listen", &format!("{host}:0"), "-cert", "tls.crt", "-key", "tls.key"]);
        Self::start("controller-runtime", &mut command)
    }
}

/// Returns the builds that `PROGRAMS` names, or else that of this source tree.
pub fn programs() -> Vec<PathBuf> {
    let list = env::var_os("PROGRAMS").unwrap_or_else(|| env!("CARGO_BIN_EXE_etcd-warden").into());
    env::split_paths(&list).collect()
}

pub fn file_name(program: &Path) -> String {
    program.file_name().unwrap().display().to_string()
}

/// Returns the number in an environment variable.
pub fn setting(name: &str, default: usize) -> usize {
    env::var(name).map_or(default, |text| text.parse().expect(name))
}

pub fn median(values: &[f64]) -> f64 {
    let mut values = values.to_vec();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Measures the CPU time of a process. Only the counters of its threads have nanoseconds.
pub struct CpuClock {
    process: u32,
    start: HashMap<PathBuf, u64>,
}

impl CpuClock {
    pub fn start(process: &Child) -> Self {
        Self { process: process.id(), start: read_threads(process.id()) }
    }

    pub fn elapsed(&self) -> Duration {
        let since_start =
            |(thread, now): (PathBuf, u64)| now - self.start.get(&thread).unwrap_or(&0);
        Duration::from_nanos(read_threads(self.process).into_iter().map(since_start).sum())
    }
}

fn read_threads(process: u32) -> HashMap<PathBuf, u64> {
    let mut threads = HashMap::new();
    for entry in fs::read_dir(format!("/proc/{process}/task")).unwrap() {
        let thread = entry.unwrap().path();
        // An idle thread may have just exited.
        let Ok(line) = fs::read_to_string(thread.join("schedstat")) else { continue };
        threads.insert(thread, line.split(' ').next().unwrap().parse().unwrap());
    }
    threads
}
