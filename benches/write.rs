//! The time of a write at a real API server: without webhooks, with the Go webhook (`peer/`), and
//! with etcd-warden's. `cargo bench --bench write -- recording` runs [`recording`] instead.
//!
//! `cargo bench --bench write` needs root, Go and `tests/cluster/bed build`. `ROUNDS` sets the
//! number of rounds, and `PROGRAMS=/one/etcd-warden:/another/etcd-warden` the builds to compare.
#![allow(
    missing_docs,
    unreachable_pub,
    dead_code,
    clippy::unwrap_used,
    clippy::panic,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a benchmark"
)]
// The harness is that of tests.
#![allow(unused_imports, clippy::print_stderr, clippy::explicit_write, reason = "a benchmark")]

use std::time::{Duration, Instant};

use serde_json::{Value, json};

mod bodies;
#[path = "../tests/cluster/harness/mod.rs"]
mod harness;
#[path = "write/recording.rs"]
mod recording;
mod servers;
#[path = "../tests/support/mod.rs"]
mod support;

use harness::api::{Answer, Api};
use harness::installed::manifests;
use harness::{Bed, Configurations, Options, eventually};
use servers::{SHIPPED_FLAGS, Server, median, programs, setting};
use support::pem::Authority;
use support::process;

const SOON: Duration = Duration::from_mins(1);
const ETCDS: &str = "/apis/druid.gardener.cloud/v1alpha1/namespaces/test/etcds";
const SOURCE: &str = "bootstrapWithExistingCluster";
/// The label whose value selects the webhooks of an Etcd.
const LABEL: &str = "webhooks";
const WRITES: [&str; 3] = ["CREATE", "UPDATE", "status after a join"];

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    let has = |wanted: &str| arguments.iter().any(|argument| argument == wanted);
    // `cargo test --benches` only wants to know that it builds.
    if !has("--bench") {
        return;
    }

    let bed = Bed::with_options(&Options { control_plane: true, ..Options::default() });
    if has("recording") { recording::measure(&bed) } else { compare(&bed) }
}

fn compare(bed: &Bed) {
    bed.kubectl(&["apply", "--kustomize", &manifests("crd")]).ok();
    bed.kubectl(&["create", "namespace", "test"]).ok();
    let directory = tempfile::tempdir().unwrap();
    let authority = Authority::new("test CA");
    authority.sign_host(&bed.host()).write(directory.path(), "tls");

    // The Go webhook has no rule about a status, so it isn't registered for the subresources.
    let for_peer = Configurations::shipped()
        .without_conditions()
        .with_each(|webhook| webhook["rules"].as_array_mut().unwrap().truncate(1));
    let mut servers = vec![(Server::start_peer(&bed.host(), directory.path()), for_peer)];
    let flags = [&SHIPPED_FLAGS[..], &["--tls-cert=tls.crt", "--tls-key=tls.key"]].concat();
    for program in programs() {
        let process = process::spawn_program_on(&program, &bed.host(), directory.path(), &flags);
        servers.push((Server::from_process(&program, process), Configurations::shipped()));
    }

    let api = bed.api();
    let mut rows = vec![("no webhooks".to_owned(), manifest("none"))];
    let mut running = Vec::new();
    for (server, configurations) in servers {
        let label = format!("server-{}", running.len());
        let configurations =
            configurations.named(&label).calling(server.https, &authority).with_each(|webhook| {
                webhook["objectSelector"] = json!({"matchLabels": {LABEL: label}});
            });
        bed.apply(&configurations.to_list());

        let etcd = manifest(&label);
        eventually(SOON, "the API server calls the server", || respells_url(&api, &etcd));
        rows.push((server.name.clone(), etcd));
        running.push(server);
    }

    let rounds = setting("ROUNDS", 60);
    let warm_up = rounds.div_ceil(10);
    let mut times = vec![Vec::new(); rows.len()];
    for round in 0..warm_up + rounds {
        // Each row is the first in turn.
        for row in (round..round + rows.len()).map(|row| row % rows.len()) {
            let measured = time_writes(&api, &rows[row].1);
            if round >= warm_up {
                times[row].push(measured);
            }
        }
    }

    let names: Vec<&str> = rows.iter().map(|(name, _)| name.as_str()).collect();
    print_medians(&names, &times);
}

