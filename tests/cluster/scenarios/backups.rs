//! Backups to a real object store, and a cluster that is recovered as `docs/back-up.md` and
//! `docs/recover.md` say.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::upkeep::asked;
use crate::harness::{
    ALLOW_INSECURE, Etcd, IMAGE_3_6, Installed, Namespace, Output, Writer, eventually, secure,
};

const SOON: Duration = Duration::from_mins(2);

/// Starts an object store with a bucket. Returns its URL, which the host reaches as well.
pub(super) fn store(shop: &Namespace<'_>) -> String {
    let command =
        "mkdir -p /data/backups && exec /versitygw --region eu-central-1 --port :7070 posix /data";
    let labels = json!({"app": "s3"});
    shop.apply(
        &json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "s3", "labels": labels},
            "spec": {
                "terminationGracePeriodSeconds": 0,
                "containers": [{
                    "name": "s3", "image": "docker.io/local/s3:1", "imagePullPolicy": "Never",
                    "command": ["/bin/sh", "-c", command],
                    "env": [
                        {"name": "ROOT_ACCESS_KEY", "value": "me"},
                        {"name": "ROOT_SECRET_KEY", "value": "hidden-key"}
                    ],
                    "volumeMounts": [{"name": "data", "mountPath": "/data"}],
                }],
                "volumes": [{"name": "data", "emptyDir": {}}],
            },
        })
        .to_string(),
    );
    shop.apply(
        &json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": "s3"},
            "spec": {"selector": labels, "ports": [{"port": 7070}]},
        })
        .to_string(),
    );
    shop.ready("pod/s3");
    let address =
        shop.kubectl(&["get", "service", "s3", "--output=jsonpath={.spec.clusterIP}"]).ok();
    format!("http://{address}:7070")
}

/// Returns the manifests of the documentation, adapted to the test's namespace, images and storage.
fn documented(shop: &Namespace<'_>, address: &str) -> Vec<String> {
    let page =
        concat!(include_str!("../../../docs/back-up.md"), include_str!("../../../docs/recover.md"));
    let blocks = page.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
    let changes = [
        ("namespace: shop", format!("namespace: {}", shop.name)),
        ("accessKeyID: REPLACE", "accessKeyID: me".to_owned()),
        ("secretAccessKey: REPLACE", "secretAccessKey: hidden-key".to_owned()),
        ("stringData:", format!("stringData:\n  endpoint: {address}")),
        ("gcr.io/etcd-development/etcd:v3.6.18", IMAGE_3_6.to_owned()),
    ];

    let adapted = |block: &str| {
        changes.iter().fold(block.to_owned(), |text, (from, to)| {
            assert!(page.contains(from), "{from}");
            text.replace(from, to)
        })
    };
    blocks.map(adapted).collect()
}

/// Starts a store, and returns the spec of an Etcd that is backed up to it.
pub(super) fn backed_up(shop: &Namespace<'_>) -> Value {
    let [secret, ..] = &documented(shop, &store(shop))[..] else { panic!("no Secret") };
    shop.apply(secret);
    let mut wanted = secure(3, IMAGE_3_6);
    let store = json!({
        "provider": "aws",
        "container": "backups",
        "prefix": "shop/main",
        "secretRef": {"name": "backups"},
    });
    wanted["backup"] = json!({"store": store, "deltaSnapshotPeriod": "5s"});
    wanted
}

/// Removes the proxies that tests set, since a store may be behind one.
pub(super) fn without_proxy(mut command: Command) -> Command {
    for name in ["HTTP_PROXY", "http_proxy", "ALL_PROXY"] {
        command.env_remove(name);
    }
    command
}

