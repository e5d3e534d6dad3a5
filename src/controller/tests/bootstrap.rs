//! Tests how a cluster is bootstrapped.

use super::*;
use crate::controller::plan::Risk;

#[test]
fn new_etcd_gets_finalizer_before_objects() {
    let mut world = World::new(&three());
    world.objects.clear();
    world.pods.clear();
    world.etcd.finalizers.clear();

    assert_eq!(world.decide().writes, [Write::AddFinalizer]);
    world.etcd.finalizers.push(LEAVE_FINALIZER.to_owned());
    let steps = world.decide().writes;
    assert_eq!(steps.len(), 9);
    assert!(steps.iter().all(|step| matches!(step, Write::Apply { uid: None, .. })), "{steps:?}");
}

#[test]
fn permit_is_granted_after_attempt_is_recorded() {
    let mut world = World::new(&three());
    let first = world.decide();
    assert_eq!((first.status.bootstrap_attempt, first.writes.len()), (Some(1), 0));
    assert!(first.events.iter().any(|event| event.reason == "BootstrapStarted"));

    let steps = world.settle();
    let token = "5d1c/1".to_owned();
    assert_eq!(
        given(&steps),
        ["main-0", "main-1", "main-2"].map(|pod| (pod.to_owned(), token.clone()))
    );

    let Write::GrantBootstrap(_, permit) = &steps[0] else { panic!("{steps:?}") };
    assert_eq!(permit.initial_cluster.split(',').count(), 3);
    for pod in &mut world.pods {
        pod.permit = Some(HeldPermit::Valid(permit.clone()));
    }
    assert_eq!(world.settle(), [], "it is given");
}

#[test]
fn unready_pod_blocks_permit_and_is_named() {
    let cases: [(&str, Change); 9] = [
        ("main-1 has no pod yet", |world| drop(world.pods.remove(1))),
        ("main-1 has not reported yet", |world| world.pods[1].report_state = ReportState::Missing),
        ("main-1 can't be scheduled: no node", |world| {
            (world.pods[1].report_state, world.pods[1].trouble) =
                (ReportState::Stale, Some("can't be scheduled: no node".to_owned()));
        }),
        ("main-1 is terminating", |world| world.pods[1].is_terminating = true),
        ("main-1 reports what doesn't count: x", |world| {
            world.pods[1].report_state = ReportState::Invalid("x".to_owned());
        }),
        ("main-1: because of ApiServer", |world| {
            report_mut(&mut world.pods[1]).waiting = waits(WaitReason::ApiServer);
        }),
        ("main-1 is about to start", |world| report_mut(&mut world.pods[1]).waiting = None),
        ("main-1 has a volume that can't be read", |world| {
            (report_mut(&mut world.pods[1]).volume, report_mut(&mut world.pods[1]).waiting) =
                (Volume::Unreadable("half".to_owned()), None);
        }),
        ("main-1: because of AwaitingBootstrap", |world| {
            report_mut(&mut world.pods[1]).volume =
                Volume::Data { member: MemberId(1), cluster: ClusterId(1), starts: 1 };
        }),
    ];
    for (expected, hinder) in cases {
        let mut world = World::new(&three());
        hinder(&mut world);
        assert_eq!(given(&world.settle()), [], "{expected}");
        assert_eq!(world.etcd.status.bootstrap_attempt, None, "{expected}");
        let ConditionState { message, .. } = world.condition("Ready");
        assert!(
            message.contains(expected) || message.contains("no member"),
            "{expected}: {message}"
        );
    }
}

#[test]
fn no_permit_if_cluster_exists_or_existed() {
    let cases: [(&str, Value, Change); 6] = [
        ("recorded", three(), |world| world.record("9")),
        ("recorded, unreadably", three(), |world| world.record("x")),
        ("joining", joining(), |_| {}),
        ("members once", three(), |world| {
            world.etcd.status.members = vec![crate::etcd::OwnedMemberStatus::default()];
        }),
        ("joined once, source cleared", three(), |world| {
            world.etcd.status.bootstrap_with_existing_cluster =
                Some(crate::etcd::OwnedSnapshot::default());
        }),
        ("terminating", three(), |world| world.etcd.is_terminating = true),
    ];
    for (case, spec, change) in cases {
        let mut world = World::new(&spec);
        change(&mut world);
        world.make();
        assert_eq!(given(&world.settle()), [], "{case}");
        assert_eq!(world.etcd.status.bootstrap_attempt, None, "{case}");
    }
}

