//! Tests that a value that isn't known yet causes no rejection, and that the rest of its manifest
//! is checked.

use std::collections::{BTreeMap, HashMap, HashSet};

use etcd_warden::admission::{Audited, Policy};
use etcd_warden::lint::{Filter, Finding, Level, Lint, Source};
use etcd_warden::rules::Settings;
use serde_json::{Value, json};

use super::program::{etcd, folder, lint, project};
use super::streams::compare;
use super::verdicts::{Fixture, fixtures, manifest_request};
use crate::support::long::{by_depth, stride};
use crate::support::spec_values::{samples, spec_with};

const ENCRYPTED: &str = "ENC[AES256_GCM,data:qw==,iv:aFNzlgXz,tag:MgVyHpV+,type:str]";
const PLACEHOLDERS: [&str; 8] = [
    "${VALUE}",
    "$VALUE",
    "$(VALUE)",
    "a-${VALUE:=b}",
    "<path:kv/data/x#key>",
    "vault:kv/data/x#key",
    "ref+vault://kv/x#/key",
    ENCRYPTED,
];

/// A manifest, and the object that it replaces or `null`.
struct Case {
    settings: Settings,
    new: Value,
    old: Value,
}

fn errors(settings: &Settings, new: &Value, old: &Value) -> Vec<Finding> {
    let lint = Lint::new(Policy::new(settings.clone(), Audited::Nothing), Filter::default());
    let stored = lint.stored(Source::new("old", old.to_string())).0;
    let mut findings = lint.text(Source::new("new", new.to_string()), &stored).report.findings;
    findings.retain(|finding| finding.level == Level::Error);
    findings
}

/// Returns the valid manifests among the fixtures, and those with a value of `spec-values.yaml`.
fn valid_cases(step: usize) -> Vec<Case> {
    let of_fixtures = fixtures().into_iter().filter_map(|Fixture { path, settings }| {
        let request =
            manifest_request(&path).filter(|request| request.to_string().len() < 10_000)?;
        Some(Case {
            settings: settings(),
            new: request["object"].clone(),
            old: request["oldObject"].clone(),
        })
    });
    let all = [samples(|group| &group.values), samples(|group| &group.edges)].concat().concat();
    let of_values = all.iter().map(|sample| {
        let mut new = crate::support::reviews::etcd();
        new["metadata"]["annotations"] = json!({"etcd-warden.dev/allow-insecure": "true"});
        new["spec"] = spec_with([sample]);
        let settings =
            Settings { controller_user: Some("controller".to_owned()), ..Settings::default() };
        Case { settings, new, old: Value::Null }
    });

    of_fixtures
        .chain(of_values)
        .step_by(step)
        .filter(|case| errors(&case.settings, &case.new, &case.old).is_empty())
        .collect()
}

/// Lists the JSON pointers of all values within a value, also of lists and objects.
fn pointers(value: &Value, pointer: &str) -> Vec<String> {
    let items = value
        .as_array()
        .into_iter()
        .flatten()
        .enumerate()
        .map(|(index, item)| (index.to_string(), item));
    let fields = value
        .as_object()
        .into_iter()
        .flatten()
        .map(|(key, field)| (key.replace('~', "~0").replace('/', "~1"), field));
    let children = items.chain(fields).map(|(step, child)| (format!("{pointer}/{step}"), child));
    children
        .flat_map(|(pointer, child)| pointers(child, &pointer).into_iter().chain([pointer]))
        .collect()
}

/// Returns what may decide which rules read a field of a manifest: its blocks, and what an update
/// changes.
fn circumstances(case: &Case, all: &[String]) -> Vec<String> {
    let is_block = |at: &&String| at.starts_with("/spec") && at.matches('/').count() <= 3;
    let is_changed =
        |at: &&String| !case.old.is_null() && case.new.pointer(at) != case.old.pointer(at);
    let changed = all.iter().filter(is_changed).map(|at| format!("changed {at}"));
    let kind = format!("{} {}", case.old.is_null(), case.old["status"]["conditions"][0]["status"]);
    all.iter().filter(is_block).cloned().chain(changed).chain([kind]).collect()
}

