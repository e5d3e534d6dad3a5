//! Recovers a moment from whatever a store contains: the backups of this program, or those of etcd-druid.

use std::path::Path;

use super::druid::{self, ChangesError, Shortfall};
use super::moment::Moment;
use super::object::SNAPSHOTS;
use super::replay::{BATCH, Progress, Recovered, Recovery, ReplayError, read_part};
use super::store::{Store, StoreError};
use super::timeline::{Chain, Target, Timeline, Unrecoverable, timelines};
use super::tools::Tools;
use crate::member::ClusterId;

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
    /// It can't be recovered.
    #[error(transparent)]
    Replay(#[from] ReplayError),
    /// The store can't be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A file with changes of etcd-backup-restore is damaged.
    #[error("{name}: {fault}")]
    Changes {
        /// Its name.
        name: String,
        /// What is wrong.
        fault: ChangesError,
    },
    /// A request can't be found in backups of etcd-druid.
    #[error("etcd-druid's backups contain no requests: choose a time or a revision")]
    NoRequests,
}

/// Returns the backups that contain a moment.
pub async fn timeline(store: &Store, moment: Moment) -> Result<Timeline, RecoverError> {
    let listed = store.list().await?;
    let found = moment.timeline(timelines(listed.into_iter().map(|listed| listed.object)));
    let which = moment.cluster.map(|cluster| format!(" of cluster {cluster}")).unwrap_or_default();
    found.ok_or_else(|| RecoverError::None { store: store.location().to_string(), which })
}

/// Checks that a moment can be recovered. Returns the backups that contain it, or `None` if they are etcd-druid's.
pub async fn check(store: &Store, moment: Moment) -> Result<Option<Timeline>, RecoverError> {
    match timeline(store, moment).await {
        Ok(timeline) => {
            let chain = whole_chain::<RecoverError>(&timeline, moment.target)?;
            if let Target::Revision(wanted) = moment.target {
                let last = last_revision(store, &timeline, &chain).await?;
                if wanted > last {
                    return Err(ReplayError::Revision { wanted, last }.into());
                }
            }
            Ok(Some(timeline))
        }
        Err(RecoverError::None { .. }) if moment.cluster.is_none() => {
            chain_of_druid(store, moment.target).await.map(|_| None)
        }
        Err(error) => Err(error),
    }
}

/// Returns the chain to a moment. One that ends at a gap doesn't lead to the newest state.
pub(super) fn whole_chain<E>(timeline: &Timeline, target: Target) -> Result<Chain, E>
where
    E: From<Unrecoverable> + From<ReplayError>,
{
    let chain = timeline.chain_to(target)?;
    match timeline.gap_after(&chain) {
        Some(index) if target == Target::Latest => Err(ReplayError::Missing(index).into()),
        _ => Ok(chain),
    }
}

/// Returns the revision that a chain leads to.
async fn last_revision(store: &Store, timeline: &Timeline, chain: &Chain) -> Result<i64, ReplayError> {
    for part in chain.parts.iter().rev() {
        if let Some(revision) = read_part(store, timeline.cluster, part).await?.revision() {
            return Ok(revision);
        }
    }
    Ok(chain.full.revision)
}

/// Recovers a moment in `scratch`, an empty directory. If the store has no backups of this program, or with `of_druid`, it
/// uses those of etcd-druid.
pub async fn recover(
    store: &Store,
    moment: Moment,
    of_druid: bool,
    tools: &Tools,
    scratch: &Path,
    progress: &(dyn Fn(Progress) + Sync),
) -> Result<Recovered, RecoverError> {
    let timeline = if of_druid {
        None
    } else {
        match timeline(store, moment).await {
            Err(RecoverError::None { .. }) if moment.cluster.is_none() => None,
            found => Some(found?),
        }
    };
    let cluster = timeline.as_ref().map_or(ClusterId(0), |timeline| timeline.cluster);
    let recovery = Recovery { store, cluster, tools, scratch, progress };
    let Some(mut timeline) = timeline else { return recover_of_druid(&recovery, moment.target).await };
    loop {
        let chain = whole_chain::<RecoverError>(&timeline, moment.target)?;
        let base = recovery.begin(&chain.full).await?;
        // A snapshot also contains what was written while it was requested, which its name doesn't show.
        let is_too_new = match moment.target {
            Target::Revision(wanted) => base.revision > wanted,
            Target::Before(index) => base.index >= index,
            Target::Latest | Target::Time(_) => false,
        };
        if !is_too_new {
            return Ok(recovery.advance(base, &chain, moment.target).await?);
        }
        if timeline.fulls.first() == Some(&chain.full) {
            let wanted = format!("a moment before revision {}", base.revision);
            return Err(Unrecoverable::Outside { wanted, periods: timeline.periods() }.into());
        }
        timeline.fulls.retain(|full| *full != chain.full);
    }
}

/// Recovers from a full snapshot of etcd-backup-restore, and the changes since then.
async fn recover_of_druid(recovery: &Recovery<'_>, target: Target) -> Result<Recovered, RecoverError> {
    let store = recovery.store;
    let druid::Chain { full, changes } = chain_of_druid(store, target).await?;
    let mut recovered = recovery.begin_with(&full.name).await?;
    let (mut revision, mut batch, mut size) = (recovered.revision, Vec::new(), 0);
    for change in changes {
        let content = store.read(&change.name).await?;
        let read = druid::read_delta(&change.name, &content, revision, target);
        let delta = read.map_err(|fault| RecoverError::Changes { name: change.name, fault })?;
        revision = delta.revision;
        size += delta.requests.iter().map(Vec::len).sum::<usize>();
        batch.extend(delta.requests);
        if size >= BATCH {
            recovered = recovery.advance_by(recovered, std::mem::take(&mut batch)).await?;
            size = 0;
        }
    }
    recovered = recovery.advance_by(recovered, batch).await?;
    if recovered.revision != revision {
        let what = format!("the deltas lead to revision {revision}, but it reached {}", recovered.revision);
        return Err(recovery.replay_failed(&what).into());
    }
    match target {
        Target::Revision(wanted) if recovered.revision < wanted => {
            Err(ReplayError::Revision { wanted, last: recovered.revision }.into())
        }
        _ => Ok(recovered),
    }
}

/// Returns the backups of etcd-druid that contain a moment.
async fn chain_of_druid(store: &Store, target: Target) -> Result<druid::Chain, RecoverError> {
    let which = match target {
        Target::Latest => String::new(),
        Target::Time(time) => format!(" from before {time}"),
        Target::Revision(revision) => format!(" from before revision {revision}"),
        Target::Before(_) => return Err(RecoverError::NoRequests),
    };
    let none = |which| RecoverError::None { store: store.location().to_string(), which };
    let names = store.names(SNAPSHOTS).await?;
    let chain = druid::chain(&names, target).ok_or_else(|| none(which))?;
    match druid::find_shortfall(&names, &chain, target) {
        None => Ok(chain),
        Some(Shortfall::Gap { after }) => Err(none(format!(
            " of revision {}, so the wanted state is unknown: to accept the loss of all later writes, recover with \
             --revision {after}",
            after + 1
        ))),
        Some(Shortfall::End { newest }) => {
            Err(none(format!(" from after {newest}: choose an earlier time, or none for the newest state")))
        }
    }
}
