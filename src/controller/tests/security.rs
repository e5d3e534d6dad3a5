//! Issued Secrets, and what existing clusters keep.

use jiff::SignedDuration;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use serde_json::{Value, json};

use super::effects::issuers::{secret, signed};
use super::{ConditionState, Kind, World, Write, list, report_mut};
use crate::base::member::Authentication;
use crate::base::pki::fingerprints;
use crate::controller::change::tls::DORMANT;
use crate::controller::secret::Secret;
use crate::etcd::OwnedCondition;

fn secured(security: &Value) -> World {
    let mut world = World::new(&json!({"replicas": 3, "security": security}));
    world.secrets = Some(Vec::new());
    world
}

/// Stores what the controller writes, and returns the names.
pub(super) fn write_secrets(world: &mut World) -> Vec<String> {
    let secret = |write| if let Write::PutSecret(secret) = write { Some(secret) } else { None };
    let written: Vec<Secret> =
        world.reconcile_once().writes.into_iter().filter_map(secret).collect();
    let stored = world.secrets.get_or_insert_default();
    stored.retain(|stored| written.iter().all(|secret| secret.name != stored.name));
    stored.extend(
        written.iter().map(|secret| Secret { version: Some("1".to_owned()), ..secret.clone() }),
    );
    written.into_iter().map(|secret| secret.name).collect()
}

/// Returns three running members whose Secrets are written.
pub(super) fn running(security: &Value) -> World {
    let mut new = secured(security);
    write_secrets(&mut new);
    let mut world = World {
        secrets: new.secrets,
        ..World::running(&json!({"replicas": 3, "security": security}))
    };
    world.record("9");
    world.make();
    world
}

const LEAVES: [&str; 4] = ["main-peer-tls", "main-server-tls", "main-agent-tls", "main-binding"];

#[test]
fn certificates_and_cas_are_renewed_when_due_and_not_before() {
    let mut world = secured(&json!({"tls": {"certificateLifetime": "10h", "caLifetime": "18h"}}));
    let all = [&["main-ca"][..], &LEAVES].concat();
    for (hours, expected) in [(0, &all[..]), (4, &[]), (1, &LEAVES), (4, &[]), (3, &all), (0, &[])]
    {
        world.now += SignedDuration::from_hours(hours);
        assert_eq!(write_secrets(&mut world), expected, "{}", world.now);
    }
}

#[test]
fn future_cas_are_replaced_only_if_no_member_serves() {
    let mut world = running(&json!({"tls": {}}));
    world.set_members(&["main-0", "main-1", "main-2"]);
    world.now -= SignedDuration::from_hours(8);
    assert_eq!(write_secrets(&mut world), LEAVES);
    world.assert_message_has("Stalled", "main-ca isn't valid before");

    let peer_cas = |world: &World| {
        let secret = world.secrets.iter().flatten().find(|it| it.name == "main-peer-tls").unwrap();
        secret.text("ca.crt").to_owned()
    };
    let future = peer_cas(&world);
    for pod in &mut world.pods {
        pod.is_ready = false;
    }
    assert_eq!(write_secrets(&mut world), [&["main-ca"][..], &LEAVES].concat());
    assert!(write_secrets(&mut world).is_empty());

    let trusted = peer_cas(&world);
    assert_eq!(fingerprints(&trusted).count(), 2);
    assert!(trusted.ends_with(&future), "the former CA stays trusted");
    assert!(!world.condition("Stalled").message.contains("isn't valid before"));
}

#[test]
fn joining_etcd_keeps_the_future_cas_of_its_source() {
    let security = json!({"tls": {"caSecretName": "old-ca"}});
    let mut source = secured(&security);
    source.now += SignedDuration::from_hours(8);
    write_secrets(&mut source);

    let mut spec = super::joining();
    spec["security"] = security;
    let mut world = World::new(&spec);
    (world.objects, world.pods) = Default::default();
    world.secrets =
        Some(source.secrets.into_iter().flatten().filter(|it| it.name == "old-ca").collect());
    assert_eq!(write_secrets(&mut world), LEAVES);
    world.assert_message_has("Stalled", "old-ca isn't valid before");
}

