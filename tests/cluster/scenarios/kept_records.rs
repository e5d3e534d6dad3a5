//! The audit records of a default installation outlive its pods, and a flood displaces no others.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::harness::chart::{Chart, kustomized};
use crate::harness::installed::{HOME, manifests, with_image};
use crate::harness::{Installed, Namespace, Options, Output, eventually, fixture};
use crate::support::process;

const SOON: Duration = Duration::from_secs(60);

/// Returns an Etcd that only the webhook rejects. Its random names keep its record from being
/// compressed to almost nothing.
fn invalid(name: &str) -> Value {
    let mut etcd = fixture("bootstrap-peer-url-host/rejected-below-localhost.json");
    etcd["metadata"] = json!({"name": name});

    let members = &mut etcd["spec"]["etcd"]["bootstrapWithExistingCluster"]["members"];
    for _ in 0..6 {
        let [member, service] = [(); 2].map(|()| format!("m{:032x}", fastrand::u128(..)));
        let url = format!("http://{member}.{service}.old.svc:2380");
        members.as_array_mut().unwrap().push(json!({"name": member, "peerUrls": [url]}));
    }
    etcd
}

/// Returns the names of the Etcds that the cluster's log has for a namespace, and the note.
fn list(installed: &Installed, namespace: &str) -> (Vec<String>, String) {
    let mut audit = process::program();
    audit.args(["audit", "list", "--from-cluster", "--output=json", "--namespace", namespace]);
    let output = Output::run(audit.env("KUBECONFIG", installed.bed.kubeconfig()), "");
    let note = output.stderr.clone();

    let records = output.ok();
    let records = serde_json::Deserializer::from_str(&records).into_iter::<Value>();
    let name = |record: Value| record["object"]["name"].as_str().unwrap().to_owned();
    (records.map(|record| name(record.unwrap())).collect(), note)
}

/// Sends a hundred invalid Etcds to each server. Returns their names.
fn reject_on_both_servers(installed: &Installed, shop: &Namespace<'_>) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (server, pod) in installed.pods().iter().enumerate() {
        // The API server keeps its connection to one server, so these go there directly.
        let path = format!("/api/v1/namespaces/{HOME}/pods/https:{pod}:9443/proxy/validate");
        let api = installed.bed.api();
        for number in 0..100 {
            let name = format!("etcd-{server}-{number}");
            let answer = api.post(&path, &review(&shop.name, &name)).ok();
            assert!(answer.to_string().contains("bootstrap-peer-url-host"), "{answer}");
            names.insert(name);
        }
    }
    names
}

fn review(namespace: &str, name: &str) -> Value {
    let group = "druid.gardener.cloud";
    let mut object = invalid(name);
    object["metadata"]["namespace"] = json!(namespace);
    let uid = format!("{:032x}", fastrand::u128(..));
    let request = json!({
        "uid": uid, "operation": "CREATE", "namespace": namespace, "name": name,
        "kind": {"group": group, "version": "v1alpha1", "kind": "Etcd"},
        "resource": {"group": group, "version": "v1alpha1", "resource": "etcds"},
        "userInfo": {"username": "alice"}, "object": object
    });
    json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request})
}

/// Rejects 200 requests, replaces the pods in three ways, and lists the 200.
fn records_outlive(installed: &Installed, upgrade: impl FnOnce(), enforce: impl FnOnce()) {
    let shop = installed.namespace();
    let sent = reject_on_both_servers(installed, &shop);
    installed.kubectl(&["delete", "pods", "--all"]).ok();
    installed.rolled_out();
    upgrade();
    installed.rolled_out();
    enforce();
    installed.rolled_out();

    let (listed, note) = list(installed, &shop.name);
    assert_eq!(listed.len(), 200, "{note}");
    assert_eq!(BTreeSet::from_iter(listed), sent);
    assert!(note.contains("has dropped no record"), "{note}");
}

