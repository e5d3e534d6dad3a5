//! Tests that repairs work while something else is broken, and cost neither the quorum nor data.

use super::comparison::set_unhealthy;
use super::*;
use crate::base::member::Eviction;
use crate::controller::observe::node::Placement;

const EARLIER: &str = "2026-11-29T20:05:00Z";

/// Returns an Etcd whose members are the first of these voters.
fn among(replicas: u32, voters: &[&str]) -> World {
    at_rest_among(&json!({"replicas": replicas}), voters)
}

fn five() -> World {
    among(5, &["main-0", "main-1", "main-2", "main-3", "main-4"])
}

/// Stops a pod's kubelet. Its etcd may still vote.
fn silence_node(world: &mut World, at: usize) {
    let pod = &mut world.pods[at];
    pod.is_ready = false;
    pod.node = Some(format!("node-{at}"));
    pod.placement = Placement::Lost;
}

fn lose_node(world: &mut World, at: usize) {
    silence_node(world, at);
    set_unhealthy(world, at, true);
}

fn stop_etcd(world: &mut World, at: usize, why: WaitReason) {
    let pod = &mut world.pods[at];
    pod.is_ready = false;
    lose_role(pod, why);
    set_unhealthy(world, at, true);
}

fn break_link(world: &mut World, from: usize, to: u64) {
    observations_mut(&mut world.pods[from])
        .unreached_since
        .insert(MemberId(to), EARLIER.to_owned());
}

fn outdate(world: &mut World, at: usize) {
    world.pods[at].revision = "main-old".to_owned();
}

fn request_new_volume(world: &mut World, at: usize) {
    let pod = world.pods[at].clone();
    world.request("new", &json!({"replaceMember": {"member": pod.name, "deleteVolume": true}}));
    world.claims.insert(pod.name, pod.claim.unwrap());
}

/// Lets the member that is asked remove another one.
fn carry_out_eviction(world: &mut World) {
    let writes = world.settle();
    let [Write::RequestEviction(asked, request)] = &writes[..] else { panic!("{writes:?}") };
    for pod in world.pods.iter_mut().filter(|pod| pod.is_ready) {
        report_mut(pod).members.retain(|member| member.id != request.member);
        if pod.name == asked.name {
            pod.eviction_requested = Some(request.member);
            report_mut(pod).eviction = Some(Eviction { member: request.member, waiting: None });
        }
    }
}

fn restarts(world: &mut World, name: &str) -> bool {
    world
        .settle()
        .iter()
        .any(|write| matches!(write, Write::ReplacePod { pod, .. } if pod.name == name))
}

fn evicts(world: &mut World) -> bool {
    world.settle().iter().any(|write| matches!(write, Write::RequestEviction(..)))
}

fn deletes_by_force(world: &mut World) -> bool {
    world.settle().iter().any(|write| matches!(write, Write::DeleteClaim { by_force: true, .. }))
}

#[test]
fn broken_link_excuses_no_dead_voter() {
    let mut world = among(1, &["main-0", "old-0", "old-1", "old-2"]);
    break_link(&mut world, 0, 1);
    outdate(&mut world, 0);
    assert!(restarts(&mut world.clone(), "main-0"));
    set_unhealthy(&mut world, 2, true);
    assert!(!restarts(&mut world, "main-0"), "two of four voters would be left");
}

#[test]
fn restart_waits_for_the_links_of_another_etcd() {
    let mut other = among(2, &["main-0", "main-1", "old-0"]);
    break_link(&mut other, 0, 1);
    assert_eq!(other.settle(), []);
    other.etcd.namespace = "other".to_owned();
    let budget = to_typed(&other.budget());

    let mut world = among(1, &["main-0", "old-0", "old-1"]);
    world.related_etcds =
        vec![RelatedEtcd::new(&other.etcd, None, &other.pods, Some(&budget), None)];
    outdate(&mut world, 0);
    assert!(!restarts(&mut world, "main-0"), "the two other voters can't reach each other");
}

#[test]
fn only_an_end_of_a_broken_link_restarts() {
    for (at, may_restart) in [(0, false), (1, true), (2, true)] {
        let mut world = at_rest(&three());
        break_link(&mut world, 1, 2);
        outdate(&mut world, at);
        assert_eq!(restarts(&mut world, &format!("main-{at}")), may_restart, "{at}");
    }
}

