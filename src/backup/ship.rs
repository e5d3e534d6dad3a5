//! Backs an etcd up continuously: uploads its log while etcd writes it, and takes full snapshots.
//!
//! Nothing is kept between two runs: the store itself shows where to go on. If parts are missing there, or the member no
//! longer has the log that follows, a new full snapshot begins a new period.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::object::{Full, Note, Object, Part};
use super::part;
use super::pending::{PART, Pending};
use super::report::FAULT_MAX;
use super::retention::Retention;
use super::snapshot::{self, SnapshotError};
use super::store::{Mounted, Store, StoreError};
use super::timeline::{Timeline, timelines};
use crate::data_dir::database;
use crate::data_dir::follower::{FollowError, Follower};
use crate::etcd::checks::Schedule;
use crate::etcd_client::{Endpoint, Fault};
use crate::kubernetes::Backoff;
use crate::member::{ClusterId, SnapshotRequest, TaskResult, format};
use crate::pb::backuppb::{Header, Mark};
use crate::pb::etcdserverpb::StatusResponse;
use crate::pb::walpb::Entry;
use crate::text::{escaped, shortened};

/// How often the log is read. A time to recover is as exact as this.
const EVERY: Duration = Duration::from_secs(1);
/// Shortest time until a full snapshot is taken again after a failure.
const BETWEEN_FULLS: SignedDuration = SignedDuration::from_mins(5);
/// Time until a requested one is tried again.
const AGAIN: Duration = Duration::from_secs(15);
/// How much later than the member that works another one takes a full snapshot.
const STAND_IN: SignedDuration = SignedDuration::from_mins(2);
/// How many uploads may lie between two looks for notes.
const NOTES: u32 = 3;
/// Longest time between two uploads that counts for that.
const NOTES_MAX: Duration = Duration::from_secs(20);
/// How long entries that the member has applied may be missing in its log. Then the log is unreadable.
const MISSING: Duration = Duration::from_mins(1);
/// Longest time in which a backup that is to stop reads the last entries. A pod has a minute for everything.
const LAST_ENTRIES: Duration = Duration::from_secs(40);
/// Time between two looks at a member that is about to end.
const LOOK: Duration = Duration::from_millis(100);

/// How to back up.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Time between two uploads. If all members are lost, so are the writes since the last one. `None` means that only
    /// full snapshots are taken.
    pub period: Option<Duration>,
    /// When full snapshots are taken.
    pub fulls: FullsDue,
    /// What to keep. `None` means that nothing is ever deleted.
    pub retention: Option<Retention>,
}

/// When full snapshots are taken.
#[derive(Clone, Copy, Debug)]
pub enum FullsDue {
    /// So long after each other.
    Every(SignedDuration),
    /// At these times.
    At(Schedule),
}

impl FullsDue {
    /// Returns when the next one is due.
    fn after(self, taken: Timestamp) -> Timestamp {
        match self {
            Self::Every(time) => taken.saturating_add(time).unwrap_or(Timestamp::MAX),
            Self::At(schedule) => schedule.next(taken).unwrap_or(Timestamp::MAX),
        }
    }
}

/// How far a backup is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// Since when every second can be recovered.
    pub from: Option<Timestamp>,
    /// Until when.
    pub until: Option<Timestamp>,
    /// When it was last proved that the backup can be recovered.
    pub verified: Option<Timestamp>,
    /// What keeps the backup from going on.
    pub fault: Option<String>,
    /// The result of the last snapshot that was requested.
    pub requested: Option<TaskResult>,
    /// Whether this member was the last to upload. After an interruption, it goes on.
    pub is_working: bool,
}

