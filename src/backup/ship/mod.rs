//! Backs an etcd up continuously: uploads the WAL while etcd writes, and takes full snapshots.
//!
//! Nothing is kept between two runs: the store itself shows where to continue.

mod attach;
mod chores;
mod claim;
mod full;
mod observer;
mod proof;
mod requests;
mod upload;

use std::io;
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::FutureExt as _;
use jiff::{SignedDuration, Timestamp};
use tokio::sync::watch;
use tokio::task::JoinError;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use self::observer::Observer;
use self::upload::Upload;
use super::catalog::Catalog;
use super::expiry::ExpiryError;
use super::history::TimelineId;
use super::retention::Retention;
use super::snapshot::SnapshotError;
use super::store::{Mounted, Store, StoreError};
use crate::backup::data_dir::follower::{Bookmark, FollowError};
use crate::backup::data_dir::owner::PodName;
use crate::base::kubernetes::Backoff;
use crate::base::member::{BackupReport, ClusterId, StoreListing, TaskResult};
use crate::etcd::checks::Schedule;
use crate::etcd_client::{Endpoint, Fault};

/// Maximum length of a fault, in characters.
pub(super) const FAULT_MAX: usize = 500;
/// Shortest time until a full snapshot is taken again after a failure.
const BETWEEN_FULLS: Duration = Duration::from_mins(5);

/// When full snapshots are taken.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FullsDue {
    /// At this interval.
    Every(SignedDuration),
    /// At these times.
    At(Schedule),
}

impl FullsDue {
    /// Returns when the next snapshot is due.
    fn after(self, taken: Timestamp) -> Timestamp {
        match self {
            Self::Every(time) => taken.saturating_add(time).unwrap_or(Timestamp::MAX),
            Self::At(schedule) => schedule.next(taken).unwrap_or(Timestamp::MAX),
        }
    }
}

/// How far a backup is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct State {
    /// Since when every second can be recovered.
    pub from: Option<Timestamp>,
    /// Until when every second can be recovered.
    pub until: Option<Timestamp>,
    /// When the backup was last verified.
    pub verified: Option<Timestamp>,
    /// What keeps the backup from going on.
    pub fault: Option<String>,
    /// Whether the fault is the notice that this cluster began empty over another cluster's
    /// backups.
    pub fault_is_notice: bool,
    /// Why expired backups stay in the store.
    pub expiry_fault: Option<ExpiryFault>,
    /// The result of the last snapshot that was requested.
    pub requested: Option<TaskResult>,
    /// Whether this member was the last to upload. Such a member continues after an interruption.
    pub is_working: bool,
    /// What the store has, while the member has no data.
    pub listing: Option<StoreListing>,
}

/// Why expired backups have stayed after a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExpiryFault {
    /// When that snapshot was taken. The member that takes a later one reports its own result.
    pub after: Timestamp,
    /// The error.
    pub message: String,
}

/// An etcd that is backed up.
#[derive(Clone, Debug)]
pub(crate) struct Backup {
    /// The member, on this machine.
    pub(crate) endpoint: Endpoint,
    /// The member's data directory.
    pub(crate) data: PathBuf,
    /// The directory of the member's WAL files.
    pub(crate) wal: PathBuf,
    /// Where the backups go.
    pub(crate) store: Store,
    /// The mounted credentials for the store, if any.
    pub(crate) credentials: Option<Mounted>,
    /// Time between two uploads. If all members are lost, so are the writes since the last upload.
    /// `None` means that only full snapshots are taken.
    pub(crate) period: Option<Duration>,
    /// When full snapshots are taken.
    pub(crate) fulls: FullsDue,
    /// What to keep. `None` means that nothing is ever deleted.
    pub(crate) retention: Option<Retention>,
    /// Time between two hashes of all keys, which `verify` compares.
    pub(crate) hash_every: Option<Duration>,
    /// Whether the member exits together with the backup. Clients can write until the member has
    /// exited.
    pub(crate) ends_with_member: bool,
    /// The pod that the backup runs in, if any.
    pub(crate) pod: Option<PodName>,
    /// A file in which a snapshot can be requested, if any.
    pub(crate) requests: Option<PathBuf>,
    /// Receives how far the backup is.
    pub(crate) state: watch::Sender<State>,
}

/// Why a backup is interrupted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ShipError {
    /// etcd doesn't answer, or rejects a request.
    #[error(transparent)]
    Etcd(#[from] Fault),
    /// The store can't be read or written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Expired objects can't be deleted.
    #[error(transparent)]
    Expiry(#[from] ExpiryError),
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
    /// The WAL can't be read.
    #[error(transparent)]
    Log(#[from] FollowError),
    /// A part can't be written.
    #[error("can't compress the log: {0}")]
    Compression(#[from] io::Error),
    /// A task has ended without a result.
    #[error("the program has a fault: {0}")]
    Task(#[from] JoinError),
    /// The prefix belongs to another cluster.
    #[error(
        "{store} belongs to cluster {owner}, which was backed up there while cluster {cluster} \
         ran. Give cluster {cluster} a prefix of its own: another store for backup run, or \
         spec.backup.store.prefix in an Etcd"
    )]
    Owned {
        /// The store.
        store: String,
        /// This cluster.
        cluster: ClusterId,
        /// The other cluster, which was there first.
        owner: ClusterId,
    },
    /// Another cluster may still be backed up to the same place.
    #[error(
        "{store} has recent backups of cluster {rival}. If that is lost, this backup begins six \
         minutes after its last upload. If it still runs, give cluster {cluster} a prefix of its \
         own"
    )]
    Shared {
        /// The store.
        store: String,
        /// This cluster.
        cluster: ClusterId,
        /// The other cluster, which was there first.
        rival: ClusterId,
    },
    /// The data directory belongs to another member.
    #[error(
        "{url} is member {answers}, but {data} holds the data of {holds}: give the endpoint and \
         the data directory of one member"
    )]
    OtherMember {
        /// The endpoint.
        url: String,
        /// The member that answers there.
        answers: String,
        /// The directory.
        data: String,
        /// The member whose data is in the directory.
        holds: String,
    },
}