#[test]
fn idle_etcd_wakes_when_a_renewal_is_due() {
    let mut world = running(&json!({"tls": {"certificateLifetime": "47m", "caLifetime": "95m"}}));
    let began = world.now;
    let mut renewals = Vec::new();

    // Half the life of a certificate, twice, and two thirds of the CA's.
    for _ in 0..30 {
        world.now += world.reconcile_once().again;
        if !write_secrets(&mut world).is_empty() {
            renewals.push(world.now.duration_since(began).as_secs() / 10 * 10);
        }
    }
    assert!(renewals.starts_with(&[1410, 2820, 3800]), "{renewals:?}");
}

#[test]
fn secrets_that_are_being_written_hinder_nothing() {
    for security in [json!({"tls": {}}), json!({"authentication": {}})] {
        let mut world = super::at_rest(&super::three());
        world.secrets = Some(Vec::new());
        world.etcd.spec.security = serde_json::from_value(security).unwrap();
        world.assert_condition("Stalled", "False", "nothing blocks");
    }

    let mut new = secured(&json!({"tls": {}, "authentication": {}}));
    (new.objects, new.pods) = Default::default();
    new.assert_condition("Stalled", "False", "nothing blocks");
}

#[test]
fn rollout_waits_for_a_deleted_secret_that_is_being_written_again() {
    let mut world = running(&json!({"tls": {}}));
    for pod in &mut world.pods {
        pod.revision = "earlier".to_owned();
    }
    world.secrets.as_mut().unwrap().retain(|secret| secret.name != "main-peer-tls");
    world.assert_condition("Stalled", "False", "nothing blocks");
    let writes = world.reconcile_once().writes;
    assert!(matches!(writes[..], [Write::PutSecret(_)]), "{writes:?}");
}

#[test]
fn a_secret_of_another_owner_is_named_and_never_written() {
    let mut world = secured(&json!({"tls": {}}));
    world.secrets = Some(vec![Secret { name: "main-ca".to_owned(), ..Secret::default() }]);
    assert_eq!(write_secrets(&mut world), ["main-binding"]);

    world.assert_message_has("TLSReady", "the Secret main-ca exists");
}

#[test]
fn joining_etcd_waits_for_the_named_ca_and_creates_none() {
    let mut source = secured(&json!({"tls": {"caSecretName": "old-ca"}}));
    write_secrets(&mut source);
    let mut spec = super::joining();
    spec["security"] = json!({"tls": {"caSecretName": "odl-ca"}});

    let mut world = World::new(&spec);
    (world.objects, world.pods) = Default::default();
    world.secrets =
        Some(source.secrets.into_iter().flatten().filter(|it| it.name == "old-ca").collect());
    assert_eq!(write_secrets(&mut world), ["main-binding"]);
    assert!(!creates_pods(&world));

    for kind in ["TLSReady", "Stalled"] {
        let ConditionState { message, .. } = world.condition(kind);
        assert!(message.contains("odl-ca doesn't exist"), "{message}");
        assert!(message.contains("caSecretName"), "{message}");
    }

    world.etcd.spec.security =
        serde_json::from_value(json!({"tls": {"caSecretName": "old-ca"}})).unwrap();
    assert_eq!(write_secrets(&mut world), LEAVES);
    assert!(creates_pods(&world));
}

#[test]
fn replaced_secrets_that_members_reject_are_reported_during_a_rollout() {
    let mut world = running(&json!({"tls": {}, "authentication": {}}));
    assert_eq!(world.condition("TLSReady").status, "True");
    let mut other = secured(&json!({"tls": {}, "authentication": {}}));
    write_secrets(&mut other);
    world.secrets = other.secrets;
    report_mut(&mut world.pods[0]).security.rejected = Some("another CA".to_owned());
    let ConditionState { status, message, .. } = world.condition("TLSReady");
    assert_eq!(
        (&*status, &*message),
        ("False", "main-0 keeps its former certificates: another CA")
    );
}

