//! Members bootstrap a cluster once, when the controller permits it.

use std::time::{Duration, Instant};

use etcd_warden::internal::member::{
    BOOTSTRAP_PERMIT, BootstrapPermit, Volume, WaitReason, decode,
};
use rustix::process::Signal;

use super::shop::{Shop, etcd};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn one_member_forms_a_cluster_and_serves_with_each_minor() {
    for minor in ["3.5", "3.6", "3.7"] {
        let binary = etcd(minor);
        let mut shop = Shop::open(1, &binary).await;
        let cluster = shop.form().await;
        let report = shop.report(0).unwrap();
        assert_eq!(
            (report.used_permit.as_deref(), report.cluster),
            (Some("uid-1/1"), Some(cluster))
        );

        // The report that accepts the permit must have no reason to wait.
        let taking = shop
            .api
            .reports("main-0")
            .into_iter()
            .find(|report| report.used_permit.is_some())
            .unwrap();
        assert_eq!(taking.waiting, None);
        assert!(report.etcd_version.as_ref().unwrap().starts_with(minor), "{report:?}");
        assert!(matches!(report.volume, Volume::Data { starts: 1, .. }), "{report:?}");
        assert_eq!(shop.members(&shop.client_url(0)).0, ["main-0"]);
        assert!(shop.probe(0, "/readyz").await.unwrap().starts_with("HTTP/1.1 200"));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn three_members_form_one_cluster() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(3, &binary).await;
    let cluster = shop.form().await;
    let clusters = (0..3).map(|ordinal| shop.report(ordinal).unwrap().cluster.unwrap());
    assert_eq!(clusters.collect::<Vec<_>>(), [cluster; 3]);
    assert_eq!(shop.members(&shop.client_url(1)).0, ["main-0", "main-1", "main-2"]);
    (0..3).for_each(|ordinal| shop.lost_no_volume(ordinal));
}

/// A pod that has waited for long checks for the permit rarely. By then the other members may have
/// started, or be a cluster already.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn late_bootstrap_permit_leads_to_the_same_cluster() {
    for minor in ["3.5", "3.6", "3.7"] {
        let binary = etcd(minor);
        let mut shop = Shop::open(3, &binary).await;
        (0..3).for_each(|ordinal| shop.start(ordinal));
        shop.until_empty().await;

        let permit = shop.give_word_to(0, 1);
        shop.until(0, "began", |report| matches!(report.volume, Volume::Data { .. })).await;
        shop.give_word_to(1, 1);
        shop.until_voter(1).await;
        shop.give_word_to(2, 1);

        for ordinal in 0..3 {
            let report = shop.until_voter(ordinal).await;
            assert_eq!(report.cluster, permit.cluster());
            assert_eq!(report.id, permit.member(&report.name), "nobody was replaced");
            shop.lost_no_volume(ordinal);
        }
        assert_eq!(shop.members(&shop.client_url(2)).0, ["main-0", "main-1", "main-2"]);
    }
}

/// etcd reports 3.0 as the cluster's version until every member has published its own version.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_member_restarts_before_the_cluster_has_agreed_on_a_version() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(3, &binary).await;
    (0..3).for_each(|ordinal| shop.start(ordinal));
    shop.until_empty().await;
    (0..2).for_each(|ordinal| drop(shop.give_word_to(ordinal, 1)));
    shop.until_voter(0).await;

    let before = shop.until_voter(1).await.id;
    shop.end(1, Signal::KILL);
    shop.start(1);
    assert_eq!(shop.until_voter(1).await.id, before);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn agent_without_bootstrap_permit_waits() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(1, &binary).await;
    shop.start(0);
    let waits = |report: &etcd_warden::internal::member::Report| {
        report.waiting.as_ref().is_some_and(|waiting| waiting.why == WaitReason::AwaitingBootstrap)
    };
    shop.until(0, "waited for the word", waits).await;

    assert!(shop.probe(0, "/livez").await.unwrap().starts_with("HTTP/1.1 200"));
    assert!(shop.probe(0, "/readyz").await.unwrap().starts_with("HTTP/1.1 503"));
    assert!(!shop.volume(0).join("new.etcd").exists());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn used_bootstrap_permit_is_not_used_again() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(1, &binary).await;
    shop.form().await;
    let permit = shop.api.annotation("main-0", BOOTSTRAP_PERMIT).unwrap();
    shop.end(0, Signal::KILL);

    // A new pod with an empty volume gets the same permit. Only the record of the cluster shows
    // that it was used.
    shop.empty_volume(0);
    shop.start(0);
    shop.api.annotate("main-0", BOOTSTRAP_PERMIT, &permit);

    let report = shop.until(0, "waited", |report| report.waiting.is_some()).await;
    assert_eq!(report.volume, Volume::Empty);
    assert_eq!(report.waiting.unwrap().why, WaitReason::DataLost);
    assert_eq!(decode::<BootstrapPermit>(&permit).unwrap().token, "uid-1/1");
    assert!(!shop.volume(0).join("new.etcd").exists());
}

/// Some requests fail, and others are performed without a response. Every member must get the
/// controller's permit nevertheless, and join the same cluster.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_cluster_forms_whichever_requests_fail() {
    let binary = etcd("3.6");
    for (failing, seed) in [(2, 0), (2, 1), (3, 0), (3, 1), (3, 2)] {
        let mut shop = Shop::open(3, &binary).await;
        (0..3).for_each(|ordinal| shop.start(ordinal));
        shop.until_empty().await;
        shop.api.fail_one_of(failing, seed);

        let permit = shop.give_word_to(0, 1);
        let until = Instant::now() + Duration::from_secs(4);
        while Instant::now() < until {
            // The controller does the same, since its own requests can fail, too.
            (1..3).for_each(|ordinal| drop(shop.give_word_to(ordinal, 1)));
            tokio::time::sleep(Duration::from_millis(500)).await;
        }

        shop.api.fail_one_of(0, 0);
        for ordinal in 0..3 {
            let report = shop.until_voter(ordinal).await;
            assert_eq!(
                (report.cluster, report.id),
                (permit.cluster(), permit.member(&report.name))
            );
        }
    }
}

/// etcd ends before it has written a log, and then the agent ends. The permit must not be lost with
/// them.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_first_start_that_left_no_log_is_repeated_by_another_agent() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(1, &binary).await;
    let taken = std::net::TcpListener::bind((shop.address(0), 2379)).unwrap();
    shop.start(0);
    shop.give_word(1).await;
    shop.until_waiting(0, WaitReason::Configuration, &["address already in use"]).await;
    shop.restart_container(0);
    drop(taken);
    assert_eq!(shop.until_voter(0).await.used_permit.as_deref(), Some("uid-1/1"));
}