/// An etcd that is backed up.
#[derive(Clone, Debug)]
pub struct Shipper {
    /// The member, on this machine.
    pub endpoint: Endpoint,
    /// Its data directory.
    pub data: PathBuf,
    /// Where the backups go.
    pub store: Store,
    /// The mounted credentials for it, if there are any.
    pub credentials: Option<Mounted>,
    /// How to back up.
    pub settings: Settings,
    /// Whether the member ends when the backup does. Clients can write until then.
    pub ends_with_member: bool,
    /// A file in which a snapshot can be requested, if there is one.
    pub requests: Option<PathBuf>,
    /// Receives how far the backup is.
    pub state: watch::Sender<State>,
}

/// Why a backup is interrupted.
#[derive(Debug, thiserror::Error)]
pub enum ShipError {
    /// etcd doesn't answer, or rejects a request.
    #[error(transparent)]
    Etcd(#[from] Fault),
    /// The store can't be read or written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A certificate can't be read.
    #[error("can't read {path}: {cause}", path = .path.display())]
    Certificate {
        /// The file.
        path: PathBuf,
        /// The system's error.
        cause: io::Error,
    },
    /// A full snapshot can't be taken.
    #[error("no full snapshot: {0}")]
    Snapshot(#[from] SnapshotError),
    /// The log can't be read.
    #[error(transparent)]
    Log(#[from] FollowError),
    /// A part can't be written.
    #[error("can't compress the log: {0}")]
    Compression(#[from] io::Error),
    /// A task has ended without a result.
    #[error("the program has a fault: {0}")]
    Task(#[from] JoinError),
    /// Another cluster is backed up to the same place.
    #[error(
        "{store} has the backups of cluster {rival}, which goes on: a recovery could take one cluster for the other. Give cluster \
         {cluster} a prefix of its own. If {rival} has stopped, this one begins six minutes after its last upload"
    )]
    Shared {
        /// The store.
        store: String,
        /// This cluster.
        cluster: ClusterId,
        /// The other one, which was there first.
        rival: ClusterId,
    },
    /// The data directory is that of another member.
    #[error(
        "{url} is member {answers}, but {data} holds the data of {holds}: give the endpoint and the data directory of one member"
    )]
    OtherMember {
        /// The endpoint.
        url: String,
        /// The member that answers there.
        answers: String,
        /// The directory.
        data: String,
        /// The member whose data it holds.
        holds: String,
    },
}

/// Why a member's log can't be followed any further.
enum Ended {
    /// The program is asked to end.
    Stop,
    /// The credentials have changed, and take effect with a new connection.
    Renewed,
    /// The log has a gap. A new full snapshot begins a new period.
    Gap(FollowError),
}

/// Backs up until `stop` is cancelled. It then uploads what is left. Whatever fails is tried again, with a new connection
/// and with the credentials as they are by then.
pub async fn run(
    connect: impl Fn() -> Result<Shipper, ShipError>,
    state: &watch::Sender<State>,
    stop: &CancellationToken,
) {
    let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_mins(1));
    while !stop.is_cancelled() {
        let began = Instant::now();
        let done = match connect() {
            Ok(shipper) => {
                // A panic ends the task alone. If the process ended, the member's pod would be unready.
                let stop = stop.clone();
                let task = tokio::spawn(async move { shipper.back_up(&stop).await });
                AbortOnDropHandle::new(task).await.unwrap_or_else(|error| Err(error.into()))
            }
            Err(error) => Err(error),
        };
        let Err(error) = done else { continue };
        tracing::error!(%error, "the backup is interrupted, and goes on soon");
        state.send_modify(|state| state.fault = Some(error.to_string()));
        if began.elapsed() > Duration::from_mins(1) {
            backoff.succeeded();
        }
        tokio::select! {
            () = sleep(backoff.failed()) => {}
            () = stop.cancelled() => {}
        }
    }
}

