//! No step of the controller gives up a lasting copy of the data, or a vote that the cluster needs.

use std::time::Duration;

use serde_json::json;

use super::restored::{back_up, restore, without_volumes};
use super::surroundings::{command, until_hindered};
use crate::harness::{Etcd, IMAGE_3_6, Installed, Writer, eventually, joining, spec};

const SOON: Duration = Duration::from_mins(2);

fn rescue_without_finalizer(is_created_again: bool) {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &spec(1, IMAGE_3_6));
    main.until_ready();
    let writer = Writer::for_etcd(&main, 1);
    let pod = main.pod_uid(0);
    let backup = without_volumes(&back_up(&shop));

    // A CSI driver deletes no volume that is attached, but the bed's provisioner would.
    let volume =
        shop.kubectl(&["get", "pvc", "--output=jsonpath={.items[0].spec.volumeName}"]).ok();
    shop.kubectl(&[
        "patch",
        "pv",
        &volume,
        r#"--patch={"spec":{"persistentVolumeReclaimPolicy":"Retain"}}"#,
    ])
    .ok();
    shop.kubectl(&["delete", "pvc", &main.claim(0), "--wait=false"]).ok();

    let claim = main.claim(0);
    let drop_finalizer = |flags: &[&str]| {
        shop.kubectl(
            &[&["patch", "pvc", &claim, r#"--patch={"metadata":{"finalizers":null}}"#], flags]
                .concat(),
        )
    };

    eventually(SOON, "the policy keeps the finalizer", || {
        drop_finalizer(&["--dry-run=server"]).stderr.contains("etcd-warden rescue-volumes main")
    });

    // A person can be faster than the status, which the policy reads.
    drop_finalizer(&["--as=system:kube-controller-manager", "--as-group=system:masters"]).ok();
    if is_created_again {
        restore(&shop, &backup[..1]);
    }

    main.change(&json!({"etcd": {"snapshotCount": 5000}}));
    main.until("AllMembersUpdated", "False", "etcd-warden rescue-volumes main");
    assert_eq!(main.pod_uid(0), pod);

    command(&main, "rescue-volumes", &["--timeout=4m"]).ok();
    main.until_ready();
    main.replace_pods(&[0]);
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn pvc_without_its_finalizer_is_rescued() {
    rescue_without_finalizer(false);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn pvc_that_is_created_again_under_its_pod_is_rescued() {
    rescue_without_finalizer(true);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn scale_in_waits_for_the_rescue_of_the_remaining_member() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &spec(3, IMAGE_3_6));
    main.until_ready();
    let writer = Writer::for_etcd(&main, 1);
    shop.kubectl(&["delete", "pvc", &main.claim(0), "--wait=false"]).ok();
    main.change(&json!({"replicas": 1}));
    main.until("ScaleOperationComplete", "False", "etcd-warden rescue-volumes main");

    assert_eq!(main.voters(0).len(), 3);
    command(&main, "rescue-volumes", &["--timeout=4m"]).ok();
    main.until_ready();
    main.replace_pods(&[0]);
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn retention_policy_is_put_back_without_the_policy() {
    let installed = Installed::start_with_controller();
    installed
        .kubectl(&["delete", "validatingadmissionpolicybinding", "etcd-warden-stateful-sets"])
        .ok();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &spec(1, IMAGE_3_6));
    main.until_ready();
    main.etcdctl(0, &["put", "color", "red"]).ok();

    let patch = json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}});
    shop.kubectl(&["patch", "statefulset", "main", "--patch", &patch.to_string()]).ok();
    main.change(&json!({"replicas": 0}));
    eventually(SOON, "the pod is gone", || main.pod(0).is_null());
    main.change(&json!({"replicas": 1}));
    main.until_ready();
    assert_eq!(main.get(0, "color"), "red");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn needed_vote_stays_although_its_report_is_missing() {
    let shop = Installed::with_controller().namespace();
    let old = Etcd::create(&shop, "old", &spec(1, IMAGE_3_6));
    old.until_ready();
    let main = Etcd::create(&shop, "main", &joining(3, IMAGE_3_6, &old.as_source()));
    main.until_joined();
    eventually(SOON, "the source knows who has joined it", || {
        old.object()["status"]["otherVoters"][2].is_string()
    });

    let signal = |name: &str| main.script(2, &format!("kill -{name} $(busybox pidof etcd)")).ok();
    signal("STOP");
    main.until("AllMembersReady", "False", "main-2");
    old.change(&json!({"replicas": 0}));
    until_hindered(&old, "would be no quorum");
    old.replace_pods(&[0]);
    eventually(SOON, "a write succeeds", || main.etcdctl(0, &["put", "color", "red"]).attempt());
    signal("CONT");
    old.until("Ready", "Unknown", "hibernated");
}
