//! Finds the deletions that a database still has in its history, for a person whose snapshot is
//! from after the mistake.

use std::collections::{BTreeMap, HashMap};

use super::filter::Filter;
use super::layout::Layout;
use super::state::{Keys, KeysError, Reader, Version};
use crate::backup::data_dir::snapshot::Changes;

/// The deletions of selected keys: how many keys, and from which revision to which. The revision
/// before `first` still has the keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Deletions {
    pub(crate) keys: usize,
    pub(crate) first: i64,
    pub(crate) last: i64,
}

/// For each key: the revision of the deletion, if the last change is a deletion, and the last
/// version.
type LastChanges = HashMap<Vec<u8>, (Option<i64>, Option<Version>)>;

impl Deletions {
    /// Finds the deletions of selected keys. If one revision has deleted most of the keys, returns
    /// only that revision.
    pub(crate) fn find(
        reader: Reader<'_>,
        database: &impl Changes,
        filter: &Filter,
    ) -> Result<Option<Self>, KeysError> {
        // The changes arrive newest first, so the first one for a key says whether it is deleted.
        let (found, revisions) =
            reader.collect(database, 0, |found: &mut LastChanges, change, pair| {
                let deletion = change.is_deletion.then_some(change.revision);
                let (_, last) = found.entry(pair.key.to_vec()).or_insert((deletion, None));
                if last.is_none() && !change.is_deletion {
                    *last = Some(Version::from_pair(pair));
                }
                Ok(())
            })?;

        let mut keys = Keys::new();
        let mut deleted = Vec::new();
        for (key, (deletion, last)) in found {
            // A deletion is of use only if the revision before it isn't compacted.
            if let Some(revision) = deletion
                && revision > revisions.compacted
            {
                deleted.push((key.clone(), revision));
            }
            keys.extend(last.map(|last| (key, last)));
        }

        // A filter by kind or namespace needs each object's control plane, and the CRDs' short
        // names.
        Layout::apply(&mut [&mut keys], filter.copies());
        let filter = filter.clone().resolve(&[&keys]);
        let mut counts: BTreeMap<i64, usize> = BTreeMap::new();
        for (key, revision) in deleted {
            if keys.get(&key).is_some_and(|last| filter.selects(&key, last)) {
                *counts.entry(revision).or_default() += 1;
            }
        }

        Ok(Self::from_counts(&counts))
    }

    fn from_counts(counts: &BTreeMap<i64, usize>) -> Option<Self> {
        let all: usize = counts.values().sum();
        if let Some((&revision, &keys)) = counts.iter().find(|(_, keys)| **keys * 2 > all) {
            return Some(Self { keys, first: revision, last: revision });
        }
        Some(Self { keys: all, first: *counts.keys().next()?, last: *counts.keys().next_back()? })
    }
}
