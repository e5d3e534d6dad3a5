//! Proves that the newest backup can be recovered, and that it is what the cluster contained.

use std::path::Path;

use jiff::Timestamp;

use super::recover::whole_chain;
use super::replay::{Progress, Recovered, Recovery, ReplayError};
use super::snapshot::{Check, Description};
use super::store::{Store, StoreError};
use super::timeline::{Target, Timeline, Unrecoverable};
use super::tools::{Tools, ToolsError};
use crate::etcd_client::endpoint::KeyHash;

/// What was proved.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The newest state.
    pub recovered: Recovered,
    /// The moment that it is of.
    pub until: Timestamp,
    /// The revision at which its content was compared, if it could be.
    pub compared: Option<i64>,
}

/// Why a backup isn't good.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// There is nothing to recover.
    #[error(transparent)]
    Unrecoverable(#[from] Unrecoverable),
    /// It can't be recovered.
    #[error(transparent)]
    Replay(#[from] ReplayError),
    /// The store can't be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// etcd's programs fail.
    #[error(transparent)]
    Tools(#[from] ToolsError),
    /// The recovered content is another one.
    #[error(
        "the backup differs from the cluster: at revision {revision}, the hash of all keys was {expected:08x}, and is \
         {found:08x}. Take a full snapshot now, and check the members' data: etcdctl endpoint hashkv --cluster"
    )]
    Differs {
        /// The revision at which they were compared.
        revision: i64,
        /// The hash that the cluster had.
        expected: u32,
        /// The hash that the recovered database has.
        found: u32,
    },
}

/// Recovers the newest backup in `scratch`. On the way there, it compares the content with the cluster's.
pub async fn verify(
    store: &Store,
    timeline: &Timeline,
    tools: &Tools,
    scratch: &Path,
    progress: &(dyn Fn(Progress) + Sync),
) -> Result<Outcome, VerifyError> {
    let chain = whole_chain::<VerifyError>(timeline, Target::Latest)?;
    let recovery = Recovery { store, cluster: timeline.cluster, tools, scratch, progress };
    let description = store.read(&chain.full.name(timeline.cluster)).await?;
    // A description that a later release has changed can't be compared.
    let check =
        serde_json::from_slice::<Description>(&description).ok().and_then(|description| description.check);
    let mut recovered = recovery.begin(&chain.full).await?;
    let mut compared = None;
    if let Some(Check { index, hash: expected }) = check.filter(|check| check.index <= chain.last()) {
        recovered = recovery.advance(recovered, &chain, Target::Before(index + 1)).await?;
        let found = tools.hash(&recovered.database, scratch, expected.revision).await?;
        let KeyHash { revision, .. } = expected;
        // With another compaction in between, the hashes are of different keys.
        if found.compacted == expected.compacted {
            if found != expected {
                return Err(VerifyError::Differs { revision, expected: expected.hash, found: found.hash });
            }
            compared = Some(revision);
        }
    }
    recovered = recovery.advance(recovered, &chain, Target::Latest).await?;
    Ok(Outcome { recovered, until: chain.until(), compared })
}