/// An agent reports that it has used its permit before it reports anything else.
#[test]
fn used_permit_blocks_next_attempt() {
    let (mut world, permit) = World::with_the_word();
    let report = report_mut(&mut world.pods[0]);
    (report.used_permit, report.waiting) = (Some(permit.token), None);
    assert_eq!(world.settle(), []);
    assert_eq!(world.etcd.status.bootstrap_attempt, Some(1));

    world.assert_message_has("Ready", "main-0 is about to start");

    // The attempt failed: the volume is still empty, and the agent waits for a permit again.
    report_mut(&mut world.pods[0]).waiting = waits(WaitReason::AwaitingBootstrap);
    world.revoke();
    assert_eq!(world.decide().status.bootstrap_attempt, Some(2));
}

/// Otherwise a member could use an earlier permit after the next attempt has begun, and would stay
/// alone forever.
#[test]
fn no_attempt_begins_before_earlier_permits_are_revoked() {
    let (mut world, _) = World::with_the_word();
    world.pods[1].claim = Some(claim("another"));
    let decision = world.decide();
    assert_eq!(decision.status.bootstrap_attempt, Some(1));
    assert_writes!(
        decision.writes,
        [Write::RevokeBootstrap(_), Write::RevokeBootstrap(_), Write::RevokeBootstrap(_)]
    );

    world.revoke();
    let decision = world.decide();
    assert_eq!((decision.status.bootstrap_attempt, decision.writes.len()), (Some(2), 0));
    assert!(decision.risk > Risk::Reversible, "who has used one meanwhile is seen");
}

/// Returns the pod of a member that has started with its permit and has no quorum yet.
fn started_with(permit: &BootstrapPermit) -> Pod {
    let report = Report {
        role: None,
        members: Vec::new(),
        waiting: waits(WaitReason::CatchingUp),
        used_permit: Some(permit.token.clone()),
        cluster: permit.cluster(),
        volume: Volume::Data { member: MemberId(0), cluster: permit.cluster().unwrap(), starts: 1 },
        ..voter(0).report().unwrap().clone()
    };
    Pod { permit: Some(HeldPermit::Valid(permit.clone())), ..pod(0, report) }
}

/// Two of the three writes conflicted with writes of the kubelet, and the first member has started
/// since.
#[test]
fn permit_is_granted_again_to_members_that_missed_it() {
    let (mut world, permit) = World::with_the_word();
    world.pods[0] = started_with(&permit);
    for ordinal in [1, 2] {
        world.pods[ordinal as usize] = pod(ordinal, report(ordinal));
    }

    let steps = world.settle();
    assert_eq!(
        given(&steps),
        ["main-1", "main-2"].map(|pod| (pod.to_owned(), permit.token.clone()))
    );

    // They don't wait for the ConfigMap, which gets the first member's start in the same
    // reconciliation.
    assert!(matches!(&steps[..2], [Write::Apply {
            kind: Kind::ConfigMap, ..
        }, Write::GrantBootstrap(_, again)] if *again == permit));

    // The controller grants it again although the pod that held it is gone and another pod is new:
    // their volumes are the same.
    world.pods[0].permit = None;
    world.pods[1].uid = "another".to_owned();

    assert_eq!(given(&world.settle()).len(), 2);
    // If volumes were swapped, the permit isn't valid for them.
    let claims = [1, 2].map(|ordinal| world.pods[ordinal].claim.clone());
    (world.pods[1].claim, world.pods[2].claim) = (claims[1].clone(), claims[0].clone());

    assert_eq!(given(&world.settle()), []);
    (world.pods[1].claim, world.pods[2].claim) = claims.into();

    // main-1 may have started on its previous volume, so it must not start as the same member on a
    // new one.
    world.pods[1].claim = Some(claim("another"));
    assert_eq!(given(&world.settle()), [("main-2".to_owned(), permit.token.clone())]);

    let used = Report {
        waiting: waits(WaitReason::EtcdCrashLooping),
        ..started_with(&permit).report().unwrap().clone()
    };
    world.pods[2] = pod(2, used);

    assert_eq!(given(&world.settle()), []);
    // Once the cluster is recorded, a member that isn't in it joins it.
    world.pods[2] = pod(2, report(2));
    world.record(&permit.cluster().unwrap().to_string());
    assert_eq!(given(&world.settle()), []);
}

