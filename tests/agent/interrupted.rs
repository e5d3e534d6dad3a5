//! Kills processes during joins. The joins must complete, and leave nothing behind.

use std::time::Duration;

use etcd_warden::internal::member::{Report, Volume, WaitReason};
use rustix::process::Signal;

use super::shop::{Shop, etcd};
use super::source::Traits;
use super::writer::Writer;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn an_agent_that_is_killed_while_it_joins_completes() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(1, &binary).await;
    shop.source(1, &binary).await;

    // Before the member is added, once it has an id, and while it catches up.
    let moments: [fn(&Report) -> bool; 3] =
        [|_| true, |report| report.id.is_some(), |report| report.role.is_some()];
    for moment in moments {
        shop.start(0);
        shop.until(0, "got so far", moment).await;
        shop.end(0, Signal::KILL);
    }

    shop.start(0);
    shop.until_voter(0).await;
    assert_eq!(
        shop.members(&shop.source_url(1)),
        (vec!["main-0".to_owned(), "source-1".to_owned()], Vec::new())
    );
}

/// If the volume is lost right after the first start, only the report shows to which member the
/// entry belongs.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn an_id_is_reported_before_etcd_starts_with_it() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(1, &binary).await;
    shop.source(1, &binary).await;
    shop.start(0);

    let joined = shop.until_voter(0).await;
    let first = shop.api.reports("main-0").into_iter().find(|report| report.id.is_some()).unwrap();
    assert_eq!((first.id, first.volume), (joined.id, Volume::Empty));
}

/// Returns after how many milliseconds to kill the agent: anything between two reads and a whole
/// join. The sequence changes each day.
fn moments() -> impl Iterator<Item = u64> {
    let day = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_secs()
        / 86_400;
    println!("seed {day}");
    std::iter::successors(Some(day), |seed| {
        Some(seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1))
    })
    .skip(1)
    .map(|seed| 50 + (seed >> 33) % 2500)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn agent_killed_at_random_moments_completes_its_join() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(1, &binary).await;
    shop.source(3, &binary).await;
    let writer = Writer::to_source(&shop, 3);

    for moment in moments().take(8) {
        shop.start(0);
        // The test is about this moment; there is nothing to wait for.
        tokio::time::sleep(Duration::from_millis(moment)).await;
        shop.end(0, Signal::KILL);
    }

    shop.start(0);
    shop.until_voter(0).await;
    let (voters, learners) = shop.members(&shop.client_url(0));
    assert_eq!((voters.len(), learners.len()), (4, 0), "{voters:?} {learners:?}");
    writer.lost_nothing(&shop, &shop.client_url(0));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn killed_source_member_only_delays_a_join() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(1, &binary).await;
    shop.source(3, &binary).await;
    let writer = Writer::to_source(&shop, 3);
    shop.start(0);
    shop.until(0, "was added", |report| report.id.is_some()).await;
    shop.stop_source(2);
    shop.start_source(2, 3, &binary, Traits::default());
    shop.until_voter(0).await;

    assert_eq!(shop.members(&shop.client_url(0)).0, ["main-0", "source-1", "source-2", "source-3"]);
    writer.lost_nothing(&shop, &shop.client_url(0));
}

/// With `kubectl delete pod --force`, the next pod may start before the last one has ended.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn agent_waits_while_another_one_uses_its_volume() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(1, &binary).await;
    shop.source(1, &binary).await;
    std::fs::create_dir_all(shop.volume(0)).unwrap();

    let other = std::fs::File::open(shop.volume(0)).unwrap();
    other.lock().unwrap();
    shop.start(0);
    shop.until_waiting(0, WaitReason::Configuration, &["another process is at work on the volume"])
        .await;

    assert_eq!(shop.members(&shop.source_url(1)), (vec!["source-1".to_owned()], Vec::new()));
    drop(other);
    shop.until_voter(0).await;
}
