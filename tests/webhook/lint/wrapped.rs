//! Tests Etcds within other objects, and kinds that only look like `Etcd`.

use serde_json::{Value, json};

use super::program::{Run, etcd, folder, lint};
use super::streams::compare;
use crate::support::reviews;

fn inner(replicas: impl Into<Value>) -> Value {
    let mut object = reviews::etcd();
    object["spec"]["replicas"] = replicas.into();
    object
}

fn linted(object: &Value) -> Run {
    lint(folder().path(), &["-"], &serde_saphyr::to_string(object).unwrap())
}

fn crossplane(manifest: &Value) -> Value {
    json!({
        "apiVersion": "kubernetes.crossplane.io/v1alpha2",
        "kind": "Object",
        "spec": {"forProvider": {"manifest": manifest}}
    })
}

fn work(cluster: &str, manifest: &Value) -> Value {
    json!({
        "apiVersion": "work.open-cluster-management.io/v1",
        "kind": "ManifestWork",
        "metadata": {"name": "etcd", "namespace": cluster},
        "spec": {"workload": {"manifests": [{"kind": "Namespace"}, manifest]}},
    })
}

fn template(manifest: &Value) -> Value {
    json!({
        "apiVersion": "template.openshift.io/v1",
        "kind": "Template",
        "objects": [manifest],
        "parameters": [{"name": "N"}]
    })
}

#[test]
fn etcd_in_a_known_wrapper_is_validated() {
    for wrap in [crossplane, |manifest: &Value| work("eu", manifest), template] {
        let run = linted(&wrap(&inner(-1)));
        assert_eq!((run.status, run.found()), (1, vec!["error[replicas-range]"]), "{run:?}");
        assert_eq!(linted(&wrap(&inner(3))).out, "nothing wrong: 1 Etcd in 1 file\n");
    }

    let run = linted(&template(&inner("${{N}}")));
    assert_eq!(run.status, 0, "{run:?}");
    assert!(run.out.starts_with("warning[variable]: ${{N}} isn't"), "{run:?}");
}

#[test]
fn etcd_in_any_other_object_is_named() {
    let mut observed = crossplane(&inner(Value::Null));
    observed["spec"]["managementPolicies"] = json!(["Observe"]);
    for object in [
        observed,
        json!({"kind": "Composition", "spec": {"resources": [{"base": crossplane(&inner(-1))}]}}),
        json!({"extraObjects": [inner(-1)]}),
        json!({"kind": "ConfigMap", "data": {"etcd.yaml": etcd("main", "{{ .replicas }}")}}),
        work("eu", &json!({"kind": "Secret", "stringData": {"etcd.json": inner(-1).to_string()}})),
    ] {
        let run = linted(&object);
        assert_eq!((run.status, run.found()), (0, vec!["warning[wrapped-etcd]"]), "{object}");
        assert!(run.out.ends_with("1 object not validated\n"), "{run:?}");
    }
}

#[test]
fn references_and_patches_are_no_etcds() {
    let reference =
        json!({"apiVersion": "druid.gardener.cloud/v1alpha1", "kind": "Etcd", "name": "main"});
    for object in [
        json!({"kind": "VerticalPodAutoscaler", "spec": {"targetRef": reference}}),
        json!({"kind": "Kustomization", "spec": {"patches": [{"patch": etcd("main", "5")}]}}),
        crossplane(&json!({"kind": "Pod", "metadata": {"name": "a"}})),
    ] {
        assert_eq!(linted(&object).out, "no Etcd in 1 file; 1 other object skipped\n", "{object}");
    }
}

#[test]
fn equal_names_in_different_wrappers_are_told_apart() {
    let (eu, us) = (work("eu", &inner(3)).to_string(), work("us", &inner(5)).to_string());
    let both = format!("{eu}\n{us}");
    assert_eq!(compare(&both, &both, &[]).out, "nothing wrong: 2 Etcds (2 updates) in 1 file\n");
    assert_eq!(compare(&both, &us, &[]).found(), ["warning[etcd-removed]"]);
    assert_eq!(
        compare(&eu, &work("eu", &inner(1)).to_string(), &[]).found(),
        ["error[replicas-no-shrink]"]
    );
}

#[test]
fn full_width_letters_are_an_error() {
    let text = etcd("main", "3");
    let kind = text.replace("Etcd", "Ｅｔｃｄ");
    for text in [
        kind.replace("druid", "ｄｒｕｉｄ"),
        kind,
        text.replace("druid.gardener", "ｄｒｕｉｄ.ｇａｒｄｅｎｅｒ"),
    ] {
        let run = lint(folder().path(), &["-"], &text);
        assert_eq!((run.status, run.found()), (1, vec!["error[foreign-etcd]"]), "{text}");
    }
}
