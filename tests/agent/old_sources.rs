//! Members of etcd 3.4 panic at requests that only 3.5 knows, whichever member has accepted them.

use std::time::{Duration, Instant};

use etcd_warden::internal::member::MEMBER_REPORT;

use super::importing::import;
use super::shop::{SOON, Shop, etcd};
use super::source::Traits;

const AS_ROOT: &str = "--user=root:secret";

async fn open_with_source_of_3_4() -> Shop {
    let mut shop = Shop::open(3, &etcd("3.5")).await;
    shop.source(3, &etcd("3.4")).await;
    shop
}

fn enable_authentication(shop: &Shop) {
    for command in ["user add root:secret", "user grant-role root root", "auth enable"] {
        shop.etcdctl(&shop.source_url(2), &command.split(' ').collect::<Vec<_>>());
    }
}

/// A member answers a write only after it has applied all earlier entries.
#[track_caller]
fn assert_every_source_member_writes(shop: &Shop) {
    for number in 1..=3 {
        shop.etcdctl(&shop.source_url(number), &[AS_ROOT, "put", "still", "running"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn import_leaves_a_half_upgraded_cluster_running() {
    let mut shop = open_with_source_of_3_4().await;
    shop.stop_source(1);
    shop.start_source(1, 3, &etcd("3.5"), Traits::default());
    shop.until_source_answers().await;

    for number in [1, 2] {
        assert!(!import(&shop, number, &[]).contains("authSecretRef"));
        assert_every_source_member_writes(&shop);
    }

    enable_authentication(&shop);
    for number in [1, 2] {
        assert!(import(&shop, number, &[AS_ROOT]).contains("authSecretRef"));
        assert_every_source_member_writes(&shop);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn join_with_a_password_leaves_3_4_running() {
    let mut shop = open_with_source_of_3_4().await;
    enable_authentication(&shop);
    shop.api.put_password("old-root", "secret");
    shop.password_secret = Some("old-root");
    (0..3).for_each(|ordinal| shop.start(ordinal));
    for ordinal in 0..3 {
        shop.until_voter(ordinal).await;
        until_authentication_is(&shop, ordinal, "enabled").await;
    }
    assert_every_source_member_writes(&shop);

    shop.etcdctl(&shop.source_url(1), &[AS_ROOT, "auth", "disable"]);
    until_authentication_is(&shop, 0, "disabled").await;
    assert_every_source_member_writes(&shop);
}

async fn until_authentication_is(shop: &Shop, ordinal: u32, state: &str) {
    let deadline = Instant::now() + SOON;
    loop {
        let report = shop.api.annotation(&shop.config.pod(ordinal), MEMBER_REPORT).unwrap();
        if report.to_lowercase().contains(&format!(r#""authentication":"{state}""#)) {
            return;
        }
        assert!(Instant::now() < deadline, "authentication is never {state}: {report}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
