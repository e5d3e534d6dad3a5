//! Tests what a comparison of the members' keys stops, and what it doesn't.

use super::*;
use crate::base::member::Task;
use crate::base::member::comparison::{Comparison, Scope, Verdict};
use crate::controller::observe::source_set::{REPLACED_BY, SourceSet};
use crate::etcd::annotations::ALLOW_SOURCE_REMOVAL;
use crate::etcd::source_names::url_checksum;

/// Their ids are their positions.
const MEMBERS: [&str; 5] = ["main-0", "main-1", "main-2", "src-0", "src-1"];
const SRC_0_DIFFERS: &[&[u64]] = &[&[3], &[0, 1, 2, 4]];

/// Lets a pod report that all members are equal.
pub(super) fn agree(pod: &mut Pod, request_id: String) {
    let all: Vec<u64> = report_mut(pod).members.iter().map(|member| member.id.0).collect();
    pod.comparison_requested = Some(request_id);
    answer(pod, Verdict::Equal, &[&all]);
}

fn answer(pod: &mut Pod, verdict: Verdict, groups: &[&[u64]]) {
    let groups = groups.iter().map(|group| group.iter().copied().map(MemberId).collect()).collect();
    let request_id = pod.comparison_requested.clone();
    let message = format!("{verdict:?}");
    report_mut(pod).stamp.keys.comparison =
        Some(Comparison { request_id, verdict, groups, message, scope: None });
}

impl World {
    #[track_caller]
    pub(super) fn find_members_equal(&mut self) {
        let writes = self.settle();
        let [Write::RequestTask(asked, request)] = &writes[..] else { panic!("{writes:?}") };
        assert_eq!(request.task, Task::CompareMembers);
        agree(
            self.pods.iter_mut().find(|pod| pod.name == asked.name).unwrap(),
            request.request_id.clone(),
        );
    }

    /// Names the member that is removed or stopped next.
    fn next_to_go(&mut self) -> Option<String> {
        self.settle().into_iter().find_map(|write| match write {
            Write::RequestEviction(_, request) => Some(request.name),
            Write::RequestRemoval(pod, _) => Some(pod.name),
            Write::StopSource(name, _) => Some(name),
            _ => None,
        })
    }

    fn allow(&mut self, names: &str) {
        self.etcd.annotations.insert(ALLOW_SOURCE_REMOVAL.to_owned(), names.to_owned());
    }
}

fn with_two_sources() -> World {
    let mut spec = joining();
    let member =
        |name| json!({"name": name, "peerUrls": [format!("http://{name}.src.shop.svc:2380")]});
    spec["etcd"]["bootstrapWithExistingCluster"]["members"] =
        json!([member("src-0"), member("src-1")]);
    let mut world = World::running(&spec);
    world.set_members(&MEMBERS);
    world
}

/// Returns a joined Etcd whose spec keeps these source members, after a comparison with this
/// result.
fn compared(kept: &[&str], verdict: Verdict, groups: &[&[u64]]) -> World {
    let mut world = with_two_sources();
    world.record("9");
    world.settle();
    let source = &mut world.etcd.spec.etcd.bootstrap_with_existing_cluster;
    source.as_mut().unwrap().members.retain(|member| kept.contains(&member.name.as_str()));
    source.take_if(|source| source.members.is_empty());
    world.find_members_equal();
    answer(&mut world.pods[2], verdict, groups);
    world
}

/// Returns a joined Etcd without source members in its spec, whose status shows this difference.
fn differing(groups: &[&[u64]]) -> World {
    let mut world = compared(&[], Verdict::Different, groups);
    world.settle();
    world
}

/// Returns a member of a StatefulSet of two that the Etcd may stop.
fn replaced_source(ordinal: u64) -> SourceSet {
    let metadata =
        json!({"name": "src", "namespace": "shop", "annotations": {REPLACED_BY: "shop/main"}});
    let object = json!({"metadata": metadata, "spec": {"replicas": 2}});
    SourceSet { member: format!("src-{ordinal}"), ordinal, object: to_typed(&object) }
}

