//! Keeps the number of members in an annotation while etcd-druid hibernates a cluster, since
//! etcd-druid empties `status.members`.

use json_patch::PatchOperation;

use super::annotate::annotate;
use crate::etcd::annotations::HIBERNATED_REPLICAS;
use crate::etcd::{Etcd, Status};
use crate::rules::{View, hibernated_size};

/// Writes or removes the annotation of an updated object, and returns the operation that does the
/// same.
pub(super) fn note_size(new: &mut Etcd<'_>, old: &Etcd<'_>) -> Option<PatchOperation> {
    let replicas = new.spec.get()?.replicas.number()?;
    if replicas > 0 {
        return annotate(new, HIBERNATED_REPLICAS, None);
    }
    let size = size_to_note(new, old)?;
    annotate(new, HIBERNATED_REPLICAS, Some(size.to_string()))
}

/// Returns the size for the annotation of a hibernated Etcd, or `None` if the annotation doesn't
/// change.
fn size_to_note(new: &Etcd<'_>, old: &Etcd<'_>) -> Option<i64> {
    let new = View::new(new, "");
    let old = View::new(old, "");

    // After `kubectl scale`, which can't annotate, the status still has the members until
    // etcd-druid reconciles.
    let listed = i64::try_from(old.status().map_or(0, Status::member_count)).ok()?;
    let size = match old.replicas()? {
        0 if new.annotation(HIBERNATED_REPLICAS).is_some() => return None,
        0 => listed.max(hibernated_size(&old)),
        running => running.max(listed),
    };

    if !old.is_run_by_druid() || size <= 0 || size == hibernated_size(&new) {
        return None;
    }
    Some(size)
}
