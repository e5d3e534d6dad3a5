//! Tests whose data a new cluster begins with, and when the present one must not stop.

use super::*;
use crate::base::member::stamp::{RestoredVolume, VoterProbe};
use crate::base::member::{LastEntry, Task, TaskRequest, TaskResult};
use crate::controller::observe::node::Placement;
use crate::controller::operation::{OpRequest, check_rivals_in_status};
use crate::etcd::{FormerCluster, OperationResult};

/// Lets the members answer with these terms and indices. Returns the pod that is asked to prepare
/// the new cluster.
#[allow(clippy::unwrap_in_result, reason = "`None` is no error")]
fn inspect(world: &mut World, logs: [Option<(u64, u64)>; 3]) -> Option<String> {
    for _ in 0..20 {
        let decided = world.reconcile();
        world.etcd.status = decided.status;
        for step in &decided.writes {
            let Write::RevokeRequests(done) = step else { continue };
            world.pods.iter_mut().find(|pod| pod.name == done.name).unwrap().task_requested = None;
        }

        for write in decided.writes {
            let Write::RequestTask(seen, TaskRequest { request_id, task }) = write else {
                continue;
            };
            let pod = world.pods.iter_mut().find(|pod| pod.name == seen.name).unwrap();
            pod.task_requested = Some(request_id.clone());
            if matches!(task, Task::Prepare(_)) {
                return Some(pod.name.clone());
            }

            let last = logs[pod.ordinal as usize].map(|(term, index)| LastEntry { term, index });
            let message = String::new();
            let (kind, failed) = (task.kind().to_owned(), last.is_none());
            report_mut(pod).tasks =
                vec![TaskResult { kind, request_id, message, failed, last_entry: last }];
        }
    }
    None
}

fn without_quorum() -> World {
    let mut world = at_rest(&three());
    world.pods.iter_mut().for_each(|pod| pod.is_ready = false);
    world.settle();
    world.request("it", &json!({"recover": {}}));
    world
}

#[test]
fn later_term_counts_before_a_longer_log() {
    let logs = [Some((2, 90)), Some((3, 80)), None];
    assert_eq!(inspect(&mut without_quorum(), logs).as_deref(), Some("main-1"));
}

#[test]
fn recovery_ends_if_the_quorum_or_more_data_returns() {
    for (has_quorum, words) in [(true, "has a quorum"), (false, "main-2 has returned")] {
        let mut world = without_quorum();
        assert_eq!(
            inspect(&mut world, [Some((2, 90)), Some((2, 80)), None]).as_deref(),
            Some("main-0")
        );
        world.pods[1].is_ready = has_quorum;
        let request_id = world.pods[0].task_requested.clone().unwrap();
        report_mut(&mut world.pods[0]).tasks = vec![TaskResult {
            kind: "prepare".to_owned(),
            request_id,
            message: String::new(),
            failed: false,
            last_entry: None,
        }];

        assert!(
            matches!(&world.settle()[..], [Write::RevokeRequests(pod)] if pod.name == "main-0"),
            "its etcd runs again"
        );

        let OperationState { state, message } = world.operation("it");
        assert_eq!(state, "Failed", "{message}");
        assert!(message.contains(words), "{message}");
    }
}

#[test]
fn way_back_needs_the_copies_of_a_quorum() {
    for (logs, chosen) in
        [([Some((2, 7)), None, Some((2, 8))], Some("main-2")), ([None, Some((2, 7)), None], None)]
    {
        let mut world = at_rest(&three());
        world.etcd.status.former_clusters =
            vec![FormerCluster { id: "7".to_owned(), members: 3, ..FormerCluster::default() }];
        world.request("it", &json!({"revert": {"cluster": "7"}}));
        assert_eq!(inspect(&mut world, logs).as_deref(), chosen);
        assert!(chosen.is_some() || world.operation("it").message.contains("--from main-1"));
    }
}

#[test]
fn rejected_update_of_a_service_blocks_no_recovery() {
    let mut world = without_quorum();
    world.etcd.spec.etcd.client_service.traffic_distribution = Some("PreferClose".to_owned());
    world.write_errors =
        vec![SyncError::new(SyncErrorCode::Sync(Kind::Service), "denied by a policy")];
    assert_eq!(inspect(&mut world, [Some((2, 90)), None, None]).as_deref(), Some("main-0"));
}