#[test]
fn no_member_restarts_with_secrets_of_a_ca_that_the_others_have_not_read() {
    // The members of the Etcd and of its cluster, and how many of the first have read the other CA.
    for (replicas, members, trusting, is_held) in
        [(3, 3, 0, true), (2, 2, 0, true), (3, 3, 2, false), (1, 1, 0, false), (1, 3, 0, true)]
    {
        let security = json!({"tls": {}, "authentication": {}});
        let [own, other] = [(); 2].map(|()| {
            let mut world = secured(&security);
            write_secrets(&mut world);
            let peers = world
                .secrets
                .iter()
                .flatten()
                .find(|secret| secret.name == "main-peer-tls")
                .unwrap();
            let cas: Vec<String> =
                fingerprints(peers.text("ca.crt")).map(|(hash, _)| hash).collect();
            (world.secrets, cas)
        });

        let mut world = World::running(&json!({"replicas": replicas, "security": security}));
        world.secrets.clone_from(&own.0);
        world.record("9");
        world.make();

        for (at, pod) in world.pods.iter_mut().enumerate() {
            report_mut(pod).members = list(
                &["main-0", "main-1", "main-2"][..replicas]
                    .iter()
                    .chain(&["src-0", "src-1"][..members - replicas])
                    .copied()
                    .collect::<Vec<_>>(),
            );
            report_mut(pod).security.peer_cas =
                [&own.1[..], if at < trusting { &other.1 } else { &[] }].concat();
        }

        assert_eq!(world.condition("TLSReady").status, "True");
        world.secrets = other.0;
        let ConditionState { status, message, .. } = world.condition("TLSReady");
        assert_eq!(status == "False", is_held, "{replicas} {trusting}: {message}");
        assert_eq!(
            message.contains("main-peer-tls. Put back the former Secrets"),
            is_held,
            "{message}"
        );
        assert_eq!(
            message.contains("kubectl delete pods"),
            is_held && members == replicas,
            "{message}"
        );

        world.secrets = own.0;
        assert_eq!(world.condition("TLSReady").status, "True");
    }
}

fn creates_pods(world: &World) -> bool {
    world
        .decide()
        .writes
        .iter()
        .any(|write| matches!(write, Write::Apply { kind: Kind::StatefulSet, .. }))
}

#[test]
fn each_field_changes_the_objects_or_the_secrets() {
    let issuer = |issuer: Value| json!({"tls": {"issuerRef": issuer}});
    let pairs = [
        (json!({}), json!({"peerAutoTLS": true})),
        (json!({}), json!({"clientAutoTLS": true})),
        (json!({"tls": {}}), json!({"tls": {}, "plainClients": true})),
        (json!({"tls": {}}), json!({"tls": {"caSecretName": "other"}})),
        (json!({"tls": {}}), json!({"tls": {"extraNames": ["a.example", "::1"]}})),
        (json!({"tls": {}}), json!({"tls": {"peerIssuerRef": {"name": "a"}}})),
        (json!({"tls": {}}), issuer(json!({"name": "a"}))),
        (json!({"authentication": {}}), json!({"authentication": {"tokenLifetime": "1h"}})),
        (
            json!({"tls": {}, "authentication": {"users": [{"name": "a", "read": ["/"]}]}}),
            json!({"tls": {}, "authentication": {"users": [{"name": "b", "read": ["/"]}]}}),
        ),
        (json!({"authentication": {}}), json!({"authentication": {"passwordKey": "other"}})),
    ];

    for (before, after) in pairs {
        let mut world = secured(&before);
        // A binding without a certificate gets the CA once that is stored.
        write_secrets(&mut world);
        write_secrets(&mut world);
        world.make();
        let writes = |world: &World| {
            let decided = world.reconcile_once();
            let applies = decided.writes.iter().filter(|step| {
                matches!(
                    step,
                    Write::Apply { .. } | Write::PutSecret(_) | Write::ApplyCertificate(_)
                )
            });
            applies.count()
        };

        assert_eq!(writes(&world), 0, "{before}");
        world.etcd.spec.security = serde_json::from_value(after.clone()).unwrap();
        assert!(writes(&world) > 0, "{after}");
    }
}

#[test]
fn a_reference_that_was_ignored_enables_nothing_by_an_upgrade() {
    let mut world =
        World::new(&json!({"replicas": 3, "etcd": {"authSecretRef": {"name": "root"}}}));
    let message = format!("{DORMANT}no credentials are read");
    world.etcd.status.conditions =
        vec![OwnedCondition { kind: "Supported".to_owned(), message, ..OwnedCondition::default() }];
    world.secrets = Some(Vec::new());

    for _ in 0..2 {
        assert_eq!(write_secrets(&mut world), [""; 0]);
        world.etcd.status = world.decide().status;
    }

    world.etcd.spec.security = serde_json::from_value(json!({"authentication": {}})).unwrap();
    assert_eq!(write_secrets(&mut world), ["main-token-key", "main-binding"]);
}