#[test]
fn evictions_wait_while_a_restarted_end_stays_cut_off() {
    let mut world = at_rest(&three());
    break_link(&mut world, 1, 2);
    assert_eq!(world.settle(), []);
    assert_eq!(world.budget()["spec"]["minAvailable"], 3);

    world.pods[2].created = Some(world.now);
    world.pods[2].ready_since = Some(world.now);
    world.pass(35);
    assert_eq!(world.settle(), []);
    assert_eq!(world.budget()["spec"]["minAvailable"], 3, "a waiting drain would take the leader");
}

#[test]
fn new_pod_that_is_not_found_yet_is_no_partition() {
    let mut world = at_rest(&three());
    break_link(&mut world, 1, 2);
    world.pods[2].ready_since = Some(world.now);
    world.pass(30);

    assert_eq!(world.condition("AllMembersReady").reason, "AllMembersReady");
    world.pass(15);
    assert_eq!(world.condition("AllMembersReady").reason, "MembersPartitioned");
}

#[test]
fn pvc_deletion_is_not_advised_for_a_needed_voter() {
    let mut world = among(1, &["main-0", "old-0"]);
    // old-0 serves only because etcd still runs on the silent node.
    silence_node(&mut world, 0);
    world.related_etcds =
        vec![RelatedEtcd { serving: ["old-0".to_owned()].into(), ..RelatedEtcd::default() }];
    let message = world.condition("Stalled").message;
    assert!(!message.contains("kubectl delete pvc"), "{message}");
}

#[test]
fn pvc_deletion_is_not_advised_for_the_last_lasting_copy() {
    let mut world = among(1, &["main-0", "old-0", "old-1"]);
    silence_node(&mut world, 0);
    let others = || ["old-0", "old-1"].map(str::to_owned);
    world.related_etcds = vec![RelatedEtcd {
        serving: others().into(),
        endangered: others().into(),
        ..RelatedEtcd::default()
    }];
    let message = world.condition("Stalled").message;
    assert!(!message.contains("kubectl delete pvc"), "{message}");
}

#[test]
fn another_cluster_with_the_same_names_proves_no_copy() {
    let mut world = among(1, &["main-0", "old-0", "old-1"]);
    silence_node(&mut world, 0);
    let names = Vec::from(["old-0", "old-1"].map(str::to_owned));
    world.related_etcds = vec![RelatedEtcd { serving: names.clone(), names, ..Default::default() }];
    world.assert_message_has("Stalled", "kubectl delete pvc");

    world.related_etcds[0].served = Some(ClusterId(0xdead));
    let message = world.condition("Stalled").message;
    assert!(message.contains("now runs another cluster"), "{message}");
    assert!(!message.contains("kubectl delete pvc"), "{message}");
}

#[test]
fn new_volume_is_not_advised_for_a_low_quota() {
    let mut world = at_rest(&three());
    world.uses(&json!({"databaseBytes": 9_u64 << 30}));
    stop_etcd(&mut world, 2, WaitReason::Space);
    report_mut(&mut world.pods[2]).waiting.as_mut().unwrap().message =
        "raise it in spec.etcd.quota".to_owned();

    let message = world.condition("Stalled").message;
    assert!(message.contains("spec.etcd.quota"), "{message}");
    assert!(!message.contains("--delete-volume"), "{message}");
}

#[test]
fn voter_that_the_leader_reaches_is_not_removed_as_dead() {
    let mut world = at_rest(&three());
    silence_node(&mut world, 2);
    report_mut(&mut world.pods[1]).members[2].unhealthy = true;
    world.pods[1].is_terminating = true;
    request_new_volume(&mut world, 2);
    assert!(!evicts(&mut world), "one of two voters would be left");
}

#[test]
fn only_a_dead_voter_is_removed_while_another_is_down() {
    for (at, is_removed) in [(4, true), (2, false)] {
        let mut world = five();
        lose_node(&mut world, 3);
        lose_node(&mut world, 4);
        request_new_volume(&mut world, at);
        assert_eq!(evicts(&mut world), is_removed, "{at}");
    }
}

#[test]
fn pod_on_a_lost_node_lets_only_a_stopped_member_restart() {
    let mut world = at_rest(&three());
    lose_node(&mut world, 2);
    world.pods[2].is_terminating = true;
    outdate(&mut world, 1);

    assert!(!restarts(&mut world, "main-1"));
    stop_etcd(&mut world, 1, WaitReason::EtcdCrashLooping);
    assert!(restarts(&mut world, "main-1"));
}

