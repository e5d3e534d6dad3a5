//! Keeps the cache of Etcds up to date.

use std::io;
use std::pin::pin;
use std::sync::Arc;

use futures_util::StreamExt;
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{Config, Error, watcher};
use kube::{Api, Client};
use tokio_util::sync::CancellationToken;

use super::cache::Etcds;
use super::watched::Watched;
use crate::etcd::DEFINITION;
use crate::kubernetes::watch_failed;

/// Objects per page of a list. A page is in memory for a moment, with whole objects and their managed fields.
pub(super) const PAGE: u32 = 100;

/// Lists and watches all Etcds until `stop` is cancelled. Logs failures, and retries with back-off.
pub async fn watch(client: Client, etcds: Arc<Etcds>, stop: CancellationToken) -> io::Result<()> {
    let events = watcher(Api::<Watched>::all(client), Config::default().page_size(PAGE)).default_backoff();
    let mut events = pin!(events);
    while let Some(event) = stop.run_until_cancelled(events.next()).await {
        match event {
            Some(Ok(event)) => etcds.take(event),
            Some(Err(error)) => failed(&etcds, error),
            None => return Err(io::Error::other("the watch of Etcds has ended")),
        }
    }

    Ok(())
}

fn failed(etcds: &Etcds, error: Error) {
    let fault = watch_failed(error, DEFINITION, None);
    let no_resource = fault.is_not_found();
    let fault = fault.to_string();
    if etcds.failed(fault.clone(), no_resource) {
        tracing::warn!(%fault, "Etcds can't be watched: Scales are validated by what is known, or rejected");
    } else {
        tracing::debug!(%fault, "Etcds can't be watched");
    }
}
