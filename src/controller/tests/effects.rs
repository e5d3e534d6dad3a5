//! Holds what admission announces about a change against what the controller then does.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::controller::render::{POD_HASH, backup_store};
use crate::etcd::Field;
use crate::rules::{self, View};

/// Returns the fields that are varied, each with values that are equal in effect and others that aren't. `null` removes one.
fn choices() -> Vec<(&'static str, Value)> {
    let tls = |ca: &str| json!({"tlsCASecretRef": {"name": ca}, "serverTLSSecretRef": {"name": "server"}});
    let clients = |ca: &str| json!({"tlsCASecretRef": {"name": ca}, "serverTLSSecretRef": {"name": "server"}, "clientTLSSecretRef": {"name": "c"}});
    let store =
        |provider: &str, prefix: &str| json!({"provider": provider, "container": "all", "prefix": prefix});
    let source = |names: &[usize]| {
        let member = |at: &usize| json!({"name": format!("src-{at}"), "peerUrls": [format!("http://10.0.0.{at}:2380")]});
        let endpoints: Vec<String> = names.iter().map(|at| format!("http://10.0.0.{at}:2379")).collect();
        json!({"members": names.iter().map(member).collect::<Vec<_>>(), "clientEndpoints": endpoints})
    };
    let sizes = json!([null, {"requests": {"cpu": "50m", "memory": "128Mi"}}, {"requests": {"memory": "1Gi"}},
        {"limits": {"ephemeral-storage": "1Gi"}}]);
    vec![
        ("etcd.bootstrapWithExistingCluster", json!([source(&[1, 2]), source(&[2, 1]), source(&[2]), null])),
        ("replicas", json!([3, 5, 1])),
        ("labels", json!([{"a": "b"}, {"a": "c"}, {"a": "b", "app.kubernetes.io/name": "x"}])),
        ("annotations", json!([null, {}, {"a": "b"}])),
        ("priorityClassName", json!([null, "high"])),
        ("runAsRoot", json!([null, false, true])),
        ("storageCapacity", json!([null, "16384Mi", "12Gi", "20Gi"])),
        ("schedulingConstraints.tolerations", json!([null, [], [{"operator": "Exists"}]])),
        ("sharedConfig.autoCompactionRetention", json!([null, "30m", "1h"])),
        ("etcd.image", json!([null, "etcd:v3.6.5", "etcd:v3.6.6"])),
        ("etcd.quota", json!([null, "8192Mi", "2Gi"])),
        ("etcd.snapshotCount", json!([null, 10_000, 5])),
        (
            "etcd.settings",
            json!([null, {}, {"max-txn-ops": 500}, {"max-txn-ops": "500"}, {"log-level": "warn"}]),
        ),
        ("healthCheck", json!([null, {"periodSeconds": 5}, {"timeoutSeconds": 3}, {"writeCheck": true}])),
        ("etcd.metrics", json!([null, "basic", "extensive"])),
        ("etcd.enableGRPCGateway", json!([null, false, true])),
        ("etcd.defragmentationSchedule", json!([null, "0 3 * * *"])),
        ("etcd.heartbeatDuration", json!([null, "7s"])),
        ("etcd.clientPort", json!([null, 2379, 12379])),
        ("etcd.serverPort", json!([null, 2380, 12380])),
        ("etcd.wrapperPort", json!([null, 9095, 9096])),
        ("etcd.clientService", json!([null, {"labels": {"a": "b"}}])),
        ("etcd.clientUrlTls", json!([null, clients("one"), clients("other")])),
        ("etcd.peerUrlTls", json!([null, tls("one"), tls("other")])),
        (
            "etcd.additionalAdvertisePeerURLs",
            json!([null, [{"memberName": "main-0", "urls": ["http://a.example:2380"]}]]),
        ),
        ("etcd.resources", sizes.clone()),
        ("backup.resources", sizes),
        (
            "backup.store",
            json!([store("S3", "a"), store("aws", "a"), store("S3", "a/"), store("S3", "b"), store("gcp", "a"),
                store("Swift", "a"), {"container": "all", "prefix": "a"}, null]),
        ),
        ("backup.deltaSnapshotPeriod", json!([null, "5s"])),
        ("backup.fullSnapshotSchedule", json!([null, "0 3 * * *"])),
        ("backup.garbageCollectionPolicy", json!([null, "Exponential", "LimitBased"])),
        ("backup.garbageCollectionPeriod", json!([null, "1m", "0s"])),
        ("backup.maxBackupsLimitBasedGC", json!([null, 3])),
        ("backup.port", json!([null, 8081])),
    ]
}

