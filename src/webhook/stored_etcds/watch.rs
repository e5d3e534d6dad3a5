//! Keeps the cache of Etcds up to date.
//!
//! A watch can hang without an error, so reviews are used to check it. A Scale has its Etcd's
//! resource version. If the cache doesn't have that version, the watch has *missed a change*. If
//! that change doesn't arrive soon, all Etcds are listed again.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{Config, Error, watcher};
use kube::{Api, Client};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::cache::{Etcds, WatchError};
use super::watched::WatchedEtcd;
use crate::base::kubernetes::{PAGE_SIZE, WatchStream, watch_failed};
use crate::etcd::DEFINITION;

/// How long a missed change may take to arrive. Its Scale gets 503 meanwhile, and the client
/// retries for ten seconds, which leaves time for a new list.
const ARRIVES_WITHIN: Duration = Duration::from_secs(3);
/// Minimum time between two lists that reviews cause, since any client can invent a resource
/// version. A running list that brings no event for this long counts as hung too.
const RESTART_INTERVAL: Duration = Duration::from_secs(30);

/// Lists and watches all Etcds until `stop` is cancelled. Logs failures, and retries with back-off.
pub(crate) async fn watch(
    client: Client,
    etcds: Arc<Etcds>,
    stop: CancellationToken,
) -> io::Result<()> {
    let api = Api::<WatchedEtcd>::all(client);
    let config = Config::default().page_size(PAGE_SIZE);
    let mut events =
        WatchStream::new(move || watcher(api.clone(), config.clone()).default_backoff());
    let mut missed_change = pin!(wait_for_missed_change(&etcds));
    let mut last_event = Instant::now();
    let mut next_restart = Instant::now();

    loop {
        tokio::select! {
            () = stop.cancelled() => return Ok(()),
            event = events.next() => {
                last_event = Instant::now();
                match event {
                    Ok(event) => etcds.apply_event(event),
                    Err(error) => report_error(&etcds, error),
                }
            }
            () = &mut missed_change => {
                missed_change.set(wait_for_missed_change(&etcds));
                let list_advances = etcds.is_listing() && last_event.elapsed() < RESTART_INTERVAL;
                if !list_advances && Instant::now() >= next_restart {
                    next_restart = Instant::now() + RESTART_INTERVAL;
                    report_hang(&etcds);
                    events.relist();
                }
            }
        }
    }
}

/// Returns once a review has shown a change that the watch doesn't bring in time.
async fn wait_for_missed_change(etcds: &Etcds) {
    let mut missed = etcds.missed_changes();
    while missed.changed().await.is_ok() {
        let Some(change) = missed.borrow_and_update().clone() else { continue };
        sleep(ARRIVES_WITHIN).await;
        if !etcds.has_seen(&change) {
            return;
        }
    }
}

fn report_hang(etcds: &Etcds) {
    let message = "it lacks a change that a review has shown, and starts again";
    if etcds.record_error(WatchError { message: message.to_owned(), is_crd_missing: false }) {
        tracing::warn!(fault = message, "the watch of Etcds may hang");
    }
}

fn report_error(etcds: &Etcds, error: Error) {
    let error = watch_failed(error, DEFINITION, None);
    let is_crd_missing = error.is_not_found();
    let message = error.to_string();
    if etcds.record_error(WatchError { message: message.clone(), is_crd_missing }) {
        tracing::warn!(
            fault = %message,
            "Etcds can't be watched: Scales are validated by what is known, or rejected"
        );
    } else {
        tracing::debug!(fault = %message, "Etcds can't be watched");
    }
}
