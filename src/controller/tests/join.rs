//! Tests the stages of a join, and a source that changes afterwards.

use super::*;
use crate::base::member::{Alarm, Eviction, SOURCES_LEFT_KEY};
use crate::controller::change::shape;
use crate::etcd::{BOOTSTRAPPED, SOURCES_LEFT};

const OWN: [&str; 3] = ["main-0", "main-1", "main-2"];

fn set_list(world: &mut World, others: &[&str]) {
    let names = [&OWN, others].concat();
    world.set_members(&names);
}

fn complete(world: &mut World) {
    world.record("9");
    world.settle();
}

fn drop_source(world: &mut World) {
    world.etcd.spec.etcd.bootstrap_with_existing_cluster = None;
}

fn joined() -> World {
    World::settled(&joining())
}

/// The source in the configuration of the pods.
#[derive(Debug, PartialEq, Eq)]
enum Told {
    Join,
    KeepEndpoints,
    IgnoreEndpoints,
}

fn told(world: &World) -> Told {
    let rendered = shape(Observed::new(world.clone())).rendered.unwrap();
    let object = |kind| &rendered.iter().find(|object| object.kind == kind).unwrap().object;
    let set = object(Kind::StatefulSet).to_string();
    assert!(set.contains(",http://10.0.0.1:2379"), "the pods restart for their endpoints");

    let data = &object(Kind::ConfigMap)["data"];
    if Config::read(data[Config::KEY].as_str().unwrap()).unwrap().source.is_some() {
        Told::Join
    } else if data.get(SOURCES_LEFT_KEY).is_none() {
        Told::KeepEndpoints
    } else {
        Told::IgnoreEndpoints
    }
}

#[test]
fn each_stage_has_its_condition_record_and_orders() {
    fn learn(world: &mut World) {
        report_mut(&mut world.pods[2]).role = Some(Role::Learner);
    }

    let stages: [(&str, Change, &str, bool, Told); 9] = [
        ("a learner", learn, "2/3 joined", false, Told::Join),
        (
            "a source member is missing",
            |world| set_list(world, &[]),
            "3/3 joined",
            false,
            Told::Join,
        ),
        ("the cluster isn't recorded", |_| {}, "3/3 joined", false, Told::Join),
        ("another cluster is recorded", |world| world.record("8"), "3/3 joined", false, Told::Join),
        (
            "a condition without proof",
            |world| {
                complete(world);
                world.etcd.status.bootstrap_with_existing_cluster = None;
                learn(world);
            },
            "2/3 joined",
            false,
            Told::Join,
        ),
        ("proved", |world| world.record("9"), "joined", true, Told::KeepEndpoints),
        (
            "a member fails later",
            |world| {
                complete(world);
                learn(world);
            },
            "joined",
            true,
            Told::KeepEndpoints,
        ),
        (
            "the source is about to leave",
            |world| {
                complete(world);
                drop_source(world);
            },
            "joined",
            true,
            Told::KeepEndpoints,
        ),
        (
            "the source has left",
            |world| {
                complete(world);
                drop_source(world);
                set_list(world, &[]);
            },
            "joined",
            true,
            Told::IgnoreEndpoints,
        ),
    ];

    for (stage, change, summary, is_complete, orders) in stages {
        let mut world = World::running(&joining());
        change(&mut world);
        world.etcd.status = world.decide().status;

        let status = &world.etcd.status;
        assert_eq!(status.join.as_deref(), Some(summary), "{stage}");
        assert_eq!(status.is_true(BOOTSTRAPPED), is_complete, "{stage}");
        assert_eq!(status.bootstrap_with_existing_cluster.is_some(), is_complete, "{stage}");
        assert_eq!(status.is_true(SOURCES_LEFT), orders == Told::IgnoreEndpoints, "{stage}");
        assert_eq!(told(&world), orders, "{stage}");
    }
}

