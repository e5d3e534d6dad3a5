//! Predicts the object that the API server gets when `kubectl apply` sends a manifest.

use serde_json::{Map, Value};

use crate::etcd::annotations::LAST_APPLIED;
use crate::etcd::crd;
use crate::etcd::raw::at;

/// The metadata that an update keeps if the manifest omits the field: the API server's own fields,
/// and finalizers, because `kubectl apply` doesn't remove other clients' finalizers.
const KEPT_METADATA: [&str; 4] = ["finalizers", "deletionTimestamp", "uid", "generation"];

/// Returns a manifest in the form that the API server sends to a webhook: with the stored status
/// instead of the manifest's, with the fields of other clients, and with defaults.
pub(super) fn as_sent(mut manifest: Value, old: Option<&Value>) -> Value {
    let Value::Object(fields) = &mut manifest else { return manifest };
    fields.remove("status");
    if let Some(old) = old {
        if let Some(status) = old.get("status") {
            fields.insert("status".to_owned(), status.clone());
        }

        if let Some(Value::Object(metadata)) = fields.get_mut("metadata") {
            keep_server_metadata(metadata, at(old, "metadata"));
        }
        if let Some(applied) = last_applied(old) {
            keep_fields_of_others(&mut manifest, old, &applied);
        }
    }

    crd::fill_in(&mut manifest);
    manifest
}

/// Returns the manifest with every stored field, if the stored object doesn't show which of them an
/// apply removes. Returns `None` if it does, or if that makes no difference.
pub(super) fn with_unattributed_fields(manifest: &Value, old: &Value) -> Option<Value> {
    if at(old, "metadata.uid").is_null() || last_applied(old).is_some() {
        return None;
    }

    let mut kept = manifest.clone();
    keep_fields_of_others(&mut kept, old, &Value::Null);
    let sent = |manifest: &Value| as_sent(manifest.clone(), Some(old));
    (sent(&kept) != sent(manifest)).then_some(kept)
}

fn last_applied(stored: &Value) -> Option<Value> {
    serde_json::from_str(at(stored, "metadata.annotations").get(LAST_APPLIED)?.as_str()?).ok()
}

/// Adds each of [`KEPT_METADATA`] that only the stored object has.
fn keep_server_metadata(metadata: &mut Map<String, Value>, stored: &Value) {
    for name in KEPT_METADATA {
        if let Some(value) = stored.get(name) {
            metadata.entry(name).or_insert_with(|| value.clone());
        }
    }
}

/// Adds the stored fields that neither the manifest nor the last applied configuration has.
fn keep_fields_of_others(manifest: &mut Value, stored: &Value, applied: &Value) {
    if let Some(spec) = manifest.get_mut("spec") {
        merge_unapplied(spec, at(stored, "spec"), at(applied, "spec"));
    }

    let Some(Value::Object(metadata)) = manifest.get_mut("metadata") else { return };
    for name in ["annotations", "labels"] {
        let Some(entries) = at(stored, "metadata").get(name) else { continue };
        let applied = at(at(applied, "metadata"), name);
        // kubectl removes a whole map that the manifest has dropped. It always sends annotations.
        if name == "labels" && !applied.is_null() && !metadata.contains_key(name) {
            continue;
        }
        let own = metadata.entry(name).or_insert_with(|| Map::new().into());
        merge_unapplied(own, entries, applied);
    }
    if let Some(Value::Object(annotations)) = metadata.get_mut("annotations") {
        annotations.remove(LAST_APPLIED);
    }
}

/// Merges as kubectl does for a custom resource: objects field by field, and lists as a whole.
fn merge_unapplied(manifest: &mut Value, stored: &Value, applied: &Value) {
    let Value::Object(fields) = manifest else { return };
    for (name, value) in stored.as_object().into_iter().flatten() {
        let applied = applied.get(name);
        match fields.get_mut(name) {
            Some(field) => merge_unapplied(field, value, applied.unwrap_or(&Value::Null)),
            None if applied.is_none() => drop(fields.insert(name.clone(), value.clone())),
            None => {}
        }
    }
}
