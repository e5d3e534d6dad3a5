//! One controller brings up 200 and 2,000 Etcds of three members with TLS and authentication, on a
//! real API server with 10,000 unrelated Secrets. A script takes the place of the StatefulSet
//! controller, the kubelets and the agents.
//!
//! `cargo bench --bench fleet` prints the controller's CPU time and peak memory, its requests while
//! the agents only renew their reports, how soon it notices a password, the cost of a restart, and
//! the admission server's memory. `ETCDS=20,200` sets the sizes, and `SECRETS` the number of
//! unrelated Secrets. `PROGRAM` names another build of the controller. It needs root, 16 GiB of
//! memory and `tests/cluster/bed build`.
#![allow(
    missing_docs,
    unreachable_pub,
    dead_code,
    clippy::unwrap_used,
    clippy::panic,
    reason = "a benchmark"
)]
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a benchmark"
)]
// The harness is that of tests.
#![allow(unused_imports, clippy::print_stderr, clippy::explicit_write, reason = "a benchmark")]

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use etcd_warden::internal::member::{
    BOOTSTRAP_PERMIT, BootstrapPermit, MEMBER_REPORT, TASK_REQUEST, decode,
};
use serde_json::{Value, json};

#[path = "../tests/cluster/harness/mod.rs"]
mod harness;
#[path = "../tests/support/mod.rs"]
mod support;

use harness::api::{Api, ETCDS};
use harness::installed::manifests;
use harness::{Bed, IMAGE_3_6, Options, Output, eventually, secure};
use support::process::{self, Process};

const SOON: Duration = Duration::from_mins(15);
const CORE: &str = "/api/v1/namespaces/default";
const STARTED: &str = "2026-12-01T00:00:00Z";
const THREADS: usize = 4;
const BATCH: usize = 5;
/// The time in which each agent renews its report once.
const IDLE: Duration = Duration::from_mins(5);
/// The controller's user, by which the audit log tells its requests from the script's.
const USER: &str = "fleet-controller";
/// The goals: mebibytes, CPU time per Etcd as a multiple of that in the smallest fleet, and idle
/// requests a second.
const MEMORY_MAX: u32 = 300;
const RATIO_MAX: f64 = 1.2;
const RATE_MAX: f64 = 2.0;
const NOTICED_WITHIN: Duration = Duration::from_secs(10);

struct Figures {
    cpu_seconds_per_etcd: f64,
    mebibytes: u32,
    idle_rate: f64,
    noticed_after: Duration,
}

fn main() {
    let sizes = std::env::var("ETCDS").unwrap_or_else(|_| "200,2000".to_owned());
    let all: Vec<Figures> = sizes.split(',').map(|size| measure(size.parse().unwrap())).collect();
    let ratio = all[all.len() - 1].cpu_seconds_per_etcd / all[0].cpu_seconds_per_etcd;
    println!("CPU per Etcd, largest ÷ smallest: {ratio:.2}");

    let is_met = |it: &Figures| {
        it.mebibytes <= MEMORY_MAX && it.idle_rate <= RATE_MAX && it.noticed_after <= NOTICED_WITHIN
    };
    assert!(all.iter().all(is_met), "a goal is missed");
    assert!(ratio <= RATIO_MAX, "a goal is missed");
}

/// Starts an API server that logs the controller's requests in `folder`. Returns the controller's
/// kubeconfig, too.
fn start_bed(folder: &Path) -> (Bed, String) {
    let policy = json!({
        "apiVersion": "audit.k8s.io/v1",
        "kind": "Policy",
        "omitStages": ["ResponseStarted", "ResponseComplete"],
        "rules": [{
            "level": "Metadata",
            "users": [format!("system:serviceaccount:default:{USER}")]
        }],
    });
    std::fs::write(folder.join("policy.json"), policy.to_string()).unwrap();

    let apiserver_flags = vec![
        // Each Etcd takes an address for its client Service.
        "--service-cluster-ip-range=10.128.0.0/16".to_owned(),
        format!("--audit-policy-file={}/policy.json", folder.display()),
        format!("--audit-log-path={}/requests.log", folder.display()),
        "--audit-log-maxsize=10000".to_owned(),
    ];

    let bed =
        Bed::with_options(&Options { control_plane: true, apiserver_flags, ..Options::default() });
    bed.kubectl(&["apply", "--kustomize", &manifests("crd")]).ok();
    eventually(SOON, "Etcds are served", || bed.kubectl(&["get", "etcds,etcdopstasks"]).attempt());
    bed.kubectl(&["create", "serviceaccount", USER]).ok();
    bed.kubectl(&[
        "create",
        "clusterrolebinding",
        USER,
        "--clusterrole=cluster-admin",
        &format!("--serviceaccount=default:{USER}"),
    ])
    .ok();

    let token = bed.kubectl(&["create", "token", USER, "--duration=10h"]).ok();
    let mut config: Value =
        serde_json::from_str(&bed.kubectl(&["config", "view", "--flatten", "--output=json"]).ok())
            .unwrap();
    config["users"][0]["user"] = json!({"token": token.trim()});

    let path = format!("{}/kubeconfig", folder.display());
    std::fs::write(&path, config.to_string()).unwrap();
    (bed, path)
}

