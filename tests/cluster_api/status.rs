//! Runs `etcd-warden status` with an API server in memory, in which a cluster was bootstrapped.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Stdio};

use serde_json::{Value, json};

use super::reconcile::{Bed, ETCD, LEASE, SET, pod_path, voter};
use super::support::process::command;
use super::support::until;

struct Shown {
    code: Option<i32>,
    out: String,
    error: String,
}

/// A running watch, killed when dropped.
struct Watch(Child);

impl Drop for Watch {
    fn drop(&mut self) {
        // It has ended already if the test has passed.
        let _ = self.0.kill();
    }
}

fn status(directory: &Path, arguments: &[&str]) -> Shown {
    let mut command = command(directory);
    let done = command
        .arg("status")
        .args(arguments)
        .env("KUBECONFIG", directory.join("kubeconfig"))
        .output();
    let done = done.unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Shown { code: done.status.code(), out: text(done.stdout), error: text(done.stderr) }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_formed_cluster_is_shown_to_a_person_and_to_a_program() {
    let bed = Bed::formed().await;
    until("it rests", async || bed.etcd()["status"]["phase"] == "Running").await;
    let shown = status(bed.directory.path(), &["main", "-n", "shop"]);
    assert_eq!((shown.code, shown.error.as_str()), (Some(0), ""));

    for line in [
        "Etcd shop/main: Running",
        "cluster  abc",
        "3 voters, 2 needed; ready here: 3;",
        " ClusterRecorded: ",
    ] {
        assert!(shown.out.contains(line), "{line}: {}", shown.out);
    }

    assert!(!shown.out.contains('\u{1b}'), "no colours where it is no terminal");
    let shown = status(bed.directory.path(), &["main", "-n", "shop", "--output", "json"]);
    let json: Value = serde_json::from_str(&shown.out).unwrap();
    assert_eq!(
        (&json["votes"]["needed"], &json["members"][0]["role"]),
        (&2.into(), &"leader".into())
    );
    assert_eq!(json["uid"], bed.etcd()["metadata"]["uid"]);

    bed.api.forbid("list", "events");
    let shown = status(bed.directory.path(), &["main", "-n", "shop"]);
    assert_eq!(shown.code, Some(0), "{}", shown.out);
    assert!(shown.out.contains("events can't be listed"), "{}", shown.out);
}

#[tokio::test(flavor = "multi_thread")]
async fn all_etcds_are_listed_with_the_troubled_ones_first() {
    let bed = Bed::formed().await;
    until("it rests", async || bed.etcd()["status"]["phase"] == "Running").await;
    let unreadable =
        json!({"metadata": {"name": "main", "namespace": "zoo"}, "spec": {"replicas": "three"}});
    bed.api.put(&ETCD.replace("shop", "zoo"), unreadable);

    let shown = |arguments| status(bed.directory.path(), arguments).out;
    let table = shown(&["-A"]);
    let rows: Vec<String> = table
        .lines()
        .map(|row| row.split_whitespace().take(3).collect::<Vec<_>>().join(" "))
        .collect();
    assert_eq!(rows, ["NAMESPACE NAME STATE", "zoo main Degraded", "shop main Healthy"], "{table}");

    let json: Value = serde_json::from_str(&shown(&["-n", "shop", "-o", "json"])).unwrap();
    assert_eq!((&json[0]["ready"], &json[1]), (&json!("3/3"), &Value::Null));
    assert_eq!(
        serde_saphyr::from_str::<Value>(&shown(&["-n", "shop", "-o", "yaml"])).unwrap(),
        json
    );

    let advised = command(bed.directory.path())
        .args(["recommendations", "-A", "--kubeconfig", "kubeconfig"])
        .output()
        .unwrap();

    assert_eq!(advised.status.code(), Some(1));
    assert!(String::from_utf8(advised.stdout).unwrap().contains("shop/main: name a store"));
    assert!(String::from_utf8(advised.stderr).unwrap().contains("zoo/main: "));
    assert!(shown(&["-n", "empty"]).contains("no Etcd in the namespace empty"));
}

#[tokio::test(flavor = "multi_thread")]
async fn etcd_outside_the_namespaces_is_not_called_healthy() {
    let before = Bed::formed().await;
    until("it rests", async || before.etcd()["status"]["phase"] == "Running").await;
    let bed = Bed::start_with(&["--namespaces=billing"], |api| api.put(ETCD, before.etcd()));
    until("the controller leads", async || bed.api.get(LEASE).is_some()).await;

    let shown = |arguments| status(bed.directory.path(), arguments).out;
    let table = shown(&["-A"]);
    assert!(table.contains(" Unknown "), "{table}");
    assert!(table.contains("doesn't list shop"), "{table}");
    assert!(shown(&["main", "-n", "shop"]).contains("NoController"));

    bed.api.change(ETCD, |new| new["status"] = json!({}));
    assert!(shown(&["main", "-n", "shop"]).contains("NoController"));
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_called_healthy_while_no_controller_runs() {
    let bed = Bed::formed().await;
    until("it rests", async || bed.etcd()["status"]["phase"] == "Running").await;
    let shown = |arguments| status(bed.directory.path(), arguments).out;
    assert!(!shown(&["main", "-n", "shop"]).contains("NoController"));

    bed.api.forbid("update", "leases");
    bed.api
        .change(LEASE, |lease| lease["spec"]["renewTime"] = json!("2026-01-02T03:04:05.000000Z"));
    let (table, one) = (shown(&["-A"]), shown(&["main", "-n", "shop"]));
    assert!(table.contains(" Unknown "), "{table}");
    assert!(table.contains("kubectl get pods -n warden"), "{table}");
    assert!(one.contains("NoController since"), "{one}");

    bed.api.forbid("list", "leases");
    assert!(shown(&["-A"]).contains(" Healthy "));
}

/// Events of the StatefulSet and of pods in which no agent has started are shown, too, but not
/// those of running pods.
#[tokio::test(flavor = "multi_thread")]
async fn why_a_pod_is_not_there_or_does_not_start_is_shown() {
    let bed = Bed::formed().await;
    // Later than all events of the controller, since only the last events are shown.
    let warn = |name: &str, kind: &str, uid: &Value, reason: &str| {
        let event = json!({
            "metadata": {"name": name},
            "type": "Warning",
            "reason": reason,
            "note": "told by Kubernetes",
            "deprecatedCount": 4, "deprecatedLastTimestamp": "2126-11-29T20:00:00Z",
            "regarding": {"kind": kind, "name": "main", "uid": uid},
        });
        bed.api.put(&format!("/apis/events.k8s.io/v1/namespaces/shop/events/{name}"), event);
    };
    let uid = |path: &str| bed.api.get(path).unwrap()["metadata"]["uid"].clone();
    warn("set", "StatefulSet", &uid(SET), "FailedCreate");
    warn("lives", "Pod", &uid(&pod_path(0)), "WhileItRuns");
    warn("waits", "Pod", &uid(&pod_path(1)), "FailedMount");
    warn("another", "Pod", &json!("another"), "AnotherPod");
    let shown = || status(bed.directory.path(), &["main", "-n", "shop"]).out;
    assert!(!shown().contains("told by Kubernetes"), "{}", shown());

    bed.api.change(&pod_path(1), |pod| pod["status"]["containerStatuses"] = json!([]));
    bed.api.delete(&pod_path(2));
    let shown = shown();
    for (line, is_there) in [
        (" FailedCreate of statefulset/main (4 times): told by Kubernetes", true),
        (" FailedMount of pod/main (4 times): told by Kubernetes", true),
        ("WhileItRuns", false),
        ("AnotherPod", false),
    ] {
        assert_eq!(shown.contains(line), is_there, "{line}: {shown}");
    }
    until("the missing pod is named", async || {
        let conditions = bed.etcd()["status"]["conditions"].to_string();
        conditions.contains("main-2 has no pod yet")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn status_errors_are_printed() {
    let bed = Bed::formed().await;
    let shown = status(bed.directory.path(), &["other", "-n", "shop"]);
    assert_eq!((shown.code, shown.out.as_str()), (Some(1), ""));
    assert_eq!(shown.error, "error: there is no Etcd shop/other: kubectl get etcd -A lists all\n");

    bed.api.forbid("list", "pods");
    let shown = status(bed.directory.path(), &["main", "-n", "shop"]);
    assert_eq!(shown.code, Some(1), "{}", shown.error);
    assert!(shown.error.contains("can't list pods"), "{}", shown.error);

    let shown = status(bed.directory.path(), &["main", "--interval", "1ms"]);
    assert_eq!(shown.code, Some(2), "{}", shown.error);
    assert!(shown.error.contains("--interval"), "{}", shown.error);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kubeconfig_of_the_environment_that_is_missing_is_named() {
    let directory = tempfile::tempdir().unwrap();
    let run = |variable: &Path| {
        let done =
            command(directory.path()).args(["status", "main"]).env("KUBECONFIG", variable).output();
        let done = done.unwrap();
        (done.status.code(), String::from_utf8(done.stderr).unwrap())
    };

    let missing = directory.path().join("missing");
    let (code, words) = run(&missing);
    assert_eq!(code, Some(1));

    for word in [missing.to_str().unwrap(), "which KUBECONFIG names", "No such file"] {
        assert!(words.contains(word), "{word}: {words}");
    }

    // An empty variable names no file.
    assert!(run(Path::new("")).1.contains("set KUBECONFIG"), "{words}");
}

/// A pipe doesn't notify the writer when its reader has gone.
#[tokio::test(flavor = "multi_thread")]
async fn a_watch_ends_with_its_reader_also_where_nothing_changes() {
    let bed = Bed::formed().await;
    for output in ["text", "json"] {
        let mut command = command(bed.directory.path());
        command.args([
            "status",
            "main",
            "-n",
            "shop",
            "--watch",
            "--interval",
            "100ms",
            "--output",
            output,
        ]);
        command.env("KUBECONFIG", bed.directory.path().join("kubeconfig")).stdout(Stdio::piped());
        let mut watch = Watch(command.spawn().unwrap());
        let mut first = String::new();
        BufReader::new(watch.0.stdout.take().unwrap()).read_line(&mut first).unwrap();

        assert!(first.contains("main"), "{first}");
        until("it ends", async || watch.0.try_wait().unwrap().is_some()).await;
        assert!(watch.0.wait().unwrap().success(), "{output}");
    }
}

/// The watch shows each change, and ends with the Etcd.
#[tokio::test(flavor = "multi_thread")]
async fn a_watch_shows_what_changes_until_the_etcd_is_gone() {
    let mut bed = Bed::formed().await;
    let kubeconfig = bed.directory.path().join("kubeconfig");
    let out = bed.directory.path().join("watched");
    let mut command = command(bed.directory.path());
    command
        .args(["status", "main", "-n", "shop", "--watch", "--interval", "100ms", "--kubeconfig"])
        .arg(kubeconfig);

    let mut watch = Watch(command.stdout(std::fs::File::create(&out).unwrap()).spawn().unwrap());
    let shown = || std::fs::read_to_string(&out).unwrap();
    until("it is shown", async || shown().contains("Etcd shop/main: ")).await;
    let cluster = "cluster  abc";
    let mut ends = voter(1);
    ends["waiting"] = serde_json::json!({
        "why": "EtcdCrashLooping",
        "message": "no space left",
        "since": "2026-11-29T20:00:02Z"
    });
    bed.report(1, false, &ends);
    until("the change is shown", async || shown().contains("no space left")).await;

    assert_eq!(
        shown().matches(cluster).count(),
        1,
        "what hasn't changed isn't repeated: {}",
        shown()
    );
    // Otherwise the controller would restore the object from its cache.
    bed.process.child.kill().unwrap();
    bed.api.delete(ETCD);
    until("it ends", async || watch.0.try_wait().unwrap().is_some()).await;

    assert!(watch.0.wait().unwrap().success(), "{}", shown());
    assert!(shown().contains("Etcd shop/main is gone"), "{}", shown());
}
