//! Tests the ways out of stalls: when a stall counts, and what may delete data.

use super::comparison::set_unhealthy;
use super::deletion::joined;
use super::*;
use crate::admin::overview::{Ages, Summary};
use crate::controller::observe::node::Placement;

/// Decides once, and keeps what a running controller keeps.
fn step(world: &mut World, seconds: i64) -> Vec<Write> {
    world.pass(seconds);
    let outcome = world.reconcile();
    world.etcd.status = outcome.status;
    world.waits = outcome.waits;
    outcome.writes
}

fn stalled(world: &World) -> ConditionState {
    world.condition("Stalled")
}

#[test]
fn progress_in_the_config_map_is_no_step_of_a_deletion() {
    let mut world = joined();
    set_unhealthy(&mut world, 3, true);

    for round in 0..13 {
        report_mut(&mut world.pods[0]).committed = Some(100 + round);
        assert_writes!(step(&mut world, 10), [Write::Apply { kind: Kind::ConfigMap, .. }]);
        assert_ne!(world.etcd.status.condition("Stalled").unwrap().status, "False", "{round}");

        world.make();
        step(&mut world, 0);
    }

    world.assert_condition("Stalled", "True", "Start src-0");
    world.assert_condition("Left", "False", "etcdctl main -n shop -- member remove 3");
}

#[test]
fn stall_that_pauses_without_progress_keeps_its_time() {
    let mut world = at_rest(&three());
    world.pods[1].is_ready = false;

    for round in 0..=12 {
        let is_rejected = round % 2 == 0;
        let write_error = SyncError::new(SyncErrorCode::Sync(Kind::Service), "denied by a policy");
        world.write_errors = Vec::from_iter(is_rejected.then_some(write_error));
        step(&mut world, 10);
        assert_eq!(stalled(&world).reason == "NoProgress", round == 12, "{round}");
    }
}

#[test]
fn real_progress_gives_a_stall_its_patience_again() {
    let mut world = at_rest(&three());
    world.write_errors =
        vec![SyncError::new(SyncErrorCode::Sync(Kind::Service), "denied by a policy")];
    world.pods[1].is_ready = false;
    step(&mut world, 0);
    step(&mut world, 100);

    world.pods[1].is_ready = true;
    step(&mut world, 0);
    step(&mut world, 100);
    assert_eq!(stalled(&world).reason, "Hindered");

    step(&mut world, 20);
    assert_eq!(stalled(&world).reason, "NoProgress");
}

/// Lets the last member wait with the data of a cluster.
fn wait_with_data(world: &mut World, cluster: u64, why: WaitReason) {
    let pod = &mut world.pods[2];
    pod.is_ready = false;
    pod.claim.as_mut().unwrap().volume = Some("pv-2".to_owned());
    lose_role(pod, why);
    report_mut(pod).volume =
        Volume::Data { member: MemberId(2), cluster: ClusterId(cluster), starts: 1 };
}

#[test]
fn volume_is_deleted_only_if_others_serve_its_data() {
    const DELETE: &str = "kubectl delete pvc/main-main-2 pod/main-2 -n shop";
    const RETAIN: &str = "kubectl patch pv pv-2 -p \
                          '{\"spec\":{\"persistentVolumeReclaimPolicy\":\"Retain\"}}' && ";

    let cases: [(&str, u64, WaitReason, Change); 4] = [
        ("", 9, WaitReason::Removed, |_| {}),
        (RETAIN, 77, WaitReason::ForeignData, |_| {}),
        (RETAIN, 9, WaitReason::Removed, |world| {
            world.pods.iter_mut().for_each(|pod| pod.is_ready = false);
        }),
        (RETAIN, 9, WaitReason::Removed, |world| {
            let alarm = json!({"kind": "CORRUPT", "member": "1"});
            report_mut(&mut world.pods[0]).alarms = vec![serde_json::from_value(alarm).unwrap()];
        }),
    ];
    for (number, (first, cluster, why, change)) in cases.into_iter().enumerate() {
        let mut world = at_rest(&three());
        wait_with_data(&mut world, cluster, why);
        change(&mut world);

        let message = stalled(&world).message;
        assert!(message.ends_with(&format!(": {first}{DELETE}")), "{number}: {message}");
    }
}

