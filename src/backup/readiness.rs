//! Checks that a restore with default settings would return a timeline's data: that the planner
//! chooses the timeline, and that the present keys decrypt it.

use std::fmt;

use futures_util::future::join_all;
use jiff::Timestamp;

use super::catalog::Catalog;
use super::cipher::CipherError;
use super::object::Full;
use super::plan::{DEFAULT, RecoveryPlan, Refusal, plan};
use super::store::{Store, StoreError};
use super::timeline::Timeline;
use crate::base::util::moment::TimelineId;

/// Backups that a restore would use instead of a timeline's, or would ask about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OtherBackups {
    /// Another head, with the time of its last backup.
    Head(TimelineId, Timestamp),
    /// Snapshots that belong to no timeline.
    Foreign,
}

impl OtherBackups {
    pub(crate) fn find(catalog: &Catalog, own: TimelineId) -> Option<Self> {
        let other = match plan(catalog, DEFAULT) {
            Ok(RecoveryPlan::Druid(_)) | Err(Refusal::Undescribed { .. }) => {
                return Some(Self::Foreign);
            }
            Err(Refusal::Heads { choices }) => {
                choices.into_iter().map(|(id, _)| id).rfind(|id| *id != own)?
            }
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
    /// Reads each snapshot's description, and the last part. All other objects were written between
    /// those. Any other damage is left to a verification.
    pub(crate) async fn find(store: &Store, timeline: &Timeline) -> Option<Self> {
        let directory = timeline.directory();
        let fulls =
            timeline.fulls.iter().map(|full| (full.name(directory), full.taken, Some(*full)));
        let newest = timeline.fulls.last()?;
        let last = timeline.chain(newest).pop().filter(|part| part.until > newest.taken);
        let objects = fulls.chain(last.map(|part| (part.name(directory), part.until, None)));

        let failures = objects.map(async |(name, time, full)| match store.read(&name).await {
            Err(StoreError::Cipher { cause, .. }) => Some((time, full, cause)),
            _ => None,
        });
        let failures: Vec<_> = join_all(failures).await.into_iter().flatten().collect();

        let &(until, _, cause) = failures.last()?;
        Some(Self {
            fulls: failures.iter().filter_map(|(_, full, _)| *full).collect(),
            until,
            cause,
        })
    }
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
