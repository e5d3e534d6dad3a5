//! Tests hibernation and deletion.

use super::*;

#[test]
fn hibernated_etcd_keeps_its_members_in_status() {
    let mut world = World::recorded(&three());
    assert_eq!(world.settle(), []);

    world.pods.clear();
    world.hibernate();
    assert_eq!(world.settle(), []);
    assert_eq!(
        world.condition("Ready"),
        ConditionState {
            status: "Unknown".to_owned(),
            reason: "Hibernated".to_owned(),
            message: "hibernated: spec.replicas is 0".to_owned()
        }
    );

    let members: Vec<(&str, &str)> = world
        .etcd
        .status
        .members
        .iter()
        .map(|member| (member.status.as_str(), member.reason.as_str()))
        .collect();
    assert_eq!(members, [("Unknown", "Hibernated"); 3]);
}

#[test]
fn standalone_etcd_is_deleted_pods_first() {
    let mut world = at_rest(&three());
    world.etcd.is_terminating = true;
    let deleted = |steps: &[Write]| -> Vec<String> {
        steps
            .iter()
            .map(|step| match step {
                Write::Delete { kind, name, .. } => format!("{}/{name}", kind.name()),
                other => format!("{other:?}"),
            })
            .collect()
    };

    assert_eq!(deleted(&world.settle()), ["StatefulSet/main"]);
    let set = world.objects.iter().position(|object| object.kind == Kind::StatefulSet).unwrap();
    world.objects[set].is_terminating = true;
    assert_eq!(world.decide().writes, []);

    world.objects.remove(set);
    world.pods.clear();
    assert_eq!(deleted(&world.decide().writes).len(), 9);

    world.objects.clear();
    assert_eq!(world.decide().writes, [Write::RemoveFinalizer]);
}

/// Returns an Etcd whose members have all joined another cluster. It is being deleted, and the
/// members know that.
pub(super) fn joined() -> World {
    let mut world = World::settled(&joining());
    world.etcd.is_terminating = true;
    world.make();
    world
}

/// After a migration there is no other cluster to leave, and the data must stay usable.
#[test]
fn joined_etcd_whose_sources_left_keeps_its_members() {
    let mut world = joined();
    assert!(world.etcd.status.condition("SourcesLeft").is_none());
    world.etcd.is_terminating = false;
    world.set_members(&["main-0", "main-1", "main-2"]);

    world.settle();
    assert!(world.etcd.status.is_true("SourcesLeft"));
    world.etcd.is_terminating = true;
    assert_writes!(world.settle(), [Write::Delete { kind: Kind::StatefulSet, .. }]);

    // Without pods, no report shows it any more.
    world.objects.retain(|object| object.kind != Kind::StatefulSet);
    world.pods.clear();
    assert!(world.decide().writes.iter().all(|step| matches!(step, Write::Delete { .. })));
}

