//! Caches the objects of one resource. The objects are kept as JSON text, which takes a tenth of
//! the memory of parsed objects, and are indexed, so that a reconciliation reads only the objects
//! of its Etcd.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kube::core::DynamicObject;
use kube::runtime::watcher::Event;
use serde::de::DeserializeOwned;

use crate::controller::typed::{Unparsable, Whole};
use crate::etcd::namespaces::WatchScope;

/// Namespace and name.
pub(super) type Name = (String, String);

/// What objects are looked up by.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum CacheKey {
    /// The object belongs to this Etcd.
    Etcd(Name),
    /// The object reports or records the cluster with this id.
    Cluster(String),
    /// The Etcd joins a source that has a member with this host and port in a peer URL.
    Source(String),
    /// The object is in a set that has a name, such as the Etcds in one phase.
    Set(&'static str),
}

/// Returns the keys of an object.
pub(super) type KeyFunction = fn(&DynamicObject) -> Vec<CacheKey>;

pub(super) struct Cache {
    content: Mutex<CacheContent>,
    keys: KeyFunction,
}

/// The result of the list with which a watch begins, for one namespace or for all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum FirstList {
    #[default]
    Pending,
    Failed,
    /// The controller has no permission in this namespace, which may not exist. The cache has no
    /// objects of the namespace.
    Denied,
    Complete,
}

struct CachedObject {
    json: Arc<str>,
    keys: Box<[CacheKey]>,
}

#[derive(Default)]
struct CacheContent {
    objects: HashMap<Name, CachedObject>,
    index: HashMap<CacheKey, BTreeSet<Name>>,
    /// The cached objects that a running list hasn't returned yet. Those that are left at the end
    /// of the list were deleted.
    unconfirmed: HashSet<Name>,
    listings: HashMap<WatchScope, FirstList>,
}

pub(super) fn name_of(object: &DynamicObject) -> Name {
    let metadata = &object.metadata;
    (metadata.namespace.clone().unwrap_or_default(), metadata.name.clone().unwrap_or_default())
}

impl Cache {
    pub(super) fn new(keys: KeyFunction) -> Self {
        Self { content: Mutex::default(), keys }
    }

    /// Applies an event of a watch. A new list replaces the objects one by one, so that there are
    /// never two copies of all objects. At the end of a list, returns the objects that were deleted
    /// without an event.
    pub(super) fn apply(
        &self,
        scope: &WatchScope,
        event: &mut Event<DynamicObject>,
    ) -> Vec<DynamicObject> {
        match event {
            Event::Init => self.content().begin_list(scope),
            Event::Apply(object) | Event::InitApply(object) => {
                object.metadata.managed_fields = None;
                // Serializing an object that was parsed from JSON can't fail.
                let text = serde_json::to_string(object).unwrap_or_default();
                let keys = (self.keys)(object);
                self.content().insert(name_of(object), text.into(), keys);
            }
            Event::Delete(object) => self.content().remove(&name_of(object)),
            Event::InitDone => return self.content().end_list(scope, FirstList::Complete),
        }
        Vec::new()
    }

    /// Removes and returns the objects of a namespace that the controller has no permission for.
    pub(super) fn deny(&self, scope: &WatchScope) -> Vec<DynamicObject> {
        let mut content = self.content();
        // An empty list removes all objects of the scope.
        content.begin_list(scope);
        content.end_list(scope, FirstList::Denied)
    }

    /// Records a failure other than a missing permission. What was listed stays.
    pub(super) fn fail(&self, scope: &WatchScope) {
        if self.listing(scope) != FirstList::Complete {
            self.content().listings.insert(scope.clone(), FirstList::Failed);
        }
    }

    pub(super) fn listing(&self, scope: &WatchScope) -> FirstList {
        self.content().listings.get(scope).copied().unwrap_or_default()
    }

    pub(super) fn get<T: DeserializeOwned>(&self, namespace: &str, name: &str) -> Option<T> {
        serde_json::from_str(&self.text(&(namespace.to_owned(), name.to_owned()))?).ok()
    }

    pub(super) fn text(&self, name: &Name) -> Option<Arc<str>> {
        Some(Arc::clone(&self.content().objects.get(name)?.json))
    }

    /// Parses the objects with a key, and keeps their JSON text. Fails if one can't be parsed.
    pub(super) fn find_whole<T>(&self, key: &CacheKey) -> Result<Vec<Whole<T>>, Unparsable>
    where
        T: DeserializeOwned + k8s_openapi::Resource,
    {
        self.names(key).iter().filter_map(|name| self.text(name)).map(Whole::from_text).collect()
    }

    pub(super) fn contains(&self, name: &Name) -> bool {
        self.content().objects.contains_key(name)
    }

    pub(super) fn names(&self, key: &CacheKey) -> BTreeSet<Name> {
        self.content().index.get(key).cloned().unwrap_or_default()
    }

