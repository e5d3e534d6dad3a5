//! Gives the objects of an earlier Etcd of this name to this one. The agents then find out whether the volumes fit the record.
//!
//! Before anything else is written, each object gets this Etcd's UID, and the controller becomes the manager of its fields.
//! The members' configuration keeps the earlier UID, since running agents and their volumes know that one.

use serde_json::{Value, json};

use crate::controller::kind::{Kind, Resource};
use crate::controller::observe::{Inputs, LiveObject};
use crate::controller::plan::{MergePatch, Write};
use crate::controller::render::{BELONGS_TO, MANAGER};
use crate::etcd::raw::{at, items_of};

/// Returns a write for each object that has yet to get this Etcd's UID.
pub(in crate::controller) fn adoptions(inputs: &Inputs) -> Vec<Write> {
    let uid = &inputs.etcd.uid;
    let adopt = |live: &LiveObject| {
        let mut patch = json!({"metadata": {"annotations": {BELONGS_TO: uid}}});
        if let Some(entries) = managed_fields(&live.object) {
            json_patch::merge(&mut patch, &json!({"metadata": {"managedFields": entries}}));
        }
        Write::Adopt(live.kind, MergePatch::for_object(Resource::Object(live.kind), &live.object, patch))
    };

    // The API server rejects each change of a RoleBinding whose Role is missing, and no Role is applied while an adoption is open.
    let is_writable =
        |live: &LiveObject| live.kind != Kind::RoleBinding || inputs.object(Kind::Role, &live.name).is_some();
    inputs
        .objects
        .iter()
        .filter(|live| !live.belongs_to(uid) && inputs.owns(live) && is_writable(live))
        .map(adopt)
        .collect()
}

/// Returns `metadata.managedFields` as if the controller had applied what the restoring tool has written. No apply could remove
/// a field that the tool still manages.
fn managed_fields(object: &Value) -> Option<Vec<Value>> {
    let has_uid = |entry: &Value| {
        at(entry, "fieldsV1.f:metadata.f:annotations").get(format!("f:{BELONGS_TO}")).is_some()
    };
    let is_applied = |entry: &Value| at(entry, "manager") == MANAGER && at(entry, "operation") == "Apply";
    let entries = items_of(at(object, "metadata.managedFields")).iter().cloned();
    let (own, mut others): (Vec<Value>, Vec<Value>) =
        entries.partition(|entry| has_uid(entry) || is_applied(entry));
    let mut merged = own.into_iter().reduce(|mut merged, entry| {
        json_patch::merge(&mut merged, &entry);
        merged
    })?;

    json_patch::merge(&mut merged, &json!({"manager": MANAGER, "operation": "Apply"}));
    others.push(merged);
    Some(others)
}
