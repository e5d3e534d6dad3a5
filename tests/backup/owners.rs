//! A copy never takes a prefix from its original, and a successor always gets it.

use std::fs;
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;

use super::bad_luck::store_in;
use super::client::{Client, number};
use super::cluster::Cluster;
use super::exact::{start_backup, wait_until};
use super::files::get;
use super::program::{Backup, count_fulls, fail, succeed, until};
use super::undo::{Pairs, contents, put, upload};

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

fn id(cluster: &Cluster) -> String {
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

/// The store has whole seconds.
fn let_a_second_pass() {
    wait_until(Timestamp::now() + Duration::from_secs(2));
}

fn until_refused(backup: &Backup, owner: &str) {
    until("the copy is refused", || backup.log().contains(&format!("belongs to cluster {owner}")));
}

fn notes(store: &Path, cluster: &str) -> Vec<String> {
    let notes = fs::read_dir(store.join("warden").join(cluster).join("note")).unwrap();
    notes.map(|note| note.unwrap().file_name().into_string().unwrap()).collect()
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn lost_production_is_restored_and_backed_up_next_to_a_copy() {
    let production = Cluster::start("3.6", 1);
    let ((store, text), owner) = (store_in(&production), id(&production));
    let expected = write(&production, "real");
    let backup = start_backup(&production, &text, &[]);

    // Production is idle, so only its answer shows that it is alive.
    let copy = restore("3.6", &text);
    write(&copy, "test");
    until_refused(&Backup::start(&copy, 0, &text, &[]), &owner);
    backup.stop();

    let of_copy = Backup::start(&copy, 0, &text, &[]);
    until_refused(&of_copy, &owner);
    assert_eq!(count_fulls(&store), 1);
    assert!(!notes(&store, &owner).iter().any(|note| note.starts_with("replaced")));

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
fn copy_whose_backup_begins_after_the_loss_is_refused() {
    for minor in ["3.5", "3.7"] {
        let production = Cluster::start(minor, 1);
        let (_, text) = store_in(&production);
        let backup = start_backup(&production, &text, &[]);
        let copy = restore(minor, &text);
        write(&copy, "test");
        let_a_second_pass();
        let expected = write(&production, "real");
        backup.stop();

        until_refused(&Backup::start(&copy, 0, &text, &[]), &id(&production));
        assert_eq!(restored(&production, &text, &[]), expected, "{minor}");
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn owner_that_wakes_up_ends_the_backup_of_a_copy() {
    let production = Cluster::start("3.6", 1);
    let ((store, text), owner) = (store_in(&production), id(&production));
    start_backup(&production, &text, &[]).stop();
    let copy = restore("3.6", &text);
    write(&copy, "test");
    let of_copy = start_backup(&copy, &text, &[]);
    let_a_second_pass();

    let backup = start_backup(&production, &text, &[]);
    let expected = write(&production, "real");
    upload(&mut Client::new(production.client(0)), &store);
    until_refused(&of_copy, &owner);
    backup.stop();

    let error = fail(&production, &["export", &text, "unused.db", "--dry-run"]);
    assert!(error.contains("ran at the same time"), "{error}");
    assert_eq!(restored(&production, &text, &["--cluster", &owner]), expected);
}

/// Release 0.7.0 let the copy begin once production had stopped, and recorded no beginning.
#[test]
#[ignore = "needs etcd: tests/run backup"]
fn store_that_a_copy_has_taken_over_asks_for_the_cluster() {
    let production = Cluster::start("3.6", 1);
    let ((store, text), owner) = (store_in(&production), id(&production));
    let backup = start_backup(&production, &text, &[]);
    let copy = restore("3.6", &text);
    write(&copy, "test");
    let_a_second_pass();
    let expected = write(&production, "real");
    backup.stop();

    let away = production.directory().join("away");
    let own = store.join("warden").join(&owner);
    fs::rename(&own, &away).unwrap();
    start_backup(&copy, &text, &[]).stop();
    fs::rename(&away, &own).unwrap();
    fs::write(own.join(format!("note/replaced-{}", Timestamp::now().as_second())), "").unwrap();
    for cluster in [&owner, &id(&copy)] {
        for note in notes(&store, cluster).iter().filter(|note| note.starts_with("began")) {
            fs::remove_file(store.join("warden").join(cluster).join("note").join(note)).unwrap();
        }
    }

    let scratch = production.directory().to_str().unwrap();
    for command in
        [["export", &text, "unused.db", "--dry-run"], ["verify", &text, "--scratch-dir", scratch]]
    {
        let error = fail(&production, &command);
        assert!(error.contains(&format!("--cluster {owner}")), "{error}");
        assert!(error.contains(&format!("--cluster {}", id(&copy))), "{error}");
    }
    assert_eq!(restored(&production, &text, &["--cluster", &owner]), expected);
    until_refused(&Backup::start(&copy, 0, &text, &[]), &owner);
}
