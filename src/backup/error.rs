//! Why a recovery or a verification fails.

use std::io;
use std::path::PathBuf;

use tokio::task::JoinError;

use super::data_dir::database::DatabaseError;
use super::data_dir::wal::WalError;
use super::druid::ChangesError;
use super::index::RaftIndex;
use super::part::PartError;
use super::plan::PlanBlocker;
use super::store::StoreError;
use super::tools::ToolsError;
use crate::base::text::size;
use crate::etcd::{Minor, Release};

/// Why a moment isn't recovered.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RecoveryError {
    #[error(transparent)]
    Refused(#[from] PlanBlocker),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{name}: {error}")]
    Part { name: String, error: PartError },
    #[error("{0} is damaged: its SHA-256 is wrong")]
    Snapshot(String),
    #[error("can't write {path}: {cause}", path = .path.display())]
    Write { path: PathBuf, cause: io::Error },
    #[error(
        "{path} has {} free, and the recovery needs {}: use a directory on a larger disk, or \
         enlarge the volume",
        size(*.free), size(*.needed), path = .path.display()
    )]
    Space { path: PathBuf, free: u64, needed: u64 },
    #[error(transparent)]
    Tools(#[from] ToolsError),
    /// The recovered WAL can't be written.
    #[error(transparent)]
    Log(#[from] WalError),
    /// The recovered database can't be read.
    #[error(transparent)]
    Database(#[from] DatabaseError),
    #[error(
        "the backup is of etcd {written}, and {found} can't replay it: use etcd {written} or later"
    )]
    TooOld { written: Minor, found: Release },
    #[error("the program has a fault: {0}")]
    Task(#[from] JoinError),
    #[error(
        "entry {0} is missing in the store: to accept the loss of all later writes, recover with \
         --before {0}"
    )]
    Missing(RaftIndex),
    /// An object with a part of the WAL can't be read. The entries below the index `before` can.
    #[error("{cause}. To accept the loss of all later writes, recover with --before {before}")]
    Wal { cause: Box<Self>, before: RaftIndex },
    /// A delta of etcd-backup-restore is damaged.
    #[error(
        "{name}: {error}. To accept the loss of all later writes, recover with --revision {after}"
    )]
    Changes { name: String, error: ChangesError, after: i64 },
    /// A full snapshot of etcd-backup-restore is damaged, and no deltas lead past that snapshot.
    #[error("{cause}. To accept the loss of later writes, recover with --revision {}, or an \
             earlier one", .revision - 1)]
    Full { cause: Box<Self>, revision: i64 },
    #[error(
        "the replay reached revision {found}, but the cluster had {expected}: the backup mixes two \
         histories, or is damaged. Choose an earlier moment"
    )]
    Revision { found: i64, expected: i64 },
    #[error("--from is later than --to: swap them")]
    Reversed,
    #[error("can't read the recovered keys: {0}")]
    Keys(io::Error),
    #[error(
        "the backup differs from the cluster: at revision {revision}, the hash of all keys was \
         {expected:08x}, and is {found:08x}. Take a full snapshot now, and check the members' \
         data: etcdctl endpoint hashkv --cluster"
    )]
    Differs { revision: i64, expected: u32, found: u32 },
}

impl RecoveryError {
    /// Turns the error of a damaged WAL object into advice for a partial recovery. `index` is the
    /// last entry that was replayed. Any other error stays as it is.
    pub(super) fn after(self, index: RaftIndex) -> Self {
        match self {
            cause @ Self::Part { .. } => Self::Wal { cause: Box::new(cause), before: index + 1 },
            other => other,
        }
    }

    /// Whether an object doesn't exist.
    pub(crate) fn is_not_found(&self) -> bool {
        matches!(self, Self::Store(error) if error.is_not_found())
    }

    /// Whether a single object is gone or damaged, so that a recovery from other objects may work.
    pub(super) fn is_about_object(&self) -> bool {
        match self {
            Self::Store(error) => error.is_about_object(),
            Self::Part { .. } | Self::Snapshot(_) | Self::Database(_) => true,
            _ => false,
        }
    }
}
