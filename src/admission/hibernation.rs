//! Keeps the number of members in an annotation while etcd-druid hibernates a cluster, since it empties `status.members`.

use json_patch::{AddOperation, PatchOperation, RemoveOperation};
use jsonptr::PointerBuf;
use serde_json::json;

use crate::etcd::annotations::HIBERNATED_REPLICAS;
use crate::etcd::{Etcd, Field, Status, StringMap, Text};
use crate::rules::{View, hibernated_size};

/// Writes or removes the annotation of an updated object, and returns the operation that does the same.
pub(super) fn note_size(new: &mut Etcd<'_>, old: &Etcd<'_>) -> Option<PatchOperation> {
    let wanted = wanted(new, old)?;
    let annotations = &mut new.metadata.get_mut()?.annotations;
    let all = PointerBuf::from_tokens(["metadata", "annotations"]);
    let own = all.with_trailing_token(HIBERNATED_REPLICAS);
    let had_others = annotations.is_set();
    if annotations.is_absent() && wanted.is_some() {
        *annotations = Field::Set(StringMap::default());
    }
    let entries = &mut annotations.get_mut()?.0;
    let former = entries.iter().position(|(key, _)| key == HIBERNATED_REPLICAS).map(|at| entries.remove(at));
    let Some(size) = wanted.map(|size| size.to_string()) else {
        return former.map(|_| PatchOperation::Remove(RemoveOperation { path: own }));
    };
    entries.push((HIBERNATED_REPLICAS.into(), Field::Set(Text(size.clone().into()))));
    let (path, value) =
        if had_others { (own, json!(size)) } else { (all, json!({HIBERNATED_REPLICAS: size})) };
    Some(PatchOperation::Add(AddOperation { path, value }))
}

/// Returns the size that the annotation is to have, or `None` if it stays as it is.
#[allow(clippy::option_option, reason = "the inner one is the annotation")]
fn wanted(new: &Etcd<'_>, old: &Etcd<'_>) -> Option<Option<i64>> {
    let replicas = |etcd: &Etcd<'_>| etcd.spec.get()?.replicas.number();
    if replicas(new)? > 0 {
        return Some(None);
    }
    let (new, old) = (View::new(new, ""), View::new(old, ""));
    // After `kubectl scale`, which can't annotate, the status still has the members until etcd-druid reconciles.
    let listed = i64::try_from(old.status().map_or(0, Status::member_count)).ok()?;
    let size = match old.replicas()? {
        0 if new.annotation(HIBERNATED_REPLICAS).is_some() => return None,
        0 => listed.max(hibernated_size(&old)),
        running => running.max(listed),
    };
    (old.is_run_by_druid() && size > 0 && size != hibernated_size(&new)).then_some(Some(size))
}
