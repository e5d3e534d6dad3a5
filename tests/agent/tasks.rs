//! Members do what they are asked to do once: they defragment their databases, lead, and compare
//! their keys.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::time::{Duration, Instant};

use etcd_warden::internal::member::{
    EVICTION_REQUEST, EvictionRequest, REMOVAL_REQUEST, RemovalRequest, Report, Role, TASK_REQUEST,
    Task, TaskResult, WaitReason, encode,
};
use etcd_warden::internal::pb::{AlarmRequest, AlarmResponse, AlarmType};
use http::uri::PathAndQuery;
use rustix::process::Signal;
use serde_json::{Value, json};
use tonic::Request;
use tonic::client::Grpc;
use tonic::transport::Channel;
use tonic_prost::ProstCodec;

use super::shop::{SOON, Shop, etcd};

const QUOTA: u64 = 8 << 20;
/// etcd's action that raises an alarm. The program never uses it.
const ACTIVATE: i32 = 1;

/// Gives a member a task, and returns its request id.
fn give(shop: &Shop, ordinal: u32, task: &Value) -> String {
    let request_id = format!("by {ordinal}, after {} writes", shop.api.writes());
    let request = json!({"format": 1, "occasion": request_id, "task": task});
    shop.api.annotate(&format!("main-{ordinal}"), TASK_REQUEST, &request.to_string());
    request_id
}

/// Gives a member a task, and returns the result.
async fn carried_out(shop: &Shop, ordinal: u32, task: impl serde::Serialize) -> TaskResult {
    let request_id = give(shop, ordinal, &json!(task));
    let is_done = |report: &Report| report.result_of(&request_id).is_some();
    let report = shop.until(ordinal, "has done its task", is_done).await;
    report.result_of(&request_id).unwrap().clone()
}

/// Writes until the quota is reached.
async fn fill(shop: &Shop) {
    let (url, value) = (shop.client_url(0), "v".repeat(120_000));
    let rejected = (0..200).find_map(|number| {
        let done = shop.try_etcdctl(&url, &["put", &format!("k{number}"), &value]);
        (!done.status.success()).then(|| String::from_utf8(done.stderr).unwrap())
    });

    assert!(rejected.is_some_and(|error| error.contains("database space exceeded")));
    shop.until(0, "reports the alarm", |report| !report.alarms.is_empty()).await;
}

