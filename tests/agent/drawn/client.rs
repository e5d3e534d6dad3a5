//! etcdctl, with the source's credentials. It judges the data after a move.

use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{JoinHandle, spawn};
use std::time::Duration;

use serde_json::Value;

use super::strain::SOURCE_GROUP;
use crate::shop::etcd;
use crate::writer::until;

#[derive(Clone)]
pub struct Client {
    pub hosts: PathBuf,
    /// The flags for TLS and the password.
    pub flags: Vec<String>,
}

/// What a member has, apart from the writer's keys.
#[derive(PartialEq, Eq)]
pub struct Content {
    pub keys: Value,
    pub has_lease: bool,
    pub users: String,
}

impl Client {
    /// Returns a command that resolves the names of all members, and ends with the test.
    pub fn command(&self, program: impl Into<PathBuf>) -> Command {
        let script =
            "mount --bind \"$1\" /etc/hosts && shift && exec setpriv --pdeathsig KILL -- \"$@\"";
        let mut command = Command::new("unshare");
        command.gid(SOURCE_GROUP).env_clear().env("PATH", "/usr/bin:/bin").env("GOGC", "400");
        command.args(["--mount", "sh", "-c", script, "sh"]).arg(&self.hosts).arg(program.into());
        command
    }

    pub fn etcdctl(&self, endpoints: &str, words: &str) -> Command {
        let mut command = self.command(etcd("3.6").join("etcdctl"));
        command.args(&self.flags).args(["--endpoints", endpoints]).args(words.split(' '));
        command
    }

    /// Repeats a command until it succeeds.
    pub fn run(&self, endpoint: &str, words: &str) -> String {
        let mut said = Vec::new();
        until(&format!("ran {words} at {endpoint}"), || {
            let output = self.etcdctl(endpoint, words).output().unwrap();
            said = output.stdout;
            output.status.success()
        });
        String::from_utf8(said).unwrap()
    }

    pub fn members(&self, endpoint: &str) -> Vec<Value> {
        let list: Value = serde_json::from_str(&self.run(endpoint, "member list -w json")).unwrap();
        list["members"].as_array().unwrap().clone()
    }

    pub fn content(&self, endpoint: &str) -> Content {
        let mut keys: Value =
            serde_json::from_str(&self.run(endpoint, "get kept/ --prefix -w json")).unwrap();
        let lease =
            keys["kvs"].as_array().into_iter().flatten().find_map(|key| key["lease"].as_i64());
        let has_lease = lease
            .is_some_and(|lease| self.run(endpoint, "lease list").contains(&format!("{lease:x}")));
        Content { keys: keys["kvs"].take(), has_lease, users: self.run(endpoint, "user list") }
    }

    /// Defragments the members in turn, until the sender is dropped.
    pub fn keep_defragmenting(self, endpoints: Vec<String>) -> Sender<()> {
        let (stop, stopped) = channel();
        spawn(move || {
            for endpoint in endpoints.iter().cycle() {
                self.etcdctl(endpoint, "defrag").output().unwrap();
                if stopped.recv_timeout(Duration::from_secs(3)) != Err(RecvTimeoutError::Timeout) {
                    break;
                }
            }
        });
        stop
    }

    /// Writes to the endpoints in turn, until the sender is dropped. The thread returns the
    /// acknowledged keys.
    pub fn keep_writing(self, endpoints: Vec<String>) -> (Sender<()>, JoinHandle<Vec<String>>) {
        let (stop, stopped) = channel();
        let write = move || {
            let mut acknowledged = Vec::new();
            for (number, endpoint) in endpoints.iter().cycle().enumerate() {
                let key = format!("written/{number}");
                let mut put = self.etcdctl(
                    endpoint,
                    &format!("--dial-timeout=1s --command-timeout=1s put {key} x"),
                );
                acknowledged.extend(put.output().unwrap().status.success().then_some(key));

                if stopped.recv_timeout(Duration::from_secs(2)) != Err(RecvTimeoutError::Timeout) {
                    break;
                }
            }

            acknowledged
        };
        (stop, spawn(write))
    }
}