#[test]
fn members_leave_only_after_joins_have_stopped() {
    let mut world = World::running(&joining());
    // One member is in the cluster, one is about to add itself, and the container of one doesn't
    // run yet.
    let (empty, learner) = (Volume::Empty, Some(Role::Learner));
    let report = report_mut(&mut world.pods[1]);
    (report.volume, report.id, report.cluster, report.role) = (empty, None, None, None);
    (report_mut(&mut world.pods[0]).role, world.pods[0].is_ready) = (learner, false);
    stop(&mut world.pods[2], ReportState::Missing);

    for at in [0, 1] {
        report_mut(&mut world.pods[at]).members = list(&["main-0", "src-0"]);
    }

    world.etcd.status = world.decide().status;
    world.etcd.status.members.retain(|member| member.name == "main-0");
    world.make();
    world.etcd.is_terminating = true;

    assert_writes!(
        world.decide().writes,
        [Write::Apply { kind: Kind::ConfigMap, name, .. }] if name == "main-config"
    );

    world.make();
    assert_eq!(world.decide().writes, []);
    let ConditionState { message, .. } = world.condition("Left");
    assert!(message.contains("main-1"), "{message}");
    assert!(message.contains("no member joins any more"), "{message}");

    report_mut(&mut world.pods[1]).waiting = waits(WaitReason::Terminating);
    assert_eq!(asked_to_leave(&world).as_deref(), Some("main-0"));

    // A pod that never became a member doesn't keep a voter from leaving either.
    (report_mut(&mut world.pods[0]).role, world.pods[0].is_ready) = (Some(Role::Leader), true);
    world.pods.remove(2);
    assert_eq!(asked_to_leave(&world).as_deref(), Some("main-0"));

    // Even if no member is in the cluster, the pods stay until none can join any more.
    world.etcd.status.members.clear();
    for at in [0, 1] {
        report_mut(&mut world.pods[at]).members = list(&["src-0"]);
    }

    let report = report_mut(&mut world.pods[0]);
    (report.volume, report.id, report.role) = (Volume::Empty, None, None);
    assert_eq!(world.decide().writes, []);

    report_mut(&mut world.pods[0]).volume =
        Volume::Unreadable("no data, and a record of an earlier life".to_owned());
    assert_eq!(world.decide().writes, [], "it may join again");

    report_mut(&mut world.pods[0]).waiting = waits(WaitReason::Terminating);
    assert_writes!(world.decide().writes, [Write::Delete { kind: Kind::StatefulSet, .. }]);
}

fn asked_to_leave(world: &World) -> Option<String> {
    match &world.decide().writes[..] {
        [Write::RequestRemoval(pod, leave)] => {
            assert_eq!(format!("main-{}", leave.member), pod.name);
            Some(pod.name.clone())
        }
        _ => None,
    }
}

#[test]
fn members_leave_one_by_one_before_anything_is_deleted() {
    let mut world = joined();
    let mut order = Vec::new();
    while let Some(name) = asked_to_leave(&world) {
        let at = world.pods.iter().position(|pod| pod.name == name).unwrap();
        world.pods[at].removal_requested = report_mut(&mut world.pods[at]).id;
        assert_eq!(world.decide().writes, [], "one at a time");

        let message = world.condition("Left").message;
        assert!(
            message.ends_with(" is leaving"),
            "it is on its way, and nothing else is advised: {message}"
        );

        // The pod keeps running, without etcd.
        leave(&mut world.pods[at]);
        order.push(name);
        world.etcd.status = world.decide().status;
    }

    assert_eq!(order, ["main-2", "main-1", "main-0"]);
    assert_writes!(world.decide().writes, [Write::Delete { kind: Kind::StatefulSet, .. }]);
}

/// A pod was lost together with its volume, and no other pod can tell whose member the unnamed
/// entry is.
#[test]
fn unnamed_member_waits_for_missing_pod() {
    let mut world = joined();
    world.etcd.status.members.clear();
    let empty = Report { waiting: waits(WaitReason::Terminating), ..report(0) };
    let mut members = list(&["src-0", ""]);
    members[1].learner = true;
    world.pods = (0..2)
        .map(|ordinal| pod(ordinal, Report { members: members.clone(), ..empty.clone() }))
        .collect();

    assert_eq!(world.decide().writes, []);
    world.assert_message_has("Left", "main-2 has no pod");
    world.pods.iter_mut().for_each(|pod| report_mut(pod).members.truncate(1));
    assert_writes!(world.decide().writes, [Write::Delete { kind: Kind::StatefulSet, .. }]);
}