#[test]
fn intact_data_of_another_cluster_is_no_lost_disk() {
    for (cluster, why, reason) in
        [(77, WaitReason::ForeignData, "ForeignData"), (9, WaitReason::DataLost, "DataLost")]
    {
        let mut world = at_rest(&three());
        wait_with_data(&mut world, cluster, why);
        step(&mut world, 0);
        assert_eq!(world.condition("DataVolumesReady").reason, reason);

        let lines = Summary::new(world.etcd.clone(), &world.pods, None).lines(Ages::Without);
        let names_lost_disk = lines.iter().any(|line| line.text.contains("a-disk-is-lost"));
        assert_eq!(names_lost_disk, why == WaitReason::DataLost, "{reason}");
    }
}

#[test]
fn only_lasting_edits_name_the_manifest() {
    use crate::controller::way_out::{Edit, WayOut};

    let mut etcd = etcd(&three());
    let names_manifest = |etcd: &Etcd, edit| {
        let way_out = WayOut::edit(etcd, edit).saying("Do it").with_preface("So: ");
        way_out.to_string().matches("manifest").count()
    };
    assert_eq!(names_manifest(&etcd, Edit::Scale(5)), 1);
    assert_eq!(names_manifest(&etcd, Edit::RecreateWithoutSource), 1);
    assert_eq!(names_manifest(&etcd, Edit::Recreate), 0);

    etcd.is_terminating = true;
    assert_eq!(names_manifest(&etcd, Edit::AllowQuorumLoss), 0);
}

#[test]
fn source_whose_members_have_all_left_is_to_be_deleted() {
    let mut world = at_rest(&three());
    step(&mut world, 0);
    for pod in &mut world.pods {
        pod.is_ready = false;
        lose_role(pod, WaitReason::Removed);
    }

    let advice = world.decide().status.recommendations;
    let way_out = advice.iter().find(|it| it.kind.ends_with("WayOut")).unwrap();
    assert_eq!(way_out.command, "kubectl delete etcd main -n shop");
}

#[test]
fn killed_etcd_needs_memory_and_crashed_etcd_its_log() {
    for (message, command) in [
        (
            "etcd was killed (signal 9), which is mostly a lack of memory",
            "kubectl edit etcd main -n shop",
        ),
        ("etcd ended (exit status: 2); it said last: panic", "kubectl logs -n shop"),
    ] {
        let mut world = at_rest(&three());
        step(&mut world, 0);
        for pod in &mut world.pods {
            pod.is_ready = false;
            lose_role(pod, WaitReason::EtcdCrashLooping);
            report_mut(pod).waiting.as_mut().unwrap().message = message.to_owned();
        }

        let advice = world.decide().status.recommendations;
        let way_out = advice.iter().find(|it| it.kind.ends_with("WayOut")).unwrap();
        assert!(way_out.command.starts_with(command), "{way_out:?}");
    }
}

/// Returns a join in which the first members vote, and the last of those has failed.
fn join_with_failure(sources: usize, voters: usize, fail: fn(&mut Pod)) -> World {
    let mut spec = joining();
    let member =
        |at| json!({"name": format!("src-{at}"), "peerUrls": [format!("http://s{at}:2380")]});
    spec["etcd"]["bootstrapWithExistingCluster"]["members"] = (0..sources).map(member).collect();

    let mut world = World::new(&spec);
    let own = &["main-0", "main-1"][..voters];
    for ordinal in (0..).take(voters) {
        let pod = &mut world.pods[ordinal as usize];
        *pod = voter(ordinal);
        report_mut(pod).members = list(&[own, &["src-0", "src-1", "src-2"][..sources]].concat());
    }
    world.settle();
    world.make();

    world.pods[voters - 1].is_ready = false;
    fail(&mut world.pods[voters - 1]);
    step(&mut world, 0);
    step(&mut world, 660);
    world
}

#[test]
fn joining_member_gets_a_new_volume_unless_its_vote_is_needed() {
    let lose_node: fn(&mut Pod) = |pod| {
        stop(pod, ReportState::Missing);
        pod.node = Some("node".to_owned());
        pod.placement = Placement::Lost;
    };
    let lose_disk: fn(&mut Pod) = |pod| {
        lose_role(pod, WaitReason::Configuration);
        report_mut(pod).stamp.volume.disk_fails = true;
    };

    for fail in [lose_node, lose_disk] {
        for (sources, voters, is_spare) in [(3, 2, true), (2, 1, true), (1, 1, false)] {
            let message = stalled(&join_with_failure(sources, voters, fail)).message;
            assert_eq!(message.contains("kubectl delete pvc/"), is_spare, "{sources}: {message}");
            assert_eq!(message.contains("lost-nodes.md#a-shared-cluster"), !is_spare, "{message}");
        }
    }
}