impl Shipper {
    /// Backs up until `stop` is cancelled, the credentials change, or something fails.
    pub async fn back_up(&self, stop: &CancellationToken) -> Result<(), ShipError> {
        let status = self.endpoint.status().await?;
        let header = self.header(&status)?;
        let cluster = ClusterId(header.cluster);
        let all = timelines(self.store.list().await?.into_iter().map(|listed| listed.object));
        let timeline = own(cluster, &all);
        self.report(&timeline);
        if let Some(rival) = timeline.rival(&all, Timestamp::now()) {
            let (store, rival) = (self.store.location().to_string(), rival.cluster);
            return Err(ShipError::Shared { store, cluster, rival });
        }
        let (mut begin, mut is_working) = match timeline.fulls.last() {
            Some(full) => ((*full, timeline.chain(full).last() + 1), self.state.borrow().is_working),
            None => (self.take_full().await?, true),
        };
        loop {
            tracing::info!(store = %self.store.location(), %cluster, from = begin.1, "uploads the log");
            match self.follow(&header, begin, is_working, stop).await? {
                Ended::Stop | Ended::Renewed => return Ok(()),
                // It would have the same gap, and load the member again and again.
                Ended::Gap(gap) if Timestamp::now().duration_since(begin.0.taken) < BETWEEN_FULLS => {
                    return Err(gap.into());
                }
                Ended::Gap(gap) => {
                    tracing::warn!(%gap, "a new full snapshot is due");
                    if let FollowError::Replaced(index) = gap {
                        self.delete_from(cluster, index).await?;
                    }
                    (begin, is_working) = (self.take_full().await?, true);
                }
            }
        }
    }

    fn header(&self, status: &StatusResponse) -> Result<Header, ShipError> {
        let url = self.endpoint.url();
        let answer = status.header.ok_or_else(|| Fault::odd(url, "a status without a header"))?;
        if let Some((member, _)) = crate::data_dir::wal::read(&self.data).map_err(FollowError::from)?
            && member.0 != answer.member_id
        {
            return Err(ShipError::OtherMember {
                url: url.to_owned(),
                answers: crate::member::MemberId(answer.member_id).to_string(),
                data: self.data.display().to_string(),
                holds: member.to_string(),
            });
        }
        Ok(Header {
            cluster: answer.cluster_id,
            member: answer.member_id,
            etcd: status.version.clone(),
            ..Header::default()
        })
    }

    async fn timeline(&self, cluster: ClusterId) -> Result<Timeline, ShipError> {
        let objects = self.store.list().await?.into_iter().map(|listed| listed.object);
        Ok(own(cluster, &timelines(objects)))
    }

    /// Reports what can be recovered.
    fn report(&self, timeline: &Timeline) {
        let newest = timeline.periods().pop();
        self.state.send_modify(|state| {
            state.from = newest.map(|period| period.from);
            state.until = newest.map(|period| period.until);
            state.verified = timeline.verified();
        });
    }

    /// Takes a full snapshot, and deletes what has expired. Returns the index of the entry that follows.
    async fn take_full(&self) -> Result<(Full, u64), ShipError> {
        let (cluster, full) = snapshot::take(&self.endpoint, &self.store).await?;
        tracing::info!(revision = full.revision, name = full.snapshot_name(), "took a full snapshot");
        let mut timeline = self.timeline(cluster).await?;
        let retention = self.settings.retention;
        let expired =
            retention.map(|retention| retention.expired(&timeline, Timestamp::now())).unwrap_or_default();
        if !expired.is_empty() {
            tracing::info!(objects = expired.len(), "deletes expired backups");
            // What isn't deleted now is deleted after the next full snapshot.
            if let Err(error) = self.store.delete(names(&expired)).await {
                tracing::warn!(%error, "expired backups stay");
            }
            timeline = self.timeline(cluster).await?;
        }
        self.report(&timeline);
        self.state.send_modify(|state| state.fault = None);
        Ok((full, full.at_least + 1))
    }

    /// Deletes the parts that have an entry which was replaced later.
    async fn delete_from(&self, cluster: ClusterId, index: u64) -> Result<(), ShipError> {
        let parts = self.timeline(cluster).await?.parts.into_iter().filter(|part| part.last >= index);
        let parts: Vec<Object> = parts.map(|part| Object::Part(cluster, part)).collect();
        Ok(self.store.delete(names(&parts)).await?)
    }

