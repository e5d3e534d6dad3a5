//! Reads the member's WAL while etcd writes, and uploads the entries that no other member has
//! uploaded.
//!
//! Each upload is a *part*: entries, and *marks* that say when the member had applied them. If the
//! member may no longer continue the timeline, the upload *detaches*: it ends, and the member is
//! compared with the store again.

use std::time::Duration;

use jiff::Timestamp;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::attach::UploadStart;
use super::observer::{EVERY, Observation};
use super::periodic::{PeriodicWork, UploadProgress};
use super::proof::{Proof, TimelineEnd};
use super::{Session, ShipContext, ShipError, Turn, UploadPlace};
use crate::backup::data_dir::database;
use crate::backup::data_dir::follower::{FollowError, Follower};
use crate::backup::index::RaftIndex;
use crate::backup::marks::find_unmarked;
use crate::backup::note::Note;
use crate::backup::object::{Object, Part};
use crate::backup::part;
use crate::backup::pending::{PART, Pending};
use crate::backup::request::{V2_WARNING, is_v2_write};
use crate::backup::snapshot::now_in_seconds;
use crate::base::pb::backuppb::{Header, Mark, Record};
use crate::base::pb::walpb::Entry;
use crate::base::util::time::next_second;

/// How long applied entries may be missing in the member's WAL. After this time, the WAL counts as
/// unreadable.
const MISSING_ENTRIES_TIMEOUT: Duration = Duration::from_mins(1);
/// Longest time in which a backup that is to stop reads the last entries. A pod has a minute for
/// everything.
const LAST_ENTRIES_TIMEOUT: Duration = Duration::from_secs(40);
/// Time between two checks of a member that is about to exit.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How many parts of other members are remembered, to compare them with this member's WAL before it
/// continues them.
const UNCHECKED_PARTS_MAX: usize = 8;

/// Why the WAL can't be followed any further.
enum UploadError {
    /// The store and the member must be compared again.
    Detach,
    Failed(Box<ShipError>),
}

impl<E: Into<ShipError>> From<E> for UploadError {
    fn from(error: E) -> Self {
        Self::Failed(Box::new(error.into()))
    }
}

/// When to upload.
#[derive(Clone, Copy)]
enum UploadTime {
    IfDue,
    /// Now, also if there are only marks.
    Now,
}

/// What one member uploads to one timeline.
pub(super) struct Upload<'s> {
    context: &'s ShipContext,
    session: &'s mut Session,
    place: UploadPlace,
    header: Header,
    follower: Follower,
    pending: Pending,
    periodic: PeriodicWork,
    /// The last part that the store is known to contain, and when this member learned of the part.
    last_part: Part,
    last_part_seen_at: Instant,
    /// The last mark in the store.
    mark: Mark,
    /// The last parts that other members have uploaded, until they are compared with this WAL.
    unchecked_parts: Vec<Part>,
    /// Time of the last mark that was added to `pending`, in milliseconds.
    last_mark_time: i64,
    /// When a read of the WAL last found new entries, or found none missing.
    last_progress_at: Instant,
}

impl<'s> Upload<'s> {
    pub(super) fn new(
        context: &'s ShipContext,
        session: &'s mut Session,
        start: UploadStart,
    ) -> Self {
        let UploadStart { place, header, end, is_working } = start;
        let TimelineEnd { last, mark, last_snapshot_at, .. } = end;
        let now = Instant::now();
        context.backup.state.send_modify(|state| state.is_working = is_working);
        Self {
            periodic: PeriodicWork::new(context, place, last_snapshot_at),
            follower: Follower::in_directory(&context.backup.wal, (last.last + 1).0),
            pending: Pending::new(last.last + 1, is_working, now),
            last_part: last,
            last_part_seen_at: now,
            unchecked_parts: Vec::new(),
            // Begin a second early: `mark` can be a snapshot's, whose time is rounded up, and the
            // marks within that second are more exact.
            last_mark_time: mark.time - 1000,
            last_progress_at: now,
            context,
            session,
            place,
            header,
            mark,
        }
    }