/// Returns the spec that has the value with each of these numbers.
fn spec_of(picks: &[usize]) -> Value {
    let mut spec = json!({"etcd": {}, "backup": {}});
    for ((path, values), pick) in choices().into_iter().zip(picks) {
        let value = &values[pick % values.as_array().unwrap().len()];
        if !value.is_null() {
            *path.split('.').fold(&mut spec, |parent, name| &mut parent[name]) = value.clone();
        }
    }
    spec
}

/// Returns the warnings about a change, or `None` if it is rejected.
fn announced(old: &Value, new: &Value, world: &World) -> Option<Vec<rules::Warning>> {
    let text = |spec: &Value| {
        let metadata = json!({"name": "main", "namespace": "shop", "finalizers": [LEAVE_FINALIZER]});
        json!({"metadata": metadata, "spec": spec, "status": world.etcd.status}).to_string()
    };
    let texts = [text(old), text(new)];
    let [Field::Set(old), Field::Set(new)] =
        texts.each_ref().map(|text| crate::etcd::Etcd::read(text).unwrap())
    else {
        panic!("{texts:?}")
    };
    let settings = rules::Settings { controller_user: Some("controller".to_owned()), ..Default::default() };
    let request = rules::Request::Update { old: &View::new(&old, "shop"), new: &View::new(&new, "shop") };
    let verdict = rules::validate(&request, &settings, "alice");
    verdict.violations.is_empty().then_some(verdict.warnings)
}

fn pod_template(world: &World) -> Value {
    let set = world.objects.iter().find(|object| object.kind == Kind::StatefulSet).unwrap();
    set.object["spec"]["template"].clone()
}

fn list_members(world: &mut World, names: &[String]) {
    let id = |name: &str| {
        name.strip_prefix("main-")
            .map_or_else(|| 100 + u64::from(name.as_bytes()[4]), |at| at.parse().unwrap())
    };
    let member = |name: &String| Listed {
        id: MemberId(id(name)),
        name: name.clone(),
        learner: false,
        unhealthy: false,
    };
    world.pods.iter_mut().for_each(|pod| of(pod).members = names.iter().map(member).collect());
}

/// Takes each member out that the controller asks for, and returns their names.
fn let_members_leave(world: &mut World, mut listed: Vec<String>) -> BTreeSet<String> {
    let mut left = BTreeSet::new();
    loop {
        // `settle` applies nothing while a volume is to grow.
        for _ in 0..2 {
            world.settle();
            world.make();
        }
        let name = world.settle().into_iter().find_map(|step| match step {
            Step::RequestEviction(_, request) => Some(request.name),
            Step::RequestRemoval(pod, _) => Some(pod.name),
            _ => None,
        });
        let Some(name) = name.filter(|name| left.insert(name.clone())) else { return left };
        listed.retain(|other| *other != name);
        list_members(world, &listed);
        if let Some(pod) = world.pods.iter_mut().find(|pod| pod.name == name) {
            (pod.is_ready, pod.removal_requested) = (false, of(pod).id);
            let report = of(pod);
            (report.left, report.role, report.waiting) = (true, None, waits(WaitReason::Removed));
        }
    }
}

/// Returns the lines of the condition `Supported` about changes that can't be carried out.
fn stays(world: &World) -> BTreeSet<&'static str> {
    let (_, _, message) = world.condition("Supported");
    let fields = [
        "spec.etcd.serverPort",
        "spec.etcd.peerUrlTls",
        "spec.etcd.additionalAdvertisePeerURLs",
        "spec.storageCapacity",
    ];
    fields.into_iter().filter(|field| message.contains(&format!("{field}: "))).collect()
}

fn backups_at(etcd: &Etcd) -> Option<String> {
    backup_store(etcd).ok().map(|store| store.url.trim_end_matches('/').to_owned())
}

