//! What a person asks of the members of a running cluster, and what they do by themselves when it
//! is full.

use serde_json::json;

use crate::harness::{Etcd, IMAGE_3_6, Installed, Output, Writer, secure};

/// Writes until the quota is reached, deletes all of it, and compacts the history.
const FILL: &str = r#"
v=v; for i in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16; do v=$v$v; done
i=0; while etcdctl put fill/$i $v >/dev/null 2>/tmp/full; do i=$((i + 1)); done
cat /tmp/full >&2; etcdctl del fill/ --prefix
r=$(etcdctl get written/1 --write-out=fields); r=${r#*Revision\" : }; etcdctl compact ${r%%[!0-9]*}
"#;

/// Runs a subcommand as a person does, and returns what it prints.
pub(super) fn asked(etcd: &Etcd<'_>, arguments: &[&str]) -> String {
    let arguments = [arguments, &["--namespace", &etcd.shop.name]].concat();
    Output::run(&mut etcd.program(&arguments), "").ok()
}

/// Has the writer's pod renew a lease all the time. Returns the key that is gone once a renewal is
/// late.
fn renew_a_lease(etcd: &Etcd<'_>) -> &'static str {
    const KEY: &str = "renewed";

    let granted = etcd.shop.exec("writer", &["etcdctl", "lease", "grant", "5"]).ok();
    let lease = granted.split(' ').nth(1).unwrap();
    etcd.shop.exec("writer", &["etcdctl", "put", KEY, "all the time", "--lease", lease]).ok();
    let renew = format!("etcdctl lease keep-alive {lease} >/tmp/renewed 2>&1 &");
    etcd.shop.exec("writer", &["sh", "-c", &renew]).ok();
    KEY
}

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn members_restart_lead_and_defragment_on_request_while_clients_write() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let mut small = secure(3, IMAGE_3_6);
    small["etcd"]["quota"] = json!("8Mi");
    let main = Etcd::create(&shop, "main", &small);
    main.until_ready();
    let writer = Writer::for_etcd(&main, 1);
    let renewed = renew_a_lease(&main);
    let (members, pods) = (main.members(0), [0, 1, 2].map(|ordinal| main.pod_uid(ordinal)));

    let result = asked(&main, &["restart", "main", "-o", "json"]);
    assert_eq!(serde_json::from_str::<serde_json::Value>(&result).unwrap()["state"], "Succeeded");
    assert_eq!(main.members(0), members, "the same members run");
    let after = [0, 1, 2].map(|ordinal| main.pod_uid(ordinal));
    assert!(after.iter().all(|uid| !pods.contains(uid)), "{after:?}");

    for next in ["main-2", "main-0"] {
        let said = asked(&main, &["lead", "main", next]);
        assert!(said.contains(&format!("{next}: leads")), "{said}");
    }
    let status = main.endpoint_status(0);
    assert_eq!(status["leader"], status["header"]["member_id"]);
    println!("the longest pause of writes was {:.1?}", writer.longest_pause());

    let full = main.script(0, FILL);
    assert!(full.stderr.contains("database space exceeded"), "{full:?}");
    // The members have defragmented by themselves, perhaps before there was anything to gain.
    let said = asked(&main, &["defragment", "main"]);
    assert!(
        (0..3).all(|ordinal| said.contains(&format!("main-{ordinal}: its database"))),
        "{said}"
    );
    main.until("Writable", "True", "");
    main.etcdctl(1, &["put", "after", "it"]).ok();
    assert_eq!(main.get(1, renewed), "all the time", "no renewal was lost");
    writer.nothing_is_lost_by(&main, 2);
}
