//! An agent whose standard error isn't read must continue, since it is etcd's parent process. A
//! script takes the place of etcd, so that the test needs neither root nor a bed.

use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use super::pipe::full_pipe;
use super::shop::Shop;
use super::writer::until;

/// Writes more than a pipe can buffer, creates a file once all of it was read, and keeps running.
const TALKATIVE: &str = r#"#!/bin/sh
[ "$1" = --version ] && echo 'etcd Version: 3.6.16' && exit
line=$(printf '%01000d' 0)
for _ in $(seq 300); do echo "$line" >&2; done
echo >"$SAID_ALL"
exec sleep 300
"#;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn unread_log_stops_neither_agent_nor_etcd() {
    let directory = tempfile::tempdir().unwrap();
    let (all_read, etcd) = (directory.path().join("said-all"), directory.path().join("etcd"));

    // Another process writes the script: the kernel doesn't execute a file that a child of this
    // process may still have open.
    let writer = ["-c", "printf %s \"$2\" >\"$1\" && chmod 755 \"$1\"", "sh"];
    assert!(Command::new("sh").args(writer).arg(&etcd).arg(TALKATIVE).status().unwrap().success());

    let (log, _reader) = full_pipe(directory.path());
    let shop = Shop::open(1, directory.path()).await;
    shop.api.put_pod("main-0", "pod-uid");
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "--", env!("CARGO_BIN_EXE_etcd-warden"), "agent"]);
    command.args([
        "--etcd-name",
        "main",
        "--service-endpoints",
        "http://127.0.0.1:1",
        "--kubeconfig",
    ]);
    command.arg(shop.directory().join("kubeconfig")).arg("--data-dir").arg(directory.path());
    command.args(["--listen", &shop.address(0).to_string()]);
    command
        .env("PATH", format!("{}:/usr/bin:/bin", directory.path().display()))
        .env("SAID_ALL", &all_read);
    command.env("POD_NAME", "main-0").env("POD_NAMESPACE", "shop").env("POD_UID", "pod-uid");

    let mut agent = command.stdin(Stdio::null()).stderr(log).spawn().unwrap();
    shop.give_word(1).await;
    until("etcd has said all that it has to say", || all_read.exists());
    kill_process(Pid::from_child(&agent), Signal::TERM).unwrap();
    until("the agent has ended", || agent.try_wait().unwrap().is_some());
    assert!(agent.wait().unwrap().success());
}
