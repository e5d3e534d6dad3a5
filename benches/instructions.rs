//! The instructions that a review costs over TLS, with the audit log on, as callgrind counts them.
//! Unlike CPU time, they don't depend on what else the machine does.
//!
//! `cargo bench --bench instructions` needs valgrind.
//! `PROGRAMS=/one/etcd-warden:/another/etcd-warden` compares these builds with the first one.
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
use std::{env, fs};

mod bodies;
#[path = "../tests/support/mod.rs"]
mod support;

use support::client::{Client, connect};
use support::process::{self, Process};

const WARM_UP: usize = 20;
const REVIEWS: usize = 200;

#[tokio::main]
async fn main() {
    // `cargo test --benches` only wants to know that it builds.
    if !env::args().any(|argument| argument == "--bench") {
        return;
    }
    let programs =
        env::var_os("PROGRAMS").unwrap_or_else(|| env!("CARGO_BIN_EXE_etcd-warden").into());

    let mut first = None;
    for program in env::split_paths(&programs) {
        let counts = count_instructions(&program).await;
        let first = first.get_or_insert_with(|| counts.clone());

        println!("{}", program.display());
        for ((name, count), (_, reference)) in counts.iter().zip(first) {
            println!("  {name:<18}{count:>12.0} × {:.3}", count / *reference);
        }
    }
}

/// Returns the instructions of one review of each kind.
async fn count_instructions(program: &Path) -> Vec<(&'static str, f64)> {
    let directory = tempfile::tempdir().unwrap();
    let mut command = process::isolated("valgrind", directory.path());
    command.args(["--tool=callgrind", "--callgrind-out-file=counts"]).arg(program);
    let server =
        process::listen(command, directory.path(), "127.0.0.1", &["--audit-log", "audit.log"]);
    let mut client = connect(server.https, &server.ca).await;

    let mut counts = Vec::new();
    for (number, (name, review)) in (1..).zip(bodies::usual()) {
        let is_allowed = !name.ends_with("rejected");
        send_reviews(&mut client, &review, is_allowed, WARM_UP).await;

        control_callgrind(&server, "zero");
        send_reviews(&mut client, &review, is_allowed, REVIEWS).await;
        control_callgrind(&server, "dump");

        let dump = fs::read_to_string(directory.path().join(format!("counts.{number}"))).unwrap();
        let total = dump.lines().find_map(|line| line.strip_prefix("totals: ")).unwrap();
        counts.push((name, total.parse::<f64>().unwrap() / REVIEWS as f64));
    }
    counts
}

async fn send_reviews(client: &mut Client, review: &str, is_allowed: bool, count: usize) {
    for _ in 0..count {
        let answer = client.post("/validate", review).await.unwrap();
        assert_eq!(answer.status, 200);
        assert_eq!(answer.body.contains(r#""allowed":true"#), is_allowed, "{}", answer.body);
    }
}

fn control_callgrind(server: &Process, request: &str) {
    let mut command = process::isolated("vgdb", &env::temp_dir());
    let output = command.arg(format!("--pid={}", server.child.id())).arg(request).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