    /// Uploads the log from entry `next` on, which follows a full snapshot, as far as no other member has done it.
    async fn follow(
        &self,
        header: &Header,
        (full, next): (Full, u64),
        is_working: bool,
        stop: &CancellationToken,
    ) -> Result<Ended, ShipError> {
        self.state.send_modify(|state| state.is_working = is_working);
        let mut upload = Upload::new(self, header, Pending::new(next, is_working, Instant::now()), full);
        let mut follower = Follower::new(&self.data, next);
        let mut read = Instant::now();
        let (mut applied, mut leads) = self.applied().await?;
        let mut ticks = interval(EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut stops: Option<Instant> = None;
        let mut is_last = false;
        loop {
            tokio::select! {
                _ = ticks.tick(), if stops.is_none() => {}
                () = stop.cancelled(), if stops.is_none() => {}
                () = sleep(LOOK), if stops.is_some() && !is_last => {}
                else => {}
            }
            // Entries up to the one that was applied at the last tick.
            let (again, found) = entries(follower, applied.index).await?;
            follower = again;
            let (found, mut gap) = match found {
                Ok(found) => (found, None),
                Err(FollowError::Wal(error)) => return Err(FollowError::Wal(error).into()),
                Err(gap) => (Vec::new(), Some(gap)),
            };
            let is_complete = follower.next() > applied.index;
            if !found.is_empty() || is_complete {
                read = Instant::now();
            } else if read.elapsed() > MISSING {
                gap = gap.or_else(|| Some(FollowError::Gap { next: follower.next(), found: applied.index }));
            }
            upload.pending.add(found, is_complete.then_some(applied), Instant::now());
            let newer = if is_complete { self.applied().await } else { Ok((applied, leads)) };
            if stop.is_cancelled()
                && gap.is_none()
                && !(is_last && is_complete)
                && stops.get_or_insert_with(Instant::now).elapsed() < LAST_ENTRIES
            {
                // What the member has applied since the last look is still missing. Once it has ended, its log says which entries
                // are committed.
                is_last = is_complete && (!self.ends_with_member || database::is_closed(&self.data));
                applied = newer.map_or(applied, |(applied, _)| applied);
                continue;
            }
            // If the member fails, this may be the last that is ever known of it.
            let is_renewed =
                upload.notes_are_due() && self.credentials.as_ref().is_some_and(Mounted::has_changed);
            upload.read_request().await;
            let is_requested = upload.requested.as_ref().is_some_and(|requested| !requested.request.full);
            let is_end = gap.is_some() || newer.is_err() || stop.is_cancelled() || is_renewed;
            upload.log(is_end || is_requested).await?;
            if is_requested && is_complete {
                upload.changes_are_stored(applied);
            }
            if let Some(gap) = gap {
                return Ok(Ended::Gap(gap));
            }
            if stop.is_cancelled() {
                // A cluster that takes the place of this one needn't wait until it is silent for long.
                let ended = Note::Ended(snapshot::now_in_seconds());
                self.store.create(&ended.name(ClusterId(header.cluster)), Bytes::new()).await?;
                return Ok(Ended::Stop);
            }
            if is_renewed {
                tracing::info!("the credentials for the store have changed");
                return Ok(Ended::Renewed);
            }
            (applied, leads) = newer?;
            // The log goes on without a new full snapshot.
            if let Err(error) = upload.full_if_due(leads).await {
                tracing::error!(%error, "no full snapshot can be taken, it is tried again soon");
                self.state.send_modify(|state| state.fault = Some(error.to_string()));
            }
        }
    }

    /// Asks what the member has applied, and whether it leads the cluster.
    async fn applied(&self) -> Result<(Mark, bool), Fault> {
        let time = Timestamp::now().as_millisecond();
        let status = self.endpoint.status().await?;
        let (member, revision) = status.header.map_or((0, 0), |header| (header.member_id, header.revision));
        Ok((Mark { time, index: status.raft_applied_index, revision }, status.leader == member))
    }
}

/// What one member uploads.
struct Upload<'s> {
    shipper: &'s Shipper,
    header: &'s Header,
    cluster: ClusterId,
    pending: Pending,
    /// The last part that the store is known to contain.
    last: Part,
    /// When the newest full snapshot was taken.
    taken: Timestamp,
    /// When the last full snapshot was begun here.
    begun: Option<Instant>,
    /// A full snapshot that is being taken. That can last for minutes, in which the log goes on.
    full: JoinSet<Result<(Full, u64), ShipError>>,
    /// When the notes were read.
    noted: Instant,
    /// Requests for a full snapshot, and when they were seen first.
    wanted: Option<(Vec<Object>, Instant)>,
    /// What the controller requests of this member.
    requested: Option<Requested>,
    /// Whether this member has asked followers to take over since it leads the cluster.
    has_asked: bool,
    /// When a leader asked last, as far as this member has followed it.
    handed_over: Timestamp,
}

