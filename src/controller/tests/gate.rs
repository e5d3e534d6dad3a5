//! Tests that disruptions of different planners, and evictions, wait for each other.

use super::*;
use crate::base::member::Alarm;
use crate::controller::render::CONFIG_HASH;

fn restart_is_requested() -> World {
    let mut world = at_rest(&three());
    world.request("restart", &json!({"restart": {}}));
    world.etcd.status = world.reconcile_once().status;
    world
}

fn is_restart(steps: &[Write]) -> bool {
    matches!(steps, [Write::ReplacePod { .. }])
}

#[test]
fn nothing_restarts_while_a_member_defragments() {
    let mut world = at_rest(&three());
    world.request("defragment", &json!({"defragment": {}}));
    let [Write::RequestTask(_, request)] = &world.settle()[..] else { panic!() };

    world.pods[1].task_requested = Some(request.request_id.clone());
    world.request("restart", &json!({"restart": {}}));
    world.pods[2].revision = "main-old".to_owned();
    assert_eq!(world.settle(), []);
    assert!(
        world.operation("restart").message.starts_with("waits: main-1 is at work"),
        "{:?}",
        world.operation("restart")
    );
    assert!(world.condition("AllMembersUpdated").message.starts_with("waits: main-1 is at work"));
    assert_eq!(world.budget()["spec"]["minAvailable"], 3);
}

#[test]
fn nothing_restarts_while_a_member_leaves() {
    let mut world = at_rest(&three());
    world.etcd.spec.replicas = 2;
    assert_writes!(world.settle(), [Write::RequestRemoval(..)]);

    world.pods[2].removal_requested = Some(MemberId(2));
    world.request("restart", &json!({"restart": {}}));
    assert_eq!(world.settle(), []);
    assert_eq!(
        world.operation("restart"),
        OperationState { state: "Pending", message: "waits: main-2 is leaving" }
    );
}

#[test]
fn evictions_are_held_back_before_a_voter_is_taken() {
    let mut world = restart_is_requested();
    let [Write::Apply { object, .. }] = &world.reconcile_once().writes[..] else { panic!() };
    assert_eq!(
        (&world.budget()["spec"]["minAvailable"], &object["spec"]["minAvailable"]),
        (&json!(2), &json!(3))
    );
    *world.budget() = object.clone();
    assert!(is_restart(&world.reconcile_once().writes));

    world.budget()["status"] = json!({"disruptedPods": {"main-0": "2026-11-29T20:10:00Z"}});
    assert_eq!(world.settle(), []);
    assert_eq!(world.operation("restart").message, "waits: main-0 is being evicted");
    assert_eq!(
        world.budget()["spec"]["minAvailable"],
        2,
        "what waits keeps no node from being drained"
    );
}

#[test]
fn evictions_are_allowed_again_if_a_member_stays_away() {
    let mut world = restart_is_requested();
    assert!(is_restart(&world.settle()));
    (world.pods[2].is_ready, world.pods[2].created) = (false, Some(world.now));
    for (seconds, least) in [(0, 3), (299, 3), (2, 2)] {
        world.pass(seconds);
        assert_eq!(world.settle(), []);
        assert_eq!(world.budget()["spec"]["minAvailable"], least);
    }
}

#[test]
fn other_etcds_of_the_cluster_hold_evictions_back_too() {
    let (mut world, mut other) = (restart_is_requested(), at_rest(&three()));
    other.etcd.namespace = "other".to_owned();
    let relate = |world: &mut World, other: &mut World| {
        let budget = to_typed(&other.budget());
        world.related_etcds =
            vec![RelatedEtcd::new(&other.etcd, None, &other.pods, Some(&budget), None)];
    };

    relate(&mut world, &mut other);
    assert_eq!(world.settle(), []);
    assert!(
        world
            .operation("restart")
            .message
            .contains("other/main, of the same cluster, doesn't hold evictions back")
    );

    other.make();
    relate(&mut other, &mut world);
    assert_eq!(other.settle(), []);

    relate(&mut world, &mut other);
    assert!(is_restart(&world.settle()));
}

