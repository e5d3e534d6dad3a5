//! What Helm's `--wait` makes of an Etcd. Flux judges it with the same library.

use serde_json::json;

use crate::harness::chart::Chart;
use crate::harness::{ALLOW_INSECURE, Etcd, IMAGE_3_6, Installed, Namespace, Output, spec};

fn deploy(shop: &Namespace<'_>, replicas: u32, flags: &str) -> Output {
    let etcd = json!({
        "apiVersion": "druid.gardener.cloud/v1alpha1",
        "kind": "Etcd",
        "metadata": {"name": "main", "annotations": {ALLOW_INSECURE: "true"}},
        "spec": spec(replicas, IMAGE_3_6)
    });
    let commands = format!(
        "mkdir -p app/templates
        echo '{{apiVersion: v2, name: app, version: 1.0.0}}' >app/Chart.yaml
        echo '{etcd:#}' >app/templates/etcd.yaml
        helm upgrade --install app ./app --namespace {} {flags}",
        shop.name
    );
    Chart::sources().run(&commands, Some(shop.bed))
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn helm_waits_for_a_controller_and_for_its_cluster() {
    let unmanaged = Installed::shared().namespace();
    let error = deploy(&unmanaged, 1, "--wait --timeout 10s").rejected();
    assert!(error.contains("InProgress"), "{error}");

    let shop = Installed::with_controller().namespace();
    let main = Etcd::named(&shop, "main");
    deploy(&shop, 1, "--wait --timeout 2m").ok();
    assert_eq!(main.condition("Ready").0, "True");
    deploy(&shop, 0, "--wait=legacy --rollback-on-failure --timeout 1m").ok();
    shop.kubectl(&[
        "wait",
        "etcd/main",
        "--for=jsonpath={.status.phase}=Hibernated",
        "--timeout=2m",
    ])
    .ok();
    deploy(&shop, 1, "--wait --timeout 2m").ok();
    assert_eq!(main.condition("Ready").0, "True");
}
