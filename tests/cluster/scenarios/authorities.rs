//! Replaces the authority that signs the certificates of members and clients, while a client
//! writes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;

use crate::harness::certificates::{secrets, sign, trust, until_mounted, with_tls};
use crate::harness::{Etcd, Follow, IMAGE_3_6, Installed, Namespace, Writer, eventually, spec};
use crate::support::pem::{Authority, Pair};

const SOON: Duration = Duration::from_mins(4);
const PODS: [&str; 3] = ["main-0", "main-1", "main-2"];
/// Paths of the CA bundles in a member's pod: for peers, and for clients.
const TRUSTED: [&str; 2] = ["/var/etcd/ssl/peer/ca/ca.crt", "/var/etcd/ssl/ca/ca.crt"];

/// Follows the documented order: both authorities are trusted, then the new one signs, then it
/// alone is trusted.
#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_changed_authority_restarts_members_one_by_one_the_leader_last_and_loses_no_write() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let (old, new) = (Authority::new("old CA"), Authority::new("new CA"));
    secrets(&shop, "main", &old);
    let main = Etcd::create(&shop, "main", &with_tls(spec(3, IMAGE_3_6)));
    main.until_ready();
    let formed = main.members(0);
    let writer = Writer::start(&shop, "https://main-client:2379", Some("client"));

    restarts(&main, || mounted(&shop, &trust(&shop, &[&old, &new])));
    assert_eq!(main.members(0), formed, "a restart is no membership change");
    let [server, client] = sign(&shop, "main", &new);
    for pod in PODS {
        until_mounted(&shop, pod, "/var/etcd/ssl/peer/server/tls.crt", &server);
        until_mounted(&shop, pod, "/var/etcd/ssl/server/tls.crt", &server);
        until_mounted(&shop, pod, "/var/etcd/ssl/client/tls.crt", &client);
    }
    until_mounted(&shop, "writer", "/tls/tls.crt", &client);
    restarts(&main, || mounted(&shop, &trust(&shop, &[&new])));
    assert_eq!(main.members(2), formed);

    let outdated = old.sign("client");
    eventually(SOON, "what the old authority has signed is rejected for that", || {
        // etcd often closes the connection before the client has read the reason, and each attempt
        // lasts until its timeout.
        let error = get_as(&shop, &outdated, "500ms").expect_err("it is let in");
        if error.contains("tls: unknown certificate authority") { Ok(()) } else { Err(error) }
    });
    get_as(&shop, &new.sign("client"), "5s").unwrap();
    writer.until_more_than(20);
    writer.nothing_is_lost_by(&main, 1);
}

/// Waits until a bundle is mounted in all pods. The last pod, which leads, gets it before the other
/// members.
fn mounted(shop: &Namespace<'_>, bundle: &str) {
    until_mounted(shop, "writer", "/tls/ca.crt", bundle);
    for pod in PODS.into_iter().rev() {
        for path in TRUSTED {
            until_mounted(shop, pod, path, bundle);
        }
    }
}

/// Makes the last member the leader, does something that restarts all members, and checks the order
/// of the restarts.
fn restarts(main: &Etcd<'_>, cause: impl FnOnce()) {
    let all: Vec<String> = (0..3).map(|ordinal| main.client_url(ordinal)).collect();
    main.lead(2, &all);
    let term = raft_term(main);
    let label = "--selector=app.kubernetes.io/part-of=main";
    let watch = Follow::start(main.shop, &["get", "pods", "--watch", label, READINESS]);
    eventually(SOON, "pods are watched", || watch.said().contains("main-2@"));

    let logs = PODS
        .map(|pod| (pod, Follow::start(main.shop, &["logs", "--follow", pod, "--container=etcd"])));
    let before: Vec<Value> = (0..3).map(|ordinal| main.pod_uid(ordinal)).collect();
    cause();
    eventually(SOON, "each pod is another one", || {
        let condition = main.condition("AllMembersUpdated");
        let is_another = |ordinal: u32| {
            let uid = main.pod_uid(ordinal);
            !uid.is_null() && !before.contains(&uid)
        };
        if (0..3).all(is_another) { Ok(()) } else { Err(format!("{condition:?}")) }
    });
    main.until_ready();

    let order = one_at_a_time(&watch.said());
    assert_eq!(order.iter().collect::<BTreeSet<_>>().len(), 3, "{order:?}");
    assert_eq!(order.len(), 3, "none is restarted twice: {order:?}");

    let leading = |(_, log): &&(&str, Follow)| log.said().contains("handed leadership over");
    let handed_over: Vec<&str> = logs.iter().filter(leading).map(|(pod, _)| *pod).collect();

    // On a busy machine, the members may meanwhile have elected a leader that had restarted
    // already.
    let elections = raft_term(main) - term;
    let is_last = handed_over == order[2..] || (handed_over.is_empty() && elections > 1);
    assert!(is_last, "{handed_over:?} of {order:?} handed over, {elections} elections");
}

fn raft_term(main: &Etcd<'_>) -> u64 {
    main.endpoint_status(0)["raftTerm"].as_u64().unwrap()
}

/// Prints each pod whenever it changes: name, UID, deletion timestamp, and whether it is ready.
const READINESS: &str = r#"--output=jsonpath={.metadata.name}{"@"}{.metadata.uid}{"@"}{.metadata.deletionTimestamp}{"@"}{.status.conditions[?(@.type=="Ready")].status}{"\n"}"#;

/// Checks that no two pods are away at the same time. Returns the order in which they were
/// replaced.
fn one_at_a_time(watch: &str) -> Vec<String> {
    let mut seen: BTreeMap<&str, &str> = BTreeMap::new();
    let mut away: BTreeMap<&str, bool> = BTreeMap::new();
    let mut order = Vec::new();
    for line in watch.lines() {
        let [pod, uid, deleted, ready] = line.split('@').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        if seen.insert(pod, uid).is_some_and(|before| before != uid) {
            order.push(pod.to_owned());
        }
        away.insert(pod, !deleted.is_empty() || ready != "True");
        assert!(away.values().filter(|away| **away).count() <= 1, "{away:?} in {watch}");
    }

    order
}

/// Reads a value with another certificate than the writer's own.
fn get_as(shop: &Namespace<'_>, pair: &Pair, timeout: &str) -> Result<String, String> {
    // Passed as arguments: kubectl loses standard input if the command starts before it is
    // attached.
    let get = "printf %s \"$1\" >/tmp/other.crt && printf %s \"$2\" >/tmp/other.key && \
               ETCDCTL_CERT=/tmp/other.crt ETCDCTL_KEY=/tmp/other.key etcdctl --command-timeout=$3 \
               get written/1";
    shop.exec("writer", &["sh", "-c", get, "sh", &pair.chain, &pair.key, timeout]).attempt()
}
