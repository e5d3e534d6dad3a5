//! Sends the fixtures through a real API server: a user of kubectl must read what the program
//! answers.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::harness::{Bed, Warden, fixture, is_long};

/// Spells its namespace in upper case, so this test can't replace it by the namespace that it uses.
const BOUND_TO_ITS_NAMESPACE: &str =
    "bootstrap-peer-url-own/rejected-own-pod-other-port-upper-case";

/// Messages of the API server for objects that it rejects before it calls a validating webhook:
/// names that no object may have, and replicas that the scale subresource can't show.
const ITS_OWN_WORDS: [&str; 2] =
    ["a lowercase RFC 1123 subdomain must", "invalid: .spec.replicas: Invalid value"];

/// A rejected creation, and the violations that its message must name.
struct Rejected {
    name: String,
    object: Value,
    violations: Vec<String>,
}

impl Rejected {
    /// Returns `None` if the fixture isn't a creation, or its answer isn't from the rules.
    fn read(path: &Path, namespace: &str) -> Option<Self> {
        let folder = path.parent()?.file_name()?.to_string_lossy();
        let name = format!("{folder}/{}", path.file_stem()?.to_string_lossy());
        let read =
            |path: PathBuf| serde_json::from_str::<Value>(&fs::read_to_string(path).ok()?).ok();
        let review = read(path.to_owned())?;
        let answer = read(path.with_extension("answer.json"))?;
        let its_own = review["request"]["namespace"].as_str()?;
        let causes = answer["response"]["status"]["details"]["causes"].as_array()?;

        // Addresses of the Etcd's own Services contain the namespace, and so do messages.
        let moved = |text: String| {
            let text = text.replace(&format!(".{its_own}"), &format!(".{namespace}"));
            text.replace(&format!("\"{its_own}\""), &format!("\"{namespace}\""))
        };
        let is_created =
            review["request"]["operation"] == "CREATE" && name != BOUND_TO_ITS_NAMESPACE;

        is_created.then(|| Self {
            object: moved(fixture(&format!("{name}.json")).to_string()).parse().unwrap(),
            violations: causes.iter().map(violation).map(moved).collect(),
            name,
        })
    }
}

/// Formats a cause as kubectl prints it.
pub(super) fn violation(cause: &Value) -> String {
    format!("{}: {}", cause["field"].as_str().unwrap(), cause["message"].as_str().unwrap())
}

/// Returns the rejected creations that `/validate` checks with default flags, grouped by directory.
fn rejected_creations(namespace: &str) -> Vec<Vec<Rejected>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures");
    let list = |path: &Path| {
        let mut paths: Vec<PathBuf> =
            fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()).collect();
        paths.sort();
        paths.into_iter()
    };

    let is_default = |path: &PathBuf| {
        path.is_dir()
            && !["HOOK", "FLAGS", "STORED.json"].iter().any(|file| path.join(file).exists())
    };
    let is_rejected =
        |path: &PathBuf| path.file_name().unwrap().to_string_lossy().starts_with("rejected-");
    let in_folder = |path: PathBuf| {
        list(&path)
            .filter(is_rejected)
            .filter_map(|path| Rejected::read(&path, namespace))
            .collect::<Vec<_>>()
    };
    list(&root).filter(is_default).map(in_folder).filter(|rejected| !rejected.is_empty()).collect()
}

/// Tries the first fixture of each rule, or all of them in the long form.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn every_violation_of_a_rejected_creation_reaches_the_user() {
    let bed = Bed::shared();
    bed.install_etcd_crd();
    let shop = bed.namespace();
    let warden = Warden::validating(&shop, &[]);
    let folders = rejected_creations(&shop.name);
    assert!(folders.len() > 30, "{} rules", folders.len());

    let of_each = if is_long() { usize::MAX } else { 1 };
    let kept_back =
        folders.iter().flat_map(|folder| folder.iter().take(of_each)).filter_map(|rejected| {
            let output = warden.create(&rejected.object, &["--dry-run=server"]);
            let is_whole =
                rejected.violations.iter().all(|violation| output.stderr.contains(violation))
                    || ITS_OWN_WORDS.iter().any(|words| output.stderr.contains(words));
            (!is_whole || output.status.success())
                .then(|| format!("{}: {output:#?}", rejected.name))
        });
    let kept_back: Vec<String> = kept_back.collect();
    assert!(kept_back.is_empty(), "{}", kept_back.join("\n"));
}