#[test]
fn difference_keeps_the_source_until_a_person_chooses() {
    let mut world = compared(&[], Verdict::Different, SRC_0_DIFFERS);
    assert_eq!(world.next_to_go(), None);
    assert_eq!(world.condition("Stalled").reason, "MembersDisagree");
    assert_eq!(world.etcd.status.ready, Some(false));

    world.allow("src-9, src-1");
    assert_eq!(world.next_to_go().unwrap(), "src-1");
    world.pods[0].real_names.insert(MemberId(3), "Src_0".to_owned());
    world.allow("Src_0");
    assert_eq!(world.next_to_go().unwrap(), "src-0");
}

#[test]
fn edit_from_before_a_difference_is_no_choice() {
    assert_eq!(compared(&["src-1"], Verdict::Different, SRC_0_DIFFERS).next_to_go(), None);
    assert_eq!(compared(&["src-0"], Verdict::Different, SRC_0_DIFFERS).next_to_go(), None);
    assert_eq!(compared(&["src-1"], Verdict::Different, &[&[3, 4], &[0, 1, 2]]).next_to_go(), None);
}

#[test]
fn source_without_a_hash_leaves_by_the_advised_command() {
    let mut world = compared(&[], Verdict::NoHash, &[&[0, 1, 2]]);
    assert_eq!(world.next_to_go(), None);
    assert_eq!(world.condition("MembersAgree").reason, "NotCompared");
    let advice = world.condition("Stalled").message;
    world.allow(advice.rsplit_once('=').unwrap().1);
    assert_eq!(world.next_to_go().unwrap(), "src-0");
}

#[test]
fn result_for_other_members_or_an_older_spec_is_no_proof() {
    assert_eq!(compared(&[], Verdict::Equal, &[&[0, 1, 3, 4]]).next_to_go(), None);
    assert_eq!(compared(&[], Verdict::Equal, &[&[0, 1, 2]]).next_to_go(), None);
    let mut world = compared(&[], Verdict::Equal, &[&[0, 1, 2, 3, 4]]);
    assert!(world.next_to_go().is_some());
    world.etcd.generation += 1;
    assert_eq!(world.next_to_go(), None);
}

#[test]
fn difference_blocks_no_repair_and_no_cancellation() {
    let changes: [(Change, &str); 4] = [
        (
            |world| {
                go_down(world, 4);
                world.etcd.is_terminating = true;
            },
            "main-2",
        ),
        (
            |world| {
                go_down(world, 4);
                go_down(world, 1);
                world.pods[1].is_ready = false;
                world.request("a", &json!({"replaceMember": {"member": "main-1"}}));
            },
            "main-1",
        ),
        (|world| world.etcd.spec.replicas = 2, "main-2"),
        (|world| world.etcd.is_terminating = true, "main-2"),
    ];
    for (change, leaves) in changes {
        let mut world = differing(SRC_0_DIFFERS);
        change(&mut world);
        assert_eq!(world.next_to_go().as_deref(), Some(leaves));
    }
}

#[test]
fn difference_lasts_until_the_members_are_found_equal() {
    let mut world = differing(SRC_0_DIFFERS);
    world.pods[2].set_task(None);
    world.pods.iter_mut().for_each(|pod| report_mut(pod).members.truncate(3));
    world.make();

    assert_eq!(world.condition("MembersAgree").status, "False");
    world.find_members_equal();
    assert_eq!(world.condition("MembersAgree").status, "True");
}

#[test]
fn stateful_set_stops_no_held_member_on_the_way() {
    let mut world = compared(&[], Verdict::Different, SRC_0_DIFFERS);
    world.source_sets = vec![replaced_source(0), replaced_source(1)];
    world.allow("src-0");

    assert_eq!(world.next_to_go(), None);
    world.allow("src-0,src-1");
    assert_eq!(world.next_to_go().unwrap(), "src-1");
}

