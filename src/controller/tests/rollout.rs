//! Tests rolling changes.

use super::*;
use crate::controller::observe::absence::{Absence, Indication};

fn replaced(world: &mut World) -> Option<String> {
    match &world.settle()[..] {
        [Write::ReplacePod { pod, .. }] => Some(pod.name.clone()),
        [] => None,
        other => panic!("{other:?}"),
    }
}

#[test]
fn pods_are_replaced_one_at_a_time_and_the_leader_last() {
    let mut world = World::recorded(&three());
    world.pods.iter_mut().for_each(|pod| pod.revision = "main-old".to_owned());
    let mut order = Vec::new();
    while let Some(name) = replaced(&mut world) {
        let at = world.pods.iter().position(|pod| pod.name == name).unwrap();
        world.pods[at].is_terminating = true;
        assert_eq!(replaced(&mut world), None, "one at a time");

        let back = world.pods.remove(at);
        assert_eq!(replaced(&mut world), None, "one at a time");
        assert_eq!(world.condition("AllMembersUpdated").status, "False", "{name} isn't there");

        world.pods.insert(
            at,
            Pod { is_terminating: false, is_ready: false, revision: TEMPLATE.to_owned(), ..back },
        );

        assert_eq!(replaced(&mut world), None, "only while all are well");
        world.pods[at].is_ready = true;
        order.push(name);
    }

    assert_eq!(order, ["main-2", "main-1", "main-0"]);
    assert_eq!(world.condition("AllMembersUpdated").status, "True");
    world.pods.remove(1);
    let ConditionState { status, message, .. } = world.condition("AllMembersUpdated");
    assert_eq!(
        (status.as_str(), message.as_str()),
        ("False", "2 of 3 pods exist as the spec wants them")
    );
}

#[test]
fn rollout_waits_if_quorum_is_at_risk() {
    let cases: [(&str, Change); 9] = [
        ("the namespace is being deleted", |world| world.is_namespace_terminating = true),
        ("main-1 is not ready", |world| {
            (world.pods[1].is_ready, world.pods[1].revision) = (false, TEMPLATE.to_owned());
        }),
        ("main-1 is not ready", |world| {
            (world.pods[1].is_ready, world.pods[2].is_ready) = (false, false);
        }),
        ("because of Unhealthy", |world| {
            report_mut(&mut world.pods[1]).waiting = waits(WaitReason::Unhealthy);
        }),
        ("(src-0) is a learner", |world| report_mut(&mut world.pods[1]).members[3].learner = true),
        ("src-0 (3) is not healthy", |world| {
            report_mut(&mut world.pods[1]).members[3].unhealthy = true;
            world.make();
        }),
        ("the Etcd other/main", |world| {
            world.related_etcds.push(RelatedEtcd {
                etcd: "other/main".to_owned(),
                absences: vec![Absence::new(
                    String::new(),
                    Indication::Pod,
                    "main-0 of the Etcd other/main is not ready".to_owned(),
                )],
                ..RelatedEtcd::default()
            });
        }),
        ("more than one minor away", |world| {
            report_mut(&mut world.pods[1]).etcd_version = Some("3.4.9".to_owned());
        }),
        ("has not been seen by its controller", |world| {
            world.first_mut(Kind::StatefulSet)["metadata"]["generation"] = 2.into();
        }),
    ];
    for (expected, hinder) in cases {
        let mut world = World::recorded(&three());
        world.etcd.status = world.decide().status;
        world.make();
        world.pods.iter_mut().for_each(|pod| pod.revision = "main-old".to_owned());
        hinder(&mut world);

        let decision = world.decide();
        assert_eq!(decision.writes, [], "{expected}");
        let updated = decision.status.condition("AllMembersUpdated").unwrap();
        assert_eq!(updated.status, "False", "{expected}: {}", updated.message);
        assert!(updated.message.contains(expected), "{expected}: {}", updated.message);
    }
}

#[test]
fn changed_ca_restarts_members_one_by_one() {
    let mut world = World::recorded(&three());
    for at in [0, 2] {
        report_mut(&mut world.pods[at]).ca_changed = true;
    }

    assert_writes!(
        world.settle(),
        [Write::ReplacePod { pod, because }]
            if pod.name == "main-2" && because.contains("its CA")
    );
}

