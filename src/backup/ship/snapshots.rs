//! Decides when a full snapshot is taken: by the schedule, on a request, or because the store has
//! lost one. A snapshot can take minutes, so it runs in a task while the upload of the WAL goes on.
//!
//! The controller sends its request to one member. `backup now` asks all members, with a *note*: an
//! empty object in the store. The *working* member, which uploaded the WAL last, goes first.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::requests::Requests;
use super::{BETWEEN_FULLS, ShipContext, ShipError, UploadPlace};
use crate::backup::index::RaftIndex;
use crate::backup::note::Note;
use crate::backup::object::Full;
use crate::backup::plan::choose_fulls;
use crate::backup::timeline::Timeline;
use crate::base::util::moment::Target;

/// Time until a snapshot that the controller has requested is tried again.
const RETRY_DELAY: Duration = Duration::from_secs(15);
/// How much later than the working member another member takes a full snapshot.
const STAND_IN_DELAY: SignedDuration = SignedDuration::from_mins(2);

/// The notes of `backup now` that no snapshot has answered.
struct Wanted {
    times: Vec<Timestamp>,
    seen_at: Instant,
}

pub(super) struct Snapshots {
    context: ShipContext,
    place: UploadPlace,
    /// When this member began to upload to the timeline.
    attached_at: Timestamp,
    /// When the timeline's newest snapshot was taken. `None` if the store needs one now.
    last_snapshot_at: Option<Timestamp>,
    task: JoinSet<Result<Full, ShipError>>,
    stop: CancellationToken,
    /// When the last task started. It stays set after a failure, which delays the next attempt.
    started_at: Option<Instant>,
    /// Why the last snapshot has failed.
    pub(super) error: Option<String>,
    requests: Requests,
    wanted: Option<Wanted>,
    /// The time of the last note of `backup now` that was answered. The note stays in the store if
    /// the credentials can't delete it, and must not be answered again.
    last_answered: Option<Timestamp>,
    /// The time of a new snapshot, while the WAL in the store ends earlier. The WAL is then
    /// uploaded at once, so that the time before the snapshot can be recovered.
    wal_needed_until: Option<Timestamp>,
}

impl Snapshots {
    pub(super) fn new(
        context: &ShipContext,
        place: UploadPlace,
        last_snapshot_at: Option<Timestamp>,
    ) -> Self {
        Self {
            context: context.clone(),
            place,
            attached_at: Timestamp::now(),
            last_snapshot_at,
            task: JoinSet::new(),
            stop: CancellationToken::new(),
            started_at: None,
            error: None,
            requests: Requests::default(),
            wanted: None,
            last_answered: None,
            wal_needed_until: None,
        }
    }

    /// Reads the controller's request. `stored` is the last entry in the store.
    pub(super) async fn read_request(&mut self, stored: RaftIndex) {
        self.requests.read(&self.context).await;
        self.requests.answer_delta_request(&self.context, stored);
    }

    /// Finds the requests of `backup now` among the timeline's notes.
    pub(super) fn read_notes(&mut self, notes: &[Note]) {
        let is_open = |at| Some(at) > self.last_answered && Some(at) >= self.last_snapshot_at;
        let times = notes.iter().filter_map(|note| match *note {
            Note::FullWanted(at) if is_open(at) => Some(at),
            _ => None,
        });

        let times: Vec<Timestamp> = times.collect();
        if times.is_empty() {
            self.wanted = None;
        } else if self.wanted.as_ref().is_none_or(|wanted| wanted.times != times) {
            self.wanted = Some(Wanted { times, seen_at: Instant::now() });
        }
    }