/// A requested snapshot that isn't there yet.
struct Requested {
    request: SnapshotRequest,
    /// When the request was seen first. What the cluster contained by then belongs to the snapshot.
    since: (Instant, Timestamp),
}

impl<'s> Upload<'s> {
    fn new(shipper: &'s Shipper, header: &'s Header, pending: Pending, full: Full) -> Self {
        let (cluster, before) = (ClusterId(header.cluster), pending.first().saturating_sub(1));
        let last = Part { first: before, last: before, until: full.taken };
        let (taken, full) = (full.taken, JoinSet::new());
        Self {
            shipper,
            header,
            cluster,
            pending,
            last,
            taken,
            begun: None,
            full,
            noted: Instant::now(),
            wanted: None,
            requested: None,
            has_asked: false,
            handed_over: Timestamp::now(),
        }
    }

    /// Uploads the log if that is due, except what another member has uploaded meanwhile.
    async fn log(&mut self, is_end: bool) -> Result<(), ShipError> {
        let store = &self.shipper.store;
        let Some(period) = self.shipper.settings.period else {
            let is_working = self.pending.is_working();
            self.pending = Pending::new(self.pending.next(), is_working, Instant::now());
            return Ok(());
        };
        if self.pending.due(period, is_end, Instant::now()).is_none() {
            return Ok(());
        }
        let directory = Part::directory(self.cluster);
        let found = store.list_after(&directory, &self.last.name(self.cluster)).await?;
        for listed in found {
            if let Object::Part(_, part) = listed.object {
                self.pending.found(&part, Instant::now());
                self.last = self.last.max(part);
            }
        }
        self.reached();
        let Some(records) = self.pending.due(period, is_end, Instant::now()) else { return Ok(()) };
        let (part, bytes) = part::write(self.header, self.pending.first(), self.last.until, records)?;
        store.create(&part.name(self.cluster), bytes).await?;
        self.pending.uploaded(&part, Instant::now());
        self.last = part;
        self.reached();
        Ok(())
    }

    /// Reports until when everything is in the store.
    fn reached(&self) {
        self.shipper.state.send_modify(|state| {
            state.until = state.until.max(Some(self.last.until));
            state.is_working = self.pending.is_working();
            state.fault = None;
        });
    }