    /// Uploads until the backup stops, detaches, fails or gets new credentials. Returns whether it
    /// has detached, and so must attach again.
    pub(super) async fn follow(mut self, stop: &CancellationToken) -> Result<bool, ShipError> {
        let mut result = self.run(stop).await;
        // Upload what is pending even after an error. If the member has failed, these entries may
        // have no other copy.
        let has_store_failed =
            matches!(&result, Err(UploadError::Failed(it)) if matches!(**it, ShipError::Store(_)));
        if !has_store_failed {
            result = self.upload(UploadTime::Now).await.and(result);
        }

        self.periodic.snapshots.abort().await;
        match result {
            Ok(()) if stop.is_cancelled() => {
                let Part { last, until, .. } = self.last_part;
                tracing::info!(%until, index = last.0, "everything is uploaded");
                self.note_end().await.map(|()| false)
            }
            Ok(()) => Ok(false),
            Err(UploadError::Detach) => Ok(true),
            // The member has exited before its backup, which is an orderly end too.
            Err(UploadError::Failed(error))
                if stop.is_cancelled() && matches!(*error, ShipError::Etcd(_)) =>
            {
                self.note_end().await.and(Err(*error))
            }
            Err(UploadError::Failed(error)) => Err(*error),
        }
    }

    /// Notes in the store that this backup has ended. A cluster that takes this one's place then
    /// needn't wait to see whether more uploads come.
    async fn note_end(&self) -> Result<(), ShipError> {
        self.context.write_note(self.place.timeline, Note::Ended(now_in_seconds())).await
    }

    /// Uploads until the process is asked to stop, or the credentials have changed.
    async fn run(&mut self, stop: &CancellationToken) -> Result<(), UploadError> {
        let mut observation = self.context.observer.latest().await;
        loop {
            if stop.run_until_cancelled(sleep(EVERY)).await.is_none() {
                return self.read_the_rest().await;
            }

            // Read only up to the index of the previous observation. etcd 3.4 can apply an entry
            // just before writing it to the WAL, and a second later it is written.
            let applied = observation.applied();
            observation = self.context.observer.latest().await;
            self.check_history(&observation)?;
            self.read_until(applied, stop).await?;
            // A member that doesn't answer is an error, but only after its WAL has been read.
            observation.status.as_ref().map_err(Clone::clone)?;

            let is_forced = self.session.store_failed || self.periodic.snapshots.wants_wal();
            self.upload(if is_forced { UploadTime::Now } else { UploadTime::IfDue }).await?;
            let stored = self.pending.first() - 1;
            let progress = UploadProgress { is_working: self.pending.is_working(), stored };
            match self.periodic.run(&observation, progress).await {
                Turn::Continue => {}
                Turn::TakeOver => self.pending.take_over(),
                Turn::Detach => return Err(UploadError::Detach),
                Turn::Reconnect => return Ok(()),
            }

            if !self.session.store_failed {
                let quorum = observation.quorum.as_ref().err();
                let quorum = quorum.map(|error| format!("the member has no quorum: {error}"));
                self.context.report_error(quorum.or_else(|| self.periodic.error()));
            }
        }
    }

    /// Detaches if the member has another history than the timeline: its data was replaced, or it
    /// has a quorum and still lacks entries that the store had before the observation.
    fn check_history(&self, observation: &Observation) -> Result<(), UploadError> {
        let is_behind = observation.began > self.last_part_seen_at
            && observation.confirmed().is_ok_and(|index| index < self.last_part.last);
        if observation.history_id != self.place.history_id || is_behind {
            Err(UploadError::Detach)
        } else {
            Ok(())
        }
    }

    /// Reads the last entries before the backup stops. If the member exits together with the
    /// backup, clients can write until that exit, so this keeps reading until then.
    async fn read_the_rest(&mut self) -> Result<(), UploadError> {
        let backup = &self.context.backup;
        let never_cancelled = CancellationToken::new();
        let deadline = Instant::now() + LAST_ENTRIES_TIMEOUT;
        let mut applied = RaftIndex::default();
        while backup.uploads_wal() && Instant::now() < deadline {
            // Checked before the read, so that one more read follows the member's exit. The WAL
            // itself then says which entries are committed.
            let is_last_read = !backup.ends_with_member || database::is_closed(&backup.data);
            let observation = self.context.observer.fresh().await;
            self.check_history(&observation)?;
            applied = observation.applied().max(applied);
            sleep(EXIT_POLL_INTERVAL).await;
            self.read_until(applied, &never_cancelled).await?;

            if is_last_read && self.last_read() >= applied {
                break;
            }
        }

        if self.last_read() < applied {
            return Err(self.missing_until(applied).into());
        }
        Ok(())
    }

