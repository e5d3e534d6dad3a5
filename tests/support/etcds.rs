//! Finds the programs that `tests/cluster/bed build` builds.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Mutex, PoisonError};

/// Returns the directory of the etcd of a minor. Panics if it isn't built.
pub fn etcd(minor: &str) -> PathBuf {
    if minor == "3.4" { part("debian-etcd-3.4") } else { part(&format!("etcd-{minor}")) }
}

/// Returns the directory of a part of a bed, in its pinned version. Panics if it isn't built.
pub fn part(name: &str) -> PathBuf {
    static FOUND: Mutex<BTreeMap<String, PathBuf>> = Mutex::new(BTreeMap::new());

    let find = || {
        let bed = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/bed");
        let output = Command::new(bed).args(["part", name]).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        PathBuf::from(String::from_utf8(output.stdout).unwrap().trim_end())
    };
    FOUND
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .entry(name.to_owned())
        .or_insert_with(find)
        .clone()
}
