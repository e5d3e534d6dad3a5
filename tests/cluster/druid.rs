//! Tests compatibility with etcd-druid's own definition and example manifests.

use etcd_warden::Stage;
use etcd_warden::admission::{Audited, Policy, review};
use etcd_warden::internal::crd::{self, Strength};
use etcd_warden::rules::Settings;
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;

use crate::harness::druid;
use crate::support::reviews;

#[test]
#[ignore = "needs etcd-druid's files: tests/run druid"]
fn druids_examples_are_accepted_unchanged() {
    let examples = fs::read_dir(druid::data().join("examples")).expect("examples");
    let files: Vec<PathBuf> = examples.map(|entry| entry.expect("an entry").path()).collect();
    assert!(files.len() >= 4, "{files:?}");

    for file in files {
        let text = fs::read_to_string(&file).expect("an example");
        let mut object: Value = serde_saphyr::from_str(&text).expect("YAML");
        object["metadata"]["namespace"] = json!("default");
        for stage in [Stage::Validate, Stage::Mutate] {
            let body = reviews::create(&object).to_string();
            let outcome = review(
                stage,
                body.as_bytes(),
                &Policy::new(Settings::default(), Audited::Rejections),
            )
            .expect("a review");
            let answer: Value = serde_json::from_slice(&outcome.body).expect("JSON");
            let expected = json!({"uid": "705ab4f5-6393-11e8-b7cc-42010a800002", "allowed": true});
            assert_eq!(answer["response"], expected, "{}", file.display());
        }
    }
}

/// Fields that etcd-druid's definition doesn't have. Each has a row in `docs/rules/crd.md`.
const ADDED: [&str; 34] = [
    "spec.serviceAccountName",
    "spec.imagePullSecrets",
    "spec.schedulingConstraints.nodeSelector",
    "spec.security",
    "spec.replaceVolumes",
    "spec.autoscaling",
    "spec.healthCheck",
    "spec.maintenanceWindow",
    "spec.etcd.settings",
    "spec.etcd.allowDowngrade",
    "status.autoscaling",
    "status.clusterVersion",
    "status.upgrade",
    "status.recommendations",
    "status.passwordsChangedAt",
    "status.binding",
    "status.authenticationRevision",
    "spec.schedulingConstraints.tolerations",
    "spec.volumes",
    "spec.etcd.env",
    "spec.etcd.volumeMounts",
    "spec.backup.env",
    "spec.backup.volumeMounts",
    "spec.externallyManagedMemberAddresses",
    "spec.etcd.additionalAdvertisedURLs",
    "spec.backup.verificationSchedule",
    "status.operations",
    "status.formerClusters",
    "status.bootstrapAttempt",
    "status.bootstrapVolumes",
    "status.join",
    "status.otherVoters",
    "status.health",
    "status.phase",
];

/// Reasons for the differences, as `docs/rules/crd.md` names them: a keyword of the schema, the
/// beginning of the path at which it differs, and the first cell of the row.
const REASONS: [(&str, &str, &str); 14] = [
    ("required", "spec", "required fields"),
    ("default", "spec", "defaults"),
    ("default", "status", "a new Etcd's status"),
    ("pattern", "spec", "patterns"),
    ("maxProperties", "spec.labels", "bounds on texts and maps"),
    ("maxProperties", "spec.annotations", "bounds on texts and maps"),
    ("maxProperties", "spec.etcd.clientService", "bounds on texts and maps"),
    ("maxLength", "spec", "bounds on texts and maps"),
    ("minimum", "spec.replicas", "`replicas`"),
    ("x-kubernetes-list-type", "spec.etcd.bootstrap", "source members and advertised URLs"),
    ("x-kubernetes-list-map-keys", "spec.etcd.bootstrap", "source members and advertised URLs"),
    ("x-kubernetes-list-type", "spec.etcd.additional", "source members and advertised URLs"),
    ("x-kubernetes-list-map-keys", "spec.etcd.additional", "source members and advertised URLs"),
    ("minLength", "spec.etcd.bootstrap", "an empty name of a source member"),
];

