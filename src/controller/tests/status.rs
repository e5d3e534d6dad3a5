//! Tests the record of the cluster, and the Etcd's status.

use super::*;
use crate::base::member::{Alarm, BackupReport};
use crate::etcd::OwnedStore;

#[test]
fn a_cluster_is_recorded_once_it_has_quorum() {
    let mut world = World::running(&three());
    assert!(world.settle().contains(&Write::RecordCluster(ClusterId(9))));
    let status = &world.etcd.status;
    assert_eq!((status.ready, status.phase.as_deref()), (Some(false), Some("Bootstrapping")));

    world.record("9");
    assert_eq!(world.settle(), []);
    for kind in ["Ready", "AllMembersReady", "AllMembersUpdated", "DataVolumesReady", "Supported"] {
        assert_eq!(world.condition(kind).status, "True", "{kind}");
    }

    assert_eq!(world.condition("ClusterIDMismatch").status, "False");
    assert_eq!(
        (world.etcd.status.ready, world.etcd.status.observed_generation),
        (Some(true), Some(2))
    );
    assert_eq!(world.etcd.status.members.len(), 3);
    assert_eq!(
        (world.etcd.status.phase.as_deref(), world.etcd.status.join.as_deref()),
        (Some("Running"), None)
    );

    // The controller writes nothing while nothing changes.
    let later = decide(World { now: "2027-01-01T00:00:00Z".parse().unwrap(), ..world.clone() });
    assert_eq!(
        (later.status, later.writes, later.events),
        (world.etcd.status.clone(), Vec::new(), Vec::new())
    );
}

#[test]
fn clusters_that_differ_are_never_recorded() {
    let mut world = World::running(&three());
    report_mut(&mut world.pods[1]).cluster = Some(ClusterId(8));
    assert_eq!(world.settle(), []);

    let ConditionState { status, message, .. } = world.condition("ClusterIDMismatch");
    assert_eq!(status, "True");
    assert!(message.contains('8'), "{message}");
    assert!(message.contains('9'), "{message}");
}

#[test]
fn join_completes_only_with_proof() {
    let breaks: [(&str, Change); 7] = [
        ("2/3 joined; main-1: because of Unreachable", |world| {
            world.pods[1] = pod(1, Report { waiting: waits(WaitReason::Unreachable), ..report(1) });
        }),
        ("main-1 is being joined", |world| {
            report_mut(&mut world.pods[1]).role = Some(Role::Learner);
        }),
        ("main-1 is being joined", |world| world.pods[1].is_ready = false),
        ("main-1 has no pod yet", |world| drop(world.pods.remove(1))),
        ("the members don't report one cluster", |world| {
            report_mut(&mut world.pods[1]).cluster = Some(ClusterId(8));
        }),
        ("lacks the source's src-0", |world| world.set_members(&["main-0", "main-1", "main-2"])),
        ("lacks main-2 as a voter", |world| world.set_members(&["main-0", "main-1", "src-0"])),
    ];

    for (expected, hinder) in breaks {
        let mut world = World::running(&joining());
        hinder(&mut world);
        assert_eq!(world.settle(), [], "{expected}");

        let ConditionState { status, reason, message } = world.condition(crate::etcd::BOOTSTRAPPED);
        assert_eq!((status.as_str(), reason.as_str()), ("False", "BootstrapInProgress"));
        assert!(message.contains(expected), "{expected}: {message}");

        let join = world.etcd.status.join.as_deref();
        assert!(
            join.is_some_and(|join| message.starts_with(join)),
            "{expected}: {join:?}, {message}"
        );
        assert_eq!(world.etcd.status.phase.as_deref(), Some("Joining"));
        assert_eq!(world.etcd.status.bootstrap_with_existing_cluster, None);
    }

    let mut world = World::running(&joining());
    assert_eq!(world.settle(), [Write::RecordCluster(ClusterId(9))]);
    assert_eq!(world.condition(crate::etcd::BOOTSTRAPPED).status, "False");

    world.record("9");
    let decision = world.decide();
    assert!(decision.status.is_true(crate::etcd::BOOTSTRAPPED));
    assert_eq!(
        decision.status.bootstrap_with_existing_cluster.as_ref().unwrap().members[0].name,
        "src-0"
    );
    assert_eq!(decision.status.join.as_deref(), Some("joined"));
    assert!(
        decision
            .events
            .iter()
            .any(|event| event.reason == "BootstrapSucceeded" && !event.is_warning)
    );

    // The condition stays `True`, even if members are lost or the spec changes.
    world.etcd.status = decision.status;
    world.etcd.spec.etcd.bootstrap_with_existing_cluster = None;
    world.pods.clear();
    assert_eq!(world.condition(crate::etcd::BOOTSTRAPPED).status, "True");
}

