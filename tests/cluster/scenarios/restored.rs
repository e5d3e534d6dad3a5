//! Namespaces that are restored or copied. kubectl stands in for a backup tool: it creates the
//! objects again without their UIDs, owners and status.

use std::time::Duration;

use serde_json::{Value, json};

use super::backups::backed_up;
use super::security::etcdctl;
use super::surroundings::{command, count_written, pod_uids};
use crate::harness::{
    Etcd, IMAGE_3_6, Installed, Namespace, Shell, Volume, Writer, eventually, secure, spec,
};

const SOON: Duration = Duration::from_mins(3);
/// In the order in which Velero restores them.
const KINDS: &str = "persistentvolumeclaims,serviceaccounts,secrets,configmaps,pods,services,etcdopstasks,etcds,poddisruptionbudgets,roles,rolebindings,statefulsets";

pub(super) fn back_up(shop: &Namespace<'_>) -> Vec<Value> {
    let mut all: Value = serde_json::from_str(
        &shop
            .kubectl(&[
                "get",
                KINDS,
                "--selector=velero.io/exclude-from-backup!=true",
                "--output=json",
            ])
            .ok(),
    )
    .unwrap();

    let mut all = all["items"].take().as_array().unwrap().clone();
    all.retain(|object| {
        !["default", "kube-root-ca.crt", "writer"]
            .contains(&object["metadata"]["name"].as_str().unwrap())
    });

    let unkept = json!({
        "metadata": {
            "uid": null,
            "resourceVersion": null,
            "creationTimestamp": null,
            "generation": null,
            "ownerReferences": null,
            "namespace": null
        },
        "status": null,
    });

    for object in &mut all {
        json_patch::merge(object, &unkept);
        if object["kind"] == "PersistentVolumeClaim" {
            // With these, Kubernetes would take a new PVC for one that has lost its volume.
            let bound = json!({
                "pv.kubernetes.io/bind-completed": null,
                "pv.kubernetes.io/bound-by-controller": null
            });
            json_patch::merge(object, &json!({"metadata": {"annotations": bound}}));
        }

        if object["kind"] == "Service" && object["spec"]["clusterIP"] != "None" {
            json_patch::merge(object, &json!({"spec": {"clusterIP": null, "clusterIPs": null}}));
        }
    }

    all
}

/// Lets the PVCs of a backup get new volumes.
pub(super) fn without_volumes(backup: &[Value]) -> Vec<Value> {
    let mut all = backup.to_vec();
    for claim in all.iter_mut().filter(|object| object["kind"] == "PersistentVolumeClaim") {
        json_patch::merge(
            claim,
            &json!({"metadata": {"annotations": null}, "spec": {"volumeName": null}}),
        );
    }
    all
}

/// Creates the objects that don't exist. The controller may create some of them first.
pub(super) fn restore(shop: &Namespace<'_>, backup: &[Value]) {
    for object in backup {
        let created = shop.kubectl_with(&["create", "--filename=-"], &object.to_string()).attempt();
        assert!(
            created.as_ref().err().is_none_or(|error| error.contains("already exists")),
            "{created:?}"
        );
    }
}

/// Deletes the namespace and creates it again. Its volumes stay, and can be claimed again.
pub(super) fn lose_namespace(shop: &Namespace<'_>, backup: &[Value]) {
    let volumes: Vec<&str> =
        backup.iter().filter_map(|object| object["spec"]["volumeName"].as_str()).collect();
    let patch = |patch: Value| {
        for volume in &volumes {
            shop.bed
                .kubectl(&["patch", "pv", volume, "--type=merge", "--patch", &patch.to_string()])
                .ok();
        }
    };

    patch(json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}}));
    shop.bed.kubectl(&["delete", "namespace", &shop.name, "--timeout=3m"]).ok();
    patch(json!({"spec": {"claimRef": {"uid": null, "resourceVersion": null}}}));
    shop.bed.kubectl(&["create", "namespace", &shop.name]).ok();
}

