//! A client that reloads its binding within the overlap can always connect, whatever the source of
//! certificates becomes.

use super::*;
use crate::base::pki::check::KeyMaterial;

/// CAs, certificate and key.
type Files = [String; 3];

fn files(cluster: &Cluster, ca: &str, pair: &str) -> Files {
    let find =
        |name| cluster.world.secrets.iter().flatten().find(|secret| secret.name == name).unwrap();
    [(ca, "ca.crt"), (pair, "tls.crt"), (pair, "tls.key")]
        .map(|(name, key)| find(name).text(key).to_owned())
}

fn of_member(cluster: &Cluster) -> Files {
    let volumes = cluster.stateful_set()["spec"]["template"]["spec"]["volumes"].as_array().unwrap();
    let secret = |name: &str| {
        volumes.iter().find(|it| it["name"] == name).unwrap()["secret"]["secretName"]
            .as_str()
            .unwrap()
    };
    files(cluster, secret("etcd-ca"), secret("etcd-server-tls"))
}

fn accepts([cas, ..]: &Files, [_, certificate, key]: &Files, now: Timestamp) -> bool {
    KeyMaterial {
        certificate: certificate.as_bytes(),
        key: key.as_bytes(),
        authorities: cas.as_bytes(),
    }
    .check_client(now)
    .is_ok()
}

#[test]
fn clients_have_an_hour_also_if_the_change_is_taken_back() {
    let source = |issuer: &str| {
        let mut spec = spec_with([]);
        spec["security"]["tls"] =
            if issuer.is_empty() { json!({}) } else { json!({"issuerRef": {"name": issuer}}) };
        spec
    };

    let of_client = |cluster: &Cluster| files(cluster, "main-binding", "main-binding");
    for [from, to] in [["", "a"], ["a", ""], ["a", "b"]].into_iter().step_by(stride(3)) {
        let before = Cluster::at_rest(&source(from));
        for back in [Some(1), Some(3), Some(5), Some(7), None].into_iter().step_by(stride(4)) {
            let mut cluster = before.clone();
            cluster.world.etcd.annotations.clear();
            let (mut members, mut clients) = (vec![of_member(&cluster)], vec![of_client(&cluster)]);
            for step in 0..back.unwrap_or_default() + 12 {
                cluster.world.etcd.spec =
                    etcd(&source(if back.is_some_and(|back| step >= back) { from } else { to }))
                        .spec;
                cluster.world.pass(1200);
                cluster.step();
                members.insert(0, of_member(&cluster));
                clients.insert(0, of_client(&cluster));

                // Pods of the step before still run, and some clients have the files of 40 minutes
                // ago.
                let now = cluster.world.now;
                let never_reloads = of_client(&before);
                if back.is_some_and(|back| step > back + 1) {
                    assert!(
                        accepts(&never_reloads, &members[0], now),
                        "{from:?} to {to:?}, back at {back:?}: step {step}"
                    );
                }

                if back.is_none() && cluster.world.etcd.status.is_true("TLSReady") && step > 1 {
                    assert!(
                        !accepts(&members[1], &never_reloads, now),
                        "{from:?} to {to:?}: step {step}"
                    );
                }

                for member in &members[..2] {
                    let connects =
                        |client| accepts(member, client, now) && accepts(client, member, now);
                    assert!(
                        clients.iter().take(3).all(connects),
                        "{from:?} to {to:?}, back at {back:?}: step {step}"
                    );
                }
            }

            assert_eq!(
                cluster.world.condition("TLSReady").status,
                "True",
                "{from:?} to {to:?}, back at {back:?}"
            );
            assert_eq!(
                accepts(&members[0], &of_client(&before), cluster.world.now),
                back.is_some()
            );
        }
    }
}

#[test]
fn certificate_without_the_host_of_the_bindings_is_named() {
    let mut spec = spec_with([]);
    spec["security"]["tls"] = json!({});
    let mut cluster = Cluster::at_rest(&spec);
    let before = of_member(&cluster);
    let own = json!({"name": "own"});
    spec["etcd"]["clientUrlTls"] =
        json!({"tlsCASecretRef": own, "serverTLSSecretRef": own, "clientTLSSecretRef": own});
    cluster.world.etcd.spec = etcd(&spec).spec;

    for (service, is_used, is_ready) in [
        ("main-client", false, false),
        ("main-client.shop.svc", true, true),
        ("main-client", true, false),
    ] {
        let hosts = ["*.main-peer.shop.svc", service].map(str::to_owned);
        let secret = issuers::signed("own", "own CA", hosts.into_iter(), cluster.world.now);
        let secrets = cluster.world.secrets.get_or_insert_default();
        secrets.retain(|secret| secret.name != "own");
        secrets.push(secret);

        for _ in 0..12 {
            cluster.world.pass(1200);
            cluster.step();
        }

        let ConditionState { status, message, .. } = cluster.world.condition("TLSReady");
        assert_eq!(
            (of_member(&cluster) != before, status == "True"),
            (is_used, is_ready),
            "{message}"
        );
        assert_eq!(
            message.contains("isn't valid for main-client.shop.svc"),
            !is_ready,
            "{message}"
        );
    }
}