#[test]
fn leader_with_changed_ca_is_restarted_last() {
    let mut world = World::settled(&three());
    report_mut(&mut world.pods[0]).ca_changed = true;

    assert_eq!(replaced(&mut world), None);
    let ConditionState { status, message, .. } = world.condition("AllMembersUpdated");
    assert_eq!(status, "False", "{message}");
    assert!(message.contains("main-0 leads"), "{message}");
    assert!(message.contains("after main-1"), "{message}");

    // Only this condition stores since when the rollout has been waiting. So it has to stay `False`
    // even while the ConfigMap is missing.
    let config = world.objects.iter().position(|object| object.name == "main-config").unwrap();
    let config = world.objects.remove(config);

    assert_eq!(world.condition("AllMembersUpdated").status, "False");
    world.objects.push(config);

    // The wait is limited: a member that has started since the Secret changed has no change to
    // report.
    let later = World { now: "2026-11-29T20:13:01Z".parse().unwrap(), ..world.clone() }.decide();
    assert_writes!(later.writes, [Write::ReplacePod { pod, .. }] if pod.name == "main-0");

    for at in [1, 2] {
        report_mut(&mut world.pods[at]).ca_changed = true;
        assert_eq!(replaced(&mut world), Some(format!("main-{at}")));
        let back = report_mut(&mut world.pods[at]);
        (back.ca_changed, back.started) = (false, "2026-11-29T20:11:00Z".to_owned());
    }
    assert_eq!(replaced(&mut world).as_deref(), Some("main-0"), "the leader last");
}

#[test]
fn member_that_reaches_no_other_is_replaced_first() {
    let mut world = World::recorded(&three());
    world.pods.iter_mut().for_each(|pod| pod.revision = "main-old".to_owned());
    report_mut(&mut world.pods[1]).members[0].unhealthy = true;

    assert_eq!(replaced(&mut world), None, "the fault may be that of main-0");
    for member in &mut report_mut(&mut world.pods[1]).members {
        member.unhealthy = member.name != "main-1";
    }

    assert_eq!(replaced(&mut world).as_deref(), Some("main-1"));
    report_mut(&mut world.pods[2]).members[0].unhealthy = true;
    assert_eq!(replaced(&mut world), None, "another member confirms it");
}

#[test]
fn stopped_pod_is_replaced_while_others_are_unhealthy() {
    let mut world = World::recorded(&three());
    world.pods[1].is_ready = false;
    stop(&mut world.pods[2], ReportState::Stale);
    world.pods[2].revision = "main-old".to_owned();
    assert_eq!(replaced(&mut world).as_deref(), Some("main-2"));
}

/// A corrected spec also repairs the members that the wrong one broke.
#[test]
fn broken_member_is_replaced_first() {
    let broken: [Change; 3] = [
        |world| lose_role(&mut world.pods[1], WaitReason::Configuration),
        |world| lose_role(&mut world.pods[1], WaitReason::EtcdCrashLooping),
        |_| {},
    ];
    for (at, hinder) in broken.iter().enumerate() {
        let mut world = World::recorded(&three());
        world.etcd.status = world.decide().status;
        world.make();
        hinder(&mut world);
        world.pods[1].is_ready = false;

        // Another member reports it as unhealthy.
        report_mut(&mut world.pods[0]).members[1].unhealthy = true;
        world.pods.iter_mut().for_each(|pod| pod.revision = "main-old".to_owned());
        assert_eq!(replaced(&mut world).as_deref(), Some("main-1"), "{at}");

        // If another member isn't ready either, only a pod that runs no etcd can be replaced.
        world.pods[0].is_ready = false;
        assert_eq!(replaced(&mut world).is_some(), at < 2, "{at}");
    }
    // The current spec may be the reason why etcd doesn't run.
    let mut world = World::recorded(&three());
    for at in [1, 2] {
        lose_role(&mut world.pods[at], WaitReason::EtcdCrashLooping);
        world.pods[at].is_ready = false;
    }
    (0..2).for_each(|at| world.pods[at].revision = "main-old".to_owned());
    assert_eq!(replaced(&mut world), None, "main-2 is as the spec wants it, and down");
    // An unhealthy member isn't upgraded by more than one minor version either.
    let mut world = World::recorded(&three());
    report_mut(&mut world.pods[1]).etcd_version = Some("3.4.9".to_owned());
    (world.pods[1].is_ready, world.pods[1].revision) = (false, "main-old".to_owned());
    assert_eq!(replaced(&mut world), None);

    let mut alone = World::recorded(&json!({"replicas": 1}));
    lose_role(&mut alone.pods[0], WaitReason::EtcdCrashLooping);
    (alone.pods[0].is_ready, alone.pods[0].revision) = (false, "main-old".to_owned());
    assert_eq!(replaced(&mut alone).as_deref(), Some("main-0"));
}