/// Its volume was exchanged right after it had reported its id for the first time, before the
/// status had it.
#[test]
fn member_reported_only_by_its_former_pod_stays_until_it_has_left() {
    let mut world = joined();
    world.etcd.status.members.clear();
    let mut members = list(&["src-0", "main-2"]);
    members[1].id = MemberId(0x102);

    let empty = |ordinal| Report { waiting: waits(WaitReason::Terminating), ..report(ordinal) };
    world.pods = (0..3)
        .map(|ordinal| pod(ordinal, Report { members: members.clone(), ..empty(ordinal) }))
        .collect();
    assert!(!world.decide().writes.is_empty(), "the same name in another Kubernetes cluster");

    let seen = SeenStarts { member: MemberId(0x102), starts: 0, committed: 0 };
    world.last_reports.push(("main-2".to_owned(), seen));
    let steps = world.decide().writes;
    assert!(
        matches!(&steps[..], [Write::Apply { kind: Kind::ConfigMap, .. }]),
        "its agent learns the id: {steps:?}"
    );

    world.make();
    assert_eq!(world.decide().writes, []);
    assert_eq!(world.condition("Left").message, "main-2 is still in the cluster, by the id 102");

    world.etcd.status = world.decide().status;
    assert_eq!(world.etcd.status.members.len(), 1);
    report_mut(&mut world.pods[2]).id = Some(MemberId(0x102));
    assert_writes!(
        world.decide().writes,
        [Write::RequestRemoval(_, RemovalRequest { member: MemberId(0x102) })]
    );

    report_mut(&mut world.pods[2]).id = None;
    report_mut(&mut world.pods[2]).left = true;
    assert_writes!(world.decide().writes, [Write::Delete { kind: Kind::StatefulSet, .. }]);
}

/// Its join failed at that moment, and it added itself again before it learned that no member joins
/// any more.
#[test]
fn member_with_new_id_is_asked_to_leave_again() {
    let mut world = joined();
    world.pods[2].removal_requested = report_mut(&mut world.pods[2]).id;
    assert_eq!(world.decide().writes, []);

    let report = report_mut(&mut world.pods[2]);
    report.id = Some(MemberId(0x104));
    if let Volume::Data { member, .. } = &mut report.volume {
        *member = MemberId(0x104);
    }

    assert_writes!(
        world.decide().writes,
        [Write::RequestRemoval(_, RemovalRequest { member: MemberId(0x104) })]
    );
}

/// A member whose etcd doesn't start removes itself in order to join again, and then learns that no
/// member joins any more.
#[test]
fn self_removed_member_is_skipped_once_it_is_unlisted() {
    let mut world = joined();
    world.pods[2].is_ready = false;
    let report = report_mut(&mut world.pods[2]);
    let id = report.id.unwrap();
    report.volume = Volume::Unreadable("no data, and a record of an earlier life".to_owned());
    (report.role, report.waiting, report.members) =
        (None, waits(WaitReason::Terminating), Vec::new());
    assert_eq!(asked_to_leave(&world), None, "who sees no list may be a member still");
    report_mut(&mut world.pods[2]).members = list(&["main-0", "main-1"]);
    assert_eq!(asked_to_leave(&world).as_deref(), Some("main-2"));
    (0..3).for_each(|at| report_mut(&mut world.pods[at]).left = true);
    assert_writes!(world.decide().writes, [Write::Delete { kind: Kind::StatefulSet, .. }]);

    // An agent with an empty volume and no member list may still have a member, under an id that it
    // doesn't know. If the list shows the name with another id, that member belongs to another
    // Kubernetes cluster.
    let lost = Report { waiting: waits(WaitReason::Terminating), ..super::report(2) };
    let (own, other) = (Some(id), Some(MemberId(0xff)));
    for (main_2, members, is_outside) in [
        (None, &[][..], false),
        (own, &["main-2", "src-0"], false),
        (other, &["main-2", "src-0"], true),
        (None, &["src-0"], true),
    ] {
        let mut members = list(members);
        members.iter_mut().zip(main_2).for_each(|(member, id)| member.id = id);
        world.pods[2] = pod(2, Report { members: members.clone(), ..lost.clone() });
        let deletes = matches!(&world.decide().writes[..], [Write::Delete { .. }]);
        assert_eq!(deletes, is_outside, "{members:?}");
        assert_eq!(
            world.decide().status.members.iter().any(|member| member.name == "main-2"),
            !is_outside
        );
    }
}

