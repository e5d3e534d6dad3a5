//! Backups in the format of etcd-backup-restore are recovered exactly, with the leases of the keys.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use etcd_warden::internal::backup::Tools;
use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::bad_luck::store_in;
use super::client::Client;
use super::cluster::Cluster;
use super::druid_files;
use super::exact::{export, put, recovered_revision, start_backup, wait_until};
use super::program::succeed;
use super::undo::{assert_fails, run};

fn compress(path: &Path, content: &[u8]) {
    let mut encoder = GzEncoder::new(File::create(path).unwrap(), Compression::default());
    encoder.write_all(content).unwrap();
    encoder.finish().unwrap();
}

pub fn etcdctl(cluster: &Cluster, arguments: &[&str]) {
    let output = cluster.etcdctl(0, arguments);
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Takes a full snapshot, and names it after its revision.
fn take_full(cluster: &Cluster, store: &Path, revision: i64, flags: &[&str]) {
    let file = cluster.directory().join("full.db");
    etcdctl(cluster, &[&["snapshot", "save", file.to_str().unwrap()], flags].concat());
    let name = format!("Full-00000000-{revision:08}-{}.gz", Timestamp::now().as_second());
    compress(&store.join(name), &fs::read(file).unwrap());
}

/// Changes keys, and returns the events of a watch for them.
fn change(cluster: &Cluster, lease: &Value) -> Vec<Value> {
    let mut events = Vec::new();
    for number in 0..40 {
        let key = STANDARD.encode(format!("key-{}", number % 7));
        let event = if number % 9 == 8 {
            let deleted = cluster.ask(0, "/v3/kv/deleterange", &json!({"key": key})).unwrap();
            json!({"type": 1, "kv": {"key": key, "mod_revision": revision(&deleted)}})
        } else {
            let lease = if number % 3 == 0 { lease.clone() } else { json!("0") };
            let value = STANDARD.encode(number.to_string());
            cluster
                .ask(0, "/v3/kv/put", &json!({"key": key, "value": value, "lease": lease}))
                .unwrap();
            let found =
                cluster.ask(0, "/v3/kv/range", &json!({"key": key})).unwrap()["kvs"][0].clone();

            // etcd's JSON has numbers as text, and Go's own doesn't.
            let number = |name: &str| found[name].as_str().map(|text| text.parse::<i64>().unwrap());
            let (revision, lease) = (number("mod_revision"), number("lease").unwrap_or_default());
            json!({"kv": {"key": key, "value": value, "mod_revision": revision, "lease": lease}})
        };
        events.push(json!({"etcdEvent": event, "time": Timestamp::now().to_string()}));
    }

    events
}

/// Writes a delta snapshot, and returns its last revision.
fn write_delta(store: &Path, events: &[Value]) -> i64 {
    let json = serde_json::to_vec(events).unwrap();
    let content = [&json, digest(&SHA256, &json).as_ref()].concat();
    let revision = |event: &Value| event["etcdEvent"]["kv"]["mod_revision"].as_i64().unwrap();
    let (from, to) = (revision(&events[0]), revision(events.last().unwrap()));
    let name = format!("Incr-{from:08}-{to:08}-{}.gz", Timestamp::now().as_second());
    compress(&store.join(name), &content);
    to
}

pub fn revision(answer: &Value) -> i64 {
    answer["header"]["revision"].as_str().unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn backups_of_etcd_druid_are_recovered() {
    let cluster = Cluster::start("3.6", 1);
    let store = cluster.directory().join("store");
    fs::create_dir_all(store.join("v2")).unwrap();
    let grant = |ttl: i64| cluster.ask(0, "/v3/lease/grant", &json!({"TTL": ttl})).unwrap();
    let before = grant(600);
    let first = revision(&before);
    take_full(&cluster, &store.join("v2"), first, &[]);

    // One lease is in the full snapshot, and the other isn't.
    for lease in [&before["ID"], &grant(600)["ID"]] {
        write_delta(&store.join("v2"), &change(&cluster, lease));
    }

    let expected = cluster.sample(0).await.hash;
    let store = store.to_str().unwrap();
    let listed = succeed(&cluster, &["list", store]);
    assert!(listed.contains("etcd-druid"), "{listed}");
    assert!(listed.contains(&expected.revision.to_string()), "{listed}");

    let file = cluster.directory().join("recovered.db");
    succeed(&cluster, &["export", store, file.to_str().unwrap()]);
    let (earlier, wanted) =
        (cluster.directory().join("earlier.db"), (expected.revision - 3).to_string());
    let said =
        succeed(&cluster, &["export", store, earlier.to_str().unwrap(), "--revision", &wanted]);
    assert!(said.contains(&format!("Recovered revision {wanted}.")), "{said}");

    let tools = Tools::find(&std::env::join_paths([&cluster.etcd]).unwrap()).await.unwrap();
    assert_eq!(tools.hash(&file, cluster.directory(), expected.revision).await.unwrap(), expected);
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn deltas_of_a_cluster_with_passwords_are_recovered() {
    for minor in ["3.5", "3.6", "3.7"] {
        let cluster = Cluster::start(minor, 1);
        let (store, text) = store_in(&cluster);
        let snapshots = store.join("v2");
        fs::create_dir(&snapshots).unwrap();

        let lease = cluster.ask(0, "/v3/lease/grant", &json!({"TTL": 600})).unwrap();
        etcdctl(&cluster, &["user", "add", "root:secret"]);
        etcdctl(&cluster, &["auth", "enable"]);
        take_full(&cluster, &snapshots, revision(&lease), &["--user=root:secret"]);

        // Deltas don't record this, and the test's client has no password.
        etcdctl(&cluster, &["auth", "disable", "--user=root:secret"]);
        let last = write_delta(&snapshots, &change(&cluster, &lease["ID"]));
        assert_eq!(recovered_revision(&cluster, &text, &[]), last, "etcd {minor}");
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn time_of_deleted_deltas_is_rejected() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let snapshots = store.join("v2");
    fs::create_dir(&snapshots).unwrap();
    let current = || revision(&cluster.ask(0, "/v3/kv/range", &json!({"key": "AA=="})).unwrap());
    let first = current();
    take_full(&cluster, &snapshots, first, &[]);
    change(&cluster, &json!("0"));
    let time = Timestamp::now() + Duration::from_secs(1);
    wait_until(time + Duration::from_secs(1));
    take_full(&cluster, &snapshots, current(), &[]);

    let error = export(&cluster, &text, &["--at", &time.to_string()]).unwrap_err();
    assert!(error.contains(&format!("--revision {first}")), "{error}");
    assert_eq!(recovered_revision(&cluster, &text, &["--revision", &first.to_string()]), first);
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn newer_backups_of_etcd_druid_in_the_same_prefix_count() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let backup = start_backup(&cluster, &text, &[]);
    let own = put(&cluster);
    backup.stop();
    wait_until(Timestamp::now() + Duration::from_secs(4));
    take_full(&cluster, &store.join("v2"), put(&cluster), &[]);
    let last = write_delta(&store.join("v2"), &change(&cluster, &json!("0")));

    assert_eq!(recovered_revision(&cluster, &text, &[]), last);
    for wanted in [own, last - 1] {
        assert_eq!(
            recovered_revision(&cluster, &text, &["--revision", &wanted.to_string()]),
            wanted
        );
    }
    let listed = succeed(&cluster, &["list", &text]);
    assert!(listed.contains("Every second"), "{listed}");
    assert!(listed.contains("etcd-druid"), "{listed}");
}

#[test]
#[ignore = "needs etcd-druid's files: tests/run druid"]
fn backup_that_etcdbrctl_wrote_has_the_expected_keys() {
    let store = druid_files::data().join("backup");
    let expected: Value =
        serde_json::from_slice(&fs::read(store.join("expected.json")).unwrap()).unwrap();
    let time = ["--at", expected["earlier"]["time"].as_str().unwrap()];
    for (name, moment) in [("newest", &[][..]), ("earlier", &time)] {
        let mut cluster = Cluster::start("3.6", 1);
        let data = cluster.directory().join("recovered");
        let restore =
            ["restore", store.to_str().unwrap(), data.to_str().unwrap(), "--keep-revisions"];
        succeed(&cluster, &[&restore, moment].concat());
        cluster.replace_by(&data);

        let found = Client::new(cluster.client(0)).range().unwrap();
        assert_eq!(found["kvs"], expected[name]["kvs"], "{name}");
        assert_eq!(revision(&found), expected[name]["revision"].as_i64().unwrap());
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn damaged_object_is_bypassed_or_the_advice_works() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let folder = store.join("v2");
    fs::create_dir(&folder).unwrap();
    take_full(
        &cluster,
        &folder,
        revision(&cluster.ask(0, "/v3/kv/range", &json!({"key": "AA=="})).unwrap()),
        &[],
    );

    let middle = write_delta(&folder, &change(&cluster, &json!("0")));
    let last = write_delta(&folder, &change(&cluster, &json!("0")));
    let later = Timestamp::now().as_second() + 1;
    let exported =
        |name: &str, flags: &[&str]| run(&cluster, &[&["export", &text, name], flags].concat());
    let assert_reaches_last = |output: std::process::Output| {
        assert!(
            String::from_utf8_lossy(&output.stdout)
                .contains(&format!("Recovered revision {last}.")),
            "{output:?}"
        );
    };

    assert!(run(&cluster, &["import", "full.db", &text]).status.success());
    // An upload that failed.
    fs::write(folder.join(format!("Full-00000000-{middle:08}-{later}.gz")), "").unwrap();
    assert_reaches_last(exported("bypassed.db", &[]));
    assert_fails(&run(&cluster, &["verify", &text]), "is damaged");

    fs::write(folder.join(format!("Incr-{:08}-{:08}-{later}.gz", last + 1, last + 9)), "").unwrap();
    assert_fails(&exported("none.db", &[]), &format!("recover with --revision {last}"));
    assert_reaches_last(exported("advised.db", &["--revision", &last.to_string()]));
}