#[test]
fn reserved_user_gets_no_certificate_without_admission() {
    let users = json!([{"name": "root", "read": ["/a/"]}, {"name": "b", "read": ["/b/"]}]);
    let mut world = secured(&json!({"tls": {}, "authentication": {"users": users}}));
    let bindings: Vec<_> =
        write_secrets(&mut world).into_iter().filter(|name| name.contains("binding")).collect();
    assert_eq!(bindings, ["main-binding", "main-binding-b"]);

    write_secrets(&mut world);
    world.assert_message_has("AuthenticationReady", "are reserved");
}

/// Returns an Etcd that wants authentication, and whose members report that it is off.
fn with_authentication_off() -> World {
    let mut world = World::recorded(&json!({"replicas": 3, "security": {"authentication": {}}}));
    world.secrets = Some(Vec::new());
    write_secrets(&mut world);

    for pod in &mut world.pods {
        report_mut(pod).security.authentication = Some(Authentication::Disabled);
    }
    world
}

#[test]
fn shared_cluster_says_that_authentication_is_off() {
    let world = with_authentication_off();

    let ConditionState { status, reason, message } = world.condition("AuthenticationReady");
    assert_eq!((status.as_str(), reason.as_str()), ("False", "SharedCluster"));
    assert!(message.starts_with("authentication is off"), "{message}");
    assert_eq!(world.decide().status.ready, Some(false));
}

#[test]
fn only_an_etcd_with_members_keeps_authentication_off() {
    for (members, is_enabled) in
        [([].into(), true), ([("next-0".to_owned(), Vec::new())].into(), false)]
    {
        let mut world = with_authentication_off();
        world.set_members(&["main-0", "main-1", "main-2"]);

        world.related_etcds = vec![super::RelatedEtcd { members, ..Default::default() }];
        let status = world.decide().status;
        assert_eq!(status.operations.iter().any(|it| it.kind == "syncAuthentication"), is_enabled);
        assert_eq!(
            status.condition("AuthenticationReady").unwrap().reason != "SharedCluster",
            is_enabled
        );
    }
}

#[test]
fn only_new_clusters_get_the_default_spread() {
    let affinity = |world: &World| {
        world.first(Kind::StatefulSet)["spec"]["template"]["spec"]["affinity"].to_string()
    };
    let mut world = World::new(&json!({"replicas": 3}));
    world.objects.clear();
    world.make();

    assert!(affinity(&world).contains("topology.kubernetes.io/zone"));
    world.first_mut(Kind::StatefulSet)["spec"]["template"]["spec"]["affinity"].take();
    world.make();
    assert_eq!(affinity(&world), "null");
}

#[test]
fn node_affinity_keeps_the_default_spread() {
    let term = json!({"matchExpressions": [{"key": "disk", "operator": "Exists"}]});
    let required = json!({"nodeSelectorTerms": [term]});
    let nodes = json!({"requiredDuringSchedulingIgnoredDuringExecution": required});
    let constraints = json!({"affinity": {"nodeAffinity": nodes}});
    let mut world = World::new(&json!({"replicas": 3, "schedulingConstraints": constraints}));
    world.objects.clear();

    for _ in 0..2 {
        world.make();
        let affinity = &world.first(Kind::StatefulSet)["spec"]["template"]["spec"]["affinity"];
        assert_eq!(affinity["nodeAffinity"], nodes);
        assert!(affinity["podAntiAffinity"].to_string().contains("kubernetes.io/hostname"));
    }
}

