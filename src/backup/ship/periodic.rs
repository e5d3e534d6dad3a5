//! The work of a backup next to uploading the WAL: reads the notes, lists the store, and runs the
//! jobs for [snapshots](super::snapshots), [hashes](super::hashes) and the
//! [handover](super::handover). *Notes* are empty objects in the timeline's directory, through
//! which members and commands signal each other.

use std::time::Duration;

use jiff::Timestamp;
use tokio::time::Instant;

use super::handover::Handover;
use super::hashes::Hashes;
use super::observer::Observation;
use super::snapshots::Snapshots;
use super::{ShipContext, ShipError, Turn, UploadPlace};
use crate::backup::catalog::{Catalog, Listing};
use crate::backup::index::RaftIndex;
use crate::backup::note::Note;
use crate::backup::store::Mounted;
use crate::backup::timeline::Timeline;

/// The notes are read after this number of uploads. Reading the notes also shows whether the store
/// works.
const UPLOADS_PER_NOTES: u32 = 3;
/// Longest time between two readings of the notes.
const NOTES_PERIOD_MAX: Duration = Duration::from_secs(30);
/// The whole store is listed after this number of readings of the notes.
const NOTES_PER_LISTING: u32 = 5;
/// The next listing waits this much longer for each part, so that a large store is listed less
/// often.
const LISTING_DELAY_PER_PART: Duration = Duration::from_millis(50);

/// How far the upload of the WAL is.
#[derive(Clone, Copy, Debug)]
pub(super) struct UploadProgress {
    /// Whether this member was the last to upload. The other members are its stand-ins.
    pub(super) is_working: bool,
    /// The last entry in the store.
    pub(super) stored: RaftIndex,
}

pub(super) struct PeriodicWork {
    context: ShipContext,
    place: UploadPlace,
    pub(super) snapshots: Snapshots,
    hashes: Hashes,
    handover: Handover,
    notes_read_at: Instant,
    listed_at: Instant,
    /// How much later the next listing is due, because of the store's size.
    listing_delay: Duration,
    /// Why the last request to the store has failed.
    store_error: Option<String>,
}

impl PeriodicWork {
    pub(super) fn new(
        context: &ShipContext,
        place: UploadPlace,
        last_snapshot_at: Option<Timestamp>,
    ) -> Self {
        Self {
            context: context.clone(),
            place,
            snapshots: Snapshots::new(context, place, last_snapshot_at),
            hashes: Hashes::new(),
            handover: Handover::new(),
            notes_read_at: Instant::now(),
            listed_at: Instant::now(),
            listing_delay: Duration::ZERO,
            store_error: None,
        }
    }

    /// Does the work that is due, and returns what the upload must do next. Called once a second.
    pub(super) async fn run(
        &mut self,
        observation: &Observation,
        progress: UploadProgress,
    ) -> Turn {
        self.run_jobs(observation, progress).await.unwrap_or_else(|error| {
            tracing::error!(%error, "the store has failed, and is tried again soon");
            self.store_error = Some(error.to_string());
            Turn::Continue
        })
    }

    /// Returns the error that keeps snapshots from being taken.
    pub(super) fn error(&self) -> Option<String> {
        self.store_error.clone().or_else(|| self.snapshots.error.clone())
    }

