//! Finds etcd-druid's CRDs and examples, which belong to another project.
#![allow(dead_code, reason = "each test uses its part")]

use std::fs;
use std::path::PathBuf;

use serde_json::Value;

/// Returns the directory that `ETCD_WARDEN_DRUID_DATA` names. Panics if there is none.
pub(crate) fn data() -> PathBuf {
    let folder = PathBuf::from(std::env::var_os("ETCD_WARDEN_DRUID_DATA").unwrap_or_default());
    assert!(folder.is_dir(), "ETCD_WARDEN_DRUID_DATA names no directory: see tests/README.md");
    folder
}

/// A release of etcd-druid, whose files are in a folder with the name of its version.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Release {
    version: [u8; 3],
    pub(crate) name: String,
}

impl Release {
    fn from_name(name: String) -> Option<Self> {
        let numbers = name.split('.').map(|number| number.parse().ok());
        let version = numbers.collect::<Option<Vec<u8>>>()?.try_into().ok()?;
        Some(Self { version, name })
    }

    /// Whether this is the release `0.minor`, or a later one.
    pub(crate) fn is_at_least(&self, minor: u8) -> bool {
        self.version >= [0, minor, 0]
    }

    pub(crate) fn crd_text(&self) -> String {
        fs::read_to_string(data().join(&self.name).join("crd-etcds.yaml")).expect(&self.name)
    }

    pub(crate) fn crd(&self) -> Value {
        serde_saphyr::from_str(&self.crd_text()).expect(&self.name)
    }
}

/// Lists all releases that have a folder, the oldest first.
pub(crate) fn releases() -> Vec<Release> {
    let names = fs::read_dir(data()).unwrap().map(|entry| entry.unwrap().file_name());
    let mut releases: Vec<Release> =
        names.filter_map(|name| Release::from_name(name.into_string().ok()?)).collect();
    releases.sort();

    assert!(releases.len() >= 3, "releases are missing: see tests/README.md. Found {releases:?}");
    releases
}

/// Returns the releases with which the scenarios run.
pub(crate) fn oldest_and_newest() -> [Release; 2] {
    let releases = releases();
    [releases.first(), releases.last()].map(|release| release.unwrap().clone())
}

/// Returns the folder of examples of the newest release that has one.
pub(crate) fn examples() -> PathBuf {
    let folders = releases().into_iter().map(|release| data().join(release.name).join("examples"));
    folders.rev().find(|folder| folder.is_dir()).expect("examples: see tests/README.md")
}