#[test]
#[ignore = "needs etcd-druid's files: tests/run druid"]
fn differences_from_druids_definition_are_documented() {
    let text = fs::read_to_string(druid::data().join("crd-etcds.yaml")).expect("a CRD");
    let druid: Value = serde_saphyr::from_str(&text).expect("YAML");
    let here = crd::definition(Strength::Full, true).expect("a definition");
    let documentation = include_str!("../../docs/rules/crd.md");
    let mut differences = Vec::new();
    let version = |definition: &Value| definition["spec"]["versions"][0].clone();
    let (druid, here) = (version(&druid), version(&here));
    differ(
        &druid["schema"]["openAPIV3Schema"],
        &here["schema"]["openAPIV3Schema"],
        "",
        &mut differences,
    );

    assert_eq!(druid["subresources"], here["subresources"]);
    let mut used = std::collections::BTreeSet::new();
    for (path, keyword) in &differences {
        let reason =
            REASONS.iter().position(|(name, begin, _)| name == keyword && path.starts_with(begin));
        let reason =
            reason.unwrap_or_else(|| panic!("{path}: {keyword} differs, without a reason"));
        used.insert(reason);
        let row = format!("\n| {} |", REASONS[reason].2);
        assert!(documentation.contains(&row), "docs/rules/crd.md has no row{row}");
    }

    for field in ADDED {
        let mut first_cells = documentation.lines().filter_map(|line| line.split('|').nth(1));
        assert!(
            first_cells.any(|cell| cell.contains(&format!("`{field}`"))),
            "docs/rules/crd.md has no {field}"
        );
    }
    assert_eq!(used.len(), REASONS.len(), "a reason for what doesn't differ: {used:?}");
}

/// Finds the paths and keywords that differ. Doesn't compare descriptions and CEL. A list without a
/// type is atomic.
fn differ(druid: &Value, here: &Value, path: &str, differences: &mut Vec<(String, String)>) {
    let empty = serde_json::Map::new();
    let (druid, here) = (druid.as_object().unwrap_or(&empty), here.as_object().unwrap_or(&empty));
    let keys: std::collections::BTreeSet<&String> = druid.keys().chain(here.keys()).collect();
    for key in keys {
        let (one, other) = (druid.get(key), here.get(key));
        match key.as_str() {
            "description" | "x-kubernetes-validations" => {}
            "properties" => {
                let names = |schema: Option<&Value>| -> Vec<String> {
                    schema
                        .and_then(Value::as_object)
                        .into_iter()
                        .flatten()
                        .map(|(name, _)| name.clone())
                        .collect()
                };

                let here_only = |name: &String| ADDED.contains(&format!("{path}.{name}").as_str());
                let shared: Vec<String> =
                    names(other).into_iter().filter(|name| !here_only(name)).collect();
                assert_eq!(names(one), shared, "fields of {path:?}");

                for name in names(one) {
                    let below =
                        if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
                    differ(
                        &druid["properties"][&name],
                        &here["properties"][&name],
                        &below,
                        differences,
                    );
                }
            }
            "items" => differ(&druid[key], &here[key], &format!("{path}[]"), differences),
            "additionalProperties" => {
                differ(&druid[key], &here[key], &format!("{path}{{}}"), differences);
            }
            "pattern" if path.contains(".resources.") => {
                assert!(one.is_some(), "{path}: a quantity without a pattern");
                assert!(other.is_some(), "{path}: a quantity without a pattern");
            }
            _ if same(key, one, other) => {}
            _ => differences.push((path.to_owned(), key.clone())),
        }
    }
}

fn same(key: &str, one: Option<&Value>, other: Option<&Value>) -> bool {
    let sorted = |value: Option<&Value>| {
        let mut words: Vec<String> = value
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
            .map(ToString::to_string)
            .collect();
        words.sort();
        words
    };

    let kind = |value: Option<&Value>| value.and_then(Value::as_str).unwrap_or("atomic").to_owned();
    match key {
        "required" | "enum" => sorted(one) == sorted(other),
        "x-kubernetes-list-type" => kind(one) == kind(other),
        _ => one == other,
    }
}