#[test]
fn pod_with_permit_is_replaced_only_if_etcd_fails() {
    let (mut world, _) = World::with_the_word();
    world.pods.iter_mut().for_each(|pod| pod.revision = "main-old".to_owned());
    assert_eq!(replaced(&mut world), None);
    assert!(world.condition("AllMembersUpdated").message.starts_with("waits: main-0"));
    report_mut(&mut world.pods[1]).waiting = waits(WaitReason::EtcdCrashLooping);
    assert_eq!(replaced(&mut world).as_deref(), Some("main-1"));
}

/// etcd 3.7 exits on a log that holds entries of 3.5, and can't be downgraded: a cluster with one
/// member would be lost.
#[test]
fn image_is_kept_until_next_one_can_read_all_logs() {
    let mut world = World::recorded(&three());
    world.etcd.status = world.decide().status;
    let image = |world: &World| {
        let pod = &world.first(Kind::StatefulSet)["spec"]["template"]["spec"];
        pod["containers"][0]["image"].as_str().unwrap().to_owned()
    };
    world.etcd.spec.etcd.image = Some("etcd:v3.7.3".to_owned());
    let report_v2_entries = |pods: &mut [Pod], holds: [Option<bool>; 3]| {
        pods.iter_mut().zip(holds).for_each(|(pod, holds)| report_mut(pod).holds_v2 = holds);
    };
    for (holds, expected) in [
        ([None, None, None], "main-0 has not reported yet"),
        ([Some(false), Some(true), None], "the log of main-1 holds what etcd 3.5 wrote"),
        ([Some(false), Some(false), None], "main-2 has not reported yet"),
    ] {
        report_v2_entries(&mut world.pods, holds);
        world.make();
        assert_eq!(image(&world), "etcd:v3.6.4", "{expected}");
        assert_eq!(world.decide().writes, [], "{expected}");

        let ConditionState { status, message, .. } = world.condition("AllMembersUpdated");
        assert_eq!(status, "False", "{expected}: {message}");
        assert!(message.contains(expected), "{expected}: {message}");
        assert!(message.ends_with("until then etcd:v3.6.4 stays"), "{message}");
    }
    world.objects.retain(|object| object.kind != Kind::StatefulSet);
    world.make();
    assert_eq!(image(&world), "etcd:v3.6.4", "also in a StatefulSet that is created again");
    // A hibernated Etcd keeps its image too, so that it doesn't wake up with the new one.
    let awake = std::mem::take(&mut world.pods);
    world.hibernate();
    assert_eq!(image(&world), "etcd:v3.6.4");
    world.assert_message_has("AllMembersUpdated", "no member runs");

    (world.etcd.spec.replicas, world.pods) = (3, awake);
    world.make();
    report_v2_entries(&mut world.pods, [Some(false); 3]);
    assert_writes!(
        world.decide().writes,
        [Write::Apply { kind: Kind::ConfigMap, .. }, Write::Apply { kind: Kind::StatefulSet, .. }]
    );
    world.make();
    assert_eq!(image(&world), "etcd:v3.7.3");
    world.pods.iter_mut().for_each(|pod| pod.revision = "main-old".to_owned());
    assert_eq!(replaced(&mut world).as_deref(), Some("main-2"));
    // Members with etcd 3.7 don't report whether their log holds entries of 3.5.
    report_mut(&mut world.pods[2]).holds_v2 = None;
    world.make();
    assert_eq!(image(&world), "etcd:v3.7.3");
}

fn template_image(world: &World) -> &str {
    let pod = &world.first(Kind::StatefulSet)["spec"]["template"]["spec"];
    pod["containers"][0]["image"].as_str().unwrap()
}

/// Returns members of `release` in a cluster of `version`, with one voter of another owner.
fn shared_cluster(release: &str, version: &str) -> World {
    let spec = json!({"replicas": 3, "etcd": {"image": format!("etcd:v{release}")}});
    let mut world = World::recorded(&spec);
    for pod in &mut world.pods {
        observations_mut(pod).cluster_version = Some(version.to_owned());
        report_mut(pod).etcd_version = Some(release.to_owned());
        report_mut(pod).holds_v2 = Some(false);
    }
    world.etcd.status = world.decide().status;
    world
}

