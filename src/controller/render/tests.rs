use std::path::PathBuf;
use std::{env, fs};

use serde_json::{Value, json};

use crate::controller::render::inputs::{source_endpoints, storage};
use crate::controller::render::*;
use crate::controller::sample;
use crate::controller::sample::{to_pod_spec, to_typed};

fn installation() -> Installation {
    Installation {
        etcd_image: Some("registry.example/etcd:v3.6.4".to_owned()),
        agent_image: "registry.example/etcd-warden:0.1.0".to_owned(),
        ..Installation::default()
    }
}

#[allow(clippy::needless_pass_by_value, reason = "specs are written where they are used")]
fn etcd(spec: Value) -> Etcd {
    let metadata = json!({"name": "main", "namespace": "shop", "uid": "5d1c"});
    let object = json!({"apiVersion": "v", "kind": "Etcd", "metadata": metadata, "spec": spec});
    Etcd::read(&serde_json::from_value(object).unwrap()).unwrap()
}

/// Renders the objects of a new cluster.
fn rendered(spec: Value) -> Vec<Rendered> {
    rendered_with(spec, |_| {})
}

fn rendered_with(spec: Value, adjust: impl FnOnce(&mut Target)) -> Vec<Rendered> {
    let etcd = etcd(spec);
    let mut target = Target::from_etcd(&etcd);
    adjust(&mut target);
    render_for(&installation(), &etcd, &target).unwrap()
}

fn find(objects: &[Rendered], kind: Kind, name: &str) -> Value {
    objects.iter().find(|object| object.kind == kind && object.name == name).unwrap().object.clone()
}

fn tls(name: &str) -> Value {
    json!({
        "tlsCASecretRef": {"name": format!("{name}-ca"), "dataKey": "bundle.crt"},
        "serverTLSSecretRef": {"name": format!("{name}-server")},
        "clientTLSSecretRef": {"name": format!("{name}-client")},
    })
}

/// The specs whose rendered objects are stored as snapshots, by name.
fn cases() -> Vec<(&'static str, Value)> {
    let source = json!({
        "members": [{
            "name": "src-1",
            "peerUrls": ["https://10.0.0.1:2380", "https://10.0.1.1:2380"]
        },
                    {"name": "src-0", "peerUrls": ["https://10.0.0.0:2380"]}],
        "clientEndpoints": ["https://src-client.other.svc:2379", "https://10.0.0.1:2379"]
    });
    vec![
        ("one", json!({"replicas": 1, "labels": {"app": "etcd"}})),
        ("three", json!({"replicas": 3, "labels": {}})),
        (
            "backup",
            json!({"replicas": 1, "etcd": {"clientUrlTls": tls("client")}, "backup": {
                "store": {
                    "provider": "aws",
                    "container": "backups",
                    "prefix": "etcd/main",
                    "secretRef": {"name": "s3"},
                    "endpointOverride": "https://s3.example:9000",
                },
                "fullSnapshotSchedule": "0 2 * * *",
                "deltaSnapshotPeriod": "1m",
                "deltaSnapshotRetentionPeriod": "72h",
                "resources": {"limits": {"memory": "512Mi"}},
            }}),
        ),
        (
            "backup-local",
            json!({"replicas": 1, "backup": {
                "store": {"provider": "Local", "container": "backups", "prefix": "etcd/main"},
                "garbageCollectionPolicy": "Exponential",
            }}),
        ),
        ("hibernated", json!({"replicas": 0})),
        ("peer-tls", json!({"replicas": 3, "etcd": {"peerUrlTls": tls("peer")}})),
        ("client-tls", json!({"replicas": 3, "etcd": {"clientUrlTls": tls("client")}})),
        (
            "join",
            json!({"replicas": 3, "memberNamePrefix": "p", "etcd": {
                "peerUrlTls": tls("peer"),
                "clientUrlTls": tls("client"),
                "bootstrapWithExistingCluster": source}}),
        ),
        (
            "settings",
            json!({
                "replicas": 3, "runAsRoot": true, "priorityClassName": "system-cluster-critical",
                "labels": {"app": "etcd", PART_OF: "mine"}, "annotations": {"note": "text"},
                "storageClass": "fast", "storageCapacity": "20Gi", "volumeClaimTemplate": "data",
                "sharedConfig": {
                    "autoCompactionMode": "revision",
                    "autoCompactionRetention": "1000"
                },
                "schedulingConstraints": {
                    "affinity": {
                        "podAntiAffinity": {
                            "requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "zone"}]
                        }
                    },
                    "topologySpreadConstraints": [{
                        "maxSkew": 1,
                        "topologyKey": "zone",
                        "whenUnsatisfiable": "DoNotSchedule"
                    }]
                },
                "etcd": {
                    "quota": "4Gi",
                    "snapshotCount": 75000,
                    "serverPort": 3380,
                    "clientPort": 3379,
                    "wrapperPort": 3095,
                    "image": "registry.example/own:v3.5.30",
                    "metrics": "extensive",
                    "enableGRPCGateway": true,
                    "backendBboltFreelistType": "map",
                    "resources": {"limits": {"cpu": 2, "memory": "1Gi"}},
                    "clientService": {
                        "labels": {"team": "a"},
                        "annotations": {"b": "c"},
                        "trafficDistribution": "PreferSameZone"
                    },
                    "additionalAdvertisePeerURLs": [{
                        "memberName": "main-1",
                        "urls": ["http://10.0.0.9:3380"]
                    }]
                }
            }),
        ),
    ]
}

