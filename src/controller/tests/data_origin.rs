//! Tests that the status says where the data came from, once and for good, and what it shows during
//! a restore.

use super::first_data::report_listing;
use super::*;
use crate::admin::overview::{Ages, Summary};
use crate::base::member::restored_data::{RestoredData, RestoredFrom};
use crate::base::member::{BackupReport, StoreListing};
use crate::etcd::{FormerCluster, Operation, OwnedStatus, RESTORE};

const UNTIL: &str = "2026-11-29T19:00:00.9Z";
const RESTORED: &str =
    "restored from the backup of cluster 7, timeline 2: revision 812, as of 2026-11-29T19:00:00Z";

fn backed_up() -> Value {
    let store = json!({"provider": "aws", "container": "backups", "prefix": "shop/mian"});
    json!({"replicas": 3, "backup": {"store": store}})
}

pub(super) fn backup() -> RestoredFrom {
    timeline_of(false)
}

fn timeline_of(imported: bool) -> RestoredFrom {
    let until = UNTIL.parse().unwrap();
    RestoredFrom::Backup { cluster: ClusterId(7), timeline: 2, until, imported }
}

/// Lets the first member report that it has restored cluster 9 a moment ago.
pub(super) fn report_origin(world: &mut World, from: RestoredFrom) {
    let data = RestoredData { cluster: ClusterId(9), from, revision: 812, restored_at: world.now };
    report_mut(&mut world.pods[0]).stamp.volume.origin = Some(data);
}

/// Stores the next status. Returns its events about the origin.
fn announced(world: &mut World) -> Vec<String> {
    let Reconciled { status, events, .. } = world.reconcile();
    world.etcd.status = status;
    events.into_iter().filter(|event| event.reason == "DataOrigin").map(|it| it.text).collect()
}

pub(super) fn shown(world: &World) -> String {
    let lines = Summary::new(world.etcd.clone(), &world.pods, None).lines(Ages::Without);
    lines.into_iter().map(|line| line.text + "\n").collect()
}

/// Returns a new Etcd whose members have just started by their permits.
fn started(spec: &Value, restore: &str) -> World {
    let mut world = World::new(spec);
    if !restore.is_empty() {
        world.etcd.annotations.insert(RESTORE.to_owned(), restore.to_owned());
    }
    world.make();
    world.pods.iter_mut().for_each(|pod| report_listing(pod, StoreListing::Empty));
    let Some(Write::GrantBootstrap(_, permit)) = world.settle().pop() else { panic!("no permit") };
    assert_eq!(world.etcd.status.data_origin, None);

    let cluster = permit.cluster().unwrap();
    world.pods = (0..3).map(voter).collect();
    for pod in &mut world.pods {
        pod.permit = Some(HeldPermit::Valid(permit.clone()));
        let report = report_mut(pod);
        report.cluster = Some(cluster);
        report.volume = Volume::Data { member: report.id.unwrap(), cluster, starts: 1 };
    }
    world
}

#[test]
fn empty_start_says_why() {
    for (spec, restore, why) in [
        (three(), "", "the Etcd had no backup store"),
        (backed_up(), "latest-or-empty", "the prefix \"shop/mian\" had no backup"),
    ] {
        let mut world = started(&spec, restore);
        let events = announced(&mut world);
        let message = format!(": started empty, since {why}");
        assert!(matches!(&events[..], [one] if one.ends_with(&message)), "{events:?}");

        let origin = world.etcd.status.data_origin.clone().unwrap();
        world.record(&origin.cluster_id);
        world.pods.iter_mut().for_each(|pod| pod.permit = None);
        assert_eq!(announced(&mut world), [""; 0]);
        assert!(shown(&world).contains(&message), "{}", shown(&world));
    }
}

#[test]
fn no_origin_is_named_without_evidence() {
    // Its agent is of an earlier release.
    let restored = started(&backed_up(), "latest");
    let mut of_another_cluster = World::running(&three());
    of_another_cluster.record("a");
    report_origin(&mut of_another_cluster, backup());

    for world in [&restored, &at_rest(&three()), &of_another_cluster] {
        assert_eq!(world.decide().status.data_origin, None);
    }
}

#[test]
fn restore_is_told_once_and_outlasts_volume_and_status() {
    let mut world = at_rest(&three());
    report_origin(&mut world, backup());
    assert_eq!(announced(&mut world), [format!("cluster 9: {RESTORED}")]);
    assert_eq!(announced(&mut world), [""; 0]);

    let origin = world.etcd.status.data_origin.clone();
    let expected = json!({
        "type": "Restored", "clusterID": "9", "since": "2026-11-29T20:10:00Z", "message": RESTORED,
        "fromClusterID": "7", "timeline": 2, "revision": 812, "time": "2026-11-29T19:00:00Z",
    });
    assert_eq!(json!(origin), expected);
    assert!(shown(&world).contains(&format!("data     since 2026-11-29T20:10:00Z: {RESTORED}")));

    report_mut(&mut world.pods[0]).stamp.volume.origin = None;
    let Some(Write::RecordStatus { text, .. }) = world.decide().record else { panic!("no record") };
    world.put_status_record(&text);
    world.etcd.status = OwnedStatus::default();
    for _ in 0..2 {
        assert_eq!(announced(&mut world), [""; 0]);
        assert_eq!(world.etcd.status.data_origin, origin);
    }
}

#[test]
fn imported_snapshot_promises_no_time() {
    let mut world = at_rest(&three());
    report_origin(&mut world, timeline_of(true));
    let told = announced(&mut world).concat();
    assert!(told.contains("its data may be older") && !told.contains("as of"), "{told}");
}