    async fn run_jobs(
        &mut self,
        observation: &Observation,
        progress: UploadProgress,
    ) -> Result<Turn, ShipError> {
        let UploadProgress { is_working, stored } = progress;
        self.snapshots.read_request(stored).await;

        let mut turn = Turn::Continue;
        if self.notes_read_at.elapsed() >= self.notes_period() {
            let credentials = self.context.backup.credentials.as_ref();
            if !self.snapshots.is_running() && credentials.is_some_and(Mounted::has_changed) {
                tracing::info!("the credentials for the store have changed");
                return Ok(Turn::Reconnect);
            }

            let notes = self.read_notes().await?;
            // This member wrote that note when it attached. So the timeline was deleted, or has
            // expired.
            if !notes.contains(&Note::Member(self.place.member)) {
                return Ok(Turn::Detach);
            }
            self.snapshots.read_notes(&notes);
            turn = self
                .handover
                .step(&self.context, self.place, observation, is_working, &notes)
                .await?;
        }

        self.snapshots.finish().await;
        if self.snapshots.is_running() {
            self.hashes.finish(&self.context, self.place, stored).await?;
            return Ok(turn);
        }

        // List the store before a snapshot, since another member may have taken it already. After
        // an error of the store, wait until the notes can be read again.
        let may_be_due = self.snapshots.is_due(is_working) && self.store_error.is_none();
        if (may_be_due || self.is_listing_due()) && self.list(progress).await? == Turn::Detach {
            return Ok(Turn::Detach);
        }
        // `is_due` is asked again, since the listing may have shown a new snapshot.
        if self.snapshots.is_requested() || (may_be_due && self.snapshots.is_due(is_working)) {
            self.snapshots.begin();
        }

        self.hashes.finish(&self.context, self.place, stored).await?;
        if is_working && !self.snapshots.is_running() {
            self.hashes.begin_if_due(&self.context, observation);
        }
        Ok(turn)
    }

    fn notes_period(&self) -> Duration {
        self.context.backup.period.map_or(NOTES_PERIOD_MAX, |period| {
            period.saturating_mul(UPLOADS_PER_NOTES).min(NOTES_PERIOD_MAX)
        })
    }

    fn is_listing_due(&self) -> bool {
        // List more often while other backups are reported: after `backup keep`, a person waits for
        // the warning to clear.
        let period = if self.context.backup.state.borrow().other_backups.is_some() {
            self.notes_period() + self.listing_delay / NOTES_PER_LISTING
        } else {
            self.notes_period() * NOTES_PER_LISTING + self.listing_delay
        };
        self.listed_at.elapsed() >= period
    }

    /// Lists the store, and reports what can be recovered. Returns `Detach` if the member must be
    /// compared with the store again.
    async fn list(&mut self, progress: UploadProgress) -> Result<Turn, ShipError> {
        self.listed_at = Instant::now();
        let catalog = Catalog::read(self.context.store()).await?;
        let parts: usize = catalog.timelines.iter().map(|timeline| timeline.parts.len()).sum();
        self.listing_delay =
            LISTING_DELAY_PER_PART.saturating_mul(parts.try_into().unwrap_or(u32::MAX));

        let UploadPlace { timeline: id, compared, .. } = self.place;
        let timeline = catalog.find(id.directory());
        self.context.report(&catalog, id).await;
        self.snapshots.read_listing(timeline);
        // This cluster still runs although its timeline is replaced, so the timeline must grow to
        // be a head again. Without uploads of the WAL, that takes a snapshot.
        let is_replaced = timeline.and_then(|own| catalog.replaced_at(own)).is_some();
        if is_replaced && !self.context.backup.uploads_wal() {
            self.snapshots.make_due();
        }

        let last = timeline.map_or_default(|timeline| timeline.extent().index);
        let has_lost_parts =
            progress.is_working && self.context.backup.uploads_wal() && last < progress.stored;
        // Another member of this cluster may have begun a timeline since this member attached.
        let has_new_timeline = catalog.next_timeline(id.cluster).number > compared + 1;
        Ok(if has_lost_parts || has_new_timeline { Turn::Detach } else { Turn::Continue })
    }

    /// Reads the timeline's notes, and reports a verification.
    async fn read_notes(&mut self) -> Result<Vec<Note>, ShipError> {
        self.notes_read_at = Instant::now();
        let directory = Note::directory(self.place.timeline.directory());
        let mut listing = Listing::default();
        self.context.store().visit(&directory, None, |name, size| listing.add(name, size)).await?;
        self.store_error = None;

        let timeline = listing.finish(String::new()).timelines.pop();
        let verified = timeline.as_ref().and_then(Timeline::verified);
        self.context.backup.state.send_if_modified(|state| {
            let is_newer = verified > state.verified;
            state.verified = state.verified.max(verified);
            is_newer
        });
        Ok(timeline.map_or_default(|timeline| timeline.notes))
    }
}
