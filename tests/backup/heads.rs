//! Only a proved descendant or a person replaces a timeline, and no cluster stops another's backup.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::bad_luck::store_in;
use super::client::{Client, number};
use super::cluster::Cluster;
use super::druid::etcdctl;
use super::exact::start_backup;
use super::files::get;
use super::program::{Backup, SOON, count_fulls, fail, objects, run, succeed, until};
use super::undo::{Pairs, contents, put, upload};

const SEVERAL_HEADS: &str = "competing timelines";

/// Starts another cluster with the newest state of a store.
fn restore(minor: &str, store: &str) -> Cluster {
    let mut cluster = Cluster::start(minor, 1);
    let data = cluster.directory().join("restored");
    let peer = format!("--initial-advertise-peer-urls={}", cluster.peer_url(0));
    succeed(&cluster, &["restore", store, data.to_str().unwrap(), "--name=m0", &peer]);
    cluster.recover_in_place(&data);
    cluster.until_writable();
    cluster
}

/// Writes a value, and returns all keys.
fn write(cluster: &Cluster, value: &str) -> Pairs {
    let mut client = Client::new(cluster.client(0));
    put(&mut client, b"/orders/1", value.as_bytes());
    contents(&mut client)
}

pub fn id(cluster: &Cluster) -> String {
    let status = Client::new(cluster.client(0)).status();
    format!("{:x}", number::<u64>(&status["header"]["cluster_id"]))
}

/// Returns the keys that a restore yields.
fn restored(cluster: &Cluster, store: &str, flags: &[&str]) -> Pairs {
    let file = cluster.directory().join("exported.db");
    succeed(cluster, &[&["export", store, file.to_str().unwrap()], flags].concat());
    let keys = get(cluster.directory(), "exported.db");
    fs::remove_file(file).unwrap();
    keys
}

/// Checks that `restore`, `list` and `verify` all name these timelines, and choose none.
#[track_caller]
fn assert_asks(cluster: &Cluster, store: &str, heads: &[(&str, u64)]) {
    let scratch = cluster.directory().to_str().unwrap();
    let data = format!("{scratch}/unused");
    for command in [
        &["restore", store, &data][..],
        &["list", store],
        &["verify", store, "--scratch-dir", scratch],
    ] {
        let error = fail(cluster, command);
        assert!(error.contains(SEVERAL_HEADS), "{error}");
        for (id, number) in heads {
            assert!(error.contains(&format!("--cluster {id} --timeline {number}   (")), "{error}");
        }
    }
}

fn count_timelines(cluster: &Cluster, store: &str) -> usize {
    let listed = run(cluster, &["list", store, "--output=json"]).stdout;
    serde_json::from_slice::<Value>(&listed).unwrap()["timelines"].as_array().unwrap().len()
}

fn until_refused(backup: &Backup, owner: &str) {
    until("the copy is refused", || backup.log().contains(&format!("belongs to cluster {owner}")));
}

