//! Damages databases that real etcd wrote, and compares what is read from them with what the client
//! has recorded.
//!
//! The random test zeroes and swaps pages of databases of etcd 3.5 to 3.7, and truncates the files.
//! No value may be invented, and each missing or outdated key must be announced.
//! `tests/run --long backup -- damage_invents` tries 300 cases for each minor instead of ten.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::process::{Command, Output};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use memchr::memmem::find;
use serde_json::{Value, json};

use super::client::{Client, PASSWORD, number};
use super::cluster::Cluster;
use super::dice::Dice;
use super::druid::etcdctl;
use super::files::{alone, get, gzip, save, zip};
use super::seed::seed;
use super::undo::{Pairs, assert_fails, bytes, contents, delete, empty, items, put};

pub const PAGE: usize = 4096;

/// What a client has written.
#[derive(Default)]
struct Record {
    /// Each value, by its key and its revision.
    written: BTreeMap<(Vec<u8>, i64), Vec<u8>>,
    /// The revision of each present key.
    present: BTreeMap<Vec<u8>, i64>,
}

impl Record {
    /// Writes, deletes and compacts, in many commits. Each value begins with a mark that no other
    /// has.
    fn fill(cluster: &Cluster, dice: &mut Dice) -> Self {
        let (mut client, mut record) = (empty(cluster), Self::default());
        for round in 0..130 {
            let first = dice.below(900);
            let key = |number: usize| format!("/keys/{number:03}").into_bytes();
            if dice.one_in(7) {
                let (from, to) = (key(first), key(first + 1 + dice.below(40)));
                delete(&mut client, &from, &to);
                record.present.retain(|key, _| !(&from..&to).contains(&key));
                continue;
            }

            let value = |number: usize, dice: &mut Dice| {
                let length =
                    [20, 300, 300, 1500, 1500, 5000, 13_000][dice.below(7)] + dice.below(100);
                let mark = format!("<{round}/{number}>").into_bytes();
                let letters =
                    std::iter::repeat_with(|| b'a' + u8::try_from(dice.below(26)).unwrap());
                mark.into_iter().chain(letters.take(length)).collect::<Vec<u8>>()
            };

            let pairs: Vec<_> =
                (first..=first + dice.below(8)).map(|it| (key(it), value(it, dice))).collect();
            let puts = pairs.iter().map(|(key, value)| {
                json!({
                    "request_put": {"key": STANDARD.encode(key), "value": STANDARD.encode(value)}
                })
            });
            let answer =
                client.ask("/v3/kv/txn", &json!({"success": puts.collect::<Value>()})).unwrap();
            let revision = number(&answer["header"]["revision"]);

            for (key, value) in pairs {
                record.present.insert(key.clone(), revision);
                record.written.insert((key, revision), value);
            }

            if round < 100 && dice.one_in(25) {
                client
                    .ask("/v3/kv/compaction", &json!({"revision": revision, "physical": true}))
                    .unwrap();
            }
        }

        assert!(record.pairs() == contents(&mut client));
        record
    }

    fn pairs(&self) -> Pairs {
        self.present
            .iter()
            .map(|(key, at)| (key.clone(), self.written[&(key.clone(), *at)].clone()))
            .collect()
    }

    /// Checks what `get --salvage` says. Returns its keys, and whether it has announced damage.
    fn check(&self, output: &Output, case: &str) -> (Pairs, bool) {
        let said = String::from_utf8_lossy(&output.stderr);
        if output.stdout.is_empty() {
            assert_fails(output, "has no key that can be read");
            return (Pairs::new(), true);
        }

        let document: Value = serde_json::from_slice(&output.stdout).unwrap();
        let (damage, mut found) = (&document["damage"], Pairs::new());
        assert_eq!(output.status.code(), Some((!damage.is_null()).into()), "{case}: {said}");

        for item in document["keys"].as_array().unwrap() {
            let (key, revision) =
                (bytes(&item["keyBase64"]), item["modRevision"].as_i64().unwrap());
            let (value, name) = (bytes(&item["valueBase64"]), &item["key"]);
            assert!(
                self.written.get(&(key.clone(), revision)) == Some(&value),
                "{case}: {name} is invented"
            );
            let is_current = self.present.get(&key) == Some(&revision);
            assert!(
                is_current || item["mayBeOutdated"] == true,
                "{case}: {name} is outdated: {said}"
            );
            found.insert(key, value);
        }

        let gaps = damage["revisions"].as_array().cloned().unwrap_or_default();
        for (key, revision) in self.present.iter().filter(|(key, _)| !found.contains_key(*key)) {
            let covers = |gap: &Value| {
                (gap["first"].as_i64().unwrap()..=gap["last"].as_i64().unwrap_or(i64::MAX))
                    .contains(revision)
            };
            assert!(
                gaps.iter().any(covers),
                "{case}: {} of {revision} is missing: {said}",
                key.escape_ascii()
            );
        }

        (found, !damage.is_null())
    }
}

