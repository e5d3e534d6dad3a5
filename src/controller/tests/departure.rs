//! Tests how members leave a cluster that goes on: when fewer are wanted, and at the end of a
//! migration.

use super::*;
use crate::base::member::{Eviction, EvictionRequest, Task, TaskResult};
use crate::controller::observe::source_set::{REPLACED_BY, SourceSet};

/// Returns an Etcd of three members of which the spec wants one, and whose members know that.
fn shrinking() -> World {
    let mut world = World::recorded(&three());
    world.set_members(&["main-0", "main-1", "main-2"]);

    assert_eq!(world.settle(), []);
    world.etcd.spec.replicas = 1;
    world
}

fn scaling(world: &World) -> ConditionState {
    world.condition("ScaleOperationComplete")
}

/// Removes a member from the lists of all others.
fn unlist(world: &mut World, id: MemberId) {
    world.pods.iter_mut().for_each(|pod| report_mut(pod).members.retain(|member| member.id != id));
}

fn replicas(world: &World) -> u64 {
    world.first(Kind::StatefulSet)["spec"]["replicas"].as_u64().unwrap()
}

#[test]
fn members_leave_before_their_pods_go() {
    let mut world = shrinking();
    let mut order = Vec::new();
    while let [Write::RequestRemoval(pod, request)] = &world.settle()[..] {
        assert_eq!(
            (scaling(&world).reason.as_str(), replicas(&world)),
            ("ScalingIn", world.pods.len() as u64)
        );
        let at = world.pods.iter().position(|other| other.name == pod.name).unwrap();
        world.pods[at].removal_requested = Some(request.member);
        assert_eq!(world.decide().writes, [], "one at a time");

        leave(&mut world.pods[at]);
        unlist(&mut world, request.member);
        order.push(pod.name.clone());
        world.settle();

        // Its pod goes with the StatefulSet's last replica.
        let needed = replicas(&world);
        world.pods.retain(|pod| u64::from(pod.ordinal) < needed);
    }

    assert_eq!(order, ["main-2", "main-1"]);
    assert_eq!((replicas(&world), world.etcd.status.members.len()), (1, 1));
    assert_eq!(scaling(&world).reason, "NoScaleOperation");

    let config = world.config().unwrap();
    assert_eq!((config.replicas, config.remaining), (1, None));
    assert_eq!(config.departed.keys().collect::<Vec<_>>(), ["main-1", "main-2"]);

    // `etcd-warden lead` wrote the annotation, which stays.
    for (member, supported) in [("main-2", "True"), ("main-3", "False")] {
        let request = format!("{member} 2026-11-29T20:09:00Z");
        world.etcd.annotations.insert(crate::etcd::LEAD.to_owned(), request);
        assert_eq!(world.condition("Supported").status, supported, "{member}");
    }
}

#[test]
fn departure_is_in_the_configuration_until_it_is_withdrawn() {
    let departed = |world: &World| world.config().unwrap().departed.into_keys().collect::<Vec<_>>();
    let mut world = shrinking();
    let [Write::RequestRemoval(_, request)] = &world.settle()[..] else {
        panic!("no member is to leave")
    };

    assert_eq!(departed(&world), ["main-1", "main-2"]);
    world.pods[2].removal_requested = Some(request.member);
    world.etcd.spec.replicas = 3;
    world.settle();

    assert_eq!(departed(&world), ["main-2"]);
    world.pods[2].removal_requested = None;
    world.settle();
    assert_eq!(departed(&world), [""; 0]);
}

#[test]
fn scale_out_is_complete_when_the_new_member_votes() {
    let mut world = World::recorded(&three());
    world.set_members(&["main-0", "main-1", "main-2"]);
    world.settle();
    world.etcd.spec.replicas = 4;
    world.settle();

    assert_eq!(scaling(&world).reason, "ScalingOut");
    let mut new = voter(3);
    new.is_ready = false;

    // It reports its id before its role, and the others' reports are some seconds old.
    report_mut(&mut new).role = None;
    report_mut(&mut new).members.clear();
    world.pods.push(new);
    world.settle();

    assert_eq!(scaling(&world).reason, "ScalingOut");
    report_mut(&mut world.pods[3]).role = Some(Role::Learner);
    world.settle();
    assert_eq!(scaling(&world).reason, "ScalingOut");

    world.pods[3].is_ready = true;
    report_mut(&mut world.pods[3]).role = Some(Role::Voter);
    world.set_members(&["main-0", "main-1", "main-2", "main-3"]);
    world.settle();

    assert_eq!(scaling(&world).reason, "NoScaleOperation");
    // A voter that isn't seen for a while keeps its vote.
    world.pods[3].is_ready = false;
    report_mut(&mut world.pods[3]).role = None;
    world.settle();
    assert_eq!(scaling(&world).reason, "NoScaleOperation");
}