#[test]
fn restored_namespace_is_told_from_its_original() {
    let mut world = at_rest(&three());
    report_origin(&mut world, backup());
    announced(&mut world);
    let Some(Write::RecordStatus { text, .. }) = world.decide().record else { panic!("no record") };
    world.put_status_record(&text);

    world.etcd.status = OwnedStatus::default();
    "restored".clone_into(&mut world.etcd.uid);
    let message = world.recall_status().unwrap().data_origin.unwrap().message;
    assert!(message.starts_with(RESTORED) && message.contains("created again at"), "{message}");
}

#[test]
fn successor_of_a_joined_cluster_has_its_own_origin() {
    for (operation, kind) in [("recover", "Recovered"), ("revert", "Reverted")] {
        let mut world = World::running(&joining());
        world.record("7");
        for report in world.pods.iter_mut().map(report_mut) {
            report.cluster = Some(ClusterId(7));
            report.volume =
                Volume::Data { member: report.id.unwrap(), cluster: ClusterId(7), starts: 1 };
        }
        assert_eq!(announced(&mut world), ["cluster 7: joined the existing cluster of src-0"]);

        world.objects.retain(|object| object.name != "main-cluster");
        world.record("9");
        world.pods = (0..3).map(voter).collect();
        let ended_at = "2026-11-29T20:05:00Z".to_owned();
        world.etcd.status.former_clusters =
            vec![FormerCluster { id: "7".to_owned(), ended_at, ..FormerCluster::default() }];
        world.etcd.status.operations = vec![Operation {
            kind: operation.to_owned(),
            state: "Succeeded".to_owned(),
            cluster_id: Some("9".to_owned()),
            ..Operation::default()
        }];
        assert_eq!(world.decide().status.data_origin, None);

        report_origin(&mut world, RestoredFrom::Volume { cluster: ClusterId(7) });
        let origin = world.decide().status.data_origin.unwrap();
        assert_eq!(origin.kind, kind);
        let end = "data of cluster 7, which was replaced at 2026-11-29T20:05:00Z: revision 812";
        assert!(origin.message.ends_with(end), "{origin:?}");
    }
}

fn refuse_connections(pod: &mut Pod) {
    let error = Some("https://127.0.0.1:2379: Connection refused".to_owned());
    pod.backup = Some(BackupReport { error, ..BackupReport::default() });
}

#[test]
fn restore_of_a_new_etcd_shows_progress_and_no_failure() {
    let mut world = World::new(&backed_up());
    world.etcd.annotations.insert(RESTORE.to_owned(), "latest".to_owned());
    world.make();
    let Some(Write::GrantBootstrap(_, permit)) = world.settle().pop() else { panic!("no permit") };
    world.pods[0].permit = Some(HeldPermit::Valid(permit));
    report_mut(&mut world.pods[0]).waiting = waits(WaitReason::Restoring);
    world.pods.iter_mut().for_each(refuse_connections);
    world.settle();

    let text = shown(&world);
    assert!(text.contains("data     main-0 is restoring it"), "{text}");
    assert!(text.contains("because of Restoring"), "{text}");
    for distraction in ["BackupFailed", "verify the backups", "spec.security"] {
        assert!(!text.contains(distraction), "{text}");
    }
}

#[test]
fn restore_is_shown_before_a_member_begins_it() {
    for (value, words) in [("latest", "from the backup: latest"), ("latest-or-empty", ", if the")] {
        let mut world = World::new(&backed_up());
        world.etcd.annotations.insert(RESTORE.to_owned(), value.to_owned());
        world.etcd.status = world.reconcile().status;
        let shown = shown(&world);
        assert!(shown.contains("data     will be restored") && shown.contains(words), "{shown}");
    }
}

#[test]
fn cluster_that_has_just_started_has_no_failed_backup() {
    let mut world = started(&backed_up(), "latest");
    world.pods.iter_mut().for_each(refuse_connections);
    assert_eq!(world.condition("BackupReady").reason, "NotReported");
}

#[test]
fn first_backup_fails_only_at_a_member_that_has_served() {
    let mut world = World::recorded(&backed_up());
    report_origin(&mut world, backup());
    world.pods.iter_mut().for_each(refuse_connections);
    world.pods.iter_mut().for_each(|pod| pod.is_ready = false);
    world.settle();

    world.pods[0].is_ready = true;
    world.settle();
    assert_eq!(world.condition("BackupReady").reason, "NotReported");
    world.pass(61);
    assert_eq!(world.condition("BackupReady").reason, "BackupFailed");

    // Its first snapshot takes long, and the other members have yet to join.
    world.pods[0].backup = Some(BackupReport::default());
    assert_eq!(world.condition("BackupReady").reason, "NotReported");
}

#[test]
fn restore_in_place_shows_its_progress() {
    let mut world = at_rest(&backed_up());
    world.request("it", &json!({"restore": {"moment": "latest"}}));
    let asked = (0..10).find_map(|_| {
        world.settle().into_iter().find_map(|write| match write {
            Write::RequestTask(pod, request) => Some((pod.name, request.request_id)),
            _ => None,
        })
    });

    let (name, request_id) = asked.unwrap_or_else(|| panic!("{:?}", world.operation("it")));
    let pod = world.pods.iter_mut().find(|pod| pod.name == name).unwrap();
    pod.task_requested = Some(request_id);
    report_mut(pod).stamp.volume.preparing = Some("replays the log: entry 5 of 9".to_owned());
    world.settle();
    assert_eq!(world.operation("it").message, format!("{name} replays the log: entry 5 of 9"));
}
