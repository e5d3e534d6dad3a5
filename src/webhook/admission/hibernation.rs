//! Keeps the number of members in an annotation while etcd-druid's status may not show it: from the
//! first decrease of `replicas` until etcd-druid has applied a spec with running members.

use json_patch::PatchOperation;

use super::annotate::annotate;
use crate::etcd::Etcd;
use crate::etcd::annotations::HIBERNATED_REPLICAS;
use crate::rules::{View, hibernated_size, is_asleep, present_size};

/// What becomes of the annotation.
enum Note {
    Keep,
    Write(i64),
    Remove,
}

/// Writes or removes the annotation of an updated object, and returns the operation that does the
/// same.
pub(super) fn note_size(new: &mut Etcd<'_>, old: &Etcd<'_>) -> Option<PatchOperation> {
    match choose_note(&View::without_urls(new, ""), &View::without_urls(old, ""))? {
        Note::Keep => None,
        Note::Write(size) => annotate(new, HIBERNATED_REPLICAS, Some(size.to_string())),
        Note::Remove => annotate(new, HIBERNATED_REPLICAS, None),
    }
}

fn choose_note(new: &View<'_>, old: &View<'_>) -> Option<Note> {
    let replicas = new.replicas()?;
    if !old.is_run_by_druid() {
        return Some(if replicas > 0 { Note::Remove } else { Note::Keep });
    }

    // `kubectl scale` can't annotate, so any later update makes up for it.
    let old_replicas = old.replicas()?;
    let size = present_size(old);
    let is_pending = replicas < old_replicas || old.awaits_druid();
    let is_needed = replicas == 0 || is_asleep(old) || (is_pending && replicas < size);
    if !is_needed {
        return Some(Note::Remove);
    }

    // A person may correct the number.
    let is_by_person = replicas == old_replicas && new.annotation(HIBERNATED_REPLICAS).is_some();
    if is_by_person || size <= 0 || size == hibernated_size(new) {
        return Some(Note::Keep);
    }
    Some(Note::Write(size))
}