fn create(shop: &Namespace<'_>, name: &str) -> Output {
    shop.kubectl_with(&["create", "--filename=-"], &invalid(name).to_string())
}

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn records_outlive_the_pods_of_the_chart() {
    let chart = Chart::package();
    let installed = Installed::start_with_helm(&chart, &["--set=warnOnly=true"]);
    let upgrade = |value: &str| {
        let arguments = ["--reset-then-reuse-values", "--wait", "--set", value];
        chart.apply(&installed.bed, "upgrade", &arguments).ok();
    };
    records_outlive(&installed, || upgrade("rejectionEvents=true"), || upgrade("warnOnly=false"));

    let bank = installed.namespace();
    create(&bank, "before-the-crash").rejected();
    eventually(SOON, "the rejection has its Event", || {
        let events = bank.events("AdmissionRejected");
        events.iter().any(|note| note.ends_with("[bootstrap-peer-url-host]"))
    });

    // The command returns once the servers have had the time to write.
    assert_eq!(list(&installed, &bank.name).0, ["before-the-crash"]);
    for pod in installed.pods() {
        let container = installed.container(&pod);
        installed.bed.containerd(&["task", "kill", "--signal", "SIGKILL", &container]).ok();
    }
    assert_eq!(list(&installed, &bank.name).0, ["before-the-crash"]);

    let server = "--as=system:serviceaccount:etcd-warden:etcd-warden";
    let other = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "other"}});
    for verb in [&["create"][..], &["apply", "--server-side"]] {
        let arguments = [verb, &[server, "--namespace", HOME, "--filename=-"]].concat();
        let error = installed.bed.kubectl_with(&arguments, &other.to_string()).rejected();
        assert!(error.contains("forbidden"), "{error}");
    }
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn records_outlive_the_pods_of_the_manifests_and_a_flood() {
    let installed = Installed::on(with_image(&Options::default()), &manifests("webhook-only"));
    let apply = |components: &[&str]| installed.bed.apply(&kustomized("webhook-only", components));
    installed.apply_definition();
    apply(&["warn-only"]);
    installed.validates();
    records_outlive(&installed, || apply(&["warn-only", "rejection-events"]), || apply(&[]));

    let (bank, shop) = (installed.namespace(), installed.namespace());
    create(&bank, "quiet").rejected();
    flood(&installed, &shop.name);

    assert_eq!(list(&installed, &bank.name).0, ["quiet"]);
    let (listed, note) = list(&installed, &shop.name);
    assert!(listed.len() >= 2000, "{note}");
    assert!(note.contains(&format!(" of {} (until ", shop.name)), "{note}");
    assert_eq!(note.matches("(until ").count(), 1, "{note}");

    let selector = "labelSelector=app.kubernetes.io/component=audit-log";
    let stored = format!("/api/v1/namespaces/{HOME}/configmaps?{selector}");
    let stored = installed.bed.api().get(&stored).ok();
    let (objects, bytes) = (stored["items"].as_array().unwrap().len(), stored.to_string().len());
    println!("{note}{objects} ConfigMaps take {bytes} bytes as JSON");
    assert!(objects <= 64 && bytes <= 4 << 20);
}

/// Sends rejected requests to both servers until the log has dropped records.
fn flood(installed: &Installed, namespace: &str) {
    let api = installed.bed.api();
    let pods = installed.pods();
    let (mark, start) = (installed.bed.mark(), Instant::now());

    let mut sent = 0;
    let mut is_full = false;
    while !is_full {
        assert!(start.elapsed() < Duration::from_mins(10), "{sent} requests don't fill the log");
        for pod in &pods {
            let path = format!("/api/v1/namespaces/{HOME}/pods/https:{pod}:9443/proxy/validate");
            for _ in 0..100 {
                sent += 1;
                api.post(&path, &review(namespace, &format!("etcd-{sent}"))).ok();
            }
        }

        let has_dropped = |pod: &String| {
            installed.metric(pod, "etcd_warden_audit_cluster_dropped_total") > Some(0.0)
        };
        let last = installed.kubectl(&["get", "configmap", "etcd-warden-audit-63"]);
        is_full = last.status.success() && pods.iter().all(has_dropped);
    }

    let writes = installed.bed.writes_since(mark);
    let writes = writes.iter().filter(|write| write.name().starts_with("etcd-warden-audit-"));
    let (stored, conflicts): (Vec<_>, Vec<_>) = writes.partition(|write| write.code() < 300);
    let seconds = start.elapsed().as_secs();
    println!(
        "{sent} requests in {seconds} s: {} writes, {} conflicts",
        stored.len(),
        conflicts.len()
    );
    assert!(stored.len() as u64 <= 2 * (seconds / 5 + 2));
}
