//! Snapshot files as a source, against what real etcd says.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{Duration, SystemTime};

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use zip::write::{SimpleFileOptions, ZipWriter};

use super::bad_luck::store_in;
use super::client::{Client, number};
use super::cluster::Cluster;
use super::dice::Dice;
use super::druid::etcdctl;
use super::exact::{recovered_revision, start_backup};
use super::program::{Backup, count_fulls, fail, succeed, until};
use super::seed::seed;
use super::undo::{Pairs, act, assert_fails, bytes, contents, delete, empty, items, put, upload};

pub fn save(cluster: &Cluster, name: &str) -> PathBuf {
    let file = cluster.directory().join(name);
    etcdctl(cluster, &["snapshot", "save", file.to_str().unwrap()]);
    file
}

/// Runs the program without any other one in its `PATH`.
pub fn alone(directory: &Path, line: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_etcd-warden"));
    command.env_clear().current_dir(directory).args(line.split_whitespace()).output().unwrap()
}

pub fn get(directory: &Path, line: &str) -> Pairs {
    let found = items(&alone(directory, &format!("backup get {line} --values -o json")));
    found.iter().map(|item| (bytes(&item["keyBase64"]), bytes(&item["valueBase64"]))).collect()
}

fn top(directory: &Path, line: &str) -> Value {
    let output = alone(directory, &format!("top {line} -o json"));
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
}

/// For each key, the revision of its version and its value.
type Versions = BTreeMap<Vec<u8>, (i64, Vec<u8>)>;

/// Returns the keys of a revision. `None` if that is compacted.
fn read_at(client: &mut Client, revision: i64) -> Option<Versions> {
    let answer = client
        .ask("/v3/kv/range", &json!({"key": "AA==", "range_end": "AA==", "revision": revision}))
        .ok()?;
    let pairs = answer["kvs"].as_array().into_iter().flatten();

    Some(
        pairs
            .map(|it| {
                (
                    bytes(&it["key"]),
                    (number(&it["mod_revision"]), it.get("value").map_or_default(bytes)),
                )
            })
            .collect(),
    )
}

pub fn gzip(content: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(content).unwrap();
    encoder.finish().unwrap()
}

