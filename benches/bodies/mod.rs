//! Reviews of realistic sizes, for benchmarks.

use serde_json::{Value, json};

#[path = "../../tests/support/reviews.rs"]
#[allow(
    dead_code,
    clippy::duplicate_mod,
    reason = "benchmarks use a part of them, and not all have `support`"
)]
mod reviews;

/// Adds managed fields, as the API server keeps them, until the object has about `bytes` bytes.
fn with_managed_fields(mut object: Value, bytes: usize) -> Value {
    object["metadata"]["managedFields"] = json!([]);
    let mut manager = 0;
    while object.to_string().len() < bytes {
        manager += 1;
        let entry = json!({
            "manager": format!("controller-{manager}"),
            "operation": "Apply",
            "apiVersion": "druid.gardener.cloud/v1alpha1",
            "time": "2026-11-01T10:00:00Z", "fieldsType": "FieldsV1",
            "fieldsV1": {"f:spec": {"f:etcd": {"f:quota": {}, "f:metrics": {}, "f:bootstrapWithExistingCluster": {
                "f:members": {}, "f:clientEndpoints": {"v:\"http://10.0.0.1:2379\"": {}}}},
                "f:backup": {"f:port": {}, "f:store": {"f:prefix": {}}},
                "f:replicas": {},
                "f:labels": {"f:app": {}}}},
        });
        object["metadata"]["managedFields"].as_array_mut().unwrap().push(entry);
    }

    object
}

fn ten_members() -> Value {
    let mut object = reviews::joining();
    let members: Vec<Value> = (0..10)
        .map(|i| {
            let urls = [
                format!("http://source-{i}.source-peer.old.svc:2380"),
                format!("http://10.0.0.{}:2380", i + 1),
            ];
            json!({"name": format!("source-{i}"), "peerUrls": urls})
        })
        .collect();

    let endpoints: Vec<String> =
        (0..10).map(|i| format!("http://source-{i}.source-peer.old.svc:2379")).collect();
    object["spec"]["etcd"]["bootstrapWithExistingCluster"] =
        json!({"members": members, "clientEndpoints": endpoints});
    object["spec"]["replicas"] = json!(1);
    object
}

/// Returns an Etcd of 10 KB that joins a cluster of ten and breaks no rule.
fn plain() -> Value {
    with_managed_fields(ten_members(), 10_300)
}

/// Returns one of the same size that uses much more of the spec, and gets three warnings.
fn rich() -> Value {
    let mut object = ten_members();
    let selector =
        json!({"matchExpressions": [{"key": "app", "operator": "In", "values": ["etcd"]}]});
    let spread = |key| {
        json!({
            "maxSkew": 1,
            "topologyKey": key,
            "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": {"matchLabels": {"app": "etcd"}}
        })
    };
    let resources = json!({
        "requests": {"cpu": "500m", "memory": "2Gi"},
        "limits": {"cpu": "2", "memory": "12Gi"}
    });
    json_patch::merge(
        &mut object["spec"],
        &json!({
            "replicas": 2,
            "storageClass": "fast",
            "storageCapacity": "40Gi",
            "priorityClassName": "critical",
            "annotations": {"example.com/team": "storage"},
            "etcd": {
                "image": "registry.example/etcd:v3.6.4", "resources": resources,
                "defragmentationSchedule": "0 3 * * *", "etcdDefragTimeout": "8m",
            },
            "backup": {
                "store": {
                    "provider": "aws",
                    "container": "backups",
                    "prefix": "test--main",
                    "secretRef": {"name": "store"}
                },
                "resources": resources,
                "fullSnapshotSchedule": "0 */6 * * *",
                "deltaSnapshotRetentionPeriod": "72h",
                "garbageCollectionPolicy": "Exponential",
            },
            "sharedConfig": {"autoCompactionMode": "periodic", "autoCompactionRetention": "30m"},
            "schedulingConstraints": {
                "affinity": {
                    "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [
                        {
                            "matchExpressions": [{
                                "key": "example.com/pool",
                                "operator": "In",
                                "values": ["etcd", "system"]
                            }]
                        }]}},
                    "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
                        {"topologyKey": "kubernetes.io/hostname", "labelSelector": selector}]},
                },
                "topologySpreadConstraints": [
                    spread("topology.kubernetes.io/zone"), spread("kubernetes.io/hostname")
                ],
            },
        }),
    );
    with_managed_fields(object, 10_300)
}

/// Returns a review with two violations.
fn rejected(mut object: Value) -> Value {
    object["spec"]["etcd"]["bootstrapWithExistingCluster"]["members"][3]["peerUrls"][0] =
        json!("https://h/path");
    object["spec"]["replicas"] = json!(-1);
    reviews::create(&object)
}

/// Returns the review of a change that restarts the members.
fn update(mut old: Value) -> Value {
    old["metadata"]["resourceVersion"] = json!("7");
    let mut new = old.clone();
    new["spec"]["etcd"]["metrics"] = json!("extensive");
    reviews::update(&old, &new)
}

/// Returns the reviews of both manifests, with their names. A CREATE has 11 KB, and an UPDATE twice
/// that.
pub(crate) fn usual() -> Vec<(&'static str, String)> {
    let all = [
        ("rich-create", reviews::create(&rich())),
        ("rich-update", update(rich())),
        ("rich-rejected", rejected(rich())),
        ("plain-create", reviews::create(&plain())),
        ("plain-update", update(plain())),
        ("plain-rejected", rejected(plain())),
    ];
    all.map(|(name, review)| (name, review.to_string())).into()
}

/// Returns those, a very small review and a very large one.
pub(crate) fn all() -> Vec<(&'static str, String)> {
    let create = |object, bytes| reviews::create(&with_managed_fields(object, bytes)).to_string();
    [
        usual(),
        vec![
            ("create-2KB", create(reviews::etcd(), 1_500)),
            ("create-1MB", create(ten_members(), 1 << 20)),
        ],
    ]
    .concat()
}

/// Returns a CREATE of 490 KB.
#[allow(dead_code, reason = "one benchmark uses it")]
pub(crate) fn large() -> String {
    reviews::create(&with_managed_fields(ten_members(), 490_000)).to_string()
}