#[test]
fn full_disk_on_a_deleted_pvc_keeps_its_pod() {
    let mut world = among(1, &["main-0"]);
    stop_etcd(&mut world, 0, WaitReason::Space);
    outdate(&mut world, 0);
    assert!(restarts(&mut world.clone(), "main-0"));
    world.pods[0].claim.as_mut().unwrap().is_deleted = true;
    assert!(!restarts(&mut world, "main-0"));
}

#[test]
fn unanswered_request_frees_evictions_but_no_restart() {
    let mut world = at_rest(&three());
    world.etcd.spec.replicas = 2;
    assert_writes!(world.settle(), [Write::RequestRemoval(..)]);

    world.pods[2].removal_requested = Some(MemberId(2));
    outdate(&mut world, 1);
    for (seconds, least) in [(0, 3), (299, 3), (2, 2)] {
        world.pass(seconds);
        world.waits = world.reconcile().waits;
        assert!(!restarts(&mut world, "main-1"));
        assert_eq!(world.budget()["spec"]["minAvailable"], least);
    }

    world.pods[2].report_state = ReportState::Invalid("it has expired".to_owned());
    assert!(!restarts(&mut world, "main-1"));
}

#[test]
fn replacement_is_cancelled_only_while_its_member_is_listed() {
    for (has_left, state) in [(false, "Cancelled"), (true, "InProgress")] {
        let mut world = at_rest(&three());
        world.request("a", &json!({"replaceMember": {"member": "main-1"}}));
        assert_writes!(world.settle(), [Write::RequestRemoval(..)]);

        world.pods[1].removal_requested = Some(MemberId(1));
        world.tasks = Some(Vec::new());
        world.pass(119);
        world.settle();

        assert_eq!(world.operation("a").state, "InProgress");
        if has_left {
            report_mut(&mut world.pods[0]).members.remove(1);
        }

        world.pass(2);
        world.settle();
        assert_eq!(world.operation("a").state, state);
    }
}

#[test]
fn member_without_room_discards_only_while_others_serve() {
    let mut world = at_rest(&three());
    stop_etcd(&mut world, 0, WaitReason::Space);
    world.request("a", &json!({"discard": {}}));
    assert_writes!(world.clone().settle(), [Write::RequestTask(pod, _)] if pod.name == "main-0");
    world.pods.iter_mut().for_each(|pod| pod.is_ready = false);
    assert_eq!(world.settle(), []);
}

#[test]
fn move_to_a_new_volume_ends_a_pod_on_a_lost_node() {
    let mut world = at_rest(&three());
    world.pods[2].claim.as_mut().unwrap().is_deleted = true;
    lose_node(&mut world, 2);
    world.request("a", &json!({"rescueVolumes": {}}));
    carry_out_eviction(&mut world);
    assert!(deletes_by_force(&mut world), "{:?}", world.operation("a"));
}

#[test]
fn advised_replacement_goes_on_after_an_earlier_removal() {
    let mut world = at_rest(&three());
    lose_node(&mut world, 2);
    world.request("a", &json!({"replaceMember": {"member": "main-2", "newVolume": true}}));
    carry_out_eviction(&mut world);

    assert_eq!(world.settle(), []);
    world.assert_message_has("Stalled", "--delete-volume");
    request_new_volume(&mut world, 2);
    assert!(deletes_by_force(&mut world), "{:?}", world.operation("new"));
}

#[test]
fn full_disk_grows_although_a_lost_volume_does_not() {
    let mut world = at_rest(&three());
    lose_node(&mut world, 1);
    stop_etcd(&mut world, 2, WaitReason::Space);
    world.pods[1].claim.as_mut().unwrap().capacity = Some("8Gi".to_owned());

    let full = world.pods[2].claim.as_mut().unwrap();
    full.requested = "8Gi".to_owned();
    full.capacity = Some("8Gi".to_owned());
    world.pass(3600);
    let writes = world.settle();
    assert!(
        writes.iter().any(|write| matches!(write, Write::GrowVolume { ordinal: 2, .. })),
        "{writes:?}"
    );
}

#[test]
fn deleted_joiner_has_a_way_past_a_lost_node() {
    let mut world = deletion::joined();
    lose_node(&mut world, 2);

    let is_removed = evicts(&mut world);
    let message = world.condition("Stalled").message;
    assert!(is_removed || message.contains("etcdctl member remove"), "{message}");
}

