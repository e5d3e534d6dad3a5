//! The times that `docs/safety.md` promises. Packets are dropped, so each request waits for its
//! timeout.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use serde_json::{Value, json};

use super::upkeep::asked;
use crate::harness::{
    Container, Etcd, IMAGE_3_6, Installed, Namespace, Source, eventually, joining, spec,
};

/// For the next check of an agent, the next reconciliation, and a busy machine.
const SLACK: Duration = Duration::from_secs(45);

fn create<'a>(shop: &'a Namespace<'a>, replicas: u32) -> Etcd<'a> {
    let main = Etcd::create(shop, "main", &spec(replicas, IMAGE_3_6));
    main.until_ready();
    main
}

/// Waits for something that is due after so many seconds. Returns how many it took.
#[track_caller]
fn within(seconds: u64, what: &str, check: impl FnMut() -> bool) -> u64 {
    let began = Instant::now();
    eventually(Duration::from_secs(seconds) + SLACK, what, check);
    println!("{what}: after {:.0?}", began.elapsed());
    began.elapsed().as_secs()
}

fn reported_at(main: &Etcd<'_>) -> Timestamp {
    let pod = main.pod(0);
    let report: Value = serde_json::from_str(
        pod["metadata"]["annotations"]["etcd-warden.dev/member-report"].as_str().unwrap(),
    )
    .unwrap();
    report["stamp"]["written"].as_str().unwrap().parse().unwrap()
}

/// Returns a number that the controller has recorded of the first member.
fn recorded(main: &Etcd<'_>, field: &str) -> u64 {
    let map = main
        .shop
        .bed
        .api()
        .get(&format!("/api/v1/namespaces/{}/configmaps/main-config", main.shop.name))
        .ok();
    let starts: Value = serde_json::from_str(map["data"]["starts.json"].as_str().unwrap()).unwrap();
    starts["members"]["main-0"][field].as_u64().unwrap()
}

/// Returns the index of the last write.
fn write(main: &Etcd<'_>, count: u32) -> u64 {
    main.script(0, &format!("for n in $(seq {count}); do etcdctl put key $n || exit; done")).ok();
    main.endpoint_status(0)["raftIndex"].as_u64().unwrap()
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn etcd_starts_without_the_api_server_and_its_report_expires() {
    let shop = Installed::with_controller().namespace();
    let main = create(&shop, 1);
    let member = Container::for_pod(&shop, "main-0");
    member.cut_from_api_server();
    let log = || shop.kubectl(&["logs", "main-0", "--container=etcd"]).ok();
    member.kill_etcd();
    let seconds = within(10, "etcd starts", || log().matches("starts etcd").count() == 2);
    assert!((9..20).contains(&seconds), "a second request has waited for its timeout, or none");
    within(0, "it serves", || main.etcdctl(0, &["put", "key", "value"]).attempt().is_ok());

    within(390, "Ready is Unknown", || main.condition("Ready").0 == "Unknown");
    let age = Timestamp::now().duration_since(reported_at(&main)).as_secs();
    assert!((390..435).contains(&age), "{age}");
    assert!(within(120, "Stalled is True", || main.condition("Stalled").0 == "True") > 100);
    member.reconnect();
    main.until_ready();
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn unanswered_request_holds_evictions_for_five_minutes() {
    let shop = Installed::with_controller().namespace();
    let main = create(&shop, 3);
    let silent = Container::for_pod(&shop, "main-2");
    silent.cut_from_api_server();
    main.change(&json!({"replicas": 2}));
    let api = shop.bed.api();
    let budget = format!("/apis/policy/v1/namespaces/{}/poddisruptionbudgets/main", shop.name);
    let is_held = || api.get(&budget).ok()["spec"]["minAvailable"] == 3;
    within(0, "evictions wait", is_held);
    assert!(within(300, "evictions are allowed", || !is_held()) > 280);
    within(0, "a pod may be evicted", || main.may_evict(0).is_ok());

    // With a voter down, the late request must not cost the quorum.
    let down = Container::for_pod(&shop, "main-1");
    down.drop_packets("");
    silent.reconnect();
    let log = || main.pod(2)["metadata"]["annotations"].to_string();
    within(60, "it has seen the request and the voter", || log().contains("unhealthySince"));
    assert_eq!(main.voters(0).len(), 3);
    write(&main, 1);
    down.reconnect();
    main.until_ready();
    assert_eq!(main.voters(0).len(), 2);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn partition_is_recorded_and_reported_in_time() {
    let shop = Installed::with_controller().namespace();
    let main = create(&shop, 3);
    asked(&main, &["lead", "main", "main-0"]);
    let others = ["main-1", "main-2"].map(|pod| Container::for_pod(&shop, pod));
    others[1].cut_from_peers();
    within(0, "a voter is missing", || main.condition("AllMembersReady").0 == "False");

    let index = write(&main, 1);
    within(30, "the index is recorded", || recorded(&main, "committed") >= index);
    within(600, "Stalled is True", || main.condition("Stalled").0 == "True");
    others[0].cut_from_peers();
    within(0, "Ready is False", || main.condition("Ready").0 == "False");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn idle_member_renews_its_report_and_its_record() {
    let shop = Installed::with_controller().namespace();
    let main = create(&shop, 1);
    let index = write(&main, 1);
    main.replace_pods(&[0]);
    within(0, "stop and start are recorded", || {
        recorded(&main, "starts") == 2 && recorded(&main, "committed") >= index
    });

    // Its first report of CPU and memory would also have the index.
    within(40, "it reports its usage", || main.pod(0).to_string().contains("memoryBytes"));
    let index = write(&main, 110);
    within(600, "the index is recorded", || {
        let age = Timestamp::now().duration_since(reported_at(&main)).unsigned_abs();
        assert!(age < Duration::from_mins(5) + SLACK, "{age:?}");
        recorded(&main, "committed") >= index
    });
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn join_that_begins_again_stays_stalled() {
    let shop = Installed::with_controller().namespace();
    let source = Source::start(&shop, "source", 1, IMAGE_3_6);
    source.until_ready();
    let member = Container::for_pod(&shop, "source-0");
    member.drop_packets("-p tcp --sport 2380");
    source.publish();

    let main = Etcd::create(&shop, "main", &joining(1, IMAGE_3_6, &source.bootstrap()));
    within(180, "Stalled is True", || main.condition("Stalled").0 == "True");
    let id = || main.object()["status"]["members"][0]["id"].clone();
    let first = id();
    within(360, "its next attempt fails", || {
        let (status, message) = main.condition("Stalled");
        assert_eq!(status, "True", "{message}");
        id() != first && message.contains("[Unreachable]") && !message.contains("joins again")
    });
    member.reconnect();
    main.until_joined();
    assert_eq!(main.condition("Stalled").0, "False");
}
