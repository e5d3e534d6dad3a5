//! Tests that Dependabot watches every file that names dependencies.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;
use walkdir::{DirEntry, WalkDir};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// Whether a folder has the project's own files, and not a release under test or a build's results.
fn is_ours(entry: &DirEntry) -> bool {
    let name = entry.file_name().to_string_lossy();
    let is_under_test = entry.path().parent().is_some_and(|parent| parent.ends_with("modules"))
        && (name.starts_with("etcd-") || name.starts_with("kubernetes-"));
    entry.depth() == 0 || !(is_under_test || [".git", "node_modules", "target"].contains(&&*name))
}

#[test]
fn dependabot_watches_every_manifest() {
    let mut manifests = BTreeSet::from([("github-actions", Path::new(ROOT).to_owned())]);
    for entry in WalkDir::new(ROOT).into_iter().filter_entry(is_ours).map(Result::unwrap) {
        let ecosystem = match entry.file_name().to_str() {
            Some("Cargo.toml") => "cargo",
            Some("go.mod") => "gomod",
            Some("package.json") => "npm",
            _ => continue,
        };
        manifests.insert((ecosystem, entry.path().parent().unwrap().to_owned()));
    }

    let config: Value =
        serde_saphyr::from_str(include_str!("../../.github/dependabot.yml")).unwrap();
    let mut watched = BTreeSet::new();
    for update in config["updates"].as_array().unwrap() {
        for directory in update["directories"].as_array().unwrap() {
            let path = Path::new(ROOT).join(directory.as_str().unwrap().trim_start_matches('/'));
            watched.insert((update["package-ecosystem"].as_str().unwrap(), path));
        }
    }

    assert_eq!(watched, manifests);
}