#[test]
fn new_volume_is_advised_only_if_the_scheduler_is_clear() {
    let selector = "1 node(s) didn't match Pod's node affinity/selector";
    let volume = "2 node(s) had volume node affinity conflict";
    let named_taint =
        "1 node(s) had untolerated taint {node.kubernetes.io/out-of-service: nodeshutdown}";
    let unnamed_taint = "1 node(s) had untolerated taint(s)";
    for (reasons, advice) in [
        ([selector, "2 Insufficient cpu"], "Insufficient cpu"),
        ([selector, volume], "spec.schedulingConstraints"),
        (["1 node(s) didn't match pod anti-affinity rules", volume], "spec.schedulingConstraints"),
        (
            ["1 node(s) didn't match pod topology spread constraints", volume],
            "spec.schedulingConstraints",
        ),
        (["1 Insufficient memory", volume], "lower the memory"),
        (["1 Insufficient memory", named_taint], "docs/lost-nodes.md"),
        (["1 Insufficient memory", unnamed_taint], "docs/lost-nodes.md"),
        ([named_taint, volume], "--delete-volume"),
        ([unnamed_taint, volume], "--delete-volume"),
    ] {
        let mut world = at_rest(&three());
        let pod = &mut world.pods[2];
        pod.is_ready = false;
        pod.report_state = ReportState::Missing;
        pod.placement = Placement::Unschedulable;
        pod.trouble =
            Some(format!("can't be scheduled: 0/3 nodes are available: {}.", reasons.join(", ")));

        let status = json!(world.decide().status).to_string();
        assert!(status.contains(advice), "{status}");
        assert_eq!(status.contains("--delete-volume"), advice == "--delete-volume", "{status}");
    }
}

#[test]
fn crash_just_after_a_removal_fails_no_replacement() {
    let mut world = at_rest(&three());
    world.request("a", &json!({"replaceMember": {"member": "main-1"}}));
    assert_writes!(world.settle(), [Write::RequestRemoval(..)]);
    let pod = &mut world.pods[1];
    pod.removal_requested = Some(MemberId(1));
    pod.is_ready = false;
    pod.is_running = false;
    pod.trouble = Some("was OOM-killed".to_owned());
    assert!(pod.is_unresponsive());

    world.settle();
    assert_eq!(world.operation("a").state, "InProgress");
}

#[test]
fn recovery_is_not_recommended_while_a_deleted_pvc_prevents_it() {
    for (is_deleted, command) in [(false, "recover main"), (true, "explain docs/deleted-pvc.md")] {
        let mut world = among(3, &["main-0", "main-1", "main-2"]);
        stop_etcd(&mut world, 0, WaitReason::Unhealthy);
        stop_etcd(&mut world, 1, WaitReason::DataLost);
        stop_etcd(&mut world, 2, WaitReason::DataLost);
        world.pods[0].mounted_by = world.pods[0].created;
        world.pods[0].claim.as_mut().unwrap().is_deleted = is_deleted;
        world.settle();

        let recommendations = &world.etcd.status.recommendations;
        let advice = recommendations.iter().find(|it| it.kind == "QuorumLost").unwrap();
        assert!(advice.command.contains(command), "{advice:?}");
    }
}

#[test]
fn blocker_names_a_new_volume_before_the_kubelet_notices() {
    let mut world = among(3, &["main-0", "main-1", "main-2"]);
    world.request("same", &json!({"replaceMember": {"member": "main-2"}}));
    let writes = world.settle();
    let [Write::RequestRemoval(_, request)] = &writes[..] else { panic!("{writes:?}") };

    stop_etcd(&mut world, 2, WaitReason::Configuration);
    let pod = &mut world.pods[2];
    pod.removal_requested = Some(request.member);
    pod.is_ready = true;
    report_mut(pod).stamp.volume.disk_fails = true;
    report_mut(pod).volume = Volume::Unreadable("Read-only file system".to_owned());
    world.settle();

    let message = &world.etcd.status.operations[0].message;
    assert!(message.contains("by itself"), "{message}");
    assert!(message.contains("--delete-volume"), "{message}");
}

#[test]
fn scale_in_onto_a_dead_disk_is_first_taken_back() {
    let mut world = among(3, &["main-0", "main-1", "main-2"]);
    stop_etcd(&mut world, 0, WaitReason::Configuration);
    report_mut(&mut world.pods[0]).stamp.volume.disk_fails = true;
    world.etcd.spec.replicas = 1;

    world.settle();

    world.assert_message_has("Stalled", "kubectl scale etcd main -n shop --replicas=3");
}

