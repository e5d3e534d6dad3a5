//! Finds Etcds that have their backups at the same place, or at overlapping places.

use std::borrow::Borrow;
use std::collections::{BTreeSet, HashMap};
use std::hash::Hash;

use super::backup_place::BackupPlace;

/// An index of the places at which Etcds have their backups. Fill it with `extend`, and call
/// [`Self::find_overlaps`] before [`Self::near`]. `P` is an owned or a borrowed [`BackupPlace`].
#[derive(Debug)]
pub(crate) struct BackupPlaces<P = BackupPlace> {
    /// The names of the Etcds that have their backups at each place.
    names: HashMap<P, BTreeSet<String>>,
    /// For each place whose prefix begins with a shorter prefix, the name of an Etcd with the
    /// shorter prefix.
    near: HashMap<P, String>,
}

impl<P> Default for BackupPlaces<P> {
    fn default() -> Self {
        Self { names: HashMap::new(), near: HashMap::new() }
    }
}

impl<P: Borrow<BackupPlace> + Clone + Eq + Hash> BackupPlaces<P> {
    /// Records which places overlap. Returns whether two Etcds have the same place, or overlapping
    /// places.
    pub(crate) fn find_overlaps(&mut self) -> bool {
        let mut buckets: HashMap<_, Vec<&P>> = HashMap::new();
        for place in self.names.keys() {
            buckets.entry(place.borrow().bucket()).or_default().push(place);
        }

        for places in buckets.values_mut() {
            places.sort_unstable_by_key(|place| P::borrow(place).prefix());
            // In this order, a prefix is directly followed by all longer prefixes that begin the
            // same way: `a`, `a/b`, `ab`, `b`. `shortest` is the first of the present group.
            let mut shortest: Option<&BackupPlace> = None;
            for place in places.iter() {
                match shortest {
                    Some(shorter) if shorter.overlaps(P::borrow(place)) => {
                        if let Some(name) = self.names.get(shorter).and_then(BTreeSet::first) {
                            self.near.insert((*place).clone(), name.clone());
                        }
                    }
                    _ => shortest = Some(P::borrow(place)),
                }
            }
        }

        !self.near.is_empty() || self.names.values().any(|names| names.len() > 1)
    }

    /// Lists the Etcds that have their backups at a place, by name.
    pub(crate) fn names_at(&self, place: &BackupPlace) -> impl Iterator<Item = &String> {
        self.names.get(place).into_iter().flatten()
    }

    /// Returns the name of an Etcd whose prefix is the beginning of this place's prefix.
    pub(crate) fn near(&self, place: &BackupPlace) -> Option<String> {
        self.near.get(place).cloned()
    }
}

impl<P: Eq + Hash> Extend<(P, String)> for BackupPlaces<P> {
    fn extend<T: IntoIterator<Item = (P, String)>>(&mut self, etcds: T) {
        for (place, name) in etcds {
            self.names.entry(place).or_default().insert(name);
        }
    }
}
