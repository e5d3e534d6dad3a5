//! The CPU time that a review of 11 KB costs over TLS: here, in a webhook as one writes it with controller-runtime (`peer/`),
//! and in two servers on the same stack that show the floor: one parses the review's JSON, and the other doesn't even do that.
//!
//! `cargo bench --bench review` needs Go for the webhook. Its ratios are in `docs/performance.md`.
//! `PROGRAMS=/one/etcd-warden:/another/etcd-warden` compares these builds instead, each with the last one.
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

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use etcd_warden::admission::{self, Audited, NoReview, Outcome, Policy};
use etcd_warden::audit::Stage;
use etcd_warden::rules::Settings;
use etcd_warden::server::Validator;

mod bodies;
#[path = "../tests/support/mod.rs"]
mod support;

use support::client::on_each;
use support::process;

const CONNECTIONS: usize = 16;
/// Reviews in one round, on all connections together.
const REVIEWS: usize = 4_000;
const ROUNDS: usize = 5;
/// Arguments with which this program is a server without rules.
const PARSES: &str = "--parses";
const CONSTANT: &str = "--constant";
/// What Linux counts in a second of CPU time.
const TICKS: f64 = 100.0;

/// Answers every review with the same bytes.
struct Constant {
    /// Whether it parses the review before.
    parses: bool,
}

impl Validator for Constant {
    fn review(&self, _: Stage, review: &[u8]) -> Result<Outcome, NoReview> {
        if self.parses {
            std::hint::black_box(serde_json::from_slice::<serde_json::Value>(review)?);
        }
        let body = br#"{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","response":{"uid":"705ab4f5-6393-11e8-b7cc-42010a800002","allowed":true}}"#;
        let facts = admission::Facts {
            stage: Stage::Validate,
            operation: "CREATE",
            resource: "etcds",
            decision: etcd_warden::audit::Decision::Allowed,
            code: 200,
            rules: Vec::new(),
            warnings: Vec::new(),
            uid: String::new(),
            namespace: String::new(),
            name: String::new(),
            user: String::new(),
        };
        Ok(Outcome { body: body.to_vec(), facts, record: None, warnings: Vec::new() })
    }

    fn timed_out(&self, stage: Stage, body: &[u8], limit: Duration) -> Result<Outcome, NoReview> {
        admission::timed_out(stage, body, limit, &Policy::new(&Settings::default(), Audited::Nothing))
    }
}

/// A server in a process of its own.
struct Server {
    name: String,
    https: SocketAddr,
    process: Child,
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Server {
    /// Starts a program that prints the address that it listens on.
    fn start(name: &str, command: &mut Command) -> Self {
        let mut process = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut line).unwrap();
        Self { name: name.to_owned(), https: line.trim().parse().expect("an address"), process }
    }

