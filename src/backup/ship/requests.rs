//! Reads which snapshot the controller requests of this member, and reports the result.
//!
//! The request is an annotation on the pod, which the kubelet hands to this process as a file.

use jiff::Timestamp;
use tokio::time::Instant;

use super::{ERROR_MAX, ShipContext};
use crate::backup::index::RaftIndex;
use crate::backup::object::Full;
use crate::base::member::{SnapshotRequest, TaskResult, format};
use crate::base::text::{escaped, shortened};

/// A requested snapshot that isn't in the store yet.
struct Requested {
    request: SnapshotRequest,
    /// When the request was first seen, by the monotonic clock and by the wall clock.
    seen: Instant,
    time: Timestamp,
    /// The cluster's last entry at that time. The snapshot must contain this entry.
    index: RaftIndex,
}

/// The controller's pending request, if any.
#[derive(Default)]
pub(super) struct Requests(Option<Requested>);

impl Requests {
    /// Reads the file with the request. No request is carried out twice.
    pub(super) async fn read(&mut self, context: &ShipContext) {
        let Some(file) = &context.backup.requests else { return };
        // The file is empty, or not there yet, while nothing is requested.
        let text = std::fs::read_to_string(file).unwrap_or_default();
        let request = format::decode::<SnapshotRequest>(&text).ok();
        if self.0.as_ref().is_some_and(|requested| Some(&requested.request) == request.as_ref()) {
            return;
        }

        self.0 = None;
        let answered_id =
            context.backup.state.borrow().requested.as_ref().map(|done| done.request_id.clone());
        let Some(request) = request else { return };
        if answered_id.as_ref() == Some(&request.request_id) {
            return;
        }

        let time = Timestamp::now();
        match context.observer.fresh().await.confirmed() {
            Ok(index) => self.0 = Some(Requested { request, seen: Instant::now(), time, index }),
            Err(error) => {
                tracing::info!(fault = %error, "the requested snapshot waits for a quorum");
            }
        }

        if self.wants_wal() && !context.backup.uploads_wal() {
            let hint = "only full snapshots are taken: set spec.backup.deltaSnapshotPeriod, or \
                        request a full one";
            self.answer(context, Err(hint.to_owned()));
        }
    }

    /// Whether a delta snapshot, as etcd-druid calls it, is requested. Here that means an immediate
    /// upload of the WAL.
    pub(super) const fn wants_wal(&self) -> bool {
        matches!(&self.0, Some(requested) if !requested.request.full)
    }

    /// Whether a full snapshot is requested that must still be begun. `begun` is when the last
    /// snapshot began, if any. Only a snapshot that began after the request serves it.
    pub(super) fn wants_full(&self, begun: Option<Instant>) -> bool {
        self.0
            .as_ref()
            .is_some_and(|requested| requested.request.full && begun < Some(requested.seen))
    }

    /// Answers a request for a delta snapshot, if the store's last entry `stored` covers the
    /// request.
    pub(super) fn answer_delta_request(&mut self, context: &ShipContext, stored: RaftIndex) {
        if let Some(Requested { time, index, .. }) = self.0
            && self.wants_wal()
            && stored >= index
        {
            self.answer(context, Ok(format!("the store contains every change until {time:.0}")));
        }
    }

    /// Answers a request for a full snapshot, unless the snapshot was begun before the request and
    /// so lacks writes.
    pub(super) fn answer_full_request(
        &mut self,
        context: &ShipContext,
        begun: Option<Instant>,
        full: &Full,
    ) {
        let is_requested = self.0.as_ref().is_some_and(|requested| requested.request.full);
        let needs_later_snapshot = self.wants_full(begun);
        if is_requested && !needs_later_snapshot {
            self.answer(
                context,
                Ok(format!("{} has revision {}", full.snapshot_name(), full.revision)),
            );
        }
    }

    fn answer(&mut self, context: &ShipContext, result: Result<String, String>) {
        let Some(Requested { request: SnapshotRequest { request_id, full }, .. }) = self.0.take()
        else {
            return;
        };

        let failed = result.is_err();
        let message = escaped(&shortened(&result.unwrap_or_else(|error| error), ERROR_MAX));
        tracing::info!(occasion = request_id, full, failed, "{message}");
        let kind = if full { "full" } else { "delta" }.to_owned();
        let result = TaskResult { kind, request_id, message, failed, last_entry: None };
        context.backup.state.send_modify(|state| state.requested = Some(result));
    }
}
