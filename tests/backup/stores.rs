//! Backups work with stores that lack features, forbid things, or break connections.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::bad_luck::{put_and_wait, store_in};
use super::cluster::Cluster;
use super::exact::{put, recovered_revision, start_backup};
use super::program::{Backup, count_fulls, objects, succeed, until};
use super::s3::{Mode, S3, URL};

/// Fills a cluster with values that can't be compressed.
pub fn fill(cluster: &Cluster, megabytes: usize) {
    let mut value = vec![0; 1_000_000];
    for number in 0..megabytes {
        fastrand::fill(&mut value);
        let put = json!({
            "key": STANDARD.encode(format!("large-{number}")),
            "value": STANDARD.encode(&value)
        });
        until("the value is written", || cluster.ask(0, "/v3/kv/put", &put).is_some());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn conflicts_locks_and_missing_conditions_lose_nothing() {
    let cluster = Cluster::start("3.6", 1);
    for mode in [Mode::Conflicts, Mode::NoConditions, Mode::ObjectLock] {
        let s3 = S3::start(mode);
        let backup = start_backup(&cluster, URL, &s3.flags());
        put_and_wait(&cluster, &s3.directory(), "first").await;
        let last = put(&cluster);
        backup.stop();

        assert_eq!(recovered_revision(&cluster, URL, &s3.flags()), last, "{mode:?}");
        assert_eq!(count_fulls(&s3.directory()), 1, "{mode:?}");
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn request_that_can_t_be_deleted_is_served_once() {
    let (cluster, s3) = (Cluster::start("3.6", 1), S3::start(Mode::AppendOnly));
    let backup = start_backup(&cluster, URL, &s3.flags());
    succeed(&cluster, &[&["now", URL], &s3.flags()[..]].concat());
    backup.stop();

    // A new process doesn't know what the old one has done.
    let backup = start_backup(&cluster, URL, &s3.flags());
    let looks = s3.count(&["GET", "note"]);
    until("the notes were read three times", || s3.count(&["GET", "note"]) >= looks + 3);
    backup.stop();
    assert_eq!(count_fulls(&s3.directory()), 2);
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn download_resumes_and_stopped_upload_is_aborted() {
    let (cluster, s3) = (Cluster::start("3.6", 1), S3::start(Mode::Stalls));
    fill(&cluster, 28);
    let backup = Backup::start(&cluster, 0, URL, &s3.flags());
    until("the upload hangs", || s3.count(&["partNumber=2"]) > 0);
    backup.stop();
    assert_eq!(s3.count(&["DELETE", "uploadId"]), 1);

    s3.set(Mode::Sound);
    let backup = start_backup(&cluster, URL, &s3.flags());
    let last = put(&cluster);
    backup.stop();
    // More often than the store's client tries by itself.
    s3.set(Mode::Cuts(2_000_000));
    assert_eq!(recovered_revision(&cluster, URL, &s3.flags()), last);
    assert!(s3.count(&["GET", "v2/Full"]) > 12);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn new_key_takes_a_snapshot_and_no_key_is_refused() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let key = cluster.directory().join("key");
    fs::write(&key, STANDARD.encode([1; 32])).unwrap();
    let flags = ["--encryption-key", key.to_str().unwrap()];
    let backup = start_backup(&cluster, &text, &flags);
    put_and_wait(&cluster, &store, "first").await;
    // As an editor on Windows saves it.
    fs::write(&key, format!("\u{feff}{}\r\n", STANDARD.encode([2; 32]))).unwrap();
    until("there is a snapshot with the new key", || count_fulls(&store) == 2);
    let last = put(&cluster);
    backup.stop();
    assert_eq!(recovered_revision(&cluster, &text, &flags), last);

    let before = objects(&store).len();
    let backup = Backup::start(&cluster, 0, &text, &[]);
    put(&cluster);
    until("it is refused", || backup.log().contains("it is encrypted: give the key"));
    backup.stop();
    assert_eq!(objects(&store).len(), before);
}
