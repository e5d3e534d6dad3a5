//! Sends writes through the shipped registration, and applies manifests server-side.

use serde_json::{Value, json};

use super::admission::sound;
use crate::harness::installed::manifests;
use crate::harness::{Installed, Namespace};

const BLOCK: &str = "bootstrapWithExistingCluster";

fn patch(shop: &Namespace<'_>, subresource: &[&str], patch: &Value) -> crate::harness::Output {
    let text = patch.to_string();
    shop.kubectl(
        &[&["patch", "etcd/sound", "--type=merge", "--patch", &text], subresource].concat(),
    )
}

fn complete_join(shop: &Namespace<'_>) {
    let time = "2026-11-28T12:00:00Z";
    let status = json!({"status": {
        "conditions": [{
            "type": "BootstrappedWithExistingCluster", "status": "True", "reason": "Joined",
            "message": "", "lastTransitionTime": time, "lastUpdateTime": time,
        }],
        "members": [{"name": "sound-0", "status": "Ready", "reason": "", "lastTransitionTime": time}],
        BLOCK: {"joinedAt": time, "members": sound()["spec"]["etcd"][BLOCK]["members"]},
    }});
    patch(shop, &["--subresource=status"], &status).ok();
}

/// There is one update for each part of an Etcd that a rule reads.
#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn match_conditions_let_each_kind_of_update_reach_its_rule() {
    let shop = Installed::shared().namespace();
    let mut etcd = sound();
    etcd["metadata"]["finalizers"] = json!(["etcd-warden.dev/leave"]);
    shop.kubectl_with(&["create", "--filename", "-"], &etcd.to_string()).ok();
    let scaled = shop.kubectl(&["scale", "etcd/sound", "--replicas=3"]).rejected();
    assert!(scaled.contains("[bootstrap-replicas-frozen]"), "{scaled}");
    complete_join(&shop);

    let protection = "etcd-warden.dev/deletion-protection";
    for (subresource, change, rule) in [
        (None, json!({"spec": {"labels": {"app": "not a label"}}}), "[labels]"),
        (None, json!({"metadata": {"annotations": {protection: "yes"}}}), "[annotations]"),
        (None, json!({"metadata": {"labels": {protection: "true"}}}), "[annotations]"),
        (None, json!({"metadata": {"finalizers": null}}), "[leave-finalizer-held]"),
        (
            Some("--subresource=status"),
            json!({"status": {"conditions": []}}),
            "[status-bootstrap-sticky]",
        ),
    ] {
        let error = patch(&shop, subresource.as_slice(), &change).rejected();
        assert!(error.contains(rule), "{change}: {error}");
    }

    let exclusions = || {
        let metrics = shop.bed.kubectl(&["get", "--raw=/metrics"]).ok();
        let excluded = metrics.lines().filter(|line| {
            line.starts_with("apiserver_admission_match_condition_exclusions_total")
                && line.contains("validate.etcd-warden.dev")
        });
        excluded.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum::<f64>()
    };
    let before = exclusions();
    shop.kubectl(&["label", "etcd/sound", "team=orders"]).ok();
    assert!(exclusions() > before, "another label needs a running server");
}

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn server_side_apply_removes_an_endpoint_that_was_respelled() {
    let shop = Installed::shared().namespace();
    let apply = |hosts: &[&str]| {
        let mut etcd = sound();
        etcd["spec"]["etcd"][BLOCK]["clientEndpoints"] =
            hosts.iter().map(|host| format!("http://{host}.example.com:2379/")).collect();
        shop.kubectl_with(&["apply", "--server-side", "--filename", "-"], &etcd.to_string())
    };
    let stored =
        |path: &str| shop.kubectl(&["get", "etcd/sound", &format!("-ojsonpath={path}")]).ok();

    apply(&["a", "b"]).ok();
    apply(&["a", "b"]).ok();
    assert_eq!(stored("{.metadata.generation}"), "1");
    let error = apply(&["a"]).rejected();
    assert!(error.contains("[bootstrap-frozen]"), "{error}");

    complete_join(&shop);
    apply(&["c"]).ok();
    let endpoints = stored("{.spec.etcd.bootstrapWithExistingCluster.clientEndpoints}");
    assert_eq!(endpoints, r#"["http://c.example.com:2379"]"#);
}

/// A default within an atomic field counts as another manager's value, unless the manifest has it.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn manifests_can_be_applied_server_side_after_a_plain_apply() {
    let installed = Installed::start();
    installed
        .bed
        .apply(r#"{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}"#);
    installed
        .bed
        .apply(r#"{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "billing"}}"#);
    for folder in ["crd", "webhook-only", "next-to-druid", "standalone", "examples/namespaces"] {
        installed.apply(folder);
        installed.bed.kubectl(&["apply", "--server-side", "--kustomize", &manifests(folder)]).ok();
    }
}
