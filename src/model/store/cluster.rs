//! An etcd cluster, as far as a backup process sees it.

use super::product::OriginFile;
use super::step::Who;
use crate::base::member::ClusterId;

/// A request in a WAL. Its number is the time of its arrival, which no other request has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Entry {
    Write(i64),
    /// A request that changes no key, such as a member's name.
    Other(i64),
}

/// The writes that a database contains, in their order.
pub(super) type Data = Vec<i64>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DataDirectory {
    pub(super) cluster: ClusterId,
    /// In seconds.
    pub(super) created_at: i64,
}

pub(super) struct Cluster {
    pub(super) who: Who,
    pub(super) directory: DataDirectory,
    /// Stands for the Etcd's name. 0 outside a pod.
    pub(super) etcd: u64,
    pub(super) origin: Option<OriginFile>,
    pub(super) set_aside: Vec<DataDirectory>,
    /// Every write that the cluster has acknowledged or has begun with.
    pub(super) data: Data,
    pub(super) revision: i64,
    /// All entries, from index 1 on.
    pub(super) entries: Vec<Entry>,
    /// The index of the first entry that the member's WAL has.
    pub(super) wal_start: u64,
    /// Rises whenever a watching process sees that entries are gone.
    pub(super) era: u64,
    /// How many seconds the clock is ahead.
    pub(super) clock_error: i64,
    /// Stands for the encryption key.
    pub(super) key: u32,
}

impl Cluster {
    pub(super) fn last_index(&self) -> u64 {
        self.entries.len() as u64
    }

    /// Returns an entry if the member's WAL has it.
    pub(super) fn read_wal(&self, index: u64) -> Option<Entry> {
        if index < self.wal_start {
            return None;
        }
        self.entries.get(usize::try_from(index - 1).unwrap()).copied()
    }

    pub(super) fn apply(&mut self, entry: Entry) {
        self.entries.push(entry);
        if let Entry::Write(write) = entry {
            self.data.push(write);
            self.revision += 1;
        }
    }

    /// Drops the last entry, unless it is the only one in the WAL.
    pub(super) fn drop_last_entry(&mut self) {
        if self.last_index() == self.wal_start {
            return;
        }

        self.era += 1;
        if let Some(Entry::Write(_)) = self.entries.pop() {
            self.data.pop();
            self.revision -= 1;
        }
    }
}
