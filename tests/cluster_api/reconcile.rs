//! The controller. The program runs with an API server in memory, and the test takes the place of
//! the StatefulSet controller, the kubelet and the agents.

use std::path::Path;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::api::{Api, Reserved, kubeconfig};
use super::support::client;
use super::support::process::{Process, spawn, spawn_controller};
use super::support::{accepted, until};

pub const ETCD: &str = "/apis/druid.gardener.cloud/v1alpha1/namespaces/shop/etcds/main";
pub const SET: &str = "/apis/apps/v1/namespaces/shop/statefulsets/main";
const RECORD: &str = "/api/v1/namespaces/shop/configmaps/main-cluster";
const CLIENT: &str = "/api/v1/namespaces/shop/services/main-client";
const PEER: &str = "/api/v1/namespaces/shop/services/main-peer";
pub(super) const LEASE: &str =
    "/apis/coordination.k8s.io/v1/namespaces/warden/leases/etcd-warden-loop";
const REVISION: &str = "main-1";

pub struct Bed {
    pub api: Api,
    pub process: Process,
    pub directory: tempfile::TempDir,
}

impl Bed {
    pub fn start(prepare: impl FnOnce(&Api)) -> Self {
        Self::start_with(&[], prepare)
    }

    pub fn start_with(flags: &[&str], prepare: impl FnOnce(&Api)) -> Self {
        let (directory, port) = (tempfile::tempdir().unwrap(), Reserved::new());
        let kubeconfig = kubeconfig(directory.path(), port.address());
        let api = port.listen();
        prepare(&api);
        let process = run(directory.path(), &kubeconfig, flags);
        Self { api, process, directory }
    }

    pub fn etcd(&self) -> Value {
        self.api.get(ETCD).unwrap()
    }

    /// Waits for the StatefulSet, and sets its revision as the StatefulSet controller would.
    async fn observe(&self) {
        until("there is a StatefulSet", async || self.api.get(SET).is_some()).await;
        self.api.change(SET, |set| {
            set["metadata"]["generation"] = 1.into();
            set["status"] = json!({"observedGeneration": 1, "updateRevision": REVISION});
        });
    }

