//! Members move to volumes of another class, or to smaller ones.

use std::time::Duration;

use serde_json::{Value, json};

use super::interrupted::while_killing;
use crate::harness::{Etcd, IMAGE_3_6, Installed, Namespace, Writer, eventually, secure, spec};
use crate::seed::seed;

const SOON: Duration = Duration::from_mins(2);
const IN_THE_END: Duration = Duration::from_mins(10);

/// Returns class and size of each claim.
fn claims(shop: &Namespace<'_>) -> String {
    shop.kubectl(&[
        "get",
        "pvc",
        "--output=jsonpath={range .items[*]}{.spec.storageClassName} \
         {.status.capacity.storage};{end}",
    ])
    .ok()
}

/// Waits until the operation has succeeded, and calls `meanwhile` with each status.
fn until_moved(main: &Etcd<'_>, meanwhile: impl Fn(&Value)) {
    eventually(IN_THE_END, "all members have moved", || {
        let status = main.object()["status"].take();
        meanwhile(&status);
        let mut operations = status["operations"].as_array().into_iter().flatten();
        let has_moved = operations.any(|operation| {
            operation["type"] == "replaceVolumes" && operation["state"] == "Succeeded"
        });
        if has_moved { Ok(()) } else { Err(status["operations"].to_string()) }
    });
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn members_move_to_another_class_under_kills() {
    let installed = &Installed::start_with_controller();
    let shop = installed.namespace();
    let class = json!({
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": "fast"},
        "provisioner": "kubernetes.io/host-path",
    });
    shop.apply(&class.to_string());
    let main = Etcd::create(&shop, "main", &secure(3, IMAGE_3_6));
    main.until_ready();
    let (writer, formed, pods) = (
        Writer::for_etcd(&main, 1),
        main.members(0),
        [0, 1, 2].map(|ordinal| main.pod_uid(ordinal)),
    );
    let error = shop
        .kubectl(&[
            "patch",
            "etcd",
            "main",
            "--type=merge",
            r#"--patch={"spec":{"storageClass":"fast"}}"#,
        ])
        .rejected();
    assert!(error.contains("replaceVolumes"), "{error}");

    main.change(&json!({"storageClass": "fsat", "replaceVolumes": true}));
    main.until("AllMembersUpdated", "False", "kubectl describe pvc main-main-3");
    writer.until_more_than(writer.count() + 10);
    assert_eq!(
        (main.members(0), [0, 1, 2].map(|ordinal| main.pod_uid(ordinal))),
        (formed.clone(), pods)
    );

    main.change(&json!({"storageClass": "fast"}));
    while_killing(installed, &main, seed(), [15_000, 40_000], || until_moved(&main, |_| {}));
    main.until_ready();
    assert_eq!(claims(&shop), "fast 64Mi;".repeat(3));
    assert_eq!((main.members(0).0, main.voters(0).len()), (formed.0, 3));
    println!("the longest pause of writes was {:.1?}", writer.longest_pause());
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_single_member_moves_to_a_smaller_volume_and_serves() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &secure(1, IMAGE_3_6));
    main.until_ready();

    let writer = Writer::for_etcd(&main, 1);
    main.change(&json!({"storageCapacity": "48Mi", "replaceVolumes": true}));
    until_moved(&main, |status| assert!(status["readyReplicas"].as_u64() >= Some(1), "{status}"));
    main.until_ready();

    assert_eq!(
        (claims(&shop).as_str(), main.voters(0)),
        ("standard 48Mi;", vec!["main-0".to_owned()])
    );
    main.until("Supported", "True", "");
    println!("the longest pause of writes was {:.1?}", writer.longest_pause());
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn wrong_storage_is_corrected_before_a_cluster_exists() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let with_class = |class: &str| {
        let mut wanted = spec(1, IMAGE_3_6);
        wanted["storageClass"] = class.into();
        wanted
    };
    let limited = installed.namespace();
    limited.kubectl(&["create", "quota", "storage", "--hard=requests.storage=1Gi"]).ok();
    let mut too_large = with_class("standard");
    too_large["storageCapacity"] = "64Gi".into();

    let large = Etcd::create(&limited, "large", &too_large);
    let misspelt =
        ["edited", "unset", "again"].map(|name| Etcd::create(&shop, name, &with_class("standrad")));
    for etcd in &misspelt {
        eventually(SOON, "the status names the class", || {
            let status = etcd.object()["status"].to_string();
            if status.contains("the StorageClass standrad") { Ok(()) } else { Err(status) }
        });
    }
    limited.kubectl(&["get", "statefulset", "large"]).ok();

    let [edited, unset, again] = misspelt;
    edited.change(&json!({"storageClass": "standard", "replaceVolumes": true}));
    unset.change(&json!({"storageClass": null, "replaceVolumes": true}));
    large.change(&json!({"storageCapacity": "64Mi"}));
    again.delete();
    again.until_gone();

    let again = Etcd::create(&shop, "again", &with_class("standard"));
    let command = eventually(SOON, "the status has a command", || {
        let (_, message) = again.condition("Stalled");
        let command = message.split_once("kubectl delete ").map(|(_, rest)| rest.to_owned());
        command.ok_or(message)
    });
    shop.kubectl(&["delete"].into_iter().chain(command.split(' ')).collect::<Vec<_>>()).ok();

    for etcd in [edited, unset, again, large] {
        etcd.until_ready();
    }
    assert_eq!(claims(&shop), "standard 64Mi;".repeat(3));
}