#[test]
fn members_start_without_first_one_after_its_disk_loss() {
    let (mut world, permit) = World::with_the_word();
    world.pods[0] = started_with(&permit);
    world.settle();
    world.pods = (0..3).map(|ordinal| pod(ordinal, report(ordinal))).collect();
    world.pods[0].claim = Some(claim("another"));

    assert_eq!(
        given(&world.settle()),
        ["main-1", "main-2"].map(|pod| (pod.to_owned(), permit.token.clone()))
    );
}

/// A quorum started, accepted writes, and lost its disks before the cluster was recorded. No new
/// cluster may replace it.
#[test]
fn members_lost_with_their_disks_block_new_cluster() {
    let (mut world, _) = World::with_the_word();
    world.pods = (0..3).map(|ordinal| pod(ordinal, report(ordinal))).collect();
    for ordinal in [0, 1] {
        world.pods[ordinal].claim = Some(claim("another"));
        let seen = SeenStarts { member: MemberId(ordinal as u64), starts: 1, committed: 3 };
        world.last_reports.push((format!("main-{ordinal}"), seen));
    }

    let steps = world.settle();
    assert!(
        given(&steps).iter().all(|(pod, token)| pod == "main-2" && token == "5d1c/1"),
        "{steps:?}"
    );
    assert_eq!(world.etcd.status.bootstrap_attempt, Some(1));

    world.assert_message_has("Ready", "the PVCs of main-0, main-1 were replaced");
}

#[test]
fn attempt_is_valid_only_for_its_volumes() {
    let (mut world, _) = World::with_the_word();
    assert_eq!(world.etcd.status.bootstrap_volumes, ["claim-0", "claim-1", "claim-2"]);
    world.pods[1].claim = Some(claim("another"));
    world.revoke();

    assert_eq!(
        world.decide().status.bootstrap_attempt,
        Some(2),
        "its member may have voted by the first"
    );
    world.pods[1].claim = None;
    assert_eq!(given(&world.settle()), []);
    world.assert_message_has("Ready", "the PVC of main-1 is not seen yet");
}

/// The claims were replaced before the members had a quorum.
#[test]
fn bootstrap_without_quorum_names_how_to_restart() {
    let (mut world, permit) = World::with_the_word();
    world.pods[0] = started_with(&permit);
    world.settle();
    assert_eq!(world.etcd.status.phase.as_deref(), Some("Bootstrapping"));

    let ready_message = |world: &World| world.condition("Ready").message;
    assert!(
        !ready_message(&world).contains("kubectl delete"),
        "the others have the word still: {}",
        ready_message(&world)
    );

    for ordinal in [1, 2] {
        let waiting = Report { waiting: waits(WaitReason::AwaitingBootstrap), ..report(ordinal) };
        world.pods[ordinal as usize] =
            Pod { claim: Some(claim("another")), ..pod(ordinal, waiting) };
    }

    assert_eq!(given(&world.settle()), [], "nobody knows who has followed it");
    let message = ready_message(&world);
    assert!(message.contains("the PVCs of main-1, main-2 were replaced"), "{message}");
    let delete = "\"Retain\"}}' && kubectl delete etcd main -n shop && kubectl delete pvc -n shop ";
    assert!(message.contains(delete), "{message}");
    assert_eq!(world.etcd.status.phase.as_deref(), Some("Bootstrapping"));

    world.record("9");
    assert!(!ready_message(&world).contains("kubectl delete"));
}

#[test]
fn deletion_of_an_earlier_etcds_data_is_never_advised() {
    for attempt in [None, Some(1)] {
        let (mut world, permit) = World::with_the_word();
        world.etcd.status.bootstrap_attempt = attempt;
        world.pods = vec![started_with(&permit), pod(1, report(1)), pod(2, report(2))];
        for pod in &mut world.pods {
            pod.claim = Some(claim("earlier"));
        }

        world.settle();
        let status = json!(world.etcd.status).to_string();
        assert!(!status.contains("kubectl delete pvc"), "{status}");
    }
}

