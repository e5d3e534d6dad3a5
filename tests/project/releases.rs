//! Tests that `tests/releases.txt` agrees with the changelog, the golden files and the upgrade
//! scenarios.

use std::fs;
use std::path::Path;

use crate::support::releases::{Release, is_released};

/// The version of the working tree. A commit can't name itself, so the table gets a release's row
/// only after the changelog and `tests/compat` have that version.
const OWN_VERSION: &str = env!("CARGO_PKG_VERSION");

#[test]
fn changelog_has_each_release_with_its_date() {
    let lines = include_str!("../../CHANGELOG.md").lines();
    let mut headings: Vec<&str> = lines.filter_map(|line| line.strip_prefix("## ")).collect();
    headings.retain(|heading| *heading != "[Unreleased]");
    if !is_released(OWN_VERSION) {
        let own = format!("[{OWN_VERSION}] - ");
        headings.retain(|heading| !heading.starts_with(&own));
    }

    // The section of a release also covers its pre-releases.
    let expected: Vec<String> = Release::list()
        .iter()
        .rev()
        .filter(|release| !release.version.contains('-'))
        .map(|release| format!("[{}] - {}", release.version, release.date))
        .collect();
    assert_eq!(headings, expected, "CHANGELOG.md differs from tests/releases.txt");
}

#[test]
fn each_folder_of_golden_files_is_named_after_a_release() {
    let compat = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat");
    let entries = fs::read_dir(compat).unwrap().map(|entry| entry.unwrap().path());
    for folder in entries.filter(|entry| entry.is_dir()) {
        let version = folder.file_name().unwrap().to_str().unwrap();
        assert!(
            is_released(version) || version == OWN_VERSION,
            "tests/compat/{version}: neither tests/releases.txt nor Cargo.toml has that version"
        );
    }
}

#[test]
fn each_release_has_an_upgrade_scenario() {
    let scenarios = include_str!("../cluster/scenarios/releases.rs");
    for release in Release::list() {
        let scenario = format!(
            "fn upgrade_from_{}_keeps_every_write() {{\n    upgrade_from(\"{}\");\n}}",
            release.identifier(),
            release.version
        );
        assert!(
            scenarios.contains(&scenario),
            "add this test to tests/cluster/scenarios/releases.rs:\n{scenario}"
        );
    }
}
