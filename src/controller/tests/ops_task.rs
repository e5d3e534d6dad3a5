//! Tests how snapshots are taken on request.

use super::*;
use crate::base::member::{BackupReport, SnapshotRequest, TaskResult};
use crate::controller::ops_task::{TaskStep, full_snapshot, snapshot_time};
use crate::etcd::operation::OpState;

fn full() -> Value {
    json!({"onDemandSnapshot": {"type": "full", "timeoutSecondsFull": 120}})
}

fn backed_up() -> Value {
    let mut spec = three();
    spec["backup"] = json!({"store": {"provider": "aws", "container": "backups"}});
    spec
}

/// Settles, and writes the next request for a snapshot to its pod. Returns the pod with the
/// request.
fn ask(world: &mut World) -> Option<(String, SnapshotRequest)> {
    world.settle();
    let (seen, asked) = world.reconcile().writes.into_iter().find_map(|write| match write {
        Write::RequestSnapshot(pod, request) => Some((pod, request?)),
        _ => None,
    })?;
    let pod = world.pods.iter_mut().find(|pod| pod.name == seen.name)?;
    pod.snapshot_requested = Some(asked.request_id.clone());
    Some((seen.name, asked))
}

fn answer(world: &mut World, pod: usize, request_id: &str, failed: bool) {
    let (kind, request_id, message) =
        ("full".to_owned(), request_id.to_owned(), "so it was".to_owned());
    let requested = Some(TaskResult { kind, request_id, message, failed, last_entry: None });
    world.pods[pod].backup = Some(BackupReport { requested, ..BackupReport::default() });
    world.settle();
}

/// A task, with the status that the controller has written.
struct Stored(Value);

impl Stored {
    fn new(etcd: &str) -> Self {
        Self(json!({
            "apiVersion": "v",
            "kind": "EtcdOpsTask",
            "metadata": {"name": "a", "namespace": "shop", "uid": "a"},
            "spec": {"etcdName": etcd, "ttlSecondsAfterFinished": 60, "config": full()},
        }))
    }

    fn read(&self) -> OpsTask {
        OpsTask::read(&serde_json::from_value(self.0.clone()).unwrap())
    }

    /// Decides about it, and stores its status. `has_etcd` is whether its Etcd exists.
    fn update(&mut self, world: &World, has_etcd: bool) -> Option<TaskStep> {
        let step = self.read().next(has_etcd.then_some(&world.etcd.status.operations), world.now);
        if let Some(TaskStep::Report(status)) = &step {
            json_patch::merge(&mut self.0, &json!({"status": status}));
        }
        step
    }
}

#[test]
fn finished_restore_never_expires() {
    let world = at_rest(&three());
    for (config, expires) in
        [(json!({"restart": {}}), true), (json!({"restore": {"moment": "latest"}}), false)]
    {
        let mut task = Stored::new("main");
        task.0["spec"]["config"] = config;
        task.0["status"] =
            json!({"state": "Succeeded", "lastTransitionTime": "2026-01-01T00:00:00Z"});
        assert_eq!(matches!(task.update(&world, true), Some(TaskStep::Delete)), expires);
    }
}

#[test]
fn restored_task_is_rejected() {
    let world = at_rest(&three());
    for (handled_as, state) in [("a", None), ("a former task", Some(OpState::Rejected))] {
        let mut task = Stored::new("main");
        task.0["metadata"]["annotations"] = json!({"etcd-warden.dev/task-uid": handled_as});
        task.update(&world, true);
        assert_eq!(
            (task.read().state(), task.read().is_new_to(&world.etcd)),
            (state, state.is_none())
        );
    }
}

#[test]
fn follower_takes_the_snapshot_and_the_task_is_deleted_later() {
    for failed in [false, true] {
        let (mut world, mut task) = (backed_up_world(), Stored::new("main"));
        world.request("a", &full());
        let (pod, request) = ask(&mut world).unwrap();
        assert_eq!((pod.as_str(), request.full), ("main-1", true));
        assert_eq!(ask(&mut world), None, "it is asked once");

        answer(&mut world, 1, "EtcdOpsTask a (earlier)", failed);
        task.update(&world, true);
        assert_eq!(
            task.read().state(),
            Some(OpState::InProgress),
            "that was another task of this name"
        );
        assert_eq!(task.update(&world, true), None);

        answer(&mut world, 1, &request.request_id, failed);
        assert_writes!(world.reconcile().writes, [Write::RequestSnapshot(_, None)]);
        task.update(&world, true);
        let state = if failed { OpState::Failed } else { OpState::Succeeded };
        assert_eq!(
            (task.read().state(), task.read().message()),
            (Some(state), "main-1: so it was")
        );
        assert_eq!(task.0["status"]["lastErrors"].is_array(), failed);

        world.pass(59);
        assert_eq!(task.update(&world, true), None);
        world.pass(1);
        assert_eq!(task.update(&world, true), Some(TaskStep::Delete));
    }
}