/// Returns an Etcd of three whose three other voters are down, and requests this recovery.
fn without_source(parameters: &Value) -> World {
    let voters = ["main-0", "main-1", "main-2", "src-0", "src-1", "src-2"];
    let mut world = World::recorded(&three());
    world.set_members(&voters);
    world.pods.iter_mut().for_each(|pod| pod.is_ready = false);
    world.settle();
    world.make();
    world.request("it", &json!({"recover": parameters}));
    world
}

fn without_named_source() -> World {
    without_source(&json!({"lost": ["src-2", "src-0", "src-1"]}))
}

fn set_probe(world: &mut World, ordinal: usize, answering: &[&str]) {
    let probe = VoterProbe {
        at: world.now.to_string(),
        is_voter: true,
        answering: answering.iter().map(|name| (*name).to_owned()).collect(),
        silent: vec!["src-0".to_owned()],
    };
    observations_mut(&mut world.pods[ordinal]).probe = Some(probe);
}

#[test]
fn wrong_list_of_lost_voters_gets_the_right_command() {
    for (lost, words) in [
        (json!([]), "with src-0, src-1, src-2, which"),
        (json!(["src-0", "src-2"]), "with src-1, which"),
        (json!(["src-0", "src-1", "src-2", "main-1"]), "\"main-1\" is no voter of another"),
    ] {
        let mut world = without_source(&json!({"lost": lost, "member": "main-0"}));
        world.settle();

        let OperationState { state, message } = world.operation("it");
        assert_eq!(state, "Rejected", "{message}");
        assert!(message.contains(words), "{message}");
        let command = "etcd-warden recover main -n shop --lost src-0,src-1,src-2 --from main-0";
        assert!(message.ends_with(command), "{message}");
    }
}

#[test]
fn voters_of_a_hibernated_etcd_are_not_lost() {
    let mut world = without_named_source();
    let names = vec!["src-1".to_owned()];
    let etcd = "shop/src".to_owned();
    world.related_etcds = vec![RelatedEtcd { etcd, names, has_left: true, ..Default::default() }];
    set_probe(&mut world, 0, &[]);

    assert_eq!(inspect(&mut world, [Some((2, 90)), None, None]), None);
    assert!(world.operation("it").message.contains("the Etcd shop/src"));
}

#[test]
fn voters_of_an_etcd_without_usable_volumes_are_lost() {
    let mut world = without_named_source();
    let names = vec!["src-0".to_owned(), "src-1".to_owned()];
    let logs = [Some((2, 90)), Some((2, 80)), Some((2, 80))];
    world.related_etcds = vec![RelatedEtcd { lost: names.clone(), names, ..Default::default() }];
    set_probe(&mut world, 0, &[]);

    let mut with_survivor = world.clone();
    with_survivor.related_etcds[0].lost.pop();
    assert_eq!(inspect(&mut with_survivor, logs), None);
    assert_eq!(inspect(&mut world, logs).as_deref(), Some("main-0"));
}

#[test]
fn members_stop_only_after_a_fresh_probe() {
    let logs = [Some((2, 90)), Some((2, 80)), Some((2, 80))];
    for answering in [&[][..], &["src-1"]] {
        let mut world = without_named_source();
        assert_eq!(inspect(&mut world, logs), None, "an agent of 0.7.0 proves nothing");
        set_probe(&mut world, 0, &[]);
        assert_eq!(inspect(&mut world, logs).as_deref(), Some("main-0"));

        world.pass(61);
        let request_id = world.pods[0].task_requested.clone().unwrap();
        let (kind, message) = ("prepare".to_owned(), String::new());
        report_mut(&mut world.pods[0]).tasks =
            vec![TaskResult { kind, request_id, message, failed: false, last_entry: None }];
        world.settle();
        assert!(world.operation("it").message.contains("main-0 checks that nothing answers"));

        set_probe(&mut world, 0, &[]);
        set_probe(&mut world, 2, answering);
        world.etcd.status = world.reconcile().status;
        let expected = if answering.is_empty() { "all members stop" } else { "with src-1, where" };
        let message = world.operation("it").message;
        assert!(message.contains(expected), "{message}");
    }
}