#[test]
fn learner_that_differs_stalls_the_join_at_once() {
    let mut world = with_two_sources();
    answer(&mut world.pods[1], Verdict::Equal, &[&[0, 1, 3, 4]]);
    answer(&mut world.pods[2], Verdict::Different, &[&[2], &[0, 1, 3, 4]]);
    report_mut(&mut world.pods[2]).role = Some(Role::Learner);
    world.settle();

    // Its pod restarts.
    world.pods[2].report_state = ReportState::Missing;
    assert_eq!(world.condition("Stalled").reason, "MembersDisagree");
}

#[test]
fn wait_of_a_learner_that_differs_is_no_further_stall() {
    let mut world = with_two_sources();
    world.pods[2].is_ready = false;
    answer(&mut world.pods[2], Verdict::Different, &[&[2], &[0, 1, 3, 4]]);
    let report = report_mut(&mut world.pods[2]);
    report.role = Some(Role::Learner);
    report.waiting = waits(WaitReason::SourceMismatch);
    "In any words".clone_into(&mut report.waiting.as_mut().unwrap().message);
    world.settle();

    let stalled = world.condition("Stalled");
    assert_eq!(stalled.reason, "MembersDisagree");
    assert!(!stalled.message.contains("In any words"), "{}", stalled.message);
}

#[test]
fn member_with_an_alias_is_known_by_its_url_alone() {
    for (url, is_known) in [("http://src-0.src.shop.svc:2380", true), ("http://other:2380", false)]
    {
        let mut world = with_two_sources();
        world.record("9");
        for pod in &mut world.pods {
            report_mut(pod).members[3].name = "cp1.example.org".to_owned();
            observations_mut(pod).peer_checksums.insert(MemberId(3), vec![url_checksum(url)]);
            pod.use_aliases(&world.etcd);
        }

        let recorded = world.decide().status.bootstrap_with_existing_cluster.unwrap().members;
        assert_eq!(recorded.iter().any(|member| member.name == "src-0"), is_known);
    }
}

const SOURCE_DIFFERS: &[&[u64]] = &[&[3, 4], &[0, 1, 2]];

pub(super) fn set_unhealthy(world: &mut World, member: usize, unhealthy: bool) {
    world.pods.iter_mut().for_each(|pod| report_mut(pod).members[member].unhealthy = unhealthy);
}

#[test]
fn source_that_one_pod_cannot_reach_is_not_dead() {
    let mut world = differing(SOURCE_DIFFERS);
    report_mut(&mut world.pods[0]).members[3].unhealthy = true;
    assert_eq!(world.next_to_go(), None);
}

#[test]
fn eviction_is_revoked_when_a_held_source_is_back() {
    let mut world = differing(SOURCE_DIFFERS);
    set_unhealthy(&mut world, 3, true);
    world.settle();
    world.pods[0].eviction_requested = Some(MemberId(3));
    set_unhealthy(&mut world, 3, false);
    let writes = world.settle();
    assert!(writes.iter().any(|write| matches!(write, Write::RevokeRequests(_))), "{writes:?}");
}

#[test]
fn join_without_a_hash_of_one_source_is_not_green() {
    let mut world = with_two_sources();
    answer(&mut world.pods[0], Verdict::NoHash, &[&[0]]);
    // The source was unhealthy when the last learner compared.
    answer(&mut world.pods[2], Verdict::Equal, &[&[0, 1, 2, 3]]);
    assert_ne!(world.condition("MembersAgree").status, "True");
}

