//! Lists and watches a resource without end. The caller decides what follows a failure: a pause, a
//! new list, or both.

use std::future::pending;
use std::time::Duration;

use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt as _};
use kube::runtime::watcher::{Error, Event};
use tokio::time::{Instant, sleep_until};

/// Objects per page of a list. A page is in memory for a moment, with whole objects and their
/// managed fields.
pub(crate) const PAGE_SIZE: u32 = 100;

type Events<K> = BoxStream<'static, Result<Event<K>, Error>>;

/// The events of one of kube's watchers. After a failure, the watcher resumes from its last
/// resource version.
pub(crate) struct WatchStream<K> {
    open: Box<dyn Fn() -> Events<K> + Send>,
    events: Events<K>,
    resumes_at: Instant,
}

impl<K> WatchStream<K> {
    /// Creates a stream, which sends no request before [`Self::next`]. `open` returns a new
    /// watcher.
    pub(crate) fn new<S>(open: impl Fn() -> S + Send + 'static) -> Self
    where
        S: Stream<Item = Result<Event<K>, Error>> + Send + 'static,
    {
        let open = move || open().boxed();
        Self { events: open(), open: Box::new(open), resumes_at: Instant::now() }
    }

    /// Waits for the end of a pause, and returns the next event or failure.
    pub(crate) async fn next(&mut self) -> Result<Event<K>, Error> {
        if self.resumes_at > Instant::now() {
            sleep_until(self.resumes_at).await;
        }

        match self.events.next().await {
            Some(event) => event,
            // kube's watcher never ends, and its default backoff never gives up.
            None => pending().await,
        }
    }

    /// Delays the next request. Replaces an earlier pause.
    pub(crate) fn pause(&mut self, duration: Duration) {
        self.resumes_at = Instant::now() + duration;
    }

    /// Returns the end of the last pause, or else the time at which the stream was created.
    pub(crate) const fn resumes_at(&self) -> Instant {
        self.resumes_at
    }

    /// Replaces the watcher by a new one, which begins with a list. The list's events show that the
    /// API server answers again, while a resumed watch is silent until an object changes.
    pub(crate) fn relist(&mut self) {
        self.events = (self.open)();
    }
}
