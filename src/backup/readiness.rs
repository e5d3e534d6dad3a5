//! Checks that a restore with default settings would return a timeline's data: that the planner
//! chooses the timeline, and that the present keys decrypt it.

use std::collections::HashSet;
use std::fmt;

use futures_util::TryStreamExt as _;
use futures_util::future::{join_all, ready};
use jiff::Timestamp;

use super::catalog::Catalog;
use super::cipher::CipherError;
use super::object::Full;
use super::plan::{DEFAULT, PlanBlocker, RecoveryPlan, plan};
use super::store::{Store, StoreError};
use super::timeline::Timeline;
use crate::base::util::moment::TimelineId;

/// Backups that a restore would use instead of a timeline's, or would ask about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OtherBackups {
    /// Another head, with the time of its last backup.
    Head(TimelineId, Timestamp),
    /// Snapshots that belong to no timeline, such as etcd-druid's.
    Foreign,
}

impl OtherBackups {
    /// Returns the backups that keep a default restore from using the timeline `own`, if any.
    pub(crate) fn find(catalog: &Catalog, own: TimelineId) -> Option<Self> {
        let other = match plan(catalog, DEFAULT) {
            Ok(RecoveryPlan::Druid(_)) | Err(PlanBlocker::Undescribed { .. }) => {
                return Some(Self::Foreign);
            }
            Err(PlanBlocker::Heads { choices }) => {
                choices.into_iter().map(|(id, _)| id).rfind(|id| *id != own)?
            }
            // The store has one head at most, which may not be `own`.
            _ => catalog.heads(None).into_iter().map(|head| head.id).find(|id| *id != own)?,
        };
        Some(Self::Head(other, catalog.find(other.directory())?.end()?))
    }

    /// Describes the ways out. `store` is the argument that names the store in a command.
    pub(crate) fn describe(self, own: TimelineId, store: &str) -> String {
        let keep = format!("etcd-warden backup keep {store} {}", own.flags());
        match self {
            Self::Head(other, until) => format!(
                "the store also has backups of cluster {other}, until {until:.0}, so a restore \
                 asks which to use. If that data is right, restore with {}. If this \
                 cluster's is, stop the other backup and run {keep}",
                other.flags()
            ),
            Self::Foreign => format!(
                "the store has snapshots that may be newer than this cluster's, such as \
                 etcd-druid's, so a restore doesn't use this cluster's. To go on with its data, \
                 stop the other backup and run {keep}"
            ),
        }
    }
}

/// The objects of a timeline that the store's keys don't decrypt.
#[derive(Clone, Debug)]
pub(crate) struct Undecryptable {
    pub(crate) fulls: Vec<Full>,
    /// The time of the newest such object.
    until: Timestamp,
    pub(crate) cause: CipherError,
}

impl Undecryptable {
    /// Finds the objects that the keys don't decrypt, by a sample: each snapshot's description, and
    /// the last part of the WAL. The other objects were written between those, so they need no
    /// other keys. Damage is left to `backup verify`.
    ///
    /// `decrypted` caches the names that these keys have decrypted, which aren't read again. Fails
    /// if an object can't be read, unless another object shows that a key is missing.
    pub(crate) async fn find(
        store: &Store,
        timeline: &Timeline,
        decrypted: &mut HashSet<String>,
    ) -> Result<Option<Self>, StoreError> {
        let Some(newest) = timeline.fulls.last() else { return Ok(None) };
        let directory = timeline.directory();
        let fulls =
            timeline.fulls.iter().map(|full| (full.name(directory), full.taken, Some(*full)));
        let last = timeline.chain(newest).pop().filter(|part| part.until > newest.taken);
        let objects = fulls.chain(last.map(|part| (part.name(directory), part.until, None)));

        // The cache is filled again below, so that it loses the names of expired objects.
        let known = std::mem::take(decrypted);
        let reads = objects.map(async |(name, until, full)| {
            let result =
                if known.contains(&name) { Ok(()) } else { read_start(store, &name).await };
            (name, until, full, result)
        });

        let mut fulls = Vec::new();
        // The last object that isn't decrypted, with the cause. That outranks a failed read.
        let mut found = Ok(None);
        for (name, until, full, result) in join_all(reads).await {
            match result {
                Ok(()) => drop(decrypted.insert(name)),
                Err(StoreError::Cipher { cause, .. }) => {
                    fulls.extend(full);
                    found = Ok(Some((until, cause)));
                }
                // An object that is gone has expired since the listing.
                Err(error) if error.is_not_found() || matches!(found, Ok(Some(_))) => {}
                Err(error) => found = Err(error),
            }
        }
        Ok(found?.map(|(until, cause)| Self { fulls, until, cause }))
    }
}

/// Reads an object up to its first decrypted bytes, which prove the key.
async fn read_start(store: &Store, name: &str) -> Result<(), StoreError> {
    let (_, pieces) = store.stream(name).await?;
    pieces.try_any(|piece| ready(!piece.is_empty())).await.map(drop)
}

impl fmt::Display for Undecryptable {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let until = self.until;
        match self.cause {
            CipherError::NoKey => write!(formatter, "the backup of {until:.0}: {}", self.cause),
            CipherError::Rejected | CipherError::Sealing => write!(
                formatter,
                "the encryption key doesn't decrypt the backup of {until:.0}, so it can't be \
                 restored: add the key of that time on a further line of encryptionKey, or of the \
                 key's file. If that key is lost, back up to another prefix"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::store::mock::{Mock, error};
    use crate::backup::testing::backups_of;
    use crate::base::member::ClusterId;

    #[tokio::test(start_paused = true)]
    async fn object_is_read_until_it_was_decrypted_once() {
        let names = backups_of(ClusterId(7), 3, 10, 20);
        let mock = Mock::with_keys(&names);
        let store = mock.open("s3://b");
        let catalog = Catalog::of_names(names);
        let mut decrypted = HashSet::new();

        // The store's answer, whether the check then succeeds, and how many objects it has proved.
        for (status, succeeds, proved) in
            [(403, false, 0), (404, true, 0), (200, true, 2), (403, true, 2)]
        {
            mock.set_rule(move |_| (status != 200).then(|| error(status, "No")));
            let found = Undecryptable::find(&store, &catalog.timelines[0], &mut decrypted).await;
            assert_eq!((found.is_ok(), decrypted.len()), (succeeds, proved), "{status}");
        }
    }
}
