//! Tests the correction of a storage class or a size before a cluster exists.

use super::*;

const CREATED: &str = "2026-11-29T20:00:00Z";
const EARLIER: &str = "2026-11-29T19:00:00Z";
const LATER: &str = "2026-11-29T20:05:00Z";

/// Returns a new Etcd whose pods wait for PVCs of this class and size.
fn pending(class: &str, size: &str) -> World {
    let mut world =
        World::new(&json!({"replicas": 3, "storageClass": class, "storageCapacity": size}));
    world.etcd.created = CREATED.parse().ok();
    for pod in &mut world.pods {
        stop(pod, ReportState::Missing);
        pod.trouble = Some("pod has unbound immediate PersistentVolumeClaims".to_owned());
    }
    change_claims(&mut world, |claim| {
        claim.capacity = None;
        claim.class = Some(class.to_owned());
        claim.requested = size.to_owned();
        claim.created = CREATED.parse().ok();
    });
    world
}

fn change_claims(world: &mut World, change: impl Fn(&mut Claim)) {
    world.pods.iter_mut().filter_map(|pod| pod.claim.as_mut()).for_each(change);
}

/// Replaces the StatefulSet as the controller asks, and returns what its PVCs request.
fn renew(world: &mut World) -> Option<Value> {
    let mut set = world.decide().writes.into_iter().find_map(|write| match write {
        Write::OrphanPods { successor, .. } => successor,
        _ => None,
    })?;
    assert_eq!(deleted(world), [""; 0], "the former template would create them again");

    set["metadata"]["creationTimestamp"] = LATER.into();
    let spec = set["spec"]["volumeClaimTemplates"][0]["spec"].clone();
    *world.first_mut(Kind::StatefulSet) = set;
    Some(json!([spec["storageClassName"], spec["resources"]["requests"]["storage"]]))
}

fn deleted(world: &World) -> Vec<String> {
    let uid = |write| match write {
        Write::DeleteClaim { claim, pod: Some(_), by_force: false } => Some(claim.uid),
        _ => None,
    };
    world.decide().writes.into_iter().filter_map(uid).collect()
}

#[test]
fn corrected_spec_renews_the_template_and_then_the_pvcs() {
    for (class, size) in [(Some("fast"), "16Gi"), (Some("fsat"), "8Gi"), (None, "16Gi")] {
        let mut world = pending("fsat", "16Gi");
        assert_eq!(renew(&mut world), None);
        assert_eq!(deleted(&world), [""; 0]);

        let spec = json!({"replicas": 3, "storageClass": class, "storageCapacity": size});
        world.etcd.spec = etcd(&spec).spec;
        assert_eq!(renew(&mut world), Some(json!([class, size])));
        assert_eq!(deleted(&world), ["claim-0", "claim-1", "claim-2"]);

        change_claims(&mut world, |claim| {
            claim.class = Some(class.unwrap_or("default").to_owned());
            claim.requested = size.to_owned();
            claim.created = LATER.parse().ok();
        });
        assert_eq!(renew(&mut world), None);
        assert_eq!(deleted(&world), [""; 0]);
    }
}

#[test]
fn template_is_renewed_if_its_pvcs_are_rejected() {
    let mut world = pending("fast", "16Ti");
    world.pods.clear();
    world.etcd.spec = etcd(&json!({"replicas": 3, "storageClass": "fast"})).spec;

    assert_eq!(renew(&mut world), Some(json!(["fast", "24Gi"])));
}

#[test]
fn pvc_that_may_have_data_or_is_a_persons_stays() {
    let changes: [fn(&mut Claim); 3] = [
        |claim| claim.capacity = Some("16Gi".to_owned()),
        |claim| claim.has_origin = true,
        |claim| claim.is_unlabelled = true,
    ];
    for change in changes {
        let mut world = pending("fast", "16Gi");
        world.etcd.spec.replace_volumes = true;
        change_claims(&mut world, |claim| claim.class = Some("fsat".to_owned()));
        change(world.pods[1].claim.as_mut().unwrap());

        assert_eq!(deleted(&world), ["claim-0", "claim-2"]);
    }
}

