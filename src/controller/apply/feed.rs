//! Fills a cache from one watch, and reports that watch's faults.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::{BoxStream, iter, unfold};
use kube::core::DynamicObject;
use kube::runtime::watcher::Event;
use tokio::time::timeout;

use super::cache::{Cache, Listing};
use super::health::Health;
use super::watcher::Watcher;
use crate::kubernetes::CallError;

/// Longer than the longest backoff and the timeout of a connection together.
const RESUMED_WITHIN: Duration = Duration::from_secs(90);

/// What has happened to an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Stored,
    Deleted,
    /// It has left the cache without an event, so its last state isn't known.
    Vanished,
}

pub(super) struct Feed {
    pub(super) watcher: Watcher,
    pub(super) cache: Arc<Cache>,
    pub(super) health: Arc<Health>,
}

impl Feed {
    /// Returns each change after the cache has it.
    pub(super) fn into_changes(self) -> BoxStream<'static, (Change, DynamicObject)> {
        let steps = unfold(self, |mut feed| async move {
            let changes = match feed.next_event().await {
                Ok(event) => feed.apply(event),
                Err(error) => feed.fail(&error),
            };
            Some((iter(changes), feed))
        });
        steps.flatten().boxed()
    }

    /// A watch that has resumed after a failure shows no event, so it counts as working once it hasn't failed again.
    async fn next_event(&mut self) -> Result<Event<DynamicObject>, CallError> {
        if let Ok(event) = timeout(RESUMED_WITHIN, self.watcher.next()).await {
            return event;
        }

        if self.cache.listing(&self.watcher.extent) == Listing::Complete {
            self.health.watched(self.watcher.resource.name(), &self.watcher.extent);
        }
        self.watcher.next().await
    }

    fn apply(&self, mut event: Event<DynamicObject>) -> Vec<(Change, DynamicObject)> {
        let Watcher { resource, extent, .. } = &self.watcher;
        let gone = self.cache.apply(extent, &mut event);

        // The beginning of a list proves nothing.
        if !matches!(event, Event::Init) {
            self.health.watched(resource.name(), extent);
        }

        match event {
            Event::Apply(object) | Event::InitApply(object) => vec![(Change::Stored, object)],
            Event::Delete(object) => vec![(Change::Deleted, object)],
            Event::Init | Event::InitDone => vanished(gone),
        }
    }

    fn fail(&mut self, error: &CallError) -> Vec<(Change, DynamicObject)> {
        let resource = self.watcher.resource.name();
        let extent = &self.watcher.extent;
        if let Some(namespace) = extent.namespace()
            && error.is_forbidden()
        {
            tracing::debug!(%error, "a watch is forbidden");
            let fault = format!(
                "the namespace {namespace} is missing, or the controller lacks permissions there: see etcd-warden explain \
                 docs/namespaces.md#a-namespace-is-missing"
            );
            self.health.not_watched(resource, extent, &fault);

            let gone = self.cache.deny(extent);
            self.watcher.relist();
            return vanished(gone);
        }

        self.health.not_watched(resource, extent, &error.to_string());
        self.cache.fail(extent);
        Vec::new()
    }
}

fn vanished(objects: Vec<DynamicObject>) -> Vec<(Change, DynamicObject)> {
    objects.into_iter().map(|object| (Change::Vanished, object)).collect()
}