#[test]
fn difference_does_not_hide_the_advice_for_no_hash() {
    let mut world = differing(&[&[3], &[0, 1, 2]]);
    unlist(&mut world, "src-0");
    answer(&mut world.pods[2], Verdict::NoHash, &[&[0, 1, 2]]);
    world.settle();
    let stalled = world.condition("Stalled");
    assert!(stalled.message.contains(ALLOW_SOURCE_REMOVAL), "{stalled:?}");
}

#[test]
fn comparison_that_never_decides_is_a_stall() {
    let mut world = compared(&[], Verdict::Equal, &[&[0, 1, 2, 3, 4]]);
    world.settle();
    answer(&mut world.pods[2], Verdict::Undecided, &[]);
    world.settle();
    world.waits = world.decide().waits;
    world.pass(3600);
    world.settle();
    assert_eq!(world.condition("Stalled").status, "True");
}

#[test]
fn differing_own_voter_can_be_replaced() {
    let cases: [(&str, &[&[u64]]); 2] =
        [("main-1", &[&[1], &[0, 2, 3, 4]]), ("main-2", &[&[2], &[0, 1, 3, 4]])];
    for (member, groups) in cases {
        let mut world = differing(groups);
        world.request("a", &json!({"replaceMember": {"member": member}}));
        let next = world.next_to_go();
        assert_eq!(next.as_deref(), Some(member), "{:?}", world.operation("a"));
    }
}

#[test]
fn rollout_goes_on_during_a_difference() {
    let mut world = differing(SOURCE_DIFFERS);
    world.pods[1].revision = "old".to_owned();
    let writes = world.settle();
    assert!(writes.iter().any(|write| matches!(write, Write::ReplacePod { .. })), "{writes:?}");
}

#[test]
fn difference_does_not_hide_the_way_out_of_a_stateful_set() {
    let mut world = compared(&["src-1"], Verdict::Different, SRC_0_DIFFERS);
    world.source_sets = vec![replaced_source(0)];
    world.allow("src-0,src-1");

    let next = world.next_to_go();
    let stalled = world.condition("Stalled");
    assert!(next.is_none(), "{stalled:?}");
    assert!(stalled.message.contains("from the spec"), "{stalled:?}");
}

pub(super) fn go_down(world: &mut World, member: usize) {
    set_unhealthy(world, member, true);
    for pod in &mut world.pods {
        observations_mut(pod)
            .unhealthy_since
            .insert(MemberId(member as u64), world.now.to_string());
    }
}

#[test]
fn dead_or_stopped_source_stays_during_a_difference() {
    let mut world = differing(SOURCE_DIFFERS);
    let object = json!({"metadata": {"name": "src", "namespace": "shop"}, "spec": {"replicas": 1}});
    world.source_sets =
        vec![SourceSet { member: "src-1".to_owned(), ordinal: 1, object: to_typed(&object) }];
    go_down(&mut world, 4);
    world.pass(3600);

    assert_eq!(world.next_to_go(), None);
    world.assert_message_has("Stalled", ALLOW_SOURCE_REMOVAL);
    world.allow("src-1");
    assert_eq!(world.next_to_go().unwrap(), "src-1");
}

#[test]
fn source_is_dead_five_minutes_after_the_last_observer() {
    let mut world = compared(&[], Verdict::Undecided, &[]);
    go_down(&mut world, 3);
    observations_mut(&mut world.pods[0])
        .unhealthy_since
        .insert(MemberId(3), "2026-01-01T00:00:00Z".to_owned());

    world.pass(290);
    assert_eq!(world.next_to_go(), None);
    assert_eq!(world.condition("MembersAgree").reason, "NotCompared");
    world.pass(20);
    assert_eq!(world.next_to_go().unwrap(), "src-0");

    world.pods.iter_mut().for_each(|pod| drop(report_mut(pod).members.remove(3)));
    answer(&mut world.pods[2], Verdict::Equal, &[&[0, 1, 2, 4]]);
    assert_eq!(world.next_to_go().unwrap(), "src-1");
    assert_eq!(world.condition("MembersAgree").reason, "LeftUncompared");
}