    /// Returns the CPU time that the process has used, in seconds.
    fn cpu(&self) -> f64 {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.process.id())).unwrap();
        // The name in parentheses may contain spaces. User and system time are the 14th and the 15th field.
        let fields: Vec<&str> = stat.rsplit_once(") ").unwrap().1.split(' ').collect();
        let ticks: u64 = fields[11].parse::<u64>().unwrap() + fields[12].parse::<u64>().unwrap();
        ticks as f64 / TICKS
    }

    /// Returns the most memory that the process has had resident, in kB.
    fn memory(&self) -> f64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process.id())).unwrap();
        let line = status.lines().find(|line| line.starts_with("VmHWM:")).unwrap();
        line.split_whitespace().nth(1).unwrap().parse().unwrap()
    }

    /// Sends reviews, and returns the microseconds of CPU time that each one costs the server.
    async fn cost(&self, ca: &Path, review: &Arc<str>, allowed: bool) -> f64 {
        let before = self.cpu();
        on_each(self.https, ca, CONNECTIONS, |_, mut client| {
            let review = Arc::clone(review);
            async move {
                for _ in 0..REVIEWS / CONNECTIONS {
                    let answer = client.post("/validate", &review).await.unwrap();
                    assert_eq!(answer.status, 200);
                    assert_eq!(answer.body.contains(r#""allowed":true"#), allowed, "{}", answer.body);
                }
            }
        })
        .await;
        (self.cpu() - before) * 1e6 / REVIEWS as f64
    }
}

/// Runs a server without rules until it is killed.
async fn serve_constant(parses: bool) {
    let server = support::start(|config| {
        config.validate = Arc::new(Constant { parses });
        config.audit = None;
        // The clients trust the CA of the other servers.
        let directory = std::env::current_dir().unwrap();
        config.tls.source = etcd_warden::server::Source::Files {
            certificate: directory.join("certs/tls.crt"),
            key: directory.join("certs/tls.key"),
        };
    });
    println!("{}", server.addresses.https);
    server.done.await.unwrap().unwrap();
}

fn peer(directory: &Path) -> Server {
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("benches/peer");
    let program = directory.join("peer");
    let built = Command::new("go").arg("build").arg("-o").arg(&program).current_dir(sources).status();
    assert!(built.expect("Go is installed").success());
    let mut command = Command::new(program);
    command.current_dir(directory).args(["-cert", "certs/tls.crt", "-key", "certs/tls.key"]);
    Server::start("controller-runtime", &mut command)
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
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
    let own = |name: &str, program: &Path, arguments: &[&str]| {
        let mut process = process::spawn_program(program, at, arguments);
        let placeholder = Command::new("true").spawn().unwrap();
        Server {
            name: name.to_owned(),
            https: process.https,
            process: std::mem::replace(&mut process.child, placeholder),
        }
    };
    let without_rules =
        |name, argument| Server::start(name, Command::new(&arguments[0]).arg(argument).current_dir(at));
    let built = Path::new(env!("CARGO_BIN_EXE_etcd-warden"));
    let servers = match std::env::var_os("PROGRAMS") {
        Some(programs) => std::env::split_paths(&programs)
            .enumerate()
            .map(|(number, path)| {
                own(&path.to_string_lossy(), &path, &["--audit-log", &format!("{number}.log")])
            })
            .collect(),
        None => vec![
            own("etcd-warden", built, &["--audit-log", "audit.log"]),
            own("etcd-warden --audit off", built, &["--audit", "off"]),
            without_rules("parsing, no rules", PARSES),
            without_rules("no rules", CONSTANT),
            peer(at),
        ],
    };
    let (ca, accepted, rejected) =
        (at.join("certs/ca.crt"), Arc::from(bodies::accepted()), Arc::from(bodies::rejected()));
    let mut costs = vec![(Vec::new(), Vec::new()); servers.len()];
    for round in 0..=ROUNDS {
        for (server, (of_accepted, of_rejected)) in servers.iter().zip(&mut costs) {
            let constant = server.name.ends_with("no rules");
            let costs =
                (server.cost(&ca, &accepted, true).await, server.cost(&ca, &rejected, constant).await);
            // The first round warms up.
            if round > 0 {
                of_accepted.push(costs.0);
                of_rejected.push(costs.1);
            }
        }
    }
    let medians: Vec<(f64, f64)> =
        costs.into_iter().map(|(accepted, rejected)| (median(accepted), median(rejected))).collect();
    let (peer_accepted, peer_rejected) = medians[servers.len() - 1];
    let peer_memory = servers[servers.len() - 1].memory();
    println!("{:<26}{:>22}{:>22}{:>22}", "CPU time of a review", "accepted", "rejected", "peak memory");
    for (server, (accepted, rejected)) in servers.iter().zip(medians) {
        let cell = |cost: f64, peer: f64| format!("{cost:.0} µs  × {:.2}", cost / peer);
        println!(
            "{:<26}{:>22}{:>22}{:>22}",
            server.name,
            cell(accepted, peer_accepted),
            cell(rejected, peer_rejected),
            format!("{:.0} kB  × {:.2}", server.memory(), server.memory() / peer_memory)
        );
    }
}
