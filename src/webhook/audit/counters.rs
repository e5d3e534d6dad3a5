//! Counts which records were written and which failed, for metrics and readiness.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwapOption;
use prometheus_client::encoding::{EncodeLabelSet, EncodeLabelValue};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;

/// Why a record counts as failed. For some reasons the record may still be written later: the log
/// is late, not broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, EncodeLabelValue)]
#[allow(non_camel_case_types, reason = "the names are the metric's label values")]
pub(crate) enum SinkError {
    /// The queue has no space: the writer hangs, or the disk has been full for a long time. The
    /// record is lost.
    queue_full,
    /// Too many reviews already wait for the writer. The record is queued, but the review doesn't
    /// wait for the write.
    waiters_full,
    /// The record was not written in time, and is still queued.
    timeout,
    /// The write failed. The writer keeps the record and tries again.
    io,
    /// The record is longer than the longest line that is accepted, and is lost.
    too_large,
    /// The writer has stopped. The record is lost.
    closed,
}

impl SinkError {
    /// Every reason, so that each has a time series from the start.
    pub(crate) const ALL: [Self; 6] = [
        Self::queue_full,
        Self::waiters_full,
        Self::timeout,
        Self::io,
        Self::too_large,
        Self::closed,
    ];
}

/// The label of the failure counter.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct SinkErrorLabel {
    reason: SinkError,
}

/// The counters of an audit log. The writer, the sink and the metrics endpoint share one set.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counters {
    /// Records that are in the log.
    pub written: Counter,
    /// Records that were not in the log when the response was sent.
    pub failed: Family<SinkErrorLabel, Counter>,
    /// Rotations of the file.
    pub rotations: Counter,
    /// Number of the last record that wasn't written in time. Records are numbered from 1 in the
    /// order of the queue.
    last_late: Arc<AtomicU64>,
    /// Number of the last record that is written.
    last_written: Arc<AtomicU64>,
    /// Why the last write has failed.
    write_failure: Arc<ArcSwapOption<String>>,
    /// What is wrong although writes succeed.
    defect: Arc<ArcSwapOption<String>>,
}

impl Counters {
    /// Creates counters at zero, with a time series for every reason.
    pub(crate) fn new() -> Self {
        let counters = Self::default();
        for reason in SinkError::ALL {
            drop(counters.failed.get_or_create(&SinkErrorLabel { reason }));
        }
        counters
    }

    /// Returns how many records failed for `reason`.
    #[cfg(test)]
    pub(crate) fn failures(&self, reason: SinkError) -> u64 {
        self.failed.get_or_create(&SinkErrorLabel { reason }).get()
    }

    /// Whether a record failed and hasn't been written since.
    pub(crate) fn has_unwritten_records(&self) -> bool {
        // Two numbers avoid a race that a flag would have: a review that times out could set the
        // flag just after the writer has cleared it, and it would stay set.
        self.last_late.load(Ordering::SeqCst) > self.last_written.load(Ordering::SeqCst)
    }

    /// Counts a failed record.
    pub(crate) fn failed(&self, reason: SinkError) {
        self.failed.get_or_create(&SinkErrorLabel { reason }).inc();
    }

    /// Marks the record `number` as late: the record should be in the log by now.
    pub(crate) fn mark_late(&self, number: u64) {
        self.last_late.fetch_max(number, Ordering::SeqCst);
    }

    /// Returns why the last write has failed, if it has.
    pub(crate) fn write_failure(&self) -> Option<Arc<String>> {
        self.write_failure.load_full()
    }

    /// Sets or clears the cause of a failed write. Returns whether that begins or ends a failure.
    pub(super) fn set_write_failure(&self, cause: Option<String>) -> bool {
        replace_cause(&self.write_failure, cause)
    }

    /// Returns what is wrong although writes succeed: the file can't be rotated, or is `/dev/null`.
    pub(crate) fn defect(&self) -> Option<Arc<String>> {
        self.defect.load_full()
    }

    /// Sets or clears the [defect](Self::defect). Returns whether that begins or ends a defect.
    pub(super) fn set_defect(&self, cause: Option<String>) -> bool {
        replace_cause(&self.defect, cause)
    }

    /// Counts `records` more written records, the last of which is `number`.
    pub(crate) fn count_written(&self, records: u64, number: u64) {
        self.written.inc_by(records);
        self.last_written.fetch_max(number, Ordering::SeqCst);
    }
}

/// Stores a cause, and returns whether that changes `None` to `Some` or back. Load and store
/// needn't be one atomic step, since only one thread at a time calls this.
fn replace_cause(shared: &ArcSwapOption<String>, cause: Option<String>) -> bool {
    let was_set = shared.load().is_some();
    let is_set = cause.is_some();
    if was_set || is_set {
        shared.store(cause.map(Arc::new));
    }
    was_set != is_set
}
