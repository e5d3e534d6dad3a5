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
    with_managed_fields(rich_manifest(), 10_300)
}

fn rich_manifest() -> Value {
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
    object
}

/// Returns the rich manifest with ten mistakes, two of them with characters beyond ASCII.
fn mistaken_manifest() -> Value {
    let mut object = rich_manifest();
    let spec = &mut object["spec"];
    spec["replicas"] = json!(-1);
    spec["backup"]["garbageCollectionPolicy"] = json!("exponential");

    let etcd = &mut spec["etcd"];
    etcd["metrics"] = json!("full");
    etcd["quota"] = json!("8 GB");
    etcd["defragmentationSchedule"] = json!("täglich");
    etcd["etcdDefragTimeout"] = json!("8 min");

    let source = &mut etcd["bootstrapWithExistingCluster"];
    source["members"][3]["peerUrls"][0] = json!("https://h/path");
    source["members"][5]["name"] = json!("source-4");
    source["members"][7]["name"] = json!("zürich-7");
    source["clientEndpoints"][2] = json!("source-2.source-peer.old.svc:2379");
    object
}

/// Returns the object that the API server makes of a manifest from `kubectl apply`.
fn applied(mut object: Value) -> Value {
    object["metadata"]["annotations"] = json!({});
    let last_applied = format!("{object}\n");
    object["metadata"]["annotations"]["kubectl.kubernetes.io/last-applied-configuration"] =
        json!(last_applied);

    let owned = json!({
        "f:metadata": {"f:annotations": list_owned_fields(&object["metadata"]["annotations"])},
        "f:spec": list_owned_fields(&object["spec"]),
    });
    let metadata = &mut object["metadata"];
    metadata["creationTimestamp"] = json!("2026-11-01T10:00:00Z");
    metadata["generation"] = json!(1);
    metadata["uid"] = json!("f0f210e5-8602-4637-be55-80bdf73d5377");
    metadata["managedFields"] = json!([{
        "manager": "kubectl-client-side-apply",
        "operation": "Update",
        "apiVersion": "druid.gardener.cloud/v1alpha1",
        "time": "2026-11-01T10:00:00Z",
        "fieldsType": "FieldsV1",
        "fieldsV1": owned,
    }]);
    object
}

/// Returns the `fieldsV1` of a value. A list is owned as a whole.
fn list_owned_fields(value: &Value) -> Value {
    let Some(fields) = value.as_object() else { return json!({}) };
    let owned = fields.iter().map(|(name, field)| (format!("f:{name}"), list_owned_fields(field)));
    owned.chain([(".".to_owned(), json!({}))]).collect()
}

/// Adds what the review of `kubectl apply` has apart from the objects.
fn from_kubectl(mut review: Value) -> Value {
    let request = &mut review["request"];
    request["requestKind"] = request["kind"].clone();
    request["requestResource"] = request["resource"].clone();
    request["options"] = json!({
        "kind": if request["operation"] == "CREATE" { "CreateOptions" } else { "UpdateOptions" },
        "apiVersion": "meta.k8s.io/v1",
        "fieldManager": "kubectl-client-side-apply",
        "fieldValidation": "Strict",
    });
    review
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

/// Returns the review of the same change by `kubectl apply`.
fn applied_update(manifest: Value) -> Value {
    let mut changed = manifest.clone();
    changed["spec"]["etcd"]["metrics"] = json!("extensive");

    let mut old = applied(manifest);
    let mut new = applied(changed);
    old["metadata"]["resourceVersion"] = json!("7");
    new["metadata"]["resourceVersion"] = json!("7");
    reviews::update(&old, &new)
}

/// Returns the usual reviews, with their names. A CREATE has 10 or 11 KB, and an UPDATE twice that.
pub(crate) fn usual() -> Vec<(&'static str, String)> {
    let all = [
        ("applied-create", from_kubectl(reviews::create(&applied(rich_manifest())))),
        ("applied-update", from_kubectl(applied_update(rich_manifest()))),
        ("applied-rejected", from_kubectl(reviews::create(&applied(mistaken_manifest())))),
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
