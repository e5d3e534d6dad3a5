//! Backups to a real object store, and a cluster that is recovered as `docs/back-up.md` and `docs/recover.md` say.

use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::harness::{
    Etcd, IMAGE_3_6, IMAGE_WITHOUT, Installed, Namespace, Output, Writer, eventually, spec,
};

const SOON: Duration = Duration::from_mins(2);

/// Starts an object store with a bucket. Returns its URL, which the host reaches as well.
fn store(shop: &Namespace<'_>) -> String {
    let command = "mkdir -p /data/backups && exec /versitygw --region eu-central-1 --port :7070 posix /data";
    let labels = json!({"app": "s3"});
    shop.apply(&json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "s3", "labels": labels},
        "spec": {
            "terminationGracePeriodSeconds": 0,
            "containers": [{
                "name": "s3", "image": "docker.io/local/s3:1", "imagePullPolicy": "Never",
                "command": ["/bin/sh", "-c", command],
                "env": [{"name": "ROOT_ACCESS_KEY", "value": "me"}, {"name": "ROOT_SECRET_KEY", "value": "hidden-key"}],
                "volumeMounts": [{"name": "data", "mountPath": "/data"}],
            }],
            "volumes": [{"name": "data", "emptyDir": {}}],
        },
    }).to_string());
    shop.apply(
        &json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": "s3"},
            "spec": {"selector": labels, "ports": [{"port": 7070}]},
        })
        .to_string(),
    );
    shop.ready("pod/s3");
    let address = shop.kubectl(&["get", "service", "s3", "--output=jsonpath={.spec.clusterIP}"]).ok();
    format!("http://{address}:7070")
}

/// Returns the manifests of the documentation, adapted to the test's namespace, images and storage.
fn documented(shop: &Namespace<'_>, address: &str) -> Vec<String> {
    let page = concat!(include_str!("../../../docs/back-up.md"), include_str!("../../../docs/recover.md"));
    let blocks = page.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
    let changes = [
        ("namespace: shop", format!("namespace: {}", shop.name)),
        ("accessKeyID: REPLACE", "accessKeyID: me".to_owned()),
        ("secretAccessKey: REPLACE", "secretAccessKey: hidden-key".to_owned()),
        ("stringData:", format!("stringData:\n  endpoint: {address}")),
        ("gcr.io/etcd-development/etcd:v3.6.16", IMAGE_3_6.to_owned()),
        ("image: etcd-warden:0.1.0", format!("image: {IMAGE_WITHOUT}")),
        // A bed's volumes belong to root.
        ("runAsNonRoot: true", "runAsNonRoot: false".to_owned()),
        ("runAsUser: 65532", "runAsUser: 0".to_owned()),
    ];
    let adapted = |block: &str| {
        changes.iter().fold(block.to_owned(), |text, (from, to)| {
            assert!(page.contains(from), "{from}");
            text.replace(from, to)
        })
    };
    blocks.map(adapted).collect()
}

/// Removes the proxies that tests set, since a store may be behind one.
fn without_proxy(mut command: Command) -> Command {
    for name in ["HTTP_PROXY", "http_proxy", "ALL_PROXY"] {
        command.env_remove(name);
    }
    command
}