#[test]
fn object_that_foreign_pods_may_need_is_not_to_be_deleted() {
    let mut with_chart = World::new(&three());
    with_chart.first_mut(Kind::StatefulSet)["metadata"] = json!({"name": "main"});
    let mut named_default = World::new(&three());
    named_default.etcd.name = "default".to_owned();
    named_default.make();

    for mut world in [with_chart, named_default] {
        let name = world.etcd.name.clone();
        world.pods.clear();
        world.first_mut(Kind::ServiceAccount)["metadata"] = json!({"name": name});

        let text = json!(world.decide().status).to_string();
        assert!(text.contains("the ServiceAccount"), "{text}");
        assert!(!text.contains("kubectl delete serviceaccount"), "{text}");
        assert!(text.contains(&format!("kubectl delete etcd {name} -n shop")), "{text}");
    }
}

/// etcd blames a member only if a majority agrees, and otherwise the id 0.
#[test]
fn member_with_wrong_data_is_named_only_against_a_majority() {
    for (blamed, is_named) in [(&[2][..], true), (&[0], false), (&[2, 3], false)] {
        let mut world = at_rest(&three());
        let alarm = |id: &u64| crate::base::member::Alarm {
            kind: "CORRUPT".to_owned(),
            member: MemberId(*id),
        };
        for pod in &mut world.pods {
            report_mut(pod).alarms = blamed.iter().map(alarm).collect();
        }

        let message = stalled(&world).message;
        let command = "etcd-warden replace-member main main-2 -n shop";
        assert_eq!(message.contains(command), is_named, "{message}");
    }
}

/// The policies in `data-deletion.yaml` look for these words.
#[test]
fn foreign_stateful_set_is_not_to_be_deleted() {
    let mut world = World::new(&three());
    world.pods.clear();
    world.first_mut(Kind::StatefulSet)["metadata"] = json!({"name": "main"});

    let status = world.decide().status;
    let error = &status.last_errors[0].description;
    assert!(error.starts_with("the StatefulSet ") && error.contains("rename it"), "{error}");
    assert!(stalled(&world).message.ends_with("kubectl delete etcd main -n shop"));
}

#[test]
fn no_object_that_may_be_the_sources_is_to_be_touched() {
    let mut world = World::new(&joining());
    world.pods.clear();
    world.objects.push(live_object(Kind::ConfigMap, "main-cluster", json!({})));
    let record = world.objects.len() - 1;

    for index in 0..=record {
        let mut world = world.clone();
        world.objects[index].json_mut()["metadata"] = json!({});
        let LiveObject { kind, name, .. } = world.objects[index].clone();
        world.objects.truncate(record.max(index + 1));

        let status = world.decide().status;
        let text = json!(status).to_string();
        assert!(text.contains("may be the source's"), "{kind:?} {name}: {text}");
        for command in text.split("kubectl delete ").skip(1) {
            assert!(command.starts_with("etcd main -n shop"), "{kind:?} {name}: {text}");
        }
        if kind == Kind::StatefulSet {
            assert!(status.last_errors[0].description.contains("rename it"), "{text}");
        }
    }
}

#[test]
fn earlier_etcd_that_may_be_the_source_is_not_given_up() {
    let mut world = World::new(&joining());
    world.pods.clear();
    world.etcd.uid = "later".to_owned();
    world.etcd.spec.member_name_prefix = Some("new".to_owned());

    let message = stalled(&world).message;
    assert!(message.contains("an earlier Etcd"), "{message}");
    assert!(!message.contains("kubectl delete statefulsets"), "{message}");
}

