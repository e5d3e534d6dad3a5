//! What `undo` learns from the history after its moment: the last values, and whether the cluster
//! is the right one.

use std::fs;
use std::io::Write as _;
use std::net::TcpStream;

use serde_json::{Value, json};

use super::bad_luck::store_in;
use super::client::{Client, PASSWORD};
use super::cluster::Cluster;
use super::dice::Dice;
use super::druid::etcdctl;
use super::exact::start_backup;
use super::files::save;
use super::program::{Backup, count_fulls, until};
use super::seed::seed;
use super::undo::{
    Pairs, act, assert_fails, bytes, contents, delete, empty, items, put, run, upload,
};

const MISSED: &str = "may have missed keys";

fn undo(cluster: &Cluster, line: &str) -> std::process::Output {
    let line = format!("undo {line} --endpoints {} --yes", cluster.url(0));
    run(cluster, &line.split_whitespace().collect::<Vec<_>>())
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn last_values_are_what_the_client_wrote_last() {
    let mut dice = Dice(seed());
    for minor in ["3.5", "3.7"] {
        let cluster = Cluster::start(minor, 1);
        let ((store, text), mut client) = (store_in(&cluster), empty(&cluster));
        let (backup, mut pairs) = (start_backup(&cluster, &text, &[]), Pairs::new());
        let from = (0..50).map(|_| act(&mut client, &mut dice, &mut pairs)).max().unwrap();
        let earlier = pairs.clone();
        (0..100).for_each(|_| _ = act(&mut client, &mut dice, &mut pairs));
        delete(&mut client, b"/a/", b"/a0");
        etcdctl(&cluster, &["compact", &put(&mut client, b"stays", b"").to_string()]);
        upload(&mut client, &store);
        // The rest is only in the cluster.
        backup.stop();
        put(&mut client, b"/b/last", b"not uploaded");
        pairs.insert(b"/b/last".into(), b"not uploaded".into());
        delete(&mut client, b"/", b"0");

        let line = format!("{text} --from revision:{from} --output=json");
        let plan: Value = serde_json::from_slice(
            &undo(&cluster, &format!("{line} --earlier-values --dry-run")).stdout,
        )
        .unwrap();
        assert_eq!(plan["historyComplete"], true);
        for (key, last) in &pairs {
            let find = |list: &str| {
                plan[list].as_array().unwrap().iter().find(|item| bytes(&item["keyBase64"]) == *key)
            };
            let is_named = find("omitted").is_some() || find("keys").unwrap()["notes"] != json!([]);
            assert_eq!(is_named, earlier.get(key) != Some(last), "{key:?}");
        }
        assert!(undo(&cluster, &line).status.success());
        let now = contents(&mut client);
        assert!(pairs.iter().all(|(key, value)| now.get(key) == Some(value)), "{minor}");
        assert!(items(&undo(&cluster, &line)).iter().all(|item| item["written"] == false));
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn default_restores_the_last_values_or_stops() {
    let cluster = Cluster::start("3.6", 1);
    let mut client = Client::new(cluster.client(0));
    put(&mut client, b"/orders/1", b"open");
    save(&cluster, "s.db");
    put(&mut client, b"/orders/1", b"paid");
    put(&mut client, b"/orders/2", b"paid");
    let expected = contents(&mut client);
    delete(&mut client, b"/orders/", b"/orders0");
    assert!(undo(&cluster, "s.db --prefix /orders/").status.success());
    assert_eq!(contents(&mut client), expected);

    // The only trace of a key that is younger than the snapshot is compacted.
    delete(&mut client, b"/orders/2", b"");
    etcdctl(&cluster, &["compact", &put(&mut client, b"other", b"").to_string()]);
    assert_fails(&undo(&cluster, "s.db --prefix /orders/"), MISSED);

    // A compaction before the mistake hides no value.
    delete(&mut client, b"/orders/1", b"");
    assert_fails(&undo(&cluster, "s.db --prefix /orders/"), MISSED);
    assert_eq!(contents(&mut client)[&b"/orders/1"[..]], b"paid");

    delete(&mut client, b"/orders/1", b"");
    assert!(undo(&cluster, "s.db --prefix /orders/ --earlier-values").status.success());
    assert_eq!(contents(&mut client)[&b"/orders/1"[..]], b"open");
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn undo_that_may_have_missed_a_key_exits_with_1() {
    let cluster = Cluster::start("3.6", 1);
    let mut client = Client::new(cluster.client(0));
    put(&mut client, b"/old", b"1");
    save(&cluster, "s.db");
    put(&mut client, b"/missed", b"1");
    delete(&mut client, b"/missed", b"");
    etcdctl(&cluster, &["compact", &put(&mut client, b"other", b"").to_string()]);

    for flags in ["--dry-run", "--dry-run -o json", "", "-o json", "--earlier-if-unknown"] {
        delete(&mut client, b"/old", b"");
        let output = undo(&cluster, &format!("s.db --prefix / {flags}"));
        assert_eq!(output.status.code(), Some(1), "{flags}: {output:?}");
        assert_fails(&output, MISSED);
        assert_eq!(contents(&mut client).contains_key(&b"/old"[..]), !flags.contains("dry"));
    }

    // These values are all in the file.
    assert!(undo(&cluster, "s.db --earlier-values").status.success());
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn omitted_key_makes_undo_exit_with_1() {
    const KEY: &[u8] = b"/registry/deployments/shop/web";

    let cluster = Cluster::start("3.6", 1);
    let mut client = Client::new(cluster.client(0));
    save(&cluster, "s.db");
    put(&mut client, KEY, b"k8s:enc:aesgcm:v1:a:first");
    put(&mut client, KEY, b"k8s:enc:aesgcm:v1:a:second");
    delete(&mut client, KEY, b"");

    assert_fails(&undo(&cluster, "s.db --earlier-if-unknown"), "create such keys again");
    assert!(undo(&cluster, "s.db --earlier-values").status.success());
}

/// Writes more revisions than a watch goes back. Returns the last one.
fn write_many(client: &Client) -> i64 {
    std::thread::scope(|threads| {
        for mut client in vec![client.clone(); 10] {
            threads.spawn(move || (0..1001).for_each(|_| _ = put(&mut client, b"other", b"")));
        }
    });
    put(&mut client.clone(), b"other", b"")
}

/// Counts the snapshots that a member has sent, in its metrics.
fn count_snapshots(cluster: &Cluster) -> usize {
    let mut stream = TcpStream::connect(cluster.client(0)).unwrap();
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    let metrics = std::io::read_to_string(stream).unwrap();
    let line = metrics
        .lines()
        .find(|line| line.starts_with(r#"grpc_server_started_total{grpc_method="Snapshot""#));
    line.unwrap().rsplit(' ').next().unwrap().parse().unwrap()
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn undo_takes_a_snapshot_only_for_old_revisions() {
    for minor in ["3.5", "3.7"] {
        let cluster = Cluster::start_with(minor, 1, &["--unsafe-no-fsync"]);
        let mut client = Client::new(cluster.client(0));
        put(&mut client, b"/orders/1", b"open");
        save(&cluster, "s.db");
        put(&mut client, b"/orders/1", b"paid");
        put(&mut client, b"/orders/2", b"paid");
        delete(&mut client, b"/orders/", b"/orders0");
        assert!(undo(&cluster, "s.db --dry-run").status.success());

        let many = write_many(&client);
        assert!(undo(&cluster, "s.db --earlier-values --dry-run").status.success());
        assert_eq!(count_snapshots(&cluster), 1, "only that of the file");

        let output = undo(&cluster, "s.db --prefix /orders/");
        assert!(output.status.success(), "{output:?}");
        let now = contents(&mut client);
        assert_eq!([b"/orders/1", b"/orders/2"].map(|key| &now[&key[..]]), [b"paid"; 2]);
        assert_eq!(count_snapshots(&cluster), 2);

        // A watch reads the few revisions that a compaction leaves.
        etcdctl(&cluster, &["compact", &many.to_string()]);
        delete(&mut client, b"/orders/2", b"");
        assert_fails(&undo(&cluster, "s.db --prefix /orders/"), MISSED);
        assert_eq!(contents(&mut client), now);
        assert_eq!(count_snapshots(&cluster), 2);
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn undo_as_root_finds_what_a_damaged_file_has_lost() {
    let cluster = Cluster::start_with("3.6", 1, &["--unsafe-no-fsync"]);
    let mut client = Client::new(cluster.client(0));
    put(&mut client, b"/lost", b"outdated");
    put(&mut client, b"/gone", b"on purpose");
    delete(&mut client, b"/gone", b"");
    let write_padding =
        |client: &mut Client| (0..40).for_each(|it| _ = put(client, &[b'f', it], &[1; 300]));
    write_padding(&mut client);
    put(&mut client, b"/lost", b"in the damaged leaf");
    write_padding(&mut client);

    let path = save(&cluster, "s.db");
    let mut file = fs::read(&path).unwrap();
    let is_hit = |page: &&mut [u8]| memchr::memmem::find(page, b"in the damaged leaf").is_some();
    file.chunks_mut(4096).filter(is_hit).for_each(|page| page.fill(0));
    fs::write(path, file).unwrap();
    delete(&mut client, b"/lost", b"");
    write_many(&client);

    for line in [
        &format!("user add root:{PASSWORD}"),
        "user add all:a",
        "role add all",
        "role grant-permission all readwrite  --from-key",
        "user grant-role all all",
        "auth enable",
    ] {
        etcdctl(&cluster, &line.split(' ').collect::<Vec<_>>());
    }
    let line = "s.db --salvage --prefix / --user";
    assert_fails(&undo(&cluster, &format!("{line} all:a --earlier-if-unknown")), "connect as root");
    assert_fails(&undo(&cluster, &format!("{line} root:{PASSWORD}")), "s.db is damaged");

    let now = contents(&mut client);
    assert_eq!(now[&b"/lost"[..]], b"in the damaged leaf");
    assert!(!now.contains_key(&b"/gone"[..]));
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn undo_and_diff_read_nothing_under_the_alarm_corrupt() {
    for minor in ["3.5", "3.6", "3.7"] {
        let cluster = Cluster::start(minor, 1);
        let mut client = Client::new(cluster.client(0));
        put(&mut client, b"key", b"1");
        save(&cluster, "s.db");
        delete(&mut client, b"key", b"");
        let member = client.status()["header"]["member_id"].take();
        let mut alarm = |action: &str| {
            let request = json!({"action": action, "memberID": member, "alarm": "CORRUPT"});
            client.ask("/v3/maintenance/alarm", &request).unwrap();
        };

        alarm("ACTIVATE");
        let diff = run(&cluster, &["diff", "s.db", "--values", "--endpoints", &cluster.url(0)]);
        for output in [undo(&cluster, "s.db --dry-run"), diff] {
            assert_fails(&output, "the alarm CORRUPT");
            assert!(output.stdout.is_empty(), "{output:?}");
        }

        alarm("DEACTIVATE");
        assert!(undo(&cluster, "s.db").status.success());
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn deletion_before_a_gap_proves_no_last_value() {
    let cluster = Cluster::start("3.6", 1);
    let mut client = Client::new(cluster.client(0));
    let from = put(&mut client, b"key", b"first");
    delete(&mut client, b"key", b"");
    save(&cluster, "s.db");
    put(&mut client, b"key", b"second");
    delete(&mut client, b"key", b"");
    etcdctl(&cluster, &["compact", &put(&mut client, b"other", b"").to_string()]);

    assert_fails(&undo(&cluster, &format!("s.db --from revision:{from}")), "such as key");
    assert!(!contents(&mut client).contains_key(&b"key"[..]));
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn compacted_history_is_named_and_the_rest_is_used() {
    let cluster = Cluster::start("3.6", 1);
    let mut client = empty(&cluster);
    for key in ["early", "late", "stays"] {
        put(&mut client, key.as_bytes(), b"100");
    }

    save(&cluster, "file.db");
    put(&mut client, b"early", b"250");
    put(&mut client, b"late", b"250");
    etcdctl(&cluster, &["compact", "--physical", &delete(&mut client, b"early", b"").to_string()]);
    delete(&mut client, b"late", b"");

    for line in [
        "user add root:r",
        "user add l:l",
        "role add l",
        "role grant-permission l readwrite l --prefix",
        "user grant-role l l",
        "auth enable",
    ] {
        etcdctl(&cluster, &line.split(' ').collect::<Vec<_>>());
    }

    assert_fails(
        &undo(&cluster, "file.db --user l:l --prefix l --unchecked"),
        "a user who may read all keys",
    );
    let limited = "file.db --user l:l --prefix l --unchecked --earlier-values --dry-run";
    assert!(undo(&cluster, limited).status.success());

    etcdctl(&cluster, &["auth", "disable", "--user=root:r"]);
    assert_fails(&undo(&cluster, "file.db"), "for 1 key, such as early. Nothing was written");
    assert_eq!(contents(&mut client).len(), 1);
    let said = String::from_utf8(undo(&cluster, "file.db --earlier-if-unknown").stdout).unwrap();
    assert!(said.contains("may have been written since: 1 key."), "{said}");
    assert!(contents(&mut client).into_values().eq([b"100", b"250", b"100"]));
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn cluster_with_the_same_id_and_another_history_is_refused() {
    let mut cluster = Cluster::start("3.6", 1);
    let ((store, text), mut client) = (store_in(&cluster), empty(&cluster));
    let blank = save(&cluster, "blank.db");
    let backup = start_backup(&cluster, &text, &[]);
    let from =
        (0..20).map(|number| put(&mut client, &[b'p', number], b"production")).max().unwrap();
    upload(&mut client, &store);
    backup.stop();
    save(&cluster, "file.db");
    cluster.rewind(&blank);
    cluster.until_writable();

    let assert_refused = |words: &str| {
        for source in [format!("{text} --from revision:{from}"), "file.db --prefix p".to_owned()] {
            assert_fails(&undo(&cluster, &source), words);
        }
    };

    assert_refused("and the cluster only");
    (0..30).for_each(|number| _ = put(&mut client, &[b's', number], b"staging"));
    assert_refused("only to the cluster that was backed up");
    assert_fails(&undo(&cluster, "file.db --unchecked"), "differ in begin");

    etcdctl(&cluster, &["compact", &delete(&mut client, b"\0", b"\0").to_string()]);
    assert_refused("nothing shows that this is the cluster");
    assert!(contents(&mut client).is_empty());
    assert!(undo(&cluster, "file.db --unchecked --earlier-values").status.success());
    assert_eq!(contents(&mut client).len(), 20);
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn emptied_cluster_is_recognized_by_its_history() {
    let cluster = Cluster::start("3.6", 1);
    let mut client = empty(&cluster);
    let blank = delete(&mut client, b"\0", b"\0");
    put(&mut client, b"/orders/17", b"paid");
    save(&cluster, "before.db");
    delete(&mut client, b"\0", b"\0");
    save(&cluster, "after.db");

    let mistyped = undo(&cluster, "before.db --prefix /oders/");
    assert!(!String::from_utf8_lossy(&mistyped.stderr).contains("--unchecked"), "{mistyped:?}");
    assert!(contents(&mut client).is_empty());
    let undone = undo(&cluster, &format!("after.db --from revision:{blank}"));
    assert!(contents(&mut client).into_values().eq([b"paid"]), "{undone:?}");
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn wrong_lease_is_undone_and_a_large_value_stops_no_other() {
    let cluster = Cluster::start_with("3.6", 1, &["--max-request-bytes=20000"]);
    let mut client = empty(&cluster);
    let large = [b'a'; 200];
    for (key, value) in [(&large[..], &vec![0; 19_750][..]), (b"b", b"same"), (b"c", b"small")] {
        put(&mut client, key, value);
    }

    save(&cluster, "file.db");
    let lease = client.ask("/v3/lease/grant", &json!({"TTL": 600})).unwrap()["ID"].take();
    client
        .ask("/v3/kv/put", &json!({"key": "Yg==", "ignore_value": true, "lease": lease}))
        .unwrap();
    delete(&mut client, &large, b"");
    delete(&mut client, b"c", b"");

    let output = undo(&cluster, "file.db --changed --to now --output=json");
    assert_fails(&output, "1 key can't be undone");
    assert!(items(&output)[0]["reason"].as_str().unwrap().contains("--max-request-bytes"));

    client.ask("/v3/lease/revoke", &json!({"ID": lease})).unwrap();
    assert!(contents(&mut client).into_keys().eq([b"b", b"c"]));
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn index_after_a_restore_is_that_of_the_running_cluster() {
    let mut cluster = Cluster::start("3.6", 1);
    let ((store, text), mut client) = (store_in(&cluster), empty(&cluster));
    let backup = start_backup(&cluster, &text, &[]);
    (0..50).for_each(|_| _ = put(&mut client, b"key", b"former"));
    backup.stop();

    assert!(
        run(
            &cluster,
            &[
                "restore",
                &text,
                "new",
                "--name=m0",
                "--initial-advertise-peer-urls",
                &cluster.peer_url(0)
            ]
        )
        .status
        .success()
    );

    cluster.recover_in_place(&cluster.directory().join("new"));
    cluster.until_writable();
    let backup = Backup::start(&cluster, 0, &text, &[]);
    until("the new cluster is backed up", || {
        count_fulls(&store) == 2 && backup.log().contains("uploads the log")
    });
    (0..20).for_each(|_| _ = put(&mut client, b"key", b"present"));
    delete(&mut client, b"key", b"");
    backup.stop();

    assert_fails(&run(&cluster, &["get", &text, "--before=20"]), "Choose one");
    assert!(undo(&cluster, &format!("{text} --from before:20")).status.success());
    assert_eq!(contents(&mut client)[&b"key"[..]], b"present");
}
