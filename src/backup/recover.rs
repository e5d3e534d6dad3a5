//! The released way to recover a moment, as adapters. The commands use `prepared`.
#![deprecated = "use `etcd-warden backup` instead"]
#![allow(deprecated, reason = "adapters use each other")]

use std::path::Path;

use super::catalog::Catalog;
use super::druid::ChangesError;
use super::error::RecoveryError;
use super::moment::Moment;
use super::plan::Refusal;
use super::prepared::Prepared;
use super::replay::{Progress, Recovered, ReplayError};
use super::store::{Store, StoreError};
use super::timeline::{Timeline, Unrecoverable};
use super::tools::Tools;

/// Why a moment can't be recovered.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The store has no backup of this cluster.
    #[error("{store} has no backup{which}")]
    None {
        /// The store.
        store: String,
        /// Which backup was wanted, after a space.
        which: String,
    },
    /// The moment isn't in the store.
    #[error(transparent)]
    Unrecoverable(#[from] Unrecoverable),
    /// The moment can't be replayed.
    #[error(transparent)]
    Replay(#[from] ReplayError),
    /// The store can't be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A file with changes of etcd-backup-restore is damaged.
    #[error("{name}: {fault}")]
    Changes {
        /// The delta's object name.
        name: String,
        /// What is wrong.
        fault: ChangesError,
    },
    /// A request can't be found in backups of etcd-druid.
    #[error("etcd-druid's backups contain no requests: choose a time or a revision")]
    NoRequests,
}

impl From<RecoveryError> for RecoverError {
    fn from(error: RecoveryError) -> Self {
        match error {
            RecoveryError::Refused(Refusal::NoBackup { store, which }) => {
                Self::None { store, which }
            }
            RecoveryError::Refused(Refusal::Unrecoverable(why)) => why.into(),
            RecoveryError::Refused(Refusal::NoSnapshot(id)) => {
                Unrecoverable::Empty(id.cluster).into()
            }
            RecoveryError::Refused(Refusal::NoRequests) => Self::NoRequests,
            RecoveryError::Changes { name, fault, .. } => Self::Changes { name, fault },
            RecoveryError::Replay(ReplayError::Store(error)) => error.into(),
            other => other.into_replay_error().into(),
        }
    }
}

/// Returns the backups that contain a moment.
pub async fn timeline(store: &Store, moment: Moment) -> Result<Timeline, RecoverError> {
    let catalog = Catalog::read(store).await?;
    let timelines =
        catalog.select(moment.cluster).into_iter().map(|history| history.timeline.clone());
    let found = Moment { cluster: None, ..moment }.timeline(timelines.collect());
    let which = moment.cluster.map(|cluster| format!(" of cluster {cluster}")).unwrap_or_default();
    found.ok_or_else(|| RecoverError::None { store: store.location().to_string(), which })
}

/// Checks that a moment can be recovered. Returns the timeline that contains the moment, or `None`
/// if the backups are etcd-druid's.
pub async fn check(store: &Store, moment: Moment) -> Result<Option<Timeline>, RecoverError> {
    let prepared = Prepared::read(store, moment, /* of_druid */ false).await?;
    Ok(prepared.history().map(|history| history.timeline.clone()))
}

/// Recovers a moment in `scratch`, an empty directory. With `of_druid`, uses only the backups of
/// etcd-druid.
pub async fn recover(
    store: &Store,
    moment: Moment,
    of_druid: bool,
    tools: &Tools,
    scratch: &Path,
    progress: &(dyn Fn(Progress) + Sync),
) -> Result<Recovered, RecoverError> {
    let prepared = Prepared::read(store, moment, of_druid).await?;
    Ok(prepared.recover(store, tools, scratch, progress).await?.recovered)
}
