//! An API server with many CRDs starts before it can resolve the parameters of policies. Protected
//! data must outlast that.

use std::time::Duration;

use serde_json::{Value, json};

use super::releases::{has_agents_of, install_release, load_release};
use crate::harness::chart::{Chart, IMAGE};
use crate::harness::installed::HOME;
use crate::harness::{Bed, Bystander, Etcd, IMAGE_3_6, Installed, Namespace, eventually, secure};
use crate::support::releases::Release;

const SOON: Duration = Duration::from_mins(3);
const RESTARTS: u32 = 6;
const CONTROL_PLANE: [&str; 2] = ["kube-apiserver", "kube-controller-manager"];

pub(super) fn install_other_crds(bed: &Bed) {
    let crd = |number| {
        let group = format!("group-{number}.example.com");
        let schema = json!({"openAPIV3Schema": {"type": "object"}});
        json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": format!("things.{group}")},
            "spec": {
                "group": group,
                "scope": "Namespaced",
                "names": {"kind": "Thing", "plural": "things"},
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
            },
        })
    };
    let items: Vec<Value> = (0..60).map(crd).collect();
    bed.apply(&json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string());
}

fn list_objects(shop: &Namespace<'_>) -> String {
    let columns =
        "--output=custom-columns=:.metadata.name,:.metadata.uid,:.metadata.deletionTimestamp";
    let kinds = "pods,pvc,secrets,statefulsets,rolebindings";
    eventually(SOON, "the API server answers", || shop.kubectl(&["get", kinds, columns]).attempt())
}

/// Creates a protected Etcd. The PVC of its first member and its root Secret have no labels.
fn create_protected<'a>(shop: &'a Namespace<'a>, replicas: u32) -> Etcd<'a> {
    shop.kubectl(&["create", "secret", "generic", "own-root", "--from-literal=password=secret"])
        .ok();
    let claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "main-main-0"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "64Mi"}}},
    });
    shop.apply(&claim.to_string());

    let mut spec = secure(replicas, IMAGE_3_6);
    spec["etcd"]["authSecretRef"] = json!({"name": "own-root"});
    let main = Etcd::create(shop, "main", &spec);
    shop.kubectl(&["annotate", "etcd", "main", "etcd-warden.dev/deletion-protection=true"]).ok();
    main.until_ready();
    main
}

/// Restarts the control plane. Deletes as the namespace controller does, and scales down, until the
/// policies have read the Etcd.
fn restart_and_insist_on_deleting(shop: &Namespace<'_>, further: &[&str]) {
    for program in CONTROL_PLANE {
        shop.bed.stop(program);
    }
    for program in CONTROL_PLANE {
        shop.bed.start_again(program);
    }

    let objects = [&["pvc/main-main-0", "secret/own-root", "secret/main-ca"], further].concat();
    let delete = [
        "delete",
        "--wait=false",
        "--as=system:kube-controller-manager",
        "--as-group=system:masters",
    ];
    let mut had_gap = false;
    eventually(SOON, "the policies have read the Etcd", || {
        shop.kubectl(&["scale", "statefulset/main", "--replicas=0"]).rejected();
        let output = shop.kubectl(&[&delete[..], &objects].concat());
        assert_eq!(output.stdout, "");

        had_gap |= output.stderr.contains("failed to configure");
        if output.stderr.matches("the Etcd main").count() == objects.len() {
            Ok(())
        } else {
            Err(output.stderr)
        }
    });
    println!("the policies couldn't read Etcds at first: {had_gap}");
}

/// Restarts once while the namespace stays, and then again and again during its deletion.
fn restarts_delete_nothing(shop: &Namespace<'_>, kept_with_namespace: &[&str]) {
    install_other_crds(shop.bed);
    let bystander = Bystander::start(shop.bed, &[]);
    let before = list_objects(shop);
    restart_and_insist_on_deleting(shop, &[]);

    shop.bed.kubectl(&["delete", "namespace", &shop.name, "--wait=false"]).ok();
    for _ in 0..RESTARTS {
        restart_and_insist_on_deleting(shop, kept_with_namespace);
        assert_eq!(list_objects(shop), before);
    }
    bystander.is_unharmed("during the restarts");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn restarts_of_the_api_server_delete_no_protected_data() {
    let installed = Installed::start_with_controller();
    let shop = installed.namespace();
    installed.limit_to(&[&shop.name]);
    create_protected(&shop, 3);

    restarts_delete_nothing(
        &shop,
        &["pvc/main-main-1", "pod/main-0", "rolebinding/etcd-warden-controller"],
    );
}

fn restarts_delete_nothing_after(installed: &Installed, upgrade: impl FnOnce()) {
    let shop = installed.namespace();
    let main = create_protected(&shop, 1);
    upgrade();
    eventually(SOON, "the member has this release's agent", || has_agents_of(&main, 1, IMAGE));
    main.until_ready();

    restarts_delete_nothing(&shop, &["pod/main-0"]);
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn restarts_delete_nothing_after_an_upgrade_with_kustomize() {
    let installed = install_release("0.5.0");
    restarts_delete_nothing_after(&installed, || {
        installed.apply("crd");
        installed.apply("standalone");
    });
}

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn restarts_delete_nothing_after_an_upgrade_with_helm() {
    let installed = Installed::on(load_release("0.5.0"), "");
    let image = Release::named("0.5.0").image();
    let install = format!(
        "manifests/chart/package {image} target
         helm install etcd-warden target/*.tgz -n {HOME} --create-namespace --wait"
    );
    Chart::sources_of("0.5.0").run(&install, Some(&installed.bed)).ok();
    installed.rejects();
    restarts_delete_nothing_after(&installed, || {
        Chart::package()
            .apply(&installed.bed, "upgrade", &["--reset-then-reuse-values", "--wait"])
            .ok();
    });
}
