//! The released way to verify a backup, as adapters. The commands use `verified`.
#![deprecated = "use `etcd-warden backup` instead"]
#![allow(deprecated, reason = "adapters use each other")]

use std::path::Path;

use jiff::Timestamp;

use super::error::RecoveryError;
use super::history::History;
use super::plan::{Refusal, choose_fulls};
use super::replay::{Progress, Recovered, Recovery, ReplayError};
use super::store::{Store, StoreError};
use super::timeline::{Target, Timeline, Unrecoverable};
use super::tools::{Tools, ToolsError};
use super::verified::Verified;

/// The result of a verification.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The newest state.
    pub recovered: Recovered,
    /// The time of the newest state.
    pub until: Timestamp,
    /// The revision at which the keys were compared. `None` if there was no hash to compare with.
    pub compared: Option<i64>,
}

/// Why a backup isn't good.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// There is nothing to recover.
    #[error(transparent)]
    Unrecoverable(#[from] Unrecoverable),
    /// The backup can't be recovered.
    #[error(transparent)]
    Replay(#[from] ReplayError),
    /// The store can't be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// etcd's programs fail.
    #[error(transparent)]
    Tools(#[from] ToolsError),
    /// The recovered keys differ from the cluster's keys.
    #[error(
        "the backup differs from the cluster: at revision {revision}, the hash of all keys was \
         {expected:08x}, and is {found:08x}. Take a full snapshot now, and check the members' \
         data: etcdctl endpoint hashkv --cluster"
    )]
    Differs {
        /// The revision at which the keys were compared.
        revision: i64,
        /// The hash that the cluster had.
        expected: u32,
        /// The hash that the recovered database has.
        found: u32,
    },
}

/// Recovers the newest backup in `scratch`, and compares the keys with the cluster's hashes on the
/// way.
pub async fn verify(
    store: &Store,
    timeline: &Timeline,
    tools: &Tools,
    scratch: &Path,
    progress: &(dyn Fn(Progress) + Sync),
) -> Result<Outcome, VerifyError> {
    let history = History::new(timeline.clone(), Vec::new(), |_| true);
    let recovery = Recovery { store, cluster: timeline.cluster, tools, scratch, progress };
    let verified = async {
        let newest = choose_fulls(&history, Target::Latest)?;
        Verified::verify(&recovery, &history, newest.get(..1).unwrap_or_default()).await
    };

    match verified.await {
        Ok(Verified { recovered, until, compared, .. }) => {
            Ok(Outcome { recovered, until, compared: compared.last().copied() })
        }
        Err(RecoveryError::Refused(Refusal::NoSnapshot(id))) => {
            Err(Unrecoverable::Empty(id.cluster).into())
        }
        Err(RecoveryError::Differs { revision, expected, found }) => {
            Err(VerifyError::Differs { revision, expected, found })
        }
        Err(other) => Err(other.into_replay_error().into()),
    }
}