#[test]
fn snapshots_of_an_etcd_wait_for_each_other() {
    let mut world = backed_up_world();
    world.request("a", &full());
    world.request("later", &full());
    let (_, request) = ask(&mut world).unwrap();

    assert_eq!(ask(&mut world), None);
    assert_eq!(
        world.operation("later"),
        OperationState { state: "Pending", message: "a is carried out first" }
    );
    answer(&mut world, 1, &request.request_id, false);
    assert_eq!(ask(&mut world).unwrap().1.request_id, "EtcdOpsTask later (later)");
}

#[test]
fn another_member_is_asked_if_the_first_one_fails_or_goes() {
    let fail = |world: &mut World, pod: usize| {
        world.pods[pod].backup.as_mut().unwrap().error =
            Some("the store doesn't answer".to_owned());
    };
    let mut world = backed_up_world();
    world.request("a", &json!({"onDemandSnapshot": {"type": "delta"}}));
    let (pod, request) = ask(&mut world).unwrap();
    assert_eq!((pod.as_str(), request.full), ("main-1", false));
    fail(&mut world, 1);
    assert_eq!(ask(&mut world).unwrap().0, "main-2");
    world.pods[2].is_ready = false;
    assert_eq!(ask(&mut world).unwrap().0, "main-0", "the leader at last");
    fail(&mut world, 2);
    fail(&mut world, 0);
    assert_eq!(ask(&mut world), None, "none is better");
    world.pass(60);
    world.settle();
    let why = "no member of main has taken it within 60 s: main-0: the store doesn't answer";
    assert_eq!(world.operation("a"), OperationState { state: "Failed", message: why });

    let mut world = backed_up_world();
    world.request("a", &full());
    ask(&mut world).unwrap();
    world.pods[1].is_terminating = true;
    assert_eq!(ask(&mut world).unwrap().0, "main-2");
}

#[test]
fn task_without_an_etcd_is_rejected_or_has_failed() {
    let mut world = backed_up_world();
    for (etcd, why) in [("main", "namespace shop has no Etcd \"main\""), ("", "is missing")] {
        let mut task = Stored::new(etcd);
        task.update(&world, false);
        assert_eq!(task.read().state(), Some(OpState::Rejected), "{}", task.0);
        assert!(task.read().message().contains(why), "{}", task.0);
    }

    let mut task = Stored::new("main");
    world.request("a", &full());
    ask(&mut world).unwrap();
    task.update(&world, true);
    task.update(&world, false);
    assert_eq!(task.read().state(), Some(OpState::Failed));
}

#[test]
fn members_that_are_about_to_hibernate_take_a_snapshot() {
    let mut world = backed_up_world();
    world.etcd.spec.replicas = 0;
    let [Write::CreateOpsTask(name)] = &world.settle()[..] else { panic!() };
    world.request(name, &full());
    assert_eq!(ask(&mut world).unwrap().0, "main-1");
}

/// Returns a backed up cluster, in which nothing is to be done.
fn backed_up_world() -> World {
    let mut world = World::recorded(&backed_up());
    for pod in &mut world.pods {
        pod.backup = Some(BackupReport::default());
        report_mut(pod).members = list(&["main-0", "main-1", "main-2"]);
        report_mut(pod).holds_v2 = Some(false);
    }

    world.tasks = Some(Vec::new());
    assert_eq!(world.settle(), []);
    world
}

/// Returns the number of pods and the image of the StatefulSet.
fn set(world: &World) -> (u64, &str) {
    let spec = &world.first(Kind::StatefulSet)["spec"];
    (
        spec["replicas"].as_u64().unwrap(),
        spec["template"]["spec"]["containers"][0]["image"].as_str().unwrap(),
    )
}