/// The member is out of the cluster already. The others don't depend on it, and it only has to
/// record that it has left.
#[test]
fn member_removed_by_others_leaves_at_once() {
    let mut world = joined();
    world.pods[0].is_ready = false;
    lose_role(&mut world.pods[0], WaitReason::Removed);
    for at in [1, 2] {
        report_mut(&mut world.pods[at]).members.retain(|member| member.name != "main-0");
    }
    world.pods[1].is_ready = false;
    assert_eq!(asked_to_leave(&world).as_deref(), Some("main-0"), "another member is unhealthy");
    world.pods[0].removal_requested = report_mut(&mut world.pods[0]).id;
    assert_eq!(world.decide().writes, [], "until it has noted it");
    report_mut(&mut world.pods[0]).left = true;
    world.etcd.status = world.decide().status;
    assert_eq!(world.decide().writes, []);
    world.assert_message_has("Left", "main-1 is not ready");
    world.pods[1].is_ready = true;
    assert_eq!(asked_to_leave(&world).as_deref(), Some("main-2"));

    // If the member's volume was emptied then, as its message advises, it has nothing to record. It
    // doesn't come back once its pod is gone.
    (1..3).for_each(|at| report_mut(&mut world.pods[at]).left = true);
    world.etcd.status.members = joined().etcd.status.members;
    let lost = Report { waiting: waits(WaitReason::Terminating), ..report(0) };
    let mut members = list(&["src-0"]);
    members[0].id = MemberId(0x50);
    world.pods[0] = pod(0, Report { members, ..lost });
    assert_writes!(world.decide().writes, [Write::Delete { kind: Kind::StatefulSet, .. }]);
    world.etcd.status = world.decide().status;
    world.pods.clear();
    world.objects.retain(|object| object.kind != Kind::StatefulSet);
    let steps = world.decide().writes;
    assert!(steps.iter().all(|step| matches!(step, Write::Delete { .. })), "{steps:?}");
    assert!(!steps.is_empty(), "{steps:?}");
}

/// The controller applies all objects that the pods need in order to start and to report.
#[test]
fn hibernated_members_wake_up_to_leave() {
    let mut world = joined();
    world.pods.clear();
    world.hibernate();
    assert_eq!(world.decide().writes, []);

    world.etcd.spec.replicas = 3;
    let kinds: Vec<Kind> = world
        .decide()
        .writes
        .iter()
        .map(|step| match step {
            Write::Apply { kind, .. } => *kind,
            other => panic!("{other:?}"),
        })
        .collect();

    assert!(kinds.contains(&Kind::Role), "{kinds:?}");
    assert!(kinds.contains(&Kind::StatefulSet), "{kinds:?}");
    assert!(
        !kinds.contains(&Kind::PodDisruptionBudget),
        "what is owned may be on its way out: {kinds:?}"
    );

    world.make();
    assert_eq!(world.decide().writes, []);
    world.pods = (0..3).map(voter).collect();
    assert_eq!(asked_to_leave(&world).as_deref(), Some("main-2"));

    // The controller also applies them if the pods exist but may not report yet.
    world.objects.retain(|object| object.kind != Kind::Role);
    world.pods[1].report_state = ReportState::Missing;
    assert_writes!(world.decide().writes, [Write::Apply { kind: Kind::Role, .. }]);
}

#[test]
fn member_that_left_is_removed_from_status() {
    let mut world = joined();
    let at = 2;
    (report_mut(&mut world.pods[at]).left, world.pods[at].is_ready) = (true, false);
    world.etcd.status = world.decide().status;
    assert_eq!(world.etcd.status.members.len(), 2);
}

#[test]
fn unsafe_leave_waits_and_names_the_reason() {
    let cases: [(&str, Change); 5] = [
        ("main-0 can't start its container etcd: ErrImagePull", |world| {
            for pod in &mut world.pods {
                stop(pod, ReportState::Stale);
                pod.trouble =
                    Some("can't start its container etcd: ErrImagePull: no such image".to_owned());
            }
        }),
        ("main-1 is not ready", |world| world.pods[1].is_ready = false),
        ("because of Unhealthy", |world| {
            report_mut(&mut world.pods[1]).waiting = waits(WaitReason::Unhealthy);
        }),
        ("main-1 has no pod that could take it out", |world| drop(world.pods.remove(1))),
        ("kubectl scale etcd main -n shop --replicas=3", |world| {
            world.pods.clear();
            world.hibernate();
        }),
    ];
    for (expected, hinder) in cases {
        let mut world = joined();
        hinder(&mut world);
        assert_eq!(world.decide().writes, [], "{expected}");

        let ConditionState { status, reason, message } = world.condition("Left");
        assert_eq!((status.as_str(), reason.as_str()), ("False", "LeaveInProgress"));
        assert!(message.contains(expected), "{expected}: {message}");
        assert!(
            !message.contains("allow-quorum-loss") || expected.contains("Unhealthy"),
            "{expected}: {message}"
        );
    }
}