fn with(object: &Value, pointer: &str, placeholder: &str) -> Value {
    let mut object = object.clone();
    if let Some(value) = object.pointer_mut(pointer) {
        *value = json!(placeholder);
    }
    object
}

impl Case {
    /// Returns the errors that a placeholder causes at a place of the manifest, of the former
    /// object, or of both.
    fn errors_with(&self, pointer: &str, placeholder: &str) -> Vec<Finding> {
        let Self { settings, new, old } = self;
        let (unknown_new, unknown_old) =
            (with(new, pointer, placeholder), with(old, pointer, placeholder));
        let mut found = errors(settings, &unknown_new, old);
        if old.pointer(pointer).is_some() {
            found.extend(errors(settings, new, &unknown_old));
        }
        if old.pointer(pointer) == new.pointer(pointer) {
            found.extend(errors(settings, &unknown_new, &unknown_old));
        }

        // An error that only a value of the former object excuses is one of the manifest itself.
        let is_ratcheted = pointer.starts_with("/spec") || pointer == "/metadata/annotations";
        if !found.is_empty() && !old.is_null() && is_ratcheted {
            let own = errors(settings, new, &Value::Null);
            found.retain(|error| {
                !own.iter().any(|own| (&own.rule, &own.field) == (&error.rule, &error.field))
            });
        }

        found
    }
}

/// Tries each field at least once, and again with a chance in each other circumstance.
/// `PLACEHOLDER_CHANCE=1` tries all.
#[test]
fn placeholder_in_any_field_causes_no_error() {
    let seed = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap());
    let chance = std::env::var("PLACEHOLDER_CHANCE").map_or(0.05, |chance| chance.parse().unwrap());
    let step = if chance < 1.0 { stride(60) } else { 1 };
    let (mut random, mut cases) = (fastrand::Rng::with_seed(seed), valid_cases(step));
    let (mut reported, mut wrong) = (HashMap::<String, HashSet<String>>::new(), BTreeMap::new());
    random.shuffle(&mut cases);

    for case in &cases {
        let mut all = pointers(&case.new, "");
        all.retain(|pointer| !pointer.starts_with("/status"));
        let circumstances = circumstances(case, &all);
        for pointer in &all {
            let known = reported.entry(pointer.clone()).or_default();
            let (parent, name) = pointer.rsplit_once('/').unwrap();
            let siblings = case
                .new
                .pointer(parent)
                .and_then(Value::as_object)
                .map(|all| all.keys().cloned().collect());
            let has_new_siblings = known
                .insert(siblings.filter(|_| parent.matches('/').count() > 2).unwrap_or_default());

            let is_drawn = random.f64() < chance
                && circumstances.iter().filter(|one| known.insert((*one).clone())).count() > 0;
            if !has_new_siblings && !is_drawn {
                continue;
            }

            let placeholder = match name {
                // Kubernetes replaces `$(VALUE)` in the first two, and `a-` begins none of the
                // others.
                "value" | "subPathExpr" | "kind" | "apiVersion" | "metadata" | "name"
                | "namespace" => PLACEHOLDERS[0],
                _ => random.choice(PLACEHOLDERS).unwrap(),
            };

            for error in case.errors_with(pointer, placeholder) {
                wrong.insert(
                    format!("{pointer}: {} at {:?}", error.rule, error.field),
                    error.message,
                );
            }
        }
    }

    assert!(
        wrong.is_empty(),
        "seed {seed}: these findings lack `.with_input_fields(…)`: {wrong:#?}"
    );
    assert!(reported.len() > by_depth(30, 500, 500), "{}", reported.len());
}

#[test]
fn unknown_name_keeps_an_old_mistake_from_being_an_error() {
    let with =
        |name: &str, more: &str| format!("{}  storageCapacity: -1Gi\n{more}", etcd(name, "3"));
    for (old, new) in [("main", "$NAME"), ("$NAME", "main")] {
        assert_eq!(compare(&with(old, ""), &with(new, ""), &[]).found(), ["warning[variable]"; 2]);
        let run = compare(&with(old, ""), &with(new, "  storageClass: A_B\n"), &[]);
        assert_eq!(run.found(), ["warning[variable]", "warning[variable]", "error[references]"]);
    }
}