#[test]
fn used_permit_is_never_granted_again() {
    let mut world = World::new(&three());
    world.etcd.status.bootstrap_attempt = Some(1);
    let permit = BootstrapPermit {
        token: "5d1c/1".to_owned(),
        initial_cluster: "old".to_owned(),
        restore: None,
    };
    world.pods[0].permit = Some(HeldPermit::Valid(permit));
    report_mut(&mut world.pods[2]).used_permit = Some("5d1c/4".to_owned());

    // The permit was granted for another cluster. The next attempt gets a number above all known
    // ones.
    assert_writes!(world.settle(), [Write::RevokeBootstrap(pod)] if pod.name == "main-0");

    world.pods[0].permit = None;
    assert_eq!(world.decide().status.bootstrap_attempt, Some(5));
    assert_eq!(given(&world.settle()).len(), 3);

    // All agents have used the permit, but their volumes are still empty.
    for pod in &mut world.pods {
        report_mut(pod).used_permit = Some("5d1c/5".to_owned());
    }
    assert_eq!(world.decide().status.bootstrap_attempt, Some(6));
}

/// Returns a world whose Etcd asks for a backup.
fn restoring(moment: &str, store: &Value) -> World {
    let mut world = World::new(&json!({"replicas": 3, "backup": {"store": store}}));
    world.etcd.annotations.insert(crate::etcd::RESTORE.to_owned(), moment.to_owned());
    world.make();
    first_data::report_listing(&mut world.pods[0], crate::base::member::StoreListing::Empty);
    world
}

#[test]
fn prefix_of_the_original_counts_for_the_first_start_alone() {
    let store = json!({"provider": "aws", "container": "backups", "prefix": "copy"});
    let mut world = restoring("2026-11-29 15:05:00 +01:00", &store);
    world.etcd.annotations.insert(crate::etcd::RESTORE_PREFIX.to_owned(), "original".to_owned());
    let steps = world.settle();
    let Write::GrantBootstrap(_, permit) = &steps[0] else { panic!("{steps:?}") };

    assert_eq!(permit.restore.as_ref().unwrap().store, "s3://backups/original");
    assert_eq!(
        crate::controller::render::backup_store(&world.etcd).unwrap().url,
        "s3://backups/copy"
    );
}

#[test]
fn backup_is_recovered_by_the_first_member_alone() {
    let store = json!({
        "provider": "aws",
        "container": "backups",
        "prefix": "shop/main",
        "secretRef": {"name": "s"}
    });
    let mut world = restoring("2026-11-29T14:05:00Z", &store);
    let steps = world.settle();
    assert_eq!(given(&steps), [("main-0".to_owned(), "5d1c/1".to_owned())]);
    let Write::GrantBootstrap(_, permit) = &steps[0] else { panic!("{steps:?}") };
    assert_eq!(permit.initial_cluster, "main-0=http://main-0.main-peer.shop.svc:2380");
    let restore = permit.restore.clone().unwrap();
    assert_eq!(
        (restore.store.as_str(), restore.moment.as_str()),
        ("s3://backups/shop/main", "2026-11-29T14:05:00Z")
    );
    assert_eq!(world.etcd.status.bootstrap_volumes, ["claim-0"]);

    // While it is recovered, no other pod gets a permit, and the condition shows how far it is.
    world.pods[0].permit = Some(HeldPermit::Valid(permit.clone()));
    report_mut(&mut world.pods[0]).waiting = waits(WaitReason::Restoring);
    assert_eq!(world.settle(), []);
    assert_eq!(world.condition("Ready").message, "main-0: because of Restoring [Restoring]");

    // Another moment needs another permit. This one is unused, so that it is the same attempt.
    world.etcd.annotations.insert(crate::etcd::RESTORE.to_owned(), "latest".to_owned());
    world.revoke();
    assert_eq!(given(&world.settle()), [("main-0".to_owned(), "5d1c/1".to_owned())]);

    // The other members join the cluster that has begun, and none bootstraps.
    world.pods[0] = voter(0);
    report_mut(&mut world.pods[0]).members = list(&["main-0"]);
    let steps = world.decide().writes;
    let bootstraps =
        |step: &Write| matches!(step, Write::GrantBootstrap(..) | Write::RevokeBootstrap(_));
    assert!(steps.contains(&Write::RecordCluster(ClusterId(9))), "{steps:?}");
    assert!(!steps.iter().any(bootstraps), "{steps:?}");
}

