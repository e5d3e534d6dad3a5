//! Keeps the cache of Etcds up to date.

use std::io;
use std::sync::Arc;

use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{Config, Error, watcher};
use kube::{Api, Client};
use tokio_util::sync::CancellationToken;

use super::cache::Etcds;
use super::watched::Watched;
use crate::etcd::DEFINITION;
use crate::kubernetes::{PAGE_SIZE, WatchStream, watch_failed};

/// Lists and watches all Etcds until `stop` is cancelled. Logs failures, and retries with back-off.
pub async fn watch(client: Client, etcds: Arc<Etcds>, stop: CancellationToken) -> io::Result<()> {
    let api = Api::<Watched>::all(client);
    let config = Config::default().page_size(PAGE_SIZE);
    let mut events =
        WatchStream::new(move || watcher(api.clone(), config.clone()).default_backoff());

    while let Some(event) = stop.run_until_cancelled(events.next()).await {
        match event {
            Ok(event) => etcds.apply_event(event),
            Err(error) => report_failure(&etcds, error),
        }
    }

    Ok(())
}

fn report_failure(etcds: &Etcds, error: Error) {
    let fault = watch_failed(error, DEFINITION, None);
    let no_resource = fault.is_not_found();
    let fault = fault.to_string();
    if etcds.record_fault(fault.clone(), no_resource) {
        tracing::warn!(%fault, "Etcds can't be watched: Scales are validated by what is known, or rejected");
    } else {
        tracing::debug!(%fault, "Etcds can't be watched");
    }
}
