//! Backups work with stores that lack features, forbid things, or break connections.

use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::time::Instant;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use etcd_warden::internal::backup::{Object, PartContent};
use etcd_warden::internal::pb::Content;
use flate2::Compression;
use flate2::write::GzEncoder;
use prost::Message as _;
use serde_json::json;

use super::bad_luck::{put_and_wait, store_in};
use super::cluster::Cluster;
use super::exact::{put, recovered_revision, start_backup};
use super::program::{Backup, count_fulls, fail, objects, succeed, until};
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

/// Gives each entry of the WAL a part of its own, as hours of rare writes would.
fn split_parts(store: &Path) {
    let mut objects = objects(store);
    objects.sort_by(|one, other| one.0.cmp(&other.0));
    let mut until = 0;
    for (path, object) in objects {
        let part = match object {
            Object::Full(_, full) => {
                until = full.taken.as_millisecond();
                continue;
            }
            Object::Part(_, part) if part.first < part.last => part,
            _ => continue,
        };

        let PartContent { header, records } = PartContent::read(&fs::read(&path).unwrap()).unwrap();
        fs::remove_file(&path).unwrap();
        let mut records = records.iter().peekable();
        for index in part.first.0..=part.last.0 {
            let mut plain = header.encode_length_delimited_to_vec();
            while let Some(record) = records.next_if(
                |record| !matches!(&record.content, Some(Content::Entry(entry)) if entry.index > index),
            ) {
                if let Some(Content::Mark(mark)) = &record.content {
                    until = mark.time.max(until);
                }
                plain.extend(record.encode_length_delimited_to_vec());
            }

            let name = format!("{index:016}-{index:016}-{until}.gz");
            let file = fs::File::create(path.with_file_name(name)).unwrap();
            GzEncoder::new(file, Compression::fast()).write_all(&plain).unwrap();
        }
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn wal_of_1200_parts_is_restored_at_50_requests_a_second() {
    let (cluster, s3) = (Cluster::start("3.6", 1), S3::start(Mode::Sound));
    let directory = s3.directory();
    fs::create_dir(&directory).unwrap();
    let backup = start_backup(&cluster, directory.to_str().unwrap(), &[]);
    let last = (0..1200).map(|_| put(&cluster)).max().unwrap();
    backup.stop();
    split_parts(&directory);

    for mode in [Mode::Sound, Mode::Throttles(50)] {
        s3.set(mode);
        let began = Instant::now();
        let before = s3.count(&["GET", "/log/"]);
        assert_eq!(recovered_revision(&cluster, URL, &s3.flags()), last, "{mode:?}");
        let requests = s3.count(&["GET", "/log/"]) - before;
        println!("{mode:?}: {requests} requests for parts, in {:?}", began.elapsed());
        assert!(requests >= 1200, "{requests}");
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn snapshots_expire_past_locks_and_without_bulk_deletion() {
    let (cluster, s3) = (Cluster::start("3.6", 1), S3::start(Mode::LocksParts));
    let retention = ["--full-every", "2s", "--keep", "1", "--keep-log", "0s"];
    let backup = start_backup(&cluster, URL, &[&s3.flags()[..], &retention].concat());
    until("five snapshots were taken, and three have expired", || {
        put(&cluster);
        backup.log().matches("took a full snapshot").count() >= 5
            && count_fulls(&s3.directory()) <= 2
    });
    assert!(backup.log().contains("403 RetentionPolicyNotMet"));

    let last = put(&cluster);
    backup.stop();
    assert_eq!(recovered_revision(&cluster, URL, &s3.flags()), last);
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn backup_below_the_encoded_prefix_is_continued() {
    let (cluster, s3) = (Cluster::start("3.6", 1), S3::start(Mode::Sound));
    let url = format!("{URL}/büro/team~a[1]*");
    let encoded = s3.directory().join("b%C3%BCro/team%7Ea%5B1%5D%2A");
    fs::create_dir_all(&encoded).unwrap();
    let backup = start_backup(&cluster, encoded.to_str().unwrap(), &[]);
    put(&cluster);
    backup.stop();

    let backup = start_backup(&cluster, &url, &s3.flags());
    let last = put(&cluster);
    backup.stop();
    assert_eq!(recovered_revision(&cluster, &url, &s3.flags()), last);

    let written = s3.directory().join("büro/team~a[1]*");
    assert!(!objects(&written).is_empty());
    assert_eq!(count_fulls(&written), 0, "the WAL goes on without another snapshot");
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn rejected_signature_is_named_and_shows_no_key() {
    let (cluster, s3) = (Cluster::start("3.6", 1), S3::start(Mode::DropsConditions));
    let credentials = Path::new(s3.flags()[1]);
    let key = STANDARD.encode([7; 32]);
    fs::write(credentials.join("sseCustomerKey"), &key).unwrap();
    let backup = Backup::start(&cluster, 0, URL, &s3.flags());
    until("an upload is rejected", || backup.log().contains("SignatureDoesNotMatch"));
    assert!(!backup.log().contains(&key));
    drop(backup);

    fs::write(credentials.join("secretAccessKey"), "wrong").unwrap();
    let error = fail(&cluster, &[&["list", URL], &s3.flags()[..]].concat());
    assert!(error.contains(&format!("{URL}: 403 SignatureDoesNotMatch")), "{error}");
    assert!(error.contains("check secretAccessKey") && error.len() < 400, "{error}");

    let log = Backup::start(&cluster, 0, URL, &s3.flags()).wait_for_failure();
    assert!(log.contains("403 SignatureDoesNotMatch"), "{log}");
}
