//! Tests that records outlive their server, and that a rejection leaves an Event.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::Output;

use data_encoding::{BASE64, HEXLOWER};
use flate2::Compression;
use flate2::write::GzEncoder;
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::api::{Api, Reserved, kubeconfig};
use super::support::process::{Process, command, spawn};
use super::support::{client, review_of, until};

const CONFIG_MAPS: &str = "/api/v1/namespaces/warden/configmaps";

/// An API server in memory.
struct Cluster {
    api: Api,
    directory: TempDir,
    kubeconfig: PathBuf,
}

impl Cluster {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let port = Reserved::new();
        let kubeconfig = kubeconfig(directory.path(), port.address());
        Self { api: port.listen(), directory, kubeconfig }
    }

    fn serve(&self, flags: &[&str]) -> Process {
        let cluster = ["--kubeconfig", self.kubeconfig.to_str().unwrap()];
        spawn(self.directory.path(), &[&cluster, flags].concat())
    }

    /// Runs a command of `audit`, as if the last write had been long ago.
    async fn audit(&self, arguments: &[&str]) -> Output {
        for object in self.api.below(CONFIG_MAPS) {
            let path = format!("{CONFIG_MAPS}/{}", object["metadata"]["name"].as_str().unwrap());
            self.api.change(&path, |object| {
                let header = &mut object["data"]["header.json"];
                let mut fields: Value = serde_json::from_str(header.as_str().unwrap()).unwrap();
                fields["writtenAt"] = json!("2020-01-01T00:00:00Z");
                *header = json!(fields.to_string());
            });
        }
        self.audit_at_once(arguments).await
    }

    async fn audit_at_once(&self, arguments: &[&str]) -> Output {
        let mut audit = command(self.directory.path());
        audit.arg("audit").args(arguments).env("KUBECONFIG", &self.kubeconfig);
        tokio::task::spawn_blocking(move || audit.output().unwrap()).await.unwrap()
    }

    async fn until_log_has_begun(&self) {
        until("the log has begun", async || self.api.writes(CONFIG_MAPS) > 0).await;
    }
}

const LIST: [&str; 3] = ["list", "--from-cluster=warden", "--output=json"];