#[test]
fn image_goes_back_only_if_no_pod_may_be_starting() {
    for (trouble, expected) in [(None, "etcd:v3.7.3"), (Some("has no image"), "etcd:v3.6.16")] {
        let mut world = shared_cluster("3.7.3", "3.6");
        for pod in &mut world.pods {
            stop(pod, ReportState::Missing);
            pod.trouble = trouble.map(str::to_owned);
        }

        world.etcd.spec.etcd.image = Some("etcd:v3.6.16".to_owned());
        world.make();

        assert_eq!(template_image(&world), expected);
    }
}

#[test]
fn image_rises_to_the_version_of_data_that_no_member_can_start_on() {
    let mut world = shared_cluster("3.6.16", "3.7");
    for pod in &mut world.pods {
        pod.is_ready = false;
        let report = report_mut(pod);
        report.role = None;
        report.holds_v2 = None;
        report.waiting = waits(WaitReason::Version);
    }

    world.etcd.spec.etcd.image = Some("etcd:v3.7.3".to_owned());
    world.make();

    assert_eq!(template_image(&world), "etcd:v3.7.3");
}

#[test]
fn image_changes_only_to_a_minor_that_fits_all_voters() {
    for (release, version, wanted, why_not) in [
        ("3.6.16", "3.6", "3.7.3", None),
        ("3.6.16", "3.5", "3.7.3", Some("a voter runs etcd 3.5")),
        ("3.7.3", "3.6", "3.6.16", None),
        ("3.7.3", "3.5", "3.6.16", None),
        ("3.7.3", "3.7", "3.6.16", Some("the cluster has version 3.7")),
    ] {
        let mut world = shared_cluster(release, version);
        assert_eq!(world.etcd.status.cluster_version.as_deref(), Some(version));
        world.etcd.spec.etcd.image = Some(format!("etcd:v{wanted}"));
        world.make();

        if let Some(why) = why_not {
            assert_eq!(template_image(&world), format!("etcd:v{release}"));
            world.assert_message_has("AllMembersUpdated", why);
        } else {
            assert_eq!(template_image(&world), format!("etcd:v{wanted}"));
            world.pods.iter_mut().for_each(|pod| "main-old".clone_into(&mut pod.revision));
            assert_eq!(replaced(&mut world).as_deref(), Some("main-2"), "{release} to {wanted}");
        }
    }
}

#[test]
fn default_image_changes_the_patch_and_never_the_minor() {
    let mut world = at_rest(&three());
    for (default, expected) in [("etcd:v3.7.1", "etcd:v3.6.4"), ("etcd:v3.6.9", "etcd:v3.6.9")] {
        world.installation.etcd_image = Some(default.to_owned());
        world.settle();
        assert_eq!(world.present_image(), Some(expected));
    }

    world.installation.etcd_image = Some("etcd:v3.7.1".to_owned());
    assert_writes!(world.settle(), []);
    assert_eq!(world.condition("Reconciling").status, "False");
}

const CUT_DIGEST: &str = "etcd:v3.6.4@sha256:2d711642b726";

#[test]
fn image_that_the_kubelet_cant_parse_replaces_no_pod() {
    for image in [CUT_DIGEST, "etcd-:v3.7.5", "kim:PLANTED@registry.example/etcd:v3.6.5"] {
        let mut world = at_rest(&three());
        world.etcd.spec.etcd.image = Some(image.to_owned());

        assert_eq!(replaced(&mut world), None, "{image}");
        assert_eq!(template_image(&world), "etcd:v3.6.4", "{image}");
        world.assert_message_has("AllMembersUpdated", "the kubelet can't parse spec.etcd.image");
        assert!(!world.condition("AllMembersUpdated").message.contains("PLANTED"));

        world.etcd.spec.etcd.image = Some("etcd:v3.6.5".to_owned());
        world.make();
        assert_eq!(template_image(&world), "etcd:v3.6.5", "{image}");
    }
}

#[test]
fn pods_stay_while_the_template_has_an_invalid_image() {
    let mut world = World::recorded(&json!({"replicas": 3, "etcd": {"image": CUT_DIGEST}}));
    world.pods.iter_mut().for_each(|pod| "main-old".clone_into(&mut pod.revision));
    assert_eq!(template_image(&world), CUT_DIGEST);

    assert_eq!(replaced(&mut world), None);
    world.assert_message_has("AllMembersUpdated", "so no pod is replaced");

    world.etcd.spec.etcd.image = Some("etcd:v3.6.4".to_owned());
    world.make();
    world.pods.iter_mut().for_each(|pod| "main-old".clone_into(&mut pod.revision));
    assert_eq!(replaced(&mut world).as_deref(), Some("main-2"));
}
