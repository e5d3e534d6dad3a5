//! Tests volumes that grow, and pods that get other CPU and memory while they run.

use super::*;
use crate::controller::render::POD_HASH;

/// Changes a pod as the API server has it.
type Edit = fn(&mut Value);

/// Returns a running cluster that wants volumes of this size, and has volumes of 16Gi.
fn wanting(size: &str) -> World {
    let mut world = World::recorded(&json!({"replicas": 3, "storageCapacity": size}));
    world.etcd.status = world.decide().status;
    world.make();
    world
}

fn grown(world: &World) -> Option<(String, String)> {
    match &world.decide().writes[..] {
        [] => None,
        [Write::GrowVolume { claim, size, .. }] => Some((claim.name.clone(), size.clone())),
        other => panic!("{other:?}"),
    }
}

fn claim_of(world: &mut World, ordinal: usize) -> &mut Claim {
    world.pods[ordinal].claim.as_mut().unwrap()
}

#[test]
fn volumes_grow_one_at_a_time_and_the_leaders_last() {
    let mut world = wanting("32Gi");
    for ordinal in [1, 2, 0] {
        let name = format!("main-claim-{ordinal}");
        assert_eq!(grown(&world), Some((name.clone(), "32Gi".to_owned())));
        claim_of(&mut world, ordinal).requested = "32Gi".to_owned();
        assert_eq!(grown(&world), None, "one at a time");

        let ConditionState { status, message, .. } = world.condition("AllMembersUpdated");
        assert_eq!(
            (status.as_str(), message),
            ("False", format!("the volume of main-{ordinal} grows to 32Gi"))
        );
        claim_of(&mut world, ordinal).capacity = Some("32Gi".to_owned());
    }

    assert_eq!(grown(&world), None);
    assert_eq!(world.condition("AllMembersUpdated").status, "True");
}

/// A full disk may be why no member serves.
#[test]
fn volumes_grow_without_quorum() {
    let mut world = wanting("32Gi");
    world.pods.iter_mut().for_each(|pod| pod.is_ready = false);
    assert_eq!(grown(&world).unwrap().0, "main-claim-1");
}

#[test]
fn volume_on_a_lost_node_holds_the_others_up_for_a_while_only() {
    let mut world = wanting("32Gi");
    let pending = claim_of(&mut world, 1);
    (pending.requested, pending.awaits_node) =
        ("32Gi".to_owned(), Some("2026-11-29T20:01:00Z".parse().unwrap()));

    assert_eq!(grown(&world), None);
    claim_of(&mut world, 1).awaits_node = Some("2026-11-29T19:59:00Z".parse().unwrap());
    assert_eq!(grown(&world).unwrap().0, "main-claim-2");
}

/// One claim may be of another class than the others.
#[test]
fn rejected_growth_is_told_and_hinders_nothing_else() {
    let mut world = wanting("32Gi");
    let why = "only dynamically provisioned pvc can be resized";
    world.write_errors = vec![SyncError::new(SyncErrorCode::GrowVolume(1), why)];
    let ordinals = |steps: &[Write]| -> Vec<u32> {
        let ordinal = |step: &Write| match step {
            Write::GrowVolume { ordinal, .. } => Some(*ordinal),
            _ => None,
        };
        steps.iter().filter_map(ordinal).collect()
    };

    assert_eq!(ordinals(&world.decide().writes), [2, 1], "the next, and the rejected one again");
    world.write_errors =
        (0..3).map(|ordinal| SyncError::new(SyncErrorCode::GrowVolume(ordinal), why)).collect();
    world.assert_condition("Supported", "False", "main-1 stays 16Gi: only dynamically");
    assert_eq!(world.condition("AllMembersUpdated").status, "True");
    assert_eq!(world.decide().status.last_errors, []);

    world.pods.iter_mut().for_each(|pod| pod.revision = "main-old".to_owned());
    let steps = world.decide().writes;
    assert!(matches!(steps[0], Write::ReplacePod { .. }), "{steps:?}");
    assert_eq!(ordinals(&steps).len(), 3, "{steps:?}");
}

#[test]
fn driver_that_fails_harms_one_member() {
    let mut world = wanting("32Gi");
    world.pods[1].created = Some("2026-11-29T19:00:00Z".parse().unwrap());
    let failing = claim_of(&mut world, 1);
    failing.requested = "32Gi".to_owned();
    failing.awaits_node = Some("2026-11-29T19:30:00Z".parse().unwrap());
    failing.error = Some("resize2fs has failed".to_owned());

    assert_eq!(world.decide().writes, [], "neither another volume nor another pod");
    assert!(
        world
            .condition("AllMembersUpdated")
            .message
            .ends_with("grows to 32Gi: resize2fs has failed")
    );
}

