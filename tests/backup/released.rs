//! Stores that earlier releases have written are recovered whole, and continued.
//!
//! Each archive in `stores/` has a plain and an encrypted store of one member, the key, that
//! member's data directory, and what `etcdctl get` printed at the end. Never delete one. In
//! `etcd-3.4`, a lease was granted just before the snapshot, whose own index omits that entry.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::client::Client;
use super::cluster::Cluster;
use super::etcds::etcd;
use super::exact::{put, recovered_revision, start_backup};
use super::program::{self, command, count_fulls, fail, succeed};

/// Stores of a cluster that was rewound. `tests/compat/README.md` describes them.
const TIMELINES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/compat/0.1.0/timelines.tar.gz");

/// Stores with a snapshot file that `backup import` has put there.
const IMPORTED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/compat/0.2.0/imported.tar.gz");

/// Stores with a rewind, a successor and a rival. `tests/compat/README.md` describes them.
const RIVALS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/compat/0.8.0/timelines.tar.gz");

fn unpack(archive: &Path, directory: &Path) {
    assert!(
        Command::new("tar")
            .arg("-xzf")
            .arg(archive)
            .arg("-C")
            .arg(directory)
            .status()
            .unwrap()
            .success()
    );
}

/// Checks that a cluster has the keys that `etcdctl get` printed to a file, one lease and one user.
#[track_caller]
fn assert_contains(cluster: &Cluster, printed: &Path) {
    let found = Client::new(cluster.client(0)).read();
    let expected: Value = serde_json::from_slice(&fs::read(printed).unwrap()).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let keys = expected["kvs"].as_array().unwrap().iter().map(|kv| {
        (
            text(&kv["key"]),
            (
                text(&kv["value"]),
                kv["lease"].as_i64().unwrap_or(0),
                kv["mod_revision"].as_i64().unwrap(),
            ),
        )
    });
    assert_eq!((found.keys, found.leases.len(), found.users.len()), (keys.collect(), 1, 1));
}

