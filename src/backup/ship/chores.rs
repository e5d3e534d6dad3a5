//! The periodic work of a backup besides uploading the WAL: takes snapshots and hashes, reads notes
//! and requests, and checks that the store still leads to the newest state.

use std::time::Duration;

use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::observer::Look;
use super::requests::Requests;
use super::{BETWEEN_FULLS, Link, ShipError, UploadPlace};
use crate::backup::catalog::{Catalog, Listing};
use crate::backup::history::History;
use crate::backup::label::Label;
use crate::backup::object::{Full, Note};
use crate::backup::plan::choose_fulls;
use crate::backup::snapshot::{self, Check, now_in_seconds};
use crate::backup::store::Mounted;
use crate::backup::timeline::Target;
use crate::etcd_client::Fault;

/// Time until a requested snapshot is tried again.
const SNAPSHOT_RETRY_DELAY: Duration = Duration::from_secs(15);
/// How much later than the working member another member takes a full snapshot.
const STAND_IN_DELAY: SignedDuration = SignedDuration::from_mins(2);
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

/// What the upload does next.
pub(super) enum Turn {
    Keep,
    /// The upload takes over from the leader's upload.
    TakeOver,
    /// The upload compares the store with the member again.
    Detach,
    /// The upload connects with new credentials.
    Reconnect,
}

pub(super) struct Chores {
    link: Link,
    place: UploadPlace,
    requests: Requests,
    /// When the newest full snapshot was taken. `None` if the store needs a snapshot now.
    taken: Option<Timestamp>,
    /// When this member began its last snapshot. `None` once that snapshot has succeeded.
    begun: Option<Instant>,
    /// A full snapshot that is being taken. A snapshot can take minutes, while the upload of the
    /// WAL continues.
    full: JoinSet<Result<Full, ShipError>>,
    stop: CancellationToken,
    /// A time until which the store should have marks, since the store has a snapshot of that time.
    wanted_wal: Option<Timestamp>,
    /// Requests of `backup now`, and when these requests were first seen.
    wanted: Option<(Vec<Timestamp>, Instant)>,
    /// The last request that was served. Its note stays if the credentials can't delete.
    served: Option<Timestamp>,
    hash: Hashes,
    /// When the notes were read, and when the store is listed next.
    noted: Instant,
    listed_next: Instant,
    /// How often the notes were read while this member led the cluster and uploaded.
    led: u32,
    /// When this upload began.
    attached: Timestamp,
    /// The time of the last leader's request for a takeover that this member has followed.
    handed_over: Timestamp,
    /// Whether the last listing has shown that the prefix belongs to another cluster.
    has_lost_prefix: bool,
    /// Why the last snapshot has failed.
    snapshot_fault: Option<String>,
    /// Why the last request to the store has failed.
    store_fault: Option<String>,
}

/// The hashes that `verify` compares.
struct Hashes {
    /// When the last hash was begun, and of which revision.
    last: (Instant, i64),
    task: JoinSet<Result<Check, Fault>>,
    /// A hash whose entries aren't in the store yet. If the entries never get there, other entries
    /// can take their indices.
    waiting: Option<Check>,
}

impl Chores {
    pub(super) fn new(link: &Link, place: UploadPlace, taken: Option<Timestamp>) -> Self {
        let now = Instant::now();
        Self {
            link: link.clone(),
            place,
            requests: Requests::default(),
            taken,
            begun: None,
            full: JoinSet::new(),
            stop: CancellationToken::new(),
            wanted_wal: None,
            wanted: None,
            served: None,
            hash: Hashes { last: (now, 0), task: JoinSet::new(), waiting: None },
            noted: now,
            listed_next: now + notes_period(link) * NOTES_PER_LISTING,
            led: 0,
            attached: Timestamp::now(),
            handed_over: Timestamp::now(),
            has_lost_prefix: false,
            snapshot_fault: None,
            store_fault: None,
        }
    }

    /// Does what is due. `stored` is the last entry in the store.
    pub(super) async fn run(&mut self, look: &Look, is_working: bool, stored: u64) -> Turn {
        self.requests.read(&self.link).await;
        self.requests.wal_is_stored(&self.link, stored);
        let are_notes_due = self.noted.elapsed() >= notes_period(&self.link);
        let is_idle = self.full.is_empty();
        if are_notes_due
            && is_idle
            && self.link.backup.credentials.as_ref().is_some_and(Mounted::has_changed)
        {
            tracing::info!("the credentials for the store have changed");
            return Turn::Reconnect;
        }

        let done = async {
            let turn =
                if are_notes_due { self.read_notes(look, is_working).await? } else { Turn::Keep };
            self.finish_full().await;
            if !self.check_store(is_working, stored).await? || self.has_lost_prefix {
                return Ok(Turn::Detach);
            }

            self.begin_full_if_due(is_working).await?;
            self.hash_if_due(look, is_working, stored).await?;
            Ok::<_, ShipError>(turn)
        };

        done.await.unwrap_or_else(|error| {
            tracing::error!(%error, "the store has failed, and is tried again soon");
            self.store_fault = Some(error.to_string());
            Turn::Keep
        })
    }