#[test]
fn join_completes_with_the_source_members_that_are_present() {
    let mut spec = joining();
    let members = spec["etcd"]["bootstrapWithExistingCluster"]["members"].as_array_mut().unwrap();
    members.push(json!({"name": "removed", "peerUrls": ["http://10.0.0.2:2380"]}));
    let mut world = World::running(&spec);
    set_list(&mut world, &["src-0"]);

    complete(&mut world);

    let recorded = world.etcd.status.bootstrap_with_existing_cluster.as_ref().unwrap();
    assert_eq!(recorded.members.iter().map(|member| &member.name).collect::<Vec<_>>(), ["src-0"]);
}

#[test]
fn source_that_a_hibernated_etcd_drops_is_a_stall() {
    let mut world = joined();
    world.pods.clear();
    world.hibernate();
    world.settle();
    assert_eq!(world.condition("Stalled").status, "False");

    drop_source(&mut world);
    world.settle();
    world.pass(130);

    let stalled = world.condition("Stalled");
    assert_eq!(stalled.status, "True", "{stalled:?}");
    assert!(stalled.message.contains("src-0"), "{stalled:?}");
    assert!(stalled.message.contains("--replicas=3"), "{stalled:?}");
}

#[test]
fn compaction_that_is_off_is_recalled_after_the_migration() {
    let mut spec = joining();
    spec["sharedConfig"] = json!({"autoCompactionRetention": "0"});
    let mut world = World::settled(&spec);
    let is_recalled = |world: &World| {
        world.etcd.status.recommendations.iter().any(|advice| advice.kind == "CompactionOff")
    };
    assert!(!is_recalled(&world));

    drop_source(&mut world);
    set_list(&mut world, &[]);
    world.settle();

    assert!(is_recalled(&world));
}

#[test]
fn joined_at_never_changes() {
    let mut world = joined();
    let record = world.etcd.status.bootstrap_with_existing_cluster.clone();
    world.pass(3600);
    drop_source(&mut world);
    world.settle();

    assert!(record.is_some());
    assert_eq!(world.etcd.status.bootstrap_with_existing_cluster, record);
}

#[test]
fn voter_that_replaced_a_source_member_is_named_with_its_command() {
    let mut world = joined();
    set_list(&mut world, &["src-9"]);
    world.settle();
    let advice = &world.etcd.status.recommendations;
    let advice = advice.iter().find(|advice| advice.kind == "UnnamedVoter").unwrap();
    assert_eq!(advice.command, "etcd-warden etcdctl main -n shop -- member remove 3");
    assert_eq!(world.condition("Stalled").status, "False");

    drop_source(&mut world);
    world.settle();
    world.pass(130);
    let stalled = world.condition("Stalled");
    assert_eq!(stalled.status, "True");
    assert!(stalled.message.contains("src-9 (3)"), "{stalled:?}");
    assert!(stalled.message.ends_with("-- member remove 3"), "{stalled:?}");
}

#[test]
fn member_of_another_etcd_is_no_unnamed_voter() {
    let mut world = joined();
    set_list(&mut world, &["spare-0"]);
    world.related_etcds =
        vec![RelatedEtcd { names: vec!["spare-0".to_owned()], ..RelatedEtcd::default() }];
    drop_source(&mut world);
    world.settle();

    assert_eq!(world.condition("Stalled").status, "False");
}

#[test]
fn source_is_ignored_for_good_once_only_other_etcds_remain() {
    let mut world = joined();
    world.related_etcds =
        vec![RelatedEtcd { names: vec!["spare-0".to_owned()], ..RelatedEtcd::default() }];
    set_list(&mut world, &["spare-0", "src-0"]);
    assert_eq!(told(&world), Told::KeepEndpoints);

    set_list(&mut world, &["spare-0"]);
    assert_eq!(told(&world), Told::IgnoreEndpoints);

    world.settle();
    world.pods.iter_mut().for_each(|pod| report_mut(pod).members.clear());
    assert!(shape(Observed::new(world.clone())).target.ignores_source_endpoints);
}

