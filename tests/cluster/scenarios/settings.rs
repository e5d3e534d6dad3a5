//! etcd's further settings, and the health check.

use std::time::Duration;

use serde_json::json;

use super::security::settle;
use crate::harness::{Etcd, Follow, IMAGE_3_6, Installed, Writer, eventually, secure};

const SOON: Duration = Duration::from_mins(2);

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn settings_are_rolled_out_and_a_bad_one_stops_at_one_member() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &secure(3, IMAGE_3_6));
    main.until_ready();
    let writer = Writer::for_etcd(&main, 1);
    let large = "head -c 2000000 /dev/zero | etcdctl put large --max-request-bytes=4000000";
    assert!(main.script(0, large).rejected().contains("too large"));

    let commands = r#"--output=jsonpath={.spec.containers[0].command}{"\n"}"#;
    let pods = Follow::start(&shop, &["get", "pod", "main-1", "--watch", commands]);
    let settings = json!({
        "heartbeat-interval": 250,
        "election-timeout": 2500,
        "max-request-bytes": 3_000_000,
        "log-level": "warn"
    });
    main.change(&json!({"etcd": {"settings": settings}}));
    settle(&main);
    main.script(0, large).ok();
    let has = |heartbeat: u32| {
        pods.said().lines().any(|line| {
            line.contains("timeout=2500") && line.contains(&format!("interval={heartbeat}"))
        })
    };
    assert!(has(100), "the timeout rises first: {}", pods.said());
    assert!(has(250), "the timeout rises first: {}", pods.said());
    main.lose_disk(2);
    main.until_ready();
    let log = shop.kubectl(&["logs", "main-2", "--container=etcd"]).ok();
    assert!(log.contains("promoted"), "{log}");
    assert!(!log.contains(r#"{"level":"info","ts""#), "{log}");

    let before = [0, 1, 2].map(|ordinal| main.pod_uid(ordinal));
    // Admission knows the values of etcd's settings, but not those of Go's.
    main.change(&json!({"etcd": {"env": [{"name": "GODEBUG", "value": "cgocheck=2"}]}}));
    main.until("AllMembersUpdated", "False", "[Configuration]");
    writer.until_more_than(writer.count() + 20);
    assert_eq!((0..3).filter(|ordinal| before.contains(&main.pod_uid(*ordinal))).count(), 2);
    main.change(&json!({"etcd": {"env": null}}));
    settle(&main);
    println!("the longest pause of writes was {:.1?}", writer.longest_pause());
    writer.nothing_is_lost_by(&main, 2);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn the_health_check_writes_nothing_and_has_its_own_pace() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let mut wanted = secure(3, IMAGE_3_6);
    wanted["healthCheck"] = json!({
        "periodSeconds": 1,
        "timeoutSeconds": 30,
        "failureThreshold": 1,
        "writeCheck": true
    });
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    let position = || {
        let status = main.endpoint_status(0);
        [&status["raftIndex"], &status["header"]["revision"]].map(|number| number.as_u64().unwrap())
    };
    let [index, revision] = position();
    eventually(SOON, "the checks are committed", || position()[0] > index + 30);
    let path = format!("/api/v1/namespaces/{}/pods/main-0:2381/proxy/metrics", shop.name);
    let metrics = shop.bed.api().get(&path).message().to_owned();
    let deletions =
        metrics.lines().find(|line| line.contains(r#"grpc_code="OK",grpc_method="DeleteRange""#));
    assert!(deletions.is_some_and(|line| !line.ends_with(" 0")), "{deletions:?}");
    assert_eq!(position()[1], revision);

    // By default, a member that hangs isn't ready after 15 s at most.
    let writer = Writer::for_etcd(&main, 1);
    let signal = |name: &str| {
        let send = format!(
            "for p in /proc/[0-9]*; do [ \"$(cat $p/comm)\" != etcd ] || kill -{name} \
             ${{p#/proc/}}; done; true"
        );
        main.script(2, &send).ok();
    };
    signal("STOP");
    let began = std::time::Instant::now();
    eventually(SOON, "it isn't ready", || {
        main.pod(2)["status"]["containerStatuses"][0]["ready"] == false
    });
    let took = began.elapsed();
    signal("CONT");
    assert!(took > Duration::from_secs(25), "{took:?}");
    main.until_ready();
    writer.nothing_is_lost_by(&main, 2);
}
