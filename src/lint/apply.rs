//! Predicts the object that the API server gets when `kubectl apply` sends a manifest.
//!
//! kubectl compares three versions: the manifest, the stored object, and the manifest that was last
//! applied, which it keeps in an annotation. A stored field that neither manifest has belongs to
//! another client, and stays.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use crate::etcd::annotations::LAST_APPLIED;
use crate::etcd::crd;
use crate::etcd::raw::at;

/// The API server's own metadata, which an update keeps.
const SERVER_METADATA: [&str; 3] = ["deletionTimestamp", "uid", "generation"];
/// The metadata that clients write, and that rules or the controller read.
const CLIENT_METADATA: [&str; 3] = ["annotations", "labels", "finalizers"];

/// Returns a manifest in the form that the API server sends to a webhook: with the stored status
/// instead of the manifest's, with the fields of other clients, and with defaults.
pub(super) fn as_sent(mut manifest: Value, old: Option<&Value>) -> Value {
    let Value::Object(fields) = &mut manifest else { return manifest };
    fields.remove("status");
    fill_in_annotations(fields);
    if let Some(old) = old {
        if let Some(status) = old.get("status") {
            fields.insert("status".to_owned(), status.clone());
        }

        if let Some(applied) = last_applied(old) {
            keep_fields_of_others(&mut manifest, old, &applied);
        } else {
            // Without the annotation, the stored fields that the manifest lacks count as removed.
            // Only finalizers stay, since manifests seldom list them.
            keep_metadata(&mut manifest, old, &["finalizers"]);
        }
        keep_metadata(&mut manifest, old, &SERVER_METADATA);
    }

    crd::fill_in(&mut manifest);
    manifest
}

/// Returns the manifest as if an apply kept all stored fields that the manifest lacks. That may
/// happen if `old` is from a cluster and has no last-applied annotation. Returns `None` for any
/// other `old`, and if [`as_sent`] would give the same object either way.
pub(super) fn with_unattributed_fields(manifest: &Value, old: &Value) -> Option<Value> {
    let is_from_cluster = !at(old, "metadata.uid").is_null();
    if !is_from_cluster || last_applied(old).is_some() {
        return None;
    }

    let mut kept = manifest.clone();
    let nothing_applied = Value::Null;
    keep_fields_of_others(&mut kept, old, &nothing_applied);
    let sent = |manifest: &Value| as_sent(manifest.clone(), Some(old));
    (sent(&kept) != sent(manifest)).then_some(kept)
}

/// Gives each annotation without a value an empty one, as kubectl does.
fn fill_in_annotations(manifest: &mut Map<String, Value>) {
    let annotations =
        manifest.get_mut("metadata").and_then(|metadata| metadata.get_mut("annotations"));
    let Some(Value::Object(annotations)) = annotations else { return };
    for value in annotations.values_mut().filter(|value| value.is_null()) {
        *value = "".into();
    }
}

fn last_applied(stored: &Value) -> Option<Value> {
    serde_json::from_str(at(stored, "metadata.annotations").get(LAST_APPLIED)?.as_str()?).ok()
}

/// Adds each of the named fields of the metadata that only the stored object has.
fn keep_metadata(manifest: &mut Value, stored: &Value, names: &[&str]) {
    let Some(Value::Object(metadata)) = manifest.get_mut("metadata") else { return };
    for name in names {
        if let Some(value) = at(stored, "metadata").get(name) {
            metadata.entry(*name).or_insert_with(|| value.clone());
        }
    }
}

/// Adds the stored fields about which kubectl's patch says nothing.
fn keep_fields_of_others(manifest: &mut Value, stored: &Value, applied: &Value) {
    if let Some(Value::Object(spec)) = manifest.get_mut("spec") {
        merge_object(spec, at(stored, "spec"), at(applied, "spec"));
    }

    let Some(Value::Object(metadata)) = manifest.get_mut("metadata") else { return };
    let stored = at(stored, "metadata");
    // kubectl always sends a map of annotations, since it adds one of its own.
    if stored.get("annotations").is_some() && metadata.get("annotations").is_none_or(Value::is_null)
    {
        metadata.insert("annotations".to_owned(), Map::new().into());
    }
    for name in CLIENT_METADATA {
        merge_field(metadata, name, stored.get(name), at(applied, "metadata").get(name));
    }
    if let Some(Value::Object(annotations)) = metadata.get_mut("annotations") {
        annotations.remove(LAST_APPLIED);
    }
}