    /// Returns the fault that keeps snapshots from being taken.
    pub(super) fn fault(&self) -> Option<String> {
        self.store_fault.clone().or_else(|| self.snapshot_fault.clone())
    }

    /// Whether the WAL must be uploaded ahead of schedule.
    pub(super) const fn wants_wal(&self) -> bool {
        self.wanted_wal.is_some() || self.requests.wants_wal()
    }

    pub(super) fn wal_is_stored(&mut self, until: Timestamp) {
        self.wanted_wal = self.wanted_wal.filter(|wanted| *wanted > until);
    }

    /// Aborts a snapshot that is being taken, and deletes the incomplete upload.
    pub(super) async fn abort(&mut self) {
        self.stop.cancel();
        while self.full.join_next().await.is_some() {}
    }

    async fn finish_full(&mut self) {
        let Some(taken) = self.full.try_join_next() else { return };
        let full = match taken.unwrap_or_else(|error| Err(error.into())) {
            Ok(full) => full,
            Err(error) => {
                tracing::error!(%error, "no full snapshot can be taken, it is tried again soon");
                self.snapshot_fault = Some(error.to_string());
                return;
            }
        };

        let begun = self.begun.take();
        self.requests.full_is_stored(&self.link, begun, &full);
        self.taken = Some(full.taken);
        self.wanted_wal = Some(full.taken);
        self.snapshot_fault = None;

        if let Some((wanted, _)) = self.wanted.take_if(|(_, seen)| Some(*seen) <= begun) {
            self.served = wanted.iter().copied().max();
            let names =
                wanted.iter().map(|at| Note::FullWanted(*at).name(self.place.timeline.directory()));
            if let Err(error) = self.link.store().delete(names.collect()).await {
                tracing::info!(%error, "the request for this snapshot stays in the store");
            }
        }
    }

    /// Begins a full snapshot if a snapshot is due, and no other member has taken one.
    async fn begin_full_if_due(&mut self, is_working: bool) -> Result<(), ShipError> {
        if !self.full.is_empty() {
            return Ok(());
        }

        let is_recent = |time: Duration| self.begun.is_some_and(|begun| begun.elapsed() < time);
        let recently_begun = if is_recent(SNAPSHOT_RETRY_DELAY) { self.begun } else { None };
        let is_requested = self.requests.wants_full(recently_begun);
        if !is_requested {
            // After a failure of the store, the listing waits for the next notes.
            if !self.is_due(is_working) || is_recent(BETWEEN_FULLS) || self.store_fault.is_some() {
                return Ok(());
            }

            self.list().await?;
            if !self.is_due(is_working) || self.has_lost_prefix {
                return Ok(());
            }
        }

        let link = self.link.clone();
        let place = self.place;
        let stop = self.stop.clone();
        self.begun = Some(Instant::now());
        self.full.spawn(async move { link.take_full(place, &stop).await });
        Ok(())
    }

    fn is_due(&self, is_working: bool) -> bool {
        // Another member waits a little longer.
        let later = if is_working { SignedDuration::ZERO } else { STAND_IN_DELAY };
        let Some(taken) = self.taken else { return true };

        let is_wanted = self.wanted.as_ref().is_some_and(|(wanted, seen)| {
            wanted.iter().any(|at| *at >= taken) && seen.elapsed() >= later.unsigned_abs()
        });
        let scheduled = self.link.backup.fulls.after(taken).saturating_add(later);
        is_wanted || scheduled.is_ok_and(|due| Timestamp::now() >= due)
    }

    /// Lists the store, and reports what can be recovered. Returns the last entry in the timeline.
    async fn list(&mut self) -> Result<u64, ShipError> {
        self.listed_next = Instant::now() + notes_period(&self.link) * NOTES_PER_LISTING;
        let catalog = Catalog::read(self.link.store()).await?;
        let objects: usize = catalog.histories.iter().map(|history| history.sizes.len()).sum();
        self.listed_next +=
            LISTING_DELAY_PER_PART.saturating_mul(objects.try_into().unwrap_or(u32::MAX));

        self.has_lost_prefix = self.link.has_lost_prefix(&catalog, self.place.timeline);
        let history = catalog.find(self.place.timeline.directory());
        self.link.report(&catalog, self.place.timeline.directory());
        let fulls = history.map(|history| choose_fulls(history, Target::Latest));
        if let Some(Err(refusal)) = &fulls {
            tracing::warn!(%refusal, "the store has lost an object, so a full snapshot is due");
        }

        let newest = fulls.and_then(|fulls| fulls.ok()?.first().copied());
        // A snapshot that can't be read with this key counts as lost.
        let is_known =
            self.taken.is_some() || newest.is_some_and(|full| full.taken > self.attached);
        let taken = if is_known { newest.map(|full| full.taken) } else { None };
        if taken > self.taken {
            self.snapshot_fault = None;
        }

        self.taken = taken;
        Ok(history.and_then(History::indices).map_or(0, |(_, last)| last))
    }