#[test]
fn objects_match_reviewed_snapshots() {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/snapshots/objects");
    for (case, spec) in cases() {
        let objects: Vec<Value> = rendered(spec).into_iter().map(|object| object.object).collect();
        let written = format!("{}\n", serde_json::to_string_pretty(&objects).unwrap());
        let file = folder.join(format!("{case}.json"));

        if env::var_os("BLESS").is_some() {
            fs::create_dir_all(&folder).unwrap();
            fs::write(&file, &written).unwrap();
        }

        let known = fs::read_to_string(&file).unwrap_or_default();
        assert!(
            known == written,
            "{case}: run BLESS=1 cargo test --lib controller::render, and read the difference"
        );
    }
}

/// The API server would reject a field that Kubernetes' own type doesn't have.
#[test]
fn every_field_exists_in_kubernetes_types() {
    fn round_trip<T: serde::de::DeserializeOwned + serde::Serialize>(object: &Value) -> Value {
        serde_json::to_value(serde_json::from_value::<T>(object.clone()).unwrap()).unwrap()
    }
    for object in cases().into_iter().flat_map(|(_, spec)| rendered(spec)) {
        let read = match object.kind {
            Kind::ServiceAccount => {
                round_trip::<k8s_openapi::api::core::v1::ServiceAccount>(&object.object)
            }
            Kind::Role => round_trip::<k8s_openapi::api::rbac::v1::Role>(&object.object),
            Kind::RoleBinding => {
                round_trip::<k8s_openapi::api::rbac::v1::RoleBinding>(&object.object)
            }
            Kind::ConfigMap => round_trip::<k8s_openapi::api::core::v1::ConfigMap>(&object.object),
            Kind::Service => round_trip::<k8s_openapi::api::core::v1::Service>(&object.object),
            Kind::PodDisruptionBudget => {
                round_trip::<k8s_openapi::api::policy::v1::PodDisruptionBudget>(&object.object)
            }
            Kind::StatefulSet => {
                round_trip::<k8s_openapi::api::apps::v1::StatefulSet>(&object.object)
            }
        };
        assert_eq!(read, object.object, "{}", object.name);
    }
}

/// A round trip through k8s-openapi's types would add `"name": ""` to both references.
#[test]
fn user_entries_are_rendered_as_written() {
    let variable =
        json!({"name": "TOKEN", "valueFrom": {"secretKeyRef": {"key": "token", "optional": true}}});
    let etcd = etcd(json!({
        "replicas": 1,
        "volumes": [{"name": "settings", "configMap": {"optional": true}}],
        "etcd": {"env": [variable]},
        "backup": {
            "env": [variable],
            "store": {"provider": "aws", "container": "backups"},
            "verificationSchedule": "0 3 * * *",
        },
    }));
    let installation = installation();
    let target = Target::from_etcd(&etcd);

    let set = find(&render_for(&installation, &etcd, &target).unwrap(), Kind::StatefulSet, "main");
    let job = verification(&installation, &etcd, &target).unwrap().unwrap();
    let member = &set["spec"]["template"]["spec"];
    let verifier = &job["spec"]["jobTemplate"]["spec"]["template"]["spec"];

    for pod in [member, verifier] {
        assert_eq!(
            named(&pod["volumes"], "extra-settings")["configMap"],
            json!({"optional": true})
        );
    }
    for container in
        [&member["containers"][0], &member["containers"][1], &verifier["containers"][0]]
    {
        assert_eq!(*named(&container["env"], "TOKEN"), variable);
    }
}