#[test]
fn voter_leaves_only_while_all_others_are_healthy() {
    let mut world = shrinking();
    world.pods[0].is_ready = false;
    assert_eq!(world.settle(), []);
    assert!(scaling(&world).message.contains("main-0 is not ready"), "{:?}", scaling(&world));
}

#[test]
fn dead_member_is_removed_by_one_that_remains() {
    let mut world = shrinking();
    world.pods[1].is_ready = false;
    let evicted = MemberId(1);
    let steps = world.settle();
    let [Write::RequestEviction(pod, EvictionRequest { member, name, peer_urls })] = &steps[..]
    else {
        panic!("{steps:?}")
    };

    assert_eq!((pod.name.as_str(), *member, name.as_str()), ("main-0", evicted, "main-1"));
    assert_eq!(peer_urls, &["http://main-1.main-peer.shop.svc:2380"]);
    world.pods[0].eviction_requested = Some(evicted);
    let waiting = Some("main-1 is to leave; 1 of the 2 other voters are healthy".to_owned());
    report_mut(&mut world.pods[0]).eviction = Some(Eviction { member: evicted, waiting });

    assert_eq!(world.settle(), []);
    assert!(scaling(&world).message.contains("1 of the 2 other voters"), "{:?}", scaling(&world));
    report_mut(&mut world.pods[0]).eviction = Some(Eviction { member: evicted, waiting: None });
    unlist(&mut world, evicted);

    assert_writes!(world.settle(), [Write::RequestRemoval(pod, _)] if pod.name == "main-2");

    // That of the dead member goes when the last one does: pods can only be removed from the end.
    assert_eq!(replicas(&world), 3);
}

#[test]
fn requests_are_taken_back_when_members_are_wanted_again() {
    let mut world = shrinking();
    world.settle();
    world.pods[2].removal_requested = Some(MemberId(2));
    world.pods[0].eviction_requested = Some(MemberId(1));
    world.etcd.spec.replicas = 3;

    let revoked = |step: &Write| match step {
        Write::RevokeRequests(pod) => pod.name.clone(),
        other => panic!("{other:?}"),
    };
    assert_eq!(world.settle().iter().map(revoked).collect::<Vec<_>>(), ["main-0", "main-2"]);
}

/// A pod that never became a member: its node pool is too small, and that is why a person goes
/// back.
#[test]
fn pod_without_a_member_goes_once_no_agent_can_add_one() {
    let mut world = shrinking();
    for pod in &mut world.pods[1..] {
        stop(pod, ReportState::Missing);
    }

    world.etcd.status.members.truncate(1);
    report_mut(&mut world.pods[0]).members.truncate(1);
    assert_writes!(world.decide().writes, [Write::Apply { name, .. }] if name == "main-config");
    assert_eq!(world.settle(), []);
    assert_eq!(replicas(&world), 1);
}

/// Its pod was deleted, and no other member has a quorum that could show whether it is in the list.
#[test]
fn pod_stays_while_no_member_shows_who_is_in_the_cluster() {
    let mut world = shrinking();
    world.settle();
    world.pods.truncate(2);
    world.etcd.status.members.truncate(2);
    world.pods.iter_mut().for_each(|pod| pod.is_ready = false);
    world.settle();

    assert_eq!(replicas(&world), 3);
    world.pods.iter_mut().for_each(|pod| pod.is_ready = true);
    world.settle();
    assert_eq!(replicas(&world), 3, "it is in the list");

    unlist(&mut world, MemberId(2));
    world.settle();
    assert_eq!(replicas(&world), 2);
}

