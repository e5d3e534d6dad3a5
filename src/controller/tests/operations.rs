//! Tests operations: their sources, their stages, and how they end.

use super::*;
use crate::base::member::{Alarm, Task, TaskRequest, TaskResult};
use crate::etcd::{DEFRAGMENT, LEAD, RESTART};

fn world() -> World {
    at_rest(&three())
}

/// Lets every member do what it is asked to. Returns who was asked, in this order, and the task of
/// the last one.
fn carried_out(world: &mut World) -> (Vec<String>, Option<TaskRequest>) {
    let (mut asked, mut last) = (Vec::new(), None);
    while let [Write::RequestTask(pod, request)] = &world.settle()[..] {
        let at = world.pods.iter().position(|other| other.name == pod.name).unwrap();
        world.pods[at].task_requested = Some(request.request_id.clone());
        assert_eq!(world.settle(), [], "one at a time");

        let (request_id, message) = (request.request_id.clone(), "done".to_owned());
        let kind = request.task.kind().to_owned();
        report_mut(&mut world.pods[at]).tasks =
            vec![TaskResult { kind, request_id, message, failed: false, last_entry: None }];
        assert_writes!(world.settle(), [Write::RevokeRequests(done)] if done.name == pod.name);

        world.pods[at].task_requested = None;
        asked.push(pod.name.clone());
        last = Some(request.clone());
    }

    (asked, last)
}

fn annotate(world: &mut World, annotation: &str, value: &str) {
    world.etcd.annotations.insert(annotation.to_owned(), value.to_owned());
}

#[test]
fn databases_are_defragmented_on_schedule_and_on_request() {
    let all = ["main-1", "main-2", "main-0"];
    let mut world = world();

    // It is 20:10.
    for (schedule, is_due) in [("30 20 * * *", false), ("0 20 * * *", true), ("0 19 * * *", false)]
    {
        world.etcd.spec.etcd.defragmentation_schedule = Some(schedule.to_owned());
        let (asked, last) = carried_out(&mut world);
        assert_eq!(asked, if is_due { &all[..] } else { &[] }, "{schedule}");
        assert!(last.is_none_or(|last| last.task == Task::Defragment { seconds: 900 }));
    }

    for (time, is_due) in [
        ("2026-11-29T20:09:00Z", true),
        ("2026-11-29T19:09:00Z", false),
        ("2026-11-29T20:11:00Z", false),
    ] {
        annotate(&mut world, DEFRAGMENT, time);
        assert_eq!(carried_out(&mut world).0.len(), if is_due { 3 } else { 0 }, "{time}");
    }

    annotate(&mut world, DEFRAGMENT, "2026-11-29T20:09:30Z");
    world.pods[1].is_ready = false;
    assert_eq!(carried_out(&mut world).0, [""; 0], "a member is missing already");
}

#[test]
fn full_databases_are_defragmented_before_a_person_is_asked() {
    let mut world = world();
    for pod in &mut world.pods {
        report_mut(pod).alarms = vec![Alarm { kind: "NOSPACE".to_owned(), member: MemberId(1) }];
    }

    world.etcd.status = world.decide().status;
    world.assert_message_has("Writable", "main-1 is asked to defragment");
    assert_eq!(carried_out(&mut world).0, ["main-1", "main-2", "main-0"]);
    world.assert_message_has("Writable", "Raise spec.etcd.quota");

    // A person has deleted keys, and doesn't wait for the next hour.
    annotate(&mut world, DEFRAGMENT, "2026-11-29T20:09:00Z");
    assert_eq!(carried_out(&mut world).0.len(), 3);
}

#[test]
fn member_is_asked_to_lead() {
    let mut world = world();
    annotate(&mut world, LEAD, "main-2 2026-11-29T20:09:00Z");
    let (asked, last) = carried_out(&mut world);
    assert_eq!((asked, last.unwrap().task), (vec!["main-2".to_owned()], Task::Lead));
}

#[test]
fn members_restart_on_request() {
    let mut world = world();
    let early: Timestamp = "2026-11-29T20:00:00Z".parse().unwrap();
    world.pods.iter_mut().for_each(|pod| pod.created = Some(early));
    annotate(&mut world, RESTART, "2026-11-29T20:05:00Z");

    let steps = world.settle();
    let [Write::ReplacePod { pod, because }] = &steps[..] else { panic!("{steps:?}") };
    assert_eq!((pod.name.as_str(), *because), ("main-2", "a restart was requested"));

    world
        .pods
        .iter_mut()
        .for_each(|pod| pod.created = Some("2026-11-29T20:06:00Z".parse().unwrap()));
    assert_eq!(world.settle(), []);
    assert_eq!(world.etcd.status.operations[0].state, "Succeeded");

    // A time to come would restart them until then.
    annotate(&mut world, RESTART, "2026-11-29T21:00:00Z");
    assert_eq!(world.settle(), []);
}