fn comes_back(members: u32) {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &secure(members, IMAGE_3_6));
    main.until_ready();
    let writer = Writer::for_etcd(&main, 1);
    writer.until_more_than(20);
    command(&main, "compact", &[]).ok();
    let (written, _) = writer.nothing_is_lost_by(&main, 0);
    let formed = main.members(0);
    let mut backup = eventually(SOON, "the task is marked", || {
        Some(back_up(&shop))
            .filter(|all| json!(all).to_string().contains("task-uid"))
            .ok_or_else(String::new)
    });
    if members == 1 {
        // A backup leaves out an object that is being deleted.
        backup.retain(|object| object["kind"] != "Role");
    }

    lose_namespace(&shop, &backup);
    restore(&shop, &backup);
    Shell::new(&shop, IMAGE_3_6).follow("Restore volume snapshots", 0);
    main.until_ready();
    assert_eq!(main.members(0), formed);
    assert!(count_written(&main) >= written);
    let revisions = shop.kubectl(&["get", "controllerrevisions", "--no-headers"]).ok();
    assert_eq!(revisions.lines().count(), 1, "no member has restarted: {revisions}");
    assert_eq!(
        shop.kubectl(&["get", "etcdopstasks", "--output=jsonpath={.items[*].status.state}"]).ok(),
        "Rejected"
    );

    // The controller can remove a field that the restoring tool has written.
    let spread = json!({
        "maxSkew": 1,
        "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "ScheduleAnyway",
        "labelSelector": {"matchLabels": {"app.kubernetes.io/part-of": "main"}}
    });
    main.change(&json!({"schedulingConstraints": {"topologySpreadConstraints": [spread]}}));
    main.until_within(SOON, "AllMembersUpdated", "False", "");
    main.until_within(SOON, "AllMembersUpdated", "True", "");
    assert_eq!(main.pod(0)["spec"]["affinity"]["podAntiAffinity"], Value::Null);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn restored_namespace_of_a_single_member_comes_back() {
    comes_back(1);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn restored_namespace_of_three_members_comes_back() {
    comes_back(3);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn orphaned_objects_are_adopted_and_empty_volumes_stay_red() {
    let installed = Installed::start_with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &secure(1, IMAGE_3_6));
    main.until_ready();
    let (writer, pods, backup) = (Writer::for_etcd(&main, 1), pod_uids(&main, 1), back_up(&shop));
    let controller = |replicas: &str| {
        installed.kubectl(&["scale", "deployment/etcd-warden-controller", replicas]).ok()
    };
    controller("--replicas=0");
    installed
        .kubectl(&[
            "wait",
            "pods",
            "--selector=app.kubernetes.io/component=controller",
            "--for=delete",
        ])
        .ok();
    shop.kubectl(&["annotate", "etcd", "main", "etcd-warden.dev/allow-quorum-loss=true"]).ok();
    shop.kubectl(&[
        "patch",
        "etcd",
        "main",
        "--type=merge",
        r#"--patch={"metadata":{"finalizers":null}}"#,
    ])
    .ok();
    shop.kubectl(&["delete", "etcd", "main", "--cascade=orphan"]).ok();
    controller("--replicas=1");
    Etcd::create(&shop, "main", &secure(1, IMAGE_3_6)).until_ready();
    let (_, rejected) = writer.nothing_is_lost_by(&main, 0);
    assert_eq!((pod_uids(&main, 1), rejected), (pods, String::new()));

    lose_namespace(&shop, &backup);
    shop.bed.kubectl(&["delete", "pv", "--all"]).ok();
    restore(&shop, &without_volumes(&backup));
    main.until(
        "DataVolumesReady",
        "False",
        "every member of this Etcd has lost its data. Unless a retained PV or a joined Etcd still \
         has it, restore a backup",
    );
    assert_eq!(
        (main.condition("Ready").0.as_str(), &main.object()["status"]["ready"]),
        ("False", &json!(false))
    );
}

fn clone_volume(original: &Etcd<'_>, copy: &Etcd<'_>, ordinal: u32) {
    copy.shop
        .kubectl(&["wait", "pvc", &copy.claim(ordinal), "--for=jsonpath={.status.phase}=Bound"])
        .ok();
    Volume::for_member(copy, ordinal).clone_from_volume(&Volume::for_member(original, ordinal));
}

/// Makes a copy a cluster of its own, as the manual says.
fn recover_copy(staging: &Namespace<'_>) {
    let mut shell = Shell::new(staging, IMAGE_3_6);
    shell.variables.push(("CONFIRM", "--yes".to_owned()));
    shell.run(&Shell::block("Copy a namespace", 0).replace("staging", "shop")).ok();
}

/// Copies the volumes, and with `has_objects` all objects, into another namespace.
fn copy_stays_apart(wanted: &Value, has_objects: bool) {
    let installed = Installed::with_controller();
    let [shop, staging] = [installed.namespace(), installed.namespace()];
    let main = Etcd::create(&shop, "main", wanted);
    main.until_ready();
    let writer = Writer::for_etcd(&main, 1);
    writer.until_more_than(20);
    let (written, formed) = (writer.count(), main.members(0));
    let backup = without_volumes(&back_up(&shop));
    let (claims, others): (Vec<Value>, Vec<Value>) =
        backup.into_iter().partition(|object| object["kind"] == "PersistentVolumeClaim");
    let members = if has_objects { 3 } else { 1 };
    restore(&staging, &claims[..members]);
    let copy = main.in_namespace(&staging);
    for (ordinal, _) in (0..).zip(&claims[..members]) {
        clone_volume(&main, &copy, ordinal);
    }
    if has_objects {
        restore(&staging, &others);
    } else {
        Etcd::create(&staging, "main", &spec(1, IMAGE_3_6));
    }
    copy.until("DataVolumesReady", "False", &format!("is a copy from the namespace {}", shop.name));
    super::surroundings::until_hindered(&copy, "etcd-warden recover main");
    let log = eventually(SOON, "the agent of main-0 waits", || {
        let log = staging.kubectl(&["logs", "main-0", "--container=etcd"]).attempt()?;
        if log.contains("is a copy") { Ok(log) } else { Err(log) }
    });
    assert!(!log.contains("raft"), "etcd has started");
    let put = etcdctl(&copy, &["put", "color", "red"]);
    assert_eq!(main.get(0, "color"), "", "etcdctl in the copy has written to the original");
    let error = put.rejected();
    assert!(error.contains("etcd hasn't started in main-0"), "{error}");

    recover_copy(&staging);
    copy.until_ready();
    assert!(count_written(&copy) >= written);
    etcdctl(&copy, &["put", "color", "red"]).ok();
    assert_eq!(copy.get(0, "color"), "red");
    assert_ne!(copy.members(0).0, formed.0);
    assert_eq!((main.get(0, "color"), main.members(0)), (String::new(), formed));
    let (_, rejected) = writer.nothing_is_lost_by(&main, 0);
    assert_eq!(rejected, "");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn cloned_volume_waits_and_becomes_a_cluster_of_its_own() {
    copy_stays_apart(&spec(3, IMAGE_3_6), false);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn copied_namespace_waits_and_becomes_a_cluster_of_its_own() {
    copy_stays_apart(&secure(3, IMAGE_3_6), true);
}

/// The webhook accepts the same prefix, since the Secret in another namespace may be for another
/// account.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn recovered_copy_leaves_the_originals_backups_alone() {
    let installed = Installed::with_controller();
    let [shop, staging] = [installed.namespace(), installed.namespace()];
    let mut wanted = spec(1, IMAGE_3_6);
    wanted["backup"] = backed_up(&shop)["backup"].take();
    let main = Etcd::create(&shop, "main", &wanted);
    main.until("BackupReady", "True", "every second from ");
    let writer = Writer::for_etcd(&main, 1);
    writer.until_more_than(20);
    let mut backup = without_volumes(&back_up(&shop));
    backup.retain(|object| {
        object["kind"] == "PersistentVolumeClaim" || object["metadata"]["name"] == "backups"
    });
    restore(&staging, &backup);
    let copy = main.in_namespace(&staging);
    clone_volume(&main, &copy, 0);
    Etcd::create(&staging, "main", &wanted);
    copy.until("DataVolumesReady", "False", "is a copy from the namespace");

    recover_copy(&staging);
    let original = format!("belongs to cluster {:x}", main.members(0).0);
    copy.until("BackupReady", "False", &original);
    let directories = shop.exec("s3", &["ls", "/data/backups/shop/main/warden"]).ok();
    assert_eq!(directories.trim(), format!("{:x}", main.members(0).0));
    main.until("BackupReady", "True", "every second from ");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn restore_after_gitops_was_faster_follows_the_manual() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &secure(1, IMAGE_3_6));
    main.until_ready();
    etcdctl(&main, &["put", "color", "red"]).ok();
    let read_secrets =
        || shop.kubectl(&["get", "secrets", "--output=jsonpath={.items[*].data}"]).ok();
    let secrets = read_secrets();
    let snapshot = Volume::for_member(&main, 0).snapshot();
    let backup = without_volumes(&back_up(&shop));
    lose_namespace(&shop, &backup);
    Etcd::create(&shop, "main", &secure(1, IMAGE_3_6)).until_ready();
    restore(&shop, &backup);
    assert_eq!(main.get(0, "color"), "");

    Shell::new(&shop, IMAGE_3_6).follow("If GitOps was faster", 0);
    snapshot.provide(&shop.name, &main.claim(0));
    restore(&shop, &backup);
    main.until_ready();
    assert_eq!(main.get(0, "color"), "red");
    assert_eq!(read_secrets(), secrets);
}