/// It had lost its volume and removed itself to join again, just before fewer members were wanted.
#[test]
fn pod_stays_until_its_agent_has_seen_that_it_is_not_wanted() {
    let mut world = shrinking();
    let id = MemberId(2);
    unlist(&mut world, id);
    report_mut(&mut world.pods[0]).eviction = Some(Eviction { member: id, waiting: None });
    world.pods[2].is_ready = false;

    let report = report_mut(&mut world.pods[2]);
    report.volume = Volume::Unreadable("no data, and a record of an earlier life".to_owned());
    (report.role, report.waiting) = (None, waits(WaitReason::Unhealthy));
    world.settle();

    assert_eq!(replicas(&world), 3);
    report_mut(&mut world.pods[2]).waiting = waits(WaitReason::Terminating);
    world.settle();
    assert_eq!(replicas(&world), 2);
}

/// The members that have begun a cluster may all be needed for its quorum.
#[test]
fn cluster_that_is_being_formed_keeps_its_size() {
    let (mut world, _) = World::with_the_word();
    world.etcd.spec.replicas = 1;
    assert_eq!(world.settle(), []);
    let config = world.config().unwrap();
    assert_eq!((replicas(&world), config.remaining), (3, None));
}

#[test]
fn before_there_is_a_cluster_the_size_is_free() {
    let mut world = World::new(&three());
    world.etcd.spec.replicas = 1;
    let steps = world.settle();
    assert_eq!(replicas(&world), 1, "{steps:?}");
}

/// Returns an Etcd that has joined a cluster, and whose spec no longer names that cluster.
fn after_migration() -> World {
    let mut world = World::settled(&joining());
    assert!(world.etcd.status.bootstrap_with_existing_cluster.is_some());
    world.etcd.spec.etcd.bootstrap_with_existing_cluster = None;
    world
}

#[test]
fn members_of_the_source_leave_when_the_spec_no_longer_lists_them() {
    let mut world = after_migration();
    world.find_members_equal();
    let steps = world.settle();
    let [Write::RequestEviction(pod, request)] = &steps[..] else { panic!("{steps:?}") };

    assert_eq!((pod.name.as_str(), request.name.as_str()), ("main-0", "src-0"));
    assert_eq!(request.peer_urls, ["http://10.0.0.1:2380"]);
    assert_eq!(scaling(&world).reason, "BootstrapMembersRemoval");
    assert!(!world.etcd.status.is_true("SourcesLeft"));

    world.pods[0].eviction_requested = Some(request.member);
    report_mut(&mut world.pods[0]).eviction =
        Some(Eviction { member: request.member, waiting: None });
    unlist(&mut world, request.member);
    world.make();
    assert_writes!(
        world.settle(),
        [Write::RevokeRequests(pod), Write::RevokeTask(_)] if pod.name == "main-0"
    );

    world.pods[0].eviction_requested = None;
    world.pods[2].set_task(None);
    assert_eq!(world.settle(), []);
    assert!(world.etcd.status.is_true("SourcesLeft"));
    assert!(world.etcd.status.is_true("MembersAgree"));
    assert_eq!(scaling(&world).reason, "NoScaleOperation");
}

/// An address that leads nowhere, or to another cluster later, is no reason for a restart, but
/// isn't kept for ever either.
#[test]
fn endpoints_of_a_source_that_has_left_go_with_the_next_change() {
    let mut world = after_migration();
    let at = world.objects.iter().position(|object| object.kind == Kind::StatefulSet).unwrap();
    let set = world.objects[at].clone();
    assert!(set.json().to_string().contains("http://10.0.0.1:2379"));

    world.set_members(&["main-0", "main-1", "main-2"]);
    world.settle();
    assert!(world.etcd.status.is_true("SourcesLeft"));

    world.objects[at] = set;
    assert_eq!(world.decide().writes, []);
    world.etcd.spec.etcd.image = Some("etcd:v3.6.5".to_owned());
    let steps = world.decide().writes;
    let set = steps.iter().find_map(|step| match step {
        Write::Apply { kind: Kind::StatefulSet, object, .. } => Some(object.to_string()),
        _ => None,
    });
    assert!(!set.unwrap().contains("10.0.0.1"), "{steps:?}");
}

