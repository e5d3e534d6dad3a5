//! Backs an etcd up continuously: uploads the WAL while etcd writes, and takes full snapshots.
//!
//! Nothing is kept between two runs: the store itself shows where to continue. [`attach`] finds the
//! member's timeline, [`upload`] follows the WAL, and [`periodic`] takes snapshots and hashes. The
//! upload *detaches* when the member may no longer continue its timeline, and then attaches again.

mod attach;
pub(crate) mod choice;
mod full;
mod handover;
mod hashes;
pub(crate) mod newcomer;
mod observer;
mod periodic;
mod proof;
mod requests;
mod snapshots;
mod upload;

use std::collections::HashSet;
use std::io;
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use jiff::{SignedDuration, Timestamp};
use tokio::sync::{Mutex, watch};
use tokio::task::JoinError;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use self::newcomer::Newcomer;
use self::observer::Observer;
use self::upload::Upload;
use super::catalog::Catalog;
use super::expiry::ExpiryError;
use super::index::RaftIndex;
use super::note::MemberData;
use super::plan::choose_fulls;
use super::readiness::{OtherBackups, Undecryptable};
use super::retention::Retention;
use super::snapshot::SnapshotError;
use super::store::{Mounted, Provider, Store, StoreError};
use super::timeline::Timeline;
use crate::backup::data_dir::follower::{Bookmark, FollowError};
use crate::base::kubernetes::Backoff;
use crate::base::member::{ClusterId, StoreListing, TaskResult};
use crate::base::util::moment::{Target, TimelineId};
use crate::etcd::checks::Schedule;
use crate::etcd_client::{Endpoint, EtcdError};

/// Maximum length of an error, in characters.
pub(super) const ERROR_MAX: usize = 500;
/// Shortest time until a full snapshot is taken again after a failure.
const BETWEEN_FULLS: Duration = Duration::from_mins(5);

/// When full snapshots are taken.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FullsDue {
    Every(SignedDuration),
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
    pub verified: Option<Timestamp>,
    /// What keeps the backup from going on.
    pub error: Option<String>,
    /// The backups that a restore would use instead of this cluster's, or would ask about,
    /// according to the last listing.
    pub other_backups: Option<OtherBackups>,
    /// The warning about `other_backups`. This cluster's backup goes on meanwhile.
    pub notice: Option<String>,
    /// Why the present keys don't decrypt all of this cluster's backups.
    pub key_error: Option<String>,
    /// Why expired backups stay in the store.
    pub expiry_error: Option<LastExpiryError>,
    /// The result of the last snapshot that was requested.
    pub requested: Option<TaskResult>,
    /// Whether this member was the last to upload. It then uploads first again after an
    /// interruption, and the other members upload only if it doesn't.
    pub is_working: bool,
    /// What the store has, while the member has no data.
    pub listing: Option<StoreListing>,
}

/// Why expired backups have stayed after a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LastExpiryError {
    /// When that snapshot was taken. The error is dropped once another member takes a later
    /// snapshot, since that member reports its own result.
    pub after: Timestamp,
    pub message: String,
}

#[derive(Clone, Debug)]
pub(crate) struct EtcdName {
    pub(crate) namespace: String,
    pub(crate) name: String,
}

/// An etcd that is backed up.
#[derive(Clone, Debug)]
pub(crate) struct Backup {
    /// The member, on this machine.
    pub(crate) endpoint: Endpoint,
    pub(crate) data: PathBuf,
    pub(crate) wal: PathBuf,
    pub(crate) store: Store,
    pub(crate) credentials: Option<Mounted>,
    /// Time between two uploads. If all members are lost, so are the writes since the last upload.
    /// `None` means that only full snapshots are taken.
    pub(crate) period: Option<Duration>,
    pub(crate) fulls: FullsDue,
    /// What to keep. `None` means that nothing is ever deleted.
    pub(crate) retention: Option<Retention>,
    /// Time between two hashes of all keys, which `verify` compares.
    pub(crate) hash_every: Option<Duration>,
    /// Whether the member exits together with the backup. Clients can write until the member has
    /// exited.
    pub(crate) ends_with_member: bool,
    /// The member's Etcd, if the backup runs in a pod.
    pub(crate) etcd: Option<EtcdName>,
    /// A file in which a snapshot can be requested, if any.
    pub(crate) requests: Option<PathBuf>,
    pub(crate) state: watch::Sender<State>,
}

