//! Recovers a moment: creates a data directory from a full snapshot, appends the log to it, and lets etcd replay it.
//!
//! That etcd belongs to a cluster of three whose other members don't exist. So it never has a leader, and nothing happens
//! that isn't in the log: no lease expires, and no client is served.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use aws_lc_rs::digest::{Context, SHA256};
use futures_util::StreamExt as _;
use jiff::Timestamp;
use tokio::task::JoinError;
use tokio::time::{Instant, sleep};

use super::compression::Decoder;
use super::object::{Full, Part};
use super::part::{PartContent, PartError};
use super::request::{end_marks, is_replayed};
use super::snapshot::{Checked, Description};
use super::store::{Store, StoreError};
use super::timeline::{Chain, Target};
use super::tools::{ANY_PORT, Member, Tools, ToolsError, etcd_failed};
use crate::data_dir::append::append;
use crate::data_dir::database::{self, DatabaseError, Position};
use crate::data_dir::wal::WalError;
use crate::etcd::{Minor, Release};
use crate::member::ClusterId;
use crate::pb::backuppb::record::Content;
use crate::text::size;

/// How much of the log is replayed at once, in bytes. etcd needs several times as much memory.
pub(super) const BATCH: usize = 64 * 1024 * 1024;
/// How long etcd may replay without any progress.
const STUCK: Duration = Duration::from_mins(2);
/// How often the progress is read from the database.
const LOOK: Duration = Duration::from_millis(50);

/// What happens during a recovery, for the person who waits for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// A full snapshot is being read: so many bytes of so many.
    Snapshot(u64, u64),
    /// The log is being replayed: up to this entry of that one.
    Log(u64, u64),
}

impl fmt::Display for Progress {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Snapshot(read, of) => {
                write!(formatter, "reads the full snapshot: {} of {}", size(*read), size(*of))
            }
            Self::Log(index, last) => write!(formatter, "replays the log: entry {index} of {last}"),
        }
    }
}

/// A recovered database, in a directory of its own.
#[derive(Clone, Debug)]
pub struct Recovered {
    /// The file.
    pub database: PathBuf,
    /// Index of the last entry of the original log that it contains.
    pub index: u64,
    /// Its revision.
    pub revision: i64,
}

/// Why a moment can't be recovered.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// The store can't be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// An object is damaged.
    #[error("{name}: {fault}")]
    Part {
        /// Its name.
        name: String,
        /// What is wrong.
        fault: PartError,
    },
    /// The full snapshot is damaged.
    #[error("{0} is damaged: its SHA-256 is wrong. Choose a moment before it: its log is still there")]
    Snapshot(String),
    /// The files can't be written.
    #[error("can't write {path}: {cause}", path = .path.display())]
    Write {
        /// The file or directory.
        path: PathBuf,
        /// The system's error.
        cause: io::Error,
    },
    /// The disk is too small.
    #[error(
        "{path} has {} free, and the recovery needs {}: use a directory on a larger disk, or enlarge the volume",
        size(*.free), size(*.needed), path = .path.display()
    )]
    Space {
        /// The directory.
        path: PathBuf,
        /// Free space in bytes.
        free: u64,
        /// How much is needed, in bytes.
        needed: u64,
    },
    /// etcd or etcdutl can't be run, or fails.
    #[error(transparent)]
    Tools(#[from] ToolsError),
    /// The recovered log can't be written.
    #[error(transparent)]
    Log(#[from] WalError),
    /// The recovered database can't be read.
    #[error(transparent)]
    Database(#[from] DatabaseError),
    /// etcd is older than the one that wrote the log.
    #[error("the backup is of etcd {written}, and {found} can't replay it: use etcd {written} or later")]
    TooOld {
        /// The minor that wrote the log.
        written: Minor,
        /// The release of the program.
        found: Release,
    },
    /// A task has ended without a result.
    #[error("the program has a fault: {0}")]
    Task(#[from] JoinError),
    /// The backup ends before a revision.
    #[error("revision {wanted} can't be recovered: the backup ends with revision {last}")]
    Revision {
        /// The revision.
        wanted: i64,
        /// The last one.
        last: i64,
    },
    /// An entry is missing.
    #[error(
        "entry {0} is missing in the store: to accept the loss of all later writes, recover with --before {0}"
    )]
    Missing(u64),
}

/// A database that goes through a cluster's history, in a directory of its own.
pub struct Recovery<'a> {
    /// The store.
    pub store: &'a Store,
    /// The cluster whose backups they are.
    pub cluster: ClusterId,
    /// The programs.
    pub tools: &'a Tools,
    /// A directory for the files, empty at the beginning. It needs twice the space of the database.
    pub scratch: &'a Path,
    /// Receives the progress.
    pub progress: &'a (dyn Fn(Progress) + Sync),
}

/// Requests that etcd replays next.
#[derive(Default)]
struct Batch {
    requests: Vec<Vec<u8>>,
    size: usize,
}