#[test]
fn quorum_is_lost_only_after_it_was_reached() {
    let mut world = World::running(&three());
    world.pods.iter_mut().for_each(|pod| pod.is_ready = false);
    assert_eq!(world.condition("Ready").reason, "NotQuorateYet");

    world.record("9");
    let ConditionState { status, reason, .. } = world.condition("Ready");
    assert_eq!((status.as_str(), reason.as_str()), ("False", "QuorumLost"));

    world.etcd.is_terminating = true;
    assert_eq!(world.condition("Ready").reason, "Terminating");
}

/// A pod that was ready a moment ago doesn't prove that there is a quorum if other pods are gone.
#[test]
fn quorum_is_lost_if_too_few_voters_are_available() {
    let mut world = World::recorded(&three());
    world.pods.remove(1);
    assert_eq!(world.condition("Ready").status, "True", "3 of 4 voters, one of them another's");

    world.pods[1].is_running = false;
    let ConditionState { status, reason, message } = world.condition("Ready");
    assert_eq!((status.as_str(), reason.as_str()), ("False", "QuorumLost"));
    let start = "quorum needs 3 voters, and only 2 are available; main-1 has no pod";
    assert!(message.starts_with(start), "{message}");

    stop(&mut world.pods[1], ReportState::Missing);
    world.pods[1].is_running = true;
    assert_eq!(world.condition("Ready").status, "False", "a new pod may have an empty volume");
}

#[test]
fn expired_reports_prove_no_loss_of_quorum() {
    for expired in [&[1, 2][..], &[0, 1, 2]] {
        for is_first_ready in [true, false] {
            let mut world = at_rest(&three());
            world.pods[0].is_ready = is_first_ready;
            for ordinal in expired {
                report_mut(&mut world.pods[*ordinal]).stamp.written = Some(world.now.to_string());
            }

            world.pass(400);
            assert_ne!(world.condition("Ready").status, "False", "{expired:?} {is_first_ready}");
            assert_eq!(world.condition("AllMembersReady").status, "False");
        }
    }
}

#[test]
fn other_voters_are_kept_until_member_list_changes() {
    let mut world = World::running(&three());
    let others = |world: &World| world.decide().status.other_voters;
    assert_eq!(others(&world), ["src-0"]);

    world.settle();
    world.pods.clear();
    assert_eq!(others(&world), ["src-0"], "nobody says otherwise");

    let mut world = World::running(&three());
    world.settle();
    for pod in &mut world.pods {
        report_mut(pod).members[3].learner = true;
    }

    assert_eq!(others(&world), [""; 0], "a learner has no vote");
    let mut world = World::running(&three());
    world.settle();
    for pod in &mut world.pods {
        *report_mut(pod) = Report { waiting: waits(WaitReason::Removed), ..report(pod.ordinal) };
    }
    assert_eq!(others(&world), [""; 0], "whose members are all removed has no part in it any more");
}

#[test]
fn etcd_is_hibernated_once_all_pods_are_gone() {
    let mut world = World::recorded(&three());
    world.etcd.spec.replicas = 0;
    let phase = |world: &World| world.decide().status.phase.unwrap();
    assert_eq!(phase(&world), "Hibernating");

    world.hibernate();
    world.assert_message_has("AllMembersUpdated", "there are 3 pods, of which 0 stay");
    world.pods.clear();
    assert_eq!(phase(&world), "Hibernated");
}

/// With an alarm, etcd answers all reads and rejects all writes.
#[test]
fn alarm_has_its_own_condition() {
    let mut world = World::settled(&three());
    assert_eq!(world.condition("Writable").status, "True");

    let alarm = |kind: &str| Alarm { kind: kind.to_owned(), member: MemberId(1) };
    for (kind, reason, words) in [
        ("NOSPACE", "NoSpace", "defragment their databases"),
        ("CORRUPT", "MembersDiffer", "etcdctl alarm disarm"),
    ] {
        report_mut(&mut world.pods[2]).alarms = vec![alarm(kind)];
        let decision = world.decide();
        assert_eq!(decision.status.ready, Some(false));

        let found = decision.status.condition("Writable").unwrap();
        assert_eq!((found.status.as_str(), found.reason.as_str()), ("False", reason));
        assert!(found.message.contains(words), "{}", found.message);
        assert!(decision.events.iter().any(|event| event.is_warning && event.reason == reason));
    }
}

