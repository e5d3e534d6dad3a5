//! An API server with many CRDs starts before it can resolve the parameters of policies. Protected data must outlast that.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{Bed, Etcd, IMAGE_3_6, Installed, Namespace, eventually, secure};

const SOON: Duration = Duration::from_mins(3);
const RESTARTS: u32 = 6;
const CONTROL_PLANE: [&str; 2] = ["kube-apiserver", "kube-controller-manager"];

fn install_other_crds(bed: &Bed) {
    let crd = |number| {
        let group = format!("group-{number}.example.com");
        let schema = json!({"openAPIV3Schema": {"type": "object"}});
        json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": format!("things.{group}")},
            "spec": {
                "group": group, "scope": "Namespaced", "names": {"kind": "Thing", "plural": "things"},
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
            },
        })
    };
    let items: Vec<Value> = (0..60).map(crd).collect();
    bed.apply(&json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string());
}

fn list_objects(shop: &Namespace<'_>) -> String {
    let columns = "--output=custom-columns=:.metadata.name,:.metadata.uid,:.metadata.deletionTimestamp";
    let kinds = "pods,pvc,secrets,statefulsets,rolebindings";
    eventually(SOON, "the API server answers", || shop.kubectl(&["get", kinds, columns]).attempt())
}

/// Deletes as the namespace controller does, until the policies have read the Etcd. Returns whether they couldn't at first.
fn insist_on_deleting(shop: &Namespace<'_>) -> bool {
    let objects = ["pvc/main-main-0", "secret/own-root", "pod/main-0", "rolebinding/etcd-warden-controller"];
    let delete =
        ["delete", "--wait=false", "--as=system:kube-controller-manager", "--as-group=system:masters"];
    let mut had_gap = false;
    eventually(SOON, "the policies have read the Etcd", || {
        let output = shop.kubectl(&[delete, objects].concat());
        assert_eq!(output.stdout, "");
        had_gap |= output.stderr.contains("failed to configure");
        if output.stderr.matches("the Etcd main").count() == objects.len() {
            Ok(())
        } else {
            Err(output.stderr)
        }
    });
    had_gap
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn restarts_of_the_api_server_delete_no_protected_data() {
    let installed = Installed::start_with_controller();
    let bed = &installed.bed;
    let shop = installed.namespace();
    installed.limit_to(&[&shop.name]);
    install_other_crds(bed);
    shop.kubectl(&["create", "secret", "generic", "own-root", "--from-literal=password=secret"]).ok();
    let mut spec = secure(3, IMAGE_3_6);
    spec["etcd"]["authSecretRef"] = json!({"name": "own-root"});
    Etcd::create(&shop, "main", &spec).until_ready();
    shop.kubectl(&["annotate", "etcd", "main", "etcd-warden.dev/deletion-protection=true"]).ok();
    let before = list_objects(&shop);
    bed.kubectl(&["delete", "namespace", &shop.name, "--wait=false"]).ok();

    for restart in 1..=RESTARTS {
        for program in CONTROL_PLANE {
            bed.stop(program);
        }
        for program in CONTROL_PLANE {
            bed.start_again(program);
        }
        println!(
            "restart {restart}: the policies couldn't read Etcds at first: {}",
            insist_on_deleting(&shop)
        );
        assert_eq!(list_objects(&shop), before);
    }
}