impl Recovery<'_> {
    /// Begins with the state that a full snapshot contains.
    pub async fn begin(&self, full: &Full) -> Result<Recovered, ReplayError> {
        // A description that a later release has changed says nothing.
        if let Ok(description) = self.store.read(&full.name(self.cluster)).await
            && let Ok(Description { etcd, size, .. }) = serde_json::from_slice(&description)
        {
            self.can_read(&etcd)?;
            self.has_space(size)?;
        }
        self.begin_with(&full.snapshot_name()).await
    }

    /// Goes on to a later moment of the same chain.
    pub async fn advance(
        &self,
        mut recovered: Recovered,
        chain: &Chain,
        target: Target,
    ) -> Result<Recovered, ReplayError> {
        let wanted = match target {
            Target::Latest => return self.advance_to(recovered, chain, chain.last()).await,
            Target::Before(index) => return self.advance_to(recovered, chain, index.saturating_sub(1)).await,
            Target::Time(time) => {
                let index = self.index_at(chain, time).await?;
                return self.advance_to(recovered, chain, index).await;
            }
            Target::Revision(wanted) => wanted,
        };
        // A request adds one revision at most. So as many requests as revisions are missing never lead too far.
        while let Ok(missing @ 1..) = u64::try_from(wanted.saturating_sub(recovered.revision)) {
            if recovered.index >= chain.last() {
                return Err(ReplayError::Revision { wanted, last: recovered.revision });
            }
            let until = recovered.index.saturating_add(missing).min(chain.last());
            recovered = self.advance_to(recovered, chain, until).await?;
        }
        Ok(recovered)
    }

    /// Goes on to the state after an entry.
    async fn advance_to(
        &self,
        mut recovered: Recovered,
        chain: &Chain,
        until: u64,
    ) -> Result<Recovered, ReplayError> {
        let mut batch = Batch::default();
        for part in chain.parts.iter().filter(|part| part.first <= until) {
            if part.last <= recovered.index {
                continue;
            }
            let content = read_part(self.store, self.cluster, part).await?;
            self.can_read(&content.header.etcd)?;
            for record in content.records {
                let Some(Content::Entry(entry)) = record.content else { continue };
                if entry.index <= recovered.index || entry.index > until {
                    continue;
                }
                if entry.index != recovered.index + 1 {
                    return Err(ReplayError::Missing(recovered.index + 1));
                }
                recovered.index = entry.index;
                if is_replayed(&entry) {
                    batch.size += entry.data.len();
                    batch.requests.push(entry.data);
                }
                if batch.size >= BATCH {
                    self.replay(std::mem::take(&mut batch)).await?;
                }
            }
            (self.progress)(Progress::Log(recovered.index, until));
        }
        // A database's own index omits the last entries if they changed nothing in it.
        if recovered.index.max(chain.full.at_least) < until {
            return Err(ReplayError::Missing(recovered.index + 1));
        }
        recovered.index = recovered.index.max(until);
        if !batch.requests.is_empty() {
            self.replay(batch).await?;
        }
        let replayed = database_of(&self.data());
        if replayed.exists() {
            recovered.revision = database::position(&replayed)?.revision;
            recovered.database = replayed;
        }
        Ok(recovered)
    }

    /// Begins with a snapshot of etcd-backup-restore, which has no description.
    pub async fn begin_with(&self, snapshot: &str) -> Result<Recovered, ReplayError> {
        let base = self.base();
        self.read_snapshot(snapshot, &base).await?;
        let Position { index, revision } = database::position(&base)?;
        Ok(Recovered { database: base, index, revision })
    }

    /// Goes on by requests that don't come from the log.
    pub async fn advance_by(
        &self,
        recovered: Recovered,
        requests: Vec<Vec<u8>>,
    ) -> Result<Recovered, ReplayError> {
        if requests.is_empty() {
            return Ok(recovered);
        }
        self.replay(Batch { size: 0, requests }).await?;
        let database = database_of(&self.data());
        let revision = database::position(&database)?.revision;
        Ok(Recovered { database, revision, ..recovered })
    }

    /// Returns an error with the end of the replaying etcd's log.
    pub(super) fn replay_failed(&self, what: &str) -> ReplayError {
        etcd_failed(&self.log(), what).into()
    }

    fn log(&self) -> PathBuf {
        self.scratch.join("replay.log")
    }

    /// Returns the path of the full snapshot.
    fn base(&self) -> PathBuf {
        self.scratch.join("base.db")
    }

    /// Returns the data directory of the etcd that replays the log.
    fn data(&self) -> PathBuf {
        self.scratch.join("replay")
    }

    /// Returns the index of the last entry that was applied at a time.
    async fn index_at(&self, chain: &Chain, time: Timestamp) -> Result<u64, ReplayError> {
        // The first part that leads beyond that time says which entry was applied then, or else the one before it.
        let beyond =
            chain.parts.iter().position(|part| part.until >= time).map_or(chain.parts.len(), |at| at + 1);
        for part in chain.parts.iter().take(beyond).rev() {
            if let Some(index) = read_part(self.store, self.cluster, part).await?.index_at(time) {
                return Ok(index);
            }
        }
        Ok(chain.full.at_least)
    }

    /// Checks that there is space for a database of this size. There are two copies of it at a time.
    fn has_space(&self, database: u64) -> Result<(), ReplayError> {
        let needed = database.saturating_mul(2);
        // If the system doesn't know its free space, the recovery may still succeed.
        let Ok(statistics) = rustix::fs::statvfs(self.scratch) else { return Ok(()) };
        let free = statistics.f_bavail.saturating_mul(statistics.f_frsize);
        let path = self.scratch.to_owned();
        if free < needed { Err(ReplayError::Space { path, free, needed }) } else { Ok(()) }
    }

    /// Checks that this etcd can replay what another release wrote.
    fn can_read(&self, release: &str) -> Result<(), ReplayError> {
        let written = Minor::of_version(release);
        match written.filter(|written| self.tools.release.minor < *written) {
            Some(written) => Err(ReplayError::TooOld { written, found: self.tools.release }),
            None => Ok(()),
        }
    }

    /// Reads a full snapshot into a file, without its checksum at the end.
    async fn read_snapshot(&self, name: &str, path: &Path) -> Result<(), ReplayError> {
        let write = |cause| ReplayError::Write { path: path.to_owned(), cause };
        let damaged = || ReplayError::Snapshot(name.to_owned());
        let (size, mut pieces) = self.store.stream(name).await?;
        let mut decoder = Decoder::of(name);
        let (mut file, mut checked) = (File::create(path).map_err(write)?, Checked::new());
        let mut read = 0;
        while let Some(piece) = pieces.next().await {
            let piece = piece?;
            read += piece.len() as u64;
            let plain = decoder.decode(&piece).map_err(|_| damaged())?;
            checked.update(&plain);
            file.write_all(&plain).map_err(write)?;
            (self.progress)(Progress::Snapshot(read, size));
        }
        let plain = decoder.finish().map_err(|_| damaged())?;
        checked.update(&plain);
        file.write_all(&plain).map_err(write)?;
        let (length, _) = checked.finish().ok_or_else(damaged)?;
        file.set_len(length).map_err(write)
    }

    /// Lets etcd apply requests to the database. The first batch creates its data directory.
    async fn replay(&self, batch: Batch) -> Result<(), ReplayError> {
        let (base, data) = (self.base(), self.data());
        if !data.exists() {
            // Two of three members don't exist, so that there is never a leader.
            let alone = Member::alone(2);
            self.tools.restore(&base, &data, &alone).await?;
            // The data directory has a copy.
            fs::remove_file(&base).map_err(|cause| ReplayError::Write { path: base, cause })?;
        }
        let (path, requests) = (data.clone(), batch.requests.into_iter().chain(end_marks()));
        let appended = tokio::task::spawn_blocking(move || append(&path, requests)).await;
        let last = appended??;
        self.run_until(&data, last).await
    }

    /// Runs etcd until its database contains an entry.
    async fn run_until(&self, data: &Path, last: u64) -> Result<(), ReplayError> {
        let mut etcd = self.tools.start(data, ANY_PORT, &self.log())?;
        let file = database_of(data);
        let (mut index, mut since) = (0, Instant::now());
        while index < last {
            sleep(LOOK).await;
            etcd.check()?;
            // While etcd writes, a read can fail.
            let now = database::position(&file).map_or(index, |position| position.index);
            if now != index {
                (index, since) = (now, Instant::now());
            }
            if since.elapsed() > STUCK {
                return Err(etcd.failed(&format!("it stopped at entry {index} of {last}")).into());
            }
        }
        Ok(etcd.kill().await?)
    }
}

impl Recovered {
    /// Writes the database as a snapshot: followed by its checksum, as etcd's own tools write and read it.
    pub fn export(&self, path: &Path) -> io::Result<()> {
        let (mut from, mut to) = (File::open(&self.database)?, create_private(path)?);
        let (mut context, mut buffer) = (Context::new(&SHA256), vec![0; 1 << 20]);
        loop {
            let length = from.read(&mut buffer)?;
            let bytes = buffer.get(..length).unwrap_or_default();
            if bytes.is_empty() {
                break;
            }
            context.update(bytes);
            to.write_all(bytes)?;
        }
        to.write_all(context.finish().as_ref())?;
        to.sync_all()
    }
}

/// Reads a part of a cluster's log from a store.
pub async fn read_part(store: &Store, cluster: ClusterId, part: &Part) -> Result<PartContent, ReplayError> {
    let name = part.name(cluster);
    let content = PartContent::read(&store.read(&name).await?);
    content.map_err(|fault| ReplayError::Part { name, fault })
}

/// Creates a file that only its owner can read: a database contains every Secret.
fn create_private(path: &Path) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(0o600).open(path)
}

fn database_of(data: &Path) -> PathBuf {
    data.join("member/snap/db")
}