fn allow_quorum_loss(world: &mut World) {
    world.etcd.annotations.insert(crate::etcd::ALLOW_QUORUM_LOSS.to_owned(), "true".to_owned());
}

fn given_up(decision: &Reconciled) -> String {
    let event = decision.events.iter().find(|event| event.reason == "QuorumGivenUp");
    event.map_or_default(|event| event.text.clone())
}

/// The annotation only decides what happens to members that can't leave.
#[test]
fn members_leave_even_if_quorum_loss_is_allowed() {
    let mut world = joined();
    allow_quorum_loss(&mut world);
    // One member is down. It may come back, and the others don't have to wait for it.
    stop(&mut world.pods[1], ReportState::Stale);
    for name in ["main-2", "main-0"] {
        assert_eq!(asked_to_leave(&world).as_deref(), Some(name));
        let at = world.pods.iter().position(|pod| pod.name == name).unwrap();
        leave(&mut world.pods[at]);
        world.etcd.status = world.decide().status;
    }
    assert_eq!(world.decide().writes, []);
    world.etcd.status = world.decide().status;
    let ConditionState { reason, message, .. } = world.condition("Left");
    assert_eq!(reason, "GivingUp", "{reason}: {message}");
    assert!(message.starts_with("main-1 (1) can't leave"), "{reason}: {message}");
    let at = |now: &str| decide(World { now: now.parse().unwrap(), ..world.clone() });
    assert_eq!(at("2026-11-29T20:10:59Z").writes, []);
    // The configuration records how far the members are, which doesn't restart the wait.
    let mut further = world.clone();
    report_mut(&mut further.pods[2]).committed = Some(77);
    let written = further.decide();
    assert_writes!(written.writes, [Write::Apply { kind: Kind::ConfigMap, .. }]);
    assert_eq!(written.status.condition("Left"), world.etcd.status.condition("Left"));
    let later = at("2026-11-29T20:11:00Z");
    assert_writes!(later.writes, [Write::Delete { kind: Kind::StatefulSet, .. }]);
    let message = given_up(&later);
    assert!(message.contains("main-1 (1) stay"), "{message}");
    assert!(!message.contains("main-0"), "{message}");
    assert!(message.contains("lives on, remove each: etcdctl member remove ID"), "{message}");

    // The pods terminate together with their StatefulSet. None is created again to remove its
    // member.
    world.etcd.status = later.status;
    world.objects.retain(|object| object.kind != Kind::StatefulSet);
    assert_eq!(world.decide().writes, []);
    world.pods.clear();
    let steps = world.decide().writes;
    assert!(!steps.is_empty(), "{steps:?}");
    assert!(steps.iter().all(|step| matches!(step, Write::Delete { .. })), "{steps:?}");
}

#[test]
fn hibernated_members_are_given_up_if_allowed() {
    let mut world = joined();
    world.pods.clear();
    world.hibernate();
    allow_quorum_loss(&mut world);

    let decision = world.decide();
    assert_writes!(decision.writes, [Write::Delete { kind: Kind::StatefulSet, .. }]);
    assert!(given_up(&decision).contains("main-0 (0), main-1 (1), main-2 (2)"));
}

#[test]
fn quorum_loss_annotation_is_used_once() {
    let mut world = World::settled(&three());
    allow_quorum_loss(&mut world);

    assert_eq!(world.settle(), [], "nobody has used it yet");
    world.hibernate();
    assert_eq!(world.settle(), [], "they are falling asleep");

    world.pods.clear();
    assert_eq!(world.settle(), [Write::ClearQuorumLossPermission]);
}

