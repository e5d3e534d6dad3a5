//! Backups go on after every failure, and what is damaged is named.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use etcd_warden::internal::backup::{Note, Object, PartContent};
use etcd_warden::internal::member::MemberId;
use rustix::process::Signal;
use serde_json::json;

use super::cluster::Cluster;
use super::program::{Backup, count_fulls, fail, last_entry, objects, run, succeed, until};

pub fn store_in(cluster: &Cluster) -> (PathBuf, String) {
    let store = cluster.directory().join("store");
    fs::create_dir(&store).unwrap();
    let text = store.to_str().unwrap().to_owned();
    (store, text)
}

pub fn put(cluster: &Cluster, key: &str) {
    let put = json!({"key": STANDARD.encode(key), "value": "eA=="});
    until("the cluster accepts writes", || cluster.ask(0, "/v3/kv/put", &put).is_some());
}

pub fn get(cluster: &Cluster, key: &str) -> bool {
    let found = cluster.ask(0, "/v3/kv/range", &json!({"key": STANDARD.encode(key)})).unwrap();
    found["count"] == json!("1")
}

/// Writes a key, and waits until it can be recovered.
pub async fn put_and_wait(cluster: &Cluster, store: &Path, key: &str) {
    put(cluster, key);
    let index = cluster.sample(0).await.index;
    until("the write is in the store", || last_entry(store) >= index);
}

