//! No condition is green over a broken cluster.

use std::time::Duration;

use serde_json::json;

use crate::harness::{Etcd, IMAGE_3_6, Installed, Writer, eventually, spec};

const STALLS: Duration = Duration::from_mins(4);

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_full_database_and_a_pod_without_a_node_are_stalls() {
    let shop = Installed::with_controller().namespace();
    let mut wanted = spec(1, IMAGE_3_6);
    wanted["etcd"]["quota"] = "4Mi".into();
    // A bed's volumes count as memory.
    let size = json!({"cpu": "500m", "memory": "768Mi"});
    wanted["etcd"]["resources"] = json!({"requests": size, "limits": size});
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    assert_eq!(main.pod(0)["status"]["qosClass"], "Guaranteed");
    let writer = Writer::for_etcd(&main, 1);
    eventually(STALLS, "the database stays full", || {
        main.script(0, "head -c 100000 /dev/urandom | etcdctl put large/$RANDOM");
        main.condition("Stalled").0 == "True"
    });
    assert_eq!(main.object()["status"]["health"], "NotReady");

    main.change(&json!({
        "etcd": {"quota": "32Mi"},
        "schedulingConstraints": {"nodeSelector": {"pool": "none"}}
    }));
    main.until("Stalled", "Unknown", "can't be scheduled");
    assert_eq!(main.object()["status"]["phase"], "Updating");
    assert_eq!(main.condition("Reconciling").0, "True");
    main.until_within(STALLS, "Stalled", "True", "can't be scheduled");
    let statuses =
        ["Reconciling", "AllMembersUpdated", "DataVolumesReady"].map(|kind| main.condition(kind).0);
    assert_eq!(statuses, ["Unknown", "False", "Unknown"]);
    main.change(&json!({"schedulingConstraints": null}));
    main.until_ready();
    main.until("Stalled", "False", "");
    writer.nothing_is_lost_by(&main, 0);

    let database = "/var/etcd/data/new.etcd/member/snap/db";
    shop.exec(
        "main-0",
        &["sh", "-c", &format!("rm {database} && head -c 100000 /dev/urandom >{database}")],
    )
    .ok();
    main.restart_pods(&[0]);
    main.until("Ready", "False", "the database is damaged");
    assert_ne!(main.condition("DataVolumesReady").0, "True");
}
