//! One watch of the API server, which is tried again after a failure.

use std::time::Duration;

use futures_util::StreamExt as _;
use kube::Client;
use kube::core::DynamicObject;
use kube::runtime::watcher::{Config, Event, watcher};
use tokio::time::Instant;

use super::tolerant::Tolerant;
use crate::base::kubernetes::{Backoff, CallError, PAGE_SIZE, WatchStream, watch_failed};
use crate::controller::kind::Resource;
use crate::etcd::namespaces::WatchScope;

const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// A failure after this much time without one begins a new backoff.
const BACKOFF_RESET_TIME: Duration = Duration::from_mins(2);

pub(super) struct Watcher {
    pub(super) resource: Resource,
    /// The namespace that is watched, or all namespaces.
    pub(super) scope: WatchScope,
    events: WatchStream<DynamicObject>,
    backoff: Backoff,
}

impl Watcher {
    /// Watches whole objects.
    pub(super) fn for_objects(
        client: &Client,
        resource: Resource,
        scope: WatchScope,
        config: Config,
    ) -> Self {
        Self::new::<false>(client, resource, scope, config)
    }

    /// Watches the metadata of all objects.
    pub(super) fn for_metadata(client: &Client, resource: Resource, scope: WatchScope) -> Self {
        Self::new::<true>(client, resource, scope, Config::default())
    }

    /// With `ONLY_METADATA`, the API server sends only the metadata of each object.
    fn new<const ONLY_METADATA: bool>(
        client: &Client,
        resource: Resource,
        scope: WatchScope,
        config: Config,
    ) -> Self {
        let api = resource.api::<Tolerant<ONLY_METADATA>>(client, &scope);
        let config = config.page_size(PAGE_SIZE);
        let events = WatchStream::new(move || {
            watcher(api.clone(), config.clone()).map(|event| event.map(Tolerant::unwrap_event))
        });

        let backoff = Backoff::new(Duration::from_secs(1), BACKOFF_MAX);
        Self { resource, scope, events, backoff }
    }

    /// Returns the next event. The call after a failure first waits for the backoff.
    pub(super) async fn next(&mut self) -> Result<Event<DynamicObject>, CallError> {
        let error = match self.events.next().await {
            Ok(event) => return Ok(event),
            Err(error) => error,
        };

        let time_without_failure = self.events.resumes_at().elapsed();
        if time_without_failure > BACKOFF_RESET_TIME {
            self.backoff.succeeded();
        }
        self.events.pause(self.backoff.failed());
        Err(watch_failed(error, self.resource.name(), self.scope.namespace()))
    }

    /// Restarts the watch with a full list, instead of resuming from the last resource version.
    pub(super) fn relist(&mut self) {
        self.events.relist();
    }

    /// Multiplies the rest of the present backoff by `factor`.
    pub(super) fn extend_backoff(&mut self, factor: u32) {
        let remaining = self.events.resumes_at().duration_since(Instant::now());
        self.events.pause(remaining * factor);
    }
}