    /// Writes what the StatefulSet controller, the kubelet and the agent would.
    pub fn report(&self, ordinal: u32, ready: bool, report: &Value) {
        let (etcd, set) = (self.etcd(), self.api.get(SET).unwrap());
        let claim = format!("/api/v1/namespaces/shop/persistentvolumeclaims/main-main-{ordinal}");
        if self.api.get(&claim).is_none() {
            let labels = json!({
                "app.kubernetes.io/managed-by": "etcd-warden",
                "app.kubernetes.io/part-of": "main"
            });
            let metadata = json!({
                "name": format!("main-main-{ordinal}"),
                "namespace": "shop",
                "labels": labels
            });

            self.api.put(
                &claim,
                json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata}),
            );
        }

        let path = pod_path(ordinal);
        let mut pod = self.api.get(&path).unwrap_or_else(|| {
            json!({
                "apiVersion": "v1", "kind": "Pod",
                "metadata": {
                    "name": format!("main-{ordinal}"), "namespace": "shop",
                    "labels": {
                        "app.kubernetes.io/managed-by": "etcd-warden",
                        "app.kubernetes.io/part-of": "main",
                        "controller-revision-hash": REVISION,
                    },
                    "ownerReferences": [{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "main",
                        "uid": set["metadata"]["uid"], "controller": true}],
                    "annotations": {},
                },
                "spec": {"containers": []},
            })
        });

        let mut all = json!({
            "etcd": etcd["metadata"]["uid"],
            "started": "2026-11-29T20:00:01.5Z",
            "name": format!("main-{ordinal}")
        });
        json_patch::merge(&mut all, report);
        pod["metadata"]["annotations"]["etcd-warden.dev/member-report"] = all.to_string().into();
        pod["status"] = json!({
            "conditions": [{"type": "Ready", "status": if ready { "True" } else { "False" }}],
            "containerStatuses": [{"name": "etcd", "ready": ready, "restartCount": 0, "image": "", "imageID": "",
                "state": {"running": {"startedAt": "2026-11-29T20:00:01Z"}}}],
        });
        self.api.put(&path, pod);
    }

    fn permit(&self, ordinal: u32) -> Option<Value> {
        let pod = self.api.get(&pod_path(ordinal))?;
        serde_json::from_str(
            pod["metadata"]["annotations"]["etcd-warden.dev/bootstrap-permit"].as_str()?,
        )
        .ok()
    }

    /// Returns the writes of a reconciliation after a change that needs none. Changes the pod
    /// twice, since the reconciliation that ends after the first change may have begun before it.
    pub async fn writes_of_reconciliation(&self) -> Vec<String> {
        let reconciliations = async || {
            let text = client::plain(self.process.probes, "/metrics").await.body;
            let line =
                text.lines().find_map(|line| line.strip_prefix("etcd_warden_reconciles_total "));
            line.unwrap().parse::<u64>().unwrap()
        };
        let writes = self.api.writes("/shop/");

        for time in ["first", "second"] {
            let before = reconciliations().await;
            self.api.change(&pod_path(1), |pod| {
                pod["metadata"]["annotations"]["look"] = format!("{time} after {before}").into();
            });
            until("it is looked at", async || reconciliations().await > before).await;
        }
        self.api.writes_since(writes, "/shop/")
    }

    /// Bootstraps a cluster with three members.
    pub async fn formed() -> Self {
        Self::form(Self::start(|api| api.put(ETCD, etcd(3)))).await
    }

    /// Bootstraps the Etcd of three members that a bed has.
    pub async fn form(bed: Self) -> Self {
        bed.observe().await;
        (0..3).for_each(|ordinal| bed.report(ordinal, false, &empty()));
        until("all have the word", async || (0..3).all(|ordinal| bed.permit(ordinal).is_some()))
            .await;
        (0..3).for_each(|ordinal| bed.report(ordinal, true, &voter(ordinal)));
        until("it is recorded", async || bed.api.get(RECORD).is_some()).await;
        until("all is ready", async || bed.etcd()["status"]["ready"] == true).await;
        bed
    }
}

fn run(directory: &Path, kubeconfig: &Path, flags: &[&str]) -> Process {
    let arguments = [
        "--kubeconfig",
        kubeconfig.to_str().unwrap(),
        "--agent-image=etcd-warden:test",
        "--etcd-image=etcd:v3.6.4",
    ];
    spawn_controller(directory, &[&arguments, flags].concat())
}

pub fn pod_path(ordinal: u32) -> String {
    format!("/api/v1/namespaces/shop/pods/main-{ordinal}")
}

pub fn etcd(replicas: u32) -> Value {
    json!({
        "apiVersion": "druid.gardener.cloud/v1alpha1", "kind": "Etcd",
        "metadata": {"name": "main", "namespace": "shop", "generation": 1},
        "spec": {"replicas": replicas, "labels": {}, "etcd": {}, "backup": {}},
    })
}

fn empty() -> Value {
    json!({
        "volume": "empty",
        "waiting": {
            "why": "AwaitingBootstrap",
            "message": "no word yet",
            "since": "2026-11-29T20:00:02Z"
        }
    })
}

