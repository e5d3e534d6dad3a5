//! Selects the keys that a diff or an undo is about, and compares them between two moments.
//!
//! A *plane* is a control plane: one etcd can hold the objects of several Kubernetes clusters. An
//! *opaque* value is encrypted or in CBOR, so only its key says what it is. An object is *placed*
//! once a `Layout` has found its control plane, which needs all keys to be read.

use std::collections::BTreeSet;

use super::details::Details;
use super::kinds::{is_built_in, split};
use super::layout::{Copies, shows_prefix};
use super::names::NAMESPACES;
use super::object::Object;
use super::place::ControlPlane;
use super::state::{Keys, Version, objects};

/// Selects the keys that meet all conditions. An empty list is no condition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Filter {
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) prefix: Vec<u8>,
    pub(crate) kinds: Vec<String>,
    /// Each name also selects the Namespace object.
    pub(crate) namespaces: Vec<String>,
    /// Each name also selects the objects whose control plane is unknown, since these may belong to
    /// the named control plane.
    pub(crate) planes: Vec<String>,
}

impl Filter {
    /// Whether the filter selects a version of a key.
    pub(crate) fn selects(&self, key: &[u8], version: &Version) -> bool {
        let object = version.object.as_deref();
        self.selects_key(key)
            && self.selects_plane_of(object)
            && matches_any(key, object, &self.namespaces, is_in_namespace)
            && matches_any(key, object, &self.kinds, Object::is_called)
    }

    pub(super) fn selects_plane_of(&self, object: Option<&Object>) -> bool {
        let is_named = |plane: &ControlPlane| self.planes.iter().any(|word| plane.is_called(word));
        self.planes.is_empty()
            || object.is_some_and(|object| object.plane.as_ref().is_none_or(is_named))
    }

    /// Whether the filter has a condition that only Kubernetes objects meet.
    pub(crate) const fn is_about_objects(&self) -> bool {
        !(self.kinds.is_empty() && self.namespaces.is_empty() && self.planes.is_empty())
    }

    /// Returns whether JSON that an application has copied from Kubernetes counts as an object. It
    /// does only if the filter asks for objects.
    pub(crate) const fn copies(&self) -> Copies {
        if self.is_about_objects() { Copies::AsObjects } else { Copies::AsPlainKeys }
    }

    /// Whether [`Self::selects`] may select a key later, once its object is placed and
    /// [`Self::resolve`] has run.
    pub(crate) fn may_select(&self, key: &[u8], version: &Version) -> bool {
        if !self.selects_key(key) {
            return false;
        }
        let Some(object) = version.object.as_deref() else { return !self.is_about_objects() };

        // Without a plane, namespace and kind may still be unknown. A custom resource may be meant
        // by a short name, which only its CRD shows.
        object.plane.is_none()
            || (matches_any(key, Some(object), &self.namespaces, is_in_namespace)
                && (object.custom().is_some()
                    || matches_any(key, Some(object), &self.kinds, Object::is_called)))
    }

    /// Whether a key must be read to list the selected keys. A condition on objects needs all keys,
    /// such as the CRDs. Any filter needs the keys that show the API servers' prefixes.
    pub(crate) fn needs(&self, key: &[u8]) -> bool {
        self.is_about_objects() || self.selects_key(key) || shows_prefix(key)
    }

    /// Returns the prefix of the keys that an undo must read from the cluster. That is the empty
    /// prefix, so all keys, if the filter may select Kubernetes objects: an object can depend on
    /// any other object of its API server.
    pub(crate) fn scope(&self, keys: &Keys) -> &[u8] {
        if keys.iter().any(|(key, version)| self.may_share_api_server(key, version)) {
            &[]
        } else {
            &self.prefix
        }
    }

    /// Whether a key has an object that may share an API server with the keys below the prefix.
    fn may_share_api_server(&self, key: &[u8], version: &Version) -> bool {
        let Some(object) = &version.object else { return false };
        if object.may_be_copy(key) {
            return false;
        }

        // Objects aren't placed yet, so an opaque object shows only the first segment of its
        // prefix.
        let plane = object.plane.as_ref();
        key.starts_with(&self.prefix)
            || first_segment(key) == first_segment(&self.prefix)
            || plane.is_some_and(|plane| self.prefix.starts_with(plane.prefix.as_bytes()))
    }