/// The kubelet probes readiness rarely. A member notices the loss earlier.
#[test]
fn ready_pods_without_quorum_prove_no_quorum() {
    let mut world = World::recorded(&three());
    for pod in &mut world.pods {
        report_mut(pod).waiting = waits(WaitReason::Unhealthy);
    }

    let ConditionState { status, reason, .. } = world.condition("Ready");
    assert_eq!((status.as_str(), reason.as_str()), ("False", "QuorumLost"));
}

#[test]
fn dead_other_voters_are_named_and_count_as_lost() {
    let mut world = World::settled(&three());

    assert_eq!(world.budget()["spec"]["minAvailable"], 2);
    report_mut(&mut world.pods[1]).members[3].unhealthy = true;
    world.settle();
    assert_eq!(world.budget()["spec"]["minAvailable"], 3, "3 of 4 voters are a quorum");

    world.assert_condition("Ready", "True", "src-0 (3). Each counts against the quorum");
}

#[test]
fn a_pod_that_starts_is_not_updated_yet() {
    let mut world = World::settled(&three());
    assert_eq!(world.condition("AllMembersUpdated").status, "True");

    world.pods[2] =
        Pod { is_running: false, is_ready: false, report_state: ReportState::Stale, ..voter(2) };
    let ConditionState { status, message, .. } = world.condition("AllMembersUpdated");
    assert_eq!((status.as_str(), message.as_str()), ("False", "main-2 is starting"));

    // Right after the spec has changed, the change isn't applied yet.
    world.pods[2] = voter(2);
    world.settle();
    assert_eq!(world.decide().status.ready, Some(true));

    world.etcd.generation += 1;
    world.write_errors.push(SyncError::new(SyncErrorCode::Render, "x"));
    assert_eq!(world.decide().status.ready, Some(false));
}

/// A configuration that can't be read may hold ports and URLs with which running members are
/// registered.
#[test]
fn nothing_is_applied_over_a_configuration_of_a_later_release() {
    let mut world = World::settled(&three());
    let config = world.objects.iter_mut().find(|object| object.name == "main-config").unwrap();
    config.json_mut()["data"]["member.json"] = r#"{"format":2}"#.into();

    let decision = world.decide();
    assert_eq!(decision.writes, []);
    let [error] = &decision.status.last_errors[..] else {
        panic!("{:?}", decision.status.last_errors)
    };

    assert_eq!(error.code, "ERR_CONFIG_MAP", "{error:?}");
    assert!(error.description.contains("format 2"), "{error:?}");
}

/// The members still use the configuration while they leave.
#[test]
fn configuration_of_a_later_release_is_kept_on_deletion() {
    let mut world = World::settled(&joining());
    world.etcd.is_terminating = true;

    let config = world.objects.iter_mut().find(|object| object.name == "main-config").unwrap();
    config.json_mut()["data"]["member.json"] = r#"{"format":2}"#.into();
    assert_eq!(world.decide().writes, []);

    world.assert_condition("Left", "False", "format 2");
}

#[test]
fn each_member_has_its_own_event() {
    let mut world = World::recorded(&three());
    let events = world.decide().events;
    let about: Vec<&str> = events.iter().filter_map(|event| event.member.as_deref()).collect();
    assert_eq!(about, ["main-0", "main-1", "main-2"]);
    world.settle();
}

#[test]
fn event_omits_member_role_while_it_is_unknown() {
    let mut world = World::running(&three());
    report_mut(&mut world.pods[1]).role = Some(Role::Learner);
    report_mut(&mut world.pods[2]).role = None;
    let events = world.decide().events;
    let added = events
        .iter()
        .filter(|event| event.reason == "MemberAdded")
        .map(|event| event.text.as_str());
    let added: Vec<&str> = added.collect();
    assert!(added[1].starts_with("main-1 is a learner with id "), "{added:?}");
    assert!(added[2].starts_with("main-2 has id "), "{added:?}");
    assert!(added[2].ends_with("in the cluster's member list"), "{added:?}");
}

