//! One controller brings up 200 and 2,000 Etcds of three members, on a real API server. A script takes the place of the
//! StatefulSet controller, the kubelets and the agents.
//!
//! `cargo bench --bench fleet` prints the controller's CPU time and peak memory, what it costs that all agents renew their
//! reports, the memory after a restart, and the admission server's. `ETCDS=20,200` sets the sizes. It needs root and `tests/cluster/bed build`.
#![allow(
    missing_docs,
    unreachable_pub,
    dead_code,
    clippy::unwrap_used,
    clippy::panic,
    reason = "a benchmark"
)]
#![allow(clippy::expect_used, clippy::indexing_slicing, clippy::print_stdout, reason = "a benchmark")]
// The harness is that of tests.
#![allow(unused_imports, clippy::print_stderr, clippy::explicit_write, reason = "a benchmark")]

use std::time::{Duration, Instant};

use etcd_warden::member::format::decode;
use etcd_warden::member::{BOOTSTRAP_PERMIT, BootstrapPermit, MEMBER_REPORT};
use serde_json::{Value, json};

#[path = "../tests/cluster/harness/mod.rs"]
mod harness;
#[path = "../tests/support/mod.rs"]
mod support;

use harness::api::{Api, ETCDS};
use harness::installed::manifests;
use harness::{Bed, IMAGE_3_6, Options, Output, eventually, spec};
use support::process::{self, Process};

const SOON: Duration = Duration::from_mins(15);
const CORE: &str = "/api/v1/namespaces/default";
const STARTED: &str = "2026-12-01T00:00:00Z";
const THREADS: usize = 4;
/// The goals for the largest fleet: mebibytes, and CPU time per Etcd as a multiple of that in the smallest.
const MEMORY_MAX: u32 = 256;
const RATIO_MAX: f64 = 1.2;

fn main() {
    let sizes = std::env::var("ETCDS").unwrap_or_else(|_| "200,2000".to_owned());
    let all: Vec<(f64, u32)> = sizes.split(',').map(|size| measure(size.parse().unwrap())).collect();
    let ((cpu, memory), first) = (all[all.len() - 1], all[0].0);
    println!("CPU per Etcd, largest ÷ smallest: {:.2}", cpu / first);
    assert!(memory <= MEMORY_MAX && cpu / first <= RATIO_MAX, "a goal is missed");
}

/// Returns the CPU seconds per Etcd, and the peak memory.
fn measure(count: u32) -> (f64, u32) {
    // Each Etcd takes an address for its client Service.
    let apiserver_flags = vec!["--service-cluster-ip-range=10.128.0.0/16".to_owned()];
    let bed = Bed::with(&Options { control_plane: true, apiserver_flags, ..Options::default() });
    bed.kubectl(&["apply", "--kustomize", &manifests("crd")]).ok();
    eventually(SOON, "Etcds are served", || bed.kubectl(&["get", "etcds,etcdopstasks"]).attempt());
    let (folder, kubeconfig) = (tempfile::tempdir().unwrap(), bed.kubeconfig().to_str().unwrap());
    let start = || {
        process::spawn_controller(
            folder.path(),
            &["--kubeconfig", kubeconfig, "--agent-image", "etcd-warden:1"],
        )
    };
    let (controller, began) = (start(), Instant::now());
    let for_all = |step: fn(&Api, &str)| {
        std::thread::scope(|threads| {
            for first in 0..THREADS {
                let api = bed.api();
                threads.spawn(move || {
                    (0..count)
                        .skip(first)
                        .step_by(THREADS)
                        .for_each(|number| step(&api, &format!("etcd-{number}")));
                });
            }
        });
    };
    for step in [create, start_pods, form, until_ready] {
        for_all(step);
    }
    let (cpu, took) = (cpu_seconds(&controller), began.elapsed());
    println!("{count} Etcds are ready after {took:.0?}: {cpu:.1} CPU seconds, {} MiB", peak(&controller));

    let versions =
        || bed.kubectl(&["get", "etcds", "--output=jsonpath={.items[*].metadata.resourceVersion}"]).ok();
    let (before, cpu_before, began) = (versions(), cpu_seconds(&controller), Instant::now());
    for_all(renew);
    let (renewal, took) = (cpu_seconds(&controller) - cpu_before, began.elapsed());
    let written = before.split(' ').zip(versions().split(' ')).filter(|(old, new)| old != new).count();
    let memory = peak(&controller);
    println!(
        "  all reports are renewed in {took:.0?}: {renewal:.1} CPU seconds, {written} Etcds written, {memory} MiB"
    );
    drop(controller);

    let controller = start();
    eventually(SOON, "all are reconciled again", || {
        let metrics = get(&controller, "/metrics").unwrap_or_default();
        let done = metrics
            .lines()
            .find_map(|line| line.strip_prefix("etcd_warden_reconciles_total ")?.parse::<u32>().ok());
        done >= Some(count)
    });
    println!("  after a restart: {:.1} CPU seconds, {} MiB", cpu_seconds(&controller), peak(&controller));
    let server = process::spawn(folder.path(), &["--kubeconfig", kubeconfig]);
    eventually(SOON, "the server has listed them", || {
        get(&server, "/metrics")
            .is_ok_and(|metrics| metrics.contains(&format!("etcd_warden_cache_objects {count}\n")))
    });
    println!("  the admission server: {} MiB", peak(&server));
    (cpu / f64::from(count), memory.max(peak(&controller)))
}

