//! Tests when a pod with etcd-druid's label holds an Etcd up.

use super::*;
use crate::controller::observe::Inventory;
use crate::controller::render::{DRUID, MANAGED_BY, PART_OF};
use crate::etcd::DRUID_FINALIZER;

/// Returns an Etcd that was just created, next to such a pod.
fn new_next_to_a_pod() -> World {
    let mut world = World::new(&three());
    world.objects.clear();
    world.pods.clear();
    world.etcd.finalizers.clear();
    world.etcd.created = Some(world.now);
    world.inventory = Some(Inventory { druid: Some("other/pod".into()), ..Inventory::default() });
    world
}

/// Lets time pass, during which the controller must write nothing but the status.
fn wait(world: &mut World, seconds: i64) {
    for _ in 0..seconds / 10 {
        let decided = world.decide();
        assert_eq!(decided.writes, []);
        world.etcd.status = decided.status;
        world.waits = decided.waits;
        world.pass(10);
    }
}

#[test]
fn labelled_pod_only_delays_a_new_etcd() {
    let mut world = new_next_to_a_pod();
    wait(&mut world, 20);
    assert_eq!(world.decide().again.as_secs(), 10);

    wait(&mut world, 10);
    let decided = world.decide();
    assert_eq!(decided.writes, [Write::AddFinalizer]);
    assert!(decided.status.condition("TakenOver").is_none());
}

#[test]
fn etcd_that_druid_marks_is_stalled() {
    let mut world = new_next_to_a_pod();
    wait(&mut world, 20);
    world.etcd.finalizers.push(DRUID_FINALIZER.to_owned());
    wait(&mut world, 10);
    assert_eq!(world.condition("Stalled").status, "Unknown");
    world.assert_condition("TakenOver", "False", "etcd-druid runs in the pod other/pod");

    wait(&mut world, 130);
    world.assert_condition("Stalled", "True", "in the pod other/pod. Scale its Deployment to 0");
    assert_eq!(world.etcd.status.observed_generation, None);
}

#[test]
fn stall_ends_by_each_way_out_or_with_druids_cluster() {
    let ends: [(Change, &str); 3] = [
        (|world| world.etcd.finalizers.clear(), "Complete"),
        (|world| world.inventory = Some(Inventory::default()), "Complete"),
        (
            |world| {
                let set = json!({"metadata": {"labels": {MANAGED_BY: DRUID, PART_OF: "main"}}});
                world.objects.push(live_object(Kind::StatefulSet, "main", set));
            },
            "ManagedByDruid",
        ),
    ];

    for (end, reason) in ends {
        let mut world = new_next_to_a_pod();
        world.etcd.finalizers.push(DRUID_FINALIZER.to_owned());
        wait(&mut world, 140);
        assert!(world.etcd.status.is_true("Stalled"));

        end(&mut world);
        assert_eq!(world.condition("TakenOver").reason, reason);
        assert!(world.decide().status.condition("Stalled").is_none());
    }
}
