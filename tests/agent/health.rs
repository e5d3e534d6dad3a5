//! What a member reports while etcd runs: whether it serves, and what is wrong.

use etcd_warden::internal::member::{Role, WaitReason};
use rustix::process::Signal;

use super::shop::{Shop, etcd};
use super::writer::until;

async fn is_ready(shop: &Shop, ordinal: u32) -> bool {
    shop.probe(ordinal, "/readyz").await.is_some_and(|answer| answer.starts_with("HTTP/1.1 200"))
}

/// A documented command of etcd enables authentication. For clients with a password, the cluster
/// stays the same.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn members_stay_ready_when_authentication_is_enabled() {
    for minor in ["3.5", "3.6", "3.7"] {
        let binary = etcd(minor);
        let mut shop = Shop::open(3, &binary).await;
        shop.form().await;
        let url = shop.client_url(0);
        shop.etcdctl(&url, &["user", "add", "root:pass"]);
        shop.etcdctl(&url, &["user", "grant-role", "root", "root"]);
        shop.etcdctl(&url, &["auth", "enable"]);

        let writes = shop.api.writes();
        // Longer than two probes, and than the time between two checks of a settled member.
        tokio::time::sleep(std::time::Duration::from_secs(12)).await;
        for ordinal in 0..3 {
            assert!(
                is_ready(&shop, ordinal).await,
                "{minor}: {:?}",
                shop.probe(ordinal, "/readyz").await
            );
            let report = shop.until_voter(ordinal).await;
            assert_eq!(report.members.len(), 3, "{minor}: {report:?}");
        }

        assert!(shop.api.writes() <= writes + 3, "nothing has changed");
        // Without a quorum, etcd's demand for a user proves nothing.
        (1..3).for_each(|ordinal| shop.end(ordinal, Signal::KILL));
        shop.until_waiting(0, WaitReason::Unhealthy, &["no quorum"]).await;

        assert!(!is_ready(&shop, 0).await, "{minor}");
        (1..3).for_each(|ordinal| shop.start(ordinal));
        for ordinal in 0..3 {
            shop.until_voter(ordinal).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_full_database_is_reported() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(1, &binary).await;
    shop.config.etcd.quota_bytes = 1 << 20;
    shop.render();
    shop.form().await;

    let (url, value) = (shop.client_url(0), "x".repeat(100_000));
    until("was full", || {
        !shop
            .try_etcdctl(&url, &["put", &format!("{:?}", std::time::Instant::now()), &value])
            .status
            .success()
    });

    let report = shop.until(0, "reported the alarm", |report| !report.alarms.is_empty()).await;
    assert_eq!(
        (report.alarms[0].kind.as_str(), Some(report.alarms[0].member)),
        ("NOSPACE", report.id)
    );
    assert!(is_ready(&shop, 0).await, "reads are answered");
}

/// The usual cause is a lack of memory, and another volume would not help.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_killed_etcd_is_not_blamed_on_its_data() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(1, &binary).await;
    shop.form().await;
    for _ in 0..3 {
        shop.until(0, "ran", |report| report.role == Some(Role::Leader)).await;
        shop.signal(0, true, Signal::KILL);
        let message = shop
            .until_waiting(0, WaitReason::EtcdCrashLooping, &["signal 9", "limits.memory"])
            .await;
        assert!(!message.contains("PVC"), "{message}");
    }
}

/// The pod stays ready until the kubelet notices, so a role would count as a vote.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn member_whose_etcd_has_ended_reports_no_role() {
    let mut shop = Shop::open(1, &etcd("3.6")).await;
    shop.form().await;
    shop.until(0, "leads", |report| report.role == Some(Role::Leader)).await;

    shop.signal(0, true, Signal::KILL);

    shop.until_waiting(0, WaitReason::EtcdCrashLooping, &["signal 9"]).await;
    let reports = shop.api.reports("main-0");
    let ended = reports.iter().find(|report| {
        report.waiting.as_ref().is_some_and(|wait| wait.why == WaitReason::EtcdCrashLooping)
    });
    assert_eq!(ended.unwrap().role, None);
}

/// To a pod, a loopback URL leads to its own etcd.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn answer_of_another_member_is_no_sign_of_life() {
    let mut shop = Shop::open(1, &etcd("3.6")).await;
    // This gives the source members names. Otherwise all their URLs would be loopback URLs.
    shop.connect(3).await;
    shop.source(3, &etcd("3.6")).await;
    shop.start(0);
    shop.until_voter(0).await;
    let urls = format!("--peer-urls={},http://{}:2380", shop.source_peer_url(3), shop.address(0));
    shop.etcdctl(&shop.source_url(1), &["member", "update", &shop.source_id(3), &urls]);

    shop.stop_source(3);

    shop.until(0, "found the source member down", |report| {
        report.members.iter().any(|member| member.name == "source-3" && member.unhealthy)
    })
    .await;
}
