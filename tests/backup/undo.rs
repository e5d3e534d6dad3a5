//! `get`, `diff` and `undo`, against what clients have recorded.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Output;
use std::sync::atomic::{AtomicBool, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::bad_luck::store_in;
use super::client::{Client, PASSWORD, number};
use super::cluster::Cluster;
use super::dice::Dice;
use super::druid::etcdctl;
use super::exact::start_backup;
use super::program::{command, count_fulls, last_entry, succeed, until};
use super::seed::seed;

pub type Pairs = BTreeMap<Vec<u8>, Vec<u8>>;

fn key(number: usize) -> Vec<u8> {
    [[&b"/a/"[..], b"/b/", b"/\xff\x1b[2J\n"][number % 3], number.to_string().as_bytes()].concat()
}

pub fn put(client: &mut Client, key: &[u8], value: &[u8]) -> i64 {
    let answer = client
        .ask("/v3/kv/put", &json!({"key": STANDARD.encode(key), "value": STANDARD.encode(value)}));
    number(&answer.unwrap()["header"]["revision"])
}

pub fn delete(client: &mut Client, key: &[u8], end: &[u8]) -> i64 {
    let range = json!({"key": STANDARD.encode(key), "range_end": STANDARD.encode(end)});
    number(&client.ask("/v3/kv/deleterange", &range).unwrap()["header"]["revision"])
}

pub fn bytes(text: &Value) -> Vec<u8> {
    STANDARD.decode(text.as_str().unwrap()).unwrap()
}

/// Returns a client of a cluster without any key.
pub fn empty(cluster: &Cluster) -> Client {
    let mut client = Client::new(cluster.client(0));
    delete(&mut client, b"\0", b"\0");
    client
}

pub fn contents(client: &mut Client) -> Pairs {
    client
        .read()
        .keys
        .into_iter()
        .map(|(key, (value, ..))| (bytes(&key.into()), bytes(&value.into())))
        .collect()
}

pub fn upload(client: &mut Client, store: &Path) {
    let index: u64 = number(&client.status()["raftAppliedIndex"]);
    until("the writes are in the store", || last_entry(store) >= index);
}

fn program(cluster: &Cluster, arguments: &[&str]) -> std::process::Command {
    let mut command = command(&[&cluster.etcd, &cluster.tools]);
    command.current_dir(cluster.directory()).args(arguments);
    command
}

pub fn run(cluster: &Cluster, arguments: &[&str]) -> Output {
    program(cluster, arguments).output().unwrap()
}

#[track_caller]
pub fn items(output: &Output) -> Vec<Value> {
    let parsed: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    parsed["keys"].as_array().unwrap().clone()
}

#[track_caller]
pub fn assert_fails(output: &Output, words: &str) {
    assert!(!output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains(words), "{output:?}");
}

/// Does one random thing, and records its effect. Returns the revision.
pub fn act(client: &mut Client, dice: &mut Dice, pairs: &mut Pairs) -> i64 {
    let (key, value) = (
        key(dice.below(60)),
        vec![u8::try_from(dice.below(3)).unwrap(); [0, 7, 9000][dice.below(3)]],
    );
    match dice.below(20) {
        0 => {
            pairs.retain(|key, _| !key.starts_with(b"/b/"));
            delete(client, b"/b/", b"/b0")
        }
        1 => {
            let lease = client.ask("/v3/lease/grant", &json!({"TTL": 600})).unwrap()["ID"].take();
            client
                .ask("/v3/kv/put", &json!({"key": STANDARD.encode(&key), "lease": lease}))
                .unwrap();
            pairs.remove(&key);
            number(
                &client.ask("/v3/lease/revoke", &json!({"ID": lease})).unwrap()["header"]["revision"],
            )
        }
        2 => {
            let never = json!({"key": "eA==", "target": "VERSION", "version": 99});
            let txn = json!({
                "compare": [never],
                "success": [{"request_delete_range": {"key": STANDARD.encode(&key)}}]
            });
            let revision: i64 =
                number(&client.ask("/v3/kv/txn", &txn).unwrap()["header"]["revision"]);
            // It fails if the last one had the same revision.
            let _ = client.ask("/v3/kv/compaction", &json!({"revision": revision}));
            revision
        }
        3..7 => {
            pairs.remove(&key);
            delete(client, &key, b"")
        }
        _ => {
            let revision = put(client, &key, &value);
            pairs.insert(key, value);
            revision
        }
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn diff_equals_the_difference_of_the_clients_records() {
    let mut dice = Dice(seed());
    for minor in ["3.5", "3.6", "3.7"] {
        let cluster = Cluster::start(minor, 1);
        let ((store, text), mut client) = (store_in(&cluster), empty(&cluster));
        let (_backup, mut pairs, mut records) =
            (start_backup(&cluster, &text, &[]), Pairs::new(), Vec::new());

        for step in 0..300 {
            records.push((act(&mut client, &mut dice, &mut pairs), pairs.clone()));
            if step == 200 {
                succeed(&cluster, &["now", &text]);
            }
        }

        upload(&mut client, &store);
        assert_eq!(count_fulls(&store), 2);
        for (from, to) in [(0..100, 100..200), (0..200, 210..300), (210..250, 250..300)] {
            let [(from, before), (to, after)] =
                [from, to].map(|steps| &records[steps.start + dice.below(steps.len())]);
            let prefix = ["/", "/a/", "/b/"][dice.below(3)];
            let all =
                before.keys().chain(after.keys()).filter(|key| key.starts_with(prefix.as_bytes()));
            let expected =
                all.map(|key| (key.clone(), [before, after].map(|pairs| pairs.get(key).cloned())));
            let expected: BTreeMap<_, _> = expected.filter(|(_, [old, new])| old != new).collect();
            let (from, to) = (format!("revision:{from}"), format!("revision:{to}"));
            let output = run(
                &cluster,
                &["diff", &text, "--from", &from, "--to", &to, "--values", "--output=json"],
            );
            let found = items(&output).into_iter().map(|it| {
                (
                    bytes(&it["keyBase64"]),
                    ["before", "after"].map(|side| it[side].get("valueBase64").map(bytes)),
                )
            });

            let found: BTreeMap<_, _> =
                found.filter(|(key, _)| key.starts_with(prefix.as_bytes())).collect();
            assert!(
                found == expected,
                "{minor}, {from} to {to}: {:?}",
                (found.keys(), expected.keys())
            );
            if from != to {
                assert_fails(
                    &run(&cluster, &["diff", &text, "--from", &to, "--to", &from]),
                    "--from is later than --to",
                );
            }
        }

        let newest = items(&run(&cluster, &["get", &text, "--values", "--output=json"]));
        assert!(
            newest
                .iter()
                .map(|it| (bytes(&it["keyBase64"]), bytes(&it["valueBase64"])))
                .eq(pairs.clone())
        );

        let table = String::from_utf8(run(&cluster, &["get", &text]).stdout).unwrap();
        assert_eq!(table.lines().count(), pairs.len() + 3, "{table}");
        assert!(!table.contains('\x1b'), "{table}");
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn undo_beside_a_writer_never_overwrites_it() {
    const KEYS: usize = 400;
    let (cluster, mut dice) = (Cluster::start("3.6", 1), Dice(seed()));
    let ((store, text), mut client) = (store_in(&cluster), empty(&cluster));
    let _backup = start_backup(&cluster, &text, &[]);
    let from = format!(
        "revision:{}",
        (0..KEYS).map(|number| put(&mut client, &key(number), b"old")).max().unwrap()
    );
    (0..KEYS).step_by(2).for_each(|number| _ = put(&mut client, &key(number), b"wrong"));
    let to = format!("revision:{}", delete(&mut client, b"/a/", b"/b0"));
    upload(&mut client, &store);
    let url = cluster.url(0);
    let undo = [
        "undo",
        &text,
        "--from",
        &from,
        "--to",
        &to,
        "--changed",
        "--endpoints",
        &url,
        "--yes",
        "--output=json",
    ];

    let (mut expected, is_over): (Pairs, _) =
        ((0..KEYS).map(|number| (key(number), b"old".to_vec())).collect(), AtomicBool::new(false));
    let mut racing = 0;
    std::thread::scope(|threads| {
        let mut watcher = client.clone();
        let first = json!({"key": STANDARD.encode(key(0))});
        let (is_over, cluster, undo) = (&is_over, &cluster, &undo);
        threads.spawn(move || {
            let mut interrupted =
                program(cluster, undo).stdout(std::process::Stdio::null()).spawn().unwrap();
            until("it writes", || watcher.insist("/v3/kv/range", &first)["count"] == "1");
            kill_process(Pid::from_child(&interrupted), Signal::INT).unwrap();
            interrupted.wait().unwrap();

            let output = run(cluster, undo);
            is_over.store(true, Ordering::SeqCst);
            assert_fails(&output, "can't be undone");
        });

        // It writes the keys that are next in the plan, which no plan can foresee.
        let deadline = std::time::Instant::now() + super::program::SOON;
        while !is_over.load(Ordering::SeqCst) && std::time::Instant::now() < deadline {
            let now = contents(&mut client);
            let pending: Vec<_> = expected
                .iter()
                .filter(|(key, value)| now.get(*key) != Some(value))
                .map(|(key, _)| key.clone())
                .collect();

            if now.contains_key(&key(0))
                && racing < KEYS / 4
                && let Some(key) = dice.pick(&pending)
            {
                put(&mut client, key, b"newer");
                expected.insert(key.clone(), b"newer".to_vec());
                racing += 1;
            }
        }
    });
    assert!(racing > 0);
    assert_eq!(contents(&mut client), expected);
    let again = items(&run(&cluster, &undo));
    assert!(again.iter().all(|it| it["written"] == false), "{again:?}");
    for item in again {
        assert_eq!(
            item["action"] == "conflict",
            expected[&bytes(&item["keyBase64"])] == b"newer",
            "{item}"
        );
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn undo_asks_saves_and_refuses_another_cluster() {
    let (cluster, other) = (Cluster::start("3.5", 1), Cluster::start("3.5", 1));
    let ((store, text), mut client) = (store_in(&cluster), empty(&cluster));
    let _backup = start_backup(&cluster, &text, &[]);
    let from = format!(
        "revision:{}",
        [b"changed", b"deleted"].map(|key| put(&mut client, key, b"\0old"))[1]
    );
    put(&mut client, b"changed", b"wrong");
    put(&mut client, b"created", b"wrong");
    let to = format!("revision:{}", delete(&mut client, b"deleted", b""));
    put(&mut client, b"later", b"right");
    upload(&mut client, &store);
    assert_eq!(
        run(&cluster, &["get", &text, "deleted", "--revision", &from[9..], "--raw"]).stdout,
        b"\0old"
    );
    assert_fails(&run(&cluster, &["get", &text, "deleted"]), "no such key");
    let user = format!("root:{PASSWORD}");
    etcdctl(&cluster, &["user", "add", &user]);
    etcdctl(&cluster, &["auth", "enable"]);

    let undo = |url: &str, flags: &[&str]| {
        run(&cluster, &[&["undo", &text, "--from", &from, "--endpoints", url], flags].concat())
    };
    let (before, url) = (contents(&mut client), cluster.url(0));
    assert_fails(&undo(&other.url(0), &["--yes"]), "only to the cluster that was backed up");
    assert_fails(&undo(&url, &["--yes"]), "user name is empty (give a --user");
    assert_fails(&undo(&url, &["--user", &user]), "add --yes");
    assert_fails(
        &undo(&url, &["--user", &user, "--yes", "--prefix", "dleted"]),
        "check the spelling",
    );
    assert_fails(
        &undo(&url, &["--user", &user, "--yes", "-n", "shop"]),
        "write --in-namespace shop",
    );
    assert_fails(
        &undo(&url, &["--user", &user, "--yes", "--kind", "secrt"]),
        "of the kind \"secrt\"",
    );
    let plan = String::from_utf8(undo(&url, &["--user", &user, "--dry-run"]).stdout).unwrap();
    assert!(plan.contains("restore  deleted\n"), "{plan}");
    assert!(plan.contains("left as they are: 3 keys"), "{plan}");
    assert_eq!(contents(&mut client), before);

    let unread = ["undo", &text, "--from", &from, "--endpoints", &url, "--user", &user, "--yes"];
    let (_, closed) = std::io::pipe().unwrap();
    assert!(program(&cluster, &unread).stdout(closed).status().unwrap().success());
    let values = |client: &mut Client| {
        contents(client)
            .into_values()
            .map(|value| String::from_utf8(value).unwrap())
            .collect::<Vec<_>>()
    };
    assert_eq!(values(&mut client), ["wrong", "wrong", "\0old", "right"]);
    assert!(
        undo(
            &url,
            &["--user", &user, "--yes", "--to", &to, "--changed", "--created", "--save", "saved"]
        )
        .status
        .success()
    );
    assert_eq!(values(&mut client), ["\0old", "\0old", "right"]);
    let saved = fs::read_to_string(cluster.directory().join("saved")).unwrap();
    let saved = saved
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap())
        .map(|it| (bytes(&it["keyBase64"]), bytes(&it["valueBase64"])));
    assert!(saved.eq(before.into_iter().take(2)));
}