/// Returns the rich manifest of the benchmark `review`, for the webhooks that this label selects.
fn manifest(label: &str) -> Value {
    let (_, review) = bodies::usual().into_iter().find(|(name, _)| *name == "rich-create").unwrap();
    let mut etcd = serde_json::from_str::<Value>(&review).unwrap()["request"]["object"].take();
    etcd["metadata"] = json!({"name": "main", "labels": {LABEL: label}});
    etcd
}

/// Checks that a mutating webhook removes the slash at the end of a URL.
fn respells_url(api: &Api, etcd: &Value) -> Result<(), String> {
    let mut probe = etcd.clone();
    // The Go webhook's patch would write a missing selector as null, which the CRD rejects.
    probe["spec"]["selector"] = json!({"matchLabels": etcd["spec"]["labels"]});
    let url = &mut probe["spec"]["etcd"][SOURCE]["clientEndpoints"][0];
    *url = json!(format!("{}/", url.as_str().unwrap_or_default()));

    let answer = api.post(&format!("{ETCDS}?dryRun=All"), &probe);
    let endpoints = |etcd: &Value| etcd["spec"]["etcd"][SOURCE]["clientEndpoints"].clone();
    let is_respelled = endpoints(&answer.body) == endpoints(etcd);
    if is_respelled { Ok(()) } else { Err(answer.body.to_string()) }
}

/// Takes an Etcd through its life, and returns the milliseconds of [`WRITES`].
fn time_writes(api: &Api, etcd: &Value) -> [f64; 3] {
    let path = format!("{ETCDS}/main");
    let status = format!("{path}/status");
    let created = time(|| api.post(ETCDS, etcd));
    let change = json!({"spec": {"etcd": {"metrics": "extensive"}}});
    let updated = time(|| api.merge(&path, &change));

    api.merge(&status, &joined(etcd, "2027-01-09T16:00:00Z")).ok();
    let renewal = joined(etcd, "2027-01-09T16:00:15Z");
    let renewed = time(|| api.merge(&status, &renewal));

    // Without the label, no webhook can reject the deletion.
    api.merge(&path, &json!({"metadata": {"labels": null}})).ok();
    api.delete(&path).ok();
    [created, updated, renewed]
}

fn time(write: impl FnOnce() -> Answer) -> f64 {
    let start = Instant::now();
    let answer = write();
    let elapsed = start.elapsed();
    answer.ok();
    elapsed.as_secs_f64() * 1e3
}

/// Returns the status of a complete join, as an operator writes it at a time.
fn joined(etcd: &Value, now: &str) -> Value {
    let joined_at = "2027-01-09T16:00:00Z";
    let kinds = ["AllMembersReady", "BootstrappedWithExistingCluster", "DataVolumesReady", "Ready"];
    let conditions = kinds.map(|kind| {
        json!({
            "type": kind, "status": "True", "reason": kind, "message": "",
            "lastTransitionTime": joined_at, "lastUpdateTime": now,
        })
    });
    let record = json!({"joinedAt": joined_at, "members": etcd["spec"]["etcd"][SOURCE]["members"]});
    json!({"status": {"conditions": conditions, SOURCE: record}})
}

/// Prints each row's medians, and their ratios to those of the first row.
fn print_medians(names: &[&str], times: &[Vec<[f64; 3]>]) {
    let median_of = |row: usize, column: usize| {
        median(&times[row].iter().map(|round| round[column]).collect::<Vec<_>>())
    };

    println!("{:<30}{}", "time of a write", WRITES.map(|name| format!("{name:>21}")).concat());
    for (row, name) in names.iter().enumerate() {
        let cells = [0, 1, 2].map(|column| {
            let time = median_of(row, column);
            format!("{time:11.2} ms × {:.2}", time / median_of(0, column))
        });
        println!("{name:<30}{}", cells.concat());
    }
}