#[test]
fn request_survives_the_pause_of_its_own_member() {
    let mut world = compared(&[], Verdict::Undecided, &[]);
    world.pods[2].is_ready = false;
    report_mut(&mut world.pods[2]).waiting = waits(WaitReason::Unhealthy);
    assert_eq!(world.settle(), []);
}

#[test]
fn annotation_requests_a_comparison_and_allows_its_pause() {
    for (value, task) in [("keys", Task::CompareMembers), ("allow-pause", Task::HashMembers)] {
        let mut world = with_two_sources();
        world.record("9");
        world.settle();
        world.etcd.annotations.insert("etcd-warden.dev/compare".to_owned(), value.to_owned());

        let [Write::RequestTask(_, request)] = &world.settle()[..] else {
            panic!("nothing is requested")
        };
        assert_eq!(request.task, task);
        assert_eq!(world.condition("ScaleOperationComplete").reason, "NoScaleOperation");
        agree(&mut world.pods[2], request.request_id.clone());
        assert_eq!(world.settle(), []);
        assert_eq!(world.condition("MembersAgree").reason, "EqualOnRequest");
    }
}

const ALL_EQUAL: &[&[u64]] = &[&[0, 1, 2, 3, 4]];

fn unlist(world: &mut World, name: &str) {
    world
        .pods
        .iter_mut()
        .for_each(|pod| report_mut(pod).members.retain(|member| member.name != name));
}

/// Sets the annotation, and lets main-2 hold the request that follows from it.
fn wish(world: &mut World, value: Option<&str>) {
    let name = crate::etcd::annotations::COMPARE;
    world.etcd.annotations.remove(name);
    world.etcd.annotations.extend(value.map(|value| (name.to_owned(), value.to_owned())));
    let request_id = Observed::new(world.clone()).comparison_id();
    world.pods[2].comparison_requested = request_id;
}

/// Returns an Etcd from which src-0 has left as dead.
fn without_dead_source(kept: &[&str]) -> World {
    let mut world = compared(kept, Verdict::Undecided, &[]);
    go_down(&mut world, 3);
    world.pass(310);
    assert_eq!(world.next_to_go().unwrap(), "src-0");

    unlist(&mut world, "src-0");
    world.settle();
    world
}

#[test]
fn equal_keys_do_not_end_a_difference_of_the_hashes() {
    let mut world = compared(&[], Verdict::Undecided, &[]);
    wish(&mut world, Some("allow-pause"));
    answer(&mut world.pods[2], Verdict::Different, SRC_0_DIFFERS);
    report_mut(&mut world.pods[2]).stamp.keys.comparison.as_mut().unwrap().scope =
        Some(Scope::History);
    assert_eq!(world.next_to_go(), None);

    wish(&mut world, None);
    answer(&mut world.pods[2], Verdict::Equal, ALL_EQUAL);
    report_mut(&mut world.pods[2]).stamp.keys.comparison.as_mut().unwrap().scope =
        Some(Scope::PresentKeys);
    assert_eq!(world.next_to_go(), None);

    wish(&mut world, Some("allow-pause"));
    answer(&mut world.pods[2], Verdict::Equal, ALL_EQUAL);
    assert_eq!(world.next_to_go().unwrap(), "src-0");
}

#[test]
fn healthy_voter_stays_while_its_successor_could_not_join() {
    let mut world = differing(SRC_0_DIFFERS);
    go_down(&mut world, 4);
    world.request("a", &json!({"replaceMember": {"member": "main-1"}}));
    assert_eq!(world.next_to_go(), None);
}

#[test]
fn cancellation_goes_on_once_a_source_is_dead() {
    let mut world = compared(&[], Verdict::Undecided, &[]);
    go_down(&mut world, 4);
    world.etcd.is_terminating = true;
    world.pass(310);
    assert!(world.next_to_go().is_some(), "{:?}", world.etcd.status);
}