/// Takes the Etcds through the steps in batches, so that none waits long for its simulated agents.
fn for_all(bed: &Bed, count: u32, steps: &[fn(&Api, &str)]) {
    let names: Vec<String> = (0..count).map(|number| format!("etcd-{number}")).collect();
    std::thread::scope(|threads| {
        for first in 0..THREADS {
            let api = bed.api();
            let batches = names.chunks(BATCH).skip(first).step_by(THREADS);
            threads.spawn(move || {
                for batch in batches {
                    for step in steps {
                        for name in batch {
                            step(&api, name);
                        }
                    }
                }
            });
        }
    });
}

/// Returns the requests a second while the agents only renew their reports.
fn measure_idle(bed: &Bed, count: u32, controller: &Process, folder: &Path) -> f64 {
    // The first report with a time is news.
    for_all(bed, count, &[renew::<0>, renew::<1>, renew::<2>]);
    std::thread::sleep(Duration::from_secs(5));

    let log = folder.join("requests.log");
    let offset = usize::try_from(log.metadata().unwrap().len()).unwrap();
    let cpu_before = cpu_seconds(controller);
    let began = Instant::now();
    // Members have started at different times, and so they report.
    for (third, renew) in (1..).zip([renew::<0>, renew::<1>, renew::<2>]) {
        for_all(bed, count, &[renew]);
        std::thread::sleep((IDLE * third / 3).saturating_sub(began.elapsed()));
    }
    // A reconciliation that is due after exactly five minutes counts, too.
    std::thread::sleep(Duration::from_secs(5));

    let took = began.elapsed();
    let mut requests = BTreeMap::<String, u32>::new();
    for line in std::fs::read_to_string(&log).unwrap()[offset..].lines() {
        // The last line may be half written.
        let Ok(entry) = serde_json::from_str::<Value>(line) else { continue };
        *requests
            .entry(format!("{} {}", entry["verb"], entry["objectRef"]["resource"]).replace('"', ""))
            .or_default() += 1;
    }

    assert!(requests.contains_key("update leases"), "the audit log misses the controller");
    let rate = f64::from(requests.values().sum::<u32>()) / took.as_secs_f64();
    let cpu = cpu_seconds(controller) - cpu_before;
    println!(
        "  idle for {took:.0?}, with one round of reports: {cpu:.2} CPU seconds, {rate:.2} \
         requests a second: {requests:?}"
    );
    rate
}

fn change_password(api: &Api) -> Duration {
    let began = Instant::now();
    api.merge(
        &format!("{CORE}/secrets/etcd-0-root"),
        &json!({"stringData": {"password": "another"}}),
    )
    .ok();
    eventually(SOON, "the password is noticed", || {
        !is_true(&api.get(&etcd_path("etcd-0")).body["status"], "AuthenticationReady")
    });
    began.elapsed()
}