pub fn voter(ordinal: u32) -> Value {
    let members: Vec<Value> =
        (0..3).map(|at| json!({"id": format!("{at}"), "name": format!("main-{at}")})).collect();
    json!({
        "volume": {"data": {"member": format!("{ordinal}"), "cluster": "abc", "starts": 1}},
        "id": format!("{ordinal}"),
        "cluster": "abc", "role": if ordinal == 0 { "leader" } else { "voter" }, "members": members,
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_formed_recorded_and_then_left_alone() {
    let bed = Bed::formed().await;
    let uid = bed.etcd()["metadata"]["uid"].clone();
    assert_eq!(bed.permit(0).unwrap()["token"], format!("{}/1", uid.as_str().unwrap()));
    assert_eq!(bed.api.get(RECORD).unwrap()["data"]["cluster-id"], "abc");
    assert_eq!(bed.api.get(RECORD).unwrap()["immutable"], true);
    assert_eq!(bed.etcd()["metadata"]["finalizers"], json!(["etcd-warden.dev/leave"]));

    let status = &bed.etcd()["status"];
    assert_eq!(
        (&status["bootstrapAttempt"], &status["members"].as_array().unwrap().len()),
        (&json!(1), &3)
    );
    until("it is counted", async || {
        let text = client::plain(bed.process.probes, "/metrics").await.body;
        text.contains("etcd_warden_etcds{phase=\"Running\"} 1\n")
    })
    .await;

    assert!(!bed.api.get(LEASE).unwrap()["spec"]["holderIdentity"].as_str().unwrap().is_empty());
    let reasons: Vec<Value> =
        bed.api.below("/events/").iter().map(|event| event["reason"].clone()).collect();
    for reason in ["BootstrapStarted", "ClusterRecorded", "MemberAdded"] {
        assert!(reasons.contains(&json!(reason)), "{reason}: {reasons:?}");
    }

    // Once the cluster has settled, the controller reconciles such a change without a write.
    until("it rests", async || bed.writes_of_reconciliation().await.is_empty()).await;
    for _ in 0..2 {
        assert_eq!(bed.writes_of_reconciliation().await, Vec::<String>::new());
    }
}

/// A repeated event only raises a count. An event never gets the text of an earlier one.
#[tokio::test(flavor = "multi_thread")]
async fn an_event_with_another_text_is_another_event() {
    let bed = Bed::formed().await;
    let losses = || -> Vec<Value> {
        bed.api
            .below("/events/")
            .into_iter()
            .filter(|event| event["reason"] == "QuorumLost")
            .collect()
    };
    let lose = async |message: &str, times: i64| {
        let mut waits = voter(0);
        waits["waiting"] =
            json!({"why": "Unhealthy", "message": message, "since": "2026-11-29T20:00:02Z"});
        bed.report(0, false, &waits);
        (1..3).for_each(|ordinal| bed.report(ordinal, false, &voter(ordinal)));

        let total = || {
            losses().iter().map(|event| event["series"]["count"].as_i64().unwrap_or(1)).sum::<i64>()
        };
        until("the loss is told", async || total() == times).await;
        (0..3).for_each(|ordinal| bed.report(ordinal, true, &voter(ordinal)));
        until("there is quorum again", async || bed.etcd()["status"]["ready"] == true).await;
    };

    lose("one cause", 1).await;
    lose("another cause", 2).await;
    lose("one cause", 3).await;
    let counts: Vec<Value> =
        losses().iter().map(|event| event["series"]["count"].clone()).collect();
    assert_eq!(
        (counts.len(), counts.iter().filter(|count| **count == 2).count()),
        (2, 1),
        "{:#?}",
        losses()
    );
    assert_ne!(losses()[0]["note"], losses()[1]["note"]);
}

/// The new leader lists all objects first, and none of them has changed.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_writes_nothing() {
    let mut bed = Bed::formed().await;
    until("it rests", async || bed.writes_of_reconciliation().await.is_empty()).await;
    bed.process.signal(Signal::TERM);
    assert!(bed.process.status().success());

    let writes = bed.api.writes("/shop/");
    bed.process = run(bed.directory.path(), &bed.directory.path().join("kubeconfig"), &[]);
    assert_eq!(bed.writes_of_reconciliation().await, Vec::<String>::new());
    assert_eq!(bed.api.writes("/shop/"), writes);
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_and_deleted_objects_are_restored() {
    let bed = Bed::formed().await;
    bed.api.change(CLIENT, |service| service["spec"]["ports"] = json!([]));
    until("it is fixed", async || {
        bed.api.get(CLIENT).unwrap()["spec"]["ports"].as_array().unwrap().len() == 2
    })
    .await;
    bed.api.delete(CLIENT);
    until("it is there again", async || bed.api.get(CLIENT).is_some()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn foreign_object_of_the_same_name_is_kept_and_named() {
    let theirs = json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "main-peer", "namespace": "shop"},
        "spec": {"theirs": true}
    });
    let bed = Bed::start(|api| {
        api.put(PEER, theirs);
        api.put(ETCD, etcd(1));
    });
    until("it is said", async || {
        bed.etcd()["status"]["lastErrors"][0]["code"] == "ERR_FOREIGN_OBJECT"
    })
    .await;

    assert_eq!(bed.api.get(PEER).unwrap()["spec"], json!({"theirs": true}));
    bed.api.delete(PEER);
    bed.api.change(ETCD, |etcd| etcd["metadata"]["labels"] = json!({"touched": "yes"}));
    until("it is made", async || {
        bed.api.get(PEER).is_some_and(|service| service["spec"]["clusterIP"] == "None")
    })
    .await;
    until("it is said no more", async || bed.etcd()["status"]["lastErrors"] == json!([])).await;
}

/// This can happen if the installed definition has no schema.
#[tokio::test(flavor = "multi_thread")]
async fn unreadable_etcd_is_reported_once_and_runs_when_fixed() {
    let bed = Bed::start(|api| {
        let mut odd = etcd(1);
        odd["spec"]["replicas"] = "one".into();
        api.put(ETCD, odd);
    });
    until("it is said", async || {
        let error = bed.etcd()["status"]["lastErrors"][0].clone();
        error["code"] == "ERR_UNREADABLE"
            && error["description"].as_str().unwrap().contains("spec can't be read")
    })
    .await;

    let events = || {
        bed.api.below("/events/").iter().filter(|event| event["reason"] == "ERR_UNREADABLE").count()
    };
    until("it is told", async || events() == 1).await;
    let (writes, failures) = (bed.api.writes("/shop/"), async || {
        let text = client::plain(bed.process.probes, "/metrics").await.body;
        let line = text
            .lines()
            .find_map(|line| line.strip_prefix("etcd_warden_reconcile_failures_total "));
        line.unwrap().parse::<u64>().unwrap()
    });

    let before = failures().await;
    until("it is looked at again", async || failures().await > before).await;
    assert_eq!((bed.api.writes("/shop/"), events()), (writes, 1), "nothing is written again");

    bed.api.change(ETCD, |etcd| etcd["spec"]["replicas"] = 1.into());
    until("it is made", async || bed.api.get(SET).is_some()).await;
    until("it is said no more", async || bed.etcd()["status"]["lastErrors"] == json!([])).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn etcd_with_an_unreadable_pod_is_not_ready_and_stalls() {
    const POD: &str = "/api/v1/namespaces/shop/pods/main-1";
    let bed = Bed::formed().await;
    let condition = |kind: &str| {
        let all = bed.etcd()["status"]["conditions"].as_array().unwrap().clone();
        all.into_iter().find(|condition| condition["type"] == kind).unwrap()
    };

    bed.api.change(POD, |pod| pod["status"]["startTime"] = "9999-12-31T23:59:59Z".into());
    until("it isn't ready", async || bed.etcd()["status"]["ready"] == false).await;
    assert_eq!(condition("Ready")["status"], "Unknown");
    let stalled = condition("Stalled");
    assert_eq!(stalled["status"], "True");
    assert!(stalled["message"].as_str().unwrap().contains("the Pod main-1"), "{stalled}");

    bed.api.change(POD, |pod| pod["status"]["startTime"] = Value::Null);
    until("it is ready again", async || bed.etcd()["status"]["ready"] == true).await;
    assert_eq!(condition("Stalled")["status"], "False");
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_permission_is_reported_and_tried_again() {
    let bed = Bed::start(|api| {
        api.forbid("patch", "roles");
        api.put(ETCD, etcd(1));
    });
    until("it is said", async || {
        let error = bed.etcd()["status"]["lastErrors"][0].clone();
        error["code"] == "ERR_SYNC_ROLE"
            && error["description"].as_str().unwrap().contains("grant the verb \"patch\"")
    })
    .await;
    bed.api.allow_all();
    until("it is done", async || bed.etcd()["status"]["lastErrors"] == json!([])).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn forbidden_watch_is_named_in_readiness() {
    let bed = Bed::start(|api| {
        api.forbid("list", "pods");
        api.put(ETCD, etcd(1));
    });
    until("it is said", async || {
        let ready = client::plain(bed.process.probes, "/readyz?verbose").await.body;
        ready.contains(
            "[!] controller: degraded: can't list pods: no permission: grant the verb \"list\"",
        )
    })
    .await;

    assert_eq!(bed.api.get(SET), None, "what isn't known is not taken for missing");
    bed.api.allow_all();
    until("it works", async || bed.api.get(SET).is_some()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_etcd_goes_after_its_objects() {
    let bed = Bed::formed().await;
    bed.api
        .change(ETCD, |etcd| etcd["metadata"]["deletionTimestamp"] = "2026-11-29T21:00:00Z".into());
    until("its pods are ended", async || bed.api.get(SET).is_none()).await;
    (0..3).for_each(|ordinal| bed.api.delete(&pod_path(ordinal)));
    until("it is gone", async || bed.api.get(ETCD).is_none()).await;

    let left =
        bed.api.below("/namespaces/shop/").into_iter().filter(|object| object["reason"].is_null());
    let names: Vec<Value> = left.map(|object| object["metadata"]["name"].clone()).collect();

    // The claims stay, because they contain the data.
    assert_eq!(names, ["main-main-0", "main-main-1", "main-main-2"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_process_may_answer_reviews_and_run_clusters() {
    let (directory, port) = (tempfile::tempdir().unwrap(), Reserved::new());
    let kubeconfig = kubeconfig(directory.path(), port.address());
    let api = port.listen();
    api.put(ETCD, etcd(3));

    let arguments = ["--kubeconfig", kubeconfig.to_str().unwrap(), "--audit=off", "--controller"];
    let arguments =
        [&arguments[..], &["--agent-image=etcd-warden:test", "--etcd-image=etcd:v3.6.4"]].concat();
    let process = spawn(directory.path(), &arguments);
    until("there is a StatefulSet", async || api.get(SET).is_some()).await;
    assert!(client::post(process.https, &process.ca, "/validate", &accepted()).await.allowed());
}

#[tokio::test(flavor = "multi_thread")]
async fn server_without_controller_flag_writes_nothing() {
    let (directory, port) = (tempfile::tempdir().unwrap(), Reserved::new());
    let kubeconfig = kubeconfig(directory.path(), port.address());
    let api = port.listen();
    api.put(ETCD, etcd(3));

    let process =
        spawn(directory.path(), &["--kubeconfig", kubeconfig.to_str().unwrap(), "--audit=off"]);
    until("it is ready", async || {
        client::plain(process.probes, "/readyz?verbose").await.body.contains("[+] etcds: ok")
    })
    .await;

    assert_eq!(api.writes(""), 0);
    assert!(
        !client::plain(process.probes, "/metrics").await.body.contains("etcd_warden_controller")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn controller_without_its_lease_is_unready_and_says_why() {
    for verb in ["get", "create", "update"] {
        let bed = Bed::start(|api| api.forbid(verb, "leases"));
        let why = format!(
            "[-] controller-lease: can't {verb} leases.coordination.k8s.io \"etcd-warden-loop\""
        );
        let ready = async || client::plain(bed.process.probes, "/readyz?verbose").await;
        until(&why, async || ready().await.body.contains(&why)).await;

        assert_eq!(ready().await.status, 503);
        bed.api.allow_all();
        until("it is ready", async || ready().await.status == 200).await;
        assert!(bed.api.get(LEASE).is_some());
    }
}