#[test]
fn cancellation_goes_on_once_a_down_source_is_named() {
    let mut world = differing(SRC_0_DIFFERS);
    go_down(&mut world, 4);
    world.allow("src-1");
    world.etcd.is_terminating = true;
    assert!(world.next_to_go().is_some(), "{:?}", world.etcd.status);
}

#[test]
fn difference_counts_although_the_spec_has_just_changed() {
    let mut world = compared(&[], Verdict::Different, SRC_0_DIFFERS);
    world.etcd.generation += 1;
    world.settle();
    world.pods[2].set_task(None);
    go_down(&mut world, 3);
    world.pass(310);
    assert_eq!(world.next_to_go(), None);
}

#[test]
fn request_is_answered_after_a_dead_source_has_left() {
    let mut world = without_dead_source(&["src-1"]);
    let before = world.condition("MembersAgree");
    wish(&mut world, Some("keys"));
    answer(&mut world.pods[2], Verdict::Equal, &[&[0, 1, 2, 4]]);
    assert_ne!(world.condition("MembersAgree"), before);
}

#[test]
fn advised_command_keeps_the_names_that_are_allowed() {
    let mut world = differing(SOURCE_DIFFERS);
    world.allow("src-0");
    go_down(&mut world, 4);
    world.settle();
    let advice = format!("{:?}", world.decide().progress);
    assert!(advice.contains("allow-source-removal=src-0,src-1"), "{advice}");
}

/// Lets main-1 wait outside the cluster, as it does after its removal while a voter is down.
fn await_rejoin(world: &mut World) {
    unlist(world, "main-1");
    world.pods[2].set_task(None);
    let pod = &mut world.pods[1];
    pod.is_ready = false;
    report_mut(pod).role = None;
    report_mut(pod).id = None;
    report_mut(pod).volume = Volume::Empty;
    report_mut(pod).waiting = waits(WaitReason::Unhealthy);
}

#[test]
fn dead_source_leaves_while_a_member_waits_for_that() {
    let mut world = compared(&[], Verdict::Undecided, &[]);
    go_down(&mut world, 4);
    await_rejoin(&mut world);
    world.pass(310);
    let next = world.next_to_go();
    assert_eq!(next.as_deref(), Some("src-1"), "{:?}", world.etcd.status);
}

#[test]
fn named_source_leaves_while_a_member_waits_for_that() {
    let mut world = differing(SRC_0_DIFFERS);
    go_down(&mut world, 4);
    await_rejoin(&mut world);
    world.allow("src-1");
    let next = world.next_to_go();
    assert_eq!(next.as_deref(), Some("src-1"), "{:?}", world.etcd.status);
}

#[test]
fn dead_source_and_repair_do_not_wait_for_each_other() {
    let mut world = compared(&[], Verdict::Undecided, &[]);
    go_down(&mut world, 4);
    go_down(&mut world, 1);
    world.pods[1].is_ready = false;
    world.pass(310);
    world.request("a", &json!({"replaceMember": {"member": "main-1"}}));
    assert!(world.next_to_go().is_some(), "{:?}", world.etcd.status);
}

#[test]
fn difference_outlasts_a_comparison_without_its_member() {
    let mut world = with_two_sources();
    answer(&mut world.pods[2], Verdict::Different, SRC_0_DIFFERS);
    report_mut(&mut world.pods[2]).role = Some(Role::Learner);
    world.settle();
    assert_eq!(world.condition("MembersAgree").status, "False");

    // A learner compares itself only with the healthy voters.
    go_down(&mut world, 3);
    answer(&mut world.pods[2], Verdict::Equal, &[&[0, 1, 2, 4]]);
    assert_eq!(world.condition("MembersAgree").status, "False");
}