    /// Returns the control planes in which the filter selects an object.
    pub(crate) fn find_planes<'k>(&self, states: &[&'k Keys]) -> BTreeSet<&'k ControlPlane> {
        let selected =
            states.iter().copied().flatten().filter(|(key, version)| self.selects(key, version));
        selected.filter_map(|(_, version)| version.object.as_ref()?.plane.as_ref()).collect()
    }

    fn selects_key(&self, key: &[u8]) -> bool {
        key.starts_with(&self.prefix) && self.key.as_ref().is_none_or(|wanted| wanted == key)
    }

    /// Adds the custom resources that the filter's kinds mean by a short name or a category.
    pub(crate) fn resolve(mut self, states: &[&Keys]) -> Self {
        let words = self.kinds.iter().map(|word| word.to_ascii_lowercase());
        let words: Vec<String> = words.filter(|word| !is_built_in(word)).collect();

        if words.is_empty() {
            return self;
        }

        for (_, object) in states.iter().flat_map(|keys| objects(keys)) {
            let Details::Definition { names, .. } = &object.details else { continue };
            // A CRD's name is `PLURAL.GROUP`. As in kubectl, the start of the group is enough.
            let is_meant = |(name, group)| {
                names.iter().any(|known| known == name) && split(&object.name).1.starts_with(group)
            };
            if words.iter().map(|word| split(word)).any(is_meant)
                && self.selects_plane_of(Some(object))
            {
                self.kinds.push(object.name.clone());
            }
        }

        self
    }

    /// Returns the selected keys that differ, sorted by key. A key that was written again with its
    /// old value doesn't differ.
    pub(crate) fn compare<'k>(&self, from: &'k Keys, to: &'k Keys) -> Vec<ChangedKey<'k>> {
        let created = to.keys().filter(|key| !from.contains_key(*key));
        let mut changes = Vec::new();
        for key in from.keys().chain(created) {
            let before = from.get(key);
            let after = to.get(key);
            let is_unchanged = match (before, after) {
                (Some(old), Some(new)) => old.has_value_of(new) && old.lease == new.lease,
                _ => false,
            };
            if !is_unchanged
                && before.into_iter().chain(after).any(|version| self.selects(key, version))
            {
                changes.push(ChangedKey { key, before, after });
            }
        }

        changes.sort_by_key(|change| change.key);
        changes
    }
}

fn first_segment(key: &[u8]) -> Option<&[u8]> {
    key.split(|byte| *byte == b'/').nth(1)
}

fn is_in_namespace(object: &Object, namespace: &str) -> bool {
    object.namespace == namespace || (object.resource == NAMESPACES && object.name == namespace)
}

/// Whether one of the words fits the object of a key, or there are no words.
fn matches_any(
    key: &[u8],
    object: Option<&Object>,
    words: &[String],
    fits: fn(&Object, &str) -> bool,
) -> bool {
    let fits = |object: &Object| words.iter().any(|word| fits(object, word));
    match object {
        _ if words.is_empty() => true,
        // An opaque object without a control plane has no kind. Any segment of its key may be the
        // resource or the namespace.
        Some(object) if object.kind.is_empty() => {
            String::from_utf8_lossy(key).split('/').any(|segment| {
                fits(&Object {
                    resource: segment.to_owned(),
                    namespace: segment.to_owned(),
                    ..Object::default()
                })
            })
        }
        object => object.is_some_and(fits),
    }
}

/// A key that differs between two moments.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChangedKey<'k> {
    pub(crate) key: &'k [u8],
    pub(crate) before: Option<&'k Version>,
    pub(crate) after: Option<&'k Version>,
}

impl<'k> ChangedKey<'k> {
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
        let (Some(old), Some(new)) = (self.before, self.after) else { return false };
        new.is_terminating() && !old.is_terminating()
    }

    /// Whether the key was deleted, even if the key was created again.
    pub(super) fn was_deleted(&self) -> bool {
        self.before.is_some_and(|old| {
            self.after.is_none_or(|new| new.create_revision != old.create_revision)
        })
    }
}
