//! A cluster begins with a backup: the first member recovers it, and the others join.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use etcd_warden::internal::member::{ClusterRecord, Volume, WaitReason};
use rustix::process::{Pid, Signal, kill_process};

use super::shop::{SOON, Shop, etcd};

/// Backs up the first member, until there is a full snapshot.
fn back_up(shop: &Shop, store: &Path) {
    let mut backup = Command::new(env!("CARGO_BIN_EXE_etcd-warden"))
        .args(["backup", "run", store.to_str().unwrap(), "--period", "1s"])
        .args([
            "--endpoint",
            &format!("http://{}:{}", shop.address(0), shop.config.endpoints.client_port),
        ])
        .arg("--data-dir")
        .arg(shop.volume(0).join("new.etcd"))
        .stdin(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();

    let deadline = Instant::now() + SOON;
    while fs::read_dir(store.join("v2")).is_err() {
        assert!(Instant::now() < deadline, "there is no full snapshot");
        std::thread::yield_now();
    }

    // It uploads the rest before it ends.
    kill_process(Pid::from_child(&backup), Signal::TERM).unwrap();
    assert!(backup.wait().unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_new_cluster_begins_with_a_backup() {
    for minor in ["3.5", "3.6", "3.7"] {
        let binary = etcd(minor);
        let store = tempfile::tempdir().unwrap();
        let before = {
            let mut shop = Shop::open(1, &binary).await;
            let before = shop.form().await;
            shop.etcdctl(&shop.client_url(0), &["put", "order", "42"]);
            back_up(&shop, store.path());
            before
        };
        let mut shop = Shop::open(3, &binary).await;
        (0..3).for_each(|ordinal| shop.start(ordinal));
        shop.until_empty().await;

        // What can't be recovered is named, and another permit takes its place.
        shop.give_word_to_restore(1, store.path(), "2020-01-01T00:00:00Z");
        shop.until_waiting(
            0,
            WaitReason::RestoreFailed,
            &["2020-01-01T00:00:00Z can't be recovered"],
        )
        .await;
        let permit = shop.give_word_to_restore(2, store.path(), "latest");
        let first = shop.until_voter(0).await;
        assert_eq!((first.cluster, first.id), (permit.cluster(), permit.member("main-0")));
        assert_ne!(first.cluster, Some(before), "it is another cluster");
        assert_eq!(shop.report(1).unwrap().volume, Volume::Empty);

        let cluster = first.cluster.unwrap();
        shop.api.put_map(&ClusterRecord::name("main"), &ClusterRecord { cluster }.data());
        shop.until_voter(1).await;
        shop.until_voter(2).await;
        assert_eq!(shop.members(&shop.client_url(2)).0, ["main-0", "main-1", "main-2"]);
        assert!(shop.etcdctl(&shop.client_url(2), &["get", "order"]).contains("42"));
        let left = fs::read_dir(shop.volume(0)).unwrap().flatten().map(|entry| entry.file_name());
        assert!(left.into_iter().all(|name| !name.to_str().unwrap().starts_with("recovery")));
    }
}

/// A member that is killed at any moment of a recovery begins again, or goes on with what is
/// complete.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn an_interrupted_recovery_begins_again() {
    let binary = etcd("3.6");
    let store = tempfile::tempdir().unwrap();
    {
        let mut shop = Shop::open(1, &binary).await;
        shop.form().await;
        shop.etcdctl(&shop.client_url(0), &["put", "order", "42"]);
        back_up(&shop, store.path());
    }

    let mut shop = Shop::open(1, &binary).await;
    shop.start(0);
    shop.until_empty().await;
    let permit = shop.give_word_to_restore(1, store.path(), "latest");

    let mut random = fastrand::Rng::with_seed(crate::seed::seed());
    for _ in 0..8 {
        tokio::time::sleep(Duration::from_millis(random.u64(0..1000))).await;
        shop.restart_container(0);
    }

    let report = shop.until_voter(0).await;
    assert_eq!(report.cluster, permit.cluster());
    assert!(shop.etcdctl(&shop.client_url(0), &["get", "order"]).contains("42"));
}