#[test]
fn further_pvcs_are_tried_before_a_backup() {
    for (last_claimed_ordinal, command) in [(2, "--replicas=3"), (0, "docs/recover.md")] {
        let mut world = World::new(&json!({"replicas": 1}));
        world.bound_claims.insert(last_claimed_ordinal, claim("last"));
        let pod = &mut world.pods[0];
        report_mut(pod).stamp.volume.disk_fails = true;
        report_mut(pod).volume = Volume::Unreadable("Input/output error".to_owned());
        report_mut(pod).id = Some(MemberId(0));
        report_mut(pod).waiting = waits(WaitReason::Configuration);

        world.settle();

        let advice = &world.etcd.status.recommendations[0];
        assert!(advice.command.ends_with(command), "{advice:?}");
    }
}

/// Returns an Etcd that was created again. main-0 waits with data that lists `stored` voters, and
/// the other volumes are empty.
fn created_over(spec: &Value, stored: u32) -> World {
    let mut world = World::new(spec);
    let pod = &mut world.pods[0];
    report_mut(pod).stamp.volume.stored_replicas = Some(stored);
    report_mut(pod).volume = Volume::Data { member: MemberId(0), cluster: ClusterId(9), starts: 1 };
    report_mut(pod).id = Some(MemberId(0));
    report_mut(pod).waiting = waits(WaitReason::DataLost);
    world
}

fn settled_status(world: &mut World) -> String {
    world.settle();
    json!(world.decide().status).to_string()
}

fn settled_pods(world: &mut World) -> Option<u32> {
    world.settle();
    world.make();
    world.stateful_set().and_then(LiveObject::replicas)
}

#[test]
fn advised_scale_in_drops_the_empty_pods() {
    let mut world = created_over(&three(), 1);
    let status = settled_status(&mut world);
    assert!(status.contains("--replicas=1"), "{status}");
    assert!(!status.contains("has lost its data"), "{status}");
    assert_eq!(world.condition("DataVolumesReady").reason, "ForeignData");
    world.etcd.spec.replicas = 1;
    assert_eq!(settled_pods(&mut world), Some(1));
}

#[test]
fn missing_pod_is_no_proof_of_an_empty_volume() {
    let mut world = created_over(&three(), 1);
    world.settle();
    world.pods.truncate(1);
    world.etcd.spec.replicas = 1;
    assert_eq!(
        settled_pods(&mut world),
        Some(3),
        "main-0 would start alone, perhaps on older data"
    );
}

#[test]
fn fewer_replicas_are_not_advised_before_all_pods_report() {
    let mut world = created_over(&three(), 1);
    world.pods[1].report_state = ReportState::Missing;
    world.pods[2].report_state = ReportState::Missing;
    let status = settled_status(&mut world);
    assert!(!status.contains("--replicas=1"), "{status}");
}

#[test]
fn older_member_list_does_not_outvote_those_that_fit() {
    let mut world = created_over(&three(), 2);
    for pod in &mut world.pods[1..] {
        let member = MemberId(pod.ordinal.into());
        report_mut(pod).volume = Volume::Data { member, cluster: ClusterId(9), starts: 1 };
        report_mut(pod).waiting = waits(WaitReason::Unhealthy);
    }

    let status = settled_status(&mut world);
    assert!(!status.contains("--replicas=2"), "{status}");
}

#[test]
fn scale_in_drops_a_learner_without_data() {
    let mut world = created_over(&three(), 1);
    // It was added as a learner, and never started.
    report_mut(&mut world.pods[1]).id = Some(MemberId(1));
    let status = settled_status(&mut world);
    world.etcd.spec.replicas = 1;

    assert!(status.contains("--replicas=1"), "{status}");
    assert_eq!(settled_pods(&mut world), Some(1));
}

#[test]
fn bootstrap_from_a_backup_gets_no_advice_to_scale_in() {
    let mut world = created_over(&three(), 1);
    world.etcd.status.bootstrap_attempt = Some(1);
    report_mut(&mut world.pods[0]).waiting = waits(WaitReason::CatchingUp);
    let status = settled_status(&mut world);
    assert!(!status.contains("kubectl scale"), "{status}");
}

#[test]
fn scaling_is_not_advised_while_a_join_freezes_the_replicas() {
    let mut world = created_over(&joining(), 5);
    report_mut(&mut world.pods[0]).waiting = waits(WaitReason::Unreachable);
    let status = settled_status(&mut world);
    assert!(!status.contains("kubectl scale"), "{status}");
}