    /// Takes a full snapshot if one is due, and no other member has taken it.
    async fn full_if_due(&mut self, leads: bool) -> Result<(), ShipError> {
        if let Some(taken) = self.full.try_join_next() {
            let (full, _) = taken??;
            if self.serves_request() {
                self.answer(Ok(format!("{} has revision {}", full.snapshot_name(), full.revision)));
            }
            self.taken = full.taken;
            self.begun = None;
            if let Some((wanted, _)) = self.wanted.take() {
                self.shipper.store.delete(names(&wanted)).await?;
            }
        }
        self.read_notes(leads).await?;
        let fulls = self.shipper.settings.fulls;
        // Another member waits a little longer.
        let later = if self.pending.is_working() { SignedDuration::ZERO } else { STAND_IN };
        let is_wanted = self.wanted.as_ref().is_some_and(|(_, seen)| seen.elapsed() >= later.unsigned_abs());
        let is_due = |taken| {
            is_wanted
                || Timestamp::now() >= fulls.after(taken).saturating_add(later).unwrap_or(Timestamp::MAX)
        };
        let has_failed = self.begun.is_some_and(|begun| begun.elapsed() < BETWEEN_FULLS.unsigned_abs());
        let is_requested = self.requested.as_ref().is_some_and(|requested| requested.request.full);
        let is_soon = self.serves_request() && self.begun.is_some_and(|begun| begun.elapsed() < AGAIN);
        if self.full.is_empty() && is_requested && !is_soon {
            self.begin_full();
        } else if self.full.is_empty() && is_due(self.taken) && !has_failed {
            let timeline = self.shipper.timeline(self.cluster).await?;
            self.taken = timeline.fulls.iter().map(|full| full.taken).fold(self.taken, Timestamp::max);
            if is_due(self.taken) {
                self.begin_full();
            }
        }
        Ok(())
    }

    fn begin_full(&mut self) {
        let shipper = self.shipper.clone();
        self.begun = Some(Instant::now());
        self.full.spawn(async move { shipper.take_full().await });
    }

    /// Whether the last full snapshot was begun after the request for one. An earlier one lacks what was written in between.
    fn serves_request(&self) -> bool {
        let since = self.requested.as_ref().filter(|requested| requested.request.full);
        since.zip(self.begun).is_some_and(|(requested, begun)| begun >= requested.since.0)
    }

    /// Reads what the controller requests. Nothing is done twice for the same occasion.
    async fn read_request(&mut self) {
        let Some(file) = &self.shipper.requests else { return };
        // The file is empty, or not there yet, while nothing is requested.
        let text = std::fs::read_to_string(file).unwrap_or_default();
        let request = format::decode::<SnapshotRequest>(&text).ok();
        if self.requested.as_ref().is_some_and(|requested| Some(&requested.request) == request.as_ref()) {
            return;
        }
        self.requested = None;
        let done = self.shipper.state.borrow().requested.as_ref().map(|done| done.occasion.clone());
        let request = request.filter(|request| done.as_ref() != Some(&request.occasion));
        let Some(request) = request else { return };
        // After a linearizable read, the member has applied everything that was written before the request.
        if let Err(fault) = self.shipper.endpoint.read().await {
            tracing::info!(%fault, "the requested snapshot waits for a quorum");
            return;
        }
        self.requested = Some(Requested { request, since: (Instant::now(), Timestamp::now()) });
        let is_off = self.shipper.settings.period.is_none();
        if is_off && self.requested.as_ref().is_some_and(|requested| !requested.request.full) {
            let hint =
                "only full snapshots are taken: set spec.backup.deltaSnapshotPeriod, or request a full one";
            self.answer(Err(hint.to_owned()));
        }
    }

    /// Reports that the requested changes are in the store, once they are. `applied` is what the member has applied, and what was
    /// read from its log.
    fn changes_are_stored(&mut self, applied: Mark) {
        let Ok(until) = Timestamp::from_millisecond(applied.time) else { return };
        let is_newer = self.requested.as_ref().is_some_and(|requested| until >= requested.since.1);
        if is_newer && self.pending.next() == self.pending.first() {
            self.answer(Ok(format!("the store contains every change until {until:.0}")));
        }
    }