pub fn word(file: &[u8], at: usize) -> usize {
    usize::try_from(u64::from_le_bytes(file[at..at + 8].try_into().unwrap())).unwrap()
}

/// Returns the places of the pages with these flags, also of free ones. A branch has the flag 1, a
/// leaf 2, and a meta page 4.
pub fn pages(file: &[u8], flags: usize) -> Vec<Range<usize>> {
    let starts =
        (0..file.len() / PAGE).filter(|it| word(file, it * PAGE) == *it).map(|it| it * PAGE);
    starts
        .filter(|at| word(file, at + 8) & flags != 0)
        .map(|at| at..at + PAGE * (1 + (word(file, at + 8) >> 32)))
        .collect()
}

fn leaves_with(file: &[u8], mark: &[u8]) -> Vec<Range<usize>> {
    pages(file, 2).into_iter().filter(|it| find(&file[it.clone()], mark).is_some()).collect()
}

/// Returns the place of the page that the newer meta page names.
fn root(file: &[u8]) -> Range<usize> {
    let meta = [0, PAGE].into_iter().max_by_key(|at| word(file, at + 64)).unwrap();
    word(file, meta + 32) * PAGE..(word(file, meta + 32) + 1) * PAGE
}

/// Zeroes the leaves that contain some bytes, also the free copies.
pub fn zero_leaves(file: &mut [u8], mark: &[u8]) {
    let leaves = leaves_with(file, mark);
    assert!(!leaves.is_empty());
    for leaf in leaves {
        file[leaf].fill(0);
    }
}

/// Does one kind of damage, and describes it.
fn damage(file: &mut Vec<u8>, dice: &mut Dice) -> String {
    let any = dice.below(file.len() / PAGE) * PAGE;
    let flags = [1, 1, 2, 2, 2, 4][dice.below(6)];
    let start = dice.pick(&pages(file, flags)).map_or(0, |page| page.start);
    let zeroed = match dice.below(10) {
        0 => {
            file.truncate(3 * PAGE + dice.below(file.len() - 3 * PAGE));
            return format!("cut at {}", file.len());
        }
        // Nothing shows a swap of two pages from the middle of values.
        1..4 if word(file, start + 8) & flags != 0 => {
            (0..PAGE).for_each(|at| file.swap(start + at, any + at));
            return format!("swapped {} and {}", start / PAGE, any / PAGE);
        }
        4 if !pages(file, 4).is_empty() && word(file, 0) == 0 && word(file, PAGE) == 1 => {
            root(file)
        }
        5 => any..any + PAGE * (1 + dice.below(20)),
        6 | 7 => any..any + PAGE,
        _ => start..start + PAGE,
    };
    file.iter_mut().take(zeroed.end).skip(zeroed.start).for_each(|byte| *byte = 0);
    format!("zeroed {} to {}", zeroed.start / PAGE, zeroed.end / PAGE - 1)
}

/// Saves a damaged file, and starts etcd on the result.
fn restore(cluster: &mut Cluster, name: &str) -> Output {
    let snapshot = cluster.directory().join(format!("restored-{:08x}.db", fastrand::u32(..)));
    let output =
        alone(cluster.directory(), &format!("backup salvage {name} {}", snapshot.display()));
    serve(cluster, &snapshot, &output);
    output
}