#[test]
fn later_difference_does_not_hide_an_uncompared_member() {
    let mut world = without_dead_source(&[]);
    answer(&mut world.pods[2], Verdict::Different, &[&[4], &[0, 1, 2]]);
    world.settle();
    assert_eq!(world.condition("MembersAgree").status, "False");

    unlist(&mut world, "src-1");
    answer(&mut world.pods[2], Verdict::Equal, &[&[0, 1, 2]]);
    assert_eq!(world.condition("MembersAgree").reason, "LeftUncompared");
}

#[test]
fn source_is_not_dead_while_a_member_that_reached_it_has_just_failed() {
    let mut world = compared(&["src-1"], Verdict::Undecided, &[]);
    report_mut(&mut world.pods[0]).members[3].unhealthy = true;
    observations_mut(&mut world.pods[0]).unhealthy_since.insert(MemberId(3), world.now.to_string());
    world.pass(360);
    for frozen in [1, 2] {
        world.pods[frozen].is_ready = false;
        report_mut(&mut world.pods[0]).members[frozen].unhealthy = true;
        observations_mut(&mut world.pods[0])
            .unhealthy_since
            .insert(MemberId(frozen as u64), world.now.to_string());
    }

    let is_dead = |world: &World| Observed::new(world.clone()).held_sources().is_empty();
    world.pass(290);
    assert!(!is_dead(&world));
    world.pass(20);
    assert!(is_dead(&world));
}

#[test]
fn member_that_was_stopped_as_equal_leaves_after_an_edit() {
    let mut world = compared(&[], Verdict::Equal, ALL_EQUAL);
    world.source_sets = vec![replaced_source(1)];
    assert_eq!(world.next_to_go().unwrap(), "src-1");

    world.source_sets[0].object.spec.as_mut().unwrap().replicas = Some(1);
    go_down(&mut world, 4);
    world.etcd.generation += 1;
    world.pods[2].set_task(None);

    assert_eq!(world.next_to_go().unwrap(), "src-1");
    assert_eq!(world.condition("MembersAgree").status, "True");
}

#[test]
fn dead_member_that_returns_and_is_compared_counts_as_compared() {
    let mut world = compared(&[], Verdict::Equal, ALL_EQUAL);
    world.settle();
    unlist(&mut world, "src-1");
    answer(&mut world.pods[2], Verdict::Undecided, &[]);
    go_down(&mut world, 3);
    world.pass(310);
    world.settle();
    assert_eq!(world.condition("MembersAgree").reason, "LeftUncompared");

    set_unhealthy(&mut world, 3, false);
    answer(&mut world.pods[2], Verdict::Equal, &[&[0, 1, 2, 3]]);
    assert_eq!(world.next_to_go().unwrap(), "src-0");
    unlist(&mut world, "src-0");
    world.settle();

    assert_eq!(world.condition("MembersAgree").status, "True");
}

#[test]
fn member_that_only_the_message_of_0_6_0_names_stays_uncompared() {
    let mut world = without_dead_source(&[]);
    let map =
        world.objects.iter_mut().find(|map| map.json()["data"]["source-clearances"] != Value::Null);
    map.unwrap().json_mut()["data"].as_object_mut().unwrap().remove("source-clearances");
    answer(&mut world.pods[2], Verdict::Equal, &[&[0, 1, 2, 4]]);

    assert_eq!(world.next_to_go().unwrap(), "src-1");
    assert_eq!(world.condition("MembersAgree").reason, "LeftUncompared");
}

#[test]
fn consent_that_is_removed_before_the_member_is_missed() {
    let mut world = compared(&[], Verdict::NoHash, &[]);
    world.settle();
    assert!(!world.condition("Stalled").message.contains("was removed"));

    world.allow("src-1");
    assert_eq!(world.next_to_go().unwrap(), "src-1");
    world.make();
    world.etcd.annotations.clear();
    world.assert_message_has("Stalled", "was removed, or no longer names src-1: put it in your");
}