/// Makes a change, and compares. Returns `false` if admission rejects it.
fn check(old: &Value, new: &Value) -> bool {
    let mut world = World::running(old);
    let capacity = world.etcd.spec.storage_capacity.as_text().into_owned();
    for claim in world.pods.iter_mut().filter_map(|pod| pod.claim.as_mut()) {
        (claim.requested, claim.capacity) = (capacity.clone(), Some(capacity.clone()));
    }
    let sources = world.etcd.spec.source().into_iter().flat_map(|source| &source.members);
    let own = world.pods.iter().map(|pod| pod.name.clone());
    let mut listed: Vec<String> = own.chain(sources.map(|member| member.name.clone())).collect();
    list_members(&mut world, &listed);
    world.record("9");
    assert_eq!(world.settle(), []);
    let Some(warnings) = announced(old, new, &world) else { return false };
    let said = |id: &str| -> String {
        warnings
            .iter()
            .filter(|warning| warning.id == id)
            .flat_map(|warning| [warning.text.as_str(), " "])
            .collect()
    };

    let (before, stored_at) = (pod_template(&world), backups_at(&world.etcd));
    world.etcd.spec = etcd(new).spec;
    // No member leaves before the new ones have joined.
    let added = World::running(new).pods.split_off(world.pods.len().min(world.etcd.spec.replicas as usize));
    listed.extend(added.iter().map(|pod| pod.name.clone()));
    world.pods.extend(added.into_iter().map(|pod| Pod { claim: None, ..pod }));
    list_members(&mut world, &listed);
    let left = let_members_leave(&mut world, listed.clone());
    let after = pod_template(&world);

    let restarts = before["metadata"]["annotations"][POD_HASH] != after["metadata"]["annotations"][POD_HASH];
    assert_eq!(!said("restart").is_empty(), before != after, "{warnings:?}");
    assert_eq!(before != after && !said("restart").contains("other CPU or memory"), restarts, "{warnings:?}");
    let sources = listed.iter().filter(|name| said("leave-source").contains(*name)).cloned();
    let ordinals: Vec<u32> = (0..5).filter(|at| said("scale-in").contains(&format!("main-{at} "))).collect();
    let own = ordinals.first().zip(ordinals.last()).into_iter().flat_map(|(first, last)| *first..=*last);
    assert_eq!(
        sources.chain(own.map(|at| format!("main-{at}"))).collect::<BTreeSet<_>>(),
        left,
        "{warnings:?}"
    );
    assert!(said("edit-after-join").is_empty() || left.iter().all(|name| name.starts_with("main")));
    let ignored = warnings.iter().filter(|warning| warning.id == "change-ignored");
    assert_eq!(
        ignored.filter_map(|warning| warning.field.as_deref()).collect::<BTreeSet<_>>(),
        stays(&world)
    );
    let now_at = backups_at(&world.etcd);
    assert_eq!(!said("backups-stop").is_empty(), stored_at.is_some() && now_at.is_none());
    assert_eq!(!said("store-moved").is_empty(), stored_at.zip(now_at).is_some_and(|(old, new)| old != new));
    true
}

#[test]
fn every_change_of_one_field_does_what_is_announced() {
    let (all, mut accepted) = (choices(), 0);
    for (at, (_, values)) in all.iter().enumerate() {
        let count = values.as_array().unwrap().len();
        let with = |pick: usize| {
            spec_of(
                &(0..all.len())
                    .map(|other| if other == at { pick } else { usize::from(other == 0) * 3 })
                    .collect::<Vec<_>>(),
            )
        };
        for (old, new) in
            (0..count).flat_map(|old| (0..count).map(move |new| (old, new))).filter(|(old, new)| old != new)
        {
            println!("{} -> {}", with(old), with(new));
            accepted += usize::from(check(&with(old), &with(new)));
        }
    }
    println!("{accepted} changes");
    assert!(accepted > 200, "{accepted}");
}

proptest! {
    #[test]
    fn any_change_does_what_is_announced(
        old in prop::collection::vec(0..24_usize, choices().len()),
        changes in prop::collection::vec((0..choices().len(), 0..24_usize), 1..5),
        source in 0..24_usize,
    ) {
        let mut new = old.clone();
        for (at, pick) in changes.into_iter().chain((source % 3 == 0).then_some((0, source / 3))) {
            new[at] = pick;
        }
        check(&spec_of(&old), &spec_of(&new));
    }
}