    /// Reports the result of the requested snapshot.
    fn answer(&mut self, result: Result<String, String>) {
        let Some(Requested { request: SnapshotRequest { occasion, full }, .. }) = self.requested.take()
        else {
            return;
        };
        let failed = result.is_err();
        let message = escaped(&shortened(&result.unwrap_or_else(|fault| fault), FAULT_MAX));
        tracing::info!(occasion, full, failed, "{message}");
        let kind = if full { "full" } else { "delta" }.to_owned();
        let result = TaskResult { kind, occasion, message, failed };
        self.shipper.state.send_modify(|state| state.requested = Some(result));
    }

    /// Whether it is time to read the notes in the store again.
    fn notes_are_due(&self) -> bool {
        // A member that doesn't work takes a snapshot only if the other one fails.
        let times = if self.pending.is_working() { NOTES } else { NOTES * 4 };
        let period = self.shipper.settings.period.unwrap_or(NOTES_MAX).min(NOTES_MAX);
        self.noted.elapsed() >= period * times && self.full.is_empty()
    }

    /// Has a follower upload while this member works and leads the cluster: the leader has most to do.
    async fn hand_over(&mut self, leads: bool, notes: &[Object]) -> Result<(), ShipError> {
        if !leads {
            let asked = notes.iter().filter_map(|note| match note {
                Object::Note(_, Note::Leads(at)) => Some(*at),
                _ => None,
            });
            if let Some(asked) =
                asked.max().filter(|asked| *asked > self.handed_over && !self.pending.is_working())
            {
                self.handed_over = asked;
                self.pending.take_over();
            }
            self.has_asked = false;
        } else if self.pending.is_working() && !self.has_asked {
            let note = Note::Leads(snapshot::now_in_seconds());
            self.shipper.store.create(&note.name(self.cluster), Bytes::new()).await?;
            self.has_asked = true;
        }
        Ok(())
    }

    /// Reads the notes in the store from time to time: whether a full snapshot is wanted, and whether the backup was proved.
    async fn read_notes(&mut self, leads: bool) -> Result<(), ShipError> {
        if !self.notes_are_due() {
            return Ok(());
        }
        self.noted = Instant::now();
        let found = self.shipper.store.list_after(&Note::directory(self.cluster), "").await?;
        let notes: Vec<Object> = found.into_iter().map(|listed| listed.object).collect();
        self.hand_over(leads, &notes).await?;
        let wanted = notes.iter().filter(|note| matches!(note, Object::Note(_, Note::FullWanted(_))));
        let wanted: Vec<Object> = wanted.copied().collect();
        let since = self.wanted.as_ref().map_or_else(Instant::now, |(_, since)| *since);
        self.wanted = Some((wanted, since)).filter(|(wanted, _)| !wanted.is_empty());
        let verified = timelines(notes).iter().filter_map(Timeline::verified).max();
        self.shipper.state.send_if_modified(|state| {
            let is_newer = verified > state.verified;
            state.verified = state.verified.max(verified);
            is_newer
        });
        Ok(())
    }
}

/// Returns the backups of a cluster.
fn own(cluster: ClusterId, all: &[Timeline]) -> Timeline {
    let found = all.iter().find(|timeline| timeline.cluster == cluster);
    found.cloned().unwrap_or_else(|| Timeline::empty(cluster))
}

/// Reads the log in a thread of its own, since a disk may be slow.
async fn entries(
    mut follower: Follower,
    applied: u64,
) -> Result<(Follower, Result<Vec<Entry>, FollowError>), JoinError> {
    tokio::task::spawn_blocking(move || {
        let entries = follower.entries(applied, PART);
        (follower, entries)
    })
    .await
}

/// Returns the names of objects in the order in which they are deleted. The description of a snapshot goes before the
/// snapshot, so that none ever describes a missing one.
fn names(objects: &[Object]) -> Vec<String> {
    let names = objects.iter().flat_map(|object| match object {
        Object::Full(cluster, full) => vec![full.name(*cluster), full.snapshot_name()],
        Object::Part(cluster, part) => vec![part.name(*cluster)],
        Object::Note(cluster, note) => vec![note.name(*cluster)],
    });
    names.collect()
}
