//! Follows the advice of each message that a person can get while the data is still there.

use std::fs;
use std::process::{Command, Output, Stdio};

use serde_json::json;

use super::cluster::Cluster;
use super::damage::{PAGE, fill};
use super::druid::etcdctl;
use super::files::{alone, get, gzip, save};
use super::undo::{assert_fails, contents, delete, empty, put};

pub fn said(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn folder_or_other_file_leads_to_the_database() {
    let mut cluster = Cluster::start_with("3.5", 1, &["--snapshot-count=5"]);
    let (mut client, directory) = (empty(&cluster), &cluster.directory().to_owned());
    let expected = fill(&mut client, 20);
    fs::create_dir_all(directory.join("volume/data")).unwrap();
    fs::create_dir(directory.join("folder")).unwrap();
    let snapshot = save(&cluster, "folder/snapshot_2026-01-02.db");
    fs::write(directory.join("folder/static_kuberesources.tar.gz"), gzip(&[1; 2000])).unwrap();
    assert_eq!(get(directory, "./folder"), expected);
    assert_fails(&alone(directory, "backup list ./folder"), "./folder/snapshot_2026-01-02.db");
    fs::write(directory.join("folder/newer one.gz"), gzip(&fs::read(snapshot).unwrap())).unwrap();
    assert_fails(
        &alone(directory, "top ./folder"),
        "'./folder/newer one.gz', ./folder/snapshot_2026-01-02.db",
    );

    cluster.terminate(0);
    fs::rename(cluster.data(0).join("member"), directory.join("volume/data/member")).unwrap();
    assert_eq!(get(directory, "./volume"), expected);
    assert_eq!(get(directory, "./volume/data/member/wal"), expected);
    fs::write(directory.join("kubeconfig"), "").unwrap();
    assert_fails(&alone(directory, "top volume --kubeconfig kubeconfig"), "write ./volume");
    for (kind, what) in [("wal", "a member's WAL"), ("snap", "a member's .snap file")] {
        let files = fs::read_dir(directory.join("volume/data/member").join(kind)).unwrap();
        let file = files
            .map(|it| it.unwrap().path())
            .find(|it| it.extension().is_some_and(|it| it == kind));
        let output = alone(directory, &format!("backup get {}", file.unwrap().display()));
        assert_fails(&output, what);
        assert_eq!(get(directory, said(&output).split_whitespace().last().unwrap()), expected);
    }

    for line in ["top -", "backup get -", "backup salvage - new.db"] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_etcd-warden"));
        command.current_dir(directory).args(line.split(' ')).stdin(Stdio::piped());
        assert_fails(
            &command.output().unwrap(),
            "is no regular file: save the snapshot to one first",
        );
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn snapshot_from_after_the_deletion_names_the_revision() {
    let cluster = Cluster::start("3.6", 1);
    let (mut client, directory) = (empty(&cluster), cluster.directory());
    for has_survivor in [false, true] {
        if has_survivor {
            put(&mut client, b"/stays", b"1");
        }

        fill(&mut client, 40);
        let (expected, revision) = (contents(&mut client), delete(&mut client, b"/k/", b"/k0"));
        save(&cluster, "late.db");
        let undo = |flags: &str| {
            alone(
                directory,
                &format!("backup undo late.db -y --endpoints {} {flags}", cluster.url(0)),
            )
        };
        let (what, flag) = (
            format!("40 keys were deleted at revision {revision}"),
            format!("--from revision:{}", revision - 1),
        );

        for filter in ["", "--prefix /k/"] {
            let said = said(&undo(filter));
            assert!(said.contains(&what), "{said}");
            assert!(said.contains(&flag), "{said}");
        }

        assert_fails(
            &alone(directory, "backup get late.db /k/007"),
            &format!("add --revision {}", revision - 1),
        );
        assert_fails(&alone(directory, "backup get late.db /k/never"), "check the spelling");
        assert!(undo(&flag).status.success());
        assert_eq!(contents(&mut client), expected);
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn deletion_before_the_snapshot_is_named_next_to_another_control_plane() {
    let cluster = Cluster::start("3.6", 1);
    let (mut client, directory) = (empty(&cluster), cluster.directory());
    for prefix in ["a", "b"] {
        let metadata = json!({"name": "db", "namespace": "shop", "uid": prefix});
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata});
        put(
            &mut client,
            format!("/{prefix}/secrets/shop/db").as_bytes(),
            secret.to_string().as_bytes(),
        );
    }

    let revision = delete(&mut client, b"/a/secrets/shop/db", b"");
    save(&cluster, "late.db");
    let line = format!("backup undo late.db -y --kind secret --endpoints {}", cluster.url(0));
    let said = said(&alone(directory, &line));
    assert!(said.contains(&format!("--from revision:{}", revision - 1)), "{said}");
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn salvage_without_the_last_writes_of_the_wal_fails() {
    let mut cluster = Cluster::start_with("3.6", 1, &["--backend-batch-interval=1h"]);
    let directory = &cluster.directory().to_owned();
    fill(&mut empty(&cluster), 3);
    cluster.kill(0);

    assert_fails(&alone(directory, "backup salvage ./data-0 new.db"), "lacks what only the WAL");
    assert!(get(directory, "new.db").len() < 3);
    assert_fails(
        &alone(directory, "backup salvage ./data-0 other.db"),
        "give their directory with --etcd-dir",
    );

    let line = format!("backup salvage ./data-0 whole.db --etcd-dir {}", cluster.tools.display());
    assert!(alone(directory, &line).status.success());
    assert_eq!(get(directory, "whole.db").len(), 3);
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn undo_into_a_full_database_says_how_to_make_room() {
    let cluster = Cluster::start_with("3.6", 1, &["--quota-backend-bytes=500000"]);
    let (mut client, directory) = (empty(&cluster), cluster.directory());
    let expected = fill(&mut client, 5);
    save(&cluster, "file.db");
    delete(&mut client, b"/k/003", b"");

    let filler = json!({"key": "eA==", "value": "eHh4".repeat(20_000)});
    assert!((0..10_000).any(|_| client.ask("/v3/kv/put", &filler).is_err()));
    delete(&mut client, b"x", b"");
    let undo =
        || alone(directory, &format!("backup undo file.db -y --endpoints {}", cluster.url(0)));
    let advice = said(&undo());

    let commands = advice.split_once("run etcdctl ").unwrap().1.split_once(". If").unwrap().0;
    for line in commands
        .replace(" and", ",")
        .replace("full.db", &format!("{}/full.db", directory.display()))
        .split(", etcdctl ")
    {
        etcdctl(&cluster, &line.split(' ').collect::<Vec<_>>());
    }

    assert_fails(&undo(), "Nothing was written");
    let source = advice.split_once("again with ").unwrap().1.split_once(" as its").unwrap().0;
    let line = format!("backup undo {source} -y --prefix /k/ --endpoints {}", cluster.url(0));
    assert!(alone(directory, &line).status.success());
    assert_eq!(contents(&mut client), expected);
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn zeroed_middle_of_a_value_is_noticed_and_not_written() {
    let cluster = Cluster::start("3.6", 1);
    let (mut client, directory) = (empty(&cluster), cluster.directory());
    put(&mut client, b"/stays", b"1");
    put(&mut client, b"/large", &[b'x'; 4 * PAGE]);

    let mut file = fs::read(save(&cluster, "file.db")).unwrap();
    file.truncate(file.len() - 32);
    file.chunks_mut(PAGE)
        .filter(|page| page.iter().all(|byte| *byte == b'x'))
        .for_each(|page| page.fill(0));
    fs::write(directory.join("db"), file).unwrap();
    delete(&mut client, b"/large", b"");

    for line in ["backup get ./db", "backup diff ./db file.db", "backup diff file.db ./db"] {
        let said = said(&alone(directory, line));
        assert!(
            said.contains("the value of /large in ./db has a block of zeros"),
            "{line}: {said}"
        );
    }

    let undo = || alone(directory, &format!("backup undo ./db -y --endpoints {}", cluster.url(0)));
    assert_fails(&undo(), "has a block of zeros");

    // Now the cluster no longer shows the right value.
    etcdctl(&cluster, &["compact", &put(&mut client, b"/later", b"").to_string()]);
    assert_fails(&undo(), "Nothing was written");
    assert_eq!(get(directory, "./db --salvage").into_keys().collect::<Vec<_>>(), [b"/stays"]);
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn intact_values_with_zeros_can_be_kept() {
    let cluster = Cluster::start("3.6", 1);
    let (mut client, directory) = (empty(&cluster), cluster.directory());
    fill(&mut client, 20);
    // Wherever it lies in its page, one of its blocks of zeros begins with a sector.
    put(&mut client, b"/archive", &[&[b'x'; 4][..], &[0; 1024]].concat().repeat(130));
    let expected = contents(&mut client);
    let file = fs::read(save(&cluster, "file.db")).unwrap();
    assert!(alone(directory, "backup salvage file.db proven.db").status.success());
    assert!(get(directory, "proven.db") == expected);

    fs::write(directory.join("db"), &file[..file.len() - 32]).unwrap();
    assert_fails(&alone(directory, "backup get ./db"), "--salvage --keep-suspect");
    assert!(get(directory, "./db --salvage --keep-suspect") == expected);
    assert_fails(&alone(directory, "backup salvage ./db without.db"), "add --keep-suspect");
    assert_eq!(get(directory, "without.db").len(), 20);
    assert_fails(
        &alone(directory, "backup salvage ./db kept.db --keep-suspect"),
        "the value of /archive at revision",
    );
    assert!(get(directory, "kept.db") == expected);
}
