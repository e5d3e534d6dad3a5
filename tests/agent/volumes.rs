//! Claims that are swapped, restored or lost. The tests check etcd's member list and its data.

use std::fs;

use etcd_warden::internal::member::{ClusterRecord, Volume, WaitReason};
use rustix::process::Signal;

use super::files::copy;
use super::shop::{Shop, etcd};

/// Bootstraps a cluster with three members, and writes a value.
async fn three() -> Shop {
    let mut shop = Shop::open(3, &etcd("3.6")).await;
    shop.form().await;
    shop.etcdctl(&shop.client_url(0), &["put", "k", "kept"]);
    shop
}

#[track_caller]
fn three_with_the_value(shop: &Shop, ordinal: u32) {
    let endpoint = shop.client_url(ordinal);
    assert_eq!(
        shop.members(&endpoint),
        (["main-0", "main-1", "main-2"].map(str::to_owned).to_vec(), Vec::new())
    );
    assert_eq!(shop.etcdctl(&endpoint, &["get", "k", "--print-value-only"]).trim(), "kept");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn swapped_claims_stop_both_and_are_named() {
    let mut shop = three().await;
    let ids = [1, 2].map(|ordinal| shop.report(ordinal).unwrap().id);
    let swap = |shop: &Shop| {
        let aside = shop.volume(8);
        fs::rename(shop.volume(1), &aside).unwrap();
        fs::rename(shop.volume(2), shop.volume(1)).unwrap();
        fs::rename(&aside, shop.volume(2)).unwrap();
    };

    for ordinal in [1, 2] {
        shop.end(ordinal, Signal::TERM);
    }

    swap(&shop);
    for ordinal in [1, 2] {
        shop.start(ordinal);
    }

    shop.until_waiting(1, WaitReason::ForeignData, &["PVC of pod main-1", "main-2"]).await;
    shop.until_waiting(2, WaitReason::ForeignData, &["PVC of pod main-2", "main-1"]).await;
    for ordinal in [1, 2] {
        shop.end(ordinal, Signal::TERM);
    }

    swap(&shop);
    for ordinal in [1, 2] {
        shop.start(ordinal);
    }
    for (ordinal, id) in (1..).zip(ids) {
        assert_eq!(shop.until_voter(ordinal).await.id, id);
    }
    three_with_the_value(&shop, 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_claim_restored_from_an_older_copy_is_a_lost_disk() {
    let mut shop = three().await;
    let before = shop.report(2).unwrap();
    shop.end(2, Signal::TERM);
    copy(&shop.volume(2), &shop.volume(7));
    shop.start(2);

    let restarted = shop.until_voter(2).await;
    assert!(matches!(restarted.volume, Volume::Data { starts: 2, .. }), "{restarted:?}");
    shop.end(2, Signal::TERM);
    shop.empty_volume(2);
    fs::rename(shop.volume(7), shop.volume(2)).unwrap();
    shop.start(2);

    let after = shop.until_voter(2).await;
    assert_ne!(after.id, before.id);
    assert!(shop.volume(2).join("new.etcd.aside").exists());
    three_with_the_value(&shop, 2);
}

/// Copies a volume while its member runs, as a snapshot of the storage does.
fn copy_running(shop: &Shop, ordinal: u32, to: &std::path::Path) {
    shop.signal(ordinal, false, Signal::STOP);
    copy(&shop.volume(ordinal), to);
    shop.signal(ordinal, false, Signal::CONT);
}

fn put_back(shop: &Shop, ordinal: u32, from: &std::path::Path) {
    shop.empty_volume(ordinal);
    fs::rename(from, shop.volume(ordinal)).unwrap();
}

/// Such a copy has the same number of starts, but its log is shorter than what the member has
/// acknowledged.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_claim_restored_from_a_copy_of_the_present_run_is_a_lost_disk() {
    let mut shop = three().await;
    let (before, aside) = (shop.report(2).unwrap(), shop.volume(7));
    copy_running(&shop, 2, &aside);
    shop.until(2, "came back", |report| report.role.is_some()).await;
    shop.etcdctl(&shop.client_url(0), &["put", "k", "later"]);
    shop.etcdctl(&shop.client_url(2), &["get", "k"]);
    shop.end(2, Signal::TERM);
    put_back(&shop, 2, &aside);
    shop.start(2);

    let after = shop.until_voter(2).await;
    assert_ne!(after.id, before.id);
    assert!(shop.volume(2).join("new.etcd.aside").exists());
    assert_eq!(
        shop.etcdctl(&shop.client_url(2), &["get", "k", "--print-value-only"]).trim(),
        "later"
    );
}

/// A backup tool that restores all claims does the same.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn restored_claims_of_all_members_have_a_working_remedy() {
    let mut shop = three().await;
    for ordinal in 0..3 {
        // Snapshots are of different moments.
        shop.etcdctl(&shop.client_url(ordinal), &["put", "copy", &ordinal.to_string()]);
        copy_running(&shop, ordinal, &shop.volume(10 + ordinal));
    }

    shop.etcdctl(&shop.client_url(0), &["put", "k", "later"]);
    (0..3).for_each(|ordinal| shop.end(ordinal, Signal::TERM));
    for ordinal in 0..3 {
        put_back(&shop, ordinal, &shop.volume(10 + ordinal));
        shop.start(ordinal);
    }

    for ordinal in 0..3 {
        let words =
            ["put back to an older state", "kubectl delete etcd main -n shop", "keeps the PVCs"];
        shop.until_waiting(ordinal, WaitReason::RolledBack, &words).await;
    }

    // Follows the advice: a new object with the same claims.
    (0..3).for_each(|ordinal| shop.end(ordinal, Signal::TERM));
    shop.create_again();
    (0..2).for_each(|ordinal| shop.start(ordinal));
    shop.until_waiting(0, WaitReason::RolledBack, &["main-2, whose data may be newer"]).await;
    shop.start(2);

    for ordinal in 0..3 {
        shop.until_voter(ordinal).await;
    }

    three_with_the_value(&shop, 1);
    assert_eq!(
        shop.etcdctl(&shop.client_url(0), &["get", "copy", "--print-value-only"]).trim(),
        "2"
    );
}

type Damage = (&'static str, fn(&std::path::Path));

/// What may have happened to the record next to the data: a later release wrote it, or it is cut
/// off, empty or gone.
const DAMAGES: [Damage; 5] = [
    ("a field of a later release", |path| {
        let text = fs::read_to_string(path).unwrap();
        fs::write(path, text.replacen('{', "{\"futureField\":1,", 1)).unwrap();
    }),
    ("half a file", |path| {
        let text = fs::read_to_string(path).unwrap();
        fs::write(path, &text[..text.len() / 2]).unwrap();
    }),
    ("an empty file", |path| fs::write(path, "").unwrap()),
    ("no file", |path| fs::remove_file(path).unwrap()),
    ("a directory", |path| {
        fs::remove_file(path).unwrap();
        fs::create_dir(path).unwrap();
    }),
];

async fn restarted_with(shop: &mut Shop, damage: Damage) {
    let (what, damage) = damage;
    let members = 0..shop.config.replicas;
    let ids: Vec<_> = members.clone().map(|ordinal| shop.report(ordinal).unwrap().id).collect();
    members.clone().for_each(|ordinal| shop.end(ordinal, Signal::TERM));

    for ordinal in members.clone() {
        damage(&shop.volume(ordinal).join("etcd-warden.json"));
        shop.start(ordinal);
    }

    for (ordinal, id) in members.zip(ids) {
        assert_eq!(shop.until_voter(ordinal).await.id, id, "{what}");
        assert!(!shop.volume(ordinal).join("new.etcd.aside").exists(), "{what}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_record_that_can_t_be_read_costs_one_member_nothing() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(1, &binary).await;
    shop.form().await;
    for damage in DAMAGES {
        restarted_with(&mut shop, damage).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn records_that_can_t_be_read_cost_three_members_nothing() {
    let mut shop = three().await;
    for damage in DAMAGES {
        restarted_with(&mut shop, damage).await;
    }
    three_with_the_value(&shop, 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn two_lost_volumes_are_reported_without_a_new_cluster() {
    let mut shop = three().await;
    for ordinal in [1, 2] {
        shop.end(ordinal, Signal::KILL);
        shop.empty_volume(ordinal);
        shop.start(ordinal);
    }

    for ordinal in [1, 2] {
        let report = shop.until(ordinal, "waited", |report| report.waiting.is_some()).await;
        assert_eq!(report.volume, Volume::Empty);
        let words = ["main-client", "is empty, where member", "once the others have a quorum"];
        shop.until_waiting(ordinal, WaitReason::DataLost, &words).await;
        assert!(!shop.volume(ordinal).join("new.etcd").exists());
    }

    let read = ["get", "k", "--print-value-only", "--consistency", "s"];
    assert_eq!(shop.etcdctl(&shop.client_url(0), &read).trim(), "kept");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn loss_of_all_volumes_is_reported_without_a_new_cluster() {
    let mut shop = three().await;
    for ordinal in 0..3 {
        shop.end(ordinal, Signal::KILL);
        shop.empty_volume(ordinal);
    }

    for ordinal in 0..3 {
        shop.start(ordinal);
    }

    for ordinal in 0..3 {
        shop.until_waiting(ordinal, WaitReason::DataLost, &["every member", "restore a backup"])
            .await;
        assert!(!shop.volume(ordinal).join("new.etcd").exists());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_recreated_object_goes_on_with_kept_volumes() {
    let mut shop = three().await;
    let cluster = shop.report(0).unwrap().cluster;
    for ordinal in 0..3 {
        shop.end(ordinal, Signal::TERM);
    }

    shop.create_again();
    shop.empty_volume(2);
    for ordinal in 0..3 {
        shop.start(ordinal);
    }
    for ordinal in 0..2 {
        assert_eq!(shop.until_voter(ordinal).await.cluster, cluster);
    }

    // The controller records the cluster that has a quorum. Only then can a member join that isn't
    // in it.
    shop.until_waiting(
        2,
        WaitReason::AwaitingBootstrap,
        &["has data already, and this volume is empty"],
    )
    .await;
    shop.api.put_map("main-cluster", &ClusterRecord { cluster: cluster.unwrap() }.data());

    for ordinal in 0..3 {
        assert_eq!(shop.until_voter(ordinal).await.cluster, cluster);
    }
    three_with_the_value(&shop, 2);
}
