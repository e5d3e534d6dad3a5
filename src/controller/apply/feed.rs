//! Fills a cache from one watch, and reports that watch's errors.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::{BoxStream, iter, unfold};
use kube::core::DynamicObject;
use kube::runtime::watcher::Event;
use tokio::time::timeout;

use super::cache::{Cache, FirstList};
use super::health::Health;
use super::watcher::Watcher;
use crate::base::kubernetes::CallError;

/// After this long without an event or an error, a watch counts as working. A failing watch reports
/// its next error sooner: within the longest backoff plus the timeout of a connection.
const RESUME_TIMEOUT: Duration = Duration::from_secs(90);

/// What has happened to an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CacheChange {
    Stored,
    Deleted,
    /// The object has left the cache without an event, so its last state isn't known.
    Vanished,
}

pub(super) struct Feed {
    pub(super) watcher: Watcher,
    pub(super) cache: Arc<Cache>,
    pub(super) health: Arc<Health>,
}

impl Feed {
    /// Returns each change after applying it to the cache.
    pub(super) fn into_changes(self) -> BoxStream<'static, (CacheChange, DynamicObject)> {
        let steps = unfold(self, |mut feed| async move {
            let changes = match feed.next_event().await {
                Ok(event) => feed.apply_event(event),
                Err(error) => feed.handle_failure(&error),
            };
            Some((iter(changes), feed))
        });
        steps.flatten().boxed()
    }

    /// Waits for the next event or error. Clears the recorded error after `RESUME_TIMEOUT` of
    /// silence, since a watch that resumes after a failure sends no event.
    async fn next_event(&mut self) -> Result<Event<DynamicObject>, CallError> {
        if let Ok(event) = timeout(RESUME_TIMEOUT, self.watcher.next()).await {
            return event;
        }

        if self.cache.listing(&self.watcher.scope) == FirstList::Complete {
            self.health.clear_error(self.watcher.resource.name(), &self.watcher.scope);
        }
        self.watcher.next().await
    }

    fn apply_event(&self, mut event: Event<DynamicObject>) -> Vec<(CacheChange, DynamicObject)> {
        let Watcher { resource, scope, .. } = &self.watcher;
        let gone = self.cache.apply(scope, &mut event);

        // `Init` comes before the list request, so it doesn't show that the watch works.
        if !matches!(event, Event::Init) {
            self.health.clear_error(resource.name(), scope);
        }

        match event {
            Event::Apply(object) | Event::InitApply(object) => vec![(CacheChange::Stored, object)],
            Event::Delete(object) => vec![(CacheChange::Deleted, object)],
            Event::Init | Event::InitDone => vanished(gone),
        }
    }

    fn handle_failure(&mut self, error: &CallError) -> Vec<(CacheChange, DynamicObject)> {
        let resource = self.watcher.resource.name();
        let scope = &self.watcher.scope;
        // "Forbidden" in a single namespace: drop its objects, so that the controller ignores the
        // namespace until a list succeeds. After any other error, the cache keeps its objects.
        if let Some(namespace) = scope.namespace()
            && error.is_forbidden()
        {
            tracing::debug!(%error, "a watch is forbidden");
            let message = format!(
                "the namespace {namespace} is missing, or the controller lacks permissions there: \
                 see etcd-warden explain docs/install-settings.md#a-namespace-is-missing"
            );
            self.health.record_error(resource, scope, &message);

            let gone = self.cache.deny(scope);
            self.watcher.relist();
            return vanished(gone);
        }

        self.health.record_error(resource, scope, &error.to_string());
        self.cache.fail(scope);
        Vec::new()
    }
}

fn vanished(objects: Vec<DynamicObject>) -> Vec<(CacheChange, DynamicObject)> {
    objects.into_iter().map(|object| (CacheChange::Vanished, object)).collect()
}