#[test]
fn source_stays_while_a_member_is_unhealthy() {
    let mut world = after_migration();
    world.pods[2].is_ready = false;
    assert_eq!(world.settle(), []);
    world.assert_message_has(
        "ScaleOperationComplete",
        "the removal of src-0 waits for a comparison of all voters: main-2",
    );

    // A dead member of the source doesn't keep itself from being removed.
    world.pods[2].is_ready = true;
    comparison::go_down(&mut world, 3);
    world.pass(310);
    assert_writes!(world.settle(), [Write::RequestEviction(..)]);
}

/// The record of the join names them, and a person may still need them.
#[test]
fn listed_source_members_stay() {
    let mut world = after_migration();
    world.etcd.spec.etcd.bootstrap_with_existing_cluster =
        World::new(&joining()).etcd.spec.etcd.bootstrap_with_existing_cluster.clone();
    assert_eq!(world.settle(), []);
    assert_eq!(scaling(&world).reason, "NoScaleOperation");
}

/// Returns an Etcd that may stop `src-0`, the last of these members.
fn replacing(members: &[&str]) -> World {
    let mut spec = joining();
    spec["replicas"] = json!(members.len() - 1);
    let mut world = World::recorded(&spec);
    world.set_members(members);
    world.settle();
    world.etcd.spec.etcd.bootstrap_with_existing_cluster = None;

    let object = json!({
        "metadata": {"name": "src", "annotations": {REPLACED_BY: "shop/main"}},
        "spec": {"replicas": 1}
    });
    world.source_sets =
        vec![SourceSet { member: "src-0".to_owned(), ordinal: 0, object: to_typed(&object) }];
    world.find_members_equal();
    world
}

#[test]
fn source_member_is_stopped_only_if_a_quorum_remains() {
    for (members, is_stopped) in
        [(&["main-0", "src-0"][..], false), (&["main-0", "main-1", "src-0"], true)]
    {
        let mut world = replacing(members);
        assert_eq!(
            matches!(world.settle()[..], [Write::StopSource(..)]),
            is_stopped,
            "{members:?}"
        );
        assert_eq!(
            scaling(&world).message.contains("kubectl scale etcd main -n shop --replicas=3"),
            !is_stopped,
            "{:?}",
            scaling(&world)
        );
    }
}

#[test]
fn leadership_is_requested_once_before_a_source_member_stops() {
    for failed in [false, true] {
        let mut world = replacing(&["main-0", "main-1", "src-0"]);
        report_mut(&mut world.pods[0]).role = Some(Role::Voter);
        let writes = world.settle();
        let [Write::RequestTask(pod, request)] = &writes[..] else { panic!("{writes:?}") };

        assert_eq!((pod.name.as_str(), &request.task), ("main-0", &Task::Lead));
        let (kind, request_id) = (request.task.kind().to_owned(), request.request_id.clone());
        world.pods[0].task_requested = Some(request_id.clone());
        assert_eq!(world.settle(), []);

        report_mut(&mut world.pods[0]).tasks = vec![TaskResult {
            kind,
            request_id,
            message: "ended".to_owned(),
            failed,
            last_entry: None,
        }];
        assert_writes!(world.settle(), [Write::RevokeRequests(_)]);

        world.pods[0].task_requested = None;
        assert!(matches!(world.settle()[..], [Write::StopSource(..)]), "{:?}", scaling(&world));
    }
}

#[test]
fn migrated_etcd_without_data_and_record_is_to_be_recreated() {
    let mut world = after_migration();
    world.set_members(&["main-0", "main-1", "main-2"]);
    world.settle();
    world.make();

    world.objects.retain(|object| object.name != "main-cluster");
    for pod in &mut world.pods {
        pod.is_ready = false;
        pod.claim = Some(claim(&pod.name));
        let report = report_mut(pod);
        (report.id, report.cluster, report.role) = (None, None, None);
        (report.volume, report.waiting) = (Volume::Empty, waits(WaitReason::AwaitingBootstrap));
        report.members.clear();
    }

    let decision = world.reconcile();
    assert!(!decision.writes.iter().any(|write| matches!(write, Write::GrantBootstrap(..))));
    world.etcd.status = decision.status;
    let message = world.condition("Stalled").message;
    assert!(message.ends_with("kubectl delete etcd main -n shop"), "{message}");
}
