//! Selects keys, and compares two moments.

use super::object::{ADDRESSES, NAMESPACES, Object};
use super::state::{Keys, Version};

/// Selects the keys that meet all of its conditions. An empty list is no condition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Filter {
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) prefix: Vec<u8>,
    pub(crate) kinds: Vec<String>,
    /// Each selects the Namespace object, too.
    pub(crate) namespaces: Vec<String>,
}

impl Filter {
    pub(crate) fn takes(&self, key: &[u8], version: &Version) -> bool {
        let any = |words: &[String], is_it: fn(&Object, &str) -> bool| {
            words.is_empty()
                || version.object.as_ref().is_some_and(|object| words.iter().any(|word| is_it(object, word)))
        };
        key.starts_with(&self.prefix)
            && self.key.as_ref().is_none_or(|wanted| wanted == key)
            && any(&self.kinds, Object::is_called)
            && any(&self.namespaces, |it, name| {
                it.namespace == name || (it.resource == NAMESPACES && it.name == name)
            })
    }

    /// Whether an undo may write a key. A Service needs its `IPAddress`, which is in no namespace.
    pub(crate) fn may_undo(&self, key: &[u8], version: &Version) -> bool {
        self.takes(key, version) || version.object.as_ref().is_some_and(|object| object.resource == ADDRESSES)
    }

    /// Returns the selected keys that differ, in their order. A key that was written again with its old value doesn't.
    pub(crate) fn compare<'k>(&self, from: &'k Keys, to: &'k Keys) -> Vec<Change<'k>> {
        let earlier =
            from.iter().map(|(key, before)| Change { key, before: Some(before), after: to.get(key) });
        let created = to.iter().filter(|(key, _)| !from.contains_key(*key));
        let mut changes: Vec<Change<'_>> = earlier
            .chain(created.map(|(key, after)| Change { key, before: None, after: Some(after) }))
            .filter(|change| {
                change
                    .before
                    .zip(change.after)
                    .is_none_or(|(old, new)| !old.has_value_of(new) || old.lease != new.lease)
            })
            .filter(|change| {
                change.before.into_iter().chain(change.after).any(|it| self.takes(change.key, it))
            })
            .collect();
        changes.sort_by_key(|change| change.key);
        changes
    }
}

/// A key that differs between two moments.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Change<'k> {
    pub(crate) key: &'k [u8],
    pub(crate) before: Option<&'k Version>,
    pub(crate) after: Option<&'k Version>,
}

impl<'k> Change<'k> {
    pub(crate) const fn word(&self) -> &'static str {
        match (self.before, self.after) {
            (_, None) => "deleted",
            (None, _) => "created",
            _ => "changed",
        }
    }

    pub(crate) fn object(&self) -> Option<&'k Object> {
        self.before.or(self.after)?.object.as_deref()
    }

    /// Whether the key was deleted, also if it was created again.
    pub(super) fn was_deleted(&self) -> bool {
        self.before.is_some_and(|old| self.after.is_none_or(|new| new.create_revision != old.create_revision))
    }
}
