//! Tests when another Etcd in the cluster proves that a lost member's data exists elsewhere.

use super::*;
use crate::controller::observe::node::Placement;

const DELETE: &str = "a new one: kubectl delete pvc";
const RETAIN: &str = "Retain";

/// Returns an Etcd with one member, whose id is 0, and whose last list had these voters.
fn alone_among(voters: &[&str]) -> World {
    at_rest_among(&json!({"replicas": 1}), voters)
}

fn on_lost_node(voters: &[&str]) -> World {
    let mut world = alone_among(voters);
    let pod = &mut world.pods[0];
    pod.is_ready = false;
    pod.node = Some("node".to_owned());
    pod.placement = Placement::Lost;
    world
}

/// Returns another Etcd of the same cluster. Its members have ids from 10, and also list these ids.
fn other_etcd(replicas: usize, also_listed: &[u64]) -> World {
    let names = ["main-0", "main-1", "main-2"];
    let mut other = at_rest_among(&json!({"replicas": replicas}), &names[..replicas]);
    other.etcd.namespace = "other".to_owned();
    other.etcd.status.members.iter_mut().for_each(|member| member.id = None);
    for pod in &mut other.pods {
        let report = report_mut(pod);
        report.id = report.id.map(|id| MemberId(id.0 + 10));
        report.members.iter_mut().for_each(|member| member.id.0 += 10);
        let foreign = |id: &u64| Listed { id: MemberId(*id), ..list(&["new"]).remove(0) };
        report.members.extend(also_listed.iter().map(foreign));
    }

    other
}

fn advice(mut world: World, other: &World) -> String {
    world.related_etcds = vec![RelatedEtcd::new(&other.etcd, None, &other.pods, None, None)];
    world.condition("Stalled").message
}

#[test]
fn current_list_of_a_scaled_source_counts() {
    for last_known in [&["main-0", "old-0", "old-1", "old-2"][..], &["main-0", "old-0"]] {
        let two_of_three = advice(on_lost_node(last_known), &other_etcd(2, &[0]));
        assert!(two_of_three.contains(DELETE), "{two_of_three}");

        let two_of_four = advice(on_lost_node(last_known), &other_etcd(2, &[0, 1]));
        assert!(!two_of_four.contains("kubectl delete pvc"), "{two_of_four}");
    }
}

#[test]
fn damaged_member_gets_a_new_volume_after_the_source_has_grown() {
    let mut world = alone_among(&["main-0", "old-0"]);
    let pod = &mut world.pods[0];
    pod.is_ready = false;
    lose_role(pod, WaitReason::DataLost);
    report_mut(pod).volume = Volume::Unreadable("a damaged WAL".to_owned());

    let message = advice(world, &other_etcd(3, &[0]));
    assert!(message.contains("kubectl delete pvc"), "{message}");
}

#[test]
fn source_restored_to_before_the_join_proves_no_copy() {
    for sources in [1, 3] {
        let voters = ["main-0", "old-0", "old-1", "old-2"];
        let message = advice(on_lost_node(&voters[..=sources]), &other_etcd(sources, &[]));
        assert!(message.contains(RETAIN), "{message}");
    }
}

#[test]
fn difference_that_another_etcd_has_found_proves_no_copy() {
    let findings: [fn(&mut World); 2] = [
        |other| {
            let alarm = json!({"kind": "CORRUPT", "member": "0"});
            report_mut(&mut other.pods[0]).alarms = vec![serde_json::from_value(alarm).unwrap()];
        },
        |other| {
            let condition = &mut other.etcd.status.conditions[0];
            condition.kind = "MembersAgree".to_owned();
            condition.status = "False".to_owned();
        },
    ];
    for find in findings {
        let mut joiner = other_etcd(3, &[0]);
        find(&mut joiner);
        let message = advice(on_lost_node(&["main-0", "new-0", "new-1", "new-2"]), &joiner);
        assert!(message.contains(RETAIN), "{message}");
    }
}
