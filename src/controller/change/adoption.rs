//! Adopts the objects of an earlier Etcd of the same name, as after a tool has restored the
//! namespace from a backup. The agents then check whether the volumes belong to the recorded
//! cluster.
//!
//! Before any other write, each object gets this Etcd's UID, and the controller becomes the
//! object's field manager. The members' configuration keeps the earlier UID, which the running
//! agents and their volumes know.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, ObjectMeta};
use serde_json::{Value, json};

use crate::controller::kind::{Kind, Resource};
use crate::controller::observe::{Inputs, LiveObject};
use crate::controller::plan::{MergePatch, Write};
use crate::controller::render::{BELONGS_TO, MANAGER};
use crate::etcd::raw::at;

/// Returns a write for each object that has yet to get this Etcd's UID.
pub(crate) fn adoptions(inputs: &Inputs) -> Vec<Write> {
    let uid = &inputs.etcd.uid;
    // `owns` also holds for an object that still has the earlier Etcd's UID.
    let needs_adoption = |live: &&LiveObject| {
        !live.belongs_to(uid) && inputs.owns(live) && is_writable(inputs, live)
    };
    inputs.objects.iter().filter(needs_adoption).map(|live| adopt(live, uid)).collect()
}

/// Whether an object can be patched now. The API server rejects each change of a `RoleBinding`
/// whose Role is missing. Waiting for that patch would never end, since no Role is applied before
/// all adoptions are done.
fn is_writable(inputs: &Inputs, live: &LiveObject) -> bool {
    live.kind != Kind::RoleBinding || inputs.object(Kind::Role, &live.name).is_some()
}

fn adopt(live: &LiveObject, uid: &str) -> Write {
    let mut patch = json!({"metadata": {"annotations": {BELONGS_TO: uid}}});
    if let Some(entries) = managed_fields(live.metadata()) {
        json_patch::merge(&mut patch, &json!({"metadata": {"managedFields": entries}}));
    }
    Write::Adopt(
        live.kind,
        MergePatch::for_object(Resource::Object(live.kind), live.metadata(), patch),
    )
}

/// Whether an entry of `managedFields` is the controller's, or that of the restoring tool. The tool
/// is recognized by managing the annotation [`BELONGS_TO`].
fn is_entry_to_merge(entry: &ManagedFieldsEntry) -> bool {
    let has_uid = entry.fields_v1.as_ref().is_some_and(|fields| {
        at(&fields.0, "f:metadata.f:annotations").get(format!("f:{BELONGS_TO}")).is_some()
    });
    let is_applied =
        entry.manager.as_deref() == Some(MANAGER) && entry.operation.as_deref() == Some("Apply");
    has_uid || is_applied
}

/// Returns `metadata.managedFields` as if the controller had applied what the restoring tool has
/// written. No apply could remove a field that the tool still manages.
fn managed_fields(metadata: &ObjectMeta) -> Option<Vec<Value>> {
    let entries = metadata.managed_fields.iter().flatten();
    let (to_merge, others): (Vec<_>, Vec<_>) = entries.partition(|entry| is_entry_to_merge(entry));
    let mut merged =
        to_merge.into_iter().map(|entry| json!(entry)).reduce(|mut merged, entry| {
            json_patch::merge(&mut merged, &entry);
            merged
        })?;

    json_patch::merge(&mut merged, &json!({"manager": MANAGER, "operation": "Apply"}));
    Some(others.into_iter().map(|entry| json!(entry)).chain([merged]).collect())
}
