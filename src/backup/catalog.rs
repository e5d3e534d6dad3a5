//! The backups in a store, as the names of the store's objects describe them.

use std::collections::BTreeMap;

use super::history::{History, TimelineId};
use super::label::Label;
use super::object::{Full, OWN, Object, Part, SNAPSHOTS};
use super::store::{Store, StoreError};
use super::timeline::{Timeline, timelines};
use crate::base::member::ClusterId;

/// The backups in a store.
#[derive(Clone, Debug, Default)]
pub(crate) struct Catalog {
    /// The store, for messages.
    pub(super) store: String,
    /// The timelines, ordered by the time of their newest backup.
    pub(crate) histories: Vec<History>,
    /// Names and sizes of the full snapshots, and of etcd-backup-restore's objects in the same
    /// directory.
    pub(super) snapshots: BTreeMap<String, u64>,
}

/// Collects object names one by one, since a list of all names can be large.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    objects: Vec<Object>,
    labels: BTreeMap<ClusterId, Vec<Label>>,
    sizes: BTreeMap<ClusterId, BTreeMap<Part, u64>>,
    snapshots: BTreeMap<String, u64>,
}

impl Listing {
    /// Adds an object, with its size in bytes.
    pub(crate) fn add(&mut self, name: &str, size: u64) {
        if let Some(object) = Object::parse(name) {
            if let Object::Part(id, part) = object {
                self.sizes.entry(id).or_default().insert(part, size);
            }
            self.objects.push(object);
        } else if let Some((id, label)) = Label::parse(name) {
            self.labels.entry(id).or_default().push(label);
        } else if name.starts_with(SNAPSHOTS) {
            self.snapshots.insert(name.to_owned(), size);
        }
    }

    fn lacks_snapshot(&self) -> bool {
        let is_missing = |full: &Full| !self.snapshots.contains_key(&full.snapshot_name());
        self.objects
            .iter()
            .any(|object| matches!(object, Object::Full(_, full) if is_missing(full)))
    }

    /// Sorts the objects by timeline.
    pub(crate) fn finish(self, store: String) -> Catalog {
        let Self { objects, mut labels, mut sizes, snapshots } = self;
        let mut found = timelines(objects);
        let is_new = |id: &&ClusterId| found.iter().all(|timeline| timeline.cluster != **id);
        let only_labelled: Vec<ClusterId> = labels.keys().filter(is_new).copied().collect();
        found.extend(only_labelled.into_iter().map(Timeline::empty));

        let mut histories = Vec::new();
        for timeline in found {
            let id = timeline.cluster;
            let labels = labels.remove(&id).unwrap_or_default();
            let mut history = History::new(timeline, labels, |full| {
                snapshots.contains_key(&full.snapshot_name())
            });
            history.sizes = sizes.remove(&id).unwrap_or_default();
            histories.push(history);
        }

        histories.sort_by_cached_key(|history| (history.end(), history.id.number));
        Catalog { store, histories, snapshots }
    }
}

impl Catalog {
    /// Lists a store.
    pub(crate) async fn read(store: &Store) -> Result<Self, StoreError> {
        let mut listing = Listing::default();
        let mut snapshots = BTreeMap::new();
        let mut add_snapshot = |name: &str, size| _ = snapshots.insert(name.to_owned(), size);
        tokio::try_join!(
            store.visit(OWN, None, |name, size| listing.add(name, size)),
            store.visit(SNAPSHOTS, None, &mut add_snapshot),
        )?;
        listing.snapshots = snapshots;

        // A description is created after its snapshot, so only a later list shows that a snapshot
        // is lost.
        if listing.lacks_snapshot() {
            store.visit(SNAPSHOTS, None, |name, size| listing.add(name, size)).await?;
        }
        Ok(listing.finish(store.location().to_string()))
    }

    /// Returns the timelines with backups that an id selects: one timeline, or all timelines of a
    /// cluster. Without an id, returns all.
    pub(crate) fn select(&self, id: Option<ClusterId>) -> Vec<&History> {
        let all = || self.histories.iter().filter(|history| history.end().is_some());
        let Some(id) = id else { return all().collect() };
        match all().find(|history| history.id.selector() == id) {
            Some(history) => vec![history],
            None => all()
                .filter(|history| TimelineId::for_directory(id, history.directory()).is_some())
                .collect(),
        }
    }

    /// Returns the newest timeline that `history` hides, if `history` is of a new, empty cluster.
    pub(crate) fn overshadowed_by(&self, history: &History) -> Option<&History> {
        self.histories.iter().rfind(|other| history.overshadows(other))
    }

    /// Returns the timeline in a directory.
    pub(crate) fn find(&self, directory: ClusterId) -> Option<&History> {
        self.histories.iter().find(|history| history.directory() == directory)
    }

    /// Returns the timeline of a cluster with the highest number, which may have no objects yet.
    pub(super) fn current(&self, cluster: ClusterId) -> TimelineId {
        let ids = self
            .histories
            .iter()
            .filter_map(|history| TimelineId::for_directory(cluster, history.directory()));
        ids.max_by_key(|id| id.number).unwrap_or(TimelineId { cluster, number: 1 })
    }

    /// Returns the names in the snapshot directory that no timeline describes. These objects are
    /// etcd-backup-restore's.
    pub(crate) fn foreign(&self) -> Vec<String> {
        let mut foreign = self.snapshots.clone();
        for full in self.histories.iter().flat_map(History::described) {
            foreign.remove(&full.snapshot_name());
        }
        foreign.into_keys().collect()
    }

    /// Returns the names of the snapshots and deltas that etcd-backup-restore may have built on.
    /// Includes our snapshots, except imported ones.
    pub(super) fn not_imported(&self) -> Vec<String> {
        let imports = self.histories.iter().filter(|history| history.is_imported());
        let imported: Vec<String> =
            imports.flat_map(History::described).map(Full::snapshot_name).collect();
        self.snapshots.keys().filter(|name| !imported.contains(name)).cloned().collect()
    }

    /// Returns a catalog of objects with these names.
    #[cfg(test)]
    pub(crate) fn of_names(names: impl IntoIterator<Item = String>) -> Self {
        let mut listing = Listing::default();
        names.into_iter().for_each(|name| listing.add(&name, 512));
        listing.finish("s3://backups".to_owned())
    }
}
