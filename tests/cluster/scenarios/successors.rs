//! No healthy pod is deleted for a successor that can't exist.

use serde_json::{Value, json};

use super::upkeep::asked;
use crate::harness::{Etcd, IMAGE_3_6, Installed, Namespace, Writer, spec};

/// Applies a `LimitRange` or a `ResourceQuota` with the name `tight`.
pub(super) fn restrict(shop: &Namespace<'_>, kind: &str, spec: &Value) {
    shop.apply(
        &json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "tight"}, "spec": spec})
            .to_string(),
    );
}

pub(super) fn limit_memory(shop: &Namespace<'_>) {
    let defaults = json!({
        "type": "Container",
        "default": {"memory": "512Mi"},
        "defaultRequest": {"memory": "1Mi"}
    });
    restrict(shop, "LimitRange", &json!({"limits": [defaults]}));
}

pub(super) fn request(main: &Etcd<'_>, memory: &str, snapshots: u32) {
    main.change(&json!({
        "etcd": {"resources": {"requests": {"memory": memory}}, "snapshotCount": snapshots}
    }));
}

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn the_only_member_stays_until_its_successor_is_possible() {
    let shop = Installed::with_controller().namespace();
    limit_memory(&shop);
    let mut wanted = spec(1, IMAGE_3_6);

    // The API server drops the empty value.
    wanted["schedulingConstraints"] =
        json!({"tolerations": [{"key": "a", "operator": "Exists", "effect": ""}]});
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();

    let (writer, pod) = (Writer::for_etcd(&main, 1), main.pod_uid(0));
    let stays = |cause| {
        println!("{}", main.until("AllMembersUpdated", "False", cause));
        writer.until_more_than(writer.count() + 5);
        assert_eq!(main.pod_uid(0), pod);
    };

    request(&main, "1Gi", 5000);
    stays("must be less than or equal to memory limit");
    main.change(&json!({
        "etcd": {
            "env": [{"name": "A", "valueFrom": {"secretKeyRef": {"name": "later", "key": "a"}}}]
        }
    }));
    request(&main, "32Mi", 5000);
    stays("the Secret later doesn't exist");
    shop.kubectl(&["create", "secret", "generic", "later", "--from-literal=a=1"]).ok();
    main.until_ready();

    assert_ne!(main.pod_uid(0), pod);
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn autoscaling_and_restarts_stay_within_a_quota() {
    let shop = Installed::with_controller().namespace();
    limit_memory(&shop);
    restrict(&shop, "ResourceQuota", &json!({"hard": {"requests.memory": "49Mi"}}));
    let mut wanted = spec(3, IMAGE_3_6);
    wanted["autoscaling"] = json!({"compute": {"maxAllowed": {"memory": "256Mi"}}});

    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    let writer = Writer::for_etcd(&main, 1);

    // The quota is full, and a successor fits.
    asked(&main, &["restart", "main"]);
    let pods = [0, 1, 2].map(|ordinal| main.pod_uid(ordinal));
    restrict(&shop, "ResourceQuota", &json!({"hard": {"requests.memory": "80Mi"}}));
    println!("{}", main.until("Autoscaling", "False", "the ResourceQuota tight"));
    main.change(&json!({"autoscaling": null}));
    request(&main, "32Mi", 5000);
    main.until(
        "AllMembersUpdated",
        "False",
        "the ResourceQuota tight lacks 17Mi of requests.memory",
    );

    assert_eq!([0, 1, 2].map(|ordinal| main.pod_uid(ordinal)), pods);
    restrict(&shop, "ResourceQuota", &json!({"hard": {"requests.memory": "97Mi"}}));
    main.until_ready();
    writer.nothing_is_lost_by(&main, 0);
}