    /// Reads the WAL up to an entry, as far as the WAL is written, and uploads full parts on the
    /// way.
    async fn read_until(
        &mut self,
        applied: RaftIndex,
        stop: &CancellationToken,
    ) -> Result<(), UploadError> {
        if !self.context.backup.uploads_wal() {
            // No part is ever uploaded: no mark is needed, and no upload would clear the failure.
            self.context.observer.forget_until(Timestamp::MAX);
            self.session.store_failed = false;
            return Ok(());
        }

        loop {
            let has_entries = self.read(applied).await?;
            let is_complete = self.last_read() >= applied;
            if has_entries || is_complete {
                self.last_progress_at = Instant::now();
            } else if self.last_progress_at.elapsed() > MISSING_ENTRIES_TIMEOUT {
                return Err(self.detach_at_gap(&self.missing_until(applied)));
            }

            if !has_entries || is_complete || stop.is_cancelled() {
                return Ok(());
            }
            self.upload(UploadTime::IfDue).await?;
        }
    }

    /// Returns the next entries of the WAL, about as many as fill one part.
    async fn read_entries(&mut self, applied: RaftIndex) -> Result<Vec<Entry>, UploadError> {
        // The read runs in its own thread, since a disk may be slow. The follower moves there, and
        // leaves a placeholder.
        let mut follower = std::mem::replace(
            &mut self.follower,
            Follower::in_directory(&self.context.backup.wal, 0),
        );
        let reading = spawn_blocking(move || (follower.entries(applied.0, PART), follower));
        let (entries, follower) = reading.await?;
        self.follower = follower;

        // The follower notices a replaced WAL only from its second read on, so check the bookmark.
        if !self.context.confirm_wal().await? {
            return Err(UploadError::Detach);
        }

        match entries {
            Ok(entries) => {
                self.context.bookmark.send_replace(self.follower.bookmark());
                Ok(entries)
            }
            Err(error @ FollowError::Gap { .. }) => Err(self.detach_at_gap(&error)),
            Err(FollowError::Replaced(_)) => {
                self.context.observer.start_over();
                Err(UploadError::Detach)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Adds the next entries to `pending`, with their marks in between. Returns whether there were
    /// entries.
    async fn read(&mut self, applied: RaftIndex) -> Result<bool, UploadError> {
        let entries = self.read_entries(applied).await?;
        if !self.session.has_seen_v2 && entries.iter().any(is_v2_write) {
            self.session.has_seen_v2 = true;
            tracing::warn!("{V2_WARNING}");
        }

        let mut entries = entries.into_iter().peekable();
        let has_entries = entries.peek().is_some();
        let now = Instant::now();
        let next = RaftIndex(self.follower.next());
        for mark in
            self.context.observer.marks_after(self.place.history_id, self.last_mark_time, next)
        {
            let before = std::iter::from_fn(|| entries.next_if(|entry| entry.index <= mark.index));
            self.pending.add(before.collect(), Some(mark), now);
            self.last_mark_time = mark.time;
        }

        self.pending.add(entries.collect(), None, now);
        Ok(has_entries)
    }

    /// Returns the last entry that was read from the member's WAL.
    fn last_read(&self) -> RaftIndex {
        RaftIndex(self.follower.next()) - 1
    }

    fn missing_until(&self, applied: RaftIndex) -> FollowError {
        FollowError::Gap { next: self.follower.next(), found: applied.0 }
    }

    /// Remembers a gap in the member's WAL, so that the next attach doesn't continue there.
    fn detach_at_gap(&mut self, error: &FollowError) -> UploadError {
        tracing::warn!(%error, "the member's WAL has a gap");
        self.session.gap_after = Some((self.place.timeline, self.pending.next() - 1));
        UploadError::Detach
    }

    /// Uploads what is pending, except what another member has uploaded meanwhile.
    async fn upload(&mut self, when: UploadTime) -> Result<(), UploadError> {
        let Some(period) = self.context.backup.period else { return Ok(()) };

        while self.is_due(when, period) {
            let next_stored = self.skip_what_is_stored().await?;
            if self.is_due(when, period) {
                self.upload_before(next_stored).await?;
            }

            // If pending entries remain beyond the filled gap, the next round skips the stored
            // ones.
            if next_stored >= self.pending.next() {
                break;
            }
        }

        Ok(())
    }

    fn is_due(&self, when: UploadTime, period: Duration) -> bool {
        match when {
            UploadTime::Now => self.pending.records().next().is_some(),
            UploadTime::IfDue => self.pending.is_due(period, Instant::now()),
        }
    }

    /// Uploads the pending entries before the entry `next_stored`, as one part.
    async fn upload_before(&mut self, next_stored: RaftIndex) -> Result<(), UploadError> {
        self.check_parts_of_others().await?;
        let store = self.context.store();
        let timeline = self.place.timeline;
        let marks = self.pending.records_before(next_stored).filter_map(Record::mark);
        let (earlier, later): (Vec<Mark>, Vec<Mark>) =
            marks.partition(|mark| mark.time <= self.mark.time);

        // The search for gaps between marks begins at the store's last mark. If that is a
        // snapshot's, its time is rounded up, and an earlier mark can have a higher index.
        let index = earlier.iter().map(|mark| mark.index).fold(self.mark.index, u64::max);
        let marks: Vec<Mark> = std::iter::once(Mark { index, ..self.mark }).chain(later).collect();

        // A time without marks can't be recovered. Its note is written before the part, so that no
        // listing offers that time.
        let mut recoverable_from = None;
        for gap in find_unmarked(&marks) {
            tracing::warn!(from = %gap.from, until = %gap.until, "this time has no marks: after \
                its first two seconds, it can be recovered only by index");
            self.context.write_note(timeline, Note::Unmarked(gap)).await?;
            recoverable_from = Some(next_second(gap.until));
        }

        let records = self.pending.records_before(next_stored);
        let since = self.last_part.until;
        let (part, bytes) = part::write(&self.header, self.pending.first(), since, records)?;

        store.create(&part.name(timeline.directory()), bytes).await?;
        self.pending.uploaded(&part, Instant::now());
        self.mark = marks.last().copied().unwrap_or(self.mark);
        self.note_stored_part(part, recoverable_from);
        Ok(())
    }

    /// Drops the pending entries that other members have uploaded. If the store has more parts
    /// after a gap, returns their first entry, so that this member only fills the gap. Otherwise
    /// returns `RaftIndex::MAX`.
    async fn skip_what_is_stored(&mut self) -> Result<RaftIndex, UploadError> {
        let directory = self.place.timeline.directory();
        let last = self.last_part.name(directory);
        let found = self.context.store().list_after(&Part::directory(directory), &last).await?;
        let parts = found.into_iter().filter_map(|listed| match listed.object {
            Object::Part(_, part) => Some(part),
            _ => None,
        });

        let mut parts: Vec<Part> = parts.collect();
        parts.sort_unstable();
        for part in parts {
            let last = self.last_part;
            if part.first > last.last + 1 {
                return Ok(part.first);
            }

            if (part.last, part.until) > (last.last, last.until) {
                self.pending.found(&part, Instant::now());
                self.unchecked_parts.retain(Part::has_entries);
                self.unchecked_parts
                    .drain(..self.unchecked_parts.len().saturating_sub(UNCHECKED_PARTS_MAX));
                self.unchecked_parts.push(part);
                self.note_stored_part(part, None);
            }
        }

        Ok(RaftIndex::MAX)
    }

    /// Checks that the parts of other members have this member's history, before this member
    /// continues these parts.
    async fn check_parts_of_others(&mut self) -> Result<(), UploadError> {
        let Some(&last) = self.unchecked_parts.last() else { return Ok(()) };
        let tail =
            self.context.read_tail(self.place.timeline.directory(), &self.unchecked_parts).await?;
        let tail = tail.ok_or(UploadError::Detach)?;
        if self.context.compare(&tail.entries, self.last_read()).await? != Proof::Same {
            return Err(UploadError::Detach);
        }

        self.mark = tail.mark.unwrap_or(Mark { time: last.until.as_millisecond(), ..self.mark });
        self.unchecked_parts.clear();
        Ok(())
    }

    /// Notes and reports that the store has a part. If the part has a gap without marks,
    /// `recoverable_from` is the end of that gap.
    fn note_stored_part(&mut self, part: Part, recoverable_from: Option<Timestamp>) {
        self.last_part = part;
        self.last_part_seen_at = Instant::now();
        self.session.store_failed = false;
        self.periodic.snapshots.note_stored_wal(part.until);
        self.context.observer.forget_until(part.until);

        self.context.backup.state.send_modify(|state| {
            state.until = state.until.max(Some(part.until));
            state.from = state.from.max(recoverable_from.map(|from| from.min(part.until)));
            state.is_working = self.pending.is_working();
        });
    }
}