/// Foreground deletion would delete owned objects before the members can leave.
#[test]
fn objects_needed_to_leave_have_no_owner() {
    let objects = rendered(json!({"replicas": 3}));
    let owned: Vec<&str> = objects
        .iter()
        .filter(|object| object.object["metadata"].get("ownerReferences").is_some())
        .map(|object| object.name.as_str())
        .collect();

    assert_eq!(owned, ["main-client", "main-members", "main"]);
    assert!(
        objects.iter().all(|object| object.object["metadata"]["annotations"][BELONGS_TO] == "5d1c")
    );
    assert!(find(&objects, Kind::StatefulSet, "main")["metadata"].get("ownerReferences").is_none());
}

/// The controller acts on these fields by what it asks members to do, by a job, or by its status.
const UNRENDERED_FIELDS: [&str; 7] = [
    "spec.backup.verificationSchedule",
    "spec.etcd.defragmentationSchedule",
    "spec.etcd.etcdDefragTimeout",
    "spec.etcd.allowDowngrade",
    "spec.replaceVolumes",
    "spec.autoscaling",
    "spec.maintenanceWindow",
];

/// Each field of the CRD either changes the rendered objects or is reported as not supported, but
/// never both.
#[test]
fn no_field_is_silently_ignored() {
    let sample = sample::etcd();
    let spec = &sample["spec"];
    let mut installation = installation();
    installation.platform.allowances.service_accounts.push("*".to_owned());

    let rendered = |spec| {
        let etcd = etcd(spec);
        render_for(&installation, &etcd, &Target::from_etcd(&etcd)).unwrap()
    };
    let before = rendered(spec.clone());

    // `controller::tests::security` checks the fields that act on Secrets.
    for place in sample::places(spec, "spec")
        .into_iter()
        .filter(|place| !place.path.starts_with("spec.security"))
    {
        let mut changed = spec.clone();
        let field = changed.pointer_mut(&place.pointer).unwrap();
        *field = different_value(field, &place.path);
        let acts = rendered(changed) != before
            || UNRENDERED_FIELDS.iter().any(|field| place.path.starts_with(field));
        let named = crate::controller::status::is_named(&place.path);
        assert!(acts != named, "{}: acted on: {acts}, named as not supported: {named}", place.path);
    }
}

fn different_value(value: &Value, path: &str) -> Value {
    match value {
        Value::String(text) if text == "2Gi" => "3Gi".into(),
        Value::String(_) => "other".into(),
        Value::Bool(value) => (!value).into(),
        Value::Number(_) => 4.into(),
        Value::Array(items) if items[0].is_object() => json!([]),
        Value::Array(_) => json!(["other"]),
        Value::Object(_) if path.ends_with("labels") || path.ends_with("annotations") => {
            json!({"key": "other"})
        }
        Value::Object(_) | Value::Null => json!({}),
    }
}

fn named<'v>(list: &'v Value, name: &str) -> &'v Value {
    list.as_array().unwrap().iter().find(|entry| entry["name"] == name).unwrap()
}

fn frozen(existing: &[Rendered]) -> Frozen {
    let set = find(existing, Kind::StatefulSet, "main");
    Frozen::of(&to_typed(&find(existing, Kind::ConfigMap, "main-config")), Some(&to_typed(&set)))
        .unwrap()
}

/// Keeps what can't change once the objects exist, and members are registered.
fn freeze(target: &mut Target, existing: &[Rendered]) {
    target.frozen = Some(frozen(existing));
    target.storage = storage(&to_typed(&find(existing, Kind::StatefulSet, "main")));
}

