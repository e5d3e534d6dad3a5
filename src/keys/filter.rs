//! Selects keys, and compares two moments.

use super::details::Details;
use super::kinds::{is_built_in, split};
use super::names::NAMESPACES;
use super::object::Object;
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
        self.takes_in_any_kind(key, version) && is_any(version, &self.kinds, Object::is_called)
    }

    fn takes_in_any_kind(&self, key: &[u8], version: &Version) -> bool {
        let is_in =
            |it: &Object, name: &str| it.namespace == name || (it.resource == NAMESPACES && it.name == name);
        self.takes_key(key) && is_any(version, &self.namespaces, is_in)
    }

    /// Whether a key can be selected, before `resolve` has run.
    pub(crate) fn may_take(&self, key: &[u8], version: &Version) -> bool {
        let is_custom = version.object.as_ref().is_some_and(|object| object.custom().is_some());
        if is_custom { self.takes_in_any_kind(key, version) } else { self.takes(key, version) }
    }

    /// Whether a key must be read to list the selected ones. Kinds need the CRDs.
    pub(crate) fn needs(&self, key: &[u8]) -> bool {
        !self.kinds.is_empty() || self.takes_key(key)
    }

    /// Returns the prefix of the keys that an undo must know. Objects depend on others, anywhere in their API server.
    pub(crate) fn scope(&self, keys: &Keys) -> &[u8] {
        let is_near = |(key, version): (&Vec<u8>, &Version)| {
            version.object.as_ref().is_some_and(|it| {
                key.starts_with(&self.prefix) || self.prefix.starts_with(it.root.as_bytes())
            })
        };
        if keys.iter().any(is_near) { &[] } else { &self.prefix }
    }

    fn takes_key(&self, key: &[u8]) -> bool {
        key.starts_with(&self.prefix) && self.key.as_ref().is_none_or(|wanted| wanted == key)
    }

    /// Adds the custom resources that its kinds mean by a short name or a category.
    pub(crate) fn resolve(mut self, states: &[&Keys]) -> Self {
        let words: Vec<String> = self
            .kinds
            .iter()
            .map(|word| word.to_ascii_lowercase())
            .filter(|word| !is_built_in(word))
            .collect();
        if words.is_empty() {
            return self;
        }
        for object in states.iter().flat_map(|keys| keys.values()).filter_map(|it| it.object.as_deref()) {
            let Details::Definition { names, .. } = &object.details else { continue };
            let is_meant =
                |(name, group)| names.iter().any(|it| it == name) && split(&object.name).1.starts_with(group);
            if words.iter().map(|word| split(word)).any(is_meant) {
                self.kinds.push(object.name.clone());
            }
        }
        self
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

/// Whether one of the words fits the object of a key, or there are none.
fn is_any(version: &Version, words: &[String], fits: fn(&Object, &str) -> bool) -> bool {
    words.is_empty()
        || version.object.as_ref().is_some_and(|object| words.iter().any(|word| fits(object, word)))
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

    /// Whether the deletion of an object has begun, and not ended.
    pub(super) fn is_being_deleted(&self) -> bool {
        self.before.zip(self.after).is_some_and(|(old, new)| new.is_terminating() && !old.is_terminating())
    }

    /// Whether the key was deleted, also if it was created again.
    pub(super) fn was_deleted(&self) -> bool {
        self.before.is_some_and(|old| self.after.is_none_or(|new| new.create_revision != old.create_revision))
    }
}