impl Backup {
    /// Whether the WAL is uploaded. Otherwise the backup consists of full snapshots only.
    const fn uploads_wal(&self) -> bool {
        self.period.is_some()
    }
}

/// Why a backup is interrupted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ShipError {
    #[error(transparent)]
    Etcd(#[from] EtcdError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Expiry(#[from] ExpiryError),
    #[error("can't read {path}: {cause}", path = .path.display())]
    Certificate { path: PathBuf, cause: io::Error },
    #[error("no full snapshot: {0}")]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Log(#[from] FollowError),
    #[error("can't compress the log: {0}")]
    Compression(#[from] io::Error),
    #[error("the program has a fault: {0}")]
    Task(#[from] JoinError),
    #[error(
        "{store} belongs to cluster {head}, which was backed up there while cluster {cluster} \
         ran. Give cluster {cluster} a prefix of its own: another store for backup run, or \
         spec.backup.store.prefix in an Etcd. If the other cluster is gone for good, restart this \
         backup"
    )]
    Owned { store: String, cluster: ClusterId, head: TimelineId },
    /// Another cluster may still be backed up to the prefix.
    #[error(
        "{store} has a recent upload of another history: cluster {head}. This backup begins once \
         that has been silent for {silence} s. If this etcd has lost its data, restore it. If the \
         other one still runs, give this one a prefix of its own"
    )]
    Shared { store: String, head: TimelineId, silence: u64 },
    #[error(
        "{url} is member {answers}, but {data} holds the data of {holds}: give the endpoint and \
         the data directory of one member"
    )]
    OtherMember { url: String, answers: String, data: String, holds: String },
}

/// What a backup process keeps across interruptions.
#[derive(Default)]
pub(crate) struct Session {
    observer: Observer,
    /// Where the last upload went.
    place: Option<UploadPlace>,
    /// Since when this cluster waits for another cluster to stop uploading to the prefix, and what
    /// it has seen of those uploads.
    newcomer: Option<(Instant, Newcomer)>,
    /// Whether this process has asked another member for a snapshot, to compare its WAL with.
    has_asked_for_proof: bool,
    /// The entry after which the member's WAL has a gap.
    gap_after: Option<(TimelineId, RaftIndex)>,
    /// When the last snapshot was taken because the store's WAL couldn't be continued.
    resumed_at: Option<Instant>,
    /// Whether a request to the store has failed, or an earlier process has left an error. The
    /// error stays in the state until the next successful upload.
    store_failed: bool,
    /// Whether the warning about a write to the v2 API was logged.
    has_seen_v2: bool,
}

impl Session {
    /// Backs up until `stop` is cancelled, and then uploads what is pending. After an error, it
    /// tries again with a new connection and freshly read credentials. It gives up only if
    /// `is_fatal` holds for an error before the member was first attached to a timeline.
    pub(crate) async fn run(
        &mut self,
        connect: impl Fn() -> Result<Backup, ShipError>,
        state: &watch::Sender<State>,
        stop: &CancellationToken,
        is_fatal: impl Fn(&ShipError) -> bool,
    ) -> Result<(), ShipError> {
        let mut was_attached = false;
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
        self.store_failed |= state.borrow().error.is_some();
        while !stop.is_cancelled() {
            let began = Instant::now();
            let done = AssertUnwindSafe(async { Box::pin(self.back_up(connect()?, stop)).await })
                .catch_unwind()
                .await;
            was_attached |= self.place.is_some();
            let error = match done {
                // The backup is stopped, or must connect again with changed credentials.
                Ok(Ok(())) => continue,
                Ok(Err(error)) if !was_attached && is_fatal(&error) => return Err(error),
                Ok(Err(error)) => {
                    self.store_failed |= matches!(error, ShipError::Store(_));
                    error.to_string()
                }
                Err(_) => "the program has a fault: its container log has the panic".to_owned(),
            };

            tracing::error!(error, "the backup is interrupted, and resumes soon");
            state.send_modify(|state| state.error = Some(error));

            if began.elapsed() > Duration::from_mins(1) {
                backoff.succeeded();
            }
            stop.run_until_cancelled(sleep(backoff.failed())).await;
        }
        Ok(())
    }

    async fn back_up(&mut self, backup: Backup, stop: &CancellationToken) -> Result<(), ShipError> {
        self.observer.watch(&backup.endpoint);
        let context = ShipContext::new(backup, &self.observer);
        while let Some(start) = self.attach(&context, stop).await? {
            let store = context.store().location();
            let timeline = start.place.timeline;
            let RaftIndex(from) = start.end.last.last + 1;
            tracing::info!(%store, cluster = %timeline, from, "uploads the log");
            let has_detached = Upload::new(&context, self, start).follow(stop).await?;
            if !has_detached {
                break;
            }
        }

        Ok(())
    }
}

