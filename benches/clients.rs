//! What long-lived clients notice of each planned change, compared with a careful restart by hand.
//!
//! `cargo bench --profile dev --bench clients` needs root, Go, a test bed and an image
//! (`ETCD_WARDEN_IMAGE`).
//!
//! | variable | default | sets |
//! |---|---|---|
//! | `RUNS` | 5 | the number of runs |
//! | `CHANGES` | all | the changes, such as `restart,drain` |
//! | `MEGABYTES` | 1000 | the size of the database that is defragmented |
//! | `MANIFESTS` | `manifests/standalone` | the manifests, for the image of an earlier release |
#![allow(
    missing_docs,
    unreachable_pub,
    dead_code,
    unused_imports,
    reason = "the harness is that of tests"
)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a benchmark"
)]
#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::explicit_write,
    reason = "a benchmark"
)]

use std::thread::sleep;
use std::time::{Duration, Instant};

#[path = "../tests/cluster/harness/mod.rs"]
mod harness;
#[path = "../tests/support/mod.rs"]
mod support;

use harness::clients::{Clients, maintain, roomy, until_at_rest};
use harness::installed::manifests;
use harness::{Etcd, IMAGE_3_5, Installed, Namespace, secure, spec};

const CHANGES: &str = "scale-in,restart,upgrade,settings,drain,volumes,defragment";
/// The goal for the longest pause, as a multiple of that by hand.
const RATIO_MAX: f64 = 3.0;
/// After this time, a write that got no answer has failed.
const AFTERMATH: Duration = Duration::from_secs(6);
/// After this time, DNS has forgotten the change before.
const REST: Duration = Duration::from_secs(35);

fn setting(name: &str, default: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| default.to_owned())
}

fn main() {
    let installed = Installed::start_unhurried(&setting("MANIFESTS", &manifests("standalone")));
    Clients::load(&installed.bed);
    println!(
        "| cluster | change | seconds | failed writes | longest pause | ÷ by hand | lost | \
         elections |"
    );
    let runs: Vec<bool> =
        (0..setting("RUNS", "5").parse().unwrap()).map(|_: u32| run(&installed)).collect();
    assert!(
        !runs.contains(&false),
        "a goal is missed: the clients' logs are in {}",
        env!("CARGO_TARGET_TMPDIR")
    );
}

/// Returns whether all goals are met.
fn run(installed: &Installed) -> bool {
    let (changes, shops) =
        (setting("CHANGES", CHANGES), [installed.namespace(), installed.namespace()]);
    let members = if changes.contains("scale-in") { 5 } else { 3 };
    let lanes = [
        (&shops[0], "http", spec(members, IMAGE_3_5)),
        (&shops[1], "https", secure(members, IMAGE_3_5)),
    ];
    let lanes = lanes
        .map(|(shop, scheme, spec)| (scheme, Etcd::create(shop, "main", &roomy(spec))))
        .map(|(scheme, etcd)| {
            until_at_rest(&etcd);
            (scheme, Clients::start(etcd.shop, "main", scheme, members), etcd)
        });

    let baseline = Some(by_hand(&installed.namespace()));
    let once = |(scheme, clients, etcd): &(&str, Clients, Etcd<'_>), change: &str| {
        measure(etcd.shop, clients, [scheme, change], baseline, || maintain(etcd, change)).1
    };

    let mut is_met = true;
    for change in changes.split(',').filter(|change| *change != "defragment") {
        is_met &= std::thread::scope(|threads| {
            let plain = threads.spawn(|| once(&lanes[0], change));
            once(&lanes[1], change) & plain.join().unwrap()
        });
        // An earlier release doesn't wait for that by itself.
        if std::env::var_os("MANIFESTS").is_some() {
            sleep(REST);
        }
    }

    // This needs the machine to itself, and its memory.
    for lane in lanes.iter().filter(|_| changes.contains("defragment")) {
        lane.1.fragment(&lane.2, setting("MEGABYTES", "1000").parse().unwrap());
        is_met &= once(lane, "defragment");
        lane.2.shop.kubectl(&["delete", "pods,etcds,pvc", "--all", "--timeout=5m"]).ok();
    }
    is_met
}

/// Prints what the worse client has noticed. Returns its longest pause, and whether the goals are
/// met.
fn measure(
    shop: &Namespace<'_>,
    clients: &Clients,
    [scheme, change]: [&str; 2],
    baseline: Option<f64>,
    work: impl Fn(),
) -> (f64, bool) {
    clients.take_notes();
    let began = Instant::now();
    work();
    let seconds = began.elapsed().as_secs();
    sleep(AFTERMATH);

    let [service, names] = clients.take_notes();
    let (failed, lost) =
        (service.failed.len().max(names.failed.len()), service.lost.len() + names.lost.len());
    let (pause, elections) = (service.pause.max(names.pause), service.elections);
    let ratio = pause / baseline.unwrap_or(pause);
    println!(
        "| {scheme} | {change} | {seconds} | {failed} | {pause:.2} | {ratio:.1} | {lost} | \
         {elections} |"
    );

    let is_met = failed <= usize::from(elections > 0) && lost == 0 && ratio <= RATIO_MAX;
    if !is_met {
        let log = shop
            .kubectl(&["logs", "clients", &format!("--since={}s", began.elapsed().as_secs())])
            .ok();
        let now = jiff::Timestamp::now().strftime("%Y%m%d-%H%M");
        std::fs::write(
            format!("{}/clients-{now}-{scheme}-{change}.log", env!("CARGO_TARGET_TMPDIR")),
            log,
        )
        .unwrap();
    }
    (pause, is_met)
}

/// Restarts a plain StatefulSet with a `preStop` of 5 s, one transfer of leadership, and 15 s
/// between members.
fn by_hand(shop: &Namespace<'_>) -> f64 {
    let careful = "command: [etcd]\n        lifecycle: {preStop: {sleep: {seconds: 5}}}\n        \
                   resources: {requests: {cpu: 100m}}";
    shop.apply(
        &include_str!("../tests/cluster/manifests/etcd.yaml")
            .replace("Seconds: 5", "Seconds: 60")
            .replace("command: [etcd]", careful),
    );
    shop.rolled_out("statefulset/etcd");

    let etcd = Etcd::named(shop, "etcd");
    let clients = Clients::start(shop, "etcd", "http", 3);
    etcd.lead(0, &[1, 2].map(|ordinal| etcd.client_url(ordinal)));
    let next = format!("{:x}", etcd.endpoint_status(2)["header"]["member_id"].as_u64().unwrap());
    let restart = || {
        for ordinal in [2, 1] {
            etcd.replace_pods(&[ordinal]);
            sleep(Duration::from_secs(15));
        }
        etcd.etcdctl(0, &["move-leader", &next]).ok();
        etcd.replace_pods(&[0]);
    };
    measure(shop, &clients, ["http", "by hand"], None, restart).0
}