    /// Sets `last_snapshot_at` to the time of the snapshot from which a restore would start.
    pub(super) fn read_listing(&mut self, timeline: Option<&Timeline>) {
        let fulls = timeline.map(|timeline| choose_fulls(timeline, Target::Latest));
        if let Some(Err(refusal)) = &fulls {
            tracing::warn!(%refusal, "the store has lost an object, so a full snapshot is due");
        }

        let mut newest = fulls.and_then(|fulls| Some(fulls.ok()?.first()?.taken));
        // A due snapshot stays due unless another member has taken one since this member attached.
        // An older one may be unreadable with the present key, which a listing doesn't show.
        if self.last_snapshot_at.is_none() && newest <= Some(self.attached_at) {
            newest = None;
        }
        if newest > self.last_snapshot_at {
            self.error = None;
        }
        self.last_snapshot_at = newest;
    }

    pub(super) const fn make_due(&mut self) {
        self.last_snapshot_at = None;
    }

    pub(super) fn is_running(&self) -> bool {
        !self.task.is_empty()
    }

    /// Whether the controller waits for a snapshot of this member.
    pub(super) fn is_requested(&self) -> bool {
        // An attempt that has failed holds the request off only for `RETRY_DELAY`.
        let recent_attempt = self.started_at.filter(|at| at.elapsed() < RETRY_DELAY);
        self.requests.wants_full(recent_attempt)
    }

    /// Whether this member should take a snapshot: by the schedule, for `backup now`, or because
    /// the store needs one.
    pub(super) fn is_due(&self, is_working: bool) -> bool {
        if self.started_at.is_some_and(|at| at.elapsed() < BETWEEN_FULLS) {
            return false;
        }
        let Some(last) = self.last_snapshot_at else { return true };

        let delay = if is_working { SignedDuration::ZERO } else { STAND_IN_DELAY };
        let is_wanted = self.wanted.as_ref().is_some_and(|Wanted { times, seen_at }| {
            times.iter().any(|at| *at >= last) && seen_at.elapsed() >= delay.unsigned_abs()
        });
        let scheduled = self.context.backup.fulls.after(last).saturating_add(delay);
        is_wanted || scheduled.is_ok_and(|due| Timestamp::now() >= due)
    }

    pub(super) fn begin(&mut self) {
        let context = self.context.clone();
        let place = self.place;
        let stop = self.stop.clone();
        self.started_at = Some(Instant::now());
        self.task.spawn(async move { context.take_full(place, &stop).await });
    }

    /// Takes the task's result, if there is one, and answers the requests from before its start.
    pub(super) async fn finish(&mut self) {
        let Some(result) = self.task.try_join_next() else { return };
        let full = match result.unwrap_or_else(|error| Err(error.into())) {
            Ok(full) => full,
            Err(error) => {
                tracing::error!(%error, "no full snapshot can be taken, it is tried again soon");
                self.error = Some(error.to_string());
                return;
            }
        };

        let started_at = self.started_at.take();
        self.requests.answer_full_request(&self.context, started_at, &full);
        self.last_snapshot_at = Some(full.taken);
        self.wal_needed_until = Some(full.taken);
        self.error = None;

        if let Some(wanted) = self.wanted.take_if(|wanted| Some(wanted.seen_at) <= started_at) {
            self.last_answered = wanted.times.iter().copied().max();
            let directory = self.place.timeline.directory();
            let names = wanted.times.iter().map(|at| Note::FullWanted(*at).name(directory));
            if let Err(error) = self.context.store().delete(names.collect()).await {
                tracing::info!(%error, "the request for this snapshot stays in the store");
            }
        }
    }

    /// Aborts a snapshot that is being taken, and deletes the incomplete upload.
    pub(super) async fn abort(&mut self) {
        self.stop.cancel();
        while self.task.join_next().await.is_some() {}
    }

    /// Whether the WAL must be uploaded ahead of schedule.
    pub(super) const fn wants_wal(&self) -> bool {
        self.wal_needed_until.is_some() || self.requests.wants_wal()
    }

    pub(super) fn note_stored_wal(&mut self, until: Timestamp) {
        self.wal_needed_until.take_if(|needed| *needed <= until);
    }
}
