//! Tests that no step gives up the lasting copies of the data.

use super::*;

/// Returns three members whose pods have mounted their volumes.
fn mounted() -> World {
    let mut world = at_rest(&three());
    for pod in &mut world.pods {
        pod.mounted_by = pod.created;
    }
    world
}

#[test]
fn pvc_that_is_newer_than_the_mount_is_another_one() {
    for (created, reason) in
        [("2026-11-29T20:00:00Z", "VolumesMounted"), ("2026-11-29T20:00:01Z", "ClaimDeleted")]
    {
        let mut world = mounted();
        world.pods[0].set_claim(Some(Claim { created: created.parse().ok(), ..claim("any") }));
        assert_eq!(world.condition("DataVolumesReady").reason, reason);
    }
}

#[test]
fn pod_without_its_pvc_is_given_up_only_for_a_backup() {
    let mut world = mounted();
    for pod in &mut world.pods {
        pod.is_ready = false;
        lose_role(pod, WaitReason::Unhealthy);
    }
    world.pods[1].set_claim(None);
    let advice = |world: &World| world.condition("DataVolumesReady").message;
    assert!(!advice(&world).contains("kubectl delete pod"), "{}", advice(&world));

    let report = json!({"until": "2026-11-29T20:05:00Z"});
    world.pods[1].backup = Some(serde_json::from_value(report).unwrap());
    let expected = "after 2026-11-29T20:05:00Z: kubectl delete pod main-1 -n shop";
    assert!(advice(&world).contains(expected), "{}", advice(&world));
}

#[test]
fn voter_stays_while_another_etcd_has_deleted_pvcs() {
    for (endangered, leaves) in [(&["old-0"][..], true), (&["old-0", "old-1"], false)] {
        let mut world = mounted();
        world.set_members(&["main-0", "main-1", "main-2", "old-0", "old-1"]);

        let endangered = endangered.iter().map(ToString::to_string).collect();
        world.related_etcds = vec![RelatedEtcd { endangered, ..RelatedEtcd::default() }];
        world.etcd.spec.replicas = 1;
        assert_eq!(matches!(world.settle()[..], [Write::RequestRemoval(..)]), leaves);
    }
}

#[test]
fn etcd_that_never_formed_has_no_data_to_keep() {
    let mut world = World::new(&three());
    for pod in &mut world.pods {
        pod.report_state = ReportState::Missing;
        pod.claim.as_mut().unwrap().is_deleted = true;
    }
    assert_eq!(world.condition("DataVolumesReady").reason, "NotReported");
}

#[test]
fn silent_pods_on_deleted_pvcs_cannot_be_evicted() {
    let mut world = mounted();
    for pod in &mut world.pods {
        pod.report_state = ReportState::Missing;
        pod.is_ready = false;
        pod.claim = None;
    }

    assert_eq!(world.settle(), []);
    assert_eq!(world.budget()["spec"]["unhealthyPodEvictionPolicy"], "IfHealthyBudget");
}

#[test]
fn deletion_first_corrects_the_retention_policy() {
    let mut world = mounted();
    world.etcd.is_terminating = true;
    world.first_mut(Kind::StatefulSet)["spec"]["persistentVolumeClaimRetentionPolicy"]["whenDeleted"] =
        "Delete".into();
    assert_writes!(world.decide().writes, [Write::Apply { kind: Kind::StatefulSet, .. }]);
    assert_writes!(world.settle(), [Write::Delete { kind: Kind::StatefulSet, .. }]);
}

#[test]
fn deletion_waits_while_a_pvc_has_an_owner() {
    let mut world = mounted();
    world.etcd.is_terminating = true;
    world.claims.insert("main-0".to_owned(), Claim { has_owner: true, ..claim("main-0") });
    assert_eq!(world.settle(), []);
    world.assert_message_has("Stalled", "kubectl patch pvc main-main-0 -n shop");
}

#[test]
fn needed_copy_stays_while_its_member_is_down() {
    let mut world = mounted();
    world.etcd.spec.replicas = 1;
    world.pods[2].is_ready = false;
    report_mut(&mut world.pods[0]).members[2].unhealthy = true;

    assert_writes!(world.clone().settle(), [Write::RequestEviction(..)]);
    world.pods[0].claim = None;
    assert_eq!(world.settle(), []);
}