#[test]
fn status_takes_the_next_step_from_no_message() {
    let mut world = at_rest(&three());
    for pod in &mut world.pods {
        pod.is_ready = false;
        lose_role(pod, WaitReason::Version);
        report_mut(pod).waiting.as_mut().unwrap().message =
            "it is too old. To go on: kubectl get nothing".to_owned();
    }
    step(&mut world, 0);
    let next_step = |world: &World| {
        let lines = Summary::new(world.etcd.clone(), &world.pods, None).lines(Ages::Without);
        let after = lines.into_iter().map(|line| line.text).skip_while(|it| it != "next step");
        after.skip(1).take(2).collect::<Vec<_>>()
    };
    assert_eq!(
        next_step(&world),
        [
            "  Correct spec.etcd.image (change your manifest too)",
            "    kubectl edit etcd main -n shop"
        ]
    );

    // The controller of 0.7.0 replaces all recommendations, and writes no way out.
    world.etcd.status.recommendations.clear();
    world.etcd.status.conditions.retain(|condition| condition.kind != "Stalled");
    assert_eq!(next_step(&world), ["  To go on", "    kubectl get nothing"]);
}

/// Creates the `ServiceAccount` again, half a minute after the last reports.
fn recreate_account(world: &mut World) {
    let now = world.now;
    for pod in &mut world.pods {
        pod.created = Some(now);
        pod.whole = to_whole(&json!({"spec": {"serviceAccountName": "main"}}));
        report_mut(pod).stamp.written = Some(now.to_string());
    }
    world.pass(30);
    world.first_mut(Kind::ServiceAccount)["metadata"]["creationTimestamp"] = json!(world.now);
}

#[test]
fn pods_without_a_token_are_restarted_one_at_a_time() {
    let mut world = at_rest(&three());
    recreate_account(&mut world);
    step(&mut world, 1);
    world.assert_message_has("Stalled", "kubectl delete pod main-0 -n shop");

    world.pods[0].is_terminating = true;
    step(&mut world, 1);
    assert!(!stalled(&world).message.contains("kubectl delete"), "{}", stalled(&world).message);

    world.pods[0] = voter(0);
    step(&mut world, 1);
    world.assert_message_has("Stalled", "kubectl delete pod main-1 -n shop");
}

#[test]
fn report_with_a_renewed_token_counts() {
    let mut world = at_rest(&three());
    recreate_account(&mut world);
    world.pass(1);
    for pod in &mut world.pods {
        report_mut(pod).stamp.written = Some(world.now.to_string());
    }
    step(&mut world, 1);
    assert_eq!(stalled(&world).status, "False");
}

#[test]
fn shared_cluster_without_reports_allows_no_eviction() {
    let mut world = World::running(&three());
    world.settle();
    assert_eq!(world.budget()["spec"]["minAvailable"], 2);

    recreate_account(&mut world);
    let writes = world.reconcile_once().writes;
    let least = writes.iter().find_map(|write| match write {
        Write::Apply { kind: Kind::PodDisruptionBudget, object, .. } => {
            object["spec"]["minAvailable"].as_u64()
        }
        _ => None,
    });
    assert_eq!(least, Some(3));
}

#[test]
fn advice_to_recover_names_the_volumes_without_room_for_it() {
    let mut world = World::recorded(&three());
    world.set_members(&["main-0", "main-1", "main-2", "src-0", "src-1", "src-2"]);
    world.pods.iter_mut().for_each(|pod| pod.is_ready = false);
    world.settle();
    world.make();
    let advice = |world: &World| {
        let observed = Observed::new(world.clone());
        crate::controller::way_out::WayOut::recover_alone(&observed).unwrap().to_string()
    };
    assert!(advice(&world).starts_with("If you can't ever start src-0"), "{}", advice(&world));

    report_mut(&mut world.pods[1]).usage.lacks_room = true;
    let advice = advice(&world);
    assert!(advice.contains("space on main-1: first enlarge"), "{advice}");
    assert!(advice.ends_with("recover main -n shop --lost src-0,src-1,src-2"), "{advice}");
}

#[test]
fn voter_that_serves_in_another_etcd_is_not_to_be_removed() {
    let mut world = joined();
    set_unhealthy(&mut world, 3, true);
    let advice = |world: &World| {
        let observed = Observed::new(world.clone());
        crate::controller::way_out::Stall::find_down_voters(&observed, "it waits")
            .unwrap()
            .to_string()
    };
    assert!(advice(&world).ends_with("member remove 3"), "{}", advice(&world));

    let serving = vec!["src-0".to_owned()];
    world.related_etcds = vec![RelatedEtcd { serving, ..RelatedEtcd::default() }];
    assert_eq!(advice(&world), "it waits. Start src-0, or repair the network");
}
