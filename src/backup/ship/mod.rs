//! Backs an etcd up continuously: uploads its log while etcd writes it, and takes full snapshots.
//!
//! Nothing is kept between two runs: the store itself shows where to go on.
//!
//! | file | what it does |
//! |---|---|
//! | `observer` | asks the member once a second how far it is, whatever the store does |
//! | `attach` | decides where the backup goes on: in the store's WAL, after a new snapshot, or in a new timeline |
//! | `proof` | compares the store's last entries with the member's |
//! | `upload` | reads the member's WAL, and uploads it |
//! | `chores` | snapshots by schedule and on request, hashes, notes |
//! | `requests` | the controller's requests for snapshots |
//! | `full` | takes a snapshot for a timeline, and deletes what has expired |
//! | `compat` | released names, as adapters |

mod attach;
mod chores;
mod compat;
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

#[allow(deprecated)]
pub use self::compat::{Settings, Shipper, run};
use self::observer::Observer;
use self::upload::Upload;
use super::catalog::Catalog;
use super::history::TimelineId;
use super::retention::Retention;
use super::snapshot::SnapshotError;
use super::store::{Mounted, Store, StoreError};
use crate::data_dir::follower::{Bookmark, FollowError};
use crate::data_dir::owner::PodName;
use crate::etcd::checks::Schedule;
use crate::etcd_client::{Endpoint, Fault};
use crate::kubernetes::Backoff;
use crate::member::{BackupReport, ClusterId, TaskResult};

/// Maximum length of a fault, in characters.
pub(super) const FAULT_MAX: usize = 500;
/// Shortest time until a full snapshot is taken again after a failure.
const BETWEEN_FULLS: Duration = Duration::from_mins(5);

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
pub(crate) struct Backup {
    /// The member, on this machine.
    pub(crate) endpoint: Endpoint,
    /// Its data directory.
    pub(crate) data: PathBuf,
    /// The directory of its WAL files.
    pub(crate) wal: PathBuf,
    /// Where the backups go.
    pub(crate) store: Store,
    /// The mounted credentials for it, if there are any.
    pub(crate) credentials: Option<Mounted>,
    /// Time between two uploads. If all members are lost, so are the writes since the last one. `None` means that only
    /// full snapshots are taken.
    pub(crate) period: Option<Duration>,
    /// When full snapshots are taken.
    pub(crate) fulls: FullsDue,
    /// What to keep. `None` means that nothing is ever deleted.
    pub(crate) retention: Option<Retention>,
    /// Time between two hashes of all keys, which `verify` compares.
    pub(crate) hash_every: Option<Duration>,
    /// Whether the member ends when the backup does. Clients can write until then.
    pub(crate) ends_with_member: bool,
    /// The pod that the backup runs in, if it runs in one.
    pub(crate) pod: Option<PodName>,
    /// A file in which a snapshot can be requested, if there is one.
    pub(crate) requests: Option<PathBuf>,
    /// Receives how far the backup is.
    pub(crate) state: watch::Sender<State>,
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
        "{store} has recent backups of cluster {rival}. If that has stopped, this backup begins six minutes after its last upload. \
         If it goes on, give cluster {cluster} a prefix of its own, or a recovery could take one cluster for the other"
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

/// What a backup process keeps across interruptions.
#[derive(Default)]
pub(crate) struct Session {
    observer: Observer,
    /// The timeline that it has backed up last.
    timeline: Option<TimelineId>,
    /// The entry after which the member's WAL has a gap.
    gap_after: Option<(TimelineId, u64)>,
    /// When it has last taken a snapshot because the store's WAL couldn't be continued.
    started_over: Option<Instant>,
    /// Whether the store or an earlier process has failed, and nothing was written since. The fault stays until then.
    store_failed: bool,
    /// Whether it has warned of a write to the v2 API.
    has_seen_v2: bool,
}

impl Session {
    /// Backs up until `stop` is cancelled. It then uploads what is left. Whatever fails is tried again, with a new connection
    /// and with the credentials as they are by then.
    pub(crate) async fn run(
        &mut self,
        connect: impl Fn() -> Result<Backup, ShipError>,
        state: &watch::Sender<State>,
        stop: &CancellationToken,
    ) {
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
        self.store_failed |= state.borrow().fault.is_some();
        while !stop.is_cancelled() {
            let began = Instant::now();
            let done = AssertUnwindSafe(async { Box::pin(self.back_up(connect()?, stop)).await })
                .catch_unwind()
                .await;
            let fault = match done {
                Ok(Ok(())) => continue,
                Ok(Err(error)) => {
                    self.store_failed |= matches!(error, ShipError::Store(_));
                    error.to_string()
                }
                Err(_) => "the program has a fault: its container log has the panic".to_owned(),
            };

            tracing::error!(error = fault, "the backup is interrupted, and goes on soon");
            state.send_modify(|state| state.fault = Some(fault));
            if began.elapsed() > Duration::from_mins(1) {
                backoff.succeeded();
            }
            stop.run_until_cancelled(sleep(backoff.failed())).await;
        }
    }

    async fn back_up(&mut self, backup: Backup, stop: &CancellationToken) -> Result<(), ShipError> {
        self.observer.watch(&backup.endpoint);
        let link = Link::new(backup, &self.observer);
        while let Some(start) = self.attach(&link, stop).await? {
            let (store, timeline) = (link.store().location(), start.place.timeline);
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
    /// Says that this cluster began empty over another one's backups.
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
        let notice =
            hidden.map(|other| BackupReport::overshadows(other.id.cluster, other.end().unwrap_or_default()));
        if let (None, Some(notice)) = (self.notice.send_replace(notice.clone()), &notice) {
            tracing::warn!("{notice}");
        }

        let newest = history.and_then(|history| history.periods().pop());
        self.backup.state.send_modify(|state| {
            state.fault = notice.or_else(|| state.fault.take());
            state.from = newest.map(|period| period.from);
            state.until = newest.map(|period| period.until);
            state.verified = history.and_then(|history| history.timeline.verified());
        });
    }
}

/// A timeline, and the run of the member's history that belongs to it.
#[derive(Clone, Copy, Debug)]
struct Place {
    timeline: TimelineId,
    /// See [`observer::Look::era`].
    era: u64,
}
