//! What only the status knew returns from its record.

use std::time::Duration;

use serde_json::json;

use super::restored::{back_up, lose_namespace, restore};
use super::sizes::growing_volumes;
use super::surroundings::{command, until_hindered};
use crate::harness::{Etcd, IMAGE_3_6, Installed, Writer, eventually, joining, spec};

const SOON: Duration = Duration::from_mins(3);

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn restored_etcd_keeps_the_quota_of_its_autoscaling() {
    let shop = Installed::with_controller().namespace();
    let mut wanted = spec(1, IMAGE_3_6);
    wanted["storageClass"] = growing_volumes(&shop, 1, 192).into();
    wanted["storageCapacity"] = "192Mi".into();
    wanted["etcd"]["quota"] = "4Mi".into();
    wanted["autoscaling"] = json!({"storage": {"maxQuota": "16Mi"}});
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    eventually(SOON, "the database has 65 % of its quota", || {
        main.script(0, "for key in 1 2 3 4; do head -c 50000 /dev/zero | etcdctl put $key; done");
        main.endpoint_status(0)["dbSize"].as_u64() > Some(2_730_000)
    });
    eventually(SOON, "the quota has risen", || main.endpoint_status(0)["dbSizeQuota"] == 8 << 20);
    // The database alone must not lead autoscaling to the same quota again.
    main.etcdctl(0, &["del", "", "--from-key"]).ok();
    command(&main, "compact", &[]).ok();
    main.etcdctl(0, &["defrag"]).ok();

    let backup = back_up(&shop);
    lose_namespace(&shop, &backup);
    restore(&shop, &backup);
    main.until_ready();
    assert_eq!(main.endpoint_status(0)["dbSizeQuota"], 8 << 20);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn restored_etcd_knows_that_its_move_has_ended() {
    let installed = Installed::with_controller();
    let [shop, former] = [installed.namespace(), installed.namespace()];
    let old = Etcd::create(&former, "old", &spec(1, IMAGE_3_6));
    old.until_ready();
    let source = format!("{:x}", old.members(0).1[0].id);
    let main = Etcd::create(&shop, "main", &joining(1, IMAGE_3_6, &old.as_source()));
    main.until_joined();
    main.etcdctl(0, &["put", "color", "red"]).ok();
    eventually(SOON, "the source's member is removed", || {
        main.etcdctl(0, &["member", "remove", &source]);
        main.voters(0) == ["main-0"]
    });
    main.until("SourcesLeft", "True", "");

    let backup = back_up(&shop);
    lose_namespace(&shop, &backup);
    restore(&shop, &backup);
    main.until_joined();
    main.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
    main.until_ready();
    assert_eq!(main.get(0, "color"), "red");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn operation_ends_although_each_stage_loses_the_status() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &spec(1, IMAGE_3_6));
    main.until_ready();
    let writer = Writer::for_etcd(&main, 1);
    shop.kubectl(&["delete", "pvc", &main.claim(0), "--wait=false"]).ok();
    main.until("DataVolumesReady", "False", "");
    command(&main, "rescue-volumes", &["--no-wait"]).ok();

    let mut stages = Vec::new();
    eventually(2 * SOON, "the operation succeeds", || {
        let operation = main.object()["status"]["operations"][0].clone();
        if operation["stage"].is_string() && !stages.contains(&operation["stage"]) {
            stages.push(operation["stage"].clone());
            shop.kubectl(&[
                "patch",
                "etcd",
                "main",
                "--subresource=status",
                "--type=merge",
                r#"--patch={"status":null}"#,
            ])
            .ok();
        }

        operation["state"] == "Succeeded"
    });

    assert_eq!(stages, ["Spare", "Remove", "Join", "Retire"]);
    main.until_ready();
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn member_without_volume_and_record_asks_for_a_restore() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &spec(1, IMAGE_3_6));
    main.until_ready();
    shop.kubectl(&["delete", "pvc/main-main-0", "pod/main-0"]).ok();
    shop.kubectl(&["delete", "configmap/main-cluster"]).ok();
    eventually(SOON, "the record returns", || {
        shop.kubectl(&["get", "configmap/main-cluster"]).attempt()
    });
    until_hindered(&main, "restore a backup");

    assert!(command(&main, "recover", &["--dry-run"]).rejected().contains("No member has data"));
    assert!(
        command(&main, "rescue-volumes", &[]).rejected().contains("no deleted PVC has data left")
    );
}
