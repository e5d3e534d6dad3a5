//! What 10,000 connections of a stranger cost an API server: the time of its reviews without them
//! and with them.
//!
//! `cargo bench --bench strangers` runs the program with the limits of the manifests, or with
//! `LIMITS='--max-…'`. Needs 11,000 open files (`ulimit -n`). `CONNECTIONS=1000` opens fewer,
//! `SECONDS=30` measures for longer.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::panic,
    unreachable_pub,
    reason = "a benchmark"
)]

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, nice, setrlimit};
use rustls::ClientConfig;

#[path = "../tests/support/mod.rs"]
mod support;

use support::client::{Options, plain};
use support::process::spawn;
use support::review_of;
use support::strangers::{Seen, api_server, stranger};

/// The limits of `manifests/base/server.yaml`.
const LIMITS: &str = "--max-concurrent=3 --max-connections=512";

/// Kept connections of the API server, each with a review every 10 ms.
const KEPT: usize = 4;

/// How long a stranger waits before it opens a connection again.
const PAUSE: Duration = Duration::from_secs(10);

fn number(variable: &str, usual: usize) -> usize {
    std::env::var(variable).map_or(usual, |text| text.parse().unwrap())
}

async fn measure(https: SocketAddr, tls: &Arc<ClientConfig>, time: Duration) {
    let review = Arc::new(review_of(1, "u", &"x".repeat(10 * 1024)));
    let send = |pause, again| {
        let sent = api_server(https, Arc::clone(tls), Arc::clone(&review), (pause, time), again);
        tokio::spawn(sent)
    };
    let kept: Vec<_> = (0..KEPT).map(|_| send(Duration::from_millis(10), false)).collect();
    let new = send(Duration::from_millis(100), true);

    let mut all = Seen::default();
    for task in kept {
        all.add(task.await.unwrap());
    }

    for (what, mut seen) in [("kept connections", all), ("new connections ", new.await.unwrap())] {
        let [half, most, longest] = [500, 990, 1000].map(|part| seen.within(part));
        let (answered, lost) = (seen.answered(), seen.lost);
        println!(
            "  {what}: {answered} answered, {lost} lost, p50 {half:.2?}, p99 {most:.2?}, max \
             {longest:.2?}"
        );
    }
}

fn resident(pid: u32) -> String {
    let status =
        std::fs::read_to_string(Path::new("/proc").join(pid.to_string()).join("status")).unwrap();
    status
        .lines()
        .filter(|line| line.starts_with("VmRSS") || line.starts_with("VmHWM"))
        .collect::<Vec<_>>()
        .join(", ")
}

/// The strangers' threads run when nobody else wants to: they stand for another machine.
fn strangers(
    https: SocketAddr,
    tls: &Arc<ClientConfig>,
    connections: usize,
) -> tokio::runtime::Runtime {
    let strangers = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .on_thread_start(|| {
            let _ = nice(19);
        })
        .enable_all()
        .build()
        .unwrap();

    for number in 0..connections {
        let tls = Arc::clone(tls);
        strangers.spawn(async move {
            // Not all in one moment: no stranger has so many processors.
            tokio::time::sleep(
                PAUSE * u32::try_from(number).unwrap() / u32::try_from(connections).unwrap(),
            )
            .await;
            stranger(number, https, tls, PAUSE).await;
        });
    }

    strangers
}

fn main() {
    // `cargo test --benches` only wants to know that it builds.
    if !std::env::args().any(|argument| argument == "--bench") {
        return;
    }

    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, maximum: limit.maximum }).unwrap();
    let (connections, time) =
        (number("CONNECTIONS", 10_000), Duration::from_secs(number("SECONDS", 10) as u64));
    let directory = tempfile::tempdir().unwrap();
    let limits = std::env::var("LIMITS").unwrap_or_else(|_| LIMITS.to_owned());
    let arguments: Vec<&str> = limits.split(' ').chain(["--audit-log=audit.log"]).collect();
    let server = spawn(directory.path(), &arguments);
    let tls = Arc::new(Options::new(&server.ca).config());
    let good = tokio::runtime::Runtime::new().unwrap();
    good.block_on(measure(server.https, &tls, Duration::from_secs(1)));
    println!("without strangers ({})", resident(server.child.id()));
    good.block_on(measure(server.https, &tls, time));

    let strangers = strangers(server.https, &tls, connections);
    std::thread::sleep(PAUSE + Duration::from_secs(2));
    println!("with {connections} connections of strangers ({})", resident(server.child.id()));
    good.block_on(measure(server.https, &tls, time));
    println!("afterwards: {}", resident(server.child.id()));

    let metrics = good.block_on(plain(server.probes, "/metrics")).body;
    for line in metrics.lines().filter(|line| line.starts_with("etcd_warden_connections")) {
        println!("  {line}");
    }
    strangers.shutdown_background();
}