/// A pod that could remove its member from the cluster can't be created any more.
#[test]
fn members_without_pods_are_given_up_with_namespace() {
    let mut world = joined();
    world.is_namespace_terminating = true;
    world.pods.remove(1);
    for (at, name) in [(1, "main-2"), (0, "main-0")] {
        assert_eq!(asked_to_leave(&world).as_deref(), Some(name));
        leave(&mut world.pods[at]);
    }

    assert_eq!(world.decide().writes, []);
    assert_eq!(world.condition("Left").reason, "GivingUp");
    world.etcd.status = world.decide().status;
    world.pods.clear();
    assert!(given_up(&world.decide()).contains("main-1 (1) stay"));
}

#[test]
fn deleted_namespace_never_waits_without_a_way_out() {
    for node in [None, Some("node-1")] {
        let mut world = joined();
        world.is_namespace_terminating = true;
        for pod in &mut world.pods {
            stop(pod, ReportState::Missing);
            pod.node = node.map(str::to_owned);
        }

        assert_eq!(world.condition("Left").reason == "GivingUp", node.is_none());
        assert_eq!(world.condition("Stalled").message.contains("kubectl annotate"), node.is_some());
    }
}

#[test]
fn source_in_the_deleted_namespace_is_not_protected() {
    for (host, is_namespace_terminating, is_given_up) in [
        ("src-0.src.shop.svc", true, true),
        ("src-0.src.shop.svc.cluster.local", true, true),
        ("src-0.src.shop.svc", false, false),
        ("src-0.src.workshop.svc", true, false),
        ("src-0.east.src.shop.svc.clusterset.local", true, false),
        ("src-0.shop.svc", true, false),
        ("10.0.0.1", true, false),
    ] {
        let mut world = joined();
        world.is_namespace_terminating = is_namespace_terminating;
        let join = world.etcd.status.bootstrap_with_existing_cluster.as_mut().unwrap();
        join.members[0].peer_urls = vec![format!("http://{host}:2380")];
        for pod in &mut world.pods {
            stop(pod, ReportState::Missing);
            pod.node = Some("node-1".to_owned());
        }

        assert_eq!(world.condition("Left").reason == "GivingUp", is_given_up, "{host}");
    }
}

/// Whatever the reason is: no member joins any more, and the others don't depend on this one.
#[test]
fn pod_without_member_does_not_block_others() {
    let cases: [(&str, Change); 3] = [
        ("no node", |world| {
            stop(&mut world.pods[2], ReportState::Missing);
            world.pods[2].trouble = Some("can't be scheduled: 0/1 nodes are available".to_owned());
        }),
        ("no image", |world| {
            stop(&mut world.pods[2], ReportState::Missing);
            world.pods[2].trouble =
                Some("can't start its container etcd: ImagePullBackOff: no such image".to_owned());
        }),
        ("no volume that it may write", |world| {
            let volume =
                Volume::Unreadable("user 65532 may not read and write /var/etcd/data".to_owned());
            world.pods[2] =
                pod(2, Report { volume, waiting: waits(WaitReason::Configuration), ..report(2) });
        }),
    ];
    for (expected, hinder) in cases {
        let mut world = World::running(&joining());
        hinder(&mut world);
        for pod in &mut world.pods[..2] {
            report_mut(pod).members = list(&["main-0", "main-1", "src-0"]);
        }

        world.etcd.status = world.decide().status;
        world.etcd.is_terminating = true;
        world.make();
        assert_eq!(asked_to_leave(&world).as_deref(), Some("main-1"), "{expected}");

        // If the cluster has the member, the others wait for it, no matter which of them lists it.
        report_mut(&mut world.pods[0]).members = list(&["main-0", "main-1", "main-2", "src-0"]);
        assert_eq!(world.decide().writes, [], "{expected}");
        assert!(world.condition("Left").message.contains("main-2"), "{expected}");
    }
}

