//! Outages, rewinds and second recoveries never mix histories, and never let a revision go back.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use etcd_warden::internal::backup::Object;
use jiff::Timestamp;
use rustix::process::{Signal, kill_process};
use serde_json::{Value, json};

use super::bad_luck::{self, get, put_and_wait, store_in};
use super::client::{Client, number};
use super::cluster::Cluster;
use super::druid::etcdctl;
use super::exact::{export, put, recovered_revision, start_backup, wait_until};
use super::heads::id;
use super::program::{Backup, count_fulls, fail, last_entry, objects, run, succeed, until};

fn list(cluster: &Cluster, store: &str) -> Value {
    serde_json::from_slice(&run(cluster, &["list", store, "--output=json"]).stdout).unwrap()
}

fn later(seconds: u64) -> Timestamp {
    let time = Timestamp::now() + Duration::from_secs(seconds);
    wait_until(time);
    time
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn rewound_cluster_starts_a_timeline_and_keeps_its_snapshots() {
    let mut cluster = Cluster::start("3.5", 1);
    let (store, text) = store_in(&cluster);
    let backup =
        start_backup(&cluster, &text, &["--full-every", "3s", "--keep", "2", "--keep-log", "1h"]);
    let saved = cluster.directory().join("saved.db");
    etcdctl(&cluster, &["snapshot", "save", saved.to_str().unwrap()]);
    (0..100).for_each(|number| bad_luck::put(&cluster, &format!("abandoned-{number}")));
    put_and_wait(&cluster, &store, "abandoned").await;
    let (abandoned, before) =
        (cluster.sample(0).await, cluster.endpoint(0).status().await.unwrap());
    cluster.rewind(&saved);
    bad_luck::put(&cluster, "first");
    let newest = |cluster: &Cluster| {
        list(cluster, &text)["timelines"][1]["snapshots"].as_array().map_or(0, Vec::len)
    };
    until("the new timeline has a snapshot", || newest(&cluster) > 0);
    (0..200).for_each(|number| bad_luck::put(&cluster, &format!("new-{number}")));
    until("it has another one", || newest(&cluster) > 1);
    backup.stop();

    let id = format!("{:x}", before.header.unwrap().cluster_id);
    let listed = list(&cluster, &text);
    assert_eq!(
        (&listed["timelines"][1]["cluster"], &listed["timelines"][1]["timeline"]),
        (&json!(id), &json!(2))
    );
    assert!(export(&cluster, &text, &[]).unwrap_err().contains("competing timelines"));
    succeed(&cluster, &["keep", &text, "--cluster", &id, "--timeline=2"]);
    let index = format!("--before={}", abandoned.index + 1);
    let error = export(&cluster, &text, &[&index, "--cluster", &id]).unwrap_err();
    assert!(error.contains(&format!("--cluster {id} --timeline 1")), "{error}");
    let chosen = [&index, "--cluster", &id, "--timeline=1"];
    assert_eq!(recovered_revision(&cluster, &text, &chosen), abandoned.hash.revision);
    succeed(&cluster, &["verify", &text, "--scratch-dir", cluster.directory().to_str().unwrap()]);
    let data = cluster.directory().join("recovered");
    succeed(&cluster, &["restore", &text, data.to_str().unwrap()]);
    cluster.replace_by(&data);
    assert!(get(&cluster, "new-0"));
    assert!(get(&cluster, "new-199"));
    assert!(!get(&cluster, "abandoned-0"));
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn revision_that_only_the_abandoned_timeline_has_is_refused() {
    let mut cluster = Cluster::start("3.6", 1);
    let (_, text) = store_in(&cluster);
    let saved = cluster.directory().join("saved.db");
    let backup = start_backup(&cluster, &text, &[]);
    put(&cluster);
    etcdctl(&cluster, &["snapshot", "save", saved.to_str().unwrap()]);
    let abandoned = put(&cluster);
    backup.stop();

    cluster.rewind(&saved);
    (0..5).for_each(|number| bad_luck::put(&cluster, &format!("new-{number}")));
    let backup = start_backup(&cluster, &text, &[]);
    let newest = (0..20).map(|_| put(&cluster)).max().unwrap();
    backup.stop();

    succeed(&cluster, &["keep", &text, "--cluster", &id(&cluster), "--timeline=2"]);
    let revision = format!("--revision={abandoned}");
    let error = export(&cluster, &text, &[&revision]).unwrap_err();
    assert!(error.contains("--timeline 1") && error.contains("--timeline 2"), "{error}");
    assert_eq!(recovered_revision(&cluster, &text, &[&format!("--revision={newest}")]), newest);
}

/// The rewound cluster has the same id, and passes its former index before the backup looks at it
/// again.
#[test]
#[ignore = "needs etcd: tests/run backup"]
fn rewind_right_after_the_attach_starts_a_timeline() {
    let mut cluster = Cluster::start("3.6", 1);
    let (_, text) = store_in(&cluster);
    let saved = cluster.directory().join("saved.db");
    etcdctl(&cluster, &["snapshot", "save", saved.to_str().unwrap()]);
    bad_luck::put(&cluster, "abandoned");
    let backup = start_backup(&cluster, &text, &[]);
    kill_process(backup.pid(), Signal::STOP).unwrap();
    cluster.rewind(&saved);
    (0..50).for_each(|number| bad_luck::put(&cluster, &format!("new-{number}")));
    kill_process(backup.pid(), Signal::CONT).unwrap();
    until("there is another timeline", || {
        list(&cluster, &text)["timelines"][1]["snapshots"]
            .as_array()
            .is_some_and(|all| !all.is_empty())
    });
    backup.stop();

    let first = list(&cluster, &text)["timelines"][0]["cluster"].as_str().unwrap().to_owned();
    assert_eq!(recovered_revision(&cluster, &text, &["--cluster", &first, "--timeline=1"]), 3);
    succeed(&cluster, &["keep", &text, "--cluster", &first, "--timeline=2"]);
    let data = cluster.directory().join("recovered");
    succeed(&cluster, &["restore", &text, data.to_str().unwrap()]);
    cluster.replace_by(&data);
    assert!(get(&cluster, "new-0"));
    assert!(get(&cluster, "new-49"));
    assert!(!get(&cluster, "abandoned"));
}

/// With other members, etcdutl gives the cluster another id. Leases add entries, and no revisions.
#[test]
#[ignore = "needs etcd: tests/run backup"]
fn small_snapshot_under_a_new_id_asks_for_the_cluster() {
    let mut cluster = Cluster::start("3.6", 3);
    let (_, text) = store_in(&cluster);
    let saved = cluster.directory().join("saved.db");
    bad_luck::put(&cluster, "saved");
    etcdctl(&cluster, &["snapshot", "save", saved.to_str().unwrap()]);
    bad_luck::put(&cluster, "abandoned");
    start_backup(&cluster, &text, &[]).stop();
    cluster.force_new_cluster();
    cluster.rewind(&saved);
    let mut client = Client::new(cluster.client(0));
    (0..20).for_each(|_| drop(client.insist("/v3/lease/grant", &json!({"TTL": 3600}))));
    let id = format!("{:x}", number::<u64>(&client.status()["header"]["cluster_id"]));
    start_backup(&cluster, &text, &[]).stop();

    let data = cluster.directory().join("recovered");
    let restore = ["restore", &text, data.to_str().unwrap()];
    let error = fail(&cluster, &restore);
    assert!(error.contains("competing timelines"), "{error}");
    assert!(error.contains(&format!("--cluster {id} --timeline 1   (")), "{error}");
    succeed(&cluster, &[&restore[..], &["--cluster", &id, "--timeline=1"]].concat());
    cluster.replace_by(&data);
    assert!(get(&cluster, "saved"));
    assert!(!get(&cluster, "abandoned"));
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn time_in_which_the_store_was_down_is_recovered() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let backup = start_backup(&cluster, &text, &[]);
    let away = cluster.directory().join("away");
    fs::rename(&store, &away).unwrap();
    put(&cluster);
    until("the failure is logged", || backup.log().contains("interrupted"));

    let (acknowledged, time) = (put(&cluster), later(4));
    put(&cluster);
    fs::rename(&away, &store).unwrap();
    until("the backup goes on", || backup.log().matches("uploads the log").count() > 1);
    backup.stop();
    assert_eq!(export(&cluster, &text, &["--at", &time.to_string()]), Ok(acknowledged));
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn time_without_a_quorum_is_refused_and_its_indices_work() {
    let cluster = Cluster::start("3.6", 3);
    let (_, text) = store_in(&cluster);
    let backup = start_backup(&cluster, &text, &["--full-every", "3s"]);
    let id = number(&Client::new(cluster.client(0)).status()["header"]["member_id"]);
    cluster.cut_off(0, id);
    let mut other = Client::new(cluster.client(1));
    until("the others have a leader", || number::<u64>(&other.status()["leader"]) != id);
    let acknowledged: i64 =
        number(&other.insist("/v3/kv/put", &json!({"key": "a2V5"}))["header"]["revision"]);
    let time = later(5);
    later(1);
    cluster.reconnect();
    until("the gap is noted", || backup.log().contains("only by index"));
    backup.stop();

    let error = export(&cluster, &text, &["--at", &time.to_string()]).unwrap_err();
    let (_, after) =
        error.split_once("at the end, with --before ").unwrap_or_else(|| panic!("{error}"));
    let after = after.split('.').next().unwrap();
    assert_eq!(recovered_revision(&cluster, &text, &["--before", after]), acknowledged);
    let offers = |period: &Value| {
        period["from"].as_str() <= Some(&time.to_string())
            && period["until"].as_str() >= Some(&time.to_string())
    };
    assert!(
        !list(&cluster, &text)["timelines"][0]["periods"].as_array().unwrap().iter().any(offers)
    );
    let around = succeed(&cluster, &["log", &text, "--around", &time.to_string(), "--within=1s"]);
    assert!(around.contains("put key"), "{around}");
    assert!(around.contains("between"), "{around}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn second_recovery_asks_which_cluster_and_raises_the_revision() {
    let mut cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let backup = start_backup(&cluster, &text, &[]);
    let incident = Timestamp::now().to_string();
    (0..20).for_each(|number| bad_luck::put(&cluster, &format!("old-{number}")));
    put_and_wait(&cluster, &store, "old").await;
    let original =
        format!("{:x}", cluster.endpoint(0).status().await.unwrap().header.unwrap().cluster_id);
    let (data, peer) = (cluster.directory().join("recovered"), cluster.peer_url(0));
    let restore = [
        "restore",
        &text,
        data.to_str().unwrap(),
        "--name=m0",
        "--initial-advertise-peer-urls",
        &peer,
    ];
    succeed(&cluster, &[&restore[..], &["--before=20"]].concat());
    // The backup runs on, and needn't wait for the former cluster.
    cluster.recover_in_place(&data);
    until("the new cluster is backed up", || count_fulls(&store) == 2);
    let seen = (0..50).map(|_| put(&cluster)).max().unwrap();
    backup.stop();

    let error = fail(&cluster, &[&restore[..], &["--before=15"]].concat());
    assert!(error.contains(&format!("--cluster {original}")), "{error}");
    assert!(succeed(&cluster, &["log", &text, "--around", &incident]).contains("put old-3"));
    let said =
        succeed(&cluster, &[&restore[..], &["--before=15", "--cluster", &original]].concat());
    assert!(
        said.contains(&format!(
            "cluster  {original}, timeline 1 (not the newest in the store)\n  index    14\n  time"
        )),
        "{said}"
    );
    cluster.recover_in_place(&data);
    let revision = Client::new(cluster.client(0)).read().revision;
    assert!(revision > seen, "{seen}, {revision}: {said}");
    assert!(
        said.contains(&format!("starts at revision {revision}.")),
        "{seen}, {revision}: {said}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn damaged_snapshot_falls_back_and_fails_verify() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let backup = start_backup(&cluster, &text, &[]);
    put_and_wait(&cluster, &store, "first").await;
    succeed(&cluster, &["now", &text]);
    let last = put(&cluster);
    backup.stop();
    let newest =
        store.join(list(&cluster, &text)["timelines"][0]["snapshots"][1]["name"].as_str().unwrap());
    let planned = succeed(&cluster, &["export", &text, "unused.db", "--dry-run"]);
    assert!(planned.contains(newest.file_name().unwrap().to_str().unwrap()), "{planned}");
    assert!(planned.contains("fallback"), "{planned}");

    fs::write(&newest, &fs::read(&newest).unwrap()[..200]).unwrap();
    assert_eq!(recovered_revision(&cluster, &text, &[]), last);
    let verify = ["verify", &text, "--scratch-dir", cluster.directory().to_str().unwrap()];
    assert!(fail(&cluster, &verify).contains("is damaged"));
    fs::remove_file(&newest).unwrap();
    assert_eq!(recovered_revision(&cluster, &text, &[]), last);
    assert_eq!(list(&cluster, &text)["timelines"][0]["snapshots"].as_array().unwrap().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn running_backup_repairs_a_lost_part_with_a_snapshot() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let backup = start_backup(&cluster, &text, &[]);
    put_and_wait(&cluster, &store, "lost").await;

    let parts =
        objects(&store).into_iter().filter(|(_, object)| matches!(object, Object::Part(..)));
    let parts: Vec<_> = parts.collect();
    put_and_wait(&cluster, &store, "later").await;
    for (path, _) in parts {
        fs::remove_file(path).unwrap();
    }

    until("there is another snapshot", || count_fulls(&store) == 2);
    let last = put(&cluster);
    backup.stop();
    assert_eq!(recovered_revision(&cluster, &text, &[]), last);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn verify_reads_old_parts_compares_hashes_and_checks_the_age() {
    let cluster = Cluster::start("3.7", 1);
    let (store, text) = store_in(&cluster);
    let backup = Backup::start(&cluster, 0, &text, &["--hash-every", "1s"]);
    put_and_wait(&cluster, &store, "first").await;
    let hashed = put(&cluster);
    let files =
        || walkdir::WalkDir::new(&store).into_iter().flatten().map(walkdir::DirEntry::into_path);
    let hash = || {
        files().find(|path| {
            path.parent().unwrap().ends_with("hash")
                && path.to_str().unwrap().contains(&format!("-{hashed}-"))
        })
    };
    until("the keys are hashed", || hash().is_some());
    put_and_wait(&cluster, &store, "second").await;
    succeed(&cluster, &["now", &text]);
    backup.stop();
    let verify = ["verify", &text, "--scratch-dir", cluster.directory().to_str().unwrap()];
    let with = |flags: &[&'static str]| [&verify[..], flags].concat();

    let report: Value =
        serde_json::from_str(&succeed(&cluster, &with(&["-o", "json", "--max-age=10m"]))).unwrap();
    assert!(
        report["timelines"][0]["comparedRevisions"].as_array().unwrap().contains(&json!(hashed)),
        "{report}"
    );
    later(2);
    let stale = run(&cluster, &with(&["--newest", "-o", "prometheus", "--max-age=1s"]));
    assert!(!stale.status.success());
    assert!(String::from_utf8_lossy(&stale.stdout).contains("verify_success 0\n"));

    let right = hash().unwrap();
    let wrong = format!("{}-7", right.to_str().unwrap().rsplit_once('-').unwrap().0);
    fs::rename(&right, &wrong).unwrap();
    assert!(
        fail(&cluster, &verify)
            .contains(&format!("differs from the cluster: at revision {hashed}"))
    );
    fs::rename(wrong, right).unwrap();
    let parts =
        objects(&store).into_iter().filter(|(_, object)| matches!(object, Object::Part(..)));
    fs::write(parts.map(|(path, _)| path).min().unwrap(), "").unwrap();
    assert!(fail(&cluster, &verify).contains("is damaged"));
    succeed(&cluster, &with(&["--newest"]));
}

/// After `--force-new-cluster`, entries that were never uploaded are replaced, and their hash would
/// make `verify` fail.
#[test]
#[ignore = "needs etcd: tests/run backup"]
fn hash_is_stored_after_its_entries() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let _backup = start_backup(&cluster, &text, &["--hash-every", "1s", "--period", "6s"]);
    let revision = put(&cluster);
    let index: u64 = number(&Client::new(cluster.client(0)).status()["raftAppliedIndex"]);
    let is_hash = |entry: walkdir::DirEntry| {
        entry.path().parent().unwrap().ends_with("hash")
            && entry.file_name().to_str().unwrap().contains(&format!("-{revision}-"))
    };

    until("the keys are hashed", || {
        walkdir::WalkDir::new(&store).into_iter().flatten().any(is_hash)
    });
    let has_entry =
        |(_, object): &(_, Object)| matches!(object, Object::Part(_, part) if part.last.0 >= index);
    assert!(objects(&store).iter().any(has_entry));
}

/// Lets the first member go on alone, while its backup is paused and another one uploads what the
/// others accept. Returns the stopped backup, the other one's parts in their order, and the last
/// revision of the others.
fn force_one_member(cluster: &mut Cluster, text: &str) -> (Backup, Vec<PathBuf>, i64) {
    let store = PathBuf::from(text);
    let first = start_backup(cluster, text, &[]);
    kill_process(first.pid(), Signal::STOP).unwrap();
    let earlier = objects(&store);
    let second = Backup::start(cluster, 1, text, &[]);
    let put_and_upload = |client: &mut Client| {
        let revision =
            number(&client.insist("/v3/kv/put", &json!({"key": "a2V5"}))["header"]["revision"]);
        client.insist("/v3/kv/range", &json!({"key": "a2V5"}));
        let index = number(&client.status()["raftAppliedIndex"]);
        until("the write is in the store", || last_entry(&store) >= index);
        revision
    };

    let (mut own, mut other) = (Client::new(cluster.client(0)), Client::new(cluster.client(1)));
    put_and_upload(&mut own);
    put_and_upload(&mut own);
    let id = number(&own.status()["header"]["member_id"]);
    cluster.cut_off(0, id);
    until("the others have a leader", || ![0, id].contains(&number(&other.status()["leader"])));
    (0..8).for_each(|_| drop(other.insist("/v3/kv/put", &json!({"key": "a2V5"}))));

    let revision = put_and_upload(&mut other);
    second.stop();
    cluster.force_new_cluster();
    cluster.reconnect();
    cluster.until_writable();

    let is_new =
        |found: &(PathBuf, Object)| matches!(found.1, Object::Part(..)) && !earlier.contains(found);
    let mut parts: Vec<PathBuf> =
        objects(&store).into_iter().filter(is_new).map(|(path, _)| path).collect();
    parts.sort();
    (first, parts, revision)
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn forced_member_fills_a_gap_but_goes_no_further() {
    let mut cluster = Cluster::start("3.6", 3);
    let (_, text) = store_in(&cluster);
    let (backup, parts, revision) = force_one_member(&mut cluster, &text);
    fs::remove_file(&parts[0]).unwrap();
    kill_process(backup.pid(), Signal::CONT).unwrap();
    until("there is another timeline", || backup.log().contains(r#"timeline 2","from"#));
    backup.stop();

    let id = list(&cluster, &text)["timelines"][0]["cluster"].as_str().unwrap().to_owned();
    assert_eq!(recovered_revision(&cluster, &text, &["--cluster", &id, "--timeline=1"]), revision);
    succeed(&cluster, &["keep", &text, "--cluster", &id, "--timeline=2"]);
    succeed(&cluster, &["verify", &text, "--scratch-dir", cluster.directory().to_str().unwrap()]);
}

/// Two members that upload at the same moment don't see each other's parts.
#[test]
#[ignore = "needs etcd: tests/run backup"]
fn forced_member_whose_part_overlaps_is_never_mixed_in() {
    let mut cluster = Cluster::start("3.6", 3);
    let (store, text) = store_in(&cluster);
    let (backup, parts, _) = force_one_member(&mut cluster, &text);
    let contents: Vec<Vec<u8>> = parts.iter().map(|path| fs::read(path).unwrap()).collect();
    for path in &parts {
        fs::remove_file(path).unwrap();
    }
    kill_process(backup.pid(), Signal::CONT).unwrap();
    let index = number(&Client::new(cluster.client(0)).status()["raftAppliedIndex"]);
    until("its entries are in the store", || last_entry(&store) >= index);
    drop(backup);
    parts.iter().zip(contents).for_each(|(path, content)| fs::write(path, content).unwrap());

    let error = export(&cluster, &text, &[]).unwrap_err();
    assert!(error.contains("differs from that in the part before it"), "{error}");
}
