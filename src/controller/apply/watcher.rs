//! One watch of the API server, which is tried again after a failure.

use std::future::pending;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use kube::Client;
use kube::core::DynamicObject;
use kube::runtime::watcher::{Config, Error, Event, watcher};
use tokio::time::{Instant, sleep_until};

use super::tolerant::Tolerant;
use crate::controller::kind::Resource;
use crate::etcd::namespaces::Extent;
use crate::kubernetes::{Backoff, CallError, watch_failed};

/// Objects in a page of a list.
const PAGE: u32 = 100;
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// A failure after this much time without one begins a new backoff.
const STABLE: Duration = Duration::from_mins(2);

type Events = BoxStream<'static, Result<Event<DynamicObject>, Error>>;

pub(super) struct Watcher {
    pub(super) resource: Resource,
    pub(super) extent: Extent,
    open: Box<dyn Fn() -> Events + Send>,
    events: Events,
    backoff: Backoff,
    resumes_at: Instant,
}

impl Watcher {
    /// Watches whole objects.
    pub(super) fn of_objects(client: &Client, resource: Resource, extent: Extent, config: Config) -> Self {
        Self::new::<false>(client, resource, extent, config)
    }

    /// Watches the metadata of all objects.
    pub(super) fn of_metadata(client: &Client, resource: Resource, extent: Extent) -> Self {
        Self::new::<true>(client, resource, extent, Config::default())
    }

    fn new<const ONLY_METADATA: bool>(
        client: &Client,
        resource: Resource,
        extent: Extent,
        config: Config,
    ) -> Self {
        let api = resource.api::<Tolerant<ONLY_METADATA>>(client, &extent);
        let config = config.page_size(PAGE);
        let open = move || {
            watcher(api.clone(), config.clone()).map(|event| event.map(Tolerant::unwrap_event)).boxed()
        };
        let backoff = Backoff::new(Duration::from_secs(1), BACKOFF_MAX);
        Self { resource, extent, events: open(), open: Box::new(open), backoff, resumes_at: Instant::now() }
    }

    /// Returns the next event. After a failure, it first waits for its backoff.
    pub(super) async fn next(&mut self) -> Result<Event<DynamicObject>, CallError> {
        if self.resumes_at > Instant::now() {
            sleep_until(self.resumes_at).await;
        }

        // kube's watcher never ends.
        let Some(event) = self.events.next().await else { return pending().await };
        event.map_err(|error| {
            if self.resumes_at.elapsed() > STABLE {
                self.backoff.succeeded();
            }
            self.resumes_at = Instant::now() + self.backoff.failed();
            watch_failed(error, self.resource.name(), self.extent.namespace())
        })
    }

    /// Begins with a list again. A watch that only resumes shows no sign that it works.
    pub(super) fn restart(&mut self) {
        self.events = (self.open)();
    }

    /// Makes the present backoff so many times as long.
    pub(super) fn extend_backoff(&mut self, factor: u32) {
        let now = Instant::now();
        self.resumes_at = now + self.resumes_at.duration_since(now) * factor;
    }
}