/// Returns an Etcd that was created again, of whose three volumes only the first has data. That data
/// lists these voters of other owners.
fn with_one_earlier_volume(others: &[&str]) -> World {
    let mut world = World::new(&three());
    world.pods = World::recorded(&three()).pods;
    for pod in &mut world.pods {
        pod.is_ready = false;
        let is_first = pod.ordinal == 0;
        let report = report_mut(pod);
        (report.role, report.members) = (None, Vec::new());
        if is_first {
            report.waiting = waits(WaitReason::DataLost);
        } else {
            (report.id, report.cluster, report.volume) = (None, None, Volume::Empty);
            report.waiting = waits(WaitReason::AwaitingBootstrap);
        }
    }

    let silent = others.iter().map(|name| (*name).to_owned()).collect();
    let probe = VoterProbe { at: world.now.to_string(), is_voter: true, answering: vec![], silent };
    observations_mut(&mut world.pods[0]).probe = Some(probe);
    world.settle();
    world.make();
    world
}

#[test]
fn cluster_on_too_few_earlier_volumes_is_recorded_only_for_a_recovery() {
    let is_record = |write: &Write| matches!(write, Write::RecordCluster(_));
    let mut world = with_one_earlier_volume(&[]);
    assert!(!world.settle().iter().any(is_record));
    let message = world.condition("Stalled").message;
    assert!(message.contains("etcd-warden recover main -n shop. "), "{message}");

    world.request("it", &json!({"recover": {}}));
    let mut writes = Vec::new();
    for _ in 0..5 {
        let decided = world.reconcile();
        world.etcd.status = decided.status;
        writes.extend(decided.writes);
    }
    assert!(writes.iter().any(is_record), "{writes:?}");
    assert!(!writes.iter().any(|write| matches!(write, Write::RequestTask(..))), "{writes:?}");
}

#[test]
fn recovery_from_an_earlier_volume_is_advised_again_after_it_was_cancelled() {
    let mut world = with_one_earlier_volume(&[]);
    let record = World::recorded(&three()).cluster_record().cloned();
    world.objects.extend(record);
    world.settle();
    world.make();
    world.settle();

    let message = world.condition("Stalled").message;
    assert!(message.contains("etcd-warden recover main -n shop. "), "{message}");
}

#[test]
fn earlier_volume_with_voters_of_other_owners_needs_their_names() {
    let mut world = with_one_earlier_volume(&["src-0"]);
    assert!(!records_cluster_for(&mut world, &json!({})));

    let OperationState { state, message } = world.operation("it");
    assert_eq!(state, "Rejected");
    assert!(message.ends_with("etcd-warden recover main -n shop --lost src-0"), "{message}");
}

#[test]
fn earlier_volume_is_recovered_if_the_others_are_stranded() {
    let mut world = with_one_earlier_volume(&[]);
    for pod in &mut world.pods[1..] {
        stop(pod, ReportState::Missing);
        pod.placement = Placement::Unschedulable;
        pod.trouble =
            Some("0/1 nodes are available: 1 node(s) had volume node affinity conflict.".into());
    }

    world.settle();
    world.assert_message_has("Stalled", "etcd-warden recover main -n shop");
    assert!(records_cluster_for(&mut world, &json!({})), "{}", world.operation("it").message);
}

/// Returns an Etcd that was created again on three volumes, which also list three other voters.
fn on_volumes_of_a_shared_cluster(answering: &[&str]) -> World {
    let mut world = World::running(&three());
    let at = world.now.to_string();
    for pod in &mut world.pods {
        pod.is_ready = false;
        report_mut(pod).members.clear();
        report_mut(pod).waiting = waits(WaitReason::Unhealthy);

        let others = ["src-0", "src-1", "src-2"].map(str::to_owned).into_iter();
        let (answering, silent) = others.partition(|name| answering.contains(&name.as_str()));
        observations_mut(pod).probe =
            Some(VoterProbe { at: at.clone(), is_voter: true, answering, silent });
    }

    world.settle();
    world.make();
    assert!(!world.settle().iter().any(|write| matches!(write, Write::RecordCluster(_))));
    world
}

#[test]
fn earlier_volumes_go_on_without_a_silent_source() {
    let lost = json!({"lost": ["src-0", "src-1", "src-2"]});
    let mut world = on_volumes_of_a_shared_cluster(&[]);
    world.assert_message_has("Stalled", "--lost src-0,src-1,src-2");
    assert!(records_cluster_for(&mut world, &lost), "{}", world.operation("it").message);

    let mut world = on_volumes_of_a_shared_cluster(&["src-1"]);
    assert!(!world.condition("Stalled").message.contains("--lost"));
    assert!(!records_cluster_for(&mut world, &lost));
}

