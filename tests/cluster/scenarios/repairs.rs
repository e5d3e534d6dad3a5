//! Repairs while a disk or a link stays broken.

use std::time::Duration;

use serde_json::json;

use super::operations::refused;
use super::surroundings::until_hindered;
use super::upkeep::asked;
use crate::harness::{
    Container, Etcd, IMAGE_3_6, Installed, Namespace, Shell, Volume, Writer, eventually, secure,
    spec,
};

const SOON: Duration = Duration::from_mins(3);

/// Waits until `status` shows an outage with this remedy, once, on a screen of 100 columns and 24
/// lines.
pub(super) fn assert_one_screen(main: &Etcd<'_>, remedy: &str) {
    let shown = eventually(SOON, "status names the remedy once", || {
        let shown = main.shown();
        if shown.contains("main: down since") && shown.matches(remedy).count() == 1 {
            Ok(shown)
        } else {
            Err(shown)
        }
    });

    println!("{shown}");
    assert!(shown.lines().count() < 24);
    assert!(shown.lines().all(|line| line.chars().count() <= 100));
}

fn create_on_small_disks<'a>(shop: &'a Namespace<'a>, size: u32) -> (Etcd<'a>, [Volume<'a>; 3]) {
    let volumes =
        [0, 1, 2].map(|ordinal| Volume::with_size(shop, &format!("main-main-{ordinal}"), size));
    let mut spec = spec(3, IMAGE_3_6);
    spec["storageCapacity"] = "1Gi".into();
    let main = Etcd::create(shop, "main", &spec);
    main.until_ready();
    main.etcdctl(0, &["put", "kept", "yes"]).ok();
    (main, volumes)
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn member_on_a_read_only_disk_gets_a_new_volume() {
    let shop = Installed::with_controller().namespace();
    let (main, volumes) = create_on_small_disks(&shop, 400);
    let writer = Writer::for_etcd(&main, 1);
    Container::for_pod(&shop, "main-2").crash_with(&volumes[2], |volume| volume.remount("ro"));

    let rejection = refused(&main, &["replace-member", "main", "main-2", "--yes", "--timeout=1m"]);
    assert!(rejection.contains("--delete-volume"), "{rejection}");
    until_hindered(&main, "--delete-volume");
    assert!(!main.shown().contains("main: Running\n"));

    asked(&main, &["replace-member", "main", "main-2", "--yes", "--delete-volume", "--timeout=3m"]);
    main.until_ready();
    writer.nothing_is_lost_by(&main, 2);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn single_replica_on_a_read_only_disk_is_advised_to_scale_out() {
    let shop = Installed::with_controller().namespace();
    let (main, volumes) = create_on_small_disks(&shop, 400);
    main.delete();
    main.until_gone();
    eventually(SOON, "the pods are gone", || {
        shop.kubectl(&["get", "pods", "--output=name"]).ok().is_empty()
    });
    volumes[0].remount("ro");

    let mut single = spec(1, IMAGE_3_6);
    single["storageCapacity"] = "1Gi".into();
    Etcd::create(&shop, "main", &single);

    until_hindered(
        &main,
        "the stored data lists another number of voters, first set spec.replicas to 3",
    );
    main.change(&json!({"replicas": 3}));
    until_hindered(&main, "--delete-volume");
    asked(&main, &["replace-member", "main", "main-0", "--yes", "--delete-volume", "--timeout=3m"]);
    main.until_ready();
    assert_eq!(main.get(0, "kept"), "yes");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn voter_with_a_new_pvc_keeps_its_data_until_it_has_room() {
    let shop = Installed::with_controller().namespace();
    let (main, volumes) = create_on_small_disks(&shop, 170);
    let members = main.members(0);
    // The StatefulSet must not create a PVC of its own.
    shop.kubectl(&["create", "quota", "no-claims", "--hard=count/persistentvolumeclaims=2"]).ok();
    shop.kubectl(&["delete", "pvc/main-main-2", "pod/main-2"]).ok();
    shop.bed.kubectl(&["delete", "pv", &format!("{}-main-main-2", shop.name)]).ok();
    volumes[2].provide(&shop.name, "main-main-2");
    shop.kubectl(&["delete", "quota", "no-claims"]).ok();

    until_hindered(&main, "a join needs");
    assert_eq!(main.members(0), members);
    assert!(volumes[2].holds().contains(&"new.etcd".to_owned()));
    volumes[2].remount("size=400m");
    main.until_ready();
    assert_eq!(main.get(2, "kept"), "yes");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn discard_makes_room_for_a_member_that_waits_for_it() {
    let shop = Installed::with_controller().namespace();
    let (main, volumes) = create_on_small_disks(&shop, 170);
    main.change(&json!({"replicas": 2}));
    main.until_ready();
    main.change(&json!({"replicas": 3}));
    until_hindered(&main, "etcd-warden discard main");
    asked(&main, &["discard", "main", "--yes", "--timeout=2m"]);
    main.until_ready();

    assert_eq!(main.get(2, "kept"), "yes");
    assert!(!volumes[2].holds().contains(&"new.etcd.aside".to_owned()));
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn two_full_disks_are_named_as_the_cause() {
    let shop = Installed::with_controller().namespace();
    let (main, volumes) = create_on_small_disks(&shop, 170);
    Container::for_pod(&shop, "main-1").crash_with(&volumes[1], Volume::fill);
    Container::for_pod(&shop, "main-2").crash_with(&volumes[2], Volume::fill);
    until_hindered(&main, "enlarge the volume");

    assert_one_screen(&main, "spec.storageCapacity");
    for volume in &volumes {
        volume.remount("size=400m");
    }

    main.until_ready();
    assert_eq!(main.get(2, "kept"), "yes");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn broken_link_between_followers_holds_evictions() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &secure(3, IMAGE_3_6));
    main.until_ready();
    let writer = Writer::for_etcd(&main, 1);

    for ports in ["", "-p tcp --dport 2380"] {
        asked(&main, &["lead", "main", "main-0"]);
        let [one, other] = ["main-1", "main-2"].map(|pod| Container::for_pod(&shop, pod));
        one.drop_packets(&format!("-s {} {ports}", other.address));
        other.drop_packets(&format!("-s {} {ports}", one.address));
        main.until("AllMembersReady", "False", "main-1 can't reach main-2");

        assert_eq!(main.object()["status"]["ready"], false);
        assert!(main.shown().contains("but members can't reach each other"));
        eventually(SOON, "evictions wait", || main.may_evict(0).is_err());
        if ports.is_empty() {
            one.reconnect();
            other.reconnect();
        } else {
            // New pods have no such rules, so this is a repair.
            asked(&main, &["restart", "main", "--timeout=5m"]);
        }

        main.until_ready();
        eventually(SOON, "evictions are allowed", || main.may_evict(0));
    }

    writer.nothing_is_lost_by(&main, 2);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn replacement_that_no_agent_has_begun_can_be_cancelled() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &spec(3, IMAGE_3_6));
    main.until_ready();
    let members = main.members(0);
    let silent = Container::for_pod(&shop, "main-2");
    silent.cut_from_api_server();
    asked(&main, &["replace-member", "main", "main-2", "--yes", "--no-wait"]);
    eventually(SOON, "it is asked", || {
        main.object()["status"]["operations"][0]["stage"] == "Remove"
    });

    let said = asked(&main, &["cancel", "main"]);
    assert!(said.contains("two minutes"), "{said}");
    assert!(said.contains("is cancelled"), "{said}");

    eventually(SOON, "evictions are allowed", || main.may_evict(0));
    silent.reconnect();
    asked(&main, &["lead", "main", "main-2"]);
    assert_eq!(main.members(0), members);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn last_copy_on_a_deleted_pvc_is_retained_and_recovered() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &spec(3, IMAGE_3_6));
    main.until_ready();
    main.etcdctl(0, &["put", "kept", "yes"]).ok();
    shop.kubectl(&["delete", "pvc", "--all", "--wait=false"]).ok();
    shop.kubectl(&["delete", "pod", "main-1", "main-2", "--grace-period=1"]).ok();
    assert_one_screen(&main, "all steps: etcd-warden explain docs/deleted-pvc.md");
    let rejection = refused(&main, &["recover", "main", "--dry-run"]);
    assert!(rejection.contains("main-main-0"), "{rejection}");

    let bound = "for _ in {1..120}; do [[ $(kubectl get pvc main-main-0 -n shop) = *Bound* ]] && \
                 break; sleep 1; done";
    let steps =
        [Shell::block("No member can start", 0), bound, Shell::block("No member can start", 1)];
    Shell::new(&shop, IMAGE_3_6).run(&steps.join("\n")).ok();
    until_hindered(&main, "etcd-warden recover main");
    asked(&main, &["recover", "main", "--yes", "--timeout=4m"]);
    main.until_ready();
    assert_eq!(main.get(2, "kept"), "yes");
}
