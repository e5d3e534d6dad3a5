//! Builds an Etcd for tests that sets every field of the CRD.

use serde_json::{Value, json};

use crate::etcd::crd::{Cel, Strength, schema};

/// Returns a sample of one of Kubernetes' own types, if the CRD has one at this path. The fields of
/// such a type are not visited one by one.
fn kubernetes_sample(path: &str) -> Option<Value> {
    Some(match path {
        "spec.selector" | "status.labelSelector" => json!({"matchLabels": {"a": "b"}}),
        "spec.schedulingConstraints.affinity" => json!({"podAntiAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "zone"}]}}),
        "spec.schedulingConstraints.topologySpreadConstraints" => {
            json!([{"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}])
        }
        "spec.schedulingConstraints.tolerations" => json!([{"operator": "Exists"}]),
        "spec.volumes" => json!([{"name": "further", "emptyDir": {}}]),
        "spec.etcd.volumeMounts" | "spec.backup.volumeMounts" => {
            json!([{"name": "further", "mountPath": "/further"}])
        }
        "spec.etcd.env" | "spec.backup.env" => json!([{"name": "FURTHER", "value": "1"}]),
        "spec.etcd.settings" => json!({"max-txn-ops": 500}),
        _ if path.ends_with(".resources") => json!({"requests": {"cpu": "1"}}),
        _ => return None,
    })
}

/// Strings that must have a certain format, by path.
const FORMATTED_STRINGS: &[(&str, &str)] = &[
    ("spec.etcd.image", "registry.example/etcd:v3.6.4"),
    ("spec.backup.store.provider", "aws"),
    ("spec.backup.garbageCollectionPolicy", "LimitBased"),
    ("spec.backup.garbageCollectionPeriod", "0s"),
    ("spec.etcd.additionalAdvertisePeerURLs.memberName", "main-0"),
];

/// Returns the sample's `spec` and `status`. The sample has no metadata, which the CRD doesn't
/// describe.
pub(crate) fn etcd() -> Value {
    let schema = schema(Strength::Full, Cel::Omitted).unwrap();
    ["spec", "status"]
        .into_iter()
        .map(|part| (part.to_owned(), sample_value(&schema["properties"][part], part)))
        .collect()
}

fn sample_value(schema: &Value, path: &str) -> Value {
    if let Some(value) = kubernetes_sample(path) {
        return value;
    }
    match schema["type"].as_str() {
        Some("object") => match schema["properties"].as_object() {
            Some(fields) => fields
                .iter()
                .map(|(name, schema)| {
                    (name.clone(), sample_value(schema, &format!("{path}.{name}")))
                })
                .collect(),
            None => json!({"key": "value"}),
        },
        Some("array") => json!([sample_value(&schema["items"], path)]),
        Some("boolean") => true.into(),
        Some("integer") => 3.into(),
        Some("string") => sample_string(path).into(),
        // A quantity is an integer or a string, so its schema has no `type`.
        _ => "2Gi".into(),
    }
}

fn sample_string(path: &str) -> &'static str {
    FORMATTED_STRINGS.iter().find(|(at, _)| *at == path).map_or("text", |(_, text)| text)
}

/// A field of the sample: its path in the CRD, and its JSON pointer in the sample.
pub(crate) struct Place {
    pub(crate) path: String,
    pub(crate) pointer: String,
}

/// Lists every leaf of `value`, which is the sample's `part`: `spec` or `status`. Each of
/// Kubernetes' own types counts as one leaf.
pub(crate) fn places(value: &Value, part: &str) -> Vec<Place> {
    let mut found = Vec::new();
    collect_leaves(value, part, "", &mut found);
    found
}

fn collect_leaves(value: &Value, path: &str, pointer: &str, found: &mut Vec<Place>) {
    match value {
        Value::Object(fields) if kubernetes_sample(path).is_none() => {
            for (name, value) in fields {
                collect_leaves(
                    value,
                    &format!("{path}.{name}"),
                    &format!("{pointer}/{name}"),
                    found,
                );
            }
        }
        Value::Array(items) if kubernetes_sample(path).is_none() && items[0].is_object() => {
            collect_leaves(&items[0], path, &format!("{pointer}/0"), found);
        }
        _ => found.push(Place { path: path.to_owned(), pointer: pointer.to_owned() }),
    }
}

/// Parses an object of Kubernetes.
pub(crate) fn to_typed<T: serde::de::DeserializeOwned>(object: &Value) -> T {
    T::deserialize(object).unwrap()
}

pub(crate) fn to_whole<T>(object: &Value) -> super::typed::Whole<T>
where
    T: serde::de::DeserializeOwned + k8s_openapi::Resource,
{
    super::typed::Whole::from_json(object).unwrap()
}

/// Parses the spec of a pod, or of a pod template.
pub(crate) fn to_pod_spec(pod: &Value) -> k8s_openapi::api::core::v1::PodSpec {
    to_typed(&pod["spec"])
}
