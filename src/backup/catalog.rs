//! The backups in a store, as the names of the store's objects describe them.
//!
//! Each timeline has a directory below `TIMELINES`, whose name is an id of the type `ClusterId`. It
//! holds the uploaded WAL, a *description* of each full snapshot, and *notes*: empty objects whose
//! names state a fact about the timeline. The snapshots themselves are all in the directory
//! `SNAPSHOTS`.

use std::collections::BTreeMap;

use super::note::{Note, TIMELINES};
use super::object::{Full, Object, SNAPSHOTS};
use super::store::{Store, StoreError};
use super::stored_notes;
use super::timeline::Timeline;
use crate::base::member::ClusterId;
use crate::base::util::moment::TimelineId;

/// The backups in a store.
#[derive(Clone, Debug, Default)]
pub(crate) struct Catalog {
    /// The store, for messages.
    pub(super) store: String,
    /// The timelines, ordered by the time of their newest backup.
    pub(crate) timelines: Vec<Timeline>,
    /// Names and sizes of the full snapshots, and of etcd-backup-restore's objects in the same
    /// directory.
    pub(super) snapshots: BTreeMap<String, u64>,
}

/// Collects object names one by one, since a list of all names can be large.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    /// The objects of each directory, with their sizes.
    objects: BTreeMap<ClusterId, Vec<(Object, u64)>>,
    snapshots: BTreeMap<String, u64>,
}

impl Listing {
    /// Adds an object, with its size in bytes.
    pub(crate) fn add(&mut self, name: &str, size: u64) {
        if let Some(object) = Object::parse(name) {
            self.objects.entry(object.directory()).or_default().push((object, size));
        } else if name.starts_with(SNAPSHOTS) {
            self.snapshots.insert(name.to_owned(), size);
        }
    }

    /// Whether a description was listed without its snapshot.
    fn lacks_snapshot(&self) -> bool {
        let is_missing = |full: &Full| !self.snapshots.contains_key(&full.snapshot_name());
        let mut objects = self.objects.values().flatten();
        objects.any(|(object, _)| matches!(object, Object::Full(_, full) if is_missing(full)))
    }

    /// Sorts the objects by timeline.
    pub(crate) fn finish(self, store: String) -> Catalog {
        let Self { objects, snapshots } = self;
        let exists = |full: &Full| snapshots.contains_key(&full.snapshot_name());
        let mut timelines: Vec<Timeline> =
            objects.into_iter().map(|(id, objects)| Timeline::new(id, objects, exists)).collect();

        timelines.sort_by_cached_key(|timeline| (timeline.end(), timeline.id.number));
        stored_notes::translate(&mut timelines);
        Catalog { store, timelines, snapshots }
    }
}

impl Catalog {
    pub(crate) async fn read(store: &Store) -> Result<Self, StoreError> {
        let mut listing = Listing::default();
        let mut snapshots = BTreeMap::new();
        let mut add_snapshot = |name: &str, size| _ = snapshots.insert(name.to_owned(), size);
        tokio::try_join!(
            store.visit(TIMELINES, None, |name, size| listing.add(name, size)),
            store.visit(SNAPSHOTS, None, &mut add_snapshot),
        )?;
        listing.snapshots = snapshots;

        // The two lists ran at the same time, so a backup that was uploaded meanwhile may show only
        // its description. List the snapshots again before such a snapshot counts as lost.
        if listing.lacks_snapshot() {
            store.visit(SNAPSHOTS, None, |name, size| listing.add(name, size)).await?;
        }
        Ok(listing.finish(store.location().to_string()))
    }

    /// Returns the timelines with backups that an id selects: one timeline, or all timelines of a
    /// cluster. Without an id, returns all.
    pub(crate) fn select(&self, id: Option<ClusterId>) -> Vec<&Timeline> {
        let all = || self.timelines.iter().filter(|timeline| timeline.has_backups());
        let Some(id) = id else { return all().collect() };
        if let Some(timeline) = all().find(|timeline| timeline.id.selector() == id) {
            return vec![timeline];
        }

        // A later timeline's directory is the cluster's id plus the timeline's number. If it has
        // lost the note that names its cluster, it looks like timeline 1 of a cluster with that
        // sum as its id. So for number 1, go by the directory.
        let is_of_cluster = |timeline: &&Timeline| match timeline.id.number {
            1 => TimelineId::for_directory(id, timeline.directory()).is_some(),
            _ => timeline.id.cluster == id,
        };
        all().filter(is_of_cluster).collect()
    }

    pub(crate) fn find(&self, directory: ClusterId) -> Option<&Timeline> {
        self.timelines.iter().find(|timeline| timeline.directory() == directory)
    }

    /// Returns the id for a cluster's next timeline, with the highest used number plus one. An
    /// expired timeline's number counts as used while another timeline's note says it replaced it.
    pub(crate) fn next_timeline(&self, cluster: ClusterId) -> TimelineId {
        let with_backups = self.select(None).into_iter().map(Timeline::directory);
        let notes = self.timelines.iter().flat_map(|timeline| &timeline.notes);
        let named = notes.filter_map(Note::replacement).map(|replacement| replacement.directory);

        let used =
            with_backups.chain(named).filter_map(|it| TimelineId::for_directory(cluster, it));
        TimelineId { cluster, number: used.map(|id| id.number).max().unwrap_or_default() + 1 }
    }

    /// Returns the names in the snapshot directory that no timeline describes. These objects are
    /// etcd-backup-restore's.
    pub(crate) fn druid_snapshot_names(&self) -> Vec<String> {
        let mut foreign = self.snapshots.clone();
        for full in self.timelines.iter().flat_map(Timeline::all_fulls) {
            foreign.remove(&full.snapshot_name());
        }
        foreign.into_keys().collect()
    }

    /// Returns the names of the snapshots and deltas that etcd-backup-restore may have built on.
    /// Includes our own snapshots, except those that a person has imported from a file.
    pub(super) fn snapshot_names_except_imports(&self) -> Vec<String> {
        let imports = self.timelines.iter().filter(|timeline| timeline.is_imported());
        let imported: Vec<String> =
            imports.flat_map(Timeline::all_fulls).map(Full::snapshot_name).collect();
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