/// Returns a cluster with a full database, whose last member has lost its disk and waits for the
/// alarm to clear.
fn full_with_a_lost_disk() -> World {
    let mut world = at_rest(&three());
    world.pods[2] = pod(2, Report { waiting: waits(WaitReason::Unhealthy), ..report(2) });
    for pod in &mut world.pods[..2] {
        report_mut(pod).alarms = vec![Alarm { kind: "NOSPACE".to_owned(), member: MemberId(1) }];
        report_mut(pod).members[2].unhealthy = true;
    }
    world
}

#[test]
fn remedies_of_a_full_database_wait_for_no_joiner() {
    let mut world = full_with_a_lost_disk();
    world.request("restart", &json!({"restart": {}}));
    assert_writes!(world.settle(), [Write::RequestTask(pod, _)] if pod.name == "main-1");

    let set = world.first(Kind::StatefulSet);
    let present = set["spec"]["template"]["metadata"]["annotations"][CONFIG_HASH].clone();
    world.pods[1].revision = "main-old".to_owned();
    for (hash, restarts) in [(present, false), (json!("of a lower quota"), true)] {
        world.pods[1].outdated_object =
            Some(to_whole(&json!({"metadata": {"annotations": {CONFIG_HASH: hash}}})));
        assert_eq!(is_restart(&world.settle()), restarts);
    }
}

#[test]
fn restart_waits_only_for_a_rejected_write_that_it_needs() {
    for (field, restarts) in [("/metadata/labels", true), ("/spec/ports", false)] {
        let mut world = restart_is_requested();
        let service = world.objects.iter_mut().find(|object| object.name == "main-client").unwrap();
        service.json_mut().pointer_mut(field).unwrap().take();
        world.write_errors =
            vec![SyncError::new(SyncErrorCode::Sync(Kind::Service), "denied by a policy")];

        let Reconciled { status, writes: mut steps, .. } = world.decide();
        assert!(
            matches!(steps.remove(0), Write::Apply { kind: Kind::Service, .. }),
            "it is tried again"
        );
        assert_eq!(is_restart(&steps), restarts, "{field}");
        assert_eq!(
            status.operations[0].message.contains("denied by a policy"),
            !restarts,
            "{status:?}"
        );
        assert_eq!(status.last_errors.len(), 1);
    }
}

/// Returns a cluster whose last pod has been ready for 10 s.
fn with_new_pod() -> World {
    let mut world = at_rest(&three());
    world.installation.platform.reconnect_time = std::time::Duration::from_secs(30);
    for (ordinal, seconds) in [(0, 1), (1, 999), (2, 10)] {
        world.pods[ordinal].created = Some(world.now);
        world.pods[ordinal].ready_since = Some(world.now);
        world.pass(seconds);
    }
    world
}

#[test]
fn evictions_wait_until_clients_can_have_found_a_new_pod() {
    let mut world = with_new_pod();
    for (seconds, least) in [(0, 3), (19, 3), (1, 2)] {
        world.pass(seconds);
        assert_eq!(world.settle(), []);
        assert_eq!(world.budget()["spec"]["minAvailable"], least);
    }
}

#[test]
fn rollout_waits_for_clients_and_a_repair_does_not() {
    let mut world = with_new_pod();
    world.pods[1].revision = "main-old".to_owned();
    assert_eq!(world.settle(), []);
    assert_eq!(
        world.condition("AllMembersUpdated").message,
        "waits: clients get 30 s to connect to main-2"
    );

    let mut broken = world.clone();
    broken.pods[1].is_ready = false;
    assert!(is_restart(&broken.settle()));

    world.pass(20);
    assert!(is_restart(&world.settle()));
}