fn measure(count: u32) -> Figures {
    let folder = tempfile::tempdir().unwrap();
    let (bed, kubeconfig) = start_bed(folder.path());
    let kubeconfig = kubeconfig.as_str();
    for_all(
        &bed,
        std::env::var("SECRETS").map_or(10_000, |count| count.parse().unwrap()),
        &[create_unrelated_secret],
    );
    let program = std::env::var_os("PROGRAM");
    let program = program.unwrap_or_else(|| env!("CARGO_BIN_EXE_etcd-warden").into());
    let start = || {
        process::listen_as_controller(
            process::isolated(&program, folder.path()),
            folder.path(),
            &["--kubeconfig", kubeconfig, "--agent-image", "etcd-warden:1"],
        )
    };
    let controller = start();
    let began = Instant::now();
    for_all(&bed, count, &[create, start_pods, form, enable_authentication, until_ready]);
    let cpu = cpu_seconds(&controller);
    println!(
        "{count} Etcds are ready after {:.0?}: {cpu:.1} CPU seconds, {} MiB",
        began.elapsed(),
        peak(&controller)
    );

    let idle_rate = measure_idle(&bed, count, &controller, folder.path());
    let noticed_after = change_password(&bed.api());
    let memory = peak(&controller);
    println!("  a changed password is noticed after {noticed_after:.1?}; {memory} MiB");
    drop(controller);

    let controller = start();
    eventually(SOON, "all are reconciled again", || {
        let metrics = get(&controller, "/metrics").unwrap_or_default();
        let done = metrics.lines().find_map(|line| {
            line.strip_prefix("etcd_warden_reconciles_total ")?.parse::<u32>().ok()
        });
        done >= Some(count)
    });
    println!(
        "  after a restart: {:.2} CPU seconds, {} MiB",
        cpu_seconds(&controller),
        peak(&controller)
    );
    let server = process::spawn(folder.path(), &["--kubeconfig", kubeconfig]);
    eventually(SOON, "the server has listed them", || {
        get(&server, "/metrics")
            .is_ok_and(|metrics| metrics.contains(&format!("etcd_warden_cache_objects {count}\n")))
    });
    println!("  the admission server: {} MiB", peak(&server));
    Figures {
        cpu_seconds_per_etcd: cpu / f64::from(count),
        mebibytes: memory.max(peak(&controller)),
        idle_rate,
        noticed_after,
    }
}

fn get(process: &Process, path: &str) -> Result<String, String> {
    let url = format!("http://{}{path}", process.probes);
    Output::run(
        std::process::Command::new("curl").args(["--silent", "--fail", "--noproxy", "*", &url]),
        "",
    )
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

fn create_unrelated_secret(api: &Api, name: &str) {
    let secret = json!({
        "metadata": {"name": format!("unrelated-{name}")},
        "stringData": {"value": "x".repeat(20_000)}
    });
    api.post(&format!("{CORE}/secrets"), &secret).ok();
}

fn create(api: &Api, name: &str) {
    let etcd = json!({
        "apiVersion": "druid.gardener.cloud/v1alpha1",
        "kind": "Etcd",
        "metadata": {"name": name},
        "spec": secure(3, IMAGE_3_6)
    });
    api.post(&etcd_path(""), &etcd).ok();
}

/// Writes a member's report, and the status of its pod.
fn report(api: &Api, pod: &str, etcd: &Value, mut report: Value) {
    let is_ready = !report["role"].is_null();
    let own = json!({"etcd": etcd, "started": STARTED, "name": pod, "etcdVersion": "3.6.16"});
    report.as_object_mut().unwrap().extend(own.as_object().unwrap().clone());
    let container = json!({
        "name": "etcd",
        "image": IMAGE_3_6,
        "imageID": "",
        "ready": is_ready,
        "restartCount": 0,
        "state": {"running": {"startedAt": STARTED}},
    });
    let status = json!({
        "phase": "Running",
        "containerStatuses": [container],
        "conditions": [{"type": "Ready", "status": if is_ready { "True" } else { "False" }}]
    });
    let change =
        json!({"metadata": {"annotations": {MEMBER_REPORT: report.to_string()}}, "status": status});
    api.merge(&format!("{CORE}/pods/{pod}/status"), &change).ok();
}

fn start_pods(api: &Api, name: &str) {
    let path = format!("/apis/apps/v1/namespaces/default/statefulsets/{name}");
    let set = eventually(SOON, "it has a StatefulSet", || {
        Some(api.get(&path)).filter(harness::api::Answer::is_ok)
    })
    .body;
    api.merge(
        &format!("{path}/status"),
        &json!({"status": {"observedGeneration": 1, "updateRevision": "first", "replicas": 3}}),
    )
    .ok();

    for pod in (0..3).map(|ordinal| format!("{name}-{ordinal}")) {
        let (mut claim, mut whole) =
            (set["spec"]["volumeClaimTemplates"][0].clone(), set["spec"]["template"].clone());
        claim["metadata"] = json!({
            "name": format!("{name}-{pod}"),
            "labels": set["spec"]["selector"]["matchLabels"]
        });
        api.post(&format!("{CORE}/persistentvolumeclaims"), &claim).ok();
        whole["metadata"]["name"] = pod.as_str().into();
        whole["metadata"]["labels"]["controller-revision-hash"] = "first".into();
        whole["metadata"]["ownerReferences"] = json!([{
            "apiVersion": "apps/v1",
            "kind": "StatefulSet",
            "name": name,
            "uid": set["metadata"]["uid"],
            "controller": true
        }]);

        let volume = json!({
            "name": name,
            "persistentVolumeClaim": {"claimName": claim["metadata"]["name"]}
        });
        whole["spec"]["volumes"].as_array_mut().unwrap().push(volume);
        api.post(&format!("{CORE}/pods"), &whole).ok();
        let waiting = json!({
            "why": "AwaitingBootstrap",
            "message": "waits for its permit",
            "since": STARTED
        });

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
            api.get(&format!("{CORE}/pods/{}", pods[2])).body["metadata"]["annotations"]
                [BOOTSTRAP_PERMIT]
                .as_str()?,
        )
        .ok()
    });

    let (etcd, cluster) = (json!(permit.token.split('/').next()), permit.cluster());
    let members = pods.each_ref().map(|pod| json!({"id": permit.member(pod), "name": pod}));
    for (pod, role) in pods.iter().zip(["leader", "voter", "voter"]) {
        let volume =
            json!({"data": {"member": permit.member(pod), "cluster": cluster, "starts": 1}});
        let voter = json!({"volume": volume, "id": permit.member(pod), "cluster": cluster, "role": role, "members": members, "took": permit.token,
            "security": {"authentication": "disabled", "logins": {}}});
        report(api, pod, &etcd, voter);
    }
}

