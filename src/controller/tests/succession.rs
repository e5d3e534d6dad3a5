//! Tests whose data a new cluster begins with, and when the present one must not stop.

use super::*;
use crate::base::member::{LastEntry, Task, TaskRequest, TaskResult};
use crate::etcd::FormerCluster;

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
            let Write::RequestTask(seen, TaskRequest { occasion, task }) = write else {
                continue;
            };
            let pod = world.pods.iter_mut().find(|pod| pod.name == seen.name).unwrap();
            pod.task_requested = Some(occasion.clone());
            if matches!(task, Task::Prepare(_)) {
                return Some(pod.name.clone());
            }

            let last = logs[pod.ordinal as usize].map(|(term, index)| LastEntry { term, index });
            let message = String::new();
            let (kind, failed) = (task.kind().to_owned(), last.is_none());
            report_mut(pod).tasks =
                vec![TaskResult { kind, occasion, message, failed, last_entry: last }];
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
        let occasion = world.pods[0].task_requested.clone().unwrap();
        report_mut(&mut world.pods[0]).tasks = vec![TaskResult {
            kind: "prepare".to_owned(),
            occasion,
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
    world.failures = vec![Problem::new(ProblemCode::Sync(Kind::Service), "denied by a policy")];
    assert_eq!(inspect(&mut world, [Some((2, 90)), None, None]).as_deref(), Some("main-0"));
}
