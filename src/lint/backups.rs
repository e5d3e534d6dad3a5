//! Finds Etcds in one text that have their backups at the same place, or at overlapping ones.
//!
//! Manifests in different files may be for different clusters, where equal names of Secrets mean nothing.

use std::collections::{BTreeSet, HashMap};

use super::placeholder::may_equal;
use crate::etcd::BackupPlace;

/// The places of backups.
#[derive(Debug, Default)]
pub(super) struct Backups {
    /// The names of the Etcds that have their backups at each place.
    names: HashMap<BackupPlace, BTreeSet<String>>,
    /// For a place whose prefix begins with that of another one, an Etcd with that other place.
    near: HashMap<BackupPlace, String>,
}

impl Backups {
    /// Compares all places. Returns whether two Etcds have the same, or overlapping ones.
    pub(super) fn compare(&mut self) -> bool {
        let mut buckets: HashMap<_, Vec<&BackupPlace>> = HashMap::new();
        for place in self.names.keys() {
            buckets.entry(place.bucket()).or_default().push(place);
        }
        for places in buckets.values_mut() {
            places.sort_unstable_by_key(|place| place.prefix());
            // All prefixes that begin with one follow it directly.
            let mut shortest: Option<&BackupPlace> = None;
            for place in places.iter() {
                match shortest.filter(|shortest| shortest.overlaps(place)) {
                    Some(other) => {
                        let name = self.names.get(other).and_then(BTreeSet::first);
                        self.near.extend(name.map(|name| ((*place).clone(), name.clone())));
                    }
                    None => shortest = Some(place),
                }
            }
        }
        !self.near.is_empty() || self.names.values().any(|names| names.len() > 1)
    }

    /// Returns another Etcd than this one that has its backups at a place.
    pub(super) fn other(&self, place: &BackupPlace, name: &str) -> Option<String> {
        self.names.get(place)?.iter().find(|other| !may_equal(other, name)).cloned()
    }

    /// Returns an Etcd with whose prefix that of a place begins.
    pub(super) fn near(&self, place: &BackupPlace) -> Option<String> {
        self.near.get(place).cloned()
    }
}

impl Extend<(BackupPlace, String)> for Backups {
    fn extend<T: IntoIterator<Item = (BackupPlace, String)>>(&mut self, etcds: T) {
        for (place, name) in etcds {
            self.names.entry(place).or_default().insert(name);
        }
    }
}
