//! A member never takes an id that was removed, joins a cluster that isn't its own, or takes the
//! entry of another member with its name.

use std::fs;
use std::time::Duration;

use etcd_warden::internal::member::{
    ClusterRecord, REMOVAL_REQUEST, RemovalRequest, Report, WaitReason, encode,
};
use rustix::process::Signal;

use super::network::Node;
use super::shop::{Shop, etcd};
use super::source::Traits;
use super::writer::{Writer, until};

/// etcd asks one peer for the member list. A peer that lags behind still lists a member that was
/// removed a moment ago.
async fn replace_a_disk_while_a_follower_lags(minor: &str) {
    let binary = etcd(minor);
    let mut shop = Shop::open(3, &binary).await;
    shop.connect(0).await;
    shop.form().await;
    shop.network.delay_raft(Node::Member(0), Duration::from_millis(700));

    // A Service leads to any member. If it led to the one that lags behind, the agent would wait.
    shop.service = Some(shop.address(1));
    for _ in 0..2 {
        let before = shop.report(2).unwrap().id;
        shop.end(2, Signal::KILL);
        shop.empty_volume(2);
        shop.start(2);

        assert_ne!(shop.until_voter(2).await.id, before);
        let all = ["main-0", "main-1", "main-2"].map(str::to_owned).to_vec();
        assert_eq!(shop.members(&shop.client_url(1)), (all, Vec::new()));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_lost_disk_is_replaced_while_a_follower_lags_3_5() {
    replace_a_disk_while_a_follower_lags("3.5").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_lost_disk_is_replaced_while_a_follower_lags_3_6() {
    replace_a_disk_while_a_follower_lags("3.6").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_lost_disk_is_replaced_while_a_follower_lags_3_7() {
    replace_a_disk_while_a_follower_lags("3.7").await;
}

/// The Service may be an `ExternalName` Service that was kept for clients.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_cluster_at_the_own_service_is_not_joined_without_a_source() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(1, &binary).await;
    shop.source(1, &binary).await;
    shop.config.source = None;
    shop.service = Some(shop.source_address(1));
    shop.render();
    shop.start(0);
    shop.until_waiting(0, WaitReason::SourceMismatch, &["main-client", "not joined"]).await;
    shop.give_word_to(0, 1);
    shop.until_waiting(0, WaitReason::SourceMismatch, &["main-client", "not joined"]).await;

    assert_eq!(shop.members(&shop.source_url(1)), (vec!["source-1".to_owned()], Vec::new()));
    shop.service = None;
    shop.names_have_changed();
    shop.until_voter(0).await;
    assert_eq!(shop.members(&shop.client_url(0)).0, ["main-0"]);
}

/// The same manifest is applied in two Kubernetes clusters, with one source. Names and URLs are the
/// same in both.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn same_etcd_in_another_kubernetes_cluster_loses_nothing() {
    let binary = etcd("3.6");
    let (mut first, mut second) = (Shop::open(1, &binary).await, Shop::open(1, &binary).await);
    first.source(3, &binary).await;
    "uid-2".clone_into(&mut second.config.owner.uid);
    second.config.source = first.config.source.clone();
    second.render();
    first.start(0);

    let joined = first.until_voter(0).await;
    second.start(0);
    let words = ["main-0", "another Kubernetes cluster", "create it under another name"];
    second.until_waiting(0, WaitReason::Collision, &words).await;

    let (voters, learners) = first.members(&first.source_url(1));
    assert_eq!((voters.len(), learners.len()), (4, 0), "{voters:?} {learners:?}");
    assert_eq!(first.until_voter(0).await.id, joined.id);
}

/// The learner's promotion needs one more voter than there are, so the lost member must not wait
/// for the learner.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn lost_disk_during_another_join_blocks_neither_member() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(3, &binary).await;
    shop.form().await;
    shop.config.replicas = 4;
    shop.render();
    shop.start(3);
    shop.until(3, "was added", |report: &Report| report.id.is_some()).await;
    shop.end(3, Signal::KILL);
    shop.end(1, Signal::KILL);
    shop.empty_volume(1);
    shop.start(3);
    shop.start(1);

    for ordinal in [3, 1] {
        shop.until_voter(ordinal).await;
    }

    let all = ["main-0", "main-1", "main-2", "main-3"].map(str::to_owned).to_vec();
    assert_eq!(shop.members(&shop.client_url(0)), (all, Vec::new()));
}

/// The pods keep the endpoints of their source for ever.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn new_cluster_at_a_former_source_address_is_ignored() {
    at_the_address_of_a_source(Traits { token: Some("another"), ..Traits::default() }).await;
}

/// etcd computes ids from names, URLs and a token, so a source that is created again has the same
/// id as before.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn recreated_source_is_not_mistaken_for_the_old_cluster() {
    at_the_address_of_a_source(Traits::default()).await;
}

/// The source has left, and the members' configuration still names it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn member_without_data_does_not_join_a_recreated_source() {
    let mut shop = replace_source(Traits::default()).await;
    (0..3).for_each(|ordinal| shop.end(ordinal, Signal::KILL));

    start_with_empty_volume_first(&mut shop).await;
}

/// A new pod has no report, so nothing shows yet that the other volumes have data.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn member_without_data_waits_for_new_pods_next_to_a_recreated_source() {
    let mut shop = replace_source(Traits::default()).await;
    shop.former_endpoints = shop.config.source.take().unwrap().client_endpoints;
    shop.render();
    (0..3).for_each(|ordinal| shop.end(ordinal, Signal::KILL));
    for ordinal in 0..2 {
        shop.create_pod(ordinal);
    }

    start_with_empty_volume_first(&mut shop).await;
}