/// The connections to a member and to a store, with one set of credentials.
#[derive(Clone)]
struct ShipContext {
    backup: Backup,
    /// A position in the member's WAL, set when the WAL is compared with the store and moved along
    /// with the upload. If the WAL no longer has this position, the member's data was replaced.
    bookmark: watch::Sender<Option<Bookmark>>,
    observer: observer::Handle,
    /// The objects that the keys of these credentials have decrypted.
    decrypted: Arc<Mutex<HashSet<String>>>,
}

impl ShipContext {
    fn new(backup: Backup, observer: &Observer) -> Self {
        let observer = observer.handle();
        Self { backup, bookmark: watch::Sender::default(), observer, decrypted: Arc::default() }
    }

    const fn store(&self) -> &Store {
        &self.backup.store
    }

    /// Updates the state from a listing: which period of the member's timeline can be recovered,
    /// and what would keep a restore from using it.
    async fn report(&self, catalog: &Catalog, id: TimelineId) {
        let timeline = catalog.find(id.directory()).filter(|timeline| timeline.has_backups());
        let others = timeline.and_then(|_| OtherBackups::find(catalog, id));
        let key_error = self.check_keys(timeline).await;

        let restorable = timeline.filter(|timeline| choose_fulls(timeline, Target::Latest).is_ok());
        let newest = restorable.and_then(|timeline| timeline.periods().pop());
        let last_snapshot_at = timeline.and_then(|timeline| Some(timeline.fulls.last()?.taken));
        self.backup.state.send_modify(|state| {
            // Another member's new snapshot belongs to no timeline until its description is
            // written. So a snapshot without a timeline gets a notice only from the second listing
            // on.
            let may_be_transient =
                others == Some(OtherBackups::Foreign) && state.other_backups.is_none();
            let lasting = if may_be_transient { None } else { others };
            let notice = lasting.map(|others| others.describe(id, &self.store_argument()));
            for (before, now) in [(&state.notice, &notice), (&state.key_error, &key_error)] {
                if let (None, Some(warning)) = (before, now) {
                    tracing::warn!("{warning}");
                }
            }

            state.other_backups = others;
            state.notice = notice;
            state.key_error = key_error;
            state.expiry_error.take_if(|error| last_snapshot_at > Some(error.after));
            state.from = newest.map(|period| period.from);
            state.until = newest.map(|period| period.until);
            state.verified = timeline.and_then(Timeline::verified);
        });
    }

    /// Returns why the keys don't decrypt a timeline. After a failed read, the last result stays.
    async fn check_keys(&self, timeline: Option<&Timeline>) -> Option<String> {
        let mut decrypted = self.decrypted.lock().await;
        match Undecryptable::find(self.store(), timeline?, &mut decrypted).await {
            Ok(found) => found.map(|found| found.to_string()),
            Err(error) => {
                tracing::warn!(%error, "the encryption key can't be checked");
                self.backup.state.borrow().key_error.clone()
            }
        }
    }

    /// Returns how a person's command names the store.
    fn store_argument(&self) -> String {
        let location = self.store().location();
        match &self.backup.etcd {
            Some(EtcdName { namespace, name }) if location.provider != Provider::Directory => {
                format!("{name} -n {namespace}")
            }
            _ => location.to_string(),
        }
    }

    fn report_error(&self, error: Option<String>) {
        self.backup
            .state
            .send_if_modified(|state| std::mem::replace(&mut state.error, error) != state.error);
    }
}

/// What the upload does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Turn {
    /// The upload goes on as it is.
    Continue,
    /// This member takes the upload over from etcd's leader, which has asked for that.
    TakeOver,
    /// The upload compares the store with the member again.
    Detach,
    /// The upload connects with new credentials.
    Reconnect,
}

/// The timeline that a member uploads to, and what identified the member's data when that timeline
/// was chosen. If the data changes its identity, the upload must detach.
#[derive(Clone, Copy, Debug)]
struct UploadPlace {
    timeline: TimelineId,
    /// See [`observer::Observation::history_id`].
    history_id: u64,
    member: MemberData,
    /// The highest number among the cluster's timelines at that time. The member wasn't compared
    /// with a timeline that has a higher number.
    compared: u64,
}
