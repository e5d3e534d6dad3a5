//! Follows the keys from a moment on, to find the last value of each deleted key.
//!
//! A [`Trail`] applies the changes in the order of their revisions: first those of the backup, from
//! the replayed database before every compaction, and then those of the running cluster. A *gap* is
//! a range of revisions that can't be read, since they are compacted or lost.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use super::names::{NAMESPACES, REPLICA_SETS};
use super::state::{Keys, KeysError, Reader, State, Version};
use crate::backup::data_dir::database::{Change, Pair};
use crate::backup::data_dir::salvage::Loss;
use crate::backup::data_dir::snapshot::Changes;

/// The keys before and after a mistake, and what became of them in between.
pub(crate) struct Moments {
    pub(crate) from: State,
    /// `None` stands for the running cluster.
    pub(crate) to: Option<State>,
    pub(crate) trail: Trail,
}

/// What became of the keys of a moment.
#[derive(Clone, Debug, Default)]
pub(crate) struct Trail {
    /// The keys at the last followed revision. After a gap, only the keys that were seen since the
    /// gap.
    pub(crate) end: State,
    /// The last version of each key whose deletion was seen.
    pub(crate) deleted: Keys,
    /// The keys in `deleted` whose deletion precedes a gap. They may have been created and deleted
    /// again within the gap.
    before_gap: HashSet<Vec<u8>>,
    /// The keys under which a later object was created and deleted, after the original. That object
    /// is mostly an empty one that a controller has created, so `deleted` keeps the original.
    pub(super) replaced: HashSet<Vec<u8>>,
    /// The UID and the `create_revision` of each object at the beginning.
    originals: HashMap<Vec<u8>, (Option<String>, i64)>,
    /// Whether some revisions couldn't be read.
    pub(crate) has_gap: bool,
    /// The revision after which the history has no gap.
    pub(crate) complete_since: i64,
    /// What is missing in the moment, if it was read from a damaged file.
    pub(crate) loss: Arc<Loss>,
    /// The revision of the moment.
    pub(crate) start: i64,
}

impl Trail {
    pub(crate) fn begin(from: &State) -> Self {
        let identity = |version: &Version| {
            Some((version.object.as_ref()?.uid.clone(), version.create_revision))
        };
        let originals = from
            .keys
            .iter()
            .filter_map(|(key, version)| Some((key.clone(), identity(version)?)))
            .collect();

        let loss = Arc::clone(&from.loss);
        let has_gap = !loss.gaps.is_empty();
        Self {
            end: from.clone(),
            originals,
            has_gap,
            loss,
            complete_since: from.revision,
            start: from.revision,
            ..Self::default()
        }
    }

    /// Continues with the changes that a later database has, up to a revision or to the database's
    /// end.
    pub(crate) fn read_on(
        &mut self,
        reader: Reader<'_>,
        database: &(impl Changes + ?Sized),
        until: Option<i64>,
    ) -> Result<(), KeysError> {
        let add = |changes: &mut Vec<_>, change: Change<'_>, pair: Pair<'_>| {
            if until.is_none_or(|until| change.revision <= until) {
                let version = (!change.is_deletion).then(|| reader.version(pair)).transpose()?;
                changes.push((pair.key.to_vec(), change.revision, version));
            }
            Ok(())
        };

        let (mut changes, mut revisions) = reader.collect(database, self.end.revision, add)?;
        // Read all keys again if changes since the trail's end are compacted, or if the keys so far
        // come from a damaged file and this database is intact.
        let is_more_complete = !self.end.loss.is_empty() && database.loss().is_empty();
        if revisions.compacted > self.end.revision || is_more_complete {
            self.skip_to(revisions.compacted);
            self.end = State { revision: self.end.revision, ..State::default() };
            (changes, revisions) = reader.collect(database, 0, add)?;
        }

        for (key, revision, version) in changes.into_iter().rev() {
            match version {
                Some(version) => self.put(key, version),
                // A deletion from before the trail's end isn't recorded, since the version before
                // it may be compacted.
                None if revision <= self.end.revision => _ = self.end.keys.remove(&key),
                None => {
                    self.forget_if_outdated(&key, revision);
                    self.delete(key);
                }
            }
        }

        self.end.revision = until.map_or(revisions.last, |until| until.min(revisions.last));
        Ok(())
    }

    /// Continues at a revision, without the changes up to that revision.
    pub(super) fn skip_to(&mut self, revision: i64) {
        if revision > self.end.revision {
            self.end = State { revision, ..State::default() };
            self.has_gap = true;
            self.complete_since = revision;
            self.before_gap.extend(self.deleted.keys().cloned());
        }
    }

    /// Whether `deleted` has a key's last value for certain.
    pub(super) fn knows_last_value(&self, key: &[u8]) -> bool {
        self.deleted.contains_key(key) && !self.before_gap.contains(key)
    }

    /// Forgets the version of a key, if a lost write may have replaced that version before a
    /// revision.
    pub(super) fn forget_if_outdated(&mut self, key: &[u8], revision: i64) {
        if let Some(version) = self.end.keys.get(key)
            && self.end.loss.may_be_outdated(version.mod_revision, revision)
        {
            self.end.keys.remove(key);
        }
    }

    /// Applies a write. A version that is written during a deletion keeps, in `intact`, the last
    /// version from before the deletion began.
    pub(super) fn put(&mut self, key: Vec<u8>, mut version: Version) {
        let is_part_of_deletion = version.is_ending() || self.may_react_to_deletion(&version);
        let before = self.end.keys.remove(&key);
        if is_part_of_deletion && let Some(before) = before {
            let had_deletion_begun = before.is_ending() || before.intact.is_some();
            version.intact = if had_deletion_begun {
                before.intact
            } else {
                Some(Box::new((before, version.mod_revision)))
            };
        }

        self.end.keys.insert(key, version);
    }

    /// Whether a version may be a Deployment's answer to the deletion of its namespace. Kubernetes
    /// deletes the objects one by one, and the Deployment scales up the `ReplicaSet` that is left.
    fn may_react_to_deletion(&self, version: &Version) -> bool {
        let replica_set =
            version.object.as_deref().filter(|object| object.resource == REPLICA_SETS);
        let namespace =
            replica_set.and_then(|set| self.end.keys.get(&set.key_of(NAMESPACES, &set.namespace)));
        namespace.is_some_and(Version::is_terminating)
    }

    /// Applies a deletion, and records the key's last version.
    pub(super) fn delete(&mut self, key: Vec<u8>) {
        let last = self.end.keys.remove(&key);
        // Whether the deleted object isn't the moment's, but a later one with the same key.
        let is_successor = match (&last, self.originals.get(&key)) {
            (Some(last), Some((uid, created))) => {
                last.create_revision != *created && (uid.is_none() || uid.as_deref() != last.uid())
            }
            _ => false,
        };

        match last.filter(|last| !last.restorable().is_ending()) {
            _ if is_successor => _ = self.replaced.insert(key),
            Some(last) => {
                self.before_gap.remove(&key);
                self.deleted.insert(key, last);
            }
            // No version from before this deletion is known, so an earlier record is outdated.
            None => _ = self.deleted.remove(&key),
        }
    }
}
