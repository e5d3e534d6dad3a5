//! Lets one Etcd of a cluster at a time take a voter away. Etcds of other clusters don't wait for
//! that Etcd.

use std::collections::HashSet;

use tokio::sync::watch::Sender;

use super::cache::CacheKey;
use super::index::{own_sources, source_key};
use crate::controller::observe::source_set::find_pod;
use crate::controller::observe::{Inputs, clusters};

/// The keys that identify an Etcd's cluster: names of Etcds, cluster ids, and peer addresses. Two
/// Etcds whose scopes overlap may be in the same cluster.
pub(super) type LockScope = HashSet<CacheKey>;

/// Returns the scope of an Etcd.
pub(super) fn lock_scope(inputs: &Inputs) -> LockScope {
    let mut scope = LockScope::from([CacheKey::Etcd(inputs.etcd.key())]);
    let related = inputs.related_etcds.iter().filter_map(|related| related.etcd.split_once('/'));
    scope.extend(
        related.map(|(namespace, name)| CacheKey::Etcd((namespace.to_owned(), name.to_owned()))),
    );

    let ids = inputs.reports().flat_map(clusters).chain(inputs.recorded_cluster());
    scope.extend(ids.map(|id| CacheKey::Cluster(id.to_string())));

    // An Etcd that begins a join has no cluster id yet, so add the source's peer addresses.
    scope.extend(own_sources(&inputs.etcd));

    // The source may be an Etcd itself, with the name of the StatefulSet in its peer URLs. That key
    // also matches if the two Etcds spell the hosts differently.
    let sources = inputs.etcd.spec.source().into_iter().flat_map(|source| &source.members);
    scope.extend(sources.filter_map(find_pod).map(|pod| CacheKey::Etcd((pod.namespace, pod.set))));

    // Add this Etcd's own peer addresses, which another Etcd may list as its source.
    if let Some(config) = inputs.config() {
        let urls = inputs.pods.iter().flat_map(|pod| config.peer_urls(pod.ordinal));
        scope.extend(urls.map(|url| source_key(&url)));
    }
    scope
}

/// The keys of all scopes that are locked. The `watch` channel wakes the waiters at each change.
#[derive(Default)]
pub(super) struct Locks(Sender<LockScope>);

/// A guard that holds a scope until the guard is dropped.
pub(super) struct ScopeLock {
    held: Sender<LockScope>,
    pub(super) scope: LockScope,
}

impl Locks {
    /// Takes all keys at once, so that no two Etcds can wait for each other.
    pub(super) async fn lock(&self, scope: LockScope) -> ScopeLock {
        let mut changes = self.0.subscribe();
        while !self.0.send_if_modified(|held| take_if_free(held, &scope)) {
            // This can't fail, since `self` holds the sender.
            let _ = changes.changed().await;
        }
        ScopeLock { held: self.0.clone(), scope }
    }
}

/// Adds a scope to the held keys unless the two overlap. Returns whether the scope was added.
fn take_if_free(held: &mut LockScope, scope: &LockScope) -> bool {
    let is_free = held.is_disjoint(scope);
    if is_free {
        held.extend(scope.iter().cloned());
    }
    is_free
}

impl Drop for ScopeLock {
    fn drop(&mut self) {
        self.held.send_modify(|held| held.retain(|key| !self.scope.contains(key)));
    }
}