/// Has etcdutl check a snapshot and restore it with the flags that `backup salvage` has printed,
/// and starts etcd on that.
pub fn serve(cluster: &mut Cluster, snapshot: &Path, output: &Output) {
    cluster.kill(0);
    let directory = cluster.directory().join("restored");
    let _ = fs::remove_dir_all(&directory);
    let said = String::from_utf8_lossy(&output.stdout);
    let flags = said.lines().last().unwrap_or_else(|| panic!("{output:?}")).trim();
    let (own, peer) = (cluster.etcd.join("etcdutl"), cluster.peer_url(0));
    let restore = format!(
        "restore --name m0 --initial-cluster m0={peer} --initial-advertise-peer-urls {peer} \
         --data-dir {} {flags}",
        directory.display()
    );

    for line in ["status", &restore] {
        let mut etcdutl =
            Command::new(if own.exists() { own.clone() } else { cluster.tools.join("etcdutl") });
        let done = etcdutl.arg("snapshot").args(line.split(' ')).arg(snapshot).output().unwrap();
        assert!(done.status.success(), "{line}: {}", String::from_utf8_lossy(&done.stderr));
    }
    cluster.inspect(&directory);
}

fn read(directory: &Path, file: &[u8], flags: &str) -> Output {
    fs::write(directory.join("bad.db"), file).unwrap();
    let output = alone(directory, &format!("backup get bad.db --values -o json {flags}"));
    assert!(fs::read(directory.join("bad.db")).unwrap() == file);
    output
}