#[test]
fn too_large_request_can_be_lowered_until_the_volume_has_grown() {
    let mut world = wanting("20Gi");
    claim_of(&mut world, 2).requested = "10Ti".to_owned();
    assert_eq!(grown(&world), Some(("main-claim-2".to_owned(), "20Gi".to_owned())));
    claim_of(&mut world, 2).capacity = Some("10Ti".to_owned());
    for ordinal in [0, 1] {
        claim_of(&mut world, ordinal).requested = "20Gi".to_owned();
        claim_of(&mut world, ordinal).capacity = Some("20Gi".to_owned());
    }
    assert_eq!(grown(&world), None);
    world.assert_message_has("Supported", "main-2 stays 10Ti: volumes can't shrink");

    // A request that can't be lowered any more keeps nothing waiting.
    claim_of(&mut world, 2).capacity = Some("20Gi".to_owned());
    assert_eq!(grown(&world), None);
    assert_eq!(world.condition("AllMembersUpdated").status, "True");
    world.assert_message_has("Supported", "goes on requesting 10Ti");
}

#[test]
fn driver_that_grows_only_unmounted_volumes_gets_another_pod() {
    let mut world = wanting("32Gi");
    for ordinal in 0..3 {
        let pending = claim_of(&mut world, ordinal);
        pending.requested = "32Gi".to_owned();
        pending.awaits_node = Some("2026-11-29T20:04:00Z".parse().unwrap());
        world.pods[ordinal].created = Some("2026-11-29T20:00:00Z".parse().unwrap());
    }

    assert_writes!(
        world.decide().writes,
        [Write::ReplacePod { pod, because }]
            if pod.name == "main-2" && because.contains("mounted again")
    );

    // The leader is the last one. It awaits no changed CA.
    for follower in [1, 2] {
        claim_of(&mut world, follower).awaits_node = None;
    }
    assert_writes!(world.decide().writes, [Write::ReplacePod { pod, .. }] if pod.name == "main-0");
}

/// Returns a running cluster whose pods have 1 CPU and 1Gi, and whose spec has changed since.
fn resized(resources: &Value, change: Edit) -> World {
    let spec = |resources: &Value| json!({"replicas": 3, "etcd": {"resources": resources}});
    let mut before = json!({"requests": {"cpu": "1", "memory": "1Gi"}});

    // A first limit would also change the init container.
    if resources["limits"].is_object() {
        before["limits"] = json!({"memory": "1Gi"});
    }

    let mut world = World::recorded(&spec(&before));
    world.etcd.status = world.decide().status;
    let mut pod = world.first(Kind::StatefulSet)["spec"]["template"].clone();
    pod["status"] = json!({"observedGeneration": 1});
    change(&mut pod);

    for member in &mut world.pods {
        (member.revision, member.outdated_object) = ("main-old".to_owned(), Some(to_whole(&pod)));
    }

    world.etcd.spec.etcd.resources = serde_json::from_value(resources.clone()).unwrap();
    world.make();
    world
}

fn edit(world: &mut World, ordinal: usize, change: impl FnOnce(&mut Value)) {
    let pod = world.pods[ordinal].outdated_object.as_mut().unwrap();
    let mut changed = pod.to_json();
    change(&mut changed);
    *pod = to_whole(&changed);
}

#[test]
fn cpu_and_memory_change_without_a_restart_one_pod_at_a_time() {
    let wanted = json!({"requests": {"cpu": "2", "memory": "1Gi"}});
    let mut world = resized(&wanted, |_| {});
    for ordinal in [2, 1, 0] {
        let steps = world.decide().writes;
        // If the spec goes back now, the pod must not count as updated.
        assert_writes!(steps, [Write::MarkRevision(_, revision)] if revision == "resizing");

        world.pods[ordinal].revision = "resizing".to_owned();
        let steps = world.decide().writes;
        let [Write::ResizePod { pod, containers }] = &steps[..] else { panic!("{steps:?}") };

        assert_eq!(pod.name, format!("main-{ordinal}"));
        assert_eq!(
            (&containers[0]["name"], &containers[0]["resources"]["requests"]),
            (&json!("etcd"), &wanted["requests"])
        );

        edit(&mut world, ordinal, |pod| {
            pod["spec"]["containers"][0]["resources"] = wanted.clone();
            pod["status"]["conditions"] =
                json!([{"type": "PodResizeInProgress", "status": "True"}]);
        });

        assert_eq!(world.decide().writes, [], "one at a time");
        assert_eq!(world.condition("AllMembersUpdated").status, "False");
        edit(&mut world, ordinal, |pod| pod["status"]["conditions"] = Value::Null);
        assert_writes!(
            world.decide().writes,
            [Write::MarkRevision(_, revision)] if revision == TEMPLATE
        );

        world.pods[ordinal].revision = TEMPLATE.to_owned();
    }

    assert_eq!(world.condition("AllMembersUpdated").status, "True");
}

