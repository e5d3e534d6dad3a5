//! The restart of members after an upgrade of etcd-warden.

use super::*;

/// Returns a cluster whose controller has just been upgraded.
fn upgraded(before: Change) -> World {
    let mut world = at_rest(&three());
    before(&mut world);
    "etcd-warden:2".clone_into(&mut world.installation.agent_image);
    world.etcd.status = world.decide().status;
    world
}

pub(super) fn restarts(world: &mut World) -> bool {
    let Reconciled { status, writes, .. } = world.decide();
    world.etcd.status = status;
    if writes.iter().any(|write| matches!(write, Write::Apply { kind: Kind::StatefulSet, .. })) {
        world.make();
        world.pods.iter_mut().for_each(|pod| "main-old".clone_into(&mut pod.revision));
    }
    matches!(world.settle()[..], [Write::ReplacePod { .. }])
}

#[test]
fn upgrade_waits_for_its_turn_and_the_window_only() {
    let waits: [(Change, &str); 2] = [
        (|world| world.upgrade_waits = Some("others come first".to_owned()), "others come first"),
        (
            |world| {
                world.etcd.spec.maintenance_window =
                    serde_json::from_value(json!({"schedule": "0 3 * * *"})).unwrap();
            },
            "is closed",
        ),
    ];

    let ends: [Change; 3] = [
        |world| (world.upgrade_waits, world.etcd.spec.maintenance_window) = (None, None),
        |world| world.etcd.generation += 1,
        |world| report_mut(&mut world.pods[1]).ca_changed = true,
    ];

    for ((wait, why), end) in waits.into_iter().flat_map(|wait| ends.map(|end| (wait, end))) {
        let mut world = upgraded(wait);
        assert!(!restarts(&mut world));
        let status = &world.etcd.status;
        let ConditionState { reason, message, .. } = world.condition("AllMembersUpdated");
        assert_eq!(reason, "UpgradePending", "{message}");
        assert!(message.contains(why), "{message}");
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

    world
        .pods
        .iter_mut()
        .for_each(|pod| (pod.revision, pod.is_ready) = (TEMPLATE.to_owned(), true));
    world.settle();
    assert_eq!(world.etcd.status.upgrade, None);
}

#[test]
fn member_that_fails_during_the_wait_keeps_the_former_agent() {
    let mut world = upgraded(|world| world.upgrade_waits = Some("others come first".to_owned()));
    (world.pods[1].is_ready, world.pods[1].is_running) = (false, false);
    assert_eq!(world.decide().writes, []);
}