fn pairs(output: &Output) -> Pairs {
    items(output)
        .iter()
        .map(|item| (bytes(&item["keyBase64"]), bytes(&item["valueBase64"])))
        .collect()
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn damage_invents_nothing_and_is_announced() {
    let mut dice = Dice(seed());
    let cases = if std::env::var_os("ETCD_WARDEN_LONG").is_some() { 300 } else { 10 };
    for minor in ["3.5", "3.6", "3.7"] {
        let mut cluster = Cluster::start_with(minor, 1, &["--backend-batch-limit=10"]);
        let (record, directory) =
            (Record::fill(&cluster, &mut dice), &cluster.directory().to_owned());
        let (snapshot, expected) = (fs::read(save(&cluster, "file.db")).unwrap(), record.pairs());
        cluster.terminate(0);
        let mut database = fs::read(cluster.data(0).join("member/snap/db")).unwrap();
        // etcd reserves space ahead.
        database.truncate(PAGE * word(&database, 56).max(word(&database, PAGE + 56)));
        for file in [&snapshot, &database] {
            assert!(
                record.check(&read(directory, file, "--salvage"), "intact")
                    == (expected.clone(), false)
            );
        }

        let mut fewest = (expected.clone(), database.clone());
        for case in 0..cases {
            let mut file = [&snapshot, &database][case % 2].clone();
            let steps: Vec<_> = (0..=dice.below(3)).map(|_| damage(&mut file, &mut dice)).collect();
            let case = format!("{minor}, case {case}: {steps:?}");
            let (found, _) = record.check(&read(directory, &file, "--salvage"), &case);

            let strict = read(directory, &file, "");
            if strict.status.success() {
                assert!(pairs(&strict) == expected, "{case}");
            } else {
                assert_fails(&strict, "--salvage");
            }

            if (1..fewest.0.len()).contains(&found.len()) {
                fewest = (found, file);
            }
        }

        for case in 0..cases / 3 {
            let mut file = [&snapshot, &database][case % 2].clone();
            let leaf = dice.pick(&pages(&file, 2)).unwrap().clone();
            let lost = file[leaf.clone()].to_vec();
            file[leaf.clone()].fill(0);

            let case = format!("{minor}, leaf {}", leaf.start / PAGE);
            let (found, _) = record.check(&read(directory, &file, "--salvage"), &case);

            // A free leaf can reach into pages that have been reused.
            let is_one_leaf =
                (1..lost.len() / PAGE).all(|at| word(&lost, at * PAGE) != leaf.start / PAGE + at);
            for (key, value) in expected
                .iter()
                .filter(|(_, value)| is_one_leaf && find(&lost, &value[..20]).is_none())
            {
                assert!(
                    found.get(key) == Some(value),
                    "{case}: {} is in another leaf",
                    key.escape_ascii()
                );
            }
        }

        fs::write(directory.join("bad.db"), &fewest.1).unwrap();
        restore(&mut cluster, "bad.db");
        let mut client = Client::new(cluster.client(0));
        assert!(contents(&mut client) == fewest.0, "{minor}");
        // These merge and free the pages that were written.
        let revision = delete(&mut client, b"/keys/1", b"/keys/8");
        client.ask("/v3/kv/compaction", &json!({"revision": revision, "physical": true})).unwrap();
        fewest.0.retain(|key, _| !(&b"/keys/1"[..]..b"/keys/8").contains(&&key[..]));
        save(&cluster, "after.db");
        assert!(get(directory, "after.db") == fewest.0, "{minor}");
    }
}

pub fn fill(client: &mut Client, count: usize) -> Pairs {
    let pairs: Pairs =
        (0..count).map(|it| (format!("/k/{it:03}").into(), format!("{it:x<300}").into())).collect();
    for (key, value) in &pairs {
        put(client, key, value);
    }
    pairs
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn lost_root_meta_page_or_end_leaves_the_keys() {
    let mut cluster = Cluster::start("3.6", 1);
    let (mut client, directory) = (empty(&cluster), &cluster.directory().to_owned());
    let expected = fill(&mut client, 200);
    let snapshot = fs::read(save(&cluster, "file.db")).unwrap();
    cluster.terminate(0);
    let database = fs::read(cluster.data(0).join("member/snap/db")).unwrap();
    for whole in [&database, &snapshot] {
        for place in [root(whole), 0..2 * PAGE] {
            let mut file = whole.clone();
            file[place].fill(0);
            assert_fails(&read(directory, &file, ""), "backup salvage bad.db salvaged.db");

            let output = read(directory, &file, "--salvage");
            assert_fails(&output, "and later");
            assert!(pairs(&output) == expected);
            assert_fails(&alone(directory, "top bad.db --salvage"), "has only what could be read");
        }
    }

    // A leaf in the wrong place costs nothing. Freed pages can hold earlier versions of it.
    let mut file = snapshot[..snapshot.len() - 32].to_vec();
    zero_leaves(&mut file, b"/k/100");
    for leaf in leaves_with(&snapshot, b"/k/100") {
        file.extend(&snapshot[leaf]);
    }
    let output = read(directory, &file, "--salvage");
    assert!(!output.status.success());
    assert_eq!(pairs(&output), expected);

    // etcd opens this one.
    let mut file = database.clone();
    file[..PAGE].fill(0);
    let output = read(directory, &file, "");
    assert!(pairs(&output) == expected);
    assert_fails(&output, "a meta page of bad.db is damaged");

    let mut file = database.clone();
    for branch in pages(&database, 1) {
        file[branch.start + 10] -= 1;
    }
    assert_fails(&read(directory, &file, ""), "--salvage");
    assert!(pairs(&read(directory, &file, "--salvage")) == expected);

    for packed in [gzip(&snapshot), zip(&[&snapshot])] {
        let cut = &packed[..packed.len() * 2 / 3];
        assert_fails(&read(directory, cut, ""), "--salvage");
        let found = pairs(&read(directory, cut, "--salvage"));
        assert!(found.len() > 20);
        assert!(found.iter().all(|(key, value)| expected[key] == *value));
    }

    let mut flipped = snapshot.clone();
    *flipped.last_mut().unwrap() ^= 1;
    assert_fails(
        &read(directory, &flipped, ""),
        "its SHA-256 is wrong. Use another copy, or read what is left",
    );
    assert_fails(&alone(directory, "backup diff bad.db file.db"), "backup salvage bad.db");
    let output = read(directory, &flipped, "--salvage");
    assert_fails(&output, "any key or value may have wrong bytes");
    assert!(pairs(&output) == expected);
    assert_fails(&alone(directory, "backup salvage bad.db file.db"), "file.db exists");
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn keys_that_return_from_free_pages_are_announced() {
    let mut cluster = Cluster::start("3.6", 1);
    let (mut client, directory) = (empty(&cluster), &cluster.directory().to_owned());
    fill(&mut client, 300);
    etcdctl(&cluster, &["defrag"]);
    delete(&mut client, b"/k/1", b"/k/2");

    // A compaction keeps the deletions of its own revision.
    let revision = put(&mut client, b"/later", b"");
    etcdctl(&cluster, &["compact", "--physical", &revision.to_string()]);
    cluster.terminate(0);

    let mut file = fs::read(cluster.data(0).join("member/snap/db")).unwrap();
    zero_leaves(&mut file, b"/k/099");
    let output = read(directory, &file, "--salvage");
    assert!(pairs(&output).contains_key(&b"/k/150"[..]));
    assert_fails(&alone(directory, "backup salvage bad.db new.db"), "even if it was deleted later");
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn salvaged_snapshot_keeps_users_and_replaces_lost_leases() {
    let mut cluster = Cluster::start("3.6", 1);
    let (mut client, directory) = (empty(&cluster), &cluster.directory().to_owned());
    // So many leases have pages of their own.
    for id in 1..60 {
        client
            .ask("/v3/lease/grant", &json!({"ID": id + 0x4c45_4153_4500_i64, "TTL": 600}))
            .unwrap();
    }
    client
        .ask("/v3/kv/put", &json!({"key": STANDARD.encode("lock"), "lease": 0x4c45_4153_4501_i64}))
        .unwrap();
    etcdctl(&cluster, &["user", "add", &format!("root:{PASSWORD}")]);
    etcdctl(&cluster, &["auth", "enable"]);
    let before = client.read();
    cluster.terminate(0);
    assert!(restore(&mut cluster, "./data-0").status.success());
    let mut client = Client::new(cluster.client(0));
    let after = client.read();
    assert_eq!(
        (&after.keys, &after.leases, &after.users),
        (&before.keys, &before.leases, &before.users)
    );
    assert!(!cluster.etcdctl(0, &["get", "lock"]).status.success());

    let mut file = fs::read(cluster.data(0).join("member/snap/db")).unwrap();
    zero_leaves(&mut file, b"LEASE\x30\x08");
    fs::write(directory.join("bad.db"), &file).unwrap();
    assert_fails(&restore(&mut cluster, "bad.db"), "the leases of 1 key are lost");
    let after = Client::new(cluster.client(0)).read();
    assert_eq!((after.keys, after.leases), (before.keys, [0x4c45_4153_4501].into()));

    zero_leaves(&mut file, b"authEnabled");
    fs::write(directory.join("bad.db"), &file).unwrap();
    assert_fails(&restore(&mut cluster, "bad.db"), "has authentication disabled");
    assert_eq!(Client::new(cluster.client(0)).read().keys.len(), 1);
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn undo_takes_no_unreadable_key_for_deleted_or_created() {
    let cluster = Cluster::start("3.6", 1);
    let (mut client, directory) = (empty(&cluster), cluster.directory());
    put(&mut client, b"/updated", b"outdated");
    put(&mut client, b"/recreated", b"outdated");
    fill(&mut client, 60);
    delete(&mut client, b"/recreated", b"");
    for key in ["/updated", "/recreated", "/lost", "/lost-and-changed"] {
        put(&mut client, key.as_bytes(), b"in the damaged leaf");
    }
    (0..40).for_each(|it| _ = put(&mut client, format!("/late/{it:02}").as_bytes(), &[b'x'; 300]));
    let mut expected = contents(&mut client);
    let whole = fs::read(save(&cluster, "file.db")).unwrap();
    let mut file = whole.clone();
    zero_leaves(&mut file, b"in the damaged leaf");
    fs::write(directory.join("bad.db"), file).unwrap();

    put(&mut client, b"/lost-and-changed", b"later");
    expected.insert(b"/lost-and-changed".into(), b"later".into());
    put(&mut client, b"/new", b"");
    put(&mut client, b"/late/39", b"a mistake");
    let revision = delete(&mut client, b"/k/00", b"/k/02");
    etcdctl(&cluster, &["compact", &revision.to_string()]);
    let undo = |flags: &str| {
        alone(directory, &format!("backup undo bad.db -y --endpoints {} {flags}", cluster.url(0)))
    };
    assert_fails(&undo(""), "--salvage");
    let output = undo("--salvage --changed --created --to now -o json");
    assert_fails(&output, "the earlier values of 1 key are lost, such as /lost-and-changed");
    assert!(contents(&mut client) == expected, "{output:?}");
    let steps = items(&output);
    assert_eq!(steps.len(), 22, "{steps:?}");
    assert!(steps.iter().all(|step| step["written"] == true), "{steps:?}");
    assert!(
        steps
            .iter()
            .any(|step| step["notes"][0].as_str().is_some_and(|it| it.contains("may be outdated")))
    );
    assert_fails(&undo("--salvage --earlier-values"), "has only what could be read");

    delete(&mut client, b"/lost", b"");
    let said = String::from_utf8(undo("--salvage --earlier-values --dry-run").stdout).unwrap();
    assert!(said.contains("/lost\n  is in a lost part"), "{said}");
    assert!(said.contains("/new\n  was created after"), "{said}");
    assert_fails(&undo("--salvage --prefix /lost"), "has only what could be read");
    assert!(contents(&mut client) == expected);

    // Without its end, a file can't show that a key is new, or that a value is its last one.
    let mut file = whole.clone();
    zero_leaves(&mut file, b"/late/39");
    fs::write(directory.join("bad.db"), file).unwrap();
    assert_fails(&undo("--salvage --changed --created --to now"), "can't be undone");
    assert!(contents(&mut client) == expected);

    let other = Cluster::start("3.6", 1);
    fill(&mut empty(&other), 200);
    let output =
        alone(directory, &format!("backup undo bad.db -y --salvage --endpoints {}", other.url(0)));
    assert_fails(&output, "writes only to the cluster that was backed up");
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn undo_refuses_objects_that_need_an_unreadable_one() {
    let cluster = Cluster::start("3.6", 1);
    let (mut client, directory) = (empty(&cluster), cluster.directory());
    let mut store = |path: &str, kind: &str, mut object: Value| {
        let mut names = path.split('/').skip(1).collect::<Vec<_>>().into_iter().rev();
        let version = if kind == "StatefulSet" { "apps/v1" } else { "v1" };
        let metadata = json!({"name": names.next(), "namespace": names.next(), "uid": path});
        json_patch::merge(
            &mut object,
            &json!({"apiVersion": version, "kind": kind, "metadata": metadata}),
        );
        put(&mut client, format!("/registry/{path}").as_bytes(), object.to_string().as_bytes());
    };
    let lost = json!({"metadata": {"labels": {"is": "unreadable"}}});
    store("namespaces/gone", "Namespace", lost.clone());
    store("configmaps/shop/owner", "ConfigMap", lost.clone());
    store("persistentvolumeclaims/shop/data-db-0", "PersistentVolumeClaim", lost);
    (0..20).for_each(|it| {
        store(
            &format!("configmaps/other/{it}"),
            "ConfigMap",
            json!({"data": {"a": "x".repeat(400)}}),
        );
    });
    let owner = json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "name": "owner",
        "uid": "configmaps/shop/owner"
    });
    store("namespaces/shop", "Namespace", json!({}));
    store("configmaps/shop/free", "ConfigMap", json!({}));
    store("configmaps/shop/owned", "ConfigMap", json!({"metadata": {"ownerReferences": [owner]}}));
    store("configmaps/gone/web", "ConfigMap", json!({}));
    let templates =
        json!({"spec": {"replicas": 1, "volumeClaimTemplates": [{"metadata": {"name": "data"}}]}});
    store("statefulsets/shop/db", "StatefulSet", templates);
    let mut file = fs::read(save(&cluster, "file.db")).unwrap();
    zero_leaves(&mut file, b"unreadable");
    fs::write(directory.join("bad.db"), file).unwrap();
    delete(&mut client, b"/", b"0");

    let line = "backup undo bad.db --salvage --earlier-values --dry-run -o json --in-namespace shop,gone --endpoints";
    let steps = items(&alone(directory, &format!("{line} {}", cluster.url(0))));
    let reasons: BTreeMap<_, _> = steps
        .iter()
        .map(|it| (it["key"].as_str().unwrap(), it["reason"].as_str().unwrap()))
        .collect();
    for (key, need) in [
        ("configmaps/gone/web", "needs /registry/namespaces/gone, which the readable part"),
        ("configmaps/shop/owned", "needs its owner, the ConfigMap owner, which the readable part"),
        (
            "statefulsets/shop/db",
            "needs /registry/persistentvolumeclaims/shop/data-db-0, which the readable part",
        ),
    ] {
        assert!(reasons[&*format!("/registry/{key}")].starts_with(need), "{reasons:?}");
    }
    assert_eq!(steps.iter().filter(|step| step["action"] == "restore").count(), 2, "{reasons:?}");
}