/// Creates the task of the documentation, and others that begin while it is carried out.
fn snapshots_are_taken_on_request(shop: &Namespace<'_>, main: &Etcd<'_>, task: &str) {
    shop.apply(task);
    let changes =
        task.replace("main-snapshot", "main-changes").replace("type: full", "type: delta");
    shop.apply(&format!("{changes}  ttlSecondsAfterFinished: 1\n"));
    shop.apply(
        &task
            .replace("main-snapshot", "other-snapshot")
            .replace("etcdName: main", "etcdName: other"),
    );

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
        let pods = shop
            .kubectl(&["get", "pods", "--selector=app.kubernetes.io/part-of=main"])
            .attempt()?;
        if pods.is_empty() { Ok(()) } else { Err(pods) }
    });

    let tasks = shop.kubectl(&["get", "etcdopstasks", "--no-headers"]).ok();
    let before = tasks.lines().find(|line| line.starts_with("main-before-hibernation-"));
    assert!(
        before.is_some_and(|line| line.contains("Succeeded") && line.contains("v2/Full-")),
        "{tasks}"
    );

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
    let [secret, task, recovered] = documented(&shop, &address).try_into().unwrap();
    shop.apply(&secret);
    let backup = json!({
        "store": {
            "provider": "aws",
            "container": "backups",
            "prefix": "shop/main",
            "secretRef": {"name": "backups"},
        },
        "deltaSnapshotPeriod": "5s",
        "resources": {"requests": {"cpu": "1m", "memory": "16Mi"}},
    });
    let mut wanted = secure(3, IMAGE_3_6);
    wanted["backup"] = backup;
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    main.until("BackupReady", "True", "every second from ");
    main.until("Supported", "True", "");
    let writer = Writer::for_etcd(&main, 1);
    main.etcdctl(0, &["put", "color", "blue"]).ok();
    snapshots_are_taken_on_request(&shop, &main, &task);
    main.change(&json!({"backup": {"verificationSchedule": "0 3 * * 7"}}));
    main.until("VerificationScheduled", "True", "main-verify");
    let mut number = 0;
    eventually(SOON, "the backup is proved", || {
        number += 1;
        let name = format!("check-{number}");
        shop.kubectl(&["create", "job", "--from=cronjob/main-verify", &name]).attempt()?;
        let job = format!("job/{name}");
        shop.kubectl(&["wait", "--for=condition=Complete", "--timeout=60s", &job]).attempt()?;
        let logs = shop.kubectl(&["logs", &job]).attempt()?;
        if logs.contains("The keys had the cluster's hash") { Ok(()) } else { Err(logs) }
    });
    main.until("BackupVerified", "True", "contained what the cluster did");
    let (written, _) = writer.nothing_is_lost_by(&main, 0);
    let now = ["backup", "now", "main", "--namespace", &shop.name];
    let said = Output::run(&mut without_proxy(main.program(&now)), "").ok();
    assert!(said.contains("Took a full snapshot of "), "{said}");
    snapshot_is_taken_before_the_members_hibernate(&shop, &main);

    // All volumes are lost. The manifest of the documentation brings the cluster back.
    main.delete();
    main.until_gone();
    shop.kubectl(&["delete", "pvc", "--selector=app.kubernetes.io/part-of=main"]).ok();
    let as_json = ["create", "--dry-run=client", "--output=json", "--filename=-"];
    let mut manifest: Value =
        serde_json::from_str(&shop.kubectl_with(&as_json, &recovered).ok()).unwrap();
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
        let log = [
            "backup",
            "log",
            "main",
            "--namespace",
            &shop.name,
            "--around",
            "1m",
            "--within",
            "5m",
        ];
        let log = Output::run(&mut without_proxy(main.program(&log)), "").attempt()?;
        let request = log.lines().find(|line| line.contains("delete"));

        // The former cluster's backups have that index, too. The newest cluster comes last.
        let cluster =
            log.lines().rev().find_map(|line| line.strip_prefix("Cluster ")?.split(',').next());
        let index = request.and_then(|line| line.split(' ').next());
        cluster.map(str::to_owned).zip(index.map(str::to_owned)).ok_or(log)
    });
    assert_eq!(keys(""), 0);
    let seen = revision(&main);
    let moment = ["--before", &index, "--cluster", &cluster];
    restore_under_gitops(&main, &manifest, &moment);
    assert_eq!((main.get(2, "color").as_str(), keys("written/")), ("red", written));
    assert!(revision(&main) > seen, "the second recovery has lowered the revision");
    main.until("BackupReady", "True", "every second from ");

    // Nothing was destroyed: what was there before can come back, too.
    let seen = revision(&main);
    let said = asked(&main, &["revert", "main", "--yes"]);
    println!("{said}");
    assert_eq!(keys(""), 0, "{said}");
    assert!(revision(&main) > seen, "the way back has lowered the revision");
    let left = shop.events("MemberLeft").join("\n");
    assert!(left.contains("has left"), "{left}");
    assert!(!left.contains("delete pvc"), "{left}");
}