#[test]
fn registered_peer_urls_and_claims_stay() {
    let registered = json!({"replicas": 1, "etcd": {"peerUrlTls": tls("peer"), "additionalAdvertisePeerURLs": [
        {"memberName": "main-0", "urls": ["https://10.0.0.1:2380"]}]}});
    let before = rendered(registered);
    let changed = json!({"replicas": 1, "storageCapacity": "99Gi", "etcd": {"serverPort": 3380, "additionalAdvertisePeerURLs": [
        {"memberName": "main-0", "urls": ["http://10.0.0.7:2380"]}]}});
    let after = rendered_with(changed, |target| {
        freeze(target, &before);
        // Registered members need stages to switch their peer URLs.
        target.protection.peers = frozen(&before).protection.peers;
    });
    assert_eq!(after, before);

    // New members are registered with the URLs in the spec.
    let grown = json!({"replicas": 3, "etcd": {"peerUrlTls": tls("peer"), "additionalAdvertisePeerURLs": [
        {"memberName": "main-2", "urls": ["https://10.0.0.2:2380"]}]}});
    let grown = etcd(grown);
    let config =
        config(&grown, &Target { frozen: Some(frozen(&before)), ..Target::from_etcd(&grown) })
            .unwrap();
    assert_eq!(config.peer_urls(0)[1], "https://10.0.0.1:2380");
    assert_eq!(config.peer_urls(2)[1], "https://10.0.0.2:2380");
}

/// Returns a spec in which one member advertises only outside URLs.
fn with_outside_urls(replicas: u32, member: &str) -> Value {
    let block = |url: &str| {
        let entry = json!({"name": member, "urls": [url]});
        json!({"overrideDefaultURL": true, "members": [entry]})
    };
    let blocks = json!({"peerURLs": block("http://a:2380"), "clientURLs": block("http://a:2379")});
    json!({"replicas": replicas, "etcd": {"additionalAdvertisedURLs": blocks}})
}

/// Releases up to 0.8.0 ignored the field, so their clusters may have it in the spec.
#[test]
fn advertised_urls_change_nothing_for_registered_members() {
    let plain = json!({"replicas": 1});
    let outside = with_outside_urls(1, "main-0");
    for (old, new) in [(plain.clone(), outside.clone()), (outside, plain)] {
        let before = rendered(old);
        assert_eq!(rendered_with(new, |target| freeze(target, &before)), before);
    }
}

#[test]
fn new_member_gets_its_advertised_urls_without_a_restart() {
    let before = rendered(json!({"replicas": 1}));
    let after = rendered_with(with_outside_urls(2, "main-1"), |target| freeze(target, &before));
    let config = frozen(&after).config;
    assert_eq!(config.peer_urls(1), ["http://a:2380"]);
    assert_eq!(config.client_urls(1), ["http://a:2379"]);

    let [old, new] = [before, after].map(|all| find(&all, Kind::StatefulSet, "main"));
    assert_eq!(old["spec"]["template"], new["spec"]["template"]);
}

#[test]
fn hibernated_members_keep_their_urls() {
    let hibernated = rendered(json!({"replicas": 0}));
    let mut woken = etcd(with_outside_urls(1, "main-0"));
    woken.status.members.push(to_typed(&json!({"name": "main-0"})));

    let target = Target { frozen: Some(frozen(&hibernated)), ..Target::from_etcd(&woken) };
    let config = config(&woken, &target).unwrap();
    assert_eq!(config.peer_urls(0), ["http://main-0.main-peer.shop.svc:2380"]);
}

/// The user can give the volume claim template any name, including that of one of our own volumes.
#[test]
fn volume_names_are_unique() {
    for name in ["etcd-warden", "etcd-peer-ca", "etcd-client-tls"] {
        let spec = json!({
            "replicas": 1,
            "volumeClaimTemplate": name,
            "etcd": {"peerUrlTls": tls("peer"), "clientUrlTls": tls("client")}
        });
        let set = find(&rendered(spec), Kind::StatefulSet, "main");
        let pod = &set["spec"]["template"]["spec"];
        let volumes =
            pod["volumes"].as_array().unwrap().iter().map(|volume| volume["name"].clone());
        let mut names: Vec<String> =
            volumes.map(|name| name.as_str().unwrap().to_owned()).collect();
        names.push(name.to_owned());

        let mounts = pod["containers"][0]["volumeMounts"].as_array().unwrap();
        assert!(
            mounts.iter().all(|mount| names.iter().any(|name| mount["name"] == **name)),
            "{name}"
        );
        names.sort();
        names.dedup();
        assert_eq!(names.len(), 8, "{names:?}");
    }
}