pub fn zip(files: &[&[u8]]) -> Vec<u8> {
    // As Go writes it: the sizes follow the content.
    let mut archive = ZipWriter::new_stream(Vec::new());
    for (number, content) in files.iter().enumerate() {
        archive.start_file(format!("backup/{number}"), SimpleFileOptions::default()).unwrap();
        archive.write_all(content).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn get_and_top_agree_with_etcd() {
    let mut dice = Dice(seed());
    for minor in ["3.5", "3.6", "3.7"] {
        let cluster = Cluster::start(minor, 1);
        let (mut client, mut pairs, directory) =
            (empty(&cluster), Pairs::new(), cluster.directory());
        for _ in 0..3 {
            (0..dice.below(150)).for_each(|_| _ = act(&mut client, &mut dice, &mut pairs));
            let compacted = put(&mut client, b"/a/mark", b"");
            etcdctl(&cluster, &["compact", "--physical", &compacted.to_string()]);
            let mut last = compacted;
            for _ in 0..30 {
                let key = format!("/{}/{}", ["a", "b"][dice.below(2)], dice.below(9));
                last = if dice.one_in(3) {
                    delete(&mut client, key.as_bytes(), b"")
                } else {
                    put(&mut client, key.as_bytes(), &vec![1; dice.below(5000)])
                };
            }
            save(&cluster, "file.db");
            assert!(read_at(&mut client, compacted - 1).is_none());
            for missing in [compacted - 1, last + 1] {
                let output = alone(directory, &format!("backup get file.db --revision {missing}"));
                assert_fails(&output, &format!("from {compacted} to {last}"));
            }
            let states: Vec<_> = (compacted..=last)
                .map(|revision| (revision, read_at(&mut client, revision).unwrap()))
                .collect();
            for (revision, state) in
                [&states[0], dice.pick(&states).unwrap(), states.last().unwrap()]
            {
                let expected: Pairs =
                    state.iter().map(|(key, (_, value))| (key.clone(), value.clone())).collect();
                assert!(
                    get(directory, &format!("file.db --revision {revision}")) == expected,
                    "{minor} at {revision}"
                );
            }

            let mut versions = BTreeMap::new();
            for (at, (revision, state)) in states.iter().enumerate() {
                versions.extend(state.iter().map(|(key, (written, value))| {
                    ((key, *written), (value.len(), *revision == last))
                }));
                let deleted =
                    states[at.saturating_sub(1)].1.keys().filter(|key| !state.contains_key(*key));
                versions.extend(deleted.map(|key| ((key, *revision), (0, false))));
            }
            let found = top(directory, "file.db");
            for group in found["groups"].as_array().unwrap().iter().chain([&found["total"]]) {
                let prefix = group.get("prefixBase64").map_or_default(bytes);
                let is_in = |key: &[u8]| {
                    key == prefix
                        || (key.starts_with(&prefix) && prefix.last().is_none_or(|it| *it == b'/'))
                };
                let sizes = |live: bool| -> Vec<usize> {
                    versions
                        .iter()
                        .filter(|((key, _), it)| is_in(key) && it.1 == live)
                        .map(|((key, _), it)| key.len() + it.0)
                        .collect()
                };

                let expected = json!([
                    sizes(true).len(),
                    sizes(true).iter().sum::<usize>(),
                    sizes(false).iter().sum::<usize>()
                ]);

                assert_eq!(
                    json!([group["keys"], group["liveBytes"], group["historyBytes"]]),
                    expected,
                    "{minor}: {group}"
                );
            }
        }
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn each_form_gives_the_same_keys_or_names_its_error() {
    let mut cluster = Cluster::start("3.6", 1);
    let (mut client, directory) = (empty(&cluster), &cluster.directory().to_owned());
    put(&mut client, b"colour", b"a value to damage");
    let (expected, whole) = (contents(&mut client), fs::read(save(&cluster, "file.db")).unwrap());
    assert_fails(&alone(directory, "backup get ./data-0"), "is in use by etcd");
    cluster.terminate(0);
    assert_eq!(get(directory, "./data-0"), expected);
    let bare = &whole[..whole.len() - 32];
    let behind_text =
        |content: &[u8]| [b"Defaulted container \"etcd\" out of: etcd, backup\n", content].concat();
    for content in [
        whole.clone(),
        bare.to_vec(),
        gzip(&whole),
        gzip(bare),
        zip(&[b"{}", &whole]),
        behind_text(&whole),
        behind_text(&gzip(&whole)),
        gzip(&behind_text(&whole)),
    ] {
        fs::write(directory.join("on-demand-1"), &content).unwrap();
        assert_eq!(get(directory, "on-demand-1"), expected);
        assert!(fs::read(directory.join("on-demand-1")).unwrap() == content);
    }

    let mut flipped = whole.clone();
    flipped[memchr::memmem::find(&whole, b"to damage").unwrap()] ^= 1;
    let tar =
        Command::new("tar").args(["-c", "file.db"]).current_dir(directory).output().unwrap().stdout;
    for (content, cause) in [
        (&[][..], "is empty"),
        (&whole[..100], "cut off"),
        (&whole[..2 * 4096], "is cut off: it has 8192 of"),
        (&gzip(&whole)[..200], "cut off"),
        (&zip(&[&whole])[..200], "cut off"),
        (&zip(&[&whole, &whole]), "it has 2 snapshots"),
        (&gzip(&tar), "unpack it first"),
        (b"SQLite format 3\0", "is no snapshot of etcd"),
        (b"<Error><Code>AccessDenied</Code></Error>", "contains text"),
        (&flipped, "its SHA-256 is wrong"),
    ] {
        fs::write(directory.join("bad.db"), content).unwrap();
        assert_fails(&alone(directory, "backup get bad.db colour --raw"), cause);
        assert_fails(&alone(directory, "backup import bad.db ./"), cause);
    }
    // etcd would open it, but its checksum is of no use.
    fs::write(directory.join("bad.db"), &whole[..whole.len() - 1]).unwrap();
    assert_eq!(get(directory, "bad.db"), expected);
    assert!(String::from_utf8_lossy(&alone(directory, "top bad.db").stderr).contains("cut off"));
    assert_fails(&alone(directory, "backup import bad.db ./"), "cut off");
    assert_fails(&alone(directory, "backup get missing.db"), "can't read missing.db");
    assert!(
        fs::read_dir(directory).unwrap().all(|it| !it
            .unwrap()
            .file_name()
            .to_string_lossy()
            .starts_with('.'))
    );
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn imported_snapshot_is_restored_only_on_request() {
    let mut cluster = Cluster::start("3.6", 1);
    let ((store, text), mut client, directory) =
        (store_in(&cluster), empty(&cluster), &cluster.directory().to_owned());
    put(&mut client, b"/a/old", b"1");
    put(&mut client, b"/a/stays", b"1");
    let (expected, file) = (contents(&mut client), fs::read(save(&cluster, "old.db")).unwrap());
    let backup = start_backup(&cluster, &text, &[]);
    (0..7).for_each(|_| _ = put(&mut client, b"/b/new", b"2"));
    let newest = delete(&mut client, b"/a/old", b"");
    upload(&mut client, &store);
    backup.stop();
    save(&cluster, "new.db");
    for later in ["new.db", &format!("--endpoints {}", cluster.url(0))] {
        let changes = items(&alone(directory, &format!("backup diff old.db {later} -o json")));
        assert!(
            changes.iter().map(|it| &it["change"]).eq(&["deleted", "created"].map(Value::from)),
            "{changes:?}"
        );
    }
    let busiest =
        &top(directory, &format!("{text} --sort-by writes --etcd-dir {}", cluster.tools.display()))
            ["groups"];
    assert_eq!(
        json!([busiest[0]["prefix"], busiest[0]["writes"], busiest[1]["writes"]]),
        json!(["/b/", 7, 1])
    );

    let copy = format!("{}/copy.zip", directory.display());
    fs::write(&copy, zip(&[&file[..file.len() - 32]])).unwrap();
    assert!(fail(&cluster, &["import", &text, &copy]).contains("the snapshot file first"));
    let said = succeed(&cluster, &["import", &copy, &text]);
    assert_eq!(succeed(&cluster, &["import", &copy, &text]), said);
    let verified =
        succeed(&cluster, &["verify", &text, "--scratch-dir", directory.to_str().unwrap()]);
    assert!(verified.contains(&format!("can be recovered: revision {newest}.")), "{verified}");
    assert_eq!(
        recovered_revision(&cluster, &text, &["--revision", &(newest - 8).to_string()]),
        newest - 8
    );
    let line = said.lines().find_map(|line| line.strip_prefix("  etcd-warden backup ")).unwrap();
    let line = line.replace(
        "DIRECTORY",
        &format!(
            "{}/restored --name m0 --initial-advertise-peer-urls {}",
            directory.display(),
            cluster.peer_url(0)
        ),
    );
    succeed(&cluster, &line.split(' ').collect::<Vec<_>>());
    assert_eq!(get(directory, "./restored"), expected);
    cluster.replace_by(&directory.join("restored"));
    assert_eq!(contents(&mut client), expected);

    // The cluster has a new id and much higher revisions, and still continues the file's history.
    delete(&mut client, b"/a/old", b"");
    let output =
        alone(directory, &format!("backup undo old.db --yes --endpoints {}", cluster.url(0)));
    // The restore has marked the skipped revisions as compacted.
    assert_fails(&output, "may have missed keys");
    assert_eq!(contents(&mut client), expected);
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn imports_keep_their_order_and_block_no_backup() {
    let mut cluster = Cluster::start_with("3.6", 1, &["--backend-batch-interval=1h"]);
    let ((store, text), mut client) = (store_in(&cluster), empty(&cluster));
    let mut last = 0;
    for (name, age) in [("older.db", 20), ("newer.db", 10)] {
        last = put(&mut client, name.as_bytes(), b"");
        let file = save(&cluster, name);
        fs::File::open(&file)
            .unwrap()
            .set_modified(SystemTime::now() - Duration::from_secs(age))
            .unwrap();
        succeed(&cluster, &["import", file.to_str().unwrap(), &text]);
    }
    // A file's time proves nothing, so a restore asks. It names the newer file last.
    let rejection = super::exact::export(&cluster, &text, &[]).unwrap_err();
    let flags: Vec<&str> = rejection.lines().last().unwrap().split_whitespace().take(4).collect();
    assert_eq!(recovered_revision(&cluster, &text, &flags), last);
    let backup = Backup::start(&cluster, 0, &text, &[]);
    until("the cluster is backed up", || count_fulls(&store) == 3);
    backup.stop();
    assert_eq!(recovered_revision(&cluster, &text, &[]), last);

    put(&mut client, b"only in the WAL", b"");
    cluster.kill(0);
    assert_fails(
        &alone(cluster.directory(), "backup import data-0 ./"),
        "the last writes can be missing",
    );
}
