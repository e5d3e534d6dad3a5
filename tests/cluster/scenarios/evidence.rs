//! Guards whose evidence is missing or forged err in neither direction.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::installed::{manifests, with_image};
use crate::harness::{Etcd, IMAGE_3_6, Installed, Options, Shell, eventually, spec};

const SOON: Duration = Duration::from_mins(3);
const REPORT: &str = "etcd-warden.dev/member-report";

fn report_of(etcd: &Etcd<'_>) -> Value {
    serde_json::from_str(etcd.pod(0)["metadata"]["annotations"][REPORT].as_str().unwrap()).unwrap()
}

/// Sends a signal to the first member's agent, or with `--all` to its etcd too.
fn signal(etcd: &Etcd<'_>, arguments: &[&str]) {
    let id = etcd.pod(0)["status"]["containerStatuses"][0]["containerID"].take();
    let id = id.as_str().unwrap().trim_start_matches("containerd://");
    etcd.shop.bed.containerd(&[&["tasks", "kill"], arguments, &[id]].concat()).ok();
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn deleted_pvc_is_guarded_only_once_it_has_data() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &spec(1, "docker.io/local/missing:3.6"));
    let delete_claim = || shop.kubectl(&["delete", "pvc", &main.claim(0), "--wait=false"]).ok();
    eventually(SOON, "the pod has a node", || main.pod(0)["spec"]["nodeName"].is_string());
    delete_claim();
    main.change(&json!({"etcd": {"image": IMAGE_3_6}}));
    main.until_ready();

    delete_claim();
    main.until("DataVolumesReady", "False", "is deleted");
    signal(&main, &["--signal=SIGSTOP", "--all"]);
    signal(&main, &["--signal=SIGCONT"]);
    main.until("Ready", "False", "");
    shop.kubectl(&["wait", "pod/main-0", "--for=condition=Ready=false", "--timeout=2m"]).ok();
    assert!(main.may_evict(0).unwrap_err().contains("disruption budget"));
    signal(&main, &["--signal=SIGCONT", "--all"]);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn forged_report_holds_up_no_other_tenant() {
    let shops = [(); 2].map(|()| Installed::with_controller().namespace());
    let [main, other] =
        shops.each_ref().map(|shop| Etcd::create(shop, "main", &spec(1, IMAGE_3_6)));
    main.until_ready();
    other.until_ready();
    signal(&other, &["--signal=SIGSTOP"]);
    let real = report_of(&main);
    let mut forged = report_of(&other);
    forged["cluster"] = real["cluster"].clone();
    forged["volume"]["data"]["cluster"] = real["cluster"].clone();
    forged["members"].as_array_mut().unwrap().push(real["members"][0].clone());
    let token = other
        .shop
        .kubectl(&[
            "create",
            "token",
            "main",
            "--bound-object-kind=Pod",
            "--bound-object-name=main-0",
        ])
        .ok();
    let annotation = format!("{REPORT}={forged}");
    other
        .shop
        .kubectl(&["annotate", "--overwrite", "pod/main-0", &annotation, "--token", token.trim()])
        .ok();
    other.shop.kubectl(&["wait", "pod/main-0", "--for=condition=Ready=false", "--timeout=2m"]).ok();

    let before = main.pod_uid(0);
    main.change(&json!({"etcd": {"quota": "1Gi"}}));
    eventually(SOON, "its member is replaced", || main.pod_uid(0) != before);
    main.until_ready();
    assert_eq!(report_of(&other), forged);
    signal(&other, &["--signal=SIGCONT"]);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn deletion_on_a_dead_node_names_the_way_out() {
    let bed = with_image(&Options { two_nodes: true, ..Options::default() });
    let installed = Installed::on(bed, &manifests("standalone"));
    installed.kubectl(&["cordon", "node-2"]).ok();
    installed.apply("crd");
    installed.apply_again();
    installed.validates();
    installed.kubectl(&["uncordon", "node-2"]).ok();

    let shop = installed.namespace();
    let mut wanted = spec(1, IMAGE_3_6);
    wanted["schedulingConstraints"] = json!({"nodeSelector": {"kubernetes.io/hostname": "node-2"}});
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    installed.bed.stop("kubelet-2");
    main.delete();

    let advice = main.until_within(2 * SOON, "Stalled", "True", "kubectl taint");
    Shell::new(&shop, IMAGE_3_6).run(&advice[advice.find("kubectl taint").unwrap()..]).ok();
    main.until_gone();
}
