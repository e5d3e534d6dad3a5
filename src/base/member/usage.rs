//! Defines the part `usage` of a member's report: how much disk, CPU and memory etcd takes.

use serde::{Deserialize, Serialize};

/// What a member uses. An unknown value is 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Usage {
    /// Size of the database, which counts against the quota.
    pub database_bytes: u64,
    /// How much of the database a defragmentation would keep.
    pub in_use_bytes: u64,
    /// The most CPU that the member used in the last hour.
    pub cpu_millicores: u64,
    /// The most memory that the member used in the last hour.
    pub memory_bytes: u64,
    /// The time within which 99 % of the last hour's writes to the WAL were on the disk, if that is
    /// slow.
    pub slow_fsync_milliseconds: u64,
    /// Whether the volume has too little free space to join again next to the present data.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) lacks_room: bool,
}

impl Usage {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether the usage differs enough from the written usage to be written again. An idle member
    /// writes nothing.
    pub(crate) fn is_news(&self, written: &Self) -> bool {
        let Self { database_bytes: database, cpu_millicores: cpu, memory_bytes: memory, .. } =
            *written;
        has_moved(self.database_bytes, database, (database / 20).max(256 << 10))
            || has_moved(self.in_use_bytes, written.in_use_bytes, (database / 10).max(512 << 10))
            || has_moved(self.cpu_millicores, cpu, (cpu / 5).max(20))
            || has_moved(self.memory_bytes, memory, (memory / 10).max(16 << 20))
            || self.lacks_room != written.lacks_room
            || self.slow_fsync_milliseconds != written.slow_fsync_milliseconds
    }
}

/// Whether a value has changed by more than `tolerance`, or between known and unknown.
const fn has_moved(new: u64, old: u64, tolerance: u64) -> bool {
    new.abs_diff(old) > tolerance || (old == 0) != (new == 0)
}
