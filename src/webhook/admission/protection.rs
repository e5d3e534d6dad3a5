//! Keeps an Etcd's deletion protection when a tool replaces all annotations, as Gardener does.

use std::collections::BTreeMap;

use json_patch::PatchOperation;

use super::annotate::annotate;
use crate::base::text::phrase::phrase;
use crate::etcd::annotations::LAST_APPLIED;
use crate::etcd::{DELETION_PROTECTION, Etcd};
use crate::rules::{Finding, View, warning};

/// Puts the annotation back, unless its removal is all that an update changes in spec and
/// annotations.
pub(super) fn keep_protection(
    new: &mut Etcd<'_>,
    old: &Etcd<'_>,
) -> Option<(PatchOperation, Finding)> {
    let stored = View::without_urls(old, "").annotation(DELETION_PROTECTION)?;
    if stored == "false" {
        return None;
    }

    let mut others = annotations(old);
    others.remove(DELETION_PROTECTION);
    let written = annotations(new);
    let is_only_removed = written == others && new.spec == old.spec;
    if written.contains_key(DELETION_PROTECTION) || is_only_removed {
        return None;
    }

    let operation = annotate(new, DELETION_PROTECTION, Some(stored.to_owned()))?;
    let sentence =
        phrase!("{} is kept; to lift the protection, set it to \"false\"", DELETION_PROTECTION);
    Some((
        operation,
        warning("metadata.annotations", sentence).without_fix().with_id("deletion-protected"),
    ))
}

/// Returns the annotations, without kubectl's copy of the manifest, which changes along with any
/// other annotation.
fn annotations<'e>(etcd: &'e Etcd<'_>) -> BTreeMap<&'e str, Option<&'e str>> {
    let all = etcd.metadata.get().and_then(|metadata| metadata.annotations.get());
    let entries = all.into_iter().flat_map(|all| &all.0);
    entries
        .filter(|(key, _)| key != LAST_APPLIED)
        .map(|(key, value)| (key.as_ref(), value.text()))
        .collect()
}
