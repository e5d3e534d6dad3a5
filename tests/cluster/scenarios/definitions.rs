//! Installs the custom resource definition over an existing one.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};

use crate::harness::api::{Answer, Api, ETCDS};
use crate::harness::{Bed, druid, eventually};
use std::time::Duration;

fn definition(strength: &str) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_etcd-warden"))
        .args(["crd", "--validation", strength])
        .output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}

fn install(bed: &Bed, definition: &str) {
    let apply = ["apply", "--server-side", "--force-conflicts", "--filename", "-"];
    bed.kubectl_with(&apply, definition).ok();
}

/// Checks what must work for every stored object: reading it, and changing its labels, its size and
/// its status.
fn is_alive(api: &Api, path: &str) {
    let replicas = api.get(path).ok()["spec"]["replicas"].as_i64().unwrap();
    let answers: [Answer; 3] = [
        api.merge(path, &json!({"metadata": {"labels": {"seen": "yes"}}})),
        api.merge(path, &json!({"spec": {"replicas": replicas + 2}})),
        api.merge(&format!("{path}/status"), &json!({"status": {"ready": true}})),
    ];

    for answer in answers {
        assert!(answer.is_ok(), "{path}: {}", answer.message());
    }
}

/// Waits until the definition's defaults are filled in, which shows that the API server serves it.
fn serves_defaults(api: &Api, path: &str) {
    eventually(Duration::from_secs(20), "the new definition is served", || {
        let metrics = api.get(path).body["spec"]["etcd"]["snapshotCount"].clone();
        (metrics == json!(10_000)).then_some(()).ok_or_else(|| metrics.to_string())
    });
}

/// Creates an Etcd as soon as the API server serves Etcds. Returns its path.
fn create(api: &Api, name: &str, config: &Value) -> String {
    let collection = format!("{ETCDS}/v1alpha1/namespaces/default/etcds");
    let etcd = json!({
        "apiVersion": "druid.gardener.cloud/v1alpha1", "kind": "Etcd", "metadata": {"name": name},
        "spec": {"replicas": 1, "labels": {}, "etcd": config, "backup": {}},
    });
    eventually(Duration::from_secs(20), "etcd-druid's definition is served", || {
        let answer = api.post(&collection, &etcd);
        answer.is_ok().then_some(()).ok_or_else(|| answer.message().to_owned())
    });
    format!("{collection}/{name}")
}

/// Checks that an Etcd which was stored under etcd-druid's definition keeps working under the new
/// one, at either strength, and under the old one again.
#[test]
#[ignore = "needs a test bed and etcd-druid's files: tests/run druid"]
fn what_is_stored_lives_on_under_a_newer_definition() {
    let bed = Bed::control_plane("1.36");
    let api = bed.api();
    let [oldest, newest] = druid::oldest_and_newest();
    let external = json!({
        "addresses": ["10.0.0.1"],
        "endpointsDiscovery": {"endpointsFilePath": "/etc/endpoints", "refreshEnabled": true},
    });
    install(&bed, &newest.crd_text());
    let with_external = create(&api, "external", &json!({"externallyManagedMembers": external}));

    for (name, release) in [("newest", newest), ("oldest", oldest)] {
        let old = release.crd_text();
        install(&bed, &old);
        let path = create(&api, name, &json!({}));
        for strength in ["structural", "full"] {
            install(&bed, &definition(strength));
            serves_defaults(&api, &path);
            is_alive(&api, &path);

            // A write stores the object without the fields that the definition lacks.
            let status = json!({"status": {"ready": strength == "full"}});
            let written = api.merge(&format!("{with_external}/status"), &status).ok();
            assert_eq!(written["spec"]["etcd"]["externallyManagedMembers"], external);
        }

        // A rollback loses nothing that etcd-druid's definition knows.
        install(&bed, &old);
        eventually(Duration::from_secs(20), "the old definition is served", || {
            api.merge(&path, &json!({"spec": {"etcd": {"metrics": "extensive"}}})).is_ok()
        });
        assert_eq!(api.get(&path).ok()["spec"]["etcd"]["metrics"], "extensive");
    }
}

/// Applies etcd-druid's own examples under the full definition.
#[test]
#[ignore = "needs a test bed and etcd-druid's files: tests/run druid"]
fn etcd_druids_examples_apply_unchanged() {
    let examples = druid::examples();
    let bed = Bed::control_plane("1.36");
    install(&bed, &definition("full"));

    let files: Vec<PathBuf> =
        fs::read_dir(examples).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert!(files.len() >= 4, "{files:?}");
    for file in files {
        let text = fs::read_to_string(&file).unwrap();
        eventually(
            Duration::from_secs(20),
            "the definition is served, and takes the example",
            || bed.kubectl_with(&["apply", "--dry-run=server", "--filename", "-"], &text).attempt(),
        );
    }
}
