//! Adopts the objects of an earlier Etcd of the same name. The agents then check whether the
//! volumes fit the record.
//!
//! Before any other write, each object gets this Etcd's UID, and the controller becomes the
//! object's field manager. The members' configuration keeps the earlier UID, which the running
//! agents and their volumes know.

use serde_json::{Value, json};

use crate::controller::kind::{Kind, Resource};
use crate::controller::observe::{Inputs, LiveObject};
use crate::controller::plan::{MergePatch, Write};
use crate::controller::render::{BELONGS_TO, MANAGER};
use crate::etcd::raw::{at, items_of};

/// Returns a write for each object that has yet to get this Etcd's UID.
pub(crate) fn adoptions(inputs: &Inputs) -> Vec<Write> {
    let uid = &inputs.etcd.uid;
    let is_open = |live: &&LiveObject| {
        !live.belongs_to(uid) && inputs.owns(live) && is_writable(inputs, live)
    };
    inputs.objects.iter().filter(is_open).map(|live| adopt(live, uid)).collect()
}

/// The API server rejects each change of a `RoleBinding` whose Role is missing, and no Role is
/// applied while an adoption is open.
fn is_writable(inputs: &Inputs, live: &LiveObject) -> bool {
    live.kind != Kind::RoleBinding || inputs.object(Kind::Role, &live.name).is_some()
}

fn adopt(live: &LiveObject, uid: &str) -> Write {
    let mut patch = json!({"metadata": {"annotations": {BELONGS_TO: uid}}});
    if let Some(entries) = managed_fields(&live.object) {
        json_patch::merge(&mut patch, &json!({"metadata": {"managedFields": entries}}));
    }
    Write::Adopt(
        live.kind,
        MergePatch::for_object(Resource::Object(live.kind), &live.object, patch),
    )
}

/// Whether an entry of `managedFields` is the controller's, or that of the tool which has written
/// the Etcd's UID.
fn is_entry_to_merge(entry: &Value) -> bool {
    let has_uid =
        at(entry, "fieldsV1.f:metadata.f:annotations").get(format!("f:{BELONGS_TO}")).is_some();
    let is_applied = at(entry, "manager") == MANAGER && at(entry, "operation") == "Apply";
    has_uid || is_applied
}

/// Returns `metadata.managedFields` as if the controller had applied what the restoring tool has
/// written. No apply could remove a field that the tool still manages.
fn managed_fields(object: &Value) -> Option<Vec<Value>> {
    let entries = items_of(at(object, "metadata.managedFields")).iter().cloned();
    let (own, mut others): (Vec<Value>, Vec<Value>) = entries.partition(is_entry_to_merge);
    let mut merged = own.into_iter().reduce(|mut merged, entry| {
        json_patch::merge(&mut merged, &entry);
        merged
    })?;

    json_patch::merge(&mut merged, &json!({"manager": MANAGER, "operation": "Apply"}));
    others.push(merged);
    Some(others)
}
