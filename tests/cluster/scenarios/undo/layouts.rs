//! Two API servers share an etcd, and encrypt everything. So only the keys show what an object is.

use std::collections::BTreeSet;
use std::fs;

use serde_json::{Value, json};

use super::plane::{Plane, kubectl};
use crate::harness::Output;

/// As k3s names a key after a rotation.
const KEY: &str = "aescbckey-2026-03-01T10:05:00Z";

fn list(plane: &Plane, line: &str) -> Vec<Value> {
    let output = Output::run(&mut plane.warden(&format!("{line} -o json")), "").ok();
    let document: Value = serde_json::from_str(&output).unwrap();
    document["keys"].as_array().or_else(|| document["groups"].as_array()).unwrap().clone()
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn encrypted_control_planes_in_one_etcd_are_told_apart() {
    let providers =
        json!([{"aescbc": {"keys": [{"name": KEY, "secret": "MDEyMzQ1Njc4OWFiY2RlZg=="}]}}]);
    let config = json!({
        "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
        "resources": [{"resources": ["*.*"], "providers": providers}],
    });
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, config.to_string()).unwrap();
    let flag = format!("--encryption-provider-config={}", file.path().display());
    let planes = Plane::start_all("1.36", ["/registry/tenant.example", "/registry"], &flag);
    let [own, other] = &planes;
    let run = |plane: &Plane, line: &str| kubectl(plane.folder(), line, "").ok();
    for plane in &planes {
        run(plane, "create namespace namespaces");
        run(plane, "create secret generic registry -n namespaces");
    }
    own.etcdctl("snapshot save snapshot.db");

    for (plane, kind) in planes
        .iter()
        .flat_map(|plane| ["ns", "secrets", "svc", "priorityclasses"].map(|it| (plane, it)))
    {
        let found = list(
            own,
            &format!("backup get snapshot.db --kind {kind} --control-plane {}", plane.prefix),
        );
        let found: BTreeSet<_> =
            found.iter().map(|it| it["object"]["name"].as_str().unwrap()).collect();
        let expected =
            run(plane, &format!("get {kind} -A -o jsonpath={{.items[*].metadata.name}}"));
        assert_eq!(found, expected.split(' ').collect(), "{kind}");
    }
    let rows = list(own, "top snapshot.db");
    let secrets =
        rows.iter().filter(|it| it["kind"] == "Secret" && it["namespace"] == "namespaces");
    assert!(
        secrets
            .map(|it| it["controlPlane"].as_str().unwrap())
            .eq(planes.iter().map(|it| &it.prefix))
    );

    for plane in &planes {
        run(plane, "delete secret registry -n namespaces");
    }
    let undo = |flags: &str| {
        Output::run(
            &mut own.warden(&format!(
                "backup undo snapshot.db --in-namespace namespaces --yes {flags}"
            )),
            "",
        )
    };
    let (asked, misspelt) = (undo(""), undo("--control-plane /registry/tenant"));
    for output in [asked, misspelt] {
        let has_choices = output.stderr.contains("/registry or /registry/tenant.example");
        assert!(has_choices, "{output:?}");
        assert_eq!(output.status.code(), Some(1), "{output:?}");
    }
    let refused = undo("--control-plane registry/tenant.example");
    assert!(refused.stdout.contains(&format!("add --api-server-key {KEY}\n")), "{refused:?}");
    let has_secret =
        |plane| !run(plane, "get secret registry -n namespaces --ignore-not-found").is_empty();
    undo(&format!("--control-plane /registry/tenant.example --api-server-key {KEY}")).ok();
    assert_eq!([own, other].map(has_secret), [true, false]);
    undo(&format!("--control-plane all --api-server-key {KEY}")).ok();
    assert!(has_secret(other));
}
