//! Members as people run them are backed up, and their recovered data can be used at once.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;

use super::bad_luck::store_in;
use super::client::{Client, PASSWORD, number};
use super::cluster::Cluster;
use super::druid::etcdctl;
use super::exact::{put, recovered_revision, start_backup};
use super::program::{Backup, count_fulls, fail, succeed, until};

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn cluster_with_passwords_is_backed_up_and_verified() {
    for minor in ["3.5", "3.6", "3.7"] {
        let cluster = Cluster::start_with(minor, 1, &["--bcrypt-cost=4"]);
        let (_, store) = store_in(&cluster);
        etcdctl(&cluster, &["user", "add", &format!("root:{PASSWORD}")]);
        etcdctl(&cluster, &["auth", "enable"]);

        let file = cluster.directory().join("password");
        fs::write(&file, format!("{PASSWORD}\r\n")).unwrap();
        let backup = start_backup(
            &cluster,
            &store,
            &["--user=root", "--password-file", file.to_str().unwrap()],
        );
        let answer = Client::new(cluster.client(0)).insist("/v3/kv/put", &json!({"key": "a2V5"}));
        backup.stop();

        assert_eq!(
            recovered_revision(&cluster, &store, &[]),
            number::<i64>(&answer["header"]["revision"]),
            "{minor}"
        );

        let said = succeed(
            &cluster,
            &["verify", &store, "--scratch-dir", cluster.directory().to_str().unwrap()],
        );
        assert!(said.contains("had the cluster's hash"), "{said}");

        let requests = succeed(&cluster, &["log", &store, "--around=now"]);
        assert!(!requests.contains("change users"), "a login changes nothing: {requests}");
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn wal_in_another_directory_is_asked_for_and_backed_up() {
    let cluster = Cluster::start_with("3.6", 1, &["--wal-dir=DIRECTORY/wal"]);
    let (store, text) = store_in(&cluster);
    let (data, wal) = (cluster.data(0), cluster.directory().join("wal"));
    let error = fail(
        &cluster,
        &["run", &text, "--endpoint", &cluster.url(0), "--data-dir", data.to_str().unwrap()],
    );
    assert!(error.contains("--wal-dir"), "{error}");

    let backup = start_backup(&cluster, &text, &["--wal-dir", wal.to_str().unwrap()]);
    let last = put(&cluster);
    backup.stop();
    assert_eq!(recovered_revision(&cluster, &text, &[]), last);

    for entry in walkdir::WalkDir::new(store).min_depth(1).into_iter().flatten() {
        assert_eq!(
            fs::metadata(entry.path()).unwrap().permissions().mode() & 0o077,
            0,
            "{}",
            entry.path().display()
        );
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn mount_point_gets_a_member_without_old_alarms() {
    for (minor, alarm, is_in_snapshot) in
        [("3.5", "CORRUPT", false), ("3.6", "NOSPACE", true), ("3.7", "NOSPACE", false)]
    {
        let mut cluster = Cluster::start(minor, 1);
        let (_, store) = store_in(&cluster);
        let member = Client::new(cluster.client(0)).status()["header"]["member_id"].clone();
        let raise = || {
            cluster
                .ask(
                    0,
                    "/v3/maintenance/alarm",
                    &json!({"action": "ACTIVATE", "memberID": member, "alarm": alarm}),
                )
                .unwrap()
        };

        let before = put(&cluster);
        let _ = is_in_snapshot.then(raise);
        let backup = start_backup(&cluster, &store, &[]);
        raise();

        assert!(cluster.ask(0, "/v3/kv/put", &json!({"key": "a2V5"})).is_none());
        backup.stop();
        let target = cluster.directory().join("mounted");
        fs::create_dir_all(target.join("lost+found")).unwrap();
        succeed(&cluster, &["restore", &store, target.to_str().unwrap(), "--keep-revisions"]);

        assert_eq!(fs::read_dir(&target).unwrap().count(), 2);
        assert!(
            fail(&cluster, &["restore", &store, target.to_str().unwrap()])
                .contains("nothing is overwritten")
        );

        cluster.replace_by(&target);
        assert_eq!(put(&cluster), before + 1, "{minor}");
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn endpoint_without_a_scheme_is_completed() {
    let cluster = Cluster::start("3.6", 1);
    let (store, text) = store_in(&cluster);
    let backup = Backup::start_at(&cluster.client(0).to_string(), &cluster, 0, &text, &[]);
    until("there is a snapshot", || count_fulls(&store) == 1);
    backup.stop();
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn flags_that_the_member_rejects_end_the_backup() {
    let mut cluster = Cluster::start_with("3.6", 2, &["--bcrypt-cost=4"]);
    let (_, store) = store_in(&cluster);
    let log = Backup::start_at(&cluster.url(1), &cluster, 0, &store, &[]).wait_for_failure();
    assert!(log.contains("give the endpoint and the data directory of one member"), "{log}");

    // A member that starts later is checked then.
    cluster.kill(1);
    let backup = Backup::start_at(&cluster.url(1), &cluster, 0, &store, &[]);
    until("it waits", || backup.log().contains("the member doesn't answer"));
    cluster.start_member(1);
    backup.wait_for_failure();
    cluster.until_writable();

    etcdctl(&cluster, &["user", "add", &format!("root:{PASSWORD}")]);
    etcdctl(&cluster, &["auth", "enable"]);
    let file = cluster.directory().join("password");
    fs::write(&file, "wrong").unwrap();
    for flags in [&[][..], &["--user=root", "--password-file", file.to_str().unwrap()]] {
        let log = Backup::start(&cluster, 0, &store, flags).wait_for_failure();
        assert!(log.contains("user"), "{log}");
    }
}
