//! The released way to recover step by step along a [`Chain`], as adapters. The commands use `plan`
//! and `prepared`.
#![deprecated = "use `etcd-warden backup` instead"]
#![allow(deprecated, reason = "adapters use each other")]

use super::cursor::{Cursor, ScratchDatabase, Wal};
use super::error::RecoveryError;
use super::history::History;
use super::object::Full;
use super::plan::{Refusal, choose_fulls};
use super::prepared::find_index;
use super::replay::{Recovered, Recovery, ReplayError};
use super::timeline::{Chain, Target, Timeline, Unrecoverable};
use super::tools::ToolsError;

impl Timeline {
    /// Returns what is needed to recover a moment.
    pub fn chain_to(&self, target: Target) -> Result<Chain, Unrecoverable> {
        let history = History::new(self.clone(), Vec::new(), |_| true);
        let wanted = match (choose_fulls(&history, target), target) {
            (Ok(fulls), _) => {
                return fulls
                    .first()
                    .map(|full| self.chain(full))
                    .ok_or(Unrecoverable::Empty(self.cluster));
            }
            (Err(Refusal::Unrecoverable(why)), _) => return Err(why),
            (Err(Refusal::NoSnapshot(_)), _) => return Err(Unrecoverable::Empty(self.cluster)),
            (_, Target::Latest) => "the newest state".to_owned(),
            (_, Target::Time(time)) => time.to_string(),
            (_, Target::Before(index)) => format!("the state before entry {index}"),
            (_, Target::Revision(revision)) => format!("revision {revision}"),
        };
        Err(Unrecoverable::Outside { wanted, periods: self.periods() })
    }
}

impl Recovery<'_> {
    /// Begins with the state that a full snapshot contains.
    pub async fn begin(&self, full: &Full) -> Result<Recovered, ReplayError> {
        Ok(self.download_full(full).await?.0)
    }

    /// Begins with a snapshot of etcd-backup-restore, which has no description.
    pub async fn begin_with(&self, snapshot: &str) -> Result<Recovered, ReplayError> {
        self.download(snapshot).await
    }

    /// Goes on to a later moment of the same chain.
    pub async fn advance(
        &self,
        recovered: Recovered,
        chain: &Chain,
        target: Target,
    ) -> Result<Recovered, ReplayError> {
        let fulls = vec![chain.full];
        let parts = chain.parts.clone();
        let history = History::new(
            Timeline { fulls, parts, ..Timeline::empty(self.cluster) },
            Vec::new(),
            |_| true,
        );
        let advance = async {
            let last = find_index(self.store, &history, &chain.full, target).await?;
            let mut cursor =
                Cursor::new(self, recovered, Wal::fetch(self.store, &history, &chain.full, last));
            cursor.advance_to_target(target).await?;
            cursor.finish().await
        };
        advance.await.map_err(RecoveryError::into_replay_error)
    }

    /// Applies requests that don't come from the WAL.
    pub async fn advance_by(
        &self,
        recovered: Recovered,
        requests: Vec<Vec<u8>>,
    ) -> Result<Recovered, ReplayError> {
        let mut database = ScratchDatabase::new(self, recovered.database);
        for request in requests {
            database.apply(request).await?;
        }
        let (database, revision) = database.finish().await?;
        Ok(Recovered { database, revision, index: recovered.index })
    }
}

impl RecoveryError {
    /// Converts the error for a public function. An error that has no matching variant keeps its
    /// message.
    pub(super) fn into_replay_error(self) -> ReplayError {
        match self {
            Self::Replay(error) => error,
            Self::Wal { cause, .. } | Self::Full { cause, .. } => *cause,
            Self::Refused(Refusal::Gap { missing, .. }) => ReplayError::Missing(missing),
            Self::Refused(Refusal::LateRevision { wanted, last }) => {
                ReplayError::Revision { wanted, last }
            }
            other => {
                ToolsError::Etcd { what: other.to_string(), said: "nothing about it".to_owned() }
                    .into()
            }
        }
    }
}
