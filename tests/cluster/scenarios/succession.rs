//! A new cluster succeeds a damaged one, in the same pods and volumes.

use std::time::Duration;

use serde_json::{Value, json};

use super::backups::{backed_up, without_proxy};
use super::operations::refused;
use super::upkeep::asked;
use crate::harness::{Etcd, IMAGE_3_6, Installed, Output, Volume, Writer, eventually, secure};

const SOON: Duration = Duration::from_mins(2);

fn has_former_data(volume: &Volume<'_>) -> bool {
    volume.holds().iter().any(|name| name.starts_with("former-"))
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn one_of_three_disks_is_enough_and_the_others_never_serve_again() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &secure(3, IMAGE_3_6));
    main.until_ready();
    main.etcdctl(2, &["put", "first", "write"]).ok();
    assert!(refused(&main, &["recover", "main", "--yes"]).contains("has a quorum"));
    main.lead(0, &[0, 1, 2].map(|ordinal| main.client_url(ordinal)));
    let writer = Writer::for_etcd(&main, 1);
    writer.until_more_than(20);
    let (cluster, _) = main.members(2);
    let lost = [0, 1].map(|ordinal| Volume::for_member(&main, ordinal));
    lost.iter().for_each(Volume::empty);
    shop.kubectl(&["delete", "pods", "main-0", "main-1"]).ok();
    for pod in ["main-0", "main-1"] {
        main.until("Ready", "False", &format!("pod {pod} is empty"));
    }
    let shown = asked(&main, &["recover", "main", "--dry-run"]);
    assert!(shown.contains("main-1: its volume is empty"), "{shown}");
    assert!(shown.contains("main-2: data of cluster"), "{shown}");
    assert!(refused(&main, &["recover", "main"]).contains("add --yes"));
    assert!(
        refused(&main, &["recover", "main", "--yes", "--from", "main-1"])
            .contains("has no readable data")
    );

    asked(&main, &["recover", "main", "--yes"]);
    main.until_ready();
    assert_ne!(main.members(0).0, cluster);
    writer.nothing_is_lost_by(&main, 0);

    // Together, the old disks are a quorum of the former cluster.
    lost.iter().for_each(Volume::put_back);
    shop.kubectl(&["delete", "pods", "main-0", "main-1"]).ok();
    eventually(SOON, "their data is set aside", || lost.iter().all(has_former_data));
    main.until("Ready", "False", "pod main-1 is empty");
    assert!(
        !main
            .etcdctl(0, &["get", "first", "--command-timeout=2s", "--consistency=s"])
            .status
            .success()
    );
    asked(&main, &["recover", "main", "--yes"]);
    assert_eq!(main.get(0, "first"), "write");

    let error = refused(&main, &["discard", "main", "--yes"]);
    assert!(error.contains("name one of the former clusters"), "{error}");
    asked(&main, &["discard", "main", &format!("{cluster:x}"), "--yes"]);
    assert!(!lost[0].holds().contains(&format!("former-{cluster:x}")));
    assert!(
        refused(&main, &["revert", "main", &format!("{cluster:x}"), "--yes"])
            .contains("name one of")
    );
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_backup_is_restored_without_members_or_quorum_and_never_in_vain() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &backed_up(&shop));
    let run = |arguments: &[&str]| {
        Output::run(
            &mut without_proxy(main.program(&[arguments, &["--namespace", &shop.name]].concat())),
            "",
        )
    };
    main.until_ready();
    main.until("BackupReady", "True", "every second from ");
    let writer = Writer::for_etcd(&main, 1);
    let (cluster, _) = main.members(0);
    let error = run(&["restore", "main", "--yes", "--unchecked", "--at", "2026-01-02T00:00:00Z"])
        .rejected();
    assert!(error.contains("the cluster wasn't replaced"), "{error}");
    main.until_ready();
    assert_eq!(main.members(0).0, cluster);
    writer.nothing_is_lost_by(&main, 0);

    main.etcdctl(0, &["put", "color", "blue"]).ok();
    let revision: Value =
        serde_json::from_str(&main.etcdctl(0, &["get", "color", "--write-out=json"]).ok()).unwrap();
    main.etcdctl(0, &["put", "color", "red"]).ok();
    let hibernates =
        || eventually(SOON, "it hibernates", || main.object()["status"]["phase"] == "Hibernated");
    main.change(&json!({"replicas": 0}));
    hibernates();
    run(&["restore", "main", "--yes", "--revision", &revision["header"]["revision"].to_string()])
        .ok();
    hibernates();
    main.change(&json!({"replicas": 3}));
    main.until_ready();
    assert_eq!(main.get(1, "color"), "blue");

    main.etcdctl(0, &["put", "color", "green"]).ok();
    run(&["backup", "now", "main"]).ok();
    (0..3).for_each(|ordinal| Volume::for_member(&main, ordinal).empty());
    shop.kubectl(&["delete", "pods", "main-0", "main-1", "main-2"]).ok();
    main.until("Ready", "False", "has lost its data");
    let error = run(&["recover", "main", "--yes"]).rejected();
    assert!(error.contains("No member has data to recover from"), "{error}");
    assert!(error.contains("etcd-warden explain docs/recover.md"), "{error}");
    run(&["restore", "main", "--yes"]).ok();
    assert_eq!(main.get(1, "color"), "green");

    // After a disaster, the Etcd starts empty without a store, and gets its former store later.
    main.until("BackupReady", "True", "every second from ");
    let (cluster, wanted) = (format!("{:x}", main.members(0).0), main.object()["spec"].clone());
    main.delete();
    main.until_gone();
    shop.kubectl(&["delete", "pvc", "--selector=app.kubernetes.io/part-of=main"]).ok();
    let mut without_store = wanted.clone();
    without_store["backup"] = json!({});
    let main = Etcd::create(&shop, "main", &without_store);
    main.until_ready();
    main.change(&json!({"backup": wanted["backup"]}));
    let notice = format!("restore with --cluster {cluster}");
    main.until_within(3 * SOON, "BackupReady", "False", &notice);
    main.until_within(3 * SOON, "AllMembersUpdated", "True", "");
    assert!(run(&["restore", "main", "--yes"]).rejected().contains("competing timelines"));
    run(&["restore", "main", "--yes", "--cluster", &cluster]).ok();
    assert_eq!(main.get(1, "color"), "green");
    main.until("BackupReady", "True", "every second from ");
}
