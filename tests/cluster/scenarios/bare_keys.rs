//! Slips that the API server would drop or reject before `/validate` sees them.

use serde_json::{Value, json};

use crate::harness::{Bed, Etcd, Installed, Warden};

fn manifest(spec: &Value) -> String {
    json!({
        "apiVersion": "druid.gardener.cloud/v1alpha1",
        "kind": "Etcd",
        "metadata": {"name": "main"},
        "spec": spec
    })
    .to_string()
}

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn a_bare_key_and_a_wrong_type_get_their_fix_from_kubectl() {
    let installed = Installed::on(Bed::control_plane("1.36"), "");
    installed.apply_definition();
    let shop = installed.bed.namespace();
    let _warden = Warden::with_both_webhooks(&shop, &["--controller-user", "controller"]);
    for (spec, fix) in [
        (
            json!({"replicas": 3, "security": {"tls": {}, "authentication": null}}),
            "write authentication: {}",
        ),
        (json!({"replicas": 3, "security": null}), "write tls: {}"),
        (
            json!({"replicas": 3, "etcd": {"resources": {"requests": {"cpu": 0.5}}}}),
            "write \"500m\"",
        ),
    ] {
        for verb in [&["create"][..], &["apply"], &["apply", "--server-side"]] {
            let output = shop.kubectl_with(
                &[verb, &["--dry-run=server", "--filename=-"]].concat(),
                &manifest(&spec),
            );
            assert!(output.stderr.contains(fix), "{verb:?} {spec}: {output:?}");
        }
    }

    shop.apply(&manifest(&json!({"replicas": 3, "security": {"tls": {}, "authentication": {}}})));
    let patch = json!({"spec": {"security": {"authentication": null}}}).to_string();
    let output = shop.kubectl(&["patch", "etcd", "main", "--type=merge", "--patch", &patch]);
    assert!(output.stderr.contains("[client-access-changed]"), "{output:?}");
    assert!(!output.stderr.contains("[bare-key]"), "{output:?}");
    assert_eq!(Etcd::named(&shop, "main").object()["spec"]["security"].get("authentication"), None);
}