#[test]
fn pvcs_of_an_earlier_etcd_go_by_command_or_permission() {
    let mut world = pending("fast", "16Gi");
    change_claims(&mut world, |claim| {
        claim.class = Some("fsat".to_owned());
        claim.created = EARLIER.parse().ok();
    });

    assert_eq!(deleted(&world), [""; 0]);
    world.assert_message_has("Stalled", "16Gi of the StorageClass fsat");
    world.assert_message_has(
        "Stalled",
        "kubectl delete pvc/main-main-0 pod/main-0 pvc/main-main-1 pod/main-1 pvc/main-main-2 \
         pod/main-2 -n shop",
    );

    world.etcd.spec.replace_volumes = true;
    assert_eq!(deleted(&world).len(), 3);
}

/// Returns a new Etcd with two bound PVCs of 24Gi, whose third PVC a quota rejects. Its spec and
/// its StatefulSet have been corrected to 16Gi.
fn over_quota() -> World {
    let mut world = World::new(&json!({"replicas": 3, "storageCapacity": "24Gi"}));
    world.etcd.created = CREATED.parse().ok();
    world.pods.pop();
    change_claims(&mut world, |claim| {
        "24Gi".clone_into(&mut claim.requested);
        claim.capacity = Some("24Gi".to_owned());
        claim.created = CREATED.parse().ok();
        claim.began_empty = true;
    });
    assert_eq!(deleted(&world), [""; 0]);

    world.etcd.spec = etcd(&json!({"replicas": 3, "storageCapacity": "16Gi"})).spec;
    assert_eq!(renew(&mut world), Some(json!([null, "16Gi"])));
    world
}

fn second_claim(world: &mut World) -> &mut Claim {
    world.pods[1].claim.as_mut().unwrap()
}

#[test]
fn smaller_size_replaces_bound_pvcs_that_never_had_data() {
    assert_eq!(deleted(&over_quota()), ["claim-0", "claim-1"]);
}

#[test]
fn bound_pvc_stays_without_the_proof_that_it_is_empty() {
    let changes: [Change; 7] = [
        |world| second_claim(world).began_empty = false,
        |world| second_claim(world).is_unlabelled = true,
        |world| second_claim(world).created = EARLIER.parse().ok(),
        |world| "8Gi".clone_into(&mut second_claim(world).requested),
        |world| stop(&mut world.pods[1], ReportState::Missing),
        |world| report_mut(&mut world.pods[1]).volume = Volume::Unreadable("EIO".to_owned()),
        |world| report_mut(&mut world.pods[1]).waiting = None,
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let mut world = over_quota();
        change(&mut world);
        assert_eq!(deleted(&world), ["claim-0"], "{number}");
    }
}

#[test]
fn bound_pvcs_stay_once_a_member_may_start() {
    let starts: [Change; 6] = [
        |world| world.etcd.status.bootstrap_attempt = Some(1),
        |world| world.pods[1].permit = Some(HeldPermit::Invalid),
        |world| report_mut(&mut world.pods[1]).used_permit = Some("5d1c/1".to_owned()),
        |world| world.pods[1].report_state = voter(1).report_state,
        |world| world.etcd.spec.etcd = etcd(&joining()).spec.etcd,
        |world| world.pods.push(pod(2, report(2))),
    ];
    for (number, start) in starts.into_iter().enumerate() {
        let mut world = over_quota();
        start(&mut world);
        assert_eq!(deleted(&world), [""; 0], "{number}");
    }
}

#[test]
fn no_cluster_begins_on_a_pvc_whose_pod_has_yet_to_go() {
    let mut world = over_quota();
    world.pods.push(pod(2, report(2)));
    world.make();
    second_claim(&mut world).is_deleted = true;

    assert_eq!(deleted(&world), ["claim-1"]);
    assert_eq!(world.decide().status.bootstrap_attempt, None);
}