#[test]
fn every_notation_gets_one_warning() {
    for placeholder in PLACEHOLDERS {
        let run = lint(
            folder().path(),
            &["-"],
            &format!("{}  storageClass: '{placeholder}'\n", etcd("main", "3")),
        );
        assert_eq!((run.status, run.found()), (0, vec!["warning[variable]"]), "{run:?}");
    }
}

#[test]
fn rest_of_a_manifest_is_checked() {
    let variable = "warning[variable]";
    for (spec, expected) in [
        (
            json!({"replicas": "$N", "storageClass": "Fast_SSD"}),
            &[variable, "error[references]"][..],
        ),
        (
            json!({"labels": {"app": "$A", "app.kubernetes.io/name": "a b"}}),
            &[variable, "error[labels]"],
        ),
        (json!({"annotations": {"a b": "$A", "script": "echo $HOME"}}), &["error[labels]"]),
        (json!({"etcd": {"settings": {"max-txn-op": "$N"}}}), &["error[etcd-settings]"]),
        (json!({"storageClass": "<class>"}), &["error[references]"]),
        (json!({"etcd": {"env": [{"name": "GOMEMLIMIT", "value": "$(LIMIT)"}]}}), &[]),
        (json!({"etcd": {"env": [{"name": "GOMEMLIMIT", "value": "$LIMIT"}]}}), &[variable]),
        (json!({"etcd": {"env": [{"name": "1", "value": "$A"}]}}), &["error[env]"]),
    ] {
        let mut object = crate::support::reviews::etcd();
        json_patch::merge(&mut object["spec"], &spec);
        assert_eq!(lint(folder().path(), &["-"], &object.to_string()).found(), expected, "{spec}");
    }
}

#[test]
fn key_in_brackets_is_a_placeholder_with_a_vault_path() {
    let text = etcd("main\n  annotations: {avp.kubernetes.io/path: kv/data/x}", "<replicas>");
    assert_eq!(lint(folder().path(), &["-"], &text).found(), ["warning[variable]"]);
}

#[test]
fn rest_of_an_update_is_checked() {
    let variable = "warning[variable]";
    let with = |replicas: &str, class: &str| {
        format!("{}  storageClass: {class}\n", etcd("main", replicas))
    };
    let image =
        |image: &str| etcd("main", "3").replace("etcd: {}", &format!("etcd: {{image: '{image}'}}"));
    for (old, new, expected) in [
        (with("5", "$CLASS"), with("3", "fast"), &["error[replicas-no-shrink]", variable][..]),
        (with("$N", "fast"), with("1", "slow"), &[variable, "error[storage-class-immutable]"]),
        (with("3", "$CLASS"), with("3", "Fast_SSD"), &["error[references]", variable]),
        (
            image("$HUB/etcd-wrapper:v3.5.30"),
            image("$HUB/etcd-wrapper:v3.7.0"),
            &["error[image-minor-jump]", variable],
        ),
    ] {
        assert_eq!(compare(&old, &new, &[]).found(), expected, "{new}");
    }
}

/// SOPS 3.13 has encrypted these files: two values, `spec` and `metadata`, and everything.
#[test]
fn sops_file_gets_one_warning() {
    for name in ["values", "spec", "all"] {
        let text = std::fs::read_to_string(
            project().join(format!("tests/webhook/lint/files/sops/{name}.yaml")),
        )
        .unwrap();
        let run = lint(folder().path(), &["-"], &format!("{text}---\n{text}"));
        assert_eq!((run.status, run.found()), (0, vec!["warning[variable]"]), "{run:?}");
        assert!(run.out.contains("lint the output of `sops -d`"), "{run:?}");
        assert!(!run.out.contains("remove"), "{run:?}");

        if name == "values" {
            let run = lint(folder().path(), &["-"], &text.replace("shop/main", "../main"));
            assert_eq!(run.found(), ["warning[variable]", "error[backup-store]"]);
        }
    }

    let secret = format!(
        "apiVersion: {ENCRYPTED}\nkind: {ENCRYPTED}\ndata: {{a: '{ENCRYPTED}'}}\nsops: {{}}\n"
    );
    assert_eq!(
        lint(folder().path(), &["-"], &secret).out,
        "no Etcd in 1 file; 1 other object skipped\n"
    );
}
