//! Why a recovery or a verification fails.

use super::druid::ChangesError;
use super::plan::Refusal;
use super::replay::ReplayError;
use super::store::StoreError;
use super::tools::ToolsError;

/// Why a moment isn't recovered. The public error types can't get new variants, since other crates
/// match on the variants.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RecoveryError {
    /// The store doesn't have the moment.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// An object is damaged, or a step fails.
    #[error(transparent)]
    Replay(#[from] ReplayError),
    /// A part of the WAL can't be read. The entries before `before` can.
    #[error("{cause}. To accept the loss of all later writes, recover with --before {before}")]
    Wal { cause: Box<ReplayError>, before: u64 },
    /// A delta of etcd-backup-restore is damaged.
    #[error(
        "{name}: {fault}. To accept the loss of all later writes, recover with --revision {after}"
    )]
    Changes { name: String, fault: ChangesError, after: i64 },
    /// A full snapshot of etcd-backup-restore is damaged, and no deltas lead past that snapshot.
    #[error("{cause}. To accept the loss of later writes, recover with --revision {}, or an \
             earlier one", .revision - 1)]
    Full { cause: Box<ReplayError>, revision: i64 },
    /// The replay has led to another revision than the cluster had.
    #[error(
        "the replay reached revision {found}, but the cluster had {expected}: the backup mixes two \
         histories, or is damaged. Choose an earlier moment"
    )]
    Revision { found: i64, expected: i64 },
    /// The first of two moments is later than the second.
    #[error("--from is later than --to: swap them")]
    Reversed,
    /// The keys of a recovered database can't be read.
    #[error("can't read the recovered keys: {0}")]
    Keys(std::io::Error),
    /// The replay has led to other keys than the cluster had.
    #[error(
        "the backup differs from the cluster: at revision {revision}, the hash of all keys was \
         {expected:08x}, and is {found:08x}. Take a full snapshot now, and check the members' \
         data: etcdctl endpoint hashkv --cluster"
    )]
    Differs { revision: i64, expected: u32, found: u32 },
}

impl From<StoreError> for RecoveryError {
    fn from(error: StoreError) -> Self {
        Self::Replay(error.into())
    }
}

impl From<ToolsError> for RecoveryError {
    fn from(error: ToolsError) -> Self {
        Self::Replay(error.into())
    }
}

impl RecoveryError {
    /// Adds how far a replay has come, if a damaged part has stopped the replay.
    pub(super) fn after(self, index: u64) -> Self {
        match self {
            Self::Replay(cause @ ReplayError::Part { .. }) => {
                Self::Wal { cause: Box::new(cause), before: index + 1 }
            }
            other => other,
        }
    }

    /// Whether an object doesn't exist.
    pub(crate) const fn is_not_found(&self) -> bool {
        matches!(self, Self::Replay(ReplayError::Store(error)) if error.is_not_found())
    }
}

impl ReplayError {
    /// Whether a single object is gone or damaged, so that another object may do.
    pub(super) const fn is_about_object(&self) -> bool {
        match self {
            Self::Store(error) => error.is_about_object(),
            Self::Part { .. } | Self::Snapshot(_) | Self::Database(_) => true,
            _ => false,
        }
    }
}