#[test]
fn foreign_data_decides_no_size() {
    let mut world = among(1, &["main-0"]);
    stop_etcd(&mut world, 0, WaitReason::ForeignData);
    report_mut(&mut world.pods[0]).volume =
        Volume::Data { member: MemberId(7), cluster: ClusterId(8), starts: 1 };
    report_mut(&mut world.pods[0]).stamp.volume.stored_replicas = Some(3);
    let status = settled_status(&mut world);
    assert!(!status.contains("kubectl scale"), "{status}");
}

#[test]
fn scaling_is_named_before_an_agents_advice_to_recover() {
    let mut world = among(2, &["main-0", "main-1"]);
    for at in 0..2 {
        stop_etcd(&mut world, at, WaitReason::RolledBack);
        report_mut(&mut world.pods[at]).stamp.volume.stored_replicas = Some(3);
        report_mut(&mut world.pods[at]).waiting.as_mut().unwrap().message =
            "continue without it: etcd-warden recover main -n shop".to_owned();
    }

    world.settle();
    world.pass(120);
    let message = world.condition("Stalled").message;
    assert!(
        message.split("etcd-warden recover").next().unwrap().contains("--replicas=3"),
        "{message}"
    );
}

#[test]
fn scaling_back_promises_no_data_if_all_volumes_are_empty() {
    let mut world = at_rest(&three());
    for at in 0..3 {
        stop_etcd(&mut world, at, WaitReason::DataLost);
        report_mut(&mut world.pods[at]).volume = Volume::Empty;
    }

    world.etcd.spec.replicas = 1;
    world.settle();
    world.pass(120);
    let status = settled_status(&mut world);
    assert!(!status.contains("keeps all data"), "{status}");
}

#[test]
fn restart_during_a_scale_in_does_not_take_it_back() {
    let mut world = at_rest(&three());
    stop_etcd(&mut world, 0, WaitReason::CatchingUp);
    world.etcd.spec.replicas = 1;
    let status = settled_status(&mut world);
    assert!(!status.contains("kubectl scale"), "{status}");
}

/// Leaves a pod without a node, for these reasons of the scheduler.
fn unschedule(world: &mut World, at: usize, reasons: &str) {
    let pod = &mut world.pods[at];
    stop(pod, ReportState::Missing);
    pod.placement = Placement::Unschedulable;
    pod.trouble = Some(format!("can't be scheduled: 0/2 nodes are available: {reasons}."));
}

#[test]
fn scale_in_takes_effect_with_a_quorum_of_the_volumes() {
    let mut world = created_over(&json!({"replicas": 5}), 3);
    let pod = &mut world.pods[2];
    report_mut(pod).stamp.volume.stored_replicas = Some(3);
    report_mut(pod).volume = Volume::Data { member: MemberId(2), cluster: ClusterId(9), starts: 1 };
    report_mut(pod).id = Some(MemberId(2));
    report_mut(pod).waiting = waits(WaitReason::DataLost);

    let status = settled_status(&mut world);
    world.etcd.spec.replicas = 3;

    assert_eq!(settled_pods(&mut world), Some(3));
    assert!(status.contains("--replicas=3"), "{status}");
}

#[test]
fn only_member_without_room_is_advised_to_request_less() {
    let mut world = among(1, &["main-0"]);
    unschedule(&mut world, 0, "1 Insufficient memory, 1 node(s) had volume node affinity conflict");

    world.settle();

    let advice = &world.etcd.status.recommendations[0];
    assert!(advice.action.contains("spec.etcd.resources"), "{advice:?}");
    world.assert_message_has("Stalled", "lower the memory");
}

#[test]
fn waiting_operation_advises_no_refused_replacement() {
    let mut world = among(1, &["main-0"]);
    unschedule(&mut world, 0, "2 node(s) had volume node affinity conflict");
    world.settle();
    world.request("a", &json!({"recover": {"member": "main-0"}}));

    let status = settled_status(&mut world);

    assert!(!status.contains("replace-member"), "{status}");
}

#[test]
fn unreadable_data_is_not_called_lost() {
    let mut world = among(1, &["main-0"]);
    stop_etcd(&mut world, 0, WaitReason::DataLost);
    report_mut(&mut world.pods[0]).volume = Volume::Unreadable("Permission denied".to_owned());

    let status = settled_status(&mut world);

    assert!(!status.contains("has lost its data"), "{status}");
}