/// Does the same with any store. Its last moment must be later than the write.
pub async fn put_and_wait_for_list(cluster: &Cluster, store: &str, flags: &[&str], key: &str) {
    put(cluster, key);
    let written = jiff::Timestamp::now().strftime("%Y-%m-%d %H:%M:%S").to_string();
    until("the write is in the store", || {
        let listed = run(cluster, &[&["list", store], flags].concat());
        let listed = String::from_utf8(listed.stdout).unwrap();
        let newest = listed.lines().rev().find_map(|line| line.split_once(" to "));
        newest.is_some_and(|(_, newest)| newest > written.as_str())
    });
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn backup_goes_on_after_every_failure() {
    let mut cluster = Cluster::start("3.6", 3);
    let (store, text) = store_in(&cluster);
    let mut backup = Backup::start(&cluster, 1, &text, &[]);
    put_and_wait(&cluster, &store, "first").await;

    // The store is unreachable for a while.
    let away = cluster.directory().join("away");
    fs::rename(&store, &away).unwrap();
    put(&cluster, "without store");
    until("the failure is logged", || backup.log().contains("interrupted"));
    fs::rename(&away, &store).unwrap();
    put_and_wait(&cluster, &store, "with store again").await;

    // The member restarts, and so does the backup.
    cluster.kill(1);
    put(&cluster, "without member");
    cluster.start_member(1);
    put_and_wait(&cluster, &store, "with member again").await;
    drop(backup);
    put(&cluster, "without backup");
    backup = Backup::start(&cluster, 1, &text, &[]);
    put_and_wait(&cluster, &store, "last").await;
    backup.stop();

    let fulls = count_fulls(&store);
    assert_eq!(fulls, 1, "the log has no gap, so that no further snapshot was due");
    let recovered = cluster.directory().join("recovered");
    succeed(&cluster, &["restore", &text, recovered.to_str().unwrap()]);
    cluster.replace_by(&recovered);

    for key in ["first", "without store", "without member", "without backup", "last"] {
        assert!(get(&cluster, key), "{key}");
    }
}

/// Another member would wait two minutes longer than this test does.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn member_that_was_interrupted_goes_on_with_full_snapshots() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let backup = Backup::start(&cluster, 0, &text, &["--full-every", "2s"]);
    let fulls = || count_fulls(&store);
    until("a full snapshot was taken", || fulls() > 0);
    cluster.signal(0, Signal::STOP);
    until("the failure is logged", || backup.log().contains("interrupted"));
    cluster.signal(0, Signal::CONT);

    let before = fulls();
    until("another one was taken", || fulls() > before);
    backup.stop();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn sudden_loss_costs_a_few_seconds() {
    const PERIOD: Duration = Duration::from_secs(1);
    /// The log is read every second, and an entry counts a second later.
    const MORE: Duration = Duration::from_secs(3);

    let mut cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let backup = Backup::start(&cluster, 0, &text, &[]);
    put_and_wait(&cluster, &store, "first").await;

    let begin = Instant::now();
    let mut written = Vec::new();
    while begin.elapsed() < Duration::from_secs(8) {
        put(&cluster, &format!("key-{}", written.len()));
        written.push(begin.elapsed());
    }

    // Nothing has time to end orderly.
    drop(backup);
    cluster.kill(0);
    let lost = begin.elapsed();
    let recovered = cluster.directory().join("recovered");
    succeed(&cluster, &["restore", &text, recovered.to_str().unwrap()]);
    cluster.replace_by(&recovered);

    let newest =
        (0..written.len()).rev().find(|number| get(&cluster, &format!("key-{number}"))).unwrap();
    let missing = lost.saturating_sub(written[newest]);
    println!(
        "of {} writes in {lost:.1?}, those of the last {missing:.1?} are missing",
        written.len()
    );
    assert!(missing <= PERIOD + MORE, "{missing:?}");
    assert!(
        (0..newest).all(|number| get(&cluster, &format!("key-{number}"))),
        "nothing is missing in between"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn one_of_several_members_uploads() {
    let cluster = Cluster::start("3.6", 3);
    let (store, text) = store_in(&cluster);

    // Another member waits three times as long. That must be enough on a busy machine.
    let period = ["--period", "4s"];
    let first = Backup::start(&cluster, 0, &text, &period);
    put_and_wait(&cluster, &store, "first").await;

    let second = Backup::start(&cluster, 1, &text, &period);
    until("the second one has begun", || second.log().contains("uploads the log"));
    for number in 0..3 {
        put_and_wait(&cluster, &store, &format!("key-{number}")).await;
    }

    let mut parts: Vec<_> = objects(&store)
        .into_iter()
        .filter_map(
            |(_, object)| if let Object::Part(_, part) = object { Some(part) } else { None },
        )
        .collect();
    parts.sort_unstable();

    let overlaps = parts.windows(2).filter(|pair| pair[1].first <= pair[0].last).count();
    assert_eq!(overlaps, 0, "{parts:?}");
    drop(first);
    put_and_wait(&cluster, &store, "after the first one failed").await;
    second.stop();
}

/// Returns the member whose log was uploaded last.
fn uploader(store: &Path) -> Option<u64> {
    let parts = objects(store).into_iter().filter_map(|(path, object)| match object {
        Object::Part(_, part) => Some((part, path)),
        _ => None,
    });
    let (_, newest) = parts.max()?;

    // The object may be incomplete.
    PartContent::read(&fs::read(newest).ok()?).ok().map(|part| part.header.member)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn follower_takes_the_upload_over_from_a_new_leader() {
    let cluster = Cluster::start("3.7", 3);
    let (store, text) = store_in(&cluster);
    let backups = [0, 1, 2].map(|member| Backup::start(&cluster, member, &text, &[]));
    put_and_wait(&cluster, &store, "first").await;

    let mut uploads = 0;
    until("one member uploads", || {
        put(&cluster, "a");
        uploads = uploader(&store).unwrap_or_default();
        uploads > 0
    });

    for member in 0..3 {
        // Only the leader accepts this, and the others reject it.
        let _ = cluster.endpoint(member).move_leader(MemberId(uploads)).await;
    }

    assert_eq!(cluster.endpoint(0).status().await.unwrap().leader, uploads);
    until("another member uploads", || {
        put(&cluster, "b");
        uploader(&store).is_some_and(|now| now != uploads)
    });
    backups.into_iter().for_each(Backup::stop);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn deleted_keys_are_found_and_recovered() {
    let mut cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let backup = Backup::start(&cluster, 0, &text, &[]);
    put_and_wait(&cluster, &store, "the full snapshot is taken before this").await;
    put(&cluster, "/registry/secrets/shop/important");

    let all = json!({"key": "AA==", "range_end": "AA=="});
    cluster.ask(0, "/v3/kv/deleterange", &all).unwrap();
    put_and_wait(&cluster, &store, "later").await;
    backup.stop();

    let found = succeed(&cluster, &["log", &text, "--key", "/registry/secrets/"]);
    let line = found
        .lines()
        .find(|line| line.ends_with("delete all keys"))
        .unwrap_or_else(|| panic!("{found}"));
    assert!(found.contains("put /registry/secrets/shop/important"), "{found}");
    assert!(!found.contains("later"), "{found}");

    let index = line.split_whitespace().next().unwrap();
    let recovered = cluster.directory().join("recovered");
    let said =
        succeed(&cluster, &["restore", &text, recovered.to_str().unwrap(), "--before", index]);
    assert!(said.contains("Start etcd with it"), "{said}");

    cluster.replace_by(&recovered);
    assert!(get(&cluster, "/registry/secrets/shop/important"));
    assert!(!get(&cluster, "later"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn damage_is_named_and_nothing_is_overwritten() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let file = cluster.directory().join("main.db");
    let file = file.to_str().unwrap();
    let error = fail(&cluster, &["list", &text]);
    assert!(error.contains("has no backup"), "{error}");

    let backup = Backup::start(&cluster, 0, &text, &[]);
    for key in ["a", "b", "c"] {
        put_and_wait(&cluster, &store, key).await;
    }

    backup.stop();
    let mut parts = objects(&store);
    parts.retain(|(_, object)| matches!(object, Object::Part(..)));
    parts.sort_by(|one, other| one.0.cmp(&other.0));

    let (middle, Object::Part(_, part)) = &parts[parts.len() / 2] else { unreachable!() };
    let content = fs::read(middle).unwrap();
    let scratch_is_gone = || {
        let entries = fs::read_dir(cluster.directory()).unwrap();
        !entries
            .flatten()
            .any(|entry| entry.file_name().to_string_lossy().starts_with(".etcd-warden"))
    };

    // A part is cut off.
    fs::write(middle, &content[..content.len() / 2]).unwrap();
    let error = fail(&cluster, &["export", &text, file]);
    assert!(error.contains("is damaged"), "{error}");
    assert!(error.contains(&format!("--before {}", part.first)), "{error}");

    let before = part.first.to_string();
    succeed(&cluster, &["export", &text, file, "--before", &before]);
    assert!(scratch_is_gone());

    let error = fail(&cluster, &["export", &text, file]);
    assert!(error.contains("nothing is overwritten"), "{error}");
    fs::remove_file(file).unwrap();

    // A part is missing.
    fs::remove_file(middle).unwrap();
    let error = fail(&cluster, &["export", &text, file, "--before", &(part.last + 2).to_string()]);
    assert!(error.contains("can't be recovered. What can be: --before "), "{error}");

    // The full snapshot was changed.
    let full = fs::read_dir(store.join("v2")).unwrap().next().unwrap().unwrap().path();
    let mut content = fs::read(&full).unwrap();
    let half = content.len() / 2;
    // A single bit may only choose another place to copy the same zeros from.
    content[half..half + 16].fill(0x55);
    fs::write(&full, content).unwrap();

    let error = fail(&cluster, &["export", &text, file, "--before", &before]);
    assert!(error.contains("SHA-256"), "{error}");
    assert!(scratch_is_gone());
    assert!(!fs::exists(file).unwrap());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn older_etcd_is_rejected() {
    let (cluster, mut older) = (Cluster::start("3.6", 1), Cluster::start("3.5", 1));
    let (store, text) = store_in(&cluster);
    let backup = Backup::start(&cluster, 0, &text, &[]);
    put_and_wait(&cluster, &store, "a").await;
    backup.stop();
    older.kill(0);

    let file = cluster.directory().join("main.db");
    let error = fail(&older, &["export", &text, file.to_str().unwrap()]);
    assert!(error.contains("use etcd 3.6 or later"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn full_snapshot_is_taken_on_request_and_its_proof_is_noted() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let backup = Backup::start(&cluster, 0, &text, &[]);
    put_and_wait(&cluster, &store, "first").await;

    let said = succeed(&cluster, &["now", &text]);
    assert!(said.contains("Took a full snapshot of "), "{said}");
    let count = |wanted: fn(&Object) -> bool| {
        objects(&store).iter().filter(|(_, object)| wanted(object)).count()
    };
    assert_eq!(count(|object| matches!(object, Object::Full(..))), 2);

    until("the request is deleted", || {
        count(|object| matches!(object, Object::Note(_, Note::FullWanted(_)))) == 0
    });
    put_and_wait(&cluster, &store, "second").await;

    let scratch = cluster.directory().to_str().unwrap();
    succeed(&cluster, &["verify", &text, "--scratch-dir", scratch]);
    assert!(succeed(&cluster, &["list", &text]).contains("Proved to be recoverable: "));
    backup.stop();
}

/// Returns the revision of the newest backup.
fn newest(cluster: &Cluster, store: &str) -> String {
    let file = cluster.directory().join("newest.db");
    let said = succeed(cluster, &["export", store, file.to_str().unwrap()]);
    said.lines().next().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn stopped_backup_has_all_that_was_written_before() {
    let cluster = Cluster::start("3.6", 1);
    let (_, text) = store_in(&cluster);
    let backup = Backup::start(&cluster, 0, &text, &["--period", "1h"]);
    until("it follows the log", || backup.log().contains("uploads the log"));
    (0..100).for_each(|number| put(&cluster, &format!("key-{number}")));
    backup.stop();
    let revision = cluster.sample(0).await.hash.revision;
    assert_eq!(newest(&cluster, &text), format!("Recovered revision {revision}."));
}

/// A kubelet ends all containers of a pod at the same time, and etcd answers a little longer.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn backup_in_a_pod_has_the_last_write_of_its_member() {
    let mut cluster = Cluster::start("3.6", 1);
    let (_, text) = store_in(&cluster);
    let pod = ["--report", "--pod-name", "main-0", "--pod-namespace", "shop", "--pod-uid", "u"];
    let backup = Backup::start(&cluster, 0, &text, &[["--period", "1h"].as_slice(), &pod].concat());
    until("it follows the log", || backup.log().contains("uploads the log"));
    backup.terminate();
    (0..300).for_each(|number| put(&cluster, &format!("key-{number}")));

    let revision = cluster.sample(0).await.hash.revision;
    cluster.terminate(0);
    backup.wait();
    assert_eq!(newest(&cluster, &text), format!("Recovered revision {revision}."));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn two_clusters_never_share_a_place() {
    let first = Cluster::start("3.6", 1);
    let second = Cluster::start("3.6", 1);
    let (store, text) = store_in(&first);
    let backup = Backup::start(&first, 0, &text, &[]);
    put_and_wait(&first, &store, "first").await;

    let other = Backup::start(&second, 0, &text, &[]);
    until("the second one is rejected", || other.log().contains("a prefix of its own"));
    put_and_wait(&first, &store, "still there").await;
    let clusters = || {
        let listed = String::from_utf8(run(&first, &["list", &text]).stdout).unwrap();
        listed.lines().filter(|line| line.starts_with("Cluster ")).count()
    };

    assert_eq!(clusters(), 1);
    // Once the first one has ended, another cluster gets a timeline next to it.
    backup.stop();
    drop(other);
    let second = Cluster::start("3.6", 1);
    let other = Backup::start(&second, 0, &text, &[]);
    until("the later one begins", || clusters() == 2);
    other.stop();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn encrypted_backup_needs_its_key() {
    let mut cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let key = |name: &str, byte: u8| {
        let path = cluster.directory().join(name);
        fs::write(&path, format!("{}\n", STANDARD.encode([byte; 32]))).unwrap();
        path.to_str().unwrap().to_owned()
    };

    let (right, wrong) = (key("right", 1), key("wrong", 2));
    let backup = Backup::start(&cluster, 0, &text, &["--encryption-key", &right]);
    put_and_wait(&cluster, &store, "hidden").await;
    backup.stop();

    for (path, _) in objects(&store) {
        assert!(fs::read(&path).unwrap().starts_with(b"warden\0\x01"), "{}", path.display());
    }

    let recovered = cluster.directory().join("recovered");
    let restore = ["restore", &text, recovered.to_str().unwrap()];
    let why = fail(&cluster, &restore);
    assert!(why.contains("it is encrypted: give the key"), "{why}");

    let why = fail(&cluster, &[restore.as_slice(), &["--encryption-key", &wrong]].concat());
    assert!(why.contains("the key is another one"), "{why}");
    succeed(&cluster, &[restore.as_slice(), &["--encryption-key", &right]].concat());
    cluster.replace_by(&recovered);
    assert!(get(&cluster, "hidden"));
}

/// A running backup notices a changed Secret.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn key_that_is_added_later_takes_effect() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let secret = cluster.directory().join("secret");
    fs::create_dir(&secret).unwrap();
    fs::write(secret.join("region"), "here").unwrap();

    let flags = ["--credentials", secret.to_str().unwrap()];
    let backup = Backup::start(&cluster, 0, &text, &flags);
    put_and_wait(&cluster, &store, "plain").await;
    fs::write(secret.join("encryptionKey"), STANDARD.encode([1; 32])).unwrap();
    until("new parts are encrypted", || {
        put(&cluster, "encrypted");
        let contents = objects(&store).into_iter().map(|(path, _)| fs::read(path).unwrap());
        contents.into_iter().any(|content| content.starts_with(b"warden\0\x01"))
    });
    backup.stop();
    let recovered = cluster.directory().join("recovered");
    succeed(
        &cluster,
        &[["restore", &text, recovered.to_str().unwrap()].as_slice(), &flags].concat(),
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn recovery_needs_space() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let backup = Backup::start(&cluster, 0, &text, &[]);
    put_and_wait(&cluster, &store, "first").await;
    backup.stop();

    // The description claims a database that no disk can hold.
    let (path, _) =
        objects(&store).into_iter().find(|(_, object)| matches!(object, Object::Full(..))).unwrap();
    let mut description: serde_json::Value =
        serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    description["size"] = json!(1_u64 << 60);
    fs::write(&path, description.to_string()).unwrap();

    let recovered = cluster.directory().join("recovered");
    let why = fail(&cluster, &["restore", &text, recovered.to_str().unwrap()]);
    assert!(why.contains("the recovery needs 2097152.0 TiB"), "{why}");
    assert!(!recovered.exists());
}