#[test]
fn restored_volume_names_voters_that_the_status_lacks() {
    let mut world = at_rest(&three());
    for pod in &mut world.pods {
        pod.is_ready = false;
        lose_role(pod, WaitReason::RolledBack);
    }
    set_probe(&mut world, 1, &[]);
    assert_eq!(world.decide().status.other_voters, [""; 0]);

    report_mut(&mut world.pods[1]).stamp.volume.restored = Some(RestoredVolume::default());
    assert_eq!(world.decide().status.other_voters, ["src-0"]);
}

/// Requests a recovery, and returns whether the present cluster is recorded for it.
fn records_cluster_for(world: &mut World, parameters: &Value) -> bool {
    world.request("it", &json!({"recover": parameters}));
    (0..5).any(|_| {
        let decided = world.reconcile();
        world.etcd.status = decided.status;
        decided.writes.iter().any(|write| matches!(write, Write::RecordCluster(_)))
    })
}

/// Returns an Etcd with a backup and a former cluster, whose restore `first` is in this stage.
fn restoring(stage: Option<&str>) -> World {
    let store = json!({"provider": "aws", "container": "backups"});
    let mut world = at_rest(&json!({"replicas": 3, "backup": {"store": store}}));
    world.etcd.status.former_clusters =
        vec![FormerCluster { id: "7".to_owned(), members: 3, ..FormerCluster::default() }];
    world.request("first", &json!({"restore": {"moment": "latest"}}));
    world.etcd.status = world.reconcile().status;

    let Some(stage) = stage else { return world };
    let first = &mut world.etcd.status.operations[0];
    "InProgress".clone_into(&mut first.state);
    first.stage = Some(stage.to_owned());
    first.replicas = Some(3);
    first.cluster_id = Some("a".to_owned());
    first.results = vec![OperationResult {
        stage: "Prepare".to_owned(),
        member: "main-0".to_owned(),
        ..OperationResult::default()
    }];
    world
}

fn request_second(world: &mut World, config: &Value) {
    world.request("second", config);
    world.etcd.status = world.reconcile().status;
}

#[test]
fn second_replacement_is_refused_and_names_the_first() {
    let requests = [
        ("restore", json!({"moment": "latest"})),
        ("recover", json!({})),
        ("revert", json!({"cluster": "7"})),
    ];
    for stage in [None, Some("Prepare"), Some("Stop"), Some("Start"), Some("Join")] {
        for (kind, parameters) in &requests {
            let mut world = restoring(stage);
            let request = OpRequest::new(kind, parameters.clone());
            let early = check_rivals_in_status(&world.etcd, &request).unwrap_err().message;
            assert!(early.starts_with("restore (first) is replacing"), "{early}");
            let is_cancellable = matches!(stage, None | Some("Prepare"));
            assert_eq!(early.ends_with("cancel main first -n shop"), is_cancellable, "{early}");

            request_second(&mut world, &json!({*kind: parameters}));
            let OperationState { state, message } = world.operation("second");
            assert_eq!(state, "Rejected", "{kind} in {stage:?}: {message}");
            assert!(message.starts_with("restore (first) is replacing"), "{message}");
        }
    }
}

#[test]
fn replacement_that_an_earlier_release_queued_is_refused() {
    let mut world = restoring(None);
    let mut second = world.etcd.status.operations[0].clone();
    "second".clone_into(&mut second.id);
    world.etcd.status.operations.push(second);

    request_second(&mut world, &json!({"restore": {"moment": "latest"}}));
    assert_eq!(world.operation("first").state, "InProgress");
    assert_eq!(world.operation("second").state, "Rejected");
}

#[test]
fn new_cluster_that_fails_can_be_replaced_at_once() {
    for stage in ["Start", "Join"] {
        let mut world = restoring(Some(stage));
        for pod in &mut world.pods {
            pod.is_ready = false;
            lose_role(pod, WaitReason::DataLost);
        }
        world.etcd.status = world.reconcile().status;
        world.pass(61);

        let request = OpRequest::new("restore", json!({"moment": "latest"}));
        assert_eq!(check_rivals_in_status(&world.etcd, &request), Ok(()));
        request_second(&mut world, &json!({"restore": request.parameters}));
        let OperationState { state, message } = world.operation("second");
        assert_eq!(state, "Pending", "{stage}: {message}");
    }
}
