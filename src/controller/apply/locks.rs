//! Lets one Etcd of a cluster at a time take a voter away. Etcds of other clusters don't wait for
//! that Etcd.

use std::collections::HashSet;

use tokio::sync::watch::Sender;

use super::cache::CacheKey;
use super::index::{own_sources, source_key};
use crate::controller::observe::source_set::find_pod;
use crate::controller::observe::{Inputs, clusters};

/// All that a cluster is known by. Two Etcds may share a cluster if their scopes overlap.
pub(super) type LockScope = HashSet<CacheKey>;

/// Returns the scope of an Etcd. A join that only begins has no cluster id yet, but names the
/// places of the source's members.
pub(super) fn lock_scope(inputs: &Inputs) -> LockScope {
    let mut scope = LockScope::from([CacheKey::Etcd(inputs.etcd.key())]);
    let related = inputs.related_etcds.iter().filter_map(|related| related.etcd.split_once('/'));
    scope.extend(
        related.map(|(namespace, name)| CacheKey::Etcd((namespace.to_owned(), name.to_owned()))),
    );

    let ids = inputs.reports().flat_map(clusters).chain(inputs.recorded_cluster());
    scope.extend(ids.map(|id| CacheKey::Cluster(id.to_string())));

    scope.extend(own_sources(&inputs.etcd));
    // A source that is an Etcd has the name of its StatefulSet, however its hosts are spelled.
    let sources = inputs.etcd.spec.source().into_iter().flat_map(|source| &source.members);
    scope.extend(sources.filter_map(find_pod).map(|pod| CacheKey::Etcd((pod.namespace, pod.set))));
    if let Some(config) = inputs.config() {
        let urls = inputs.pods.iter().flat_map(|pod| config.peer_urls(pod.ordinal));
        scope.extend(urls.map(|url| source_key(&url)));
    }
    scope
}

/// The keys of all scopes that are locked.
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
            // Waiting fails only without a sender.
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