/// Restores a moment while the manifest is applied every second, and kills the command.
fn restore_under_gitops(main: &Etcd<'_>, manifest: &Value, moment: &[&str]) {
    let lasting = || {
        let columns = "--output=jsonpath={.items[*].metadata.uid} {.items[*].spec.clusterIP}";
        let objects =
            main.shop.kubectl(&["get", "etcds,services,serviceaccounts,pvc", columns]).ok();
        (objects, main.object()["metadata"]["generation"].clone())
    };
    let before = lasting();
    let mut command = without_proxy(main.program(
        &[&["restore", "main", "--yes", "--namespace", &main.shop.name], moment].concat(),
    ));
    let mut command = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(command.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("goes back to the moment before request")));
    assert!(lines.any(|line| line.starts_with("EtcdOpsTask ")));

    command.kill().unwrap();
    command.wait().unwrap();
    let deadline = Instant::now() + 2 * SOON;
    let operation = loop {
        main.shop.apply(&manifest.to_string());
        let operations =
            main.object()["status"]["operations"].as_array().cloned().unwrap_or_default();
        match operations.into_iter().find(|operation| operation["type"] == "restore") {
            Some(operation) if !operation["endedAt"].is_null() => break operation,
            other => assert!(Instant::now() < deadline, "{other:?}"),
        }
        std::thread::sleep(Duration::from_secs(1));
    };

    assert_eq!(operation["state"], "Succeeded", "{operation}");
    assert_eq!(lasting(), before);
    let mounts = main.pod(1)["spec"]["containers"][0]["volumeMounts"].to_string();
    assert!(
        !mounts.contains("credentials"),
        "etcd's container keeps its access to the store: {mounts}"
    );
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn sudden_loss_of_all_volumes_costs_a_few_seconds() {
    /// Of the uploads, and how long a member may need for one.
    const PERIOD: Duration = Duration::from_secs(5 + 5);

    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let wanted = backed_up(&shop);
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    main.until("BackupReady", "True", "every second from ");

    let writer = Writer::for_etcd(&main, 1);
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
        "metadata": {"name": "main", "annotations": {
            "etcd-warden.dev/restore": "latest", ALLOW_INSECURE: "true"
        }},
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
    let mut wanted = secure(3, IMAGE_3_6);
    let store = json!({
        "provider": "aws",
        "container": "backups",
        "prefix": "shop/main",
        "secretRef": {"name": "backups"},
    });
    let resources =
        json!({"requests": {"cpu": "1m", "memory": "16Mi"}, "limits": {"memory": "128Mi"}});
    wanted["backup"] = json!({"store": store, "resources": resources});
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    main.until("BackupReady", "True", "every second from ");

    let apply = |secret: &str, mark: &str| {
        shop.apply(secret);
        // A kubelet updates a mounted Secret within a minute or two, and at once if its pod
        // changes.
        shop.kubectl(&[
            "annotate",
            "pods",
            "--selector=app.kubernetes.io/part-of=main",
            "--overwrite",
            mark,
        ])
        .ok();
    };
    apply(&secret.replace("endpoint: http://", "endpoint: "), "secret=wrong");
    let (began, mut connections, mut failed) = (Instant::now(), 0, None);
    let message = "--output=jsonpath={.status.conditions[?(@.type==\"BackupReady\")].message}";
    let put = format!(
        "command etcdctl --endpoints=https://main-client:2379 {} put a b",
        main.flags.join(" ")
    );
    while connections < 40 || failed.is_none() {
        let has_failed =
            shop.kubectl(&["get", "etcd", "main", message]).ok().contains("endpoint is invalid");
        failed = failed.or_else(|| has_failed.then(|| began.elapsed()));
        assert!(failed.is_some() || began.elapsed() < SOON, "BackupReady is still True");
        main.script(0, &put).ok();
        connections += 1;
        std::thread::sleep(Duration::from_secs(1));
    }
    println!(
        "BackupReady was False after {failed:.0?}; all {connections} new connections succeeded"
    );
    main.until("BackupReady", "False", "endpoint is invalid");
    main.until("AllMembersReady", "True", "");
    let restarts = "--output=jsonpath={.items[*].status.containerStatuses[*].restartCount}";
    let restarts =
        shop.kubectl(&["get", "pods", "--selector=app.kubernetes.io/part-of=main", restarts]).ok();
    assert_eq!(restarts, ["0"; 6].join(" "));
    apply(secret, "secret=right");
    main.until("BackupReady", "True", "every second from ");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_scheduled_verification_shows_a_damaged_backup() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let mut wanted = backed_up(&shop);
    wanted["replicas"] = json!(1);

    let main = Etcd::create(&shop, "main", &wanted);
    main.until("BackupReady", "True", "every second from ");
    let damage = "for file in /data/backups/shop/main/v2/Full-*; do printf damaged | dd of=$file \
                  bs=1 seek=99 conv=notrunc; done";
    shop.exec("s3", &["sh", "-c", damage]).ok();
    main.change(&json!({"backup": {"verificationSchedule": "* * * * *"}}));

    let mut looks = 0;
    let message = eventually(2 * SOON, "a run has failed", || {
        // An idle Etcd is reconciled only every ten minutes.
        looks += 1;
        shop.kubectl(&[
            "annotate",
            "etcd",
            "main",
            "--overwrite",
            &format!("looks={}", looks / 10),
        ])
        .ok();
        let (status, message) = main.condition("BackupVerified");
        (status == "False").then_some(message)
    });

    let command: Vec<&str> = message.split_once("kubectl ").unwrap().1.split(' ').collect();
    eventually(SOON, "its log says why", || shop.kubectl(&command).stdout.contains("is damaged"));
    main.change(&json!({"backup": {"verificationSchedule": null}}));
    eventually(SOON, "the CronJob is gone", || {
        shop.kubectl(&["get", "cronjobs", "--output=name"]).ok().is_empty()
    });
}
