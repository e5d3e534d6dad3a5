//! Tests that a broken or rotated standard error only loses log lines.

use std::fs::File;

use rustix::process::Signal;

use crate::support::client::{connect, plain};
use crate::support::pipe::full_pipe;
use crate::support::process::{Process, spawn_with_log};
use crate::support::{accepted, rejected, until};

/// Number of rejections. Their log lines take more room than a pipe has.
const REJECTIONS: usize = 300;

async fn answers_and_ends(mut server: Process) {
    let mut client = connect(server.https, &server.ca).await;
    for _ in 0..REJECTIONS {
        assert!(!client.post("/validate", &rejected()).await.unwrap().allowed());
    }

    assert!(client.post("/validate", &accepted()).await.unwrap().allowed());
    assert_eq!(plain(server.probes, "/livez").await.status, 200);
    server.signal(Signal::TERM);
    assert!(server.status().success());
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn full_log_stops_neither_reviews_nor_shutdown() {
    let directory = tempfile::tempdir().unwrap();
    let full = File::options().write(true).open("/dev/full").unwrap();
    let server = spawn_with_log(directory.path(), full, &["--drain-time", "0s"]);
    until("lines are dropped and counted", async || {
        let metrics = plain(server.probes, "/metrics").await.body;
        let dropped = metrics
            .lines()
            .find_map(|line| line.strip_prefix("etcd_warden_log_lines_dropped_total "));
        dropped.unwrap().parse::<u64>().unwrap() > 0
    })
    .await;
    answers_and_ends(server).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unread_log_stops_neither_reviews_nor_shutdown() {
    let directory = tempfile::tempdir().unwrap();
    let (log, _reader) = full_pipe(directory.path());
    answers_and_ends(spawn_with_log(directory.path(), log, &["--drain-time", "0s"])).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sighup_of_a_log_rotation_is_survived() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("log");
    let server =
        spawn_with_log(directory.path(), File::create(&log).unwrap(), &["--drain-time", "0s"]);
    for sent in 1..=2 {
        server.signal(Signal::HUP);
        until("it is logged", async || {
            std::fs::read_to_string(&log).unwrap().matches("SIGHUP").count() == sent
        })
        .await;
    }

    answers_and_ends(server).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sigxfsz_of_a_file_size_limit_is_survived() {
    let directory = tempfile::tempdir().unwrap();
    let log = File::create(directory.path().join("log")).unwrap();
    let server = spawn_with_log(directory.path(), log, &["--drain-time", "0s"]);
    server.signal(Signal::XFSZ);
    answers_and_ends(server).await;
}

/// A command that fails has the same exit status if it can't print the reason.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_full_log_changes_no_exit_status() {
    let directory = tempfile::tempdir().unwrap();
    for arguments in [["serve", "--log-level", "a=b=c"], ["audit", "list", "missing.log"]] {
        let full = File::options().write(true).open("/dev/full").unwrap();
        let mut command = crate::support::process::command(directory.path());
        assert_eq!(
            command.args(arguments).stderr(full).status().unwrap().code(),
            Some(2),
            "{arguments:?}"
        );
    }
}
