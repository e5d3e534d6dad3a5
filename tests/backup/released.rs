//! Stores that earlier releases have written are recovered whole, and continued.
//!
//! Each archive in `stores/` has a plain and an encrypted store of one member, the key, that member's data directory, and
//! what `etcdctl get` printed at the end. Never delete one. In `etcd-3.4`, a lease was granted just before the snapshot,
//! whose own index omits that entry.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::client::Client;
use super::cluster::Cluster;
use super::exact::{put, recovered_revision, start_backup};
use super::program::{count_fulls, succeed};

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn stores_of_earlier_releases_are_recovered_and_continued() {
    let archives = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/backup/stores")).unwrap();
    let archives: Vec<_> = archives.map(|entry| entry.unwrap().path()).collect();
    assert!(!archives.is_empty());
    for (archive, name) in archives.iter().flat_map(|archive| [(archive, "plain"), (archive, "encrypted")]) {
        let mut cluster = Cluster::start("3.5", 1);
        let directory = cluster.directory().to_owned();
        assert!(
            Command::new("tar")
                .arg("-xzf")
                .arg(archive)
                .arg("-C")
                .arg(&directory)
                .status()
                .unwrap()
                .success()
        );
        let [store, key, data] =
            [name, "key", "recovered"].map(|name| directory.join(name).to_str().unwrap().to_owned());
        let flags = if name == "plain" { vec![] } else { vec!["--encryption-key", &key] };
        let said = succeed(
            &cluster,
            &[&["verify", &store, "--scratch-dir", directory.to_str().unwrap()], &flags[..]].concat(),
        );
        assert!(said.contains("had the cluster's hash"), "{said}");
        succeed(&cluster, &[&["restore", &store, &data, "--keep-revisions"], &flags[..]].concat());
        cluster.replace_by(Path::new(&data));
        let found = Client::new(cluster.client(0)).read();
        let expected: Value =
            serde_json::from_slice(&fs::read(directory.join("expected.json")).unwrap()).unwrap();
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let keys = expected["kvs"].as_array().unwrap().iter().map(|kv| {
            (
                text(&kv["key"]),
                (text(&kv["value"]), kv["lease"].as_i64().unwrap_or(0), kv["mod_revision"].as_i64().unwrap()),
            )
        });
        assert_eq!((found.keys, found.leases.len(), found.users.len()), (keys.collect(), 1, 1));

        cluster.recover_in_place(&directory.join("data"));
        cluster.until_writable();
        let backup = start_backup(&cluster, &store, &flags);
        let last = put(&cluster);
        backup.stop();
        assert_eq!(recovered_revision(&cluster, &store, &flags), last);
        assert_eq!(count_fulls(Path::new(&store)), 1, "the WAL goes on without another snapshot");
    }
}
