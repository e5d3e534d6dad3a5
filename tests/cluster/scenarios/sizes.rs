//! Volumes that grow, and members that get other CPU and memory, while clients write.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{Etcd, IMAGE_3_6, Installed, Namespace, Writer, eventually, secure};

const SOON: Duration = Duration::from_mins(3);

/// Creates a class of volumes that can grow, and these volumes.
pub(super) fn growing_volumes(shop: &Namespace<'_>, count: u32, mebibytes: u64) -> String {
    let class = format!("growing-{}", shop.name);
    let storage_class = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": class},
        "provisioner": "kubernetes.io/no-provisioner", "allowVolumeExpansion": true,
    });
    let volume = |number: u32| {
        let driver =
            json!({"driver": "local/growing", "options": {"bytes": (mebibytes << 20).to_string()}});
        json!({
            "apiVersion": "v1",
            "kind": "PersistentVolume",
            "metadata": {"name": format!("{class}-{number}")},
            "spec": {
                "capacity": {"storage": format!("{mebibytes}Mi")}, "accessModes": ["ReadWriteOnce"],
                "storageClassName": class,
                "persistentVolumeReclaimPolicy": "Retain",
                "flexVolume": driver,
            },
        })
    };

    let items: Vec<Value> = (0..count).map(volume).chain([storage_class]).collect();
    shop.apply(&json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string());
    class
}

/// Waits until the volumes of three members have grown to 256Mi.
pub(super) fn until_grown(etcd: &Etcd<'_>, deadline: Duration) {
    eventually(deadline, "all volumes have grown", || {
        let sizes = ["get", "pvc", "--output=jsonpath={.items[*].status.capacity.storage}"];
        let sizes = etcd.shop.kubectl(&sizes).ok();
        if sizes == "256Mi 256Mi 256Mi" { Ok(()) } else { Err(sizes) }
    });
}

/// Returns the size of a member's file system in mebibytes, as its container sees it.
fn size(etcd: &Etcd<'_>, ordinal: u32) -> u64 {
    let shown = etcd.shop.exec(&etcd.pod_name(ordinal), &["df", "-m", "/var/etcd/data"]).ok();
    shown.lines().last().unwrap().split_whitespace().nth(1).unwrap().parse().unwrap()
}

/// The disk of one member is full before.
#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn volumes_grow_while_clients_write() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let mut wanted = secure(3, IMAGE_3_6);
    wanted["storageClass"] = growing_volumes(&shop, 3, 192).into();
    wanted["storageCapacity"] = "192Mi".into();
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    let before = main.members(0);
    let writer = Writer::for_etcd(&main, 1);
    let full = shop.exec("main-2", &["sh", "-c", "cat /dev/zero >/var/etcd/data/much"]);
    assert!(full.stderr.contains("No space left"), "{full:?}");

    main.change(&json!({"storageCapacity": "256Mi"}));
    until_grown(&main, SOON);
    main.until("AllMembersUpdated", "True", "");
    main.until_ready();
    assert_eq!([0, 1, 2].map(|ordinal| size(&main, ordinal)), [256; 3]);
    assert_eq!(main.members(0), before);
    println!("the longest pause of writes was {:.1?}", writer.longest_pause());
    writer.nothing_is_lost_by(&main, 2);

    main.change(&json!({"storageCapacity": "128Mi"}));
    main.until("Supported", "False", "volumes can't shrink");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn class_that_can_not_grow_is_told_in_the_api_servers_words() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &secure(1, IMAGE_3_6));
    main.until_ready();
    main.change(&json!({"storageCapacity": "128Mi"}));
    main.until(
        "Supported",
        "False",
        "the storageclass that provisions the pvc must support resize",
    );

    // Other changes are carried out all the same.
    main.change(&json!({"etcd": {"snapshotCount": 5000}}));
    main.until_ready();
}

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn members_get_other_cpu_and_memory_without_a_restart() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let resources = |cpu: &str, memory: &str| {
        json!({
            "requests": {"cpu": cpu, "memory": memory},
            "limits": {"memory": "1Gi"}
        })
    };
    let mut wanted = secure(3, IMAGE_3_6);
    wanted["etcd"]["resources"] = resources("10m", "16Mi");
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    let pods = || [0, 1, 2].map(|ordinal| main.pod_uid(ordinal));
    let (before, writer) = (pods(), Writer::for_etcd(&main, 1));

    main.change(&json!({"etcd": {"resources": resources("20m", "32Mi")}}));
    eventually(SOON, "all members have the new resources", || {
        let status =
            [0, 1, 2].map(|ordinal| main.pod(ordinal)["status"]["containerStatuses"][0].clone());
        let has_them = |status: &Value| {
            status["resources"]["requests"] == json!({"cpu": "20m", "memory": "32Mi"})
        };
        if status.iter().all(has_them) { Ok(()) } else { Err(format!("{status:?}")) }
    });
    main.until_ready();
    assert_eq!(pods(), before);
    let restarts = shop.kubectl(&[
        "get",
        "pods",
        "--output=jsonpath={.items[*].status.containerStatuses[*].restartCount}",
    ]);
    assert!(restarts.ok().split(' ').all(|count| count == "0"));

    // A limit can't be removed while a pod runs.
    main.change(&json!({"etcd": {"resources": {"limits": null}}}));
    eventually(SOON, "all pods are replaced", || {
        let after = pods();
        if after.iter().all(|pod| !pod.is_null() && !before.contains(pod)) {
            Ok(())
        } else {
            Err(format!("{after:?}"))
        }
    });
    main.until_ready();
    writer.nothing_is_lost_by(&main, 2);
}
