//! Keeps `tests/webhook/audit/sample.log` as the server writes it, and shows what `audit` prints
//! about it.
//!
//! The log is its own source: each record has enough of its request to send that again.

use std::fs;
use std::path::Path;

use etcd_warden::admission::Before;
use serde_json::{Value, json};

use super::generated::{blesses, check_part, path};
use crate::support::reviews::review;
use crate::support::{client, process};

const SAMPLE: &str = "tests/webhook/audit/sample.log";

/// Returns the review that a record is about.
fn review_of(record: &Value) -> Value {
    let manifest = &record["manifest"];
    let mut review = match record["operation"].as_str().unwrap() {
        "CREATE" => review("CREATE", Some(manifest), None),
        "DELETE" => review("DELETE", None, Some(manifest)),
        operation => review(operation, Some(manifest), Some(&stored_object(record))),
    };

    review["request"]["uid"] = record["uid"].clone();
    review["request"]["userInfo"] =
        json!({"username": record["user"]["name"], "groups": record["user"]["groups"]});
    review
}

fn stored_object(record: &Value) -> Value {
    let mut stored = record["manifest"].clone();
    let changes: Vec<Before> = serde_json::from_value(record["before"].clone()).unwrap();
    for change in changes {
        *stored.pointer_mut(change.path.as_str()).unwrap() = change.value.unwrap();
    }
    stored
}

/// Gives a line of a log the time and duration of `fixed`, since these differ in every run.
pub(crate) fn with_times(line: &str, fixed: &Value) -> String {
    let record: Value = serde_json::from_str(line).unwrap();
    let mut line = line.to_owned();
    for key in ["time", "durationMicros"] {
        line = line.replacen(
            &format!("\"{key}\":{}", record[key]),
            &format!("\"{key}\":{}", fixed[key]),
            1,
        );
    }
    line + "\n"
}

/// Runs the program in a folder, and returns what a terminal shows.
pub(crate) fn printed(folder: &Path, arguments: &str) -> String {
    let output = process::command(folder).args(arguments.split(' ')).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// Sends the requests of a log to a server, and returns the server's log.
async fn record_again(log: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    let server = process::spawn(folder.path(), &["--audit", "all", "--audit-log", "audit.log"]);
    let records: Vec<Value> = log.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    for record in &records {
        let answer =
            client::post(server.https, &server.ca, "/validate", &review_of(record).to_string())
                .await;
        assert_eq!(
            answer.allowed(),
            record["decision"] == "allowed",
            "change the manifest of {}",
            record["uid"]
        );
    }

    let written = fs::read_to_string(folder.path().join("audit.log")).unwrap();
    assert_eq!(written.lines().count(), records.len());
    written.lines().zip(&records).map(|(line, record)| with_times(line, record)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn sample_and_output_of_audit_are_up_to_date() {
    let stored = fs::read_to_string(path(SAMPLE)).unwrap();
    let log = record_again(&stored).await;
    if blesses() {
        fs::write(path(SAMPLE), &log).unwrap();
    } else {
        assert!(stored == log, "{SAMPLE}: run BLESS=1 cargo test --test project documentation");
    }

    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("audit.log"), log).unwrap();
    for (page, part, arguments) in [
        ("docs/audit.md", "list", "audit list --since 2026-11-28 audit.log"),
        ("docs/audit.md", "show", "audit show 525e audit.log"),
        ("docs/audit.md", "summary", "audit summary --top 3 audit.log"),
        ("docs/audit.md", "replay", "audit replay --deletion-protection audit.log"),
    ] {
        let output = printed(folder.path(), arguments);
        check_part(page, part, &format!("```text\n$ etcd-warden {arguments}\n{output}```\n"));
    }
}