#[test]
fn newest_recoverable_moment_decides_whether_backups_are_ready() {
    let mut world = World::running(&three());
    assert!(world.decide().status.condition("BackupReady").is_none());
    let store = |provider: &str| {
        Some(OwnedStore { provider: Some(provider.to_owned()), ..OwnedStore::default() })
    };
    world.etcd.spec.backup.store = store("openstack");

    let ConditionState { status, reason, message } = world.condition("BackupReady");
    assert_eq!(status, "False", "{message}");
    assert_eq!(reason, "NotSupported", "{message}");
    assert!(message.contains("openstack"), "{message}");

    world.etcd.spec.backup.store = store("aws");
    assert_eq!(world.condition("BackupReady").reason, "NotReported");
    let text = |text: &str| Some(text.to_owned());
    let error = text("the store doesn't answer");
    world.pods[0].backup = Some(BackupReport { error, ..BackupReport::default() });

    let ConditionState { status, message, .. } = world.condition("BackupReady");
    assert_eq!(status, "False", "{message}");
    assert!(message.ends_with("no member is backed up: the store doesn't answer"), "{message}");

    // Another member has taken its place.
    let (from, until) = (text("2026-11-29T18:00:00Z"), text("2026-11-29T20:00:00Z"));
    world.pods[1].backup =
        Some(BackupReport { from: from.clone(), until, ..BackupReport::default() });
    let span = "from 2026-11-29T18:00:00Z to 2026-11-29T20:00:00Z";
    world.assert_condition("BackupReady", "True", span);

    world.pods[1].backup.as_mut().unwrap().expiry_error = text("403 AccessDenied");
    world.assert_condition("BackupReady", "True", "can't expire: 403 AccessDenied");
    assert_eq!(world.condition("BackupReady").reason, "ExpiryFailed");

    // It fails, too, right after an upload.
    world.pods[1].backup.as_mut().unwrap().error = text("the store's endpoint is invalid");
    let ConditionState { status, message, .. } = world.condition("BackupReady");
    assert_eq!(status, "False", "{message}");
    assert!(message.starts_with("no member is backed up"), "{message}");

    world.pods[1].backup =
        Some(BackupReport { from, until: text("2026-11-29T19:50:00Z"), ..BackupReport::default() });
    let ConditionState { status, reason, message } = world.condition("BackupReady");
    assert_eq!(status, "False", "{message}");
    assert_eq!(reason, "BackupFailed", "{message}");
    assert!(message.starts_with("nothing after 2026-11-29T19:50:00Z"), "{message}");
    assert!(message.contains("answer"), "{message}");
    assert!(world.decide().status.condition("BackupVerified").is_none());

    for (verified, expected) in
        [("2026-11-22T21:00:00Z", "True"), ("2026-11-21T20:00:00Z", "False")]
    {
        world.pods[0].backup =
            Some(BackupReport { verified: text(verified), ..BackupReport::default() });
        world.assert_condition("BackupVerified", expected, verified);
    }

    // It is uploaded so seldom, or only once a day.
    for period in ["1h", "0s"] {
        world.etcd.spec.backup.delta_snapshot_period = text(period);
        assert_eq!(world.condition("BackupReady").status, "True", "{period}");
    }
}

#[test]
fn volumes_have_a_condition() {
    let mut world = World::running(&three());
    report_mut(&mut world.pods[1]).volume = Volume::Unreadable("half a log".to_owned());
    let ConditionState { status, message, .. } = world.condition("DataVolumesReady");
    assert_eq!((status.as_str(), message.as_str()), ("False", "the volume of main-1: half a log"));

    world.pods[1].report_state = ReportState::Missing;
    world.assert_condition("DataVolumesReady", "Unknown", "main-1");
}

#[test]
fn last_operation_shows_what_the_controller_does() {
    let mut world = World::settled(&three());
    let state = |world: &World| world.decide().status.last_operation.unwrap();
    let reconciling = state(&world);
    assert_eq!(
        (&*reconciling.kind, &*reconciling.state, &*reconciling.run_id),
        ("Reconcile", "Succeeded", "generation-2")
    );

    world.write_errors.push(SyncError::new(SyncErrorCode::Render, "x"));
    assert_eq!(state(&world).state, "Error");
    world.write_errors.clear();
    world.etcd.is_terminating = true;
    let deleting = state(&world);
    assert_eq!((&*deleting.kind, &*deleting.state), ("Delete", "Processing"));
}