/// Merges as kubectl does for a custom resource: objects field by field, and lists as a whole.
fn merge_object(fields: &mut Map<String, Value>, stored: &Value, applied: &Value) {
    let stored_names = stored.as_object().into_iter().flat_map(Map::keys);
    let names: BTreeSet<String> = fields.keys().chain(stored_names).cloned().collect();
    for name in &names {
        merge_field(fields, name, stored.get(name), applied.get(name));
    }
}

fn merge_field(
    fields: &mut Map<String, Value>,
    name: &str,
    stored: Option<&Value>,
    applied: Option<&Value>,
) {
    // kubectl sends a removal once: when a key disappears from the manifest, or becomes null. If
    // the key was already absent or null at the last apply, the stored value stays.
    let written = fields.get(name);
    let is_unsent = written == applied && written.is_none_or(has_only_nulls);
    if is_unsent {
        match stored {
            Some(stored) => fields.insert(name.to_owned(), stored.clone()),
            None => fields.remove(name),
        };
    } else if let Some(Value::Object(nested)) = fields.get_mut(name) {
        merge_object(nested, stored.unwrap_or(&Value::Null), applied.unwrap_or(&Value::Null));
    }
}

/// Whether a value sets nothing. An empty object does: it switches a block on.
fn has_only_nulls(value: &Value) -> bool {
    match value {
        Value::Object(fields) => !fields.is_empty() && fields.values().all(has_only_nulls),
        other => other.is_null(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::etcd::json::own::without_nulls;

    /// Returns an Etcd with a field, which is written in JSON. `-` leaves the field out.
    fn etcd(path: &str, field: &str) -> Value {
        let mut etcd = json!({"metadata": {"name": "main"}, "spec": {"etcd": {}, "backup": {}}});
        if field != "-" {
            *path.split('.').fold(&mut etcd, |parent, name| &mut parent[name]) =
                serde_json::from_str(field).unwrap();
        }
        etcd
    }

    /// The results are those of kubectl 1.36 on a real API server.
    #[test]
    fn prediction_equals_kubectl() {
        const BOTH: &str = r#"{"a": "2", "b": "2"}"#;
        const A_NULL: &str = r#"{"a": null}"#;
        const POLICY_NULL: &str = r#"{"policy": null}"#;
        const DEFAULTS: &str = r#"{"enabled": true, "policy": "gzip"}"#;
        const QUOTA: &str = r#""2Gi""#;
        const FINALIZERS: &str = r#"["a.b/c", "a.b/d"]"#;

        // The first manifest, another client's value, the second manifest, and the result.
        for (path, [first, other, second, result]) in [
            ("spec.etcd.quota", ["null", QUOTA, "null", QUOTA]),
            ("spec.etcd.quota", ["-", QUOTA, "null", r#""8Gi""#]),
            ("spec.etcd.quota", ["null", QUOTA, "-", r#""8Gi""#]),
            ("spec.backup.compression", [POLICY_NULL, "-", POLICY_NULL, "null"]),
            ("spec.backup.compression", ["null", "-", POLICY_NULL, DEFAULTS]),
            ("metadata.annotations", ["-", BOTH, "null", BOTH]),
            ("metadata.annotations", [r#"{"a": "1"}"#, BOTH, "null", r#"{"b": "2"}"#]),
            ("metadata.annotations", ["-", BOTH, A_NULL, r#"{"a": "", "b": "2"}"#]),
            ("metadata.labels", ["null", BOTH, "null", BOTH]),
            ("metadata.labels", ["null", BOTH, "-", "null"]),
            ("metadata.labels", ["-", BOTH, "null", "null"]),
            ("metadata.labels", ["null", BOTH, A_NULL, r#"{"b": "2"}"#]),
            ("metadata.labels", [A_NULL, BOTH, A_NULL, BOTH]),
            ("metadata.finalizers", ["-", FINALIZERS, "-", FINALIZERS]),
            ("metadata.finalizers", ["null", FINALIZERS, "null", FINALIZERS]),
            ("metadata.finalizers", [r#"["a.b/c"]"#, FINALIZERS, "-", "null"]),
        ] {
            let mut stored = etcd(path, other);
            stored["metadata"]["annotations"][LAST_APPLIED] = etcd(path, first).to_string().into();

            let sent = without_nulls(as_sent(etcd(path, second), Some(&stored)));

            assert_eq!(at(&sent, path), at(&etcd(path, result), path), "{path}: {first} {second}");
        }
    }
}