#[test]
fn pod_that_can_not_be_resized_is_replaced() {
    let more = json!({"requests": {"cpu": "2", "memory": "1Gi"}});
    let cases: [(&str, Edit); 7] = [
        ("another command", |pod| pod["spec"]["containers"][0]["command"] = json!(["other"])),
        ("something that isn't rendered any more", |pod| {
            pod["metadata"]["annotations"][POD_HASH] = "other".into();
        }),
        ("a limit that has to go", |pod| {
            pod["spec"]["containers"][0]["resources"]["limits"] = json!({"memory": "2Gi"});
        }),
        ("no room on its node", |pod| {
            pod["spec"]["containers"][0]["resources"] =
                json!({"requests": {"cpu": "2", "memory": "1Gi"}});
            pod["status"]["conditions"] =
                json!([{"type": "PodResizePending", "status": "True", "reason": "Infeasible"}]);
        }),
        ("a node that has waited for long", |pod| {
            pod["spec"]["containers"][0]["resources"] =
                json!({"requests": {"cpu": "2", "memory": "1Gi"}});
            pod["status"]["conditions"] = json!([{"type": "PodResizePending", "status": "True", "reason": "Deferred",
                "lastTransitionTime": "2026-11-29T20:04:00Z"}]);
        }),
        ("a kubelet that can't be followed", |pod| pod["status"] = json!({})),
        ("an annotation of kubectl rollout restart", |_| {}),
    ];

    for (at, (why, change)) in cases.into_iter().enumerate() {
        let mut world = resized(&more, change);
        if at == 6 {
            let mut set = world.first_mut(Kind::StatefulSet);
            let pod = &mut set["spec"]["template"];
            pod["metadata"]["annotations"]["kubectl.kubernetes.io/restartedAt"] = "now".into();
        }

        let steps = world.decide().writes;
        assert!(
            matches!(&steps[..], [Write::ReplacePod { pod, .. }] if pod.name == "main-2"),
            "{why}: {steps:?}"
        );
    }
}

#[test]
fn pod_is_replaced_only_if_the_api_server_never_resizes_it() {
    let mut world = resized(&json!({"requests": {"cpu": "2", "memory": "1Gi"}}), |_| {});
    world.pods.iter_mut().for_each(|pod| pod.revision = "resizing".to_owned());
    world.write_errors = vec![SyncError::new(SyncErrorCode::ResizePod, "exceeded quota")];
    let decision = world.decide();
    assert_writes!(decision.writes, [Write::ResizePod { .. }]);
    assert_eq!(decision.status.last_errors[0].description, "exceeded quota");

    world.write_errors =
        vec![SyncError::new(SyncErrorCode::ResizeUnsupported, "pods/resize isn't found")];
    let decision = world.decide();
    assert_writes!(decision.writes, [Write::ReplacePod { .. }]);
    assert_eq!(decision.status.last_errors, []);
}

/// The API server derives a request from a limit only when it creates a pod.
#[test]
fn raised_limit_raises_the_request_that_it_implies() {
    let mut world =
        resized(&json!({"requests": {"cpu": "1"}, "limits": {"memory": "2Gi"}}), |pod| {
            let implied =
                json!({"requests": {"cpu": "1", "memory": "1Gi"}, "limits": {"memory": "1Gi"}});
            pod["spec"]["containers"][0]["resources"] = implied;
        });
    world.pods.iter_mut().for_each(|pod| pod.revision = "resizing".to_owned());

    let steps = world.decide().writes;
    let [Write::ResizePod { containers, .. }] = &steps[..] else { panic!("{steps:?}") };
    let resized = json!({"requests": {"cpu": "1", "memory": "2Gi"}, "limits": {"memory": "2Gi"}});
    assert_eq!(containers[0]["resources"], resized);
}

#[test]
fn volumes_keep_their_size_without_one_in_the_spec() {
    let mut world = wanting("16Gi");
    world.etcd.spec.storage_capacity = None;
    assert_eq!(world.written_capacity().as_text(), "16Gi", "as while it is hibernated");
    world.claims =
        world.pods.iter().map(|pod| (pod.name.clone(), pod.claim.clone().unwrap())).collect();
    assert_eq!(world.decide().writes, []);

    world.etcd.spec.replace_volumes = true;
    for pod in &mut world.pods[1..] {
        let claim = pod.claim.as_mut().unwrap();
        (claim.requested, claim.capacity) = ("100Gi".to_owned(), Some("100Gi".to_owned()));
        world.claims.insert(pod.name.clone(), claim.clone());
    }
    let decided = world.decide();
    assert_eq!((decided.writes, decided.status.operations), (vec![], vec![]), "grown volumes");

    let new = World::new(&json!({"replicas": 3, "storageCapacity": null}));
    let set = new.objects.iter().find(|object| object.kind == Kind::StatefulSet).unwrap();
    assert_eq!(crate::controller::render::storage(set.as_set().unwrap()).as_deref(), Some("24Gi"));
}

#[test]
fn foreign_service_that_members_do_not_need_hinders_no_update() {
    let mut world = wanting("16Gi");
    let service = world.objects.iter_mut().find(|object| object.name == "main-members").unwrap();
    service.json_mut()["metadata"]["annotations"] = json!({});
    world.pods.iter_mut().for_each(|pod| pod.revision = "main-old".to_owned());

    let decision = world.decide();
    assert_writes!(decision.writes, [Write::ReplacePod { .. }]);
    assert_eq!(decision.status.last_errors[0].code, "ERR_FOREIGN_OBJECT");
}
