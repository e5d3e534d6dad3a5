//! Predicts what the API server does with an object between the mutating and the validating
//! webhooks, so that `/mutate` finds nothing that `/validate` wouldn't.
//!
//! The steps are those of `rest.BeforeCreate` and `rest.BeforeUpdate` in `k8s.io/apiserver`, and of
//! the strategies in `k8s.io/apiextensions-apiserver`, `pkg/registry/customresource`.

use super::case::{Case, UpdatePair};
use crate::etcd::{Etcd, Field};

/// Whether an update is based on another version than the stored one. The API server then answers
/// with a conflict, on which clients read the object again. The differences from the stored object
/// aren't the sender's edits, so they are no mistakes.
pub(super) fn is_conflict(case: &Case<'_>) -> bool {
    let (Case::Update(pair) | Case::UpdateStatus(pair) | Case::UpdateScale(pair)) = case else {
        return false;
    };
    match (resource_version(&pair.old), resource_version(&pair.new)) {
        (Some(old), Some(new)) => old != new,
        _ => false,
    }
}

fn resource_version<'e>(etcd: &'e Etcd<'_>) -> Option<&'e str> {
    etcd.metadata.get()?.resource_version.text().filter(|version| !version.is_empty())
}

/// Resets the fields that a request can't write.
pub(super) fn prepare(case: &mut Case<'_>) {
    match case {
        Case::Create(new) => prepare_creation(new),
        Case::Update(UpdatePair { old, new }) => prepare_update(new, old),
        Case::UpdateStatus(UpdatePair { old, new }) => {
            new.metadata.clone_from(&old.metadata);
            new.spec.clone_from(&old.spec);
        }
        Case::UpdateScale(_) | Case::Delete(_) => {}
    }
}

fn prepare_creation(new: &mut Etcd<'_>) {
    new.status = Field::Absent;

    let Some(metadata) = new.metadata.get_mut() else { return };
    metadata.deletion_timestamp = Field::Absent;
    // The generated name isn't known yet. Rules that need it leave their verdict to `/validate`.
    if metadata.name.text() == Some("") {
        metadata.name = Field::Absent;
    }
}

fn prepare_update<'a>(new: &mut Etcd<'a>, old: &Etcd<'a>) {
    if new.status != old.status {
        new.status.clone_from(&old.status);
    }

    if let Some(stored) = old.metadata.get().filter(|stored| stored.deletion_timestamp.is_set())
        && let Some(metadata) = new.metadata.get_mut()
    {
        metadata.deletion_timestamp.clone_from(&stored.deletion_timestamp);
    }
}