    /// Returns the Etcds to which the objects with a key belong, without parsing the objects.
    pub(super) fn etcds_of(&self, key: &CacheKey) -> Vec<Name> {
        let content = self.content();
        let objects = content.index.get(key).into_iter().flatten();
        let keys =
            objects.filter_map(|name| content.objects.get(name)).flat_map(|object| &object.keys);
        keys.filter_map(
            |key| if let CacheKey::Etcd(etcd) = key { Some(etcd.clone()) } else { None },
        )
        .collect()
    }

    pub(super) fn count(&self, key: &CacheKey) -> usize {
        self.content().index.get(key).map_or(0, BTreeSet::len)
    }

    /// Parses the objects with a key. Skips those that can't be parsed.
    pub(super) fn find<T: DeserializeOwned>(&self, key: &CacheKey) -> Vec<T> {
        self.names(key).iter().filter_map(|(namespace, name)| self.get(namespace, name)).collect()
    }

    fn content(&self) -> MutexGuard<'_, CacheContent> {
        self.content.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CacheContent {
    fn begin_list(&mut self, scope: &WatchScope) {
        let known = self.objects.keys().filter(|(namespace, _)| scope.contains(namespace));
        self.unconfirmed.extend(known.cloned());
    }

    fn end_list(&mut self, scope: &WatchScope, listing: FirstList) -> Vec<DynamicObject> {
        self.listings.insert(scope.clone(), listing);
        let names: Vec<Name> =
            self.unconfirmed.extract_if(|(namespace, _)| scope.contains(namespace)).collect();
        let mut gone = Vec::new();
        for name in names {
            gone.extend(
                self.objects.get(&name).and_then(|stored| serde_json::from_str(&stored.json).ok()),
            );
            self.remove(&name);
        }

        gone
    }

    fn insert(&mut self, name: Name, text: Arc<str>, keys: Vec<CacheKey>) {
        self.remove(&name);
        for key in &keys {
            self.index.entry(key.clone()).or_default().insert(name.clone());
        }
        self.objects.insert(name, CachedObject { json: text, keys: keys.into() });
    }

    fn remove(&mut self, name: &Name) {
        self.unconfirmed.remove(name);
        let Some(stored) = self.objects.remove(name) else { return };
        for key in stored.keys {
            let Some(names) = self.index.get_mut(&key) else { continue };
            if names.remove(name) && names.is_empty() {
                self.index.remove(&key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn object(name: &str, cluster: &str) -> DynamicObject {
        let metadata =
            json!({"name": name, "namespace": "shop", "managedFields": [{"manager": "kubectl"}]});
        serde_json::from_value(json!({"metadata": metadata, "cluster": cluster})).unwrap()
    }

    #[test]
    fn index_follows_changes_and_a_new_list() {
        let cache =
            Cache::new(|object| vec![CacheKey::Cluster(object.data["cluster"].to_string())]);
        let after = |events: Vec<Event<DynamicObject>>| {
            for mut event in events {
                cache.apply(&WatchScope::All, &mut event);
            }
            [1, 2].map(|id| {
                let names = cache.names(&CacheKey::Cluster(format!("\"{id}\"")));
                names.into_iter().map(|(_, name)| name).collect::<String>()
            })
        };

        let listed = |name, cluster| Event::InitApply(object(name, cluster));
        assert_eq!(
            after(vec![Event::Init, listed("a", "1"), listed("b", "1"), listed("c", "1")]),
            ["abc", ""]
        );
        assert_eq!(cache.listing(&WatchScope::All), FirstList::Pending);

        let changes =
            vec![Event::InitDone, Event::Apply(object("a", "2")), Event::Delete(object("c", "2"))];
        assert_eq!(after(changes), ["b", "a"]);
        assert_eq!(after(vec![Event::Init, listed("a", "2")]), ["b", "a"]);
        assert_eq!(after(vec![Event::InitDone]), ["", "a"]);

        let kept = json!({"metadata": {"name": "a", "namespace": "shop"}, "cluster": "2"});
        assert_eq!([cache.get::<Value>("shop", "a"), cache.get("shop", "b")], [Some(kept), None]);
        assert_eq!(cache.listing(&WatchScope::All), FirstList::Complete);
        assert_eq!(cache.content().index.len(), 1);
    }

    #[test]
    fn list_of_one_namespace_leaves_the_others_alone() {
        let cache = Cache::new(|_| Vec::new());
        let [shop, zoo] = ["shop", "zoo"].map(|name| WatchScope::Namespace(name.to_owned()));
        cache.apply(&shop, &mut Event::Apply(object("a", "1")));
        cache.apply(&zoo, &mut Event::Apply(object("b", "1").within("zoo")));
        cache.apply(&shop, &mut Event::Init);

        let gone: Vec<Name> = cache.deny(&zoo).iter().map(name_of).collect();
        assert_eq!(gone, [("zoo".to_owned(), "b".to_owned())]);
        assert_eq!(
            [cache.listing(&shop), cache.listing(&zoo)],
            [FirstList::Pending, FirstList::Denied]
        );
        assert_eq!(cache.apply(&shop, &mut Event::InitDone).len(), 1);
    }
}
