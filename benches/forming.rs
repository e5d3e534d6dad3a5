//! Bootstraps two clusters of three: one with an Etcd, and one with a plain StatefulSet and a
//! static configuration.
//!
//! `cargo bench --bench forming` prints for both, counted from the moment when all pods are there,
//! when their etcd containers ran and when every member said that it is healthy, and the ratio of
//! the whole. It does the same with TLS and authentication. With `ALONE=30`, it forms only the
//! Etcd, that often, and compares the slowest run with the median. It needs what the scenarios on
//! clusters need: root, `tests/cluster/bed build`, and the image that `manifests/image/build`
//! makes.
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

use std::time::{Duration, Instant};

use serde_json::{Value, json};

#[path = "../tests/cluster/harness/mod.rs"]
mod harness;
#[path = "../tests/support/mod.rs"]
mod support;

use harness::api::Api;
use harness::{Etcd, IMAGE_3_6, Installed, Namespace, eventually, secure, spec};

const RUNS: usize = 9;
const SOON: Duration = Duration::from_mins(2);
/// How much longer an Etcd may take: the agent comes first, and then the word is waited for.
const RATIO_MAX: f64 = 1.3;
const WORD_MAX: f64 = 2.0;
/// How much longer than the median the slowest run may take.
const SPREAD_MAX: f64 = 2.0;

/// Seconds since the pods were there.
#[derive(Clone, Copy)]
struct Times {
    running: f64,
    healthy: f64,
}

fn main() {
    let installed = Installed::start_with_controller();
    // The images' first start is nobody's.
    plain(&installed.namespace());
    by_etcd(&installed.namespace(), spec);

    if let Ok(count) = std::env::var("ALONE") {
        return spread(&installed, count.parse().unwrap());
    }

    let mut protected = Vec::new();
    let mut runs: Vec<(f64, f64)> = (1..=RUNS)
        .map(|run| {
            let plain = undisturbed(&installed, plain);
            let etcd = undisturbed(&installed, |shop| by_etcd(shop, spec));
            let secure = undisturbed(&installed, |shop| by_etcd(shop, secure));
            println!("run {run}: StatefulSet {}; Etcd {}", shown(plain), shown(etcd.0));
            println!(
                "  from the manifest until Ready: plain {:.1} s, secure {:.1} s",
                etcd.1, secure.1
            );
            protected.push(secure.1 / etcd.1);
            let etcd = etcd.0;
            (etcd.healthy / plain.healthy, plain.healthy.mul_add(-RATIO_MAX, etcd.healthy))
        })
        .collect();

    runs.sort_by(|one, other| one.0.total_cmp(&other.0));
    let (ratio, beyond) = runs[RUNS / 2];
    println!(
        "median: Etcd ÷ StatefulSet {ratio:.2}; beyond {RATIO_MAX} × StatefulSet: {beyond:.1} s"
    );
    protected.sort_by(f64::total_cmp);
    println!("median: secure ÷ plain {:.2}", protected[RUNS / 2]);

    assert!(protected[RUNS / 2] <= RATIO_MAX, "TLS and authentication take too long");
    assert!(beyond <= WORD_MAX, "that is more than the {WORD_MAX} s that the word may take");
}

fn spread(installed: &Installed, count: usize) {
    let once = |run: usize| {
        let (times, _) = undisturbed(installed, |shop| by_etcd(shop, spec));
        println!("run {run}: Etcd {}", shown(times));
        times.healthy
    };
    let mut seconds: Vec<f64> = (1..=count).map(once).collect();
    seconds.sort_by(f64::total_cmp);

    let (median, slowest) = (seconds[count / 2], seconds[count - 1]);
    println!("median {median:.1} s; slowest ÷ median {:.2}", slowest / median);
    assert!(slowest <= SPREAD_MAX * median, "a cluster has formed slowly");
}