/// Returns the id of the cluster whose keys `etcdctl get` printed to a file.
fn read_cluster_id(printed: &Path) -> String {
    let answer: Value = serde_json::from_slice(&fs::read(printed).unwrap()).unwrap();
    format!("{:x}", answer["header"]["cluster_id"].as_u64().unwrap())
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn stores_of_earlier_releases_are_recovered_and_continued() {
    let archives =
        fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/backup/stores")).unwrap();
    let archives: Vec<_> = archives.map(|entry| entry.unwrap().path()).collect();
    assert!(!archives.is_empty());

    for (archive, name) in
        archives.iter().flat_map(|archive| [(archive, "plain"), (archive, "encrypted")])
    {
        let mut cluster = Cluster::start("3.5", 1);
        let directory = cluster.directory().to_owned();
        unpack(archive, &directory);
        let [store, key, data] = [name, "key", "recovered"]
            .map(|name| directory.join(name).to_str().unwrap().to_owned());
        let flags = if name == "plain" { vec![] } else { vec!["--encryption-key", &key] };
        let said = succeed(
            &cluster,
            &[&["verify", &store, "--scratch-dir", directory.to_str().unwrap()], &flags[..]]
                .concat(),
        );
        assert!(said.contains("had the cluster's hash"), "{said}");
        succeed(&cluster, &[&["restore", &store, &data, "--keep-revisions"], &flags[..]].concat());
        cluster.replace_by(Path::new(&data));
        assert_contains(&cluster, &directory.join("expected.json"));
        assert_eq!(
            super::files::get(&directory, "./data"),
            super::undo::contents(&mut Client::new(cluster.client(0)))
        );

        cluster.recover_in_place(&directory.join("data"));
        cluster.until_writable();
        let backup =
            start_backup(&cluster, &store, &[&flags[..], &["--full-every=876000h"]].concat());
        let last = put(&cluster);
        backup.stop();
        assert_eq!(recovered_revision(&cluster, &store, &flags), last);
        assert_eq!(count_fulls(Path::new(&store)), 1, "the WAL goes on without another snapshot");
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn timelines_of_0_1_0_are_recovered_and_continued() {
    for name in ["plain", "encrypted"] {
        let mut cluster = Cluster::start("3.5", 1);
        let directory = cluster.directory().to_owned();
        unpack(Path::new(TIMELINES), &directory);
        let path = |name: &str| directory.join(name).to_str().unwrap().to_owned();
        let (store, key) = (path(name), path("key"));
        let flags = if name == "plain" { vec![] } else { vec!["--encryption-key", &key] };
        let run =
            |cluster: &Cluster, arguments: &[&str]| succeed(cluster, &[arguments, &flags].concat());
        let listed: Value =
            serde_json::from_str(&run(&cluster, &["list", &store, "--output=json"])).unwrap();
        assert_eq!(listed["timelines"].as_array().unwrap().len(), 2, "{listed}");
        let id = listed["timelines"][0]["cluster"].as_str().unwrap();
        for timeline in ["1", "2"] {
            let chosen = [&store, "--cluster", id, "--timeline", timeline];
            let said =
                run(&cluster, &[&["verify"], &chosen[..], &["--scratch-dir", &path(".")]].concat());
            assert!(said.contains("had the cluster's hash"), "{said}");

            let data = path(&format!("recovered-{timeline}"));
            run(&cluster, &[&["restore"], &chosen[..], &[&data, "--keep-revisions"]].concat());
            cluster.replace_by(Path::new(&data));
            assert_contains(&cluster, &directory.join(format!("expected-{timeline}.json")));
        }

        cluster.recover_in_place(&directory.join("data"));
        cluster.until_writable();
        let fulls = count_fulls(Path::new(&store));
        // The snapshots grow older, and must be neither renewed nor deleted for that.
        let backup = start_backup(
            &cluster,
            &store,
            &[&flags[..], &["--full-every=876000h", "--keep-all"]].concat(),
        );
        let last = put(&cluster);
        backup.stop();
        assert_eq!(recovered_revision(&cluster, &store, &flags), last);
        assert_eq!(
            count_fulls(Path::new(&store)),
            fulls,
            "the WAL goes on without another snapshot"
        );
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn snapshot_that_0_2_0_imported_is_recovered() {
    for name in ["plain", "encrypted"] {
        let mut cluster = Cluster::start("3.6", 1);
        let directory = cluster.directory().to_owned();
        unpack(Path::new(IMPORTED), &directory);
        let path = |name: &str| directory.join(name).to_str().unwrap().to_owned();
        let (store, key, data) = (path(name), path("key"), path("recovered"));
        let flags = if name == "plain" { vec![] } else { vec!["--encryption-key", &key] };
        let run = |arguments: &[&str]| succeed(&cluster, &[arguments, &flags].concat());
        let said = run(&["verify", &store, "--scratch-dir", &path(".")]);
        assert!(
            said.contains("Cluster 7c043be256543e24: restored the imported snapshot"),
            "{said}"
        );

        run(&["restore", &store, &data, "--cluster=7c043be256543e24", "--keep-revisions"]);
        cluster.replace_by(Path::new(&data));
        assert_contains(&cluster, &directory.join("expected.json"));
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn timelines_of_0_8_0_are_recovered_and_continued() {
    let timelines = [("original", "1"), ("rewound", "2"), ("successor", "1"), ("rival", "1")];
    for name in ["plain", "encrypted"] {
        let mut cluster = Cluster::start("3.6", 1);
        let directory = cluster.directory().to_owned();
        unpack(Path::new(RIVALS), &directory);
        let path = |name: &str| directory.join(name).to_str().unwrap().to_owned();
        let expected = |role: &str| directory.join(format!("expected-{role}.json"));
        let store = path(name);
        let key = path("key");
        let flags = if name == "plain" { vec![] } else { vec!["--encryption-key", &key] };
        let run =
            |cluster: &Cluster, arguments: &[&str]| succeed(cluster, &[arguments, &flags].concat());

        let arguments = [&["list", &store, "--output=json"], &flags[..]].concat();
        let listed: Value =
            serde_json::from_slice(&program::run(&cluster, &arguments).stdout).unwrap();
        let heads: Vec<_> =
            listed["timelines"].as_array().unwrap().iter().map(|it| &it["head"]).collect();
        assert_eq!(heads, [false, false, true, true], "{listed}");

        for (role, timeline) in timelines {
            let id = read_cluster_id(&expected(role));
            let chosen = [store.as_str(), "--cluster", &id, "--timeline", timeline];
            let said =
                run(&cluster, &[&["verify"], &chosen[..], &["--scratch-dir", &path(".")]].concat());
            assert!(said.contains("had the cluster's hash"), "{role}: {said}");

            let data = path(&format!("recovered-{role}"));
            run(&cluster, &[&["restore"], &chosen[..], &[&data, "--keep-revisions"]].concat());
            cluster.replace_by(Path::new(&data));
            assert_contains(&cluster, &expected(role));
        }

        // Each of the two has acknowledged writes that the other lacks, so neither is the default.
        let successor = read_cluster_id(&expected("successor"));
        let rival = read_cluster_id(&expected("rival"));
        let error = fail(&cluster, &[&["restore", &store, &path("default")], &flags[..]].concat());
        assert!(error.contains(&format!("--cluster {successor}")), "{error}");
        assert!(error.contains(&format!("--cluster {rival}")), "{error}");

        cluster.recover_in_place(&directory.join("data"));
        cluster.until_writable();
        let fulls = count_fulls(Path::new(&store));
        // The snapshots grow older, and must be neither renewed nor deleted for that.
        let backup = start_backup(
            &cluster,
            &store,
            &[&flags[..], &["--full-every=876000h", "--keep-all"]].concat(),
        );
        let last = put(&cluster);
        backup.stop();

        let of_successor = [&flags[..], &["--cluster", &successor]].concat();
        assert_eq!(recovered_revision(&cluster, &store, &of_successor), last);
        run(&cluster, &["keep", &store, "--cluster", &successor]);
        assert_eq!(recovered_revision(&cluster, &store, &flags), last);
        assert_eq!(
            count_fulls(Path::new(&store)),
            fulls,
            "the WAL goes on without another snapshot"
        );
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn json_keys_of_backup_commands_stay() {
    let directory = tempfile::tempdir().unwrap();
    unpack(Path::new(TIMELINES), directory.path());
    // Each line has the arguments of a command, and the paths that its output must have.
    let lines: Vec<&str> = include_str!("json-keys.txt").lines().collect();
    assert!(!lines.is_empty());

    for line in lines {
        let (paths, arguments): (Vec<_>, Vec<_>) =
            line.split(' ').partition(|word| word.starts_with('.'));
        let mut backup = command(&[&etcd("3.5"), &etcd("3.6")]);
        backup.current_dir(&directory).args(&arguments).args(["./plain", "--output=json"]);
        let output = backup.output().unwrap();
        let printed: Value =
            serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));

        for path in paths {
            let pointer = path.replace('.', "/").replace('*', "0");
            assert!(printed.pointer(&pointer).is_some(), "{arguments:?} lacks {path}: {printed}");
        }
    }
}
