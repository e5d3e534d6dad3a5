//! A recovery gives the revision that etcd told the client, or it fails and says why.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use etcd_warden::internal::backup::{Object, Part};
use jiff::Timestamp;
use serde_json::json;

use super::bad_luck::{put_and_wait, store_in};
use super::cluster::Cluster;
use super::druid::revision;
use super::program::{Backup, SOON, fail, objects, run, succeed, until};

/// Exports a moment. Returns the recovered revision, or the error.
pub fn export(cluster: &Cluster, store: &str, moment: &[&str]) -> Result<i64, String> {
    let file = cluster.directory().join("exported.db");
    let output = run(cluster, &[&["export", store, &file.to_string_lossy()], moment].concat());
    if output.status.success() {
        return Ok(take_revision(cluster, &file));
    }

    assert!(!file.exists(), "a failed export leaves a file");
    Err(String::from_utf8_lossy(&output.stderr).into_owned())
}

/// Asks etcdutl for the revision of a snapshot, and deletes the file.
fn take_revision(cluster: &Cluster, file: &Path) -> i64 {
    let mut etcdutl = std::process::Command::new(cluster.tools.join("etcdutl"));
    let status =
        etcdutl.args(["snapshot", "status", "--write-out=json"]).arg(file).output().unwrap();
    let status: serde_json::Value = serde_json::from_slice(&status.stdout).unwrap();
    fs::remove_file(file).unwrap();
    status["revision"].as_i64().unwrap()
}

#[track_caller]
pub fn recovered_revision(cluster: &Cluster, store: &str, moment: &[&str]) -> i64 {
    export(cluster, store, moment).unwrap()
}

pub fn wait_until(time: Timestamp) {
    until("the time has come", || Timestamp::now() >= time);
}

/// Writes a key, and returns the revision in etcd's response.
pub fn put(cluster: &Cluster) -> i64 {
    revision(&cluster.ask(0, "/v3/kv/put", &json!({"key": "a2V5", "value": "eA=="})).unwrap())
}

pub fn start_backup(cluster: &Cluster, store: &str, flags: &[&str]) -> Backup {
    let backup = Backup::start(cluster, 0, store, flags);
    until("there is a full snapshot", || backup.log().contains("uploads the log"));
    backup
}

/// Backs up several writes, each in a part of its own. Returns the parts in their order.
async fn back_up_in_parts(cluster: &Cluster, store: &Path) -> Vec<(PathBuf, Part)> {
    let backup = start_backup(cluster, store.to_str().unwrap(), &[]);
    for key in ["a", "b", "c"] {
        put_and_wait(cluster, store, key).await;
    }

    backup.stop();
    let part =
        |(path, object)| if let Object::Part(_, part) = object { Some((path, part)) } else { None };
    let mut parts: Vec<(PathBuf, Part)> = objects(store).into_iter().filter_map(part).collect();
    parts.retain(|(_, part)| part.first <= part.last);
    parts.sort();
    parts
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn write_before_a_pause_is_recovered_by_the_clients_clock() {
    const HALF_PAUSE: Duration = Duration::from_secs(6);
    let cluster = Cluster::start("3.6", 1);
    let (_, store) = store_in(&cluster);
    let backup = start_backup(&cluster, &store, &["--period", "20s"]);
    let acknowledged = put(&cluster);
    let time = Timestamp::now() + HALF_PAUSE;
    wait_until(time + HALF_PAUSE);
    put(&cluster);
    backup.stop();

    let as_listed = |time: Timestamp| time.strftime("%Y-%m-%d %H:%M:%S").to_string();
    let with_offset = (time + Duration::from_hours(2)).strftime("%H:%M:%S+02:00").to_string();
    for text in [as_listed(time), with_offset] {
        assert_eq!(export(&cluster, &store, &["--at", &text]), Ok(acknowledged), "{text}");
    }
    let error = export(&cluster, &store, &["--at", &as_listed(time - Duration::from_hours(72))])
        .unwrap_err();
    assert!(error.contains("can't be recovered"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn missing_part_fails_the_newest_state_and_verify() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let parts = back_up_in_parts(&cluster, &store).await;
    let newest = recovered_revision(&cluster, &text, &[]);
    let (path, part) = &parts[parts.len() - 2];
    fs::remove_file(path).unwrap();

    let remedy = format!("--before {}", part.first);
    let error = export(&cluster, &text, &[]).unwrap_err();
    assert!(error.contains(&remedy), "{error}");
    let error =
        fail(&cluster, &["verify", &text, "--scratch-dir", cluster.directory().to_str().unwrap()]);
    assert!(error.contains(&remedy), "{error}");
    assert_eq!(
        recovered_revision(&cluster, &text, &["--before", &part.first.to_string()]),
        newest - 2
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn last_part_with_too_few_entries_fails() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let parts = back_up_in_parts(&cluster, &store).await;
    let [.., (before, _), (last, part)] = &parts[..] else { panic!("{parts:?}") };
    fs::copy(before, last).unwrap();

    let error = export(&cluster, &text, &[]).unwrap_err();
    assert!(error.contains(&format!("entry {} is missing", part.first)), "{error}");
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn revision_of_a_snapshot_under_load_is_exact() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let backup = start_backup(&cluster, &text, &["--full-every", "1s"]);
    let revisions = || -> Vec<i64> {
        let of_full = |(_, object)| {
            if let Object::Full(_, full) = object { Some(full.revision) } else { None }
        };
        objects(&store).into_iter().filter_map(of_full).collect()
    };
    let (is_done, start, idle) = (AtomicBool::new(false), Instant::now(), put(&cluster));
    let under_load = || revisions().into_iter().filter(|revision| *revision > idle);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) && start.elapsed() < SOON {
                    cluster.ask(0, "/v3/kv/put", &json!({"key": "a2V5"}));
                }
            });
        }

        until("there are snapshots under load", || under_load().count() >= 3);
        is_done.store(true, Ordering::Relaxed);
    });
    backup.stop();

    for revision in under_load().take(3) {
        assert_eq!(export(&cluster, &text, &["--revision", &revision.to_string()]), Ok(revision));
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn export_is_private_to_its_owner() {
    let cluster = Cluster::start("3.6", 1);
    let (_, store) = store_in(&cluster);
    start_backup(&cluster, &store, &[]).stop();
    let file = cluster.directory().join("main.db");
    succeed(&cluster, &["export", &store, file.to_str().unwrap()]);
    assert_eq!(fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600);
}
