//! Members do what they are asked to do once: they defragment their databases, and lead.

use std::time::Instant;

use etcd_warden::member::format::encode;
use etcd_warden::member::{Report, Role, TASK_REQUEST, Task, TaskRequest, TaskResult};
use serde_json::Value;

use super::shop::{SOON, Shop, etcd};

const QUOTA: u64 = 8 << 20;

/// Gives a member a task, and returns the result.
async fn carried_out(shop: &Shop, ordinal: u32, task: Task) -> TaskResult {
    let occasion = format!("{task:?} by {ordinal}, after {} writes", shop.api.writes());
    let request = encode(&TaskRequest { occasion: occasion.clone(), task });
    shop.api.annotate(&format!("main-{ordinal}"), TASK_REQUEST, &request);
    let is_done = |report: &Report| report.result_of(&occasion).is_some();
    let report = shop.until(ordinal, "has done its task", is_done).await;
    report.result_of(&occasion).unwrap().clone()
}

fn leader(shop: &Shop) -> u32 {
    (0..3).find(|ordinal| shop.report(*ordinal).unwrap().role == Some(Role::Leader)).unwrap()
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
        let (url, value) = (shop.client_url(0), "v".repeat(120_000));
        let rejected = (0..200).find_map(|number| {
            let done = shop.try_etcdctl(&url, &["put", &format!("k{number}"), &value]);
            (!done.status.success()).then(|| String::from_utf8(done.stderr).unwrap())
        });
        assert!(rejected.is_some_and(|error| error.contains("database space exceeded")), "{minor}");
        shop.until(0, "reports the alarm", |report| !report.alarms.is_empty()).await;

        shop.etcdctl(&url, &["del", "k", "--prefix"]);
        let status: Value =
            serde_json::from_str(&shop.etcdctl(&url, &["endpoint", "status", "--write-out=json"])).unwrap();
        let revision = status[0]["Status"]["header"]["revision"].to_string();
        shop.etcdctl(&url, &["compact", &revision]);
        // Each member removes the old revisions by itself, perhaps only after it was asked for the first time.
        let deadline = Instant::now() + SOON;
        let said = loop {
            let last = leader(&shop);
            let order: Vec<u32> = (0..3).filter(|ordinal| *ordinal != last).chain([last]).collect();
            let mut said = Vec::new();
            for ordinal in order {
                let result = carried_out(&shop, ordinal, Task::Defragment { seconds: 60 }).await;
                assert!(!result.failed && result.message.contains("its database had"), "{result:?}");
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
    assert!(small.message.contains("stays as it is") && !small.failed, "{small:?}");
}