/// Repeats a measurement in which the kubelet got a pod before its claim was bound. The kubelet
/// then waits up to 15 s, for any StatefulSet.
fn undisturbed<T>(installed: &Installed, measure: impl Fn(&Namespace<'_>) -> T) -> T {
    for _ in 0..5 {
        let shop = installed.namespace();
        let measured = measure(&shop);
        let events = shop.kubectl(&["get", "events", "--field-selector=reason=FailedMount"]).ok();
        if !events.contains("PVC is not bound") {
            return measured;
        }
        println!("  repeated: the kubelet waited for a claim");
    }
    panic!("the kubelet waited for a claim five times in a row");
}

fn shown(times: Times) -> String {
    format!("runs after {:.1} s, is healthy after {:.1} s", times.running, times.healthy)
}

/// Also returns the seconds from the manifest until the Etcd is ready.
fn by_etcd(shop: &Namespace<'_>, spec: fn(u32, &str) -> Value) -> (Times, f64) {
    let began = Instant::now();
    let etcd = Etcd::create(shop, "main", &spec(3, IMAGE_3_6));
    let times = measured(shop);
    etcd.until_ready();

    let ready = began.elapsed().as_secs_f64();
    etcd.delete();
    etcd.until_gone();
    (times, ready)
}

fn plain(shop: &Namespace<'_>) -> Times {
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "main"},
        "spec": {
            "clusterIP": "None",
            "publishNotReadyAddresses": true,
            "selector": {"app": "plain"}
        },
    });
    shop.apply(&service.to_string());
    shop.apply(&stateful_set().to_string());

    let times = measured(shop);
    shop.kubectl(&["delete", "statefulset", "main", "--cascade=foreground"]).ok();
    times
}

fn stateful_set() -> Value {
    let all: Vec<String> =
        (0..3).map(|ordinal| format!("main-{ordinal}=http://main-{ordinal}.main:2380")).collect();
    let script = format!(
        "exec etcd --name=$HOSTNAME --data-dir=/data/new --listen-client-urls=http://0.0.0.0:2379 \
         --advertise-client-urls=http://$HOSTNAME.main:2379 --listen-peer-urls=http://0.0.0.0:2380 \
         --initial-advertise-peer-urls=http://$HOSTNAME.main:2380 \
         --listen-metrics-urls=http://0.0.0.0:2381 --initial-cluster={}",
        all.join(",")
    );

    json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "main"},
        "spec": {
            "replicas": 3, "serviceName": "main", "podManagementPolicy": "Parallel",
            "selector": {"matchLabels": {"app": "plain"}},
            "template": {
                "metadata": {"labels": {"app": "plain"}},
                "spec": {
                    "enableServiceLinks": false, "terminationGracePeriodSeconds": 2,
                    "containers": [{
                        "name": "etcd", "image": IMAGE_3_6, "imagePullPolicy": "IfNotPresent",
                        "command": ["sh", "-c", script],
                        "resources": {"requests": {"cpu": "1m", "memory": "16Mi"}},
                        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
                    }],
                },
            },
            "volumeClaimTemplates": [{
                "metadata": {"name": "data"},
                "spec": {
                    "accessModes": ["ReadWriteOnce"],
                    "resources": {"requests": {"storage": "64Mi"}}
                },
            }],
        },
    })
}

fn measured(shop: &Namespace<'_>) -> Times {
    let api = shop.bed.api();
    let all = |holds: &dyn Fn(u32) -> bool| {
        eventually(SOON, "it is so of every member", || (0..3).all(holds));
        Instant::now()
    };
    let there = all(&|ordinal| !pod(&api, shop, ordinal).is_null());
    let running = all(&|ordinal| runs(&pod(&api, shop, ordinal)));
    let healthy = all(&|ordinal| is_healthy(&api, shop, ordinal));
    let since = |moment: Instant| moment.duration_since(there).as_secs_f64();
    Times { running: since(running), healthy: since(healthy) }
}

fn pod(api: &Api, shop: &Namespace<'_>, ordinal: u32) -> Value {
    let answer = api.get(&format!("/api/v1/namespaces/{}/pods/main-{ordinal}", shop.name));
    if answer.is_ok() { answer.body } else { Value::Null }
}

fn runs(pod: &Value) -> bool {
    pod["status"]["containerStatuses"][0]["state"]["running"].is_object()
}

/// As etcd says of itself: it has a leader, and a read through the leader's log is answered.
fn is_healthy(api: &Api, shop: &Namespace<'_>, ordinal: u32) -> bool {
    let path = format!("/api/v1/namespaces/{}/pods/main-{ordinal}:2381/proxy/health", shop.name);
    api.get(&path).body["health"] == "true"
}