fn leader(shop: &Shop) -> u32 {
    (0..3).find(|ordinal| shop.report(*ordinal).unwrap().role == Some(Role::Leader)).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn compaction_lets_every_idle_member_defragment() {
    for minor in ["3.5", "3.7"] {
        let binary = etcd(minor);
        let mut shop = Shop::open(3, &binary).await;
        shop.form().await;
        for _ in 0..30 {
            shop.etcdctl(&shop.client_url(0), &["put", "k", &"v".repeat(120_000)]);
        }

        assert!(!carried_out(&shop, 0, json!({"compact": {}})).await.failed);
        let deadline = Instant::now() + SOON;
        loop {
            let result = carried_out(&shop, 1, Task::Defragment { seconds: 60 }).await;
            if result.message.contains("its database had") {
                break;
            }
            assert!(Instant::now() < deadline, "{minor}: {result:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_full_cluster_accepts_writes_again_once_all_databases_are_defragmented() {
    for minor in ["3.5", "3.6", "3.7"] {
        let binary = etcd(minor);
        let mut shop = Shop::open(3, &binary).await;
        shop.config.etcd.quota_bytes = QUOTA;
        shop.render();
        shop.form().await;
        let url = shop.client_url(0);
        fill(&shop).await;

        shop.etcdctl(&url, &["del", "k", "--prefix"]);
        let early = carried_out(&shop, 0, json!({"compact": {"revision": 1_000_000}})).await;
        assert!(early.failed, "{minor}: {early:?}");
        assert!(early.message.contains("only at revision"), "{minor}: {early:?}");
        shop.etcdctl(&url, &["get", "k0", "--rev=2", "--keys-only"]);
        for said in ["is dropped", "dropped already"] {
            let result = carried_out(&shop, 0, json!({"compact": {}})).await;
            assert!(!result.failed, "{minor}: {result:?}");
            assert!(result.message.contains(said), "{minor}: {result:?}");
        }
        assert!(!shop.try_etcdctl(&url, &["get", "k0", "--rev=2"]).status.success(), "{minor}");
        // Each member removes the old revisions by itself, perhaps only after it was asked for the
        // first time.
        let deadline = Instant::now() + SOON;
        let said = loop {
            let last = leader(&shop);
            let order: Vec<u32> = (0..3).filter(|ordinal| *ordinal != last).chain([last]).collect();
            let mut said = Vec::new();
            for ordinal in order {
                let result = carried_out(&shop, ordinal, Task::Defragment { seconds: 60 }).await;
                assert!(!result.failed, "{result:?}");
                assert!(result.message.contains("its database had"), "{result:?}");
                said.push(result.message.contains("accepts writes again"));
            }

            if said.contains(&true) {
                break said;
            }
            assert!(Instant::now() < deadline, "{minor}: the databases stay full");
        };
        assert_eq!(said, [false, false, true], "only once all have room");
        shop.etcdctl(&url, &["put", "after", "it"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_member_leads_on_request() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(3, &binary).await;
    shop.form().await;
    let next = (leader(&shop) + 1) % 3;
    let result = carried_out(&shop, next, Task::Lead).await;
    assert_eq!((result.message.as_str(), result.failed), ("leads now", false));

    shop.until(next, "leads", |report| report.role == Some(Role::Leader)).await;
    let small = carried_out(&shop, next, Task::Defragment { seconds: 60 }).await;
    assert!(small.message.contains("stays as it is"), "{small:?}");
    assert!(!small.failed, "{small:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn defragmentation_without_an_alarm_needs_no_leader_to_end() {
    let mut shop = Shop::open(3, &etcd("3.6")).await;
    shop.form().await;
    shop.end(1, Signal::KILL);
    shop.end(2, Signal::KILL);

    let result = carried_out(&shop, 0, Task::Defragment { seconds: 60 }).await;

    assert!(!result.failed && result.message.contains("stays as it is"), "{result:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn an_agent_reports_during_a_long_task() {
    let binary = etcd("3.6");
    let mut shop = Shop::open(1, &binary).await;
    shop.config.etcd.quota_bytes = QUOTA;
    shop.render();
    shop.form().await;
    fill(&shop).await;

    let has_copy = || {
        let mut files = fs::read_dir(shop.volume(0).join("new.etcd/member/snap")).unwrap();
        files.any(|file| file.unwrap().file_name().to_string_lossy().starts_with("db.tmp"))
    };

    // Stops etcd in the middle of a defragmentation, and tries again if that was over too soon.
    let deadline = Instant::now() + 3 * SOON;
    let mut request_id = give(&shop, 0, &json!(Task::Defragment { seconds: 120 }));
    loop {
        assert!(Instant::now() < deadline, "no defragmentation was caught");
        if has_copy() {
            shop.signal(0, true, Signal::STOP);
            tokio::time::sleep(Duration::from_millis(100)).await;
            if has_copy() {
                break;
            }
            shop.signal(0, true, Signal::CONT);
        } else if shop.report(0).is_some_and(|report| report.result_of(&request_id).is_some()) {
            request_id = give(&shop, 0, &json!(Task::Defragment { seconds: 120 }));
        }

        tokio::time::sleep(Duration::from_millis(1)).await;
    }

    shop.until_waiting(0, WaitReason::Unhealthy, &["at work on the task defragment"]).await;
    shop.signal(0, true, Signal::CONT);
    let report =
        shop.until(0, "has done its task", |report| report.result_of(&request_id).is_some()).await;
    assert!(!report.result_of(&request_id).unwrap().failed, "{report:?}");
}

/// Changes a value in the database of a running member.
async fn damage(shop: &Shop, ordinal: u32, value: &str) {
    let (path, deadline) =
        (shop.volume(ordinal).join("new.etcd/member/snap/db"), Instant::now() + SOON);
    loop {
        let places: Vec<usize> =
            memchr::memmem::find_iter(&fs::read(&path).unwrap(), value).collect();
        let file = fs::OpenOptions::new().write(true).open(&path).unwrap();
        for place in places {
            file.write_all_at(b"X", place as u64).unwrap();
        }

        // etcd answers from a cache until the next write.
        shop.etcdctl(&shop.client_url(ordinal), &["put", "next", "write"]);
        if shop
            .etcdctl(&shop.client_url(ordinal), &["get", "key", "--print-value-only"])
            .starts_with('X')
        {
            return;
        }

        assert!(Instant::now() < deadline, "the value never reaches the database");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn corruption_is_cleared_only_once_the_voters_agree() {
    const VALUE: &str = "as the client wrote it";
    for minor in ["3.5", "3.7"] {
        let binary = etcd(minor);
        let mut shop = Shop::open(3, &binary).await;
        shop.form().await;
        let url = shop.client_url(0);
        shop.etcdctl(&url, &["put", "key", VALUE]);
        damage(&shop, 2, VALUE).await;
        let [good, bad] = [1, 2].map(|ordinal| shop.report(ordinal).unwrap().id.unwrap());
        let alarm =
            AlarmRequest { action: ACTIVATE, member_id: bad.0, alarm: AlarmType::Corrupt.into() };
        let address = format!("http://{}:{}", shop.address(0), shop.config.endpoints.client_port);
        let mut client = Grpc::new(Channel::from_shared(address).unwrap().connect_lazy());
        let method = PathAndQuery::from_static("/etcdserverpb.Maintenance/Alarm");
        let codec = ProstCodec::<AlarmRequest, AlarmResponse>::default();
        client.ready().await.unwrap();
        client.unary(Request::new(alarm), method, codec).await.unwrap();

        let is_outvoted = |report: &Report| json!(report)["stamp"]["outvoted"] == json!([bad]);
        shop.until(2, "is outvoted", is_outvoted).await;
        let deadline = Instant::now() + SOON;
        loop {
            let log = fs::read_to_string(shop.log(2)).unwrap();
            let since_close = log.split_once("restarts etcd without clients");
            if since_close.is_some_and(|(_, log)| log.contains("ready to serve client requests")) {
                break;
            }
            assert!(Instant::now() < deadline, "{minor}: the client port stays open");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        assert!(shop.probe(2, "/readyz").await.unwrap().contains("other data"), "{minor}");
        assert!(shop.probe(1, "/readyz").await.unwrap().starts_with("HTTP/1.1 200"), "{minor}");

        let (wrong, early) = tokio::join!(
            carried_out(&shop, 0, json!({"compare": {"without": good}})),
            carried_out(&shop, 1, "clearCorruption")
        );
        for result in [wrong, early] {
            assert!(result.failed, "{minor}: {result:?}");
            assert!(result.message.contains("voters differ"), "{minor}: {result:?}");
        }
        assert!(!shop.try_etcdctl(&url, &["put", "other", "value"]).status.success(), "{minor}");
        let right = carried_out(&shop, 0, json!({"compare": {"without": bad}})).await;
        assert!(!right.failed, "{minor}: {right:?}");

        shop.api.annotate("main-2", REMOVAL_REQUEST, &encode(&RemovalRequest { member: bad }));
        shop.until_waiting(2, WaitReason::Unhealthy, &["CORRUPT"]).await;
        let cleared = carried_out(&shop, 0, "clearCorruption").await;
        assert!(!cleared.failed, "{minor}: {cleared:?}");
        assert_ne!(shop.until_voter(2).await.id, Some(bad));
        assert_eq!(
            shop.etcdctl(&shop.client_url(2), &["get", "key", "--print-value-only"]).trim(),
            VALUE
        );
        shop.etcdctl(&url, &["put", "other", "value"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn a_prepared_cluster_has_entries_that_are_not_known_to_be_committed() {
    for minor in ["3.5", "3.7"] {
        let binary = etcd(minor);
        let mut shop = Shop::open(3, &binary).await;
        shop.form().await;
        let last = leader(&shop);
        let (url, cluster) = (shop.client_url(last), shop.report(last).unwrap().cluster.unwrap());
        shop.etcdctl(&url, &["put", "first", "acknowledged"]);
        (0..3)
            .filter(|other| *other != last)
            .for_each(|other| shop.signal(other, true, Signal::STOP));
        assert!(
            !shop
                .try_etcdctl(&url, &["put", "second", "in the log alone", "--command-timeout=1s"])
                .status
                .success()
        );

        let members = format!("main-{last}={}", shop.config.peer_urls(last)[0]);
        let permit = json!({"token": "new", "initialCluster": members});
        let result =
            carried_out(&shop, last, json!({"prepare": {"permit": permit, "from": cluster}})).await;
        assert!(!result.failed, "{minor}: {result:?}");
        assert!(result.message.ends_with("revision 3"), "{minor}: {result:?}");
        shop.until_waiting(last, WaitReason::Restoring, &["etcd is stopped"]).await;

        // Once the request is gone, the member goes on as before.
        (0..3)
            .filter(|other| *other != last)
            .for_each(|other| shop.signal(other, true, Signal::CONT));
        carried_out(&shop, last, Task::Lead).await;
        let names: Vec<_> = fs::read_dir(shop.volume(last))
            .unwrap()
            .map(|file| file.unwrap().file_name())
            .collect();
        assert!(
            names.iter().all(|name| !name.to_string_lossy().starts_with("recovery")),
            "{names:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn member_removes_itself_although_its_etcd_can_not_start() {
    let mut shop = Shop::open(3, &etcd("3.6")).await;
    shop.form().await;
    let member = shop.report(2).unwrap().id.unwrap();
    shop.etcd = shop.directory().join("no-etcd");
    fs::create_dir(&shop.etcd).unwrap();
    fs::copy("/bin/false", shop.etcd.join("etcd")).unwrap();
    shop.restart_container(2);
    shop.until_waiting(2, WaitReason::Configuration, &[]).await;

    let request =
        EvictionRequest { member, name: "main-2".to_owned(), peer_urls: shop.config.peer_urls(2) };
    shop.api.annotate("main-2", EVICTION_REQUEST, &encode(&request));
    shop.until_waiting(2, WaitReason::Removed, &[]).await;
    assert_eq!(shop.members(&shop.client_url(0)).0, ["main-0", "main-1"]);
}