#[test]
fn unusable_requests_are_named() {
    let mut world = world();
    for (annotation, value) in [
        (RESTART, "now"),
        (DEFRAGMENT, "yes"),
        (LEAD, "main-7 2026-11-29T20:09:00Z"),
        (LEAD, "main-1"),
    ] {
        annotate(&mut world, annotation, value);
        let ConditionState { status, message, .. } = world.condition("Supported");
        assert_eq!(status, "False", "{message}");
        assert!(message.contains(annotation), "{message}");
        assert!(message.contains(value), "{message}");
        world.etcd.annotations.clear();
    }
}

#[test]
fn operation_is_stored_before_any_member_is_asked() {
    let mut world = world();
    world.request("a", &json!({"defragment": {}}));
    for _ in 0..2 {
        // As with a CRD that drops the field.
        let decided = world.reconcile_once();
        assert_eq!(
            (decided.writes, decided.status.operations[0].state.as_str()),
            (vec![], "Pending")
        );
    }

    assert_writes!(world.settle(), [Write::RequestTask(..)]);
    let stored = &world.etcd.status.operations[0];
    assert_eq!(
        (stored.member.as_deref(), stored.deadline.as_deref()),
        (Some("main-1"), Some("2026-11-29T20:30:00Z"))
    );
    assert_eq!(world.etcd.status.phase.as_deref(), Some("Maintaining"));
}

#[test]
fn impossible_request_is_rejected_at_once() {
    let replace = json!({"replaceMember": {"member": "main-0"}});
    for (replicas, config, why) in [
        (3, json!({"lead": {"member": "main-3"}}), "is no member: main-0, main-1, main-2"),
        (3, json!({"lead": {}}), "missing field `member`"),
        (3, json!({"reboot": {}}), "write one of"),
        (3, json!({"onDemandSnapshot": {"type": "full"}}), "isn't backed up"),
        (0, json!({"restart": {}}), "is hibernated"),
        (1, replace, "only member"),
    ] {
        let mut world = World::new(&json!({"replicas": replicas}));
        world.request("a", &config);
        world.etcd.status = world.decide().status;
        let OperationState { state, message } = world.operation("a");
        assert_eq!(state, "Rejected", "{config}: {state} {message}");
        assert!(message.contains(why), "{config}: {state} {message}");
    }
}

#[test]
fn cancelled_operation_ends_after_the_member_at_work() {
    let mut world = world();
    world.request("a", &json!({"defragment": {}}));
    let [Write::RequestTask(_, request)] = &world.settle()[..] else { panic!() };

    world.pods[1].task_requested = Some(request.request_id.clone());
    world.tasks = Some(Vec::new());
    assert_eq!(world.settle(), []);
    assert_eq!(world.operation("a").state, "InProgress");

    let (kind, request_id, message) =
        (String::new(), request.request_id.clone(), "done".to_owned());
    report_mut(&mut world.pods[1]).tasks =
        vec![TaskResult { kind, request_id, message, failed: false, last_entry: None }];
    assert_writes!(world.settle(), [Write::RevokeRequests(_)]);
    assert_eq!(world.operation("a").state, "Cancelled");
}

#[test]
fn operation_fails_at_its_deadline_and_says_why() {
    let mut world = world();
    world.pods[2].is_ready = false;
    annotate(&mut world, DEFRAGMENT, "2026-11-29T20:09:00Z");
    world.request("a", &json!({"lead": {"member": "main-1"}}));

    assert_eq!(world.settle(), []);
    assert_eq!(
        world.operation("a"),
        OperationState { state: "Pending", message: "waits: main-2 is not ready" }
    );
    world.pass(3600);
    world.settle();

    assert_eq!(
        world.operation("a"),
        OperationState {
            state: "Failed",
            message: "no progress until its deadline: waits: main-2 is not ready"
        }
    );
    assert!(world.etcd.status.operations.iter().all(|operation| operation.state == "Failed"));
}

#[test]
fn request_of_a_silent_member_is_revoked_at_the_deadline() {
    let mut world = world();
    world.request("a", &json!({"lead": {"member": "main-1"}}));
    let [Write::RequestTask(_, request)] = &world.settle()[..] else { panic!() };

    world.pods[1].task_requested = Some(request.request_id.clone());
    world.pass(179);
    assert_eq!(world.settle(), []);

    world.pass(1);
    assert_writes!(world.settle(), [Write::RevokeRequests(pod)] if pod.name == "main-1");
}

