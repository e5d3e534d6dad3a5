//! Acquires, renews and releases a Lease, and runs the leader's work in between.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tokio::sync::watch;
use tokio::task::{JoinError, JoinHandle};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::candidate::{Candidate, ElectionStep, Timing};
use super::store::{Store, StoreError, Stored};
use crate::base::kubernetes::Backoff;

/// The random part of a candidate's wait: at most this many retry periods, on top of one. client-go
/// has the same factor.
const JITTER_FACTOR: f64 = 1.2;

/// The longest wait of a candidate to which the API server doesn't answer, in retry periods.
const BACKOFF_PERIODS_MAX: u32 = 8;

/// Why an election ended without a signal to stop. The process can't continue.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LeaseError {
    /// The leader's work ended by itself.
    #[error("the work of the leader ended by itself: {0}")]
    WorkEnded(String),
    /// The leader's work continues although the Lease is lost.
    #[error("the work of the leader did not stop within {0:?} after the lease was lost")]
    WorkGoesOn(Duration),
}

/// The metrics of an elector.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    leader: Gauge,
    terms: Counter,
    errors: Counter,
}

impl Metrics {
    /// Registers the metrics.
    pub fn register(&self, registry: &mut Registry) {
        self.register_as(registry, "etcd_warden", "the lease");
    }

    /// Registers the metrics for the controller's Lease, next to the metrics for the certificates'
    /// Lease.
    pub fn register_for_controller(&self, registry: &mut Registry) {
        self.register_as(registry, "etcd_warden_controller", "the controller's lease");
    }

    fn register_as(&self, registry: &mut Registry, prefix: &str, lease: &str) {
        registry.register(
            format!("{prefix}_leader"),
            format!("Whether this replica holds {lease}"),
            self.leader.clone(),
        );
        registry.register(
            format!("{prefix}_leader_terms"),
            format!("How often this replica has acquired {lease}"),
            self.terms.clone(),
        );
        registry.register(
            format!("{prefix}_lease_errors"),
            format!("Failed reads and writes of {lease}"),
            self.errors.clone(),
        );
    }
}

/// Competes for a Lease, and runs work while holding the Lease.
pub(crate) struct Elector<S> {
    store: Arc<S>,
    candidate: Candidate,
    timing: Timing,
    metrics: Metrics,
    /// The stored Lease, as far as known; `None` if the Lease must be read first.
    known: Option<Stored>,
    /// Why the Lease can't be used; `None` after a successful attempt.
    error: watch::Sender<Option<String>>,
}

/// Why a term as leader ended.
enum TermEnd {
    /// `stop` was cancelled.
    Stopped,
    /// Another replica holds the Lease, or no renewal was accepted in time.
    Lost,
    /// The leader's work has returned or panicked by itself.
    WorkEnded(Result<(), JoinError>),
}

/// Who holds the Lease after an attempt to acquire or renew it.
enum Holder {
    ThisReplica,
    OtherReplica,
}

impl<S: Store> Elector<S> {
    /// Creates an elector. `identity` must be unique among all candidates for this Lease, restarts
    /// included.
    pub(crate) fn new(store: S, identity: String, timing: Timing, metrics: Metrics) -> Self {
        let candidate = Candidate::new(identity, timing);
        let error = watch::Sender::new(Some("the Lease hasn't been read yet".to_owned()));
        Self { store: Arc::new(store), candidate, timing, metrics, known: None, error }
    }

    /// Returns a view of why this replica can't read or write the Lease. Another holder is no
    /// error.
    pub(crate) fn watch_error(&self) -> watch::Receiver<Option<String>> {
        self.error.subscribe()
    }