#[test]
fn stuck_pod_is_replaced_after_spec_is_corrected() {
    let mut world = joined();
    stop(&mut world.pods[2], ReportState::Stale);
    world.pods[2].trouble =
        Some("can't start its container etcd: ImagePullBackOff: no such image".to_owned());
    assert_eq!(world.decide().writes, []);
    world.assert_message_has("Left", "main-2 can't start its container etcd: ImagePullBackOff");

    world.etcd.spec.etcd.image = Some("etcd:v3.6.5".to_owned());
    assert_writes!(world.decide().writes, [Write::Apply { kind: Kind::StatefulSet, .. }]);
    world.make();
    world.pods.iter_mut().for_each(|pod| pod.revision = "main-old".to_owned());
    assert_writes!(world.decide().writes, [Write::ReplacePod { pod, .. }] if pod.name == "main-2");
    // The pod is also replaced if its agent runs and reports that it can't run etcd.
    world.pods[2] = voter(2);
    (world.pods[2].is_ready, world.pods[2].revision) = (false, "main-old".to_owned());
    lose_role(&mut world.pods[2], WaitReason::Configuration);
    assert_writes!(world.decide().writes, [Write::ReplacePod { pod, .. }] if pod.name == "main-2");
    // The member comes back and leaves. The others leave without being replaced first.
    world.pods[2] = voter(2);
    assert_eq!(asked_to_leave(&world).as_deref(), Some("main-2"));
}

#[test]
fn deletion_tries_a_pod_before_it_changes_the_template() {
    let mut world = joined();
    (world.pods[2].is_ready, world.pods[2].is_running) = (false, false);
    world.etcd.spec.etcd.image = Some("etcd:v3.6.5".to_owned());
    let Reconciled { writes, untried, .. } = world.decide();
    assert_writes!(writes, [Write::Apply { kind: Kind::StatefulSet, .. }]);
    assert_eq!(untried.len(), 2, "the next template and the present one");

    world.trials = untried
        .into_iter()
        .map(|untried| {
            (
                untried.template,
                Err(crate::controller::observe::quota::TrialError::RequestFailed(
                    "it is denied".to_owned(),
                )),
            )
        })
        .collect();
    assert_eq!(world.decide().writes, []);
    world.assert_message_has("Left", "new ones wouldn't start: it is denied. Correct the spec");
}

/// When the definition is deleted, the API server deletes its Etcds without calling a webhook. A
/// controller that starts later finds all of them being deleted.
#[test]
fn clusters_outlive_crd_until_deletion_is_confirmed() {
    for mut world in [joined(), at_rest(&three())] {
        world.etcd.is_terminating = true;
        world.is_crd_terminating = true;
        assert_eq!(world.decide().writes, []);

        let advice = "annotate crd etcds.druid.gardener.cloud etcd-warden.dev/allow-deletion=true";
        world.assert_condition("Left", "False", advice);

        world.is_crd_terminating = false;
        assert_ne!(world.decide().writes, []);
    }
}

#[test]
fn deletion_that_fails_is_not_shown_as_under_way() {
    let mut world = at_rest(&three());
    world.etcd.is_terminating = true;
    world.write_errors = vec![SyncError::new(SyncErrorCode::Delete(Kind::StatefulSet), "denied")];
    world.assert_message_has("Stalled", "its objects can't be deleted: denied");

    world.objects.clear();
    world.pods.clear();
    world.write_errors = vec![SyncError::new(SyncErrorCode::Finalizer, "denied")];
    world.assert_message_has("Stalled", "its finalizer can't be removed: denied");
}

#[test]
fn pods_that_cannot_be_created_are_given_up() {
    let mut world = joined();
    allow_quorum_loss(&mut world);
    world.pods.clear();
    world.objects.retain(|object| object.kind != Kind::StatefulSet);
    assert_eq!(world.condition("Left").reason, "LeaveInProgress");

    world.write_errors = vec![SyncError::new(SyncErrorCode::Sync(Kind::StatefulSet), "denied")];
    assert_eq!(world.condition("Left").reason, "GivingUp");
}