#[test]
fn history_is_short_and_forgets_nothing_that_would_repeat() {
    let mut world = world();
    annotate(&mut world, DEFRAGMENT, "2026-11-29T20:08:00Z");
    assert_eq!(carried_out(&mut world).0.len(), 3);

    world.pass(5);
    (0..8).for_each(|number| world.request(&number.to_string(), &json!({"reboot": {}})));
    world.settle();
    assert_eq!(world.etcd.status.operations.len(), 9, "no task has its result yet");

    world.tasks = Some(Vec::new());
    assert_eq!(world.settle(), []);
    assert_eq!(world.etcd.status.operations.len(), 6);
    assert_eq!(carried_out(&mut world).0, [""; 0]);
}

#[test]
fn replacement_goes_on_once_the_removal_has_begun() {
    let mut world = world();
    world.request("a", &json!({"replaceMember": {"member": "main-1", "newVolume": true}}));
    assert_writes!(world.settle(), [Write::RequestEviction(pod, _)] if pod.name == "main-1");

    world.pods[1].eviction_requested = Some(MemberId(1));
    (world.pods[1].is_ready, world.pods[1].is_running) = (false, false);
    assert!(
        world.reconcile_once().writes.iter().any(|write| matches!(write, Write::RevokeRequests(_)))
    );

    world.pods[1].eviction_requested = None;
    let [Write::RequestEviction(pod, request)] = &world.settle()[..] else { panic!() };
    assert_eq!((pod.name.as_str(), request.member), ("main-0", MemberId(1)));

    world.pods[0].eviction_requested = Some(MemberId(1));
    world.tasks = Some(Vec::new());
    assert_eq!(world.settle(), []);
    assert!(
        !world.operation("a").message.contains("kubectl delete"),
        "its data may still be needed"
    );

    report_mut(&mut world.pods[0]).eviction =
        Some(crate::base::member::Eviction { member: MemberId(1), waiting: None });
    assert_eq!(world.settle(), []);

    let OperationState { state, message } = world.operation("a");
    assert_eq!(state, "InProgress", "{message}");
    assert!(message.contains("kubectl delete pvc/main-main-1 pod/main-1"), "{message}");
}

#[test]
fn definition_of_tasks_has_every_kind_and_no_other() {
    let definition: Value =
        serde_saphyr::from_str(include_str!("../../../manifests/crd/etcdopstasks.yaml")).unwrap();
    let spec =
        &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
    let kinds: Vec<&String> =
        spec["properties"]["config"]["properties"].as_object().unwrap().keys().collect();
    assert_eq!(kinds, crate::controller::operation::operation_kinds().collect::<Vec<_>>());
}

#[test]
fn failed_defragmentation_of_a_full_database_is_repeated_once() {
    let mut world = world();
    report_mut(&mut world.pods[0]).alarms =
        vec![Alarm { kind: "NOSPACE".to_owned(), member: MemberId(0) }];
    for _ in 0..20 {
        let Some(Write::RequestTask(seen, TaskRequest { request_id, task })) = world.settle().pop()
        else {
            continue;
        };

        let pod = world.pods.iter_mut().find(|pod| pod.name == seen.name).unwrap();
        report_mut(pod).tasks = vec![TaskResult {
            kind: task.kind().to_owned(),
            request_id,
            message: "broken pipe".to_owned(),
            failed: true,
            last_entry: None,
        }];
    }

    let states: Vec<&str> =
        world.etcd.status.operations.iter().map(|operation| operation.state.as_str()).collect();
    assert_eq!(states, ["Failed"; 2]);
}

#[test]
fn member_without_room_to_return_is_not_removed() {
    let mut world = world();
    report_mut(&mut world.pods[1]).usage.lacks_room = true;
    world.request("a", &json!({"replaceMember": {"member": "main-1"}}));
    assert_eq!(world.settle(), []);

    let operation = &world.etcd.status.operations[0];
    assert_eq!(operation.code.as_deref(), Some("ERR_NO_SPACE"));
    assert!(operation.message.ends_with("main main-1 -n shop --delete-volume"), "{operation:?}");
}

#[test]
fn leader_of_an_earlier_term_is_shown_as_a_voter() {
    let mut pods = [voter(0), voter(1)];
    for (pod, term) in pods.iter_mut().zip([7, 8]) {
        report_mut(pod).role = Some(Role::Leader);
        observations_mut(pod).term = Some(term);
    }
    assert_eq!(
        pods.each_ref().map(|pod| pod.role_among(&pods)),
        [Some(Role::Voter), Some(Role::Leader)]
    );
}
