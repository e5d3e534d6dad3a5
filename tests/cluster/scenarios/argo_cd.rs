//! Installs the manifests as Argo CD does: by server-side apply, again and again.

use serde_json::{Value, json};

use crate::harness::chart::{kustomized, objects};
use crate::harness::installed::{manifests, with_image};
use crate::harness::{Etcd, IMAGE_3_6, Installed, Options, secure};

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn installation_without_leases_runs_on_its_architecture() {
    let installed = Installed::on(with_image(&Options::default()), &manifests("standalone"));
    let (bed, shop) = (&installed.bed, installed.namespace());
    let architecture = bed
        .kubectl(&["get", "node/node-1", "--output=jsonpath={.status.nodeInfo.architecture}"])
        .ok();
    let mut items: Vec<Value> =
        objects(&kustomized("standalone", &[&architecture])).into_values().collect();
    items.sort_by_key(|object| (object["kind"] != "Namespace", object["kind"] == "Deployment"));
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string();
    let apply = [
        "apply",
        "--server-side",
        "--force-conflicts",
        "--field-manager=argocd-controller",
        "--filename=-",
    ];
    installed.apply("crd");
    for _ in 0..2 {
        bed.kubectl_with(&apply, &list).ok();
        installed.validates();
    }
    installed
        .kubectl(&["rollout", "status", "deployment/etcd-warden-controller", "--timeout=120s"])
        .ok();
    Etcd::create(&shop, "main", &secure(1, IMAGE_3_6)).until_ready();

    let selectors = r"--output=jsonpath={.items[*].spec.nodeSelector.kubernetes\.io/arch}";
    let selected = bed.kubectl(&["get", "pods", "--all-namespaces", selectors]).ok();
    assert_eq!(
        selected,
        [architecture.as_str(); 5].join(" "),
        "two servers, two controllers, one member"
    );
}
