//! Restores from volume snapshots that were taken one after the other.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};

use super::restored::{back_up, lose_namespace, restore, without_volumes};
use super::surroundings::{command, until_hindered};
use crate::harness::{Etcd, IMAGE_3_6, Installed, Volume, eventually, joining, spec};

const SOON: Duration = Duration::from_mins(2);

/// Restores the objects of N members, whose PVCs wait for the returned volumes. Each has its
/// ordinal in the key `moment`.
fn restore_objects<'a, const N: usize>(main: &Etcd<'a>, ordinals: [u32; N]) -> [Volume<'a>; N] {
    let shop = main.shop;
    let mut backup = without_volumes(&back_up(shop));
    let snapshots = ordinals.map(|ordinal| {
        main.script(
            ordinal,
            &format!("for n in $(seq 20); do etcdctl put moment {ordinal} || exit; done"),
        )
        .ok();
        Volume::for_member(main, ordinal).snapshot()
    });

    lose_namespace(shop, &backup);
    for claim in backup.iter_mut().filter(|object| object["kind"] == "PersistentVolumeClaim") {
        claim["spec"]["volumeName"] =
            format!("{}-{}", shop.name, claim["metadata"]["name"].as_str().unwrap()).into();
    }

    restore(shop, &backup);
    snapshots
}

fn provide(main: &Etcd<'_>, snapshots: &[Volume<'_>], ordinal: u32) {
    snapshots[ordinal as usize].provide(&main.shop.name, &main.claim(ordinal));
    eventually(SOON, "its agent reports", || {
        main.pod(ordinal)["metadata"]["annotations"]["etcd-warden.dev/member-report"].is_string()
    });
}

fn assert_consistent(main: &Etcd<'_>, moment: &str) {
    main.until_ready();
    let hashes = [0, 1, 2].map(|ordinal| {
        assert_eq!(main.get(ordinal, "moment"), moment);
        let log = main.shop.kubectl(&["logs", &main.pod_name(ordinal), "--container=etcd"]).ok();
        assert!(!log.contains("panic"), "{log}");
        let answer = main.etcdctl(ordinal, &["endpoint", "hashkv", "--write-out=json"]).ok();
        serde_json::from_str::<Value>(&answer).unwrap()[0]["HashKV"]["hash"].as_u64().unwrap()
    });
    assert_eq!(BTreeSet::from(hashes).len(), 1, "{hashes:?}");
}

fn restore_in_order(order: [u32; 3]) {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &spec(3, IMAGE_3_6));
    main.until_ready();
    let members = main.members(0);
    let snapshots = restore_objects(&main, [0, 1, 2]);
    provide(&main, &snapshots, order[0]);
    provide(&main, &snapshots, order[1]);
    main.etcdctl(order[1], &["put", "early", "yes"]).rejected();
    provide(&main, &snapshots, order[2]);

    assert_consistent(&main, "2");
    assert_eq!(main.members(0), members);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn newest_snapshot_arrives_first() {
    restore_in_order([2, 0, 1]);
    restore_in_order([2, 1, 0]);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn newest_snapshot_arrives_second() {
    restore_in_order([0, 2, 1]);
    restore_in_order([1, 2, 0]);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn newest_snapshot_arrives_last() {
    restore_in_order([0, 1, 2]);
    restore_in_order([1, 0, 2]);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn snapshot_that_arrives_after_a_recovery_is_set_aside() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &spec(3, IMAGE_3_6));
    main.until_ready();
    let snapshots = restore_objects(&main, [0, 1, 2]);
    provide(&main, &snapshots, 0);
    provide(&main, &snapshots, 1);
    until_hindered(&main, "etcd-warden recover main");
    super::repairs::assert_one_screen(&main, "etcd-warden recover main");
    command(&main, "recover", &["--yes", "--timeout=4m"]).ok();
    provide(&main, &snapshots, 2);
    assert_consistent(&main, "1");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn snapshot_from_before_a_promotion_names_the_recovery() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &spec(2, IMAGE_3_6));
    main.until_ready();
    let snapshots = restore_objects(&main, [0, 1]);
    snapshots[1].list_as_learner("main-1");
    provide(&main, &snapshots, 0);
    provide(&main, &snapshots, 1);
    main.change(&json!({"replicas": 1}));
    until_hindered(&main, "have none, recover without it");
    until_hindered(&main, "etcd-warden recover main");
    command(&main, "recover", &["--yes", "--timeout=4m"]).ok();
    main.until_ready();

    assert!(!main.get(0, "moment").is_empty());
    let left = shop.events("MemberLeft").join("\n");
    assert!(left.contains("main-0 has left"), "{left}");
    assert!(!left.contains("delete pvc main-main-0"), "{left}");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn shared_cluster_returns_without_one_of_four_snapshots() {
    let shop = Installed::with_controller().namespace();
    let old = Etcd::create(&shop, "old", &spec(2, IMAGE_3_6));
    old.until_ready();
    let mut source = old.as_source();
    let second = source["members"][0].to_string().replace("old-0", "old-1");
    source["members"].as_array_mut().unwrap().push(serde_json::from_str(&second).unwrap());
    let main = Etcd::create(&shop, "main", &joining(2, IMAGE_3_6, &source));
    main.until_joined();

    // The Etcd that has the member with the lowest id starts two volumes, and the other only one.
    let (_, members) = main.members(0);
    let lowest = &members.iter().min_by_key(|member| member.id).unwrap().name;
    let (short, whole) = if lowest.starts_with("old") { (&old, &main) } else { (&main, &old) };

    let mut backup = without_volumes(&back_up(&shop));
    let kept = [(short, 0), (whole, 1), (whole, 0)];
    let snapshots = kept.map(|(etcd, ordinal)| {
        let puts = format!(
            "for n in $(seq 20); do etcdctl put last {} || exit; done",
            etcd.claim(ordinal)
        );
        etcd.script(ordinal, &puts).ok();
        Volume::for_member(etcd, ordinal).snapshot()
    });
    lose_namespace(&shop, &backup);

    for claim in backup.iter_mut().filter(|object| object["kind"] == "PersistentVolumeClaim") {
        let name = claim["metadata"]["name"].as_str().unwrap().to_owned();
        if name != short.claim(1) {
            claim["spec"]["volumeName"] = format!("{}-{name}", shop.name).into();
        }
    }
    restore(&shop, &backup);
    for ((etcd, ordinal), snapshot) in kept.into_iter().zip(&snapshots) {
        snapshot.provide(&shop.name, &etcd.claim(ordinal));
    }

    for etcd in [short, whole] {
        etcd.until_ready();
        assert_eq!(
            [0, 1].map(|ordinal| etcd.get(ordinal, "last")),
            [0, 0].map(|it| whole.claim(it))
        );
    }
}