#[test]
fn peer_secrets_can_be_replaced() {
    let before = rendered(json!({"replicas": 1, "etcd": {"peerUrlTls": tls("peer")}}));
    let spec = json!({"replicas": 1, "etcd": {"peerUrlTls": tls("new")}});
    let replaced = rendered_with(spec, |target| freeze(target, &before));
    assert_ne!(
        find(&replaced, Kind::StatefulSet, "main"),
        find(&before, Kind::StatefulSet, "main")
    );
}

#[test]
fn joined_etcd_does_not_depend_on_source() {
    let source = |endpoint: &str| {
        json!({"replicas": 1, "etcd": {"bootstrapWithExistingCluster": {
            "members": [{"name": "src-0", "peerUrls": ["http://10.0.0.1:2380"]}],
            "clientEndpoints": [endpoint]}}})
    };
    let before = rendered(source("http://a:2379"));
    let set = find(&before, Kind::StatefulSet, "main");
    let complete_join = |target: &mut Target| {
        target.is_joined = true;
        target.source_endpoints = source_endpoints(&to_pod_spec(template_of(&set)));
        target.others = Others { voters: 1, dead: 0 };
    };

    for spec in [source("http://a:2379"), source("http://b:2379"), json!({"replicas": 1})] {
        let after = rendered_with(spec, complete_join);
        assert_eq!(find(&after, Kind::StatefulSet, "main"), set);
        let config = find(&after, Kind::ConfigMap, "main-config")["data"]["member.json"].clone();
        assert!(!config.as_str().unwrap().contains("src-0"), "{config}");
    }
}

#[test]
fn new_replicas_restart_no_member() {
    let pod_template = |replicas: u32| {
        let objects = rendered(json!({"replicas": replicas}));
        find(&objects, Kind::StatefulSet, "main")["spec"]["template"].clone()
    };
    assert_eq!(pod_template(1), pod_template(3));
}

#[test]
fn render_errors_name_the_remedy() {
    let render_error = |installation: &Installation, spec| {
        let etcd = etcd(spec);
        render_for(installation, &etcd, &Target::from_etcd(&etcd)).unwrap_err()
    };

    let error = render_error(&Installation::default(), json!({"replicas": 1}));
    assert!(error.to_string().contains("spec.etcd.image"));
    assert!(error.to_string().contains("--etcd-image"));

    for quota in ["none", "0", "500m", "-1Gi"] {
        let error = render_error(&installation(), json!({"etcd": {"quota": quota}}));
        assert_eq!(error, RenderError::Size { field: "spec.etcd.quota", value: quota.to_owned() });
    }
}

#[test]
fn names_lists_every_rendered_object() {
    let objects = rendered(json!({"replicas": 3}));
    let mut known = names("main");
    known.retain(|(kind, name)| (*kind, name.as_str()) != (Kind::ConfigMap, "main-cluster"));
    assert_eq!(
        objects.into_iter().map(|object| (object.kind, object.name)).collect::<Vec<_>>(),
        known
    );
}

#[test]
fn policy_protects_each_label_that_selects_members() {
    let policies = include_str!("../../../manifests/standalone/policies.yaml");
    let policies: Vec<Value> = serde_saphyr::from_multiple(policies).unwrap();
    let policy = &policies[0]["spec"];
    let variables = policy["variables"].as_array().unwrap();
    let selected = variables.iter().find(|variable| variable["name"] == "selected").unwrap();
    let selected = selected["expression"].as_str().unwrap();

    for (key, value) in pod_selector("main") {
        let entry = match value.as_str() {
            "main" => format!("'{key}': request.name"),
            constant => format!("'{key}': '{constant}'"),
        };
        let selects_policy =
            policy["matchConstraints"]["objectSelector"]["matchLabels"][&key] == value;
        assert!(selects_policy || selected.contains(&entry), "add {entry} to {selected}");
    }
}
