//! A new Etcd starts, whatever other pods exist, and once its volumes fit the quota.

use std::time::Duration;

use serde_json::{Value, json};

use super::successors::restrict;
use crate::harness::{Etcd, IMAGE_3_6, Installed, Namespace, eventually, spec};

const SOON: Duration = Duration::from_mins(1);

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn foreign_pod_with_druids_label_stops_no_new_etcd() {
    // The pod would delay the Etcds of other scenarios.
    let installed = Installed::start_with_controller();
    let tenant = installed.namespace();
    let shop = installed.namespace();
    let pod = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "leftover", "labels": {"gardener.cloud/role": "etcd-druid"}},
        "spec": {
            "nodeSelector": {"example.com/pool": "gone"},
            "containers": [{"name": "web", "image": IMAGE_3_6, "imagePullPolicy": "Never"}],
        },
    });
    tenant.apply(&pod.to_string());

    let main = Etcd::create(&shop, "main", &spec(1, IMAGE_3_6));

    main.until_ready();
    main.etcdctl(0, &["put", "color", "blue"]).ok();
    let phase = tenant.kubectl(&["get", "pod", "leftover", "--output=jsonpath={.status.phase}"]);
    assert_eq!(phase.ok(), "Pending");
}

/// Returns the sizes of the PVCs that are bound to volumes which were provisioned for them.
fn provisioned_sizes(shop: &Namespace<'_>) -> Vec<String> {
    let list = shop.kubectl(&["get", "pvc", "--output=json"]).ok();
    let list: Value = serde_json::from_str(&list).unwrap();
    let is_provisioned = |claim: &&Value| {
        let volume = format!("pvc-{}", claim["metadata"]["uid"].as_str().unwrap());
        claim["status"]["phase"] == "Bound" && claim["spec"]["volumeName"] == volume
    };

    let claims = list["items"].as_array().unwrap().iter().filter(is_provisioned);
    claims.map(|claim| claim["status"]["capacity"]["storage"].as_str().unwrap().into()).collect()
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn smaller_size_corrects_bound_pvcs_under_a_quota() {
    let shop = Installed::with_controller().namespace();
    restrict(&shop, "ResourceQuota", &json!({"hard": {"requests.storage": "50Gi"}}));
    eventually(SOON, "the quota is enforced", || {
        let used = shop.kubectl(&["get", "quota", "tight", "--output=jsonpath={.status.used}"]);
        used.ok().contains("requests.storage")
    });
    let mut wanted = spec(3, IMAGE_3_6);
    wanted.as_object_mut().unwrap().remove("storageCapacity");
    let main = Etcd::create(&shop, "main", &wanted);
    eventually(SOON, "two PVCs are bound, and the third is rejected", || {
        let sizes = provisioned_sizes(&shop);
        let failures = shop.events("FailedCreate").join("\n");
        let is_rejected = failures.contains("exceeded quota");
        if sizes == ["24Gi"; 2] && is_rejected {
            Ok(())
        } else {
            Err(format!("{sizes:?} {failures}"))
        }
    });

    main.change(&json!({"storageCapacity": "16Gi"}));

    eventually(2 * SOON, "all PVCs have the smaller size", || {
        let sizes = provisioned_sizes(&shop);
        if sizes == ["16Gi"; 3] { Ok(()) } else { Err(format!("{sizes:?}")) }
    });
    main.until_ready();
    assert_eq!(main.voters(0), ["main-0", "main-1", "main-2"]);
}
