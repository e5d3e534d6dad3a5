//! The restart of members after an upgrade of etcd-warden.

use super::*;

/// Returns a cluster whose StatefulSet has just got the new agent.
fn upgraded(before: Change) -> World {
    let mut world = at_rest(&three());
    before(&mut world);
    let set = world.objects.iter_mut().find(|object| object.kind == Kind::StatefulSet).unwrap();
    set.object["spec"]["template"]["spec"]["initContainers"][0]["image"] = "etcd-warden:0".into();
    world.etcd.status = world.decide().status;
    world.make();
    world.pods.iter_mut().for_each(|pod| "main-old".clone_into(&mut pod.revision));
    world
}

fn restarts(world: &mut World) -> bool {
    matches!(world.settle()[..], [Step::ReplacePod { .. }])
}

#[test]
fn upgrade_waits_for_its_turn_and_the_window_only() {
    let waits: [(Change, &str); 2] = [
        (|world| world.more.upgrade_waits = Some("others come first".to_owned()), "others come first"),
        (
            |world| {
                world.etcd.spec.maintenance_window =
                    serde_json::from_value(json!({"schedule": "0 3 * * *"})).unwrap();
            },
            "is closed",
        ),
    ];
    let ends: [Change; 4] = [
        |world| (world.more.upgrade_waits, world.etcd.spec.maintenance_window) = (None, None),
        |world| world.etcd.generation += 1,
        |world| of(&mut world.pods[1]).ca_changed = true,
        |world| (world.pods[1].is_ready, world.pods[1].is_running) = (false, false),
    ];
    for ((wait, why), end) in waits.into_iter().flat_map(|wait| ends.map(|end| (wait, end))) {
        let mut world = upgraded(wait);
        assert!(!restarts(&mut world));
        let (status, (_, reason, message)) = (&world.etcd.status, world.condition("AllMembersUpdated"));
        assert!(reason == "UpgradePending" && message.contains(why), "{message}");
        assert_eq!((status.ready, status.phase.as_deref()), (Some(true), Some("Running")));
        end(&mut world);
        assert!(restarts(&mut world), "{:?}", world.etcd.status);
    }
}

#[test]
fn member_that_does_not_return_stalls_the_upgrade() {
    let mut world = upgraded(|_| {});
    assert!(restarts(&mut world));
    (world.pods[2].revision, world.pods[2].is_ready) = (TEMPLATE.to_owned(), false);
    for (seconds, state) in [(0, "Running"), (301, "Stalled")] {
        world.pass(seconds);
        assert!(!restarts(&mut world));
        assert_eq!(world.etcd.status.upgrade.as_ref().unwrap().state, state);
    }
    world.pods.iter_mut().for_each(|pod| (pod.revision, pod.is_ready) = (TEMPLATE.to_owned(), true));
    world.settle();
    assert_eq!(world.etcd.status.upgrade, None);
}