fn get(process: &Process, path: &str) -> Result<String, String> {
    let url = format!("http://{}{path}", process.probes);
    Output::of(std::process::Command::new("curl").args(["--silent", "--fail", "--noproxy", "*", &url]), "")
        .attempt()
}

fn cpu_seconds(process: &Process) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", process.child.id())).unwrap();
    stat.split(' ').skip(13).take(2).map(|ticks| ticks.parse::<f64>().unwrap() / 100.0).sum()
}

/// In mebibytes.
fn peak(process: &Process) -> u32 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", process.child.id())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<u32>().unwrap() / 1024
}

fn etcd_path(name: &str) -> String {
    format!("{ETCDS}/v1alpha1/namespaces/default/etcds/{name}")
}

fn create(api: &Api, name: &str) {
    let etcd = json!({"apiVersion": "druid.gardener.cloud/v1alpha1", "kind": "Etcd", "metadata": {"name": name}, "spec": spec(3, IMAGE_3_6)});
    api.post(&etcd_path(""), &etcd).ok();
}

/// Writes a member's report, and the status of its pod.
fn report(api: &Api, pod: &str, etcd: &Value, mut report: Value) {
    let is_ready = !report["role"].is_null();
    let own = json!({"etcd": etcd, "started": STARTED, "name": pod, "etcdVersion": "3.6.16"});
    report.as_object_mut().unwrap().extend(own.as_object().unwrap().clone());
    let container = json!({
        "name": "etcd", "image": IMAGE_3_6, "imageID": "", "ready": is_ready, "restartCount": 0, "state": {"running": {"startedAt": STARTED}},
    });
    let status = json!({"phase": "Running", "containerStatuses": [container], "conditions": [{"type": "Ready", "status": if is_ready { "True" } else { "False" }}]});
    let change = json!({"metadata": {"annotations": {MEMBER_REPORT: report.to_string()}}, "status": status});
    api.merge(&format!("{CORE}/pods/{pod}/status"), &change).ok();
}

fn start_pods(api: &Api, name: &str) {
    let path = format!("/apis/apps/v1/namespaces/default/statefulsets/{name}");
    let set =
        eventually(SOON, "it has a StatefulSet", || Some(api.get(&path)).filter(harness::api::Answer::is_ok))
            .body;
    api.merge(
        &format!("{path}/status"),
        &json!({"status": {"observedGeneration": 1, "updateRevision": "first", "replicas": 3}}),
    )
    .ok();
    for pod in (0..3).map(|ordinal| format!("{name}-{ordinal}")) {
        let (mut claim, mut whole) =
            (set["spec"]["volumeClaimTemplates"][0].clone(), set["spec"]["template"].clone());
        claim["metadata"] =
            json!({"name": format!("{name}-{pod}"), "labels": set["spec"]["selector"]["matchLabels"]});
        api.post(&format!("{CORE}/persistentvolumeclaims"), &claim).ok();
        whole["metadata"]["name"] = pod.as_str().into();
        whole["metadata"]["labels"]["controller-revision-hash"] = "first".into();
        whole["metadata"]["ownerReferences"] = json!([{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": name, "uid": set["metadata"]["uid"], "controller": true}]);
        let volume = json!({"name": name, "persistentVolumeClaim": {"claimName": claim["metadata"]["name"]}});
        whole["spec"]["volumes"].as_array_mut().unwrap().push(volume);
        api.post(&format!("{CORE}/pods"), &whole).ok();
        let waiting =
            json!({"why": "AwaitingBootstrap", "message": "waits for its permit", "since": STARTED});
        report(
            api,
            &pod,
            &set["metadata"]["annotations"]["etcd-warden.dev/etcd-uid"],
            json!({"volume": "empty", "waiting": waiting}),
        );
    }
}

fn form(api: &Api, name: &str) {
    let pods = [0, 1, 2].map(|ordinal| format!("{name}-{ordinal}"));
    let permit: BootstrapPermit = eventually(SOON, "it has a permit", || {
        decode(
            api.get(&format!("{CORE}/pods/{}", pods[2])).body["metadata"]["annotations"][BOOTSTRAP_PERMIT]
                .as_str()?,
        )
        .ok()
    });
    let (etcd, cluster) = (json!(permit.token.split('/').next()), permit.cluster());
    let members = pods.each_ref().map(|pod| json!({"id": permit.member(pod), "name": pod}));
    for (pod, role) in pods.iter().zip(["leader", "voter", "voter"]) {
        let volume = json!({"data": {"member": permit.member(pod), "cluster": cluster, "starts": 1}});
        let voter = json!({"volume": volume, "id": permit.member(pod), "cluster": cluster, "role": role, "members": members, "took": permit.token});
        report(api, pod, &etcd, voter);
    }
}

/// Renews the members' reports. The first ones have no time, since this script is too slow to keep them valid.
fn renew(api: &Api, name: &str) {
    for ordinal in 0..3 {
        let path = format!("{CORE}/pods/{name}-{ordinal}");
        let pod = api.get(&path).body;
        let mut report: Value =
            serde_json::from_str(pod["metadata"]["annotations"][MEMBER_REPORT].as_str().unwrap()).unwrap();
        report["stamp"] =
            json!({"written": jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string()});
        let change = json!({"metadata": {"annotations": {MEMBER_REPORT: report.to_string()}}});
        api.merge(&format!("{path}/status"), &change).ok();
    }
}

fn until_ready(api: &Api, name: &str) {
    eventually(SOON, "it is ready", || {
        let status = api.get(&etcd_path(name)).body["status"].take();
        if status["ready"] == true { Ok(()) } else { Err(status.to_string()) }
    });
}