/// Writes a value, and waits until a backup that runs has uploaded it to the cluster's directory.
fn write_and_upload(cluster: &Cluster, store: &Path, value: &str) -> Pairs {
    let keys = write(cluster, value);
    let index: u64 = number(&Client::new(cluster.client(0)).status()["raftAppliedIndex"]);
    let log = store.join("warden").join(id(cluster)).join("log");
    let has_index = |(path, _): &(std::path::PathBuf, _)| {
        let last = path.file_name().unwrap().to_str().unwrap().split('-').nth(1);
        path.starts_with(&log) && last.unwrap().parse::<u64>().unwrap() >= index
    };
    until("the write is in the store", || objects(store).iter().any(has_index));
    keys
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn empty_start_with_the_same_id_replaces_nothing() {
    let mut cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let owner = id(&cluster);
    let backup = start_backup(&cluster, &text, &[]);
    let expected = write_and_upload(&cluster, &store, "real");

    cluster.lose_data();
    cluster.start_member(0);
    cluster.until_writable();
    until("the empty cluster is backed up", || count_timelines(&cluster, &text) == 2);
    assert_asks(&cluster, &text, &[(&owner, 1), (&owner, 2)]);
    until("the backup warns", || backup.log().contains("backup keep"));
    assert!(!backup.log().contains("has a recent upload"), "it has waited for itself");
    backup.stop();

    let said = succeed(&cluster, &["keep", &text, "--cluster", &owner, "--timeline=1"]);
    assert!(said.contains(&format!("Retired cluster {owner}, timeline 2")), "{said}");
    assert_eq!(restored(&cluster, &text, &[]), expected);
}

/// The member's WAL begins after the backup's end, as after a join.
#[test]
#[ignore = "needs etcd: tests/run backup"]
fn member_of_an_empty_source_continues_no_timeline() {
    let flags = ["--snapshot-count=10", "--snapshot-catchup-entries=1"];
    let mut cluster = Cluster::start_with("3.6", 3, &flags);
    let (_, text) = store_in(&cluster);
    let owner = id(&cluster);
    let backup = start_backup(&cluster, &text, &[]);
    let expected = write(&cluster, "real");
    backup.stop();

    cluster.lose_data();
    (1..3).for_each(|member| cluster.start_member(member));
    let mut source = Client::new(cluster.client(1));
    (0..300).for_each(|_| drop(source.insist("/v3/kv/put", &json!({"key": "a2V5"}))));
    cluster.start_member(0);
    cluster.until_writable();
    start_backup(&cluster, &text, &[]).stop();

    assert_asks(&cluster, &text, &[(&owner, 1), (&owner, 2)]);
    assert_eq!(restored(&cluster, &text, &["--cluster", &owner, "--timeline=1"]), expected);
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn three_disasters_in_a_row_need_no_command() {
    let first = Cluster::start("3.5", 1);
    let (store, text) = store_in(&first);
    let backup = start_backup(&first, &text, &[]);
    let mut expected = write_and_upload(&first, &store, "0");
    drop(backup);

    for value in ["1", "2", "3"] {
        let cluster = restore("3.5", &text);
        assert_eq!(contents(&mut Client::new(cluster.client(0))), expected);
        let _killed = start_backup(&cluster, &text, &[]);
        expected = write_and_upload(&cluster, &store, value);
    }
    let link = first.directory().join("link");
    std::os::unix::fs::symlink(&store, &link).unwrap();
    assert_eq!(restored(&first, link.to_str().unwrap(), &[]), expected);
    assert_eq!(succeed(&first, &["list", &text]).matches("Restored from cluster").count(), 3);
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn lost_cluster_that_returns_stops_no_backup() {
    let mut lost = Cluster::start("3.6", 1);
    let (store, text) = store_in(&lost);
    let lost_id = id(&lost);
    let backup = start_backup(&lost, &text, &[]);
    write(&lost, "open");
    backup.stop();
    lost.kill(0);

    let production = restore("3.6", &text);
    let own = id(&production);
    let backup = start_backup(&production, &text, &[]);
    lost.start_member(0);
    lost.until_writable();
    let of_lost = start_backup(&lost, &text, &[]);
    write_and_upload(&lost, &store, "open");
    until("production warns", || backup.log().contains("backup keep"));

    let expected = write_and_upload(&production, &store, "paid");
    backup.stop();
    assert_asks(&production, &text, &[(&lost_id, 1), (&own, 1)]);
    assert_eq!(restored(&production, &text, &["--cluster", &own]), expected);

    // Its snapshot is the newest object, and stays when a person deletes its directory.
    let fulls = count_fulls(&store);
    succeed(&lost, &["now", &text, "--cluster", &lost_id]);
    of_lost.stop();
    assert_eq!(count_fulls(&store), fulls + 1);
    fs::remove_dir_all(store.join("warden").join(&lost_id)).unwrap();
    let error = fail(&production, &["export", &text, "unused.db", "--dry-run"]);
    assert!(error.contains("belongs to no timeline"), "{error}");

    succeed(&production, &["keep", &text, "--cluster", &own]);
    assert_eq!(restored(&production, &text, &[]), expected);
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn lost_production_is_restored_and_backed_up_next_to_a_copy() {
    let production = Cluster::start("3.6", 1);
    let (store, text) = store_in(&production);
    let expected = write(&production, "real");
    let backup = start_backup(&production, &text, &[]);

    // Production is idle, so only its parts without entries show that it runs.
    let copy = restore("3.6", &text);
    write(&copy, "test");
    let of_copy = Backup::start(&copy, 0, &text, &[]);
    until_refused(&of_copy, &id(&production));
    backup.stop();
    assert_eq!(count_fulls(&store), 1);

    let successor = restore("3.6", &text);
    assert_eq!(contents(&mut Client::new(successor.client(0))), expected);
    let backup = start_backup(&successor, &text, &[]);
    let expected = write(&successor, "after the disaster");
    backup.stop();
    assert_eq!(restored(&successor, &text, &[]), expected);
    assert!(!of_copy.log().contains("uploads the log"));
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn copy_whose_backup_begins_after_the_loss_replaces_nothing() {
    for minor in ["3.5", "3.7"] {
        let production = Cluster::start(minor, 1);
        let (_, text) = store_in(&production);
        let owner = id(&production);
        let backup = start_backup(&production, &text, &[]);
        let copy = restore(minor, &text);
        write(&copy, "test");
        let expected = write(&production, "real");
        backup.stop();

        start_backup(&copy, &text, &[]).stop();
        assert_asks(&production, &text, &[(&owner, 1), (&id(&copy), 1)]);
        succeed(&production, &["keep", &text, "--cluster", &owner]);
        assert_eq!(restored(&production, &text, &[]), expected, "{minor}");
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn second_cluster_with_the_same_id_floods_no_store() {
    // A copy of the first data directory has the same ids, as equal flags would give it.
    let mut first = Cluster::start("3.6", 1);
    let mut second = Cluster::start("3.6", 1);
    let (store, text) = store_in(&first);
    first.terminate(0);
    let copied = second.directory().join("copied");
    let copy = std::process::Command::new("cp").arg("-r").args([&first.data(0), &copied]).status();
    assert!(copy.unwrap().success());
    second.recover_in_place(&copied);
    first.start_member(0);
    first.until_writable();
    second.until_writable();

    let backup = start_backup(&first, &text, &[]);
    let of_second = Backup::start(&second, 0, &text, &[]);
    until_refused(&of_second, &id(&first));
    let expected = write(&first, "real");
    backup.stop();
    assert_eq!((count_timelines(&first, &text), count_fulls(&store)), (1, 1));
    assert_eq!(restored(&first, &text, &[]), expected);
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn backup_of_only_snapshots_knows_its_own_timeline() {
    let mut cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let owner = id(&cluster);
    for _ in 0..2 {
        write(&cluster, "real");
        start_backup(&cluster, &text, &["--period", "0s"]).stop();
    }
    assert_eq!(count_fulls(&store), 1);

    cluster.lose_data();
    cluster.start_member(0);
    cluster.until_writable();
    (0..20).for_each(|_| drop(write(&cluster, "empty")));
    start_backup(&cluster, &text, &["--period", "0s"]).stop();
    assert_asks(&cluster, &text, &[(&owner, 1), (&owner, 2)]);
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn successor_is_backed_up_next_to_a_stranger() {
    let production = Cluster::start("3.6", 1);
    let (_, text) = store_in(&production);
    start_backup(&production, &text, &[]).stop();
    let successor = restore("3.6", &text);
    let stranger = Cluster::start("3.6", 1);
    let _of_stranger = start_backup(&stranger, &text, &[]);

    start_backup(&successor, &text, &[]).stop();
    assert_asks(&successor, &text, &[(&id(&successor), 1), (&id(&stranger), 1)]);
    let error = fail(&successor, &["keep", &text, "--cluster", &id(&production)]);
    assert!(error.contains("has already replaced that timeline"), "{error}");
}

/// The backup lists the store every 150 s.
#[test]
#[ignore = "needs etcd: tests/run backup"]
fn backup_of_only_snapshots_outlives_a_copy() {
    let production = Cluster::start("3.6", 1);
    let (_, text) = store_in(&production);
    let _backup = start_backup(&production, &text, &["--period", "0s"]);
    let copy = restore("3.6", &text);
    start_backup(&copy, &text, &[]).stop();

    let deadline = Instant::now() + 3 * SOON;
    while run(&copy, &["list", &text]).status.success() {
        assert!(Instant::now() < deadline, "the copy stays the only head");
        std::thread::sleep(Duration::from_secs(1));
    }
    assert_asks(&copy, &text, &[(&id(&production), 1), (&id(&copy), 1)]);
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn replaced_key_shows_until_the_former_one_is_back() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let file = cluster.directory().join("key");
    let [former, new] = [1, 2].map(|byte| STANDARD.encode([byte; 32]));
    let key = ["--encryption-key", file.to_str().unwrap()];
    let list = [&["list", &text], &key[..]].concat();
    fs::write(&file, &former).unwrap();
    let backup = start_backup(&cluster, &text, &key);
    write(&cluster, "first");
    upload(&mut Client::new(cluster.client(0)), &store);

    fs::write(&file, &new).unwrap();
    until("the backup goes on", || count_fulls(&store) == 2);
    let expected = write(&cluster, "second");
    assert!(fail(&cluster, &list).contains("add the key of that time"));
    assert!(backup.log().contains("add the key of that time"));
    backup.stop();
    assert_eq!(restored(&cluster, &text, &key), expected);

    fs::write(&file, &former).unwrap();
    assert!(fail(&cluster, &list).contains("add the key of that time"));
    fs::write(&file, format!("{new}\n{former}\n")).unwrap();
    succeed(&cluster, &list);
    assert_eq!(count_timelines(&cluster, &text), 1);
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn corrupt_member_gives_no_snapshot() {
    let flags = ["--feature-gates=CompactHashCheck=true", "--compact-hash-check-time=1s"];
    let mut cluster = Cluster::start_with("3.6", 3, &flags);
    let (store, text) = store_in(&cluster);
    let expected = write(&cluster, "count=1000");
    start_backup(&cluster, &text, &[]).stop();

    cluster.terminate(0);
    let database = cluster.data(0).join("member/snap/db");
    let mut bytes = fs::read(&database).unwrap();
    while let Some(at) = bytes.windows(10).position(|window| window == b"count=1000") {
        bytes[at + 6] = b'9';
    }
    fs::write(&database, bytes).unwrap();
    cluster.start_member(0);
    cluster.until_writable();
    let revision = Client::new(cluster.client(0)).read().revision;
    etcdctl(&cluster, &["compact", &revision.to_string()]);
    until("etcd raises the alarm", || {
        Client::new(cluster.client(0)).status()["errors"].to_string().contains("CORRUPT")
    });

    let backup = start_backup(&cluster, &text, &["--full-every=1s", "--hash-every=1s"]);
    until("a snapshot was due", || backup.log().contains("full snapshot"));
    assert_eq!(restored(&cluster, &text, &[]), expected);
    assert!(backup.log().contains("the alarm CORRUPT"));
    assert_eq!(count_fulls(&store), 1);
}