#[test]
fn learner_of_the_source_is_named_while_it_holds_up_the_removals() {
    for name in ["src-9", ""] {
        let mut world = joined();
        set_list(&mut world, &["src-0", name]);
        world.pods.iter_mut().for_each(|pod| report_mut(pod).members[4].learner = true);
        drop_source(&mut world);
        world.settle();

        let stalled = world.condition("Stalled");
        assert!(stalled.message.ends_with("-- member remove 4"), "{stalled:?}");
    }
}

#[test]
fn source_counts_while_no_member_list_shows_that_it_has_left() {
    let mut world = joined();
    world.etcd.status.other_voters.clear();
    world.pods.iter_mut().for_each(|pod| report_mut(pod).members.clear());

    assert_eq!(shape(Observed::new(world.clone())).target.others.voters, 1);
}

#[test]
fn source_member_at_another_url_is_a_stall() {
    let mut world = joined();
    drop_source(&mut world);
    world.find_members_equal();
    let pod = &mut world.pods[0];
    pod.eviction_requested = Some(MemberId(3));
    observations_mut(pod).rejects_eviction = true;
    let waiting = Some("etcdctl member remove 3".to_owned());
    report_mut(pod).eviction = Some(Eviction { member: MemberId(3), waiting });
    world.settle();
    world.pass(130);

    assert_eq!(world.condition("Stalled").status, "True");
}

#[test]
fn alarm_of_a_source_member_names_its_quota_and_is_cleared_when_it_leaves() {
    let mut world = joined();
    for pod in &mut world.pods {
        report_mut(pod).alarms = vec![Alarm { kind: "NOSPACE".to_owned(), member: MemberId(3) }];
        observations_mut(pod).quotas.insert(MemberId(3), 16 << 20);
    }
    world.settle();
    world.assert_message_has("Writable", "src-0, whose own quota is 16");

    for operation in &mut world.etcd.status.operations {
        "Succeeded".clone_into(&mut operation.state);
        operation.ended_at = Some(world.now.to_string());
    }
    assert_eq!(world.settle(), []);
    let message = world.condition("Writable").message;
    assert!(!message.contains("Raise spec.etcd.quota"), "{message}");

    set_list(&mut world, &[]);
    assert_writes!(world.settle(), [Write::RequestTask(..)]);
}

#[test]
fn withdrawn_learner_has_lost_no_disk() {
    let reason = |quota_blocker, why| {
        let mut world = World::running(&joining());
        world.pods[2].is_ready = false;
        observations_mut(&mut world.pods[2]).quota_blocker = quota_blocker;
        let report = report_mut(&mut world.pods[2]);
        report.volume = Volume::Unreadable("no data, and a record of an earlier life".to_owned());
        report.role = None;
        report.waiting = waits(why);
        world.settle();
        world.condition("DataVolumesReady").reason.clone()
    };

    let quota_blocker = Some(crate::base::member::stamp::QuotaBlocker::default());
    assert_ne!(reason(quota_blocker, WaitReason::Unhealthy), "VolumeUnreadable");
    assert_eq!(reason(quota_blocker, WaitReason::DataLost), "VolumeUnreadable");
    assert_eq!(reason(None, WaitReason::Unhealthy), "VolumeUnreadable");
}

#[test]
fn join_on_foreign_data_names_the_way_back_and_is_deleted() {
    let mut world = World::new(&joining());
    world.make();
    world.pods = (0..3)
        .map(|ordinal| {
            let volume = Volume::Data { member: MemberId(7), cluster: ClusterId(5), starts: 1 };
            let waiting = waits(WaitReason::ForeignData);
            let mut report =
                Report { volume, waiting, members: list(&["src-0"]), ..report(ordinal) };
            report.stamp.volume.is_foreign = true;
            pod(ordinal, report)
        })
        .collect();
    world.settle();
    world.pass(3600);
    world.settle();
    world.assert_condition("Stalled", "True", "without spec.etcd.bootstrapWithExistingCluster");

    world.etcd.is_terminating = true;
    world.make();
    assert_writes!(world.decide().writes, [Write::Delete { kind: Kind::StatefulSet, .. }]);
}
