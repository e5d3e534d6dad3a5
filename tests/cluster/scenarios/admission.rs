//! Runs the program as the API server's webhook, and checks what a user of kubectl sees.

use serde_json::{Value, json};

use super::fixtures::violation;
use crate::harness::{Bed, Namespace, Warden, fixture};

const BROKEN: &str = "bootstrap-members/rejected-members-and-endpoints-missing";

/// Returns an Etcd that joins an existing cluster and breaks no rule.
pub(super) fn sound() -> Value {
    let mut object = fixture("bootstrap-members/accepted-one-member.json");
    object["metadata"]["name"] = json!("sound");
    object
}

/// Returns the messages of the causes in a fixture's answer.
fn causes(name: &str) -> Vec<String> {
    let path = format!("{}/fixtures/{name}.answer.json", env!("CARGO_MANIFEST_DIR"));
    let answer: Value = serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
    let causes = answer["response"]["status"]["details"]["causes"].as_array().unwrap();
    causes.iter().map(violation).collect()
}

/// Checks the webhook on any API server.
fn keeps_broken_etcds_out(bed: &Bed) {
    bed.install_etcd_crd();
    let shop = bed.namespace();
    let _warden = Warden::with_both_webhooks(&shop, &[]);
    let mark = bed.mark();

    let create =
        |object: &Value| shop.kubectl_with(&["create", "--filename", "-"], &object.to_string());
    let stderr = create(&fixture(&format!("{BROKEN}.json"))).rejected();
    let violations = causes(BROKEN);
    assert_eq!(violations.len(), 2);
    for violation in &violations {
        assert!(stderr.contains(violation), "{violation}\nisn't in\n{stderr}");
    }
    let rejected: Vec<_> =
        bed.writes_since(mark).into_iter().filter(|write| write.resource() == "etcds").collect();
    assert_eq!(
        rejected.iter().map(|write| (write.namespace(), write.code())).collect::<Vec<_>>(),
        [(shop.name.as_str(), 422)]
    );

    create(&sound()).ok();
    every_way_to_write_meets_the_rules(&shop, "[replicas-no-shrink]");
    the_status_subresource_meets_its_rules(&shop);
    deletion_meets_its_rules(&shop);
}

/// Checks every way to write an Etcd. `shrinking` is the rule that rejects a smaller number of
/// replicas: it depends on whether the server can read the Etcd of a Scale.
pub(super) fn every_way_to_write_meets_the_rules(shop: &Namespace<'_>, shrinking: &str) {
    let mut relabelled = sound();
    relabelled["spec"]["labels"]["tier"] = json!("storage");
    let mut broken = sound();
    broken["spec"]["labels"] = json!({"app": "not a label"});
    let apply = ["apply", "--server-side", "--force-conflicts", "--filename", "-"];
    shop.kubectl_with(&apply, &relabelled.to_string()).ok();
    rejected_for(&shop.kubectl_with(&apply, &broken.to_string()).rejected(), "[labels]");
    // Unlike server-side apply, `replace` sends a resource version. A missing one means "any".
    shop.kubectl_with(&["replace", "--filename", "-"], &relabelled.to_string()).ok();
    rejected_for(
        &shop.kubectl_with(&["replace", "--filename", "-"], &broken.to_string()).rejected(),
        "[labels]",
    );

    let patch = |kind: &str, patch: &Value| {
        shop.kubectl(&["patch", "etcd", "sound", "--type", kind, "--patch", &patch.to_string()])
    };
    patch("merge", &json!({"spec": {"labels": {"tier": "memory"}}})).ok();
    rejected_for(&patch("merge", &broken).rejected(), "[labels]");
    patch("json", &json!([{"op": "remove", "path": "/spec/labels/tier"}])).ok();
    let bad_label = json!([{"op": "add", "path": "/spec/labels/tier", "value": "not a label"}]);
    rejected_for(&patch("json", &bad_label).rejected(), "[labels]");

    shop.kubectl(&["annotate", "etcd", "sound", "note=written"]).ok();
    rejected_for(&shop.kubectl(&["scale", "etcd", "sound", "--replicas=1"]).rejected(), shrinking);
    let members = json!({"spec": {"etcd": {"bootstrapWithExistingCluster": null}}});
    rejected_for(&patch("merge", &members).rejected(), "[bootstrap-no-removal]");
}

fn the_status_subresource_meets_its_rules(shop: &Namespace<'_>) {
    let patch = |status: &Value| {
        let patch = json!({"status": status}).to_string();
        shop.kubectl(&[
            "patch",
            "etcd",
            "sound",
            "--subresource=status",
            "--type=merge",
            "--patch",
            &patch,
        ])
    };
    let snapshot = sound()["spec"]["etcd"]["bootstrapWithExistingCluster"].clone();
    patch(&json!({"bootstrapWithExistingCluster": snapshot})).ok();
    let removed = patch(&json!({"bootstrapWithExistingCluster": null})).rejected();
    rejected_for(&removed, "[status-snapshot-write-once]");
}

fn deletion_meets_its_rules(shop: &Namespace<'_>) {
    rejected_for(&shop.kubectl(&["delete", "etcd", "sound"]).rejected(), "[joined-delete]");
    shop.kubectl(&["annotate", "etcd", "sound", "etcd-warden.dev/allow-quorum-loss=true"]).ok();
    shop.kubectl(&["delete", "etcd", "sound"]).ok();
}

#[track_caller]
fn rejected_for(message: &str, rule: &str) {
    assert!(message.contains(rule), "{message}");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn broken_etcds_are_kept_out_of_kubernetes_1_36() {
    let bed = Bed::shared();
    keeps_broken_etcds_out(bed);
}

#[test]
#[ignore = "needs another Kubernetes: tests/run kubernetes"]
fn broken_etcds_are_kept_out_of_kubernetes_1_34() {
    let bed = Bed::control_plane("1.34");
    keeps_broken_etcds_out(&bed);
}

#[test]
#[ignore = "needs another Kubernetes: tests/run kubernetes"]
fn broken_etcds_are_kept_out_of_kubernetes_1_37() {
    let bed = Bed::control_plane("1.37");
    keeps_broken_etcds_out(&bed);
}
