//! Follows the README and the server's page as a new user does, and shows there what the program answers.

use std::fmt::Write;
use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::generated::{check_part, path};
use super::sample::{printed, with_times};
use crate::support::client;
use crate::support::process::{Process, spawn};

/// The review that the README sends.
const REVIEW: &str = "examples/join-broken.review.json";

/// Makes an answer readable. [`exchange`] does the same without jq, which the tests don't require.
const JQ: &str =
    r#"jq -r '.response | "allowed: \(.allowed)", (.status.details.causes[]? | "", .field, .message)'"#;

/// Width of an answer on a page. A terminal wraps the lines, and a page would cut off the fix.
const WIDTH: usize = 90;

fn read(file: &str) -> String {
    fs::read_to_string(path(file)).unwrap()
}

/// Sends the review in a file. Returns the `curl` command that does the same, and what it prints.
async fn exchange(server: &Process, file: &str) -> String {
    let answer = client::post(server.https, &server.ca, "/validate", &read(file)).await;
    let review: Value = serde_json::from_str(&answer.body).unwrap();
    let mut output = format!("allowed: {}\n", answer.allowed());
    let wrapped = textwrap::Options::new(WIDTH).word_splitter(textwrap::WordSplitter::NoHyphenation);
    let wrapped = wrapped.break_words(false);
    for cause in review["response"]["status"]["details"]["causes"].as_array().into_iter().flatten() {
        let field = cause["field"].as_str().unwrap();
        let message = textwrap::fill(cause["message"].as_str().unwrap(), &wrapped);
        let _ = writeln!(output, "\n{field}\n{message}");
    }
    format!(
        "```sh\ncurl -sS --cacert certs/ca.crt -H 'Content-Type: application/json' \\\n  \
         -d @{file} \\\n  https://127.0.0.1:9443/validate |\n  {JQ}\n```\n\n```text\n{output}```\n"
    )
}

/// What a reader of the README has after its `curl` command.
pub(crate) struct Tour {
    /// The folder with the audit log.
    pub(crate) folder: TempDir,
    exchange: String,
}

impl Tour {
    pub(crate) async fn take() -> Self {
        let readme = read("README.md");
        let flags = readme.lines().find_map(|line| line.strip_prefix("    cargo run -- serve ")).unwrap();
        let folder = tempfile::tempdir().unwrap();
        let server = spawn(folder.path(), &flags.split(' ').collect::<Vec<_>>());
        let exchange = exchange(&server, REVIEW).await;
        drop(server);

        let log = folder.path().join("audit.log");
        let record = fs::read_to_string(&log).unwrap();
        let times = json!({"time": "2026-11-28T12:00:00.000Z", "durationMicros": 100});
        fs::write(log, with_times(record.trim_end(), &times)).unwrap();
        Self { folder, exchange }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn readme_shows_the_answer_and_its_record() {
    let review: Value = serde_json::from_str(&read(REVIEW)).unwrap();
    let example: Value = serde_saphyr::from_str(&read("examples/join-broken.yaml")).unwrap();
    assert_eq!(review["request"]["object"], example);

    let tour = Tour::take().await;
    let arguments = "audit list audit.log";
    let list = printed(tour.folder.path(), arguments);
    for rule in ["bootstrap-peer-url-scheme", "bootstrap-peer-url-host"] {
        assert!(tour.exchange.contains(rule) && list.contains(rule), "{}{list}", tour.exchange);
    }
    check_part("README.md", "answer", &tour.exchange);
    check_part(
        "README.md",
        "audit",
        &format!("```sh\ncargo run -q -- {arguments}\n```\n\n```text\n{list}```\n"),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_page_shows_both_answers() {
    let folder = tempfile::tempdir().unwrap();
    let server = spawn(folder.path(), &[]);
    for (part, fixture, verdict) in [
        ("rejected", "rejected-http-with-peer-tls.json", "allowed: false"),
        ("accepted", "accepted-peer-tls-alone.json", "allowed: true"),
    ] {
        let shown = exchange(&server, &format!("fixtures/bootstrap-peer-url-scheme/{fixture}")).await;
        assert!(shown.contains(verdict), "{shown}");
        check_part("docs/server.md", part, &shown);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn fixtures_of_the_readme_break_the_rule_of_their_row() {
    let folder = tempfile::tempdir().unwrap();
    let server = spawn(folder.path(), &[]);
    let readme = read("README.md");
    let rows: Vec<&str> = readme.lines().filter(|line| line.contains("](fixtures/")).collect();
    assert_eq!(rows.len(), 5);
    for row in rows {
        for link in row.split("](fixtures/").skip(1) {
            let (fixture, _) = link.split_once(')').unwrap();
            let (id, _) = fixture.split_once('/').unwrap();
            assert!(row.contains(&format!("[`{id}`](docs/rules/{id}.md)")), "{row}");
            let shown = exchange(&server, &format!("fixtures/{fixture}")).await;
            assert!(shown.contains("allowed: false") && shown.contains(&format!("[{id}]")), "{shown}");
        }
    }
}

/// The README leaves out only comments. Without `matchConditions`, for example, an outage would block every status update.
#[test]
fn registration_of_the_readme_is_the_installed_one() {
    let installed = read("manifests/base/registration.yaml");
    let mut documents = installed.split("---\n");
    let validating = documents.find(|it| it.contains("kind: ValidatingWebhookConfiguration")).unwrap();
    let lines: Vec<&str> = validating.lines().filter(|line| !line.trim_start().starts_with('#')).collect();
    check_part("README.md", "registration", &format!("```yaml\n{}\n```\n", lines.join("\n")));
}
