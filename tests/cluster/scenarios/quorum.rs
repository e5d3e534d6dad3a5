//! Ordinary changes that must not cost a working cluster its quorum, or a broken one its recovery.

use std::time::Duration;

use serde_json::json;

use super::upkeep::asked;
use crate::harness::{
    Etcd, IMAGE_3_5, IMAGE_3_6, Installed, Namespace, Volume, Writer, eventually, joining, spec,
};
use crate::support::pem::Authority;

const SOON: Duration = Duration::from_mins(2);

/// etcd rejects both names from a peer. With the second, only a handshake shows that.
pub(super) const WILDCARD: [&str; 2] = ["*.main-peer", "main-client"];
const PODS: [&str; 3] = ["main-0.main-peer", "main-1.main-peer", "main-2.main-peer"];

/// Issues a certificate for hosts in the namespace, and names it in the spec.
pub(super) fn name_peer_certificate(
    main: &Etcd<'_>,
    authority: &Authority,
    secret: &str,
    hosts: &[&str],
) {
    let pair = authority.sign_hosts(
        &hosts.iter().map(|host| format!("{host}.{}.svc", main.shop.name)).collect::<Vec<_>>(),
    );
    let (name, data) = (
        json!({"name": secret}),
        json!({"ca.crt": authority.pem, "tls.crt": pair.chain, "tls.key": pair.key}),
    );

    main.shop.apply(
        &json!({"apiVersion": "v1", "kind": "Secret", "metadata": name, "stringData": data})
            .to_string(),
    );
    main.change(
        &json!({"etcd": {"peerUrlTls": {"tlsCASecretRef": name, "serverTLSSecretRef": name}}}),
    );
}

/// Lets one member join a StatefulSet of one, which the controller may scale down.
pub(super) fn join_a_chart_of_one<'a>(shop: &'a Namespace<'a>) -> Etcd<'a> {
    let url = |port: u16| format!("http://src-0.src.{}.svc:{port}", shop.name);
    let command = format!(
        "etcd --name=src-0 --data-dir=/data --listen-client-urls=http://0.0.0.0:2379 \
         --listen-peer-urls=http://0.0.0.0:2380 --advertise-client-urls={} \
         --initial-advertise-peer-urls={peer} --initial-cluster=src-0={peer}",
        url(2379),
        peer = url(2380)
    );

    let claim =
        json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "64Mi"}}});
    let mounts = json!([{"name": "data", "mountPath": "/data"}]);
    let container = json!({
        "name": "etcd",
        "volumeMounts": mounts,
        "image": IMAGE_3_6,
        "command": command.split(' ').collect::<Vec<_>>()
    });
    let (labels, owner) = (
        json!({"app": "src"}),
        json!({"etcd-warden.dev/replaced-by": format!("{}/main", shop.name)}),
    );
    let items = json!([
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": "src"},
            "spec": {"clusterIP": "None", "selector": labels}
        },
        {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {
            "name": "src",
            "annotations": owner
        }, "spec": {
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
            "serviceName": "src", "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}}}},
    ]);

    shop.apply(&json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string());
    shop.rolled_out("statefulset/src");
    let source = json!({
        "members": [{"name": "src-0", "peerUrls": [url(2380)]}],
        "clientEndpoints": [url(2379)]
    });
    let main = Etcd::create(shop, "main", &joining(1, IMAGE_3_6, &source));
    main.until_joined();
    main
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn the_last_source_member_stops_only_next_to_two_others() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = join_a_chart_of_one(&shop);
    let writer = Writer::for_etcd(&main, 1);

    main.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
    main.until("ScaleOperationComplete", "False", "Raise spec.replicas");
    writer.until_more_than(writer.count() + 10);
    main.change(&json!({"replicas": 2}));
    main.until("SourcesLeft", "True", "belongs to this Etcd alone");
    main.until("ScaleOperationComplete", "True", "");
    main.change(&json!({"replicas": 1}));
    eventually(SOON, "one member remains", || main.object()["status"]["replicas"] == 1);
    assert_eq!(main.voters(0), ["main-0"]);
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_wildcard_that_peers_would_reject_reaches_no_member() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &spec(3, IMAGE_3_6));
    main.until_ready();
    let (writer, authority, pod) =
        (Writer::for_etcd(&main, 1), Authority::new("CA"), main.pod_uid(2));
    name_peer_certificate(&main, &authority, "peer", &WILDCARD[..1]);
    main.until("TLSReady", "False", "add the name of each pod");
    writer.until_more_than(writer.count() + 10);
    assert_eq!(main.pod_uid(2), pod);

    name_peer_certificate(&main, &authority, "peer", &PODS);
    eventually(3 * SOON, "the peers use TLS", || main.condition("TLSReady").0 == "True");
    main.until_ready();
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_policy_that_rejects_services_blocks_no_recovery() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &spec(3, IMAGE_3_6));
    main.until_ready();
    let rule = json!({
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["UPDATE"],
        "resources": ["services"]
    });
    let here = json!({"matchLabels": {"kubernetes.io/metadata.name": shop.name}});
    for (kind, spec) in [
        (
            "ValidatingAdmissionPolicy",
            json!({
                "matchConstraints": {"resourceRules": [rule], "namespaceSelector": here},
                "validations": [{"expression": "false"}]
            }),
        ),
        (
            "ValidatingAdmissionPolicyBinding",
            json!({"policyName": shop.name, "validationActions": ["Deny"]}),
        ),
    ] {
        let object = json!({
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": kind,
            "metadata": {"name": shop.name},
            "spec": spec
        });
        installed.bed.apply(&object.to_string());
    }
    eventually(SOON, "the policy applies", || {
        !shop.kubectl(&["label", "service/main-client", "a=b", "--dry-run=server"]).status.success()
    });
    main.change(&json!({"etcd": {"clientService": {"labels": {"a": "b"}}}}));
    let is_reported = || main.object()["status"]["lastErrors"][0]["code"] == "ERR_SYNC_SERVICE";
    eventually(SOON, "the update is rejected", is_reported);

    let writer = Writer::for_etcd(&main, 1);
    writer.until_more_than(10);
    (0..2).for_each(|ordinal| Volume::for_member(&main, ordinal).empty());
    shop.kubectl(&["delete", "pods", "main-0", "main-1"]).ok();
    for pod in ["main-0", "main-1"] {
        main.until("Ready", "False", &format!("pod {pod} is empty"));
    }
    asked(&main, &["recover", "main", "--yes"]);
    main.until("AllMembersReady", "True", "");
    writer.nothing_is_lost_by(&main, 0);
    assert!(is_reported());
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_failed_peer_handshake_stops_at_the_first_member() {
    let shop = Installed::with_controller().namespace();
    let main = Etcd::create(&shop, "main", &spec(3, IMAGE_3_5));
    main.until_ready();
    let writer = Writer::for_etcd(&main, 1);
    name_peer_certificate(&main, &Authority::new("CA"), "peer", &WILDCARD);
    println!("{}", main.until_within(4 * SOON, "Stalled", "True", "no peer handshake"));
    assert_eq!(main.condition("Ready").0, "True");
    writer.until_more_than(writer.count() + 10);

    name_peer_certificate(&main, &Authority::new("another CA"), "corrected", &PODS);
    main.until_within(4 * SOON, "TLSReady", "True", "peers use TLS");
    main.until_ready();
    println!("the longest pause was {:.1?}", writer.longest_pause());
    writer.nothing_is_lost_by(&main, 0);
}