/// The number is stored next to the configuration, where a change doesn't restart a pod.
#[test]
fn the_highest_number_of_starts_is_kept() {
    let mut world = World::running(&three());
    let starts = |world: &World| {
        crate::base::member::Starts::read(world.object_text("main-config", "starts.json")).unwrap()
    };
    let set = |world: &mut World, number| {
        report_mut(&mut world.pods[1]).volume =
            Volume::Data { member: MemberId(1), cluster: ClusterId(9), starts: number };
        // Storing the number doesn't count as an update.
        assert_eq!(world.decide().status.phase.as_deref(), Some("Running"));
        world.settle();
    };

    world.record("9");
    world.settle();
    let before = world.objects.iter().find(|object| object.kind == Kind::StatefulSet).cloned();
    for (reported, retained_image) in [(5, 5), (3, 5)] {
        set(&mut world, reported);
        assert_eq!(starts(&world).of("main-1").unwrap().starts, retained_image);
    }

    // The last report of a pod that was gone before the controller reconciled its Etcd.
    let last = SeenStarts { member: MemberId(1), starts: 5, committed: 812 };
    world.last_reports.push(("main-1".to_owned(), last));
    world.settle();

    assert_eq!(starts(&world).of("main-1"), Some(last));
    let after = world.objects.iter().find(|object| object.kind == Kind::StatefulSet).cloned();
    assert_eq!(before, after);
}

#[test]
fn members_of_other_joining_etcds_are_listed() {
    let mut world = World::new(&joining());
    let members = [("other-0", "http://o:2380"), ("src-0", "http://not-what-the-spec-says:2380")];
    let members = members.map(|(name, url)| (name.to_owned(), vec![url.to_owned()]));
    world.related_etcds.push(RelatedEtcd {
        etcd: "other/other".to_owned(),
        members: members.into(),
        ..RelatedEtcd::default()
    });
    world.make();

    let config: Config =
        serde_json::from_str(world.object_text("main-config", Config::KEY)).unwrap();
    let listed = config.source.unwrap().members;
    assert_eq!(listed["other-0"], ["http://o:2380"]);
    assert_eq!(listed["src-0"], ["http://10.0.0.1:2380"], "the spec's word counts");
}

#[test]
fn object_of_another_owner_is_kept_and_reported() {
    let mut world = World::new(&three());
    for object in &mut world.objects {
        if object.name == "main-peer" {
            *object.json_mut() = json!({"metadata": {"labels": {"theirs": "yes"}}});
        }
    }

    // The controller doesn't create pods that would depend on an object of another owner.
    world.objects.retain(|object| object.kind != Kind::StatefulSet);
    let decision = world.decide();
    assert_eq!(decision.writes, []);

    let [error] = &decision.status.last_errors[..] else {
        panic!("{:?}", decision.status.last_errors)
    };
    assert_eq!(error.code, "ERR_FOREIGN_OBJECT");
    assert!(
        error.description.contains("kubectl delete service main-peer -n shop"),
        "{}",
        error.description
    );
    assert!(decision.events.iter().any(|event| event.is_warning));
    assert_eq!(decision.status.observed_generation, None);
}

#[test]
fn a_foreign_change_is_fixed_by_uid() {
    let mut world = World::recorded(&three());
    let at = world.objects.iter().position(|object| object.name == "main-client").unwrap();
    world.objects[at].json_mut()["spec"]["ports"][0]["port"] = 1.into();

    assert_writes!(
        world.decide().writes,
        [Write::Apply { kind: Kind::Service, uid: Some(uid), .. }] if uid == "uid-main-client"
    );
}

/// For example those that are left because their Etcd was deleted without its finalizer.
#[test]
fn objects_of_an_earlier_etcd_are_adopted_only_if_they_fit() {
    let mut world = World::recorded(&three());
    world.etcd.uid = "later".to_owned();
    for object in &mut world.objects {
        object.json_mut()["metadata"]["labels"] =
            json!(crate::controller::render::common_labels("main"));
    }
    let writes = world.decide().writes;
    assert_eq!(writes.len(), world.objects.len());
    assert!(writes.iter().all(|write| matches!(write, Write::Adopt(..))), "{writes:?}");

    world.etcd.spec.volume_claim_template = Some("other".to_owned());
    let Reconciled { writes, status, .. } = world.decide();
    assert_eq!(writes, []);
    let errors: Vec<&str> =
        status.last_errors.iter().map(|error| error.description.as_str()).collect();
    assert!(errors[0].contains(r#"which had spec.volumeClaimTemplate "main""#), "{errors:?}");
}

#[test]
fn restored_role_binding_gets_its_missing_role_first() {
    let mut world = World::recorded(&three());
    world.objects.retain(|object| object.kind != Kind::Role);
    let binding = world.objects.iter_mut().find(|object| object.kind == Kind::RoleBinding).unwrap();
    binding.json_mut()["metadata"]["annotations"][crate::controller::render::BELONGS_TO] =
        "earlier".into();
    binding.json_mut()["metadata"]["labels"] =
        json!(crate::controller::render::common_labels("main"));
    let writes = world.decide().writes;
    assert!(matches!(writes[0], Write::Apply { kind: Kind::Role, .. }), "{writes:?}");
}
