//! A member with wrong data leaves the Service, and is named. etcd 3.5's alarm names no member.

use std::time::Duration;

use serde_json::{Value, json};

use super::upkeep::asked;
use crate::harness::{Container, Etcd, IMAGE_3_5, Installed, Volume, eventually, spec};

const SOON: Duration = Duration::from_mins(3);

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn member_with_wrong_data_leaves_the_service() {
    let shop = Installed::with_controller().namespace();
    let mut spec = spec(3, IMAGE_3_5);
    spec["etcd"]["settings"] =
        json!({"compact-hash-check-enabled": true, "compact-hash-check-time": "2s"});
    let main = Etcd::create(&shop, "main", &spec);
    main.until_ready();
    main.etcdctl(0, &["put", "stock", "count=1000"]).ok();

    // etcd writes its database a moment after its WAL.
    let volume = Volume::for_member(&main, 1);
    eventually(SOON, "main-1 answers wrongly", || {
        Container::for_pod(&shop, "main-1").crash_with(&volume, Volume::falsify_count);
        eventually(SOON, "main-1 is back", || main.etcdctl(1, &["get", "stock"]).status.success());
        main.get(1, "stock") == "count=9000"
    });

    let written = main.etcdctl(0, &["put", "other", "key", "--write-out=json"]).ok();
    let written: Value = serde_json::from_str(&written).unwrap();
    main.etcdctl(0, &["compact", &written["header"]["revision"].to_string()]).ok();

    let message = main.until("Writable", "False", "main-1 has other data");
    assert!(message.contains("replace-member main main-1"), "{message}");
    let ready =
        "--output=jsonpath={.items[*].endpoints[?(@.conditions.ready==true)].targetRef.name}";
    let service = "--selector=kubernetes.io/service-name=main-client";
    eventually(SOON, "only main-1 leaves the Service", || {
        let names = shop.kubectl(&["get", "endpointslices", service, ready]).ok();
        let mut names: Vec<&str> = names.split_whitespace().collect();
        names.sort_unstable();
        names == ["main-0", "main-2"]
    });
    let directly =
        "etcdctl --endpoints=http://main-1.main-peer:2379 --command-timeout=3s get stock";
    eventually(SOON, "main-1 closes its client port", || {
        let exec = ["exec", "main-0", "--container=etcd", "--", "sh", "-c", directly];
        !shop.kubectl(&exec).status.success()
    });
    main.until("AllMembersReady", "False", "main-1 has other data");

    // Without the alarm, only the volume can tell a new pod that its member has wrong data.
    main.etcdctl(0, &["alarm", "disarm"]).ok();
    shop.kubectl(&["delete", "pod", "main-1"]).ok();
    eventually(SOON, "etcd runs in the new pod", || {
        let get = ["exec", "main-1", "--container=etcd", "--", "etcdctl", "get", "stock"];
        shop.kubectl(&get).status.success()
    });
    let exec = ["exec", "main-0", "--container=etcd", "--", "sh", "-c", directly];
    assert!(!shop.kubectl(&exec).status.success());
    main.until("AllMembersReady", "False", "main-1 has other data");

    asked(&main, &["replace-member", "main", "main-1", "--yes", "--timeout=5m"]);
    main.until_ready();
    assert_eq!(main.get(1, "stock"), "count=1000");
}