/// While the Etcd's own Service fails, only the other cluster could answer.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn list_of_a_recreated_source_is_no_proof_that_a_voter_has_left() {
    let mut shop = replace_source(Traits::default()).await;
    let member = shop.report(2).unwrap().id.unwrap();
    shop.service = Some(shop.source_address(3));
    shop.names_have_changed();
    shop.config.remaining = Some(2);
    shop.render();

    shop.api.annotate("main-2", REMOVAL_REQUEST, &encode(&RemovalRequest { member }));

    let has_decided = |report: &Report| {
        report.left || report.waiting.as_ref().is_some_and(|it| it.message.contains("is to leave"))
    };
    assert!(!shop.until(2, "waited or left", has_decided).await.left);
    assert_eq!(count_members(&shop, &shop.client_url(0)), 3);

    shop.service = None;
    shop.names_have_changed();
    shop.until(2, "left", |report| report.left).await;
    assert_eq!(count_members(&shop, &shop.client_url(0)), 2);
}

fn count_members(shop: &Shop, url: &str) -> usize {
    shop.etcdctl(url, &["member", "list"]).lines().count()
}

/// Joins a source, removes the source's member, and starts a new cluster at its address.
async fn replace_source(traits: Traits) -> Shop {
    let binary = etcd("3.6");
    let mut shop = Shop::open(3, &binary).await;
    shop.source(1, &binary).await;
    (0..3).for_each(|ordinal| shop.start(ordinal));

    let mut cluster = None;
    for ordinal in 0..3 {
        cluster = shop.until_voter(ordinal).await.cluster;
    }

    let formed = ClusterRecord { cluster: cluster.unwrap() };
    shop.api.put_map("main-cluster", &formed.data());
    let id = shop.source_id(1);
    until("let the source go", || {
        shop.try_etcdctl(&shop.client_url(0), &["member", "remove", &id]).status.success()
    });
    // Until then, a leader can replicate to a new source with the same ids, which would then
    // apply its own removal.
    until("all members have applied the removal", || {
        (0..3).all(|ordinal| {
            let list = shop.try_etcdctl(&shop.client_url(ordinal), &["member", "list"]);
            list.status.success() && !String::from_utf8_lossy(&list.stdout).contains(&id)
        })
    });

    shop.stop_source(1);
    fs::remove_dir_all(shop.directory().join(Shop::source_name(1))).unwrap();
    shop.start_source(1, 1, &binary, traits);
    shop.until_source_answers().await;
    shop
}

async fn at_the_address_of_a_source(traits: Traits) {
    let mut shop = replace_source(traits).await;

    let before = shop.report(2).unwrap();
    shop.end(2, Signal::KILL);
    shop.empty_volume(2);
    shop.start(2);

    let after = shop.until_voter(2).await;
    assert_eq!(after.cluster, before.cluster);
    assert_ne!(after.id, before.id);

    assert_eq!(
        [0, 2].map(|ordinal| count_members(&shop, &shop.client_url(ordinal))),
        [3, 3],
        "it is with the others"
    );
    assert_eq!(count_members(&shop, &shop.source_url(1)), 1, "it is alone");

    shop.former_endpoints = shop.config.source.take().unwrap().client_endpoints;
    shop.render();
    (0..3).for_each(|ordinal| shop.end(ordinal, Signal::KILL));
    start_with_empty_volume_first(&mut shop).await;
}

/// While no member is ready, only the other cluster answers.
async fn start_with_empty_volume_first(shop: &mut Shop) {
    shop.empty_volume(2);
    shop.start(2);
    let has_decided = |report: &Report| {
        let is_waiting = report.waiting.as_ref().is_some_and(|waiting| {
            matches!(waiting.why, WaitReason::DataLost | WaitReason::SourceMismatch)
        });
        is_waiting || report.role.is_some()
    };
    let report = shop.until(2, "waited or joined", has_decided).await;
    assert_eq!(report.role, None, "it has joined the other cluster");

    (0..2).for_each(|ordinal| shop.start(ordinal));

    for ordinal in 0..3 {
        shop.until_voter(ordinal).await;
    }
    assert_eq!(count_members(shop, &shop.client_url(2)), 3, "it is with the others again");
    assert_eq!(count_members(shop, &shop.source_url(1)), 1, "it is still alone");
}

/// Both objects are created again with intact volumes, for example from Git or a backup. Neither
/// side has a quorum alone.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_joined_etcd_that_is_created_again_comes_back_with_its_source() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(3, &binary).await;
    shop.source(3, &binary).await;
    let writer = Writer::to_source(&shop, 3);
    (0..3).for_each(|ordinal| shop.start(ordinal));

    for ordinal in 0..3 {
        shop.until_voter(ordinal).await;
    }

    let ids: Vec<_> = (0..3).map(|ordinal| shop.report(ordinal).unwrap().id).collect();
    (0..3).for_each(|ordinal| shop.end(ordinal, Signal::KILL));
    (1..=3).for_each(|number| shop.stop_source(number));
    shop.create_again();

    for number in 1..=3 {
        shop.start_source(number, 3, &binary, Traits::default());
    }

    (0..3).for_each(|ordinal| shop.start(ordinal));
    for (ordinal, id) in (0..).zip(ids) {
        assert_eq!(shop.until_voter(ordinal).await.id, id);
    }
    writer.lost_nothing(&shop, &shop.client_url(0));
}