/// Creates the task of the documentation, and others that begin while it is carried out.
fn snapshots_are_taken_on_request(shop: &Namespace<'_>, main: &Etcd<'_>, task: &str) {
    shop.apply(task);
    let changes = task.replace("main-snapshot", "main-changes").replace("type: full", "type: delta");
    shop.apply(&format!("{changes}  ttlSecondsAfterFinished: 1\n"));
    shop.apply(&task.replace("main-snapshot", "other-snapshot").replace("etcdName: main", "etcdName: other"));
    let state = |name: &str| {
        let columns = "--output=jsonpath={.status.state}: {.status.lastOperation.description}";
        shop.kubectl(&["get", "etcdopstask", name, columns]).attempt()
    };
    let until = |name: &str, expected: &str| {
        eventually(SOON, expected, || {
            state(name).and_then(|state| if state.contains(expected) { Ok(()) } else { Err(state) })
        });
    };
    until("main-snapshot", "Succeeded: main-");
    assert!(
        state("main-snapshot").is_ok_and(|state| state.contains("v2/Full-")),
        "{:?}",
        state("main-snapshot")
    );
    until("other-snapshot", "Rejected: spec.etcdName: ");
    eventually(SOON, "the task about changes was carried out, and is deleted", || {
        match state("main-changes") {
            Err(gone) if gone.contains("not found") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    eventually(SOON, "the requests are withdrawn", || {
        let annotations = "--output=jsonpath={.items[*].metadata.annotations}";
        let pods = shop.kubectl(&["get", "pods", annotations]).attempt()?;
        if pods.contains("etcd-warden.dev/snapshot-request") { Err(pods) } else { Ok(()) }
    });
    main.until("BackupReady", "True", "every second from ");
}

fn snapshot_is_taken_before_the_members_hibernate(shop: &Namespace<'_>, main: &Etcd<'_>) {
    main.change(&json!({"replicas": 0}));
    eventually(SOON, "no member runs", || {
        let pods = shop.kubectl(&["get", "pods", "--selector=app.kubernetes.io/part-of=main"]).attempt()?;
        if pods.is_empty() { Ok(()) } else { Err(pods) }
    });
    let tasks = shop.kubectl(&["get", "etcdopstasks", "--no-headers"]).ok();
    let before = tasks.lines().find(|line| line.starts_with("main-before-hibernation-"));
    assert!(before.is_some_and(|line| line.contains("Succeeded") && line.contains("v2/Full-")), "{tasks}");
    main.change(&json!({"replicas": 3}));
    main.until_ready();
}

fn revision(main: &Etcd<'_>) -> i64 {
    let answer: Value =
        serde_json::from_str(&main.etcdctl(0, &["get", "x", "--write-out=json"]).ok()).unwrap();
    answer["header"]["revision"].as_i64().unwrap()
}

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn cluster_is_recovered_from_its_backup_and_goes_back_in_time() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let address = store(&shop);
    let [secret, check, task, recovered] = documented(&shop, &address).try_into().unwrap();
    shop.apply(&secret);
    let backup = json!({
        "store": {
            "provider": "aws", "container": "backups", "prefix": "shop/main", "secretRef": {"name": "backups"},
        },
        "deltaSnapshotPeriod": "5s",
        "resources": {"requests": {"cpu": "1m", "memory": "16Mi"}},
    });
    let mut wanted = spec(3, IMAGE_3_6);
    wanted["backup"] = backup;
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    main.until("BackupReady", "True", "every second from ");
    main.until("Supported", "True", "");
    let writer = Writer::start(&shop, "http://main-client:2379", None);
    main.etcdctl(0, &["put", "color", "blue"]).ok();
    snapshots_are_taken_on_request(&shop, &main, &task);
    shop.apply(&check);
    let mut number = 0;
    eventually(SOON, "the backup is proved", || {
        number += 1;
        let name = format!("check-{number}");
        shop.kubectl(&["create", "job", "--from=cronjob/main-backup-check", &name]).attempt()?;
        let job = format!("job/{name}");
        shop.kubectl(&["wait", "--for=condition=Complete", "--timeout=60s", &job]).attempt()?;
        let logs = shop.kubectl(&["logs", &job]).attempt()?;
        if logs.contains("The keys had the cluster's hash") { Ok(()) } else { Err(logs) }
    });
    main.until("BackupVerified", "True", "contained what the cluster did");
    let (written, _) = writer.nothing_is_lost_by(&main, 0);
    let now = ["backup", "now", "main", "--namespace", &shop.name];
    let said = Output::of(&mut without_proxy(main.program(&now)), "").ok();
    assert!(said.contains("Took a full snapshot of "), "{said}");
    snapshot_is_taken_before_the_members_hibernate(&shop, &main);

    // All volumes are lost. The manifest of the documentation brings the cluster back.
    main.delete();
    main.until_gone();
    shop.kubectl(&["delete", "pvc", "--selector=app.kubernetes.io/part-of=main"]).ok();
    let as_json = ["create", "--dry-run=client", "--output=json", "--filename=-"];
    let mut manifest: Value = serde_json::from_str(&shop.kubectl_with(&as_json, &recovered).ok()).unwrap();
    assert_eq!(manifest["spec"]["backup"]["store"], wanted["backup"]["store"]);
    wanted["replicas"] = manifest["spec"]["replicas"].clone();
    manifest["spec"] = wanted;
    shop.apply(&manifest.to_string());
    main.until_ready();
    let keys = |prefix: &str| {
        let found = main.etcdctl(2, &["get", prefix, "--prefix", "--keys-only"]).ok();
        found.lines().filter(|line| !line.is_empty()).count()
    };
    assert_eq!(main.get(2, "color"), "blue");
    assert_eq!(keys("written/"), written, "members that end orderly upload the rest");

    // Everything is deleted by mistake, and comes back.
    main.until("BackupReady", "True", "every second from ");
    main.etcdctl(0, &["put", "color", "red"]).ok();
    main.etcdctl(0, &["del", "", "--prefix"]).ok();
    let (cluster, index) = eventually(SOON, "the log shows the request", || {
        let log = ["backup", "log", "main", "--namespace", &shop.name, "--around", "1m", "--within", "5m"];
        let log = Output::of(&mut without_proxy(main.program(&log)), "").attempt()?;
        let request = log.lines().find(|line| line.contains("delete"));
        // The former cluster's backups have that index, too. The newest cluster comes last.
        let cluster = log.lines().rev().find_map(|line| line.strip_prefix("Cluster ")?.split(',').next());
        let index = request.and_then(|line| line.split(' ').next());
        cluster.map(str::to_owned).zip(index.map(str::to_owned)).ok_or(log)
    });
    assert_eq!(keys(""), 0);
    let seen = revision(&main);
    let directory = tempfile::tempdir().unwrap();
    let arguments =
        ["restore", "main", "--namespace", &shop.name, "--before", &index, "--cluster", &cluster, "--yes"];
    let restored = without_proxy(main.program(&arguments)).current_dir(directory.path()).output().unwrap();
    let said = String::from_utf8_lossy(&restored.stdout).into_owned();
    assert!(restored.status.success(), "{said}{}", String::from_utf8_lossy(&restored.stderr));
    for words in [
        "goes back to the moment before request",
        "The present data stays in these claims: main-main-0, ",
        "The cluster runs again",
    ] {
        assert!(said.contains(words), "{said}");
    }
    println!("{said}");
    assert_eq!((main.get(2, "color").as_str(), keys("written/")), ("red", written));
    assert!(revision(&main) > seen, "the second recovery has lowered the revision");
    main.until("BackupReady", "True", "every second from ");
    assert!(main.object()["metadata"]["annotations"]["etcd-warden.dev/restore"].is_null());

    // Nothing was destroyed: what was there before can come back, too.
    let files = std::fs::read_dir(directory.path()).unwrap().map(|file| file.unwrap().path());
    let former = files.into_iter().find(|path| path.to_str().unwrap().ends_with("-former.json")).unwrap();
    main.delete();
    main.until_gone();
    shop.kubectl(&["create", "--filename", former.to_str().unwrap()]).ok();
    main.until_ready();
    assert_eq!(keys(""), 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn sudden_loss_of_all_volumes_costs_a_few_seconds() {
    /// Of the uploads, and how long a member may need for one.
    const PERIOD: Duration = Duration::from_secs(5 + 5);
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let address = store(&shop);
    let [secret, ..] = &documented(&shop, &address)[..] else { panic!("no Secret") };
    shop.apply(secret);
    let mut wanted = spec(3, IMAGE_3_6);
    let store = json!({
        "provider": "aws", "container": "backups", "prefix": "shop/main", "secretRef": {"name": "backups"},
    });
    wanted["backup"] = json!({"store": store, "deltaSnapshotPeriod": "5s"});
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    main.until("BackupReady", "True", "every second from ");
    let writer = Writer::start(&shop, "http://main-client:2379", None);
    writer.until_more_than(99);
    std::thread::scope(|threads| {
        for ordinal in 0..3 {
            let pod = main.pod_name(ordinal);
            let shop = &shop;
            threads.spawn(move || {
                shop.exec(&pod, &["sh", "-c", "rm -rf /var/etcd/data/*"]).ok();
                for container in ["backup-restore", "etcd"] {
                    shop.kill(&pod, container).ok();
                }
            });
        }
    });
    let acknowledged = writer.abandon();
    main.delete();
    main.until_gone();
    shop.kubectl(&["delete", "pvc", "--selector=app.kubernetes.io/part-of=main"]).ok();
    let mut manifest = json!({
        "apiVersion": "druid.gardener.cloud/v1alpha1", "kind": "Etcd",
        "metadata": {"name": "main", "annotations": {"etcd-warden.dev/restore": "latest"}},
    });
    manifest["spec"] = wanted;
    shop.apply(&manifest.to_string());
    main.until_ready();
    let keys = main.etcdctl(0, &["get", "written/", "--prefix", "--keys-only"]).ok();
    let is_there = |write: u32| keys.lines().any(|line| line == format!("written/{write}"));
    let there = acknowledged.iter().take_while(|(_, write)| is_there(*write)).count();
    assert!(!acknowledged[there..].iter().any(|(_, write)| is_there(*write)), "a gap: {keys}");
    let missing = acknowledged.last().unwrap().0.saturating_sub(acknowledged[there - 1].0);
    println!("of {} writes, those of the last {missing:.1?} are missing", acknowledged.len());
    assert!(missing <= PERIOD, "{missing:?}");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn typo_in_the_secret_fails_the_backup_and_no_connection() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let address = store(&shop);
    let [secret, ..] = &documented(&shop, &address)[..] else { panic!("no Secret") };
    shop.apply(secret);
    let mut wanted = spec(3, IMAGE_3_6);
    let store = json!({
        "provider": "aws", "container": "backups", "prefix": "shop/main", "secretRef": {"name": "backups"},
    });
    let resources = json!({"requests": {"cpu": "1m", "memory": "16Mi"}, "limits": {"memory": "128Mi"}});
    wanted["backup"] = json!({"store": store, "resources": resources});
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    main.until("BackupReady", "True", "every second from ");

    let apply = |secret: &str, mark: &str| {
        shop.apply(secret);
        // A kubelet updates a mounted Secret within a minute or two, and at once if its pod changes.
        shop.kubectl(&["annotate", "pods", "--selector=app.kubernetes.io/part-of=main", "--overwrite", mark])
            .ok();
    };
    apply(&secret.replace("endpoint: http://", "endpoint: "), "secret=wrong");
    let (began, mut connections, mut failed) = (Instant::now(), 0, None);
    let message = "--output=jsonpath={.status.conditions[?(@.type==\"BackupReady\")].message}";
    let put = [
        "exec",
        "main-0",
        "--container=etcd",
        "--",
        "etcdctl",
        "--endpoints=http://main-client:2379",
        "put",
        "a",
        "b",
    ];
    while connections < 40 || failed.is_none() {
        let has_failed = shop.kubectl(&["get", "etcd", "main", message]).ok().contains("endpoint is invalid");
        failed = failed.or_else(|| has_failed.then(|| began.elapsed()));
        assert!(failed.is_some() || began.elapsed() < SOON, "BackupReady is still True");
        shop.kubectl(&put).ok();
        connections += 1;
        std::thread::sleep(Duration::from_secs(1));
    }
    println!("BackupReady was False after {failed:.0?}; all {connections} new connections succeeded");
    main.until("BackupReady", "False", "endpoint is invalid");
    main.until("AllMembersReady", "True", "");
    let restarts = "--output=jsonpath={.items[*].status.containerStatuses[*].restartCount}";
    let restarts = shop.kubectl(&["get", "pods", "--selector=app.kubernetes.io/part-of=main", restarts]).ok();
    assert_eq!(restarts, ["0"; 6].join(" "));
    apply(secret, "secret=right");
    main.until("BackupReady", "True", "every second from ");
}
