//! A restart is never a membership change. After the loss of its disk, a member joins as a new one.

use etcd_warden::internal::member::{
    REMOVAL_REQUEST, RemovalRequest, Role, Volume, WaitReason, encode,
};
use rustix::process::Signal;

use super::shop::{Shop, etcd};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_restart_keeps_the_id_and_needs_no_api_server() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(1, &binary).await;
    shop.form().await;
    shop.etcdctl(&shop.client_url(0), &["put", "k", "kept"]);

    let before = shop.report(0).unwrap();
    shop.end(0, Signal::TERM);
    shop.api.set_away(true);
    shop.start(0);

    let read = || shop.etcdctl(&shop.client_url(0), &["get", "k", "--print-value-only"]);
    let deadline = std::time::Instant::now() + super::shop::SOON;
    while !shop.probe(0, "/readyz").await.is_some_and(|answer| answer.starts_with("HTTP/1.1 200")) {
        assert!(std::time::Instant::now() < deadline, "never ready");
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }

    assert_eq!(read().trim(), "kept");
    shop.api.set_away(false);
    let after = shop.until_voter(0).await;
    assert_eq!((after.id, after.cluster), (before.id, before.cluster));
    assert!(matches!(after.volume, Volume::Data { starts: 2, .. }), "{after:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_leader_hands_over_before_it_stops() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(3, &binary).await;
    shop.form().await;
    let leads = |shop: &Shop, ordinal| shop.report(ordinal).unwrap().role == Some(Role::Leader);
    let leader = (0..3).find(|ordinal| leads(&shop, *ordinal)).unwrap();
    let log = shop.log(leader);
    shop.end(leader, Signal::TERM);
    let text = std::fs::read_to_string(log).unwrap();
    assert!(text.contains("handed leadership over"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_lost_disk_of_one_of_three_is_replaced_by_a_new_member() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(3, &binary).await;
    let cluster = shop.form().await;
    shop.etcdctl(&shop.client_url(0), &["put", "k", "kept"]);

    let before = shop.report(2).unwrap().id;
    shop.end(2, Signal::KILL);
    shop.empty_volume(2);
    shop.start(2);

    let after = shop.until_voter(2).await;
    assert_eq!(after.cluster, Some(cluster));
    assert_ne!(after.id, before);
    assert_eq!(shop.members(&shop.client_url(2)).0, ["main-0", "main-1", "main-2"]);
    assert_eq!(
        shop.etcdctl(&shop.client_url(2), &["get", "k", "--print-value-only"]).trim(),
        "kept"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn two_lost_disks_of_five_are_both_replaced() {
    for minor in ["3.5", "3.6", "3.7"] {
        let mut shop = Shop::open(5, &etcd(minor)).await;
        let cluster = shop.form().await;
        shop.etcdctl(&shop.client_url(0), &["put", "k", "kept"]);
        for ordinal in [3, 4] {
            shop.end(ordinal, Signal::KILL);
            shop.empty_volume(ordinal);
        }

        for ordinal in [3, 4] {
            shop.start(ordinal);
        }

        for ordinal in [3, 4] {
            assert_eq!(shop.until_voter(ordinal).await.cluster, Some(cluster));
            let value =
                shop.etcdctl(&shop.client_url(ordinal), &["get", "k", "--print-value-only"]);
            assert_eq!(value.trim(), "kept");
        }

        let all = (0..5).map(|ordinal| format!("main-{ordinal}")).collect();
        assert_eq!(shop.members(&shop.client_url(0)), (all, Vec::new()));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_member_leaves_on_request_and_joins_again_only_when_it_is_wanted() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(3, &binary).await;
    shop.form().await;
    let member = shop.report(1).unwrap().id.unwrap();
    shop.config.remaining = Some(1);
    shop.render();
    shop.api.annotate("main-1", REMOVAL_REQUEST, &encode(&RemovalRequest { member }));

    let left = shop.until(1, "left", |report| report.left).await;
    assert_eq!(left.waiting.map(|waiting| waiting.why), Some(WaitReason::Removed));
    assert_eq!(shop.members(&shop.client_url(0)).0, ["main-0", "main-2"]);

    shop.config.remaining = None;
    shop.render();
    assert_ne!(shop.until_voter(1).await.id, Some(member));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn nothing_is_written_while_nothing_changes() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(1, &binary).await;
    shop.form().await;

    // The first measurement of CPU takes two samples, and is a change.
    let deadline = tokio::time::Instant::now() + std::time::Duration::from_mins(2);
    while shop.usage(0).cpu_millicores == 0 {
        assert!(tokio::time::Instant::now() < deadline, "no usage is reported");
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
    }

    let before = shop.api.writes();
    // Longer than the time between two checks of a settled member.
    tokio::time::sleep(std::time::Duration::from_secs(25)).await;
    assert_eq!(shop.api.writes(), before);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn image_older_than_the_cluster_waits_without_a_record() {
    let (old, new) = (etcd("3.5"), etcd("3.6"));
    let mut shop = Shop::open(3, &new).await;
    shop.form().await;
    shop.until_agreed("3.6").await;

    let before = shop.report(2).unwrap().id;
    shop.end(2, Signal::TERM);
    std::fs::remove_file(shop.volume(2).join("etcd-warden.json")).unwrap();
    shop.etcd = old;
    shop.start(2);
    shop.until_waiting(
        2,
        WaitReason::Version,
        &["the cluster has version 3.6", "use an image of 3.6 or 3.7"],
    )
    .await;
    shop.end(2, Signal::TERM);
    shop.etcd = new;
    shop.start(2);
    assert_eq!(shop.until_voter(2).await.id, before);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_voter_that_is_down_is_listed_as_unhealthy_by_the_others() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(1, &binary).await;
    shop.source(3, &binary).await;
    shop.start(0);

    let unhealthy = |report: &etcd_warden::internal::member::Report| {
        let unhealthy = report.members.iter().filter(|member| member.unhealthy);
        unhealthy.map(|member| member.name.clone()).collect::<Vec<_>>()
    };

    assert!(unhealthy(&shop.until_voter(0).await).is_empty());
    shop.stop_source(2);
    shop.until(0, "listed it as unhealthy", |report| unhealthy(report) == ["source-2"]).await;
    shop.start_source(2, 3, &binary, super::source::Traits::default());
    shop.until(0, "listed all as well", |report| unhealthy(report).is_empty()).await;
}

/// etcd 3.7 ends if its log contains requests of the v2 API. etcd 3.5 writes them when it starts,
/// and after an upgrade they stay in the log until 3.6 takes a snapshot.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn v2_requests_in_the_log_are_reported_until_a_snapshot() {
    let (old, new, next) = (etcd("3.5"), etcd("3.6"), etcd("3.7"));
    let mut shop = Shop::open(1, &old).await;
    shop.form().await;
    shop.end(0, Signal::TERM);
    shop.etcd = new;
    shop.start(0);
    shop.until(0, "told what its log holds", |report| report.holds_v2 == Some(true)).await;

    shop.end(0, Signal::TERM);
    shop.config.etcd.snapshot_count = 10;
    shop.render();
    shop.start(0);
    shop.until_voter(0).await;
    for _ in 0..20 {
        shop.etcdctl(&shop.client_url(0), &["put", "k", "kept"]);
    }
    shop.until(0, "told that it holds it no more", |report| report.holds_v2 == Some(false)).await;
    shop.end(0, Signal::TERM);
    shop.etcd = next;
    shop.start(0);
    let report = shop.until_voter(0).await;
    assert_eq!(report.holds_v2, None, "3.7 runs on no other log");
    assert_eq!(
        shop.etcdctl(&shop.client_url(0), &["get", "k", "--print-value-only"]).trim(),
        "kept"
    );
}