#[test]
fn full_snapshot_is_taken_before_a_hibernation_and_before_another_minor() {
    let hibernate: Change = |world| world.etcd.spec.replicas = 0;
    let update: Change = |world| world.etcd.spec.etcd.image = Some("etcd:v3.7.1".to_owned());
    for (change, name, what, after) in [
        (hibernate, "main-before-hibernation-2-5d1c", "the hibernation", (0, "etcd:v3.6.4")),
        (update, "main-before-etcd-3.7-2-5d1c", "the update to etcd 3.7", (3, "etcd:v3.7.1")),
    ] {
        let mut world = backed_up_world();
        change(&mut world);
        let mut writes = world.settle();
        writes.retain(|write| !matches!(write, Write::Apply { kind: Kind::ConfigMap, .. }));

        assert_eq!(writes, [Write::CreateOpsTask(name.to_owned())]);
        let task = |created: &str, has_ended| {
            Some(vec![OpsTask::named(name, created.parse().unwrap(), has_ended)])
        };
        world.tasks = task("2026-11-29T20:00:00Z", false);

        assert_eq!(world.settle(), []);
        assert_eq!(set(&world), (3, "etcd:v3.6.4"));
        let ConditionState { status, message, .. } = world.condition("AllMembersUpdated");
        assert_eq!(
            (status.as_str(), message),
            ("False", format!("waits: a full snapshot is taken before {what}: EtcdOpsTask {name}"))
        );

        // Whatever becomes of it.
        for (created, has_ended) in
            [("2026-11-29T20:00:00Z", true), ("2026-11-29T19:54:00Z", false)]
        {
            let (etcd, objects) = (world.etcd.clone(), world.objects.clone());
            world.tasks = task(created, has_ended);
            if let [Write::Hibernate { .. }] = world.settle()[..] {
                world.hibernate();
            }

            assert_eq!(set(&world), after, "{created}");
            (world.etcd, world.objects) = (etcd, objects);
        }
    }
}

#[test]
fn nothing_waits_for_a_snapshot_that_cannot_be_taken() {
    let changes: [(&str, Change); 5] = [
        ("there is no definition of tasks", |world| world.tasks = None),
        ("the task can't be created", |world| {
            world.write_errors = vec![SyncError::new(SyncErrorCode::CreateOpsTask, "forbidden")];
        }),
        ("the cluster has no quorum", |world| {
            world.pods.iter_mut().for_each(|pod| pod.is_ready = false);
        }),
        ("the store doesn't answer", |world| {
            let error = Some("no answer".to_owned());
            let backup = Some(BackupReport { error, ..BackupReport::default() });
            world.pods.iter_mut().for_each(|pod| pod.backup = backup.clone());
        }),
        ("there is no store", |world| world.etcd.spec.backup.store = None),
    ];
    for (why, change) in changes {
        let mut world = backed_up_world();
        world.etcd.spec.replicas = 0;
        change(&mut world);

        // The task is tried again, and nothing waits for it.
        let is_awaited =
            |step: &Write| matches!(step, Write::CreateOpsTask(_)) && world.write_errors.is_empty();
        let steps = world.decide().writes;
        assert!(!steps.iter().any(is_awaited), "{why}");

        let scaled = steps.iter().find_map(|step| match step {
            Write::Hibernate { object, .. } => object["spec"]["replicas"].as_u64(),
            _ => None,
        });
        assert_eq!(scaled, Some(0), "{why}");
    }
}

#[test]
fn members_that_leave_are_not_wanted_again_before_a_hibernation() {
    let mut world = backed_up_world();
    world.etcd.spec.replicas = 1;
    world.settle();
    world.make();
    world.etcd.spec.replicas = 0;
    let steps = world.decide().writes;
    assert!(!steps.iter().any(|step| matches!(step, Write::CreateOpsTask(_))), "{steps:?}");
}

#[test]
fn no_snapshot_is_taken_while_another_minor_cannot_read_a_log() {
    let mut world = backed_up_world();
    report_mut(&mut world.pods[1]).holds_v2 = Some(true);
    world.etcd.spec.etcd.image = Some("etcd:v3.7.1".to_owned());
    assert_eq!(world.settle(), []);
    world.assert_message_has("AllMembersUpdated", "the log of main-1 holds what etcd 3.5 wrote");
}

#[test]
fn change_waits_as_long_as_its_snapshot_may_take() {
    for (timeout, seconds) in [("500ms", 120), ("30s", 120), ("5m", 300)] {
        let etcd = etcd(&json!({"replicas": 3, "backup": {"etcdSnapshotTimeout": timeout}}));
        let task = full_snapshot(&etcd, "it").data;

        assert_eq!(task["spec"]["config"]["onDemandSnapshot"]["timeoutSecondsFull"], seconds);
        assert_eq!(snapshot_time(&etcd), seconds, "{timeout}");
    }
}

#[test]
fn downgrade_goes_on_after_the_advised_snapshot() {
    let mut world = backed_up_world();
    world.etcd.spec.etcd.allow_downgrade = true;
    world.etcd.spec.etcd.image = Some("etcd:v3.5.26".to_owned());
    world.tasks = Some(vec![OpsTask::named("main-before-etcd-3.5-2-5d1c", world.now, true)]);
    world.settle();
    let downgrade = |world: &World| world.etcd.status.operations[0].clone();
    assert!(downgrade(&world).message.contains("backup now"), "{:?}", downgrade(&world));

    world.pass(1);
    world.request("a", &full());
    world.tasks.as_mut().unwrap()[1].created = world.now;
    let (_, request) = ask(&mut world).unwrap();
    answer(&mut world, 1, &request.request_id, false);
    world.settle();

    assert_eq!(downgrade(&world).parameter("minor").as_deref(), Some("3.5"));
}