/// What a backup process keeps across interruptions.
#[derive(Default)]
pub(crate) struct Session {
    observer: Observer,
    /// The timeline that was backed up last.
    timeline: Option<TimelineId>,
    /// The entry after which the member's WAL has a gap.
    gap_after: Option<(TimelineId, u64)>,
    /// When the last snapshot was taken because the store's WAL couldn't be continued.
    started_over: Option<Instant>,
    /// Whether the store or an earlier process has failed, and nothing was written since. The fault
    /// stays until then.
    store_failed: bool,
    /// Whether the warning about a write to the v2 API was logged.
    has_seen_v2: bool,
}

impl Session {
    /// Backs up until `stop` is cancelled, and then uploads the rest. Whatever fails is tried
    /// again, with a new connection and freshly read credentials, unless `is_fatal` holds for an
    /// error before the first backup.
    pub(crate) async fn run(
        &mut self,
        connect: impl Fn() -> Result<Backup, ShipError>,
        state: &watch::Sender<State>,
        stop: &CancellationToken,
        is_fatal: impl Fn(&ShipError) -> bool,
    ) -> Result<(), ShipError> {
        let mut has_worked = false;
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
        self.store_failed |= state.borrow().fault.is_some();
        while !stop.is_cancelled() {
            let began = Instant::now();
            let done = AssertUnwindSafe(async { Box::pin(self.back_up(connect()?, stop)).await })
                .catch_unwind()
                .await;
            has_worked |= self.timeline.is_some();
            let fault = match done {
                Ok(Ok(())) => continue,
                Ok(Err(error)) if !has_worked && is_fatal(&error) => return Err(error),
                Ok(Err(error)) => {
                    self.store_failed |= matches!(error, ShipError::Store(_));
                    error.to_string()
                }
                Err(_) => "the program has a fault: its container log has the panic".to_owned(),
            };

            tracing::error!(error = fault, "the backup is interrupted, and resumes soon");
            state.send_modify(|state| {
                state.fault = Some(fault);
                state.fault_is_notice = false;
            });

            if began.elapsed() > Duration::from_mins(1) {
                backoff.succeeded();
            }
            stop.run_until_cancelled(sleep(backoff.failed())).await;
        }
        Ok(())
    }

    async fn back_up(&mut self, backup: Backup, stop: &CancellationToken) -> Result<(), ShipError> {
        self.observer.watch(&backup.endpoint);
        let link = Link::new(backup, &self.observer);
        while let Some(start) = self.attach(&link, stop).await? {
            let store = link.store().location();
            let timeline = start.place.timeline;
            tracing::info!(%store, cluster = %timeline, from = start.last.last + 1, "uploads the log");
            if !Upload::new(&link, self, start).follow(stop).await? {
                break;
            }
        }

        Ok(())
    }
}

/// A member and a store, with one set of credentials.
#[derive(Clone)]
struct Link {
    backup: Backup,
    /// The last known position in the WAL that was compared with the store.
    bookmark: watch::Sender<Option<Bookmark>>,
    observer: observer::Handle,
    /// The notice that this cluster began empty over another cluster's backups.
    notice: watch::Sender<Option<String>>,
}

impl Link {
    fn new(backup: Backup, observer: &Observer) -> Self {
        Self {
            backup,
            bookmark: watch::Sender::default(),
            notice: watch::Sender::default(),
            observer: observer.handle(),
        }
    }

    const fn store(&self) -> &Store {
        &self.backup.store
    }

    /// Reports what can be recovered.
    fn report(&self, catalog: &Catalog, directory: ClusterId) {
        let history = catalog.find(directory);
        let hidden = history.and_then(|history| catalog.overshadowed_by(history));
        let notice = hidden.map(|other| {
            BackupReport::overshadows(other.id.cluster, other.end().unwrap_or_default())
        });
        if let (None, Some(notice)) = (self.notice.send_replace(notice.clone()), &notice) {
            tracing::warn!("{notice}");
        }

        let newest = history.and_then(|history| history.periods().pop());
        let taken = history.and_then(|history| Some(history.timeline.fulls.last()?.taken));
        self.backup.state.send_modify(|state| {
            if notice.is_some() {
                state.fault = notice;
                state.fault_is_notice = true;
            }
            state.expiry_fault.take_if(|fault| taken > Some(fault.after));
            state.from = newest.map(|period| period.from);
            state.until = newest.map(|period| period.until);
            state.verified = history.and_then(|history| history.timeline.verified());
        });
    }

    /// Reports a fault or, without a fault, the notice.
    fn report_fault(&self, fault: Option<String>) {
        let notice = self.notice.borrow().clone();
        let is_notice = fault.is_none() && notice.is_some();
        let fault = fault.or(notice);

        self.backup.state.send_if_modified(|state| {
            state.fault_is_notice = is_notice;
            std::mem::replace(&mut state.fault, fault) != state.fault
        });
    }
}

/// A timeline, and the era of the member's history that belongs to the timeline.
#[derive(Clone, Copy, Debug)]
struct UploadPlace {
    timeline: TimelineId,
    /// See [`observer::Look::era`].
    era: u64,
}