/// Changes the report of each member, given the annotations of its pod.
fn change_reports(api: &Api, name: &str, change: impl Fn(&mut Value, &Value)) {
    for ordinal in 0..3 {
        change_report(api, name, ordinal, &change);
    }
}

fn change_report(api: &Api, name: &str, ordinal: u32, change: impl Fn(&mut Value, &Value)) {
    let path = format!("{CORE}/pods/{name}-{ordinal}");
    let annotations = api.get(&path).body["metadata"]["annotations"].take();
    let mut report: Value =
        serde_json::from_str(annotations[MEMBER_REPORT].as_str().unwrap()).unwrap();
    change(&mut report, &annotations);
    let change = json!({"metadata": {"annotations": {MEMBER_REPORT: report.to_string()}}});
    api.merge(&format!("{path}/status"), &change).ok();
}

fn enable_authentication(api: &Api, name: &str) {
    eventually(SOON, "a member is asked to create the users", || answer_request(api, name));
}

/// Reports that the users exist, if the first member is asked to create them. Returns whether it
/// is.
fn answer_request(api: &Api, name: &str) -> bool {
    let pod = api.get(&format!("{CORE}/pods/{name}-0")).body;
    let annotations = &pod["metadata"]["annotations"];
    let Some(request) = annotations[TASK_REQUEST].as_str() else { return false };

    let request: Value = serde_json::from_str(request).unwrap();
    if annotations[MEMBER_REPORT].as_str().unwrap().contains(request["occasion"].as_str().unwrap())
    {
        return true;
    }

    change_reports(api, name, |report, annotations| {
        let logins =
            json!({"revision": request["task"]["syncUsers"]["revision"], "authRevision": 10});
        report["security"] = json!({"authentication": "enabled", "logins": logins});
        if annotations[TASK_REQUEST].is_string() {
            report["tasks"] = json!([{
                "kind": "syncUsers",
                "occasion": request["occasion"],
                "message": "authentication is enabled"
            }]);
        }
    });
    true
}

/// Renews the members' reports. The first ones have no time, since this script is too slow to keep
/// them valid.
fn renew<const ORDINAL: u32>(api: &Api, name: &str) {
    change_report(api, name, ORDINAL, |report, _| {
        report["stamp"] =
            json!({"written": jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string()});
    });
}

fn is_true(status: &Value, condition: &str) -> bool {
    status["conditions"]
        .as_array()
        .into_iter()
        .flatten()
        .any(|it| it["type"] == condition && it["status"] == "True")
}

fn until_ready(api: &Api, name: &str) {
    eventually(SOON, "it is ready", || {
        let status = api.get(&etcd_path(name)).body["status"].take();
        let is_secure = is_true(&status, "TLSReady") && is_true(&status, "AuthenticationReady");
        if status["ready"] == true && is_secure && !is_true(&status, "Reconciling") {
            Ok(())
        } else {
            answer_request(api, name);
            Err(status.to_string())
        }
    });
}
