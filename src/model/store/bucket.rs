//! The objects of one prefix, and the replay of a plan.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use super::cluster::{Cluster, Data, Entry};
use super::product::{Listing, Plan};
use super::step::Who;
use crate::base::member::ClusterId;

#[derive(Clone, Debug)]
pub(super) enum Content {
    Snapshot { index: u64, data: Data },
    Description { index: u64, revision: i64, entry: Option<Entry> },
    Part { entries: Vec<(u64, Entry)>, last: u64 },
}

/// An object that isn't empty.
#[derive(Clone, Debug)]
pub(super) struct Object {
    pub(super) content: Content,
    pub(super) uploader: Who,
    pub(super) key: u32,
    /// The true time of the upload, in seconds.
    pub(super) uploaded_at: i64,
    /// The time in the object's name.
    pub(super) named_time: i64,
}

#[derive(Default)]
pub(super) struct Bucket {
    /// `None` is a note.
    objects: BTreeMap<String, Option<Object>>,
    listing: OnceCell<Listing>,
    last_upload: Option<(ClusterId, i64)>,
}

/// The result of a replay.
pub(super) struct Replayed {
    pub(super) data: Data,
    pub(super) index: u64,
    /// The keys that it took.
    pub(super) keys: Vec<u32>,
}

impl Bucket {
    pub(super) fn list(&self) -> &Listing {
        self.listing.get_or_init(|| Listing::from_names(self.objects.keys().cloned()))
    }

    pub(super) fn read(&self, name: &str) -> &Object {
        self.objects[name].as_ref().unwrap()
    }

    /// Returns the descriptions and the parts in a directory, with their names.
    pub(super) fn backups_in(
        &self,
        directory: ClusterId,
    ) -> impl DoubleEndedIterator<Item = (&String, &Object)> {
        // The character 0 follows the slash.
        let names = format!("warden/{directory}/")..format!("warden/{directory}0");
        self.objects.range(names).filter_map(|(name, object)| Some((name, object.as_ref()?)))
    }

    /// Whether a description or a part of a cluster is left.
    pub(super) fn has_backups_of(&self, who: Who) -> bool {
        let mut uploaded = self.objects.values().flatten().filter(|object| object.uploader == who);
        uploaded.any(|object| !matches!(object.content, Content::Snapshot { .. }))
    }

    /// Returns the directory that got a backup last, if that was at this true time.
    pub(super) fn find_upload_at(&self, time: i64) -> Option<ClusterId> {
        self.last_upload.filter(|(_, at)| *at == time).map(|(directory, _)| directory)
    }

    pub(super) fn upload(
        &mut self,
        cluster: &Cluster,
        name: String,
        content: Content,
        now: i64,
        named_time: i64,
    ) {
        if let ["warden", directory, ..] = name.split('/').collect::<Vec<_>>()[..] {
            self.last_upload = Some((directory.parse().unwrap(), now));
        }

        let uploader = cluster.who;
        let object = Object { content, uploader, key: cluster.key, uploaded_at: now, named_time };
        self.objects.insert(name, Some(object));
        self.listing.take();
    }

    pub(super) fn write_notes(&mut self, names: Vec<String>) {
        for name in names {
            self.objects.insert(name, None);
            self.listing.take();
        }
    }

    pub(super) fn delete(&mut self, names: Vec<String>) {
        for name in names {
            self.objects.remove(&name);
            self.listing.take();
        }
    }

    pub(super) fn delete_directory(&mut self, directory: ClusterId) {
        let prefix = format!("warden/{directory}/");
        self.objects.retain(|name, _| !name.starts_with(&prefix));
        self.listing.take();
    }

    /// Replays a plan up to the entry `before`. Like etcd, it doesn't notice another history's WAL.
    pub(super) fn replay(&self, plan: &Plan, before: Option<u64>) -> Replayed {
        let snapshot = self.read(&plan.snapshot);
        let Content::Snapshot { index, data } = snapshot.content.clone() else { unreachable!() };
        let mut replayed = Replayed { data, index, keys: vec![snapshot.key] };

        for part in plan.parts.iter().map(|name| self.read(name)) {
            let Content::Part { entries, .. } = &part.content else { unreachable!() };
            for &(index, entry) in entries {
                if index != replayed.index + 1 || Some(index) == before {
                    continue;
                }
                replayed.index = index;
                replayed.keys.push(part.key);
                if let Entry::Write(write) = entry {
                    replayed.data.push(write);
                }
            }
        }
        replayed
    }
}
