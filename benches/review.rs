//! The CPU time that a review costs over TLS, alone and with all other calls of its request: here,
//! in a webhook as one writes it with controller-runtime (`peer/`), and in two servers on the same
//! stack that show the floor: one parses the review's JSON, and the other doesn't even do that.
//!
//! `cargo bench --bench review` needs Go for the webhook. Its ratios are in `docs/performance.md`.
//! `PROGRAMS=/one/etcd-warden:/another/etcd-warden` compares these builds with the webhook instead.
//! `REVIEWS` sets the number of reviews in one round, on all connections together.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::panic,
    clippy::cast_precision_loss,
    unreachable_pub,
    dead_code,
    reason = "a benchmark"
)]

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use etcd_warden::Stage;
use etcd_warden::admission::{self, NoReview, Outcome, Policy};
use etcd_warden::internal::admission::timed_out;
use etcd_warden::internal::server::Validator;
use serde_json::Value;

mod bodies;
mod servers;
#[path = "../tests/support/mod.rs"]
mod support;

use servers::{CpuClock, SHIPPED_FLAGS, Server, median, programs, setting};
use support::client::{on_each, post};
use support::process;

const CONNECTIONS: usize = 16;
const ROUNDS: usize = 5;
/// Arguments with which this program is a server without rules.
const PARSES: &str = "--parses";
const CONSTANT: &str = "--constant";

/// Answers every review with the same bytes.
struct Constant {
    /// Whether it parses the review before.
    parses: bool,
}

impl Validator for Constant {
    fn review(&self, _: Stage, review: &[u8]) -> Result<Outcome, NoReview> {
        if self.parses {
            std::hint::black_box(serde_json::from_slice::<Value>(review)?);
        }

        let body = br#"{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","response":{"uid":"705ab4f5-6393-11e8-b7cc-42010a800002","allowed":true}}"#;
        let facts = admission::Facts {
            stage: Stage::Validate,
            operation: "CREATE",
            resource: "etcds",
            decision: admission::Decision::Allowed,
            dry_run: false,
            code: 200,
            rules: Vec::new(),
            warnings: Vec::new(),
            uid: String::new(),
            namespace: String::new(),
            name: String::new(),
            user: String::new(),
        };
        Ok(Outcome {
            body: body.to_vec(),
            facts,
            counts_violations: true,
            record: None,
            warnings: Vec::new(),
        })
    }

    fn timed_out(&self, stage: Stage, body: &[u8], limit: Duration) -> Result<Outcome, NoReview> {
        timed_out(stage, body, limit, &Policy::default())
    }
}

/// One call of a webhook, and whether its answer allows the request.
struct Call {
    path: &'static str,
    review: String,
    is_allowed: bool,
}

impl Server {
    /// Whether it has rules, and is also registered as a mutating webhook.
    fn has_rules(&self) -> bool {
        !self.name.ends_with("no rules")
    }

    /// Returns the resident memory that isn't a mapped file, in kB.
    fn memory(&self) -> f64 {
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", self.process.id())).unwrap();
        let line = status.lines().find(|line| line.starts_with("RssAnon:")).unwrap();
        line.split_whitespace().nth(1).unwrap().parse().unwrap()
    }

    /// Returns the one call of `/validate`.
    fn single_call(&self, review: &str, is_valid: bool) -> Vec<Call> {
        let is_allowed = is_valid || !self.has_rules();
        vec![Call { path: "/validate", review: review.to_owned(), is_allowed }]
    }

    /// Returns the calls that the API server makes for a request. It calls `/mutate` again while
    /// the object has a mark that asks for that.
    async fn all_calls(&self, ca: &Path, review: &str, is_valid: bool) -> Vec<Call> {
        let mut calls = Vec::new();
        let mut review: Value = serde_json::from_str(review).unwrap();
        let mut is_mutating = self.has_rules();
        while is_mutating {
            let text = review.to_string();
            let answer = post(self.https, ca, "/mutate", &text).await;
            calls.push(Call { path: "/mutate", review: text, is_allowed: answer.allowed() });
            if !answer.allowed() {
                assert!(!is_valid, "{}", answer.body);
                return calls;
            }

            let object = &mut review["request"]["object"];
            let answer: Value = serde_json::from_str(&answer.body).unwrap();
            if let Some(patch) = answer["response"]["patch"].as_str() {
                let patch = BASE64_STANDARD.decode(patch).unwrap();
                let patch: json_patch::Patch = serde_json::from_slice(&patch).unwrap();
                json_patch::patch(object, &patch).unwrap();
            }
            let mark = object["metadata"]["selfLink"].as_str().unwrap_or_default();
            is_mutating = mark.ends_with("/found") || mark.ends_with("/deferred");
        }

        calls.extend(self.single_call(&review.to_string(), is_valid));
        calls
    }

