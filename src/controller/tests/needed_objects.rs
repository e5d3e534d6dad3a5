//! Tests what the peer Service tells the policy that protects unlabelled data.

use super::*;

fn read_annotation(world: &mut World, name: &str) -> Value {
    world.make();
    let service = world.object(Kind::Service, "main-peer").unwrap().json();
    service["metadata"]["annotations"][format!("etcd-warden.dev/{name}")].clone()
}

#[test]
fn every_secret_that_the_policies_name_is_listed() {
    let tls = |port: &str| {
        let fields = ["tlsCASecretRef", "serverTLSSecretRef", "clientTLSSecretRef"];
        Value::from_iter(fields.map(|field| (field, json!({"name": format!("{port}-{field}")}))))
    };
    let mut world = World::new(&json!({
        "replicas": 1, "security": {"tls": {"caSecretName": "caSecretName"}},
        "etcd": {
            "authSecretRef": {"name": "authSecretRef"},
            "clientUrlTls": tls("client"),
            "peerUrlTls": tls("peer")
        },
        "backup": {"store": {"prefix": "a", "secretRef": {"name": "secretRef"}}},
    }));

    let needs = read_annotation(&mut world, "needs").to_string();

    assert!(needs.contains("secret/client-serverTLS"), "{needs}");
    assert!(needs.contains("secret/peer-serverTLS"), "{needs}");
    let words = include_str!("../../../manifests/base/data-deletion.yaml")
        .split(|it: char| !it.is_alphabetic());
    for field in words.filter(|word| word.ends_with("ecretRef") || word.ends_with("ecretName")) {
        assert!(needs.contains(field), "{field}");
    }
}

#[test]
fn hand_made_pvc_is_spare_only_with_a_quorum_of_others() {
    for (unready, is_listed) in [(0, true), (1, false), (3, true)] {
        let mut world = at_rest(&three());
        world.pods[0].set_claim(Some(Claim { is_unlabelled: true, ..claim("claim-0") }));
        world.pods[..unready].iter_mut().for_each(|pod| pod.is_ready = false);

        assert_eq!(
            read_annotation(&mut world, "needs").to_string().contains("pvc/main-main-0"),
            is_listed
        );
    }
}

#[test]
fn hibernated_etcd_keeps_its_pvcs_and_its_protection() {
    let mut world = at_rest(&three());
    world.etcd.annotations.insert(crate::etcd::DELETION_PROTECTION.to_owned(), "true".to_owned());
    world.hibernate();
    world.pods.clear();

    assert_eq!(
        read_annotation(&mut world, "needs"),
        "pvc/main-main-0,pvc/main-main-1,pvc/main-main-2"
    );
    assert_eq!(read_annotation(&mut world, "deletion-protection"), "true");
}