    /// Runs `work` whenever this replica becomes the leader, until `stop` is cancelled. At the end
    /// of the term, the token of `work` is cancelled: `work` must start nothing new, and return.
    /// Only then does this replica compete for the Lease again, or release the Lease.
    pub(crate) async fn run<F>(
        mut self,
        stop: CancellationToken,
        mut work: impl FnMut(CancellationToken) -> F + Send,
    ) -> Result<(), LeaseError>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        while self.acquire(&stop).await {
            let term_over = CancellationToken::new();
            let mut working = tokio::spawn(work(term_over.clone()));
            let end = self.lead(&stop, &mut working).await;
            term_over.cancel();
            self.candidate.step_down();
            self.metrics.leader.set(0);

            match end {
                TermEnd::WorkEnded(result) => return Err(self.work_ended(result).await),
                TermEnd::Lost => tracing::warn!("lease lost: the leader's work is stopped"),
                TermEnd::Stopped => {}
            }

            match timeout(self.timing.renew_deadline, working).await {
                Ok(Ok(())) => {}
                Ok(result @ Err(_)) => return Err(self.work_ended(result).await),
                Err(_) => return Err(LeaseError::WorkGoesOn(self.timing.renew_deadline)),
            }

            if stop.is_cancelled() {
                self.release().await;
            }
        }
        Ok(())
    }

    /// Tries to acquire the Lease. Returns true once this replica is the holder, or false if `stop`
    /// is cancelled.
    async fn acquire(&mut self, stop: &CancellationToken) -> bool {
        let mut backoff = Backoff::new(self.timing.retry, self.timing.retry * BACKOFF_PERIODS_MAX);
        loop {
            let wait = tokio::select! {
                biased;
                () = stop.cancelled() => return false,
                tried = self.attempt() => match tried {
                    Ok(Holder::ThisReplica) => {
                        self.metrics.leader.set(1);
                        self.metrics.terms.inc();
                        tracing::info!("lease taken: this replica leads");
                        return true;
                    }
                    Ok(Holder::OtherReplica) | Err(StoreError::Conflict) => {
                        backoff.succeeded();
                        self.timing.retry.mul_f64(1.0 + JITTER_FACTOR * fastrand::f64())
                    }
                    Err(StoreError::Failed(_)) => backoff.failed(),
                },
            };
            stop.run_until_cancelled(sleep(wait)).await;
        }
    }

    /// Renews the Lease until the term ends.
    async fn lead(&mut self, stop: &CancellationToken, working: &mut JoinHandle<()>) -> TermEnd {
        loop {
            let Some(deadline) = self.candidate.acts_until() else { return TermEnd::Lost };
            let renewal = async {
                sleep(self.timing.retry).await;
                self.attempt().await
            };
            let renewed = tokio::select! {
                biased;
                () = stop.cancelled() => return TermEnd::Stopped,
                result = &mut *working => return TermEnd::WorkEnded(result),
                renewed = timeout_at(deadline, renewal) => renewed,
            };

            match renewed {
                // Another replica holds the Lease, or the renewal wasn't accepted in time.
                Ok(Ok(Holder::OtherReplica)) | Err(_) => return TermEnd::Lost,
                // A failed renewal is retried until the deadline.
                Ok(Ok(Holder::ThisReplica) | Err(_)) => {}
            }
        }
    }

    /// Tries once to acquire or renew the Lease, and publishes the error or its absence.
    async fn attempt(&mut self) -> Result<Holder, StoreError> {
        let attempted = self.try_acquire_or_renew().await;
        match &attempted {
            Ok(_) | Err(StoreError::Conflict) => drop(self.error.send_replace(None)),
            Err(StoreError::Failed(error)) => self.record_error(error),
        }
        attempted
    }

    async fn try_acquire_or_renew(&mut self) -> Result<Holder, StoreError> {
        // A leader skips the read, and uses its last write. If the Lease has changed since, the API
        // server rejects the next write.
        let stored = match self.known.take() {
            Some(known) if self.candidate.acts_until().is_some() => Some(known),
            _ => self.store.read().await?,
        };
        let record = stored.as_ref().map(|stored| &stored.record);
        let ElectionStep::Write(record) =
            self.candidate.step(record, Instant::now(), Timestamp::now())
        else {
            return Ok(Holder::OtherReplica);
        };

        let sent = Instant::now();
        self.known = Some(self.store.write(record, stored.map(|stored| stored.version)).await?);
        self.candidate.record_renewal(sent);
        Ok(Holder::ThisReplica)
    }

    fn record_error(&self, error: &str) {
        self.metrics.errors.inc();
        let previous = self.error.send_replace(Some(error.to_owned()));
        if previous.as_deref() != Some(error) {
            tracing::warn!(fault = %error, "leader election keeps trying");
        }
    }

    /// Releases the Lease, and returns the error for work that has ended by itself or panicked.
    async fn work_ended(&mut self, result: Result<(), JoinError>) -> LeaseError {
        self.release().await;
        LeaseError::WorkEnded(
            result.map_or_else(|error| error.to_string(), |()| "without an error".to_owned()),
        )
    }

    /// Releases the Lease, so that the other replicas needn't wait. If that fails, the Lease
    /// expires.
    async fn release(&mut self) {
        match timeout(self.timing.retry, self.write_released()).await {
            Ok(Ok(())) => tracing::info!("lease released"),
            Ok(Err(error)) => tracing::warn!(%error, "lease not released: it expires"),
            Err(_) => tracing::warn!("lease not released in time: it expires"),
        }
    }

    async fn write_released(&mut self) -> Result<(), StoreError> {
        // After a renewal that was cut short, the stored Lease is unknown.
        let known = match self.known.take() {
            Some(known) => Some(known),
            None => self.store.read().await?,
        };
        let Some(Stored { record, version }) = known else { return Ok(()) };

        if let Some(released) = self.candidate.released(&record, Timestamp::now()) {
            self.store.write(released, Some(version)).await?;
        }
        Ok(())
    }
}