fn uids(output: &Output) -> Vec<String> {
    assert!(output.status.success(), "{}", stderr(output));
    let records = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
    records.map(|record| record.unwrap()["uid"].as_str().unwrap().to_owned()).collect()
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

async fn send(server: &Process, review: &str) -> bool {
    client::post(server.https, &server.ca, "/validate", review).await.allowed()
}

async fn readiness(server: &Process) -> String {
    client::plain(server.probes, "/readyz?verbose").await.body
}

fn stop(mut server: Process) {
    server.signal(Signal::TERM);
    assert!(server.status().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn records_of_two_servers_outlive_them() {
    let cluster = Cluster::new();
    let first = cluster.serve(&["--audit-in-cluster", "--audit=all"]);
    cluster.until_log_has_begun().await;
    let second = cluster.serve(&["--audit-in-cluster"]);

    let sent: Vec<String> = (0..20).map(|number| format!("uid-{number}")).collect();
    for (uid, server) in sent.iter().zip([&first, &second].iter().cycle()) {
        assert!(!send(server, &review_of(-1, uid, "")).await);
        assert!(send(server, &review_of(1, "accepted", "")).await);
    }
    stop(first);
    stop(second);

    let listed = cluster.audit(&LIST).await;
    assert_eq!(uids(&listed), sent);
    assert!(stderr(&listed).contains("has dropped no record"), "{}", stderr(&listed));
    let shown = cluster.audit(&["show", "uid-19", "--from-cluster=warden"]).await;
    assert!(String::from_utf8_lossy(&shown.stdout).contains("[replicas-range]"));
    assert_eq!(cluster.api.below(CONFIG_MAPS).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn reader_waits_for_a_record_that_a_server_holds() {
    let cluster = Cluster::new();
    let server = cluster.serve(&["--audit-in-cluster"]);
    cluster.until_log_has_begun().await;
    for uid in ["one", "two"] {
        assert!(!send(&server, &review_of(-1, uid, "")).await);
    }

    // A slow machine may need a second attempt, but a server writes without being stopped.
    until("both are listed", async || uids(&cluster.audit_at_once(&LIST).await).len() == 2).await;
    assert!(cluster.api.writes(CONFIG_MAPS) <= 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_log_says_when_it_began() {
    let cluster = Cluster::new();
    let missing = cluster.audit(&["list", "--from-cluster"]).await;
    assert_eq!(missing.status.code(), Some(2));
    assert!(stderr(&missing).contains("namespace etcd-warden has no"), "{}", stderr(&missing));

    let server = cluster.serve(&["--audit-in-cluster"]);
    cluster.until_log_has_begun().await;
    stop(server);
    stop(cluster.serve(&["--audit-in-cluster"]));
    assert_eq!(cluster.api.writes(CONFIG_MAPS), 1, "an idle server writes nothing");

    let listed = cluster.audit(&LIST).await;
    assert_eq!(uids(&listed), [""; 0]);
    assert!(stderr(&listed).contains("began at 20"), "{}", stderr(&listed));
    assert!(stderr(&listed).contains("Later rejections may be missing"), "{}", stderr(&listed));

    let binding = "/apis/rbac.authorization.k8s.io/v1/namespaces/warden/rolebindings";
    let name = json!({"metadata": {"name": "etcd-warden-audit"}});
    cluster.api.put(&format!("{binding}/etcd-warden-audit"), name);
    let mut moved = cluster.api.below(CONFIG_MAPS).remove(0);
    moved["metadata"]["name"] = json!("etcd-warden-audit-02");
    cluster.api.put(&format!("{CONFIG_MAPS}/etcd-warden-audit-02"), moved);
    let note = stderr(&cluster.audit(&LIST).await);
    assert!(note.contains("the deleted etcd-warden-audit-01 are missing\n"), "{note}");
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_permission_is_named_and_loses_nothing() {
    let cluster = Cluster::new();
    cluster.api.forbid("patch", "configmaps");
    let server = cluster.serve(&["--audit-in-cluster"]);
    assert!(!send(&server, &review_of(-1, "one", "")).await);

    until("it is ready, and names the error", async || {
        let ready = readiness(&server).await;
        ready.contains("[!] audit-in-cluster: degraded: can't patch")
            && ready.ends_with("\nready\n")
    })
    .await;
    let metrics = client::plain(server.probes, "/metrics").await.body;
    assert!(metrics.contains("\netcd_warden_audit_cluster_errors_total "));
    assert!(!metrics.contains("\netcd_warden_audit_cluster_errors_total 0"));

    cluster.api.allow_all();
    stop(server);
    assert_eq!(uids(&cluster.audit(&LIST).await), ["one"]);
}

/// Returns the records of a ConfigMap that has no room for another rejection.
fn full_segment() -> String {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
    while gzip.get_ref().len() < 44 * 1024 - 500 {
        let noise: Vec<u8> = (0..100).map(|_| fastrand::u8(..)).collect();
        let record = json!({
            "time": "2020-01-01T00:00:00.000Z", "stage": "validate", "decision": "rejected",
            "uid": HEXLOWER.encode(&noise), "operation": "CREATE",
            "object": {"namespace": "bank", "name": "main"}, "user": {"name": "bob"}
        });
        gzip.write_all(format!("{record}\n").as_bytes()).unwrap();
        gzip.flush().unwrap();
    }
    BASE64.encode(&gzip.finish().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn log_at_a_quota_drops_its_oldest_records() {
    let cluster = Cluster::new();
    let server = cluster.serve(&["--audit-in-cluster"]);
    cluster.until_log_has_begun().await;
    cluster.api.change(&format!("{CONFIG_MAPS}/etcd-warden-audit-00"), |object| {
        object["binaryData"]["records.jsonl.gz"] = json!(full_segment());
    });
    cluster.api.exhaust_config_map_quota();

    assert!(!send(&server, &review_of(-1, "one", "")).await);
    stop(server);

    let listed = cluster.audit(&LIST).await;
    assert_eq!(uids(&listed).last().unwrap(), "one");
    assert!(stderr(&listed).contains("of bank (until"), "{}", stderr(&listed));
}

#[tokio::test(flavor = "multi_thread")]
async fn immutable_config_map_is_passed_over() {
    let cluster = Cluster::new();
    let server = cluster.serve(&["--audit-in-cluster"]);
    cluster.until_log_has_begun().await;
    let path = format!("{CONFIG_MAPS}/etcd-warden-audit-00");
    cluster.api.change(&path, |object| object["immutable"] = json!(true));

    assert!(!send(&server, &review_of(-1, "one", "")).await);
    stop(server);

    assert_eq!(cluster.api.writes(&path), 1);
    assert_eq!(uids(&cluster.audit(&LIST).await), ["one"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn config_map_of_a_later_release_stays() {
    let cluster = Cluster::new();
    let path = format!("{CONFIG_MAPS}/etcd-warden-audit-00");
    let labels = json!({
        "app.kubernetes.io/name": "etcd-warden",
        "app.kubernetes.io/component": "audit-log"
    });
    let later = json!({
        "metadata": {"name": "etcd-warden-audit-00", "labels": labels},
        "data": {"header.json": r#"{"format":2}"#},
        "binaryData": {"records.jsonl.gz": "AAAA"}
    });
    cluster.api.put(&path, later);

    let server = cluster.serve(&["--audit-in-cluster"]);
    assert!(!send(&server, &review_of(-1, "one", "")).await);
    stop(server);

    assert_eq!(cluster.api.writes(&path), 0);
    let listed = cluster.audit(&LIST).await;
    assert_eq!(uids(&listed), ["one"]);
    assert!(stderr(&listed).contains("etcd-warden-audit-00: it has format 2"));
}

#[tokio::test(flavor = "multi_thread")]
async fn login_is_in_no_event_and_no_kept_record() {
    let cluster = Cluster::new();
    let server = cluster.serve(&["--audit-in-cluster", "--rejection-events"]);
    let image = r#""etcd":{"image":"kim:Hunter22@r.example/etcd:v3.6.4"}"#;
    assert!(!send(&server, &review_of(1, "one", "").replace(r#""etcd":{}"#, image)).await);
    until("it has its Event", async || cluster.api.writes("/events/") == 1).await;
    stop(server);

    let event = json!(cluster.api.below("/events/")).to_string();
    for text in [event, String::from_utf8(cluster.audit(&LIST).await.stdout).unwrap()] {
        assert!(text.contains("(removed)@r.example") && !text.contains("Hunter22"), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn real_rejection_leaves_one_event_and_is_counted() {
    let cluster = Cluster::new();
    let server = cluster.serve(&["--rejection-events"]);
    let dry_run =
        review_of(-2, "dry", "").replace(r#""operation""#, r#""dryRun":true,"operation""#);
    for review in [dry_run, review_of(-1, "1", ""), review_of(-1, "2", ""), review_of(-3, "3", "")]
    {
        assert!(!send(&server, &review).await);
    }

    let events = || cluster.api.below("/namespaces/shop/events/");
    until("the last one has its Event", async || json!(events()).to_string().contains(": -3:"))
        .await;
    let events = events();
    assert_eq!(events.len(), 2, "{events:?}");
    assert_eq!(events[0]["regarding"]["name"], "main");
    let note = events[0]["note"].as_str().unwrap();
    assert!(note.starts_with("CREATE by alice was rejected: spec.replicas: Invalid value: -1"));

    let metrics = client::plain(server.probes, "/metrics").await.body;
    assert!(metrics.contains("etcd_warden_rejections_total{namespace=\"shop\"} 3\n"));
}
