//! The comparison of a learner with its source.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::FileExt as _;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use etcd_warden::internal::member::WaitReason;
use rustix::process::Signal;
use serde_json::json;

use super::gateway::post;
use super::network::Node;
use super::shop::{Shop, etcd};
use super::source::Traits;
use super::writer::{Writer, until};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn learner_of_a_source_that_lost_its_wal_gets_no_vote() {
    let mut shop = Shop::open(1, &etcd("3.5")).await;
    shop.source(1, &etcd("3.5")).await;
    let source = shop.source_url(1);
    shop.etcdctl(&source, &["put", "second", "key"]);
    shop.signal_source(1, Signal::TERM);
    shop.sources.remove(&1).unwrap().wait().unwrap();
    fs::remove_dir_all(shop.data_path(Node::Source(1)).join("data/member/wal")).unwrap();
    shop.start_source(1, 1, &etcd("3.5"), Traits::default());
    until("wrote again", || {
        shop.try_etcdctl(&source, &["--command-timeout=1s", "put", "a", "b"]).status.success()
    });

    shop.start(0);
    let words = ["different data", "main-0 at revision", "source-1 at revision"];
    shop.until_waiting(0, WaitReason::SourceMismatch, &words).await;
    assert_eq!(shop.members(&source).0, ["source-1"]);
    assert_eq!(shop.etcdctl(&source, &["alarm", "list"]), "");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn idle_source_agrees_at_its_compacted_revision() {
    for (source, image) in [("3.4", "3.5"), ("3.5", "3.6")] {
        let mut shop = Shop::open(1, &etcd(image)).await;
        shop.source(1, &etcd(source)).await;
        compact_at_a_deletion(shop.source_gateway(1)).unwrap();
        shop.start(0);
        shop.until_voter(0).await;
        assert_eq!(shop.comparison(0)["message"], "2 members agreed at revision 4");

        // etcd has cached its hash at the compaction, before this damage.
        let path = shop.volume(0).join("new.etcd/member/snap/db");
        let database = fs::OpenOptions::new().write(true).open(&path).unwrap();
        for place in memchr::memmem::find_iter(&fs::read(path).unwrap(), "the join") {
            database.write_all_at(b"T", place as u64).unwrap();
        }
        assert_eq!(shop.compare(0, "damaged").await["verdict"], "different");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn compaction_at_revision_zero_makes_no_difference() {
    let mut shop = Shop::open(1, &etcd("3.5")).await;
    shop.source(1, &etcd("3.4")).await;
    shop.start(0);
    shop.until_voter(0).await;

    // From now on, only the member of 3.5 has a cached hash of no keys.
    shop.etcdctl(&shop.source_url(1), &["compact", "--physical", "0"]);

    assert_eq!(shop.compare(0, "compacted").await["verdict"], "equal");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn repeated_request_gets_a_new_comparison() {
    let mut shop = Shop::open(1, &etcd("3.6")).await;
    shop.source(1, &etcd("3.6")).await;
    shop.start(0);
    shop.until_voter(0).await;
    let first = shop.compare(0, "the same").await;
    shop.api.annotate("main-0", etcd_warden::internal::member::TASK_REQUEST, "");
    shop.until(0, "dropped the result", |_| shop.comparison(0).is_null()).await;
    shop.etcdctl(&shop.source_url(1), &["put", "later", "key"]);

    assert_ne!(shop.compare(0, "the same").await["message"], first["message"]);
}

/// Each join blocks a thread at times, and the API servers need one too.
#[tokio::test(flavor = "multi_thread", worker_threads = 6)]
#[ignore = "needs root and etcd: tests/run sources"]
async fn twenty_joins_under_compaction_raise_no_false_alarm() {
    for _ in 0..5 {
        let minors = [("3.4", "3.5"), ("3.5", "3.6"), ("3.6", "3.6"), ("3.6", "3.7")];
        for join in minors.map(|(source, image)| tokio::spawn(join_under_compaction(source, image)))
        {
            join.await.unwrap();
        }
    }
}

async fn join_under_compaction(source: &str, image: &str) {
    let mut shop = Shop::open(2, &etcd(image)).await;
    shop.source(3, &etcd(source)).await;
    let writer = Writer::to_source(&shop, 3);
    let (running, stopped) = channel();
    let gateway = shop.source_gateway(1);
    let compactor = std::thread::spawn(move || keep_compacting(gateway, &stopped));
    (0..2).for_each(|ordinal| shop.start(ordinal));

    for ordinal in 0..2 {
        shop.until_voter(ordinal).await;
        assert_eq!(shop.comparison(ordinal)["verdict"], "equal");
    }

    assert_eq!(shop.compare(0, "before the source leaves").await["verdict"], "equal");
    let logs = [0, 1].map(|ordinal| fs::read_to_string(shop.log(ordinal)).unwrap()).concat();
    assert_eq!(logs.lines().find(|line| line.contains("verdict=Different")), None);

    drop(running);
    let compactions = compactor.join().unwrap();
    let acknowledged = writer.lost_nothing(&shop, &shop.client_url(0)).writes;
    assert!(compactions > 1);
    assert!(logs.contains("verdict=Equal"));

    println!(
        "{image} joined {source}: {acknowledged} writes, {compactions} compactions, {} retries",
        logs.matches("verdict=Undecided").count()
    );
}

/// Returns the number of compactions.
fn keep_compacting(gateway: SocketAddr, stopped: &Receiver<()>) -> usize {
    let mut count = 0;
    while stopped.recv_timeout(Duration::from_secs(2)) == Err(RecvTimeoutError::Timeout) {
        count += usize::from(compact_at_a_deletion(gateway).is_some());
    }
    count
}

/// Releases differ in whether they keep a deletion at exactly the compacted revision.
fn compact_at_a_deletion(gateway: SocketAddr) -> Option<()> {
    let key = json!({"key": "Z29uZQ=="});
    post(gateway, "/v3/kv/put", &key)?;
    let deleted = post(gateway, "/v3/kv/deleterange", &key)?;
    post(gateway, "/v3/kv/compaction", &json!({"revision": deleted["header"]["revision"]}))
        .map(drop)
}
