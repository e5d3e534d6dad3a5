//! Disturbs the servers during 50 creations a second through the API server, none of which may
//! fail.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::harness::installed::HOME;
use crate::harness::{Installed, Load, eventually, is_long};

/// The longest time until a replaced server is gone: its pods' `terminationGracePeriodSeconds` and
/// some more.
const GONE: Duration = Duration::from_mins(1);

/// Lifetimes of seconds, so that rotations follow each other. A leaf is renewed two seconds before
/// it expires, which even a busy machine manages.
const SHORT_LIVES: [&str; 1] = ["ETCD_WARDEN_LEAF_LIFETIME=6s"];

/// Lets a new CA settle within seconds. A leaf must live longer than that: it can't be renewed
/// until a CA signs.
pub(super) const SETTLES_SOON: [&str; 2] =
    ["ETCD_WARDEN_LEAF_LIFETIME=60s", "ETCD_WARDEN_CA_SETTLE_TIME=5s"];

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn no_creation_fails_whatever_is_done_to_the_servers() {
    let installed = Installed::shared();
    under_load(installed, "a rolling update", || installed.set(&SETTLES_SOON));
    under_load(installed, "a rotation of the CA", || a_new_ca(installed));
    under_load(installed, "a pod deleted by force", || {
        let pods = installed.pods();
        installed.kubectl(&["delete", "pod", &pods[0], "--grace-period=0", "--force"]).ok();
        replaced(installed, &pods[..1]);
    });
    under_load(installed, "both evicted one after the other", || both_evicted(installed));
    under_load(installed, "a drained node", || a_drained_node(installed));
    installed.set(&SHORT_LIVES);

    let rotations = if is_long() { 50 } else { 5 };
    under_load(installed, &format!("{rotations} rotations of each leaf"), || {
        leaves_rotated(installed, rotations);
    });
}

/// Calls `act` under load, and checks that no creation has failed.
#[track_caller]
fn under_load(installed: &Installed, what: &str, act: impl FnOnce()) {
    let shop = installed.namespace();
    let load = Load::on(&shop);
    act();
    load.ended().said(what).nothing_failed();
}

/// Waits until these pods are gone, and two others are ready.
fn replaced(installed: &Installed, pods: &[String]) {
    eventually(GONE, "the pods are gone", || {
        let left: Vec<_> = installed.pods().into_iter().filter(|pod| pods.contains(pod)).collect();
        if left.is_empty() { Ok(()) } else { Err(format!("{left:?}")) }
    });
    installed.rolled_out();
}

fn both_evicted(installed: &Installed) {
    let pods = installed.pods();
    let [first, second] = &pods[..] else { panic!("{pods:?}") };
    let api = installed.bed.api();
    let evict = |pod: &str| {
        let eviction = json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": pod, "namespace": HOME}
        });
        api.request(
            "POST",
            &format!("/api/v1/namespaces/{HOME}/pods/{pod}/eviction"),
            Some((&eviction, crate::harness::api::Content::Object)),
            &Value::Null,
        )
    };

    evict(first).ok();
    // `kubectl drain` does the same: it repeats the request until the disruption budget allows the
    // second eviction.
    eventually(GONE, "the second may go", || {
        let answer = evict(second);
        if answer.is_ok() { Ok(()) } else { Err(answer.message().to_owned()) }
    });
    replaced(installed, &pods);
}

fn a_drained_node(installed: &Installed) {
    let bed = &installed.bed;
    let on_it = "--field-selector=spec.nodeName=node-2";
    bed.kubectl(&[
        "drain",
        "node-2",
        "--ignore-daemonsets",
        "--delete-emptydir-data",
        "--timeout=90s",
    ])
    .ok();
    installed.rolled_out();
    assert_eq!(installed.kubectl(&["get", "pods", on_it, "--output=name"]).ok(), "");
    bed.kubectl(&["uncordon", "node-2"]).ok();
}

fn leaves_rotated(installed: &Installed, rotations: u32) {
    let pods = installed.pods();
    let signed = || -> Vec<f64> {
        let of =
            |pod: &String| installed.metric(pod, "etcd_warden_leaves_total").unwrap_or_default();
        pods.iter().map(of).collect()
    };
    let before = signed();
    let patience = Duration::from_secs(30) + Duration::from_secs(6) * rotations;

    eventually(patience, "the leaves were rotated often enough", || {
        let since: Vec<f64> =
            signed().iter().zip(&before).map(|(now, before)| now - before).collect();
        let enough = since.iter().all(|since| *since >= f64::from(rotations));
        if enough { Ok(()) } else { Err(format!("{since:?} times")) }
    });
}

/// Replaces the CA as documented: empties the Secret, and ends the trust in the old CA once the new
/// one has signed all servers' certificates. In between, the API server calls the webhooks with the
/// bundle that it has.
pub(super) fn a_new_ca(installed: &Installed) {
    let bundle = |kind: &str| {
        let bundle = &installed.registration(kind)["webhooks"][0]["clientConfig"]["caBundle"];
        certificates(bundle.as_str().unwrap())
    };
    let (validating, mutating) = ("validatingwebhookconfiguration", "mutatingwebhookconfiguration");
    let old = bundle(validating);
    assert_eq!(old.len(), 1);

    let remove = |path: &str| {
        let patch = json!([{"op": "remove", "path": path}]).to_string();
        installed
            .kubectl(&["patch", "secret", "etcd-warden-ca", "--type=json", "--patch", &patch])
            .ok();
    };
    let (start, before) = (Instant::now(), ends_of_authorities(installed));
    remove("/data");

    let both = eventually(GONE, "old and new CA are trusted", || {
        let both = bundle(validating);
        if both.len() == 2 && bundle(mutating) == both {
            Ok(both)
        } else {
            Err(format!("{both:?}"))
        }
    });

    assert!(both.contains(&old[0]), "the old CA is trusted further on");
    let key = ["get", "secret", "etcd-warden-ca", "--output=jsonpath={.data.ca\\.key}"];
    eventually(GONE, "the new CA signs", || !installed.kubectl(&key).ok().is_empty());
    assert!(start.elapsed() >= Duration::from_secs(5), "it has stood in the bundles before");

    eventually(GONE, "all servers' certificates are from the new CA", || {
        let ends = ends_of_authorities(installed);
        if ends.iter().all(|end| end.is_some() && !before.contains(end)) {
            Ok(())
        } else {
            Err(format!("{ends:?}"))
        }
    });
    remove("/data/previous.crt");

    eventually(GONE, "the new CA alone is trusted", || {
        let new = bundle(validating);
        let alone = new.len() == 1 && new != old && bundle(mutating) == new;
        if alone { Ok(()) } else { Err(format!("{new:?}")) }
    });
}

/// Returns, for each server, when the CA that signed its certificate expires.
fn ends_of_authorities(installed: &Installed) -> Vec<Option<f64>> {
    installed
        .pods()
        .iter()
        .map(|pod| installed.metric(pod, "etcd_warden_ca_not_after_seconds"))
        .collect()
}

/// Returns the certificates of a bundle, each as text.
fn certificates(bundle: &str) -> Vec<String> {
    use base64::Engine as _;
    let pem = base64::prelude::BASE64_STANDARD.decode(bundle).unwrap();
    let pem = String::from_utf8(pem).unwrap();
    let begun = pem.split("-----BEGIN CERTIFICATE-----").skip(1);
    begun.map(|rest| rest.split("-----END").next().unwrap().trim().to_owned()).collect()
}