    /// Lists the store if a listing is due. Returns `false` if the store has lost its last parts.
    async fn check_store(&mut self, is_working: bool, stored: u64) -> Result<bool, ShipError> {
        if Instant::now() < self.listed_next || !self.full.is_empty() {
            return Ok(true);
        }
        let last = self.list().await?;
        Ok(!is_working || self.link.backup.period.is_none() || last >= stored)
    }

    async fn hash_if_due(
        &mut self,
        look: &Look,
        is_working: bool,
        stored: u64,
    ) -> Result<(), ShipError> {
        match self.hash.task.try_join_next().transpose()? {
            Some(Ok(check)) if self.link.observer.fresh().await.era == self.place.era => {
                self.hash.waiting = Some(check);
            }
            Some(Err(fault)) => tracing::info!(%fault, "the member has given no hash"),
            _ => {}
        }

        if let Some(check) = self.hash.waiting.take_if(|check| check.index <= stored) {
            self.link.label(self.place.timeline, Label::Hash(check)).await?;
        }

        let (begun, hashed) = self.hash.last;
        let revision = look.header().revision;
        let is_due = self.link.backup.hash_every.is_some_and(|every| begun.elapsed() >= every)
            && revision != hashed;
        let has_wal = self.link.backup.period.is_some();

        let is_idle =
            self.hash.task.is_empty() && self.hash.waiting.is_none() && self.full.is_empty();
        if is_due && is_working && has_wal && is_idle {
            let endpoint = self.link.backup.endpoint.clone();
            self.hash.last = (Instant::now(), revision);
            let database = self.link.backup.data.join("member/snap/db");
            self.hash.task.spawn(async move { snapshot::check(&endpoint, database).await });
        }
        Ok(())
    }

    /// Reads the notes in the store: whether a full snapshot is wanted, whether the backup was
    /// verified, who uploads, and whether another cluster asks for a sign of life.
    async fn read_notes(&mut self, look: &Look, is_working: bool) -> Result<Turn, ShipError> {
        self.noted = Instant::now();
        let store = self.link.store();
        let directory = self.place.timeline.directory();
        let mut listing = Listing::default();
        store
            .visit(&Note::directory(directory), None, |name, size| listing.add(name, size))
            .await?;
        self.store_fault = None;

        let catalog = listing.finish(String::new());
        let history = catalog.find(directory);
        let notes = history.map_or(&[][..], |history| &history.timeline.notes);
        let wanted = notes.iter().filter_map(|note| match note {
            Note::FullWanted(at) if Some(*at) > self.served && Some(*at) >= self.taken => Some(*at),
            _ => None,
        });

        let wanted: Vec<Timestamp> = wanted.collect();
        if self.wanted.as_ref().is_none_or(|(known, _)| *known != wanted) {
            self.wanted = Some((wanted, Instant::now())).filter(|(wanted, _)| !wanted.is_empty());
        }

        let verified = history.and_then(|history| history.timeline.verified());
        self.link.backup.state.send_if_modified(|state| {
            let is_newer = verified > state.verified;
            state.verified = state.verified.max(verified);
            is_newer
        });

        if look.confirmed().is_ok()
            && history.is_some_and(|history| history.owes_answer(Timestamp::now()))
        {
            self.link.label(self.place.timeline, Label::Alive(now_in_seconds())).await?;
        }

        let is_replaced = |label: &Label| matches!(label, Label::Replaced(at) if *at > self.attached && *at < Timestamp::now());
        if history.is_some_and(|history| history.labels.iter().any(is_replaced)) {
            return Ok(Turn::Detach);
        }
        self.hand_over(look.leads(), is_working, notes).await
    }

    /// Has a follower upload while this member works and leads the cluster: the leader has most to
    /// do.
    async fn hand_over(
        &mut self,
        leads: bool,
        is_working: bool,
        notes: &[Note],
    ) -> Result<Turn, ShipError> {
        self.led = if leads && is_working { self.led.saturating_add(1) } else { 0 };
        // A follower may miss a request. A cluster of one never answers, so the leader asks less
        // and less often.
        if self.led.is_power_of_two() {
            let note = Note::Leads(now_in_seconds());
            self.link
                .store()
                .create(&note.name(self.place.timeline.directory()), Bytes::new())
                .await?;
        }

        let asked = notes.iter().filter_map(|note| match note {
            Note::Leads(at) if *at > self.handed_over => Some(*at),
            _ => None,
        });

        match asked.max() {
            Some(asked) if !leads && !is_working => {
                self.handed_over = asked;
                Ok(Turn::TakeOver)
            }
            _ => Ok(Turn::Keep),
        }
    }
}

fn notes_period(link: &Link) -> Duration {
    link.backup.period.map_or(NOTES_PERIOD_MAX, |period| {
        period.saturating_mul(UPLOADS_PER_NOTES).min(NOTES_PERIOD_MAX)
    })
}
