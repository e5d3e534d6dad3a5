//! Tests `audit list --follow` while the server writes the log.

use std::fs::OpenOptions;
use std::io::{BufRead, BufReader, Write as _};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};

use serde_json::{Value, json};

use super::logs::{Logged, SAMPLE};
use crate::support::SOON;
use crate::support::client::connect;
use crate::support::process::{command, spawn};
use crate::support::review_of;
use crate::support::until;

/// A running `audit list --follow`. Dropping it kills the process.
struct Following {
    child: Child,
    lines: Receiver<String>,
}

impl Following {
    fn new(mut command: Command) -> Self {
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
        let out = BufReader::new(child.stdout.take().unwrap());
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            for line in out.lines().map_while(Result::ok) {
                // The test may have ended already.
                let _ = sender.send(line);
            }
        });
        Self { child, lines }
    }

    fn uid(&self) -> String {
        let line = self.lines.recv_timeout(SOON).expect("a record");
        let record: Value = serde_json::from_str(&line).unwrap();
        record["uid"].as_str().unwrap().to_owned()
    }
}

impl Drop for Following {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_record_is_missed_or_seen_twice_over_rotations() {
    let directory = tempfile::tempdir().unwrap();
    // The log rotates every few records, so it rotates several times between two reads.
    let flags = ["--audit-log", "audit.log", "--audit-max-size", "3k", "--audit-max-files", "200"];
    let server = spawn(directory.path(), &flags);
    let mut client = connect(server.https, &server.ca).await;
    client.post("/validate", &review_of(-1, "first", "")).await.unwrap();

    let mut follow = command(directory.path());
    follow.args(["audit", "list", "--follow", "--output", "json", "audit.log"]);
    let following = Following::new(follow);
    assert_eq!(following.uid(), "first");

    for number in 0..300 {
        client.post("/validate", &review_of(-1, &format!("number-{number}"), "")).await.unwrap();
    }
    for number in 0..300 {
        assert_eq!(following.uid(), format!("number-{number}"));
    }
    assert!(directory.path().join("audit.log.20").exists(), "it was rotated");
}

/// The program gets no signal when the reader of a pipe goes away.
#[tokio::test(flavor = "multi_thread")]
async fn following_ends_with_its_reader() {
    let directory = tempfile::tempdir().unwrap();
    let server = spawn(directory.path(), &["--audit-log", "audit.log"]);
    let mut client = connect(server.https, &server.ca).await;
    client.post("/validate", &review_of(-1, "first", "")).await.unwrap();

    let mut follow = command(directory.path());
    follow
        .args(["audit", "list", "--follow", "--output", "json", "audit.log"])
        .stdout(Stdio::piped());

    // The test reads the output itself, so nothing sends lines to this channel.
    let mut following = Following { child: follow.spawn().unwrap(), lines: mpsc::channel().1 };
    let mut first = String::new();
    BufReader::new(following.child.stdout.take().unwrap()).read_line(&mut first).unwrap();

    assert!(first.contains("first"), "{first}");
    until("it ends", async || following.child.try_wait().unwrap().is_some()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn steady_stream_delays_no_rejection_by_the_crd() {
    let log = Logged::of("");
    let following = Following::new(log.command(&[
        "list",
        "--follow",
        "--decision=rejected",
        "--output=json",
        "audit.log",
    ]));

    let mut file = OpenOptions::new().append(true).open(log.path("audit.log")).unwrap();
    let mut record: Value = serde_json::from_str(SAMPLE.lines().next().unwrap()).unwrap();
    json_patch::merge(&mut record, &json!({"stage": "mutate", "decision": "found", "code": null}));
    until("a rejection is printed", async || {
        record["time"] = json!(format!("{:.3}", jiff::Timestamp::now()));
        file.write_all(format!("{record}\n").as_bytes()).unwrap();
        following.lines.try_recv().is_ok()
    })
    .await;
}