#[test]
fn no_empty_cluster_begins_in_place_of_a_backup_that_is_not_named_well() {
    let store = json!({"provider": "aws", "container": "backups", "prefix": "shop/main"});
    for (moment, store, words) in [
        ("yesterday", store, "is \"yesterday\": write latest"),
        ("latest", json!({"prefix": ""}), "spec.backup.store of main names no store"),
        (
            "latest",
            json!({"provider": "swift", "prefix": ""}),
            "spec.backup.store of main names no store",
        ),
    ] {
        let mut world = restoring(moment, &store);
        assert_eq!(world.settle(), []);
        world.assert_message_has("Ready", words);
    }
}

#[test]
fn members_keep_the_access_to_a_backup_until_they_change_anyway() {
    let store = json!({
        "provider": "aws",
        "container": "backups",
        "prefix": "shop/main",
        "secretRef": {"name": "s"}
    });
    let mut world = restoring("latest", &store);
    world.pods = (0..3).map(voter).collect();
    world.record("9");

    let applied = |world: &World| {
        let steps = world.decide().writes;
        steps.into_iter().find_map(|step| match step {
            Write::Apply { kind: Kind::StatefulSet, object, .. } => Some(object),
            _ => None,
        })
    };

    let can_restore = |set: &Value| {
        crate::controller::render::can_restore(&to_pod_spec(&set["spec"]["template"]))
    };
    assert!(can_restore(world.first(Kind::StatefulSet)));
    assert_eq!(applied(&world), None);

    world.etcd.annotations.clear();
    assert_eq!(applied(&world), None, "the annotation has no effect any more");
    world.etcd.spec.replicas = 5;
    assert!(applied(&world).is_some_and(|set| can_restore(&set)), "more members restart none");

    world.etcd.spec.etcd.image = Some("etcd:v3.6.5".to_owned());
    assert!(applied(&world).is_some_and(|set| !can_restore(&set)));
}

/// A member may have started by its permit, and not have reported that yet.
#[test]
fn peer_urls_stay_once_a_permit_is_granted() {
    let changes =
        [json!({"etcd": {"serverPort": 12380}}), json!({"security": {"peerAutoTLS": true}})];
    for mut spec in changes {
        let (mut world, _) = World::with_the_word();
        spec["replicas"] = 3.into();
        world.etcd.spec = etcd(&spec).spec;
        world.make();
        assert_eq!(
            world.config().unwrap().peer_urls(0),
            ["http://main-0.main-peer.shop.svc:2380"],
            "{spec}"
        );
    }
}

#[test]
fn no_cluster_is_bootstrapped_next_to_further_pvcs() {
    let mut world = World::new(&json!({"replicas": 1}));
    world.bound_claims = [0, 1, 2].map(|ordinal| (ordinal, claim(&ordinal.to_string()))).into();

    assert_eq!(world.settle(), []);
    assert_eq!(world.etcd.status.bootstrap_attempt, None);
    let message = world.condition("Stalled").message;
    let (keep, empty) = message.split_once("--replicas=3").unwrap();
    assert!(!keep.contains("delete"), "{message}");
    assert!(empty.ends_with("kubectl delete pvc -n shop main-1 main-2"), "{message}");

    world.bound_claims.retain(|ordinal, _| *ordinal == 0);
    assert_eq!(given(&world.settle()).len(), 1);
}

#[test]
fn pvc_of_a_scale_in_before_the_bootstrap_delays_nothing() {
    for (created, attempt) in [("2026-11-29T19:59:59Z", None), ("2026-11-29T20:00:00Z", Some(1))] {
        let mut world = World::new(&json!({"replicas": 1}));
        let set = world.objects.iter_mut().find(|object| object.kind == Kind::StatefulSet).unwrap();
        set.json_mut()["metadata"]["creationTimestamp"] = json!("2026-11-29T20:00:00Z");
        set.json_mut()["metadata"]["generation"] = json!(2);
        set.json_mut()["status"]["observedGeneration"] = json!(2);
        world.bound_claims.insert(1, Claim { created: created.parse().ok(), ..claim("1") });

        assert_eq!(world.decide().status.bootstrap_attempt, attempt, "{created}");
    }
}
