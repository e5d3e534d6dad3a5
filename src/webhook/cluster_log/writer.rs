//! Takes the records of a server, and writes them to the cluster at a bounded rate.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::backlog::{Backlog, line_to_keep};
use super::plan::{Plan, plan};
use super::segment::{Dropped, Line};
use super::store::{Store, StoreError};
use crate::webhook::audit::{Decision, Delivery, Recipient, Record};

/// The pause after each write. Once the pause is over, the next record is written without delay.
pub(crate) const WRITE_INTERVAL: Duration = Duration::from_secs(5);

/// How long a server goes on writing records after it has answered its last review. The pod's grace
/// period leaves that time.
const EXIT_TIME: Duration = Duration::from_secs(4);

/// The pause after a failure within [`EXIT_TIME`].
const EXIT_RETRY: Duration = Duration::from_millis(200);

/// How often a write is retried at once after a conflict with another server's write.
const CONFLICT_RETRIES: usize = 5;

/// Queues a server's audit records, and writes them to the ConfigMaps that all servers share.
#[derive(Debug, Default)]
pub struct ClusterLog {
    backlog: Mutex<Backlog>,
    arrived: Notify,
    dropped: Counter,
    pub(crate) delivery: Delivery,
}

/// How an attempt to write has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Attempt {
    Written,
    /// No record was waiting.
    Needless,
    Failed,
}

impl Recipient for ClusterLog {
    fn receive(&self, record: &Record, line: &[u8]) {
        // With `--audit all`, ordinary requests would displace the rejections, and cause a write in
        // every interval.
        if record.decision == Decision::Allowed && record.overrides.is_empty() {
            return;
        }

        let line = line_to_keep(record, line);
        self.backlog().push(line);
        self.arrived.notify_one();
    }
}

impl ClusterLog {
    /// Registers the log's metrics.
    pub fn register(&self, registry: &mut Registry) {
        registry.register(
            "etcd_warden_audit_cluster_errors",
            "Failed attempts to keep audit records in the cluster",
            self.delivery.errors.clone(),
        );
        registry.register(
            "etcd_warden_audit_cluster_dropped",
            "Records that this server has dropped from the cluster's log for lack of room",
            self.dropped.clone(),
        );
    }

    /// Returns the line that a server would store in a ConfigMap for a record. `json` is the
    /// record's line in the audit log.
    pub fn preview(record: &Record, json: &[u8]) -> Vec<u8> {
        line_to_keep(record, json).text.into()
    }

    /// Writes records until `stop` is cancelled, and then writes those that are left.
    pub(crate) async fn run(&self, mut store: Store, stop: &CancellationToken) {
        let write_all = async {
            self.write_until(&mut store, stop).await;
            while !self.backlog().is_empty() {
                if self.write(&mut store).await == Attempt::Failed {
                    sleep(EXIT_RETRY).await;
                }
            }
        };
        let exit = async {
            stop.cancelled().await;
            sleep(EXIT_TIME).await;
        };

        tokio::select! {
            () = write_all => {}
            () = exit => tracing::error!("the last audit records may be missing in the cluster"),
        }
    }

    /// Writes records as they arrive, until `stop` is cancelled. Only the waits are cancelled: a
    /// running write holds records that it has taken from the backlog, and would lose them.
    async fn write_until(&self, store: &mut Store, stop: &CancellationToken) {
        while !stop.is_cancelled() {
            let attempt = self.write(store).await;
            if attempt != Attempt::Needless {
                stop.run_until_cancelled(sleep(WRITE_INTERVAL)).await;
            }

            // Waits for the next record. A failed attempt is repeated even without one.
            while attempt != Attempt::Failed && self.backlog().is_empty() && !stop.is_cancelled() {
                stop.run_until_cancelled(self.arrived.notified()).await;
            }
        }
    }

    /// Writes at most one segment.
    async fn write(&self, store: &mut Store) -> Attempt {
        let mut result = self.try_write(store).await;
        for _ in 0..CONFLICT_RETRIES {
            if matches!(&result, Err(StoreError::Call(error)) if error.is_conflict()) {
                result = self.try_write(store).await;
            }
        }

        match result {
            Ok(attempt) => {
                self.delivery.succeed();
                attempt
            }
            Err(error) => {
                self.delivery.fail("audit records aren't kept in the cluster", &error);
                Attempt::Failed
            }
        }
    }

    async fn try_write(&self, store: &mut Store) -> Result<Attempt, StoreError> {
        store.refresh().await?;
        // An empty store is written even without records: the first segment's header says when the
        // log began.
        if self.backlog().is_empty() && !store.is_empty() {
            return Ok(Attempt::Needless);
        }

        let (waiting, dropped) = self.backlog().take();
        match self.write_segment(store, waiting.clone(), dropped.clone()).await {
            Ok(left_over) => self.backlog().put_back(left_over, &Dropped::default()),
            Err(error) => {
                self.backlog().put_back(waiting, &dropped);
                return Err(error);
            }
        }
        Ok(Attempt::Written)
    }

    /// Returns the lines that the segment has no room for.
    async fn write_segment(
        &self,
        store: &mut Store,
        waiting: Vec<Line>,
        dropped: Dropped,
    ) -> Result<Vec<Line>, StoreError> {
        let stored = store.stored();
        let planned = spawn_blocking(move || plan(&stored, waiting, &dropped, Timestamp::now()));
        let Plan { number, segment, left_over, dropped_count } =
            planned.await??.ok_or(StoreError::Unusable)?;

        store.write(number, segment).await?;
        self.dropped.inc_by(dropped_count);
        Ok(left_over)
    }

    // A poisoned lock is safe to use: no code that can panic runs while the lock is held.
    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
