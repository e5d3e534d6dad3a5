//! Tests that all members of an Etcd stop only if no other member needs their votes.

use super::*;
use crate::controller::observe::connected;
use crate::etcd::{ALLOW_QUORUM_LOSS, SCALE_OPERATION_COMPLETE};

/// Returns three members in a cluster with so many voters of others.
fn shared_with(others: usize) -> World {
    let mut world = at_rest(&three());
    let names =
        ["main-0", "main-1", "main-2", "other-0", "other-1", "other-2", "other-3", "other-4"];
    world.set_members(&names[..3 + others]);

    assert_eq!(world.settle(), []);
    world
}

fn hibernates(world: &mut World) -> bool {
    world.etcd.spec.replicas = 0;
    match &world.settle()[..] {
        [] => false,
        [Write::Hibernate { object, .. }] => {
            assert_eq!(object["spec"]["replicas"], 0);
            true
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn hibernation_needs_a_quorum_of_the_others() {
    for (others, is_granted) in [(0, true), (1, false), (3, false), (4, true)] {
        assert_eq!(hibernates(&mut shared_with(others)), is_granted, "{others}");
    }
}

#[test]
fn hibernation_says_why_it_waits_until_it_is_allowed() {
    let mut world = shared_with(3);
    assert!(!hibernates(&mut world));
    let why = "the members keep running: the other 3 of 6 voters would be no quorum. Set \
               spec.replicas to 3 (change your manifest too): kubectl scale etcd main -n shop \
               --replicas=3. Or let the cluster stop: kubectl annotate \
               etcd main -n shop etcd-warden.dev/allow-quorum-loss=true";
    let expected = ConditionState {
        status: "False".to_owned(),
        reason: "VotesNeeded".to_owned(),
        message: why.to_owned(),
    };
    assert_eq!(world.condition(SCALE_OPERATION_COMPLETE), expected);
    assert_eq!(
        (world.condition("Stalled").message.as_str(), world.condition("Ready").status.as_str()),
        (why, "True")
    );
    assert_eq!(world.etcd.status.phase.as_deref(), Some("Hibernating"));
    assert_eq!(
        world.budget()["spec"]["minAvailable"],
        2,
        "what waits keeps no node from being drained"
    );

    world.etcd.annotations.insert(ALLOW_QUORUM_LOSS.to_owned(), "true".to_owned());
    assert!(hibernates(&mut world));
}

#[test]
fn hibernation_counts_only_the_voters_that_are_present() {
    let absences: [Change; 2] = [
        |world| report_mut(&mut world.pods[2]).members[3].unhealthy = true,
        |world| drop(report_mut(&mut world.pods[2]).members.remove(3)),
    ];
    for absence in absences {
        let mut world = shared_with(4);
        absence(&mut world);
        assert!(!hibernates(&mut world));
    }
}

#[test]
fn hibernation_counts_on_no_pod_that_is_about_to_go() {
    for (kept, is_granted) in [(1, true), (0, false)] {
        let (mut world, mut other) = (shared_with(4), at_rest(&json!({"replicas": 1})));
        "other".clone_into(&mut other.etcd.name);
        other.etcd.status.members.clear();
        let set = live_object(Kind::StatefulSet, "other", json!({"spec": {"replicas": kept}}));
        world.related_etcds =
            vec![RelatedEtcd::new(&other.etcd, None, &other.pods, None, Some(&set))];
        assert_eq!(hibernates(&mut world), is_granted, "{kept}");
    }
}

#[test]
fn hibernation_waits_for_no_member_of_its_own() {
    for others in [0, 4] {
        let mut world = shared_with(others);
        world.pods[1].is_ready = false;
        assert!(hibernates(&mut world), "{others}");
    }
}

#[test]
fn deletion_keeps_the_members_that_joiners_need() {
    for (others, is_allowed, is_deleted) in [(3, false, false), (3, true, true), (4, false, true)] {
        let mut world = shared_with(others);
        world.etcd.is_terminating = true;
        world.etcd.annotations.insert(ALLOW_QUORUM_LOSS.to_owned(), is_allowed.to_string());
        let writes = world.decide().writes;
        assert_eq!(
            matches!(&writes[..], [Write::Delete { kind: Kind::StatefulSet, .. }]),
            is_deleted,
            "{writes:?}"
        );
        assert_eq!(world.condition("Left").reason == "VotesNeeded", !is_deleted);
    }
}

#[test]
fn hibernation_counts_no_voter_that_no_report_shows() {
    for (serving, is_granted) in [(0, false), (3, false), (4, true)] {
        let mut world = shared_with(4);
        world.pods.clear();
        let serving = (0..serving).map(|ordinal| format!("other-{ordinal}")).collect();
        world.related_etcds = vec![RelatedEtcd { serving, ..RelatedEtcd::default() }];
        assert_eq!(hibernates(&mut world), is_granted);
    }
}

#[test]
fn another_etcds_own_report_does_not_connect_it() {
    let mut other = at_rest(&json!({"replicas": 1}));
    other.etcd.status.members.clear();
    report_mut(&mut other.pods[0]).id = Some(MemberId(3));
    let candidate = RelatedEtcd::new(&other.etcd, None, &other.pods, None, None);

    for others in [0, 1] {
        let world = shared_with(others);
        assert_eq!(connected(&world.etcd, &world.pods, vec![candidate.clone()]).len(), others);
    }
}

#[test]
fn source_outlasts_a_joiner_in_its_deleted_namespace() {
    for (namespace, is_deleted) in [("shop", false), ("elsewhere", true)] {
        let mut world = shared_with(4);
        world.etcd.is_terminating = true;
        world.is_namespace_terminating = true;
        world.related_etcds = vec![RelatedEtcd {
            namespace: namespace.to_owned(),
            is_joiner: true,
            ..RelatedEtcd::default()
        }];
        assert_eq!(matches!(world.decide().writes[..], [Write::Delete { .. }]), is_deleted);
    }
}