#[test]
fn peers_get_no_certificate_that_etcd_would_reject() {
    const WILDCARD: &str = "*.main-peer.shop.svc";
    for (other_name, skips_names, is_used) in [
        ("localhost", false, false),
        ("*.main-peer.shop", false, false),
        ("localhost", true, true),
        ("*.main-peer.shop.svc.cluster.local", false, true),
        ("main-peer.shop.svc", false, true),
    ] {
        let mut world = super::at_rest(&super::three());
        let secret =
            signed("peer", "ca", [WILDCARD, other_name].map(str::to_owned).into_iter(), world.now);
        world.secrets = Some(vec![secret]);
        let tls = json!({
            "tlsCASecretRef": {"name": "peer"},
            "serverTLSSecretRef": {"name": "peer"},
            "skipClientSANVerification": skips_names
        });
        world.etcd.spec.etcd.peer_url_tls = serde_json::from_value(tls).unwrap();

        assert_eq!(!world.decide().writes.is_empty(), is_used, "{other_name}");
        assert_eq!(
            world.condition("TLSReady").message.contains("add the name of each pod"),
            !is_used,
            "{other_name}"
        );
    }
}

#[test]
fn gateway_needs_a_server_certificate_for_clients_too() {
    let key = rcgen::KeyPair::generate().unwrap();
    let mut ca = rcgen::CertificateParams::default();
    ca.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    ca.distinguished_name.push(rcgen::DnType::CommonName, "ca");

    let issue = |name, usage| {
        let mut leaf = rcgen::CertificateParams::new(["*.main-peer.shop.svc".to_owned()]).unwrap();
        leaf.extended_key_usages = vec![usage];
        let leaf = leaf.signed_by(&key, &rcgen::Issuer::from_params(&ca, &key)).unwrap().pem();
        let ca = ca.self_signed(&key).unwrap().pem();
        secret(name, &[("ca.crt", &ca), ("tls.crt", &leaf), ("tls.key", &key.serialize_pem())])
    };

    let tls = json!({
        "tlsCASecretRef": {"name": "server"},
        "serverTLSSecretRef": {"name": "server"},
        "clientTLSSecretRef": {"name": "client"}
    });
    for (has_gateway, expected) in [(false, "clients use TLS"), (true, "the JSON gateway fails")] {
        let mut world = World::running(&json!({
            "replicas": 3,
            "etcd": {"clientUrlTls": tls, "enableGRPCGateway": has_gateway}
        }));
        world.secrets = Some(vec![issue("server", ServerAuth), issue("client", ClientAuth)]);
        world.record("9");
        world.make();
        world.assert_message_has("TLSReady", expected);
    }
}

#[test]
fn tls_switch_names_its_direction_and_its_round() {
    use crate::controller::observe::security::Security;
    use crate::controller::render::protection::TlsLevel::{Both, Plain, Tls};

    // The former, the next and the wanted level of peers, and of clients.
    for (peers, clients, expected) in [
        (
            [Plain, Both, Tls],
            [Plain, Both, Both],
            "TLS for peers and clients is being switched on, in restart round 1 of 2",
        ),
        (
            [Both, Tls, Tls],
            [Both; 3],
            "TLS for peers is being switched on, in restart round 2 of 2",
        ),
        (
            [Tls; 3],
            [Both, Tls, Tls],
            "plain http for clients is being switched off, in the last restart round",
        ),
        (
            [Tls; 3],
            [Tls, Both, Both],
            "plain http for clients is being switched on, in the last restart round",
        ),
        (
            [Tls, Both, Plain],
            [Both, Plain, Plain],
            "TLS for peers and clients is being switched off, in restart round 1 of 2",
        ),
        (
            [Both, Tls, Tls],
            [Both, Tls, Tls],
            "TLS for peers is being switched on, and plain http for clients is being switched off, \
             in restart round 2 of 2",
        ),
    ] {
        let mut security = Security::default();
        let Security { next, wanted, .. } = &mut security;
        [next.peers.before, next.peers.level, wanted.peers.level] = peers;
        [next.clients.before, next.clients.level, wanted.clients.level] = clients;
        assert_eq!(security.describe_switch().as_deref(), Some(expected));
    }
    assert_eq!(Security::default().describe_switch(), None);
}

#[test]
fn tls_ready_shows_the_switch_and_the_plain_clients() {
    let both = json!({"tls": {}, "plainClients": true});
    let mut world = super::at_rest(&super::three());
    world.secrets = Some(Vec::new());
    world.etcd.spec.security = serde_json::from_value(both.clone()).unwrap();
    write_secrets(&mut world);
    world.assert_message_has("TLSReady", "switched on, in restart round 1 of 2");

    running(&both).assert_message_has("TLSReady", "clients can connect with or without TLS");
}