    /// Makes the calls `count` times, and returns the server's microseconds of CPU time for once.
    async fn cost(&self, ca: &Path, calls: &Arc<Vec<Call>>, count: usize) -> f64 {
        let clock = CpuClock::start(&self.process);
        on_each(self.https, ca, CONNECTIONS, |_, mut client| {
            let calls = Arc::clone(calls);
            async move {
                for call in (0..count / CONNECTIONS).flat_map(|_| calls.iter()).collect::<Vec<_>>()
                {
                    let answer = client.post(call.path, &call.review).await.unwrap();
                    assert_eq!(answer.status, 200);
                    let is_allowed = answer.body.contains(r#""allowed":true"#);
                    assert_eq!(is_allowed, call.is_allowed, "{}", answer.body);
                }
            }
        })
        .await;
        clock.elapsed().as_secs_f64() * 1e6 / count as f64
    }

    /// Returns the most memory that a large review on each connection takes, in kB.
    async fn peak_memory(&self, ca: &Path) -> f64 {
        let calls = Arc::new(self.single_call(&bodies::large(), true));
        let mut load = std::pin::pin!(self.cost(ca, &calls, 10 * CONNECTIONS));
        let mut peak = 0.0;
        while tokio::time::timeout(Duration::from_millis(1), &mut load).await.is_err() {
            peak = self.memory().max(peak);
        }
        peak
    }
}

/// Runs a server without rules until it is killed.
async fn serve_constant(parses: bool) {
    let server = support::start(|config| {
        config.validate = Arc::new(Constant { parses });
        config.audit = None;

        // The clients trust the CA of the other servers.
        let directory = std::env::current_dir().unwrap();
        config.tls.source = etcd_warden::internal::server::Source::Files {
            certificate: directory.join("certs/tls.crt"),
            key: directory.join("certs/tls.key"),
        };
    });
    println!("{}", server.addresses.https);
    server.done.await.unwrap().unwrap();
}

#[tokio::main]
async fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    if let Some(parses) = arguments.iter().find_map(|argument| match argument.as_str() {
        PARSES => Some(true),
        CONSTANT => Some(false),
        _ => None,
    }) {
        return serve_constant(parses).await;
    }

    // `cargo test --benches` only wants to know that it builds.
    if !arguments.iter().any(|argument| argument == "--bench") {
        return;
    }

    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    let without_rules = |name, argument| {
        Server::start(name, Command::new(&arguments[0]).arg(argument).current_dir(at))
    };

    let mut servers = Vec::new();
    for program in programs() {
        let process = process::spawn_program(&program, at, &SHIPPED_FLAGS);
        servers.push(Server::from_process(&program, process));
    }

    if std::env::var_os("PROGRAMS").is_none() {
        servers.extend([
            without_rules("parsing, no rules", PARSES),
            without_rules("no rules", CONSTANT),
        ]);
    }

    servers.push(Server::start_peer("127.0.0.1", &at.join("certs")));
    let ca = at.join("certs/ca.crt");
    compare(&servers, &ca, Extent::Review).await;
    compare(&servers, &ca, Extent::Request).await;

    let peer = servers[servers.len() - 1].peak_memory(&ca).await;
    println!("peak memory for {CONNECTIONS} reviews of 490 KB at once");
    for server in &servers[..servers.len() - 1] {
        let peak = server.peak_memory(&ca).await;
        println!("{:<30}{peak:6.0} kB × {:.2}", server.name, peak / peer);
    }
}

/// What is measured.
#[derive(Clone, Copy, strum::Display)]
enum Extent {
    /// One call of `/validate`.
    #[strum(to_string = "CPU time of a review")]
    Review,
    /// All calls for one request to the API server.
    #[strum(to_string = "CPU time of a whole request")]
    Request,
}

/// Measures the servers in turns, and prints their ratios to the last one.
async fn compare(servers: &[Server], ca: &Path, extent: Extent) {
    let reviews = bodies::usual();
    let count = setting("REVIEWS", 2_000).next_multiple_of(CONNECTIONS);
    let mut costs = vec![vec![Vec::new(); reviews.len()]; servers.len()];
    let mut memory = vec![Vec::new(); servers.len()];
    for _ in 0..=ROUNDS {
        for (column, (name, review)) in reviews.iter().enumerate() {
            let is_valid = !name.ends_with("rejected");
            for (row, server) in servers.iter().enumerate() {
                let calls = match extent {
                    Extent::Review => server.single_call(review, is_valid),
                    Extent::Request => server.all_calls(ca, review, is_valid).await,
                };
                costs[row][column].push(server.cost(ca, &Arc::new(calls), count).await);
                memory[row].push(server.memory());
            }
        }
    }

    // The first round warms up.
    let cost = |row: usize, column: usize| median(&costs[row][column][1..]);
    let peak = |sizes: &[f64]| sizes.iter().copied().fold(0.0, f64::max);
    let peer = servers.len() - 1;
    let names: Vec<String> = reviews.iter().map(|(name, _)| format!("{name:>16}")).collect();
    println!("{:<30}{}  peak memory, and its last round ÷ its second", extent, names.join(" "));

    for (row, server) in servers.iter().enumerate() {
        let cell = |column| {
            format!("{:5.0} µs × {:.3}", cost(row, column), cost(row, column) / cost(peer, column))
        };
        let rounds: Vec<f64> = memory[row].chunks(reviews.len()).map(peak).collect();
        println!(
            "{:<30}{}  {:5.0} kB × {:.2}, {:.2}",
            server.name,
            (0..reviews.len()).map(cell).collect::<Vec<_>>().join(" "),
            peak(&rounds),
            peak(&rounds) / peak(&memory[peer]),
            rounds[ROUNDS] / rounds[1]
        );
    }
}
