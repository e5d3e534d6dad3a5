//! The settings of automatic compaction.

use crate::etcd::{Field, SharedConfig};

pub(crate) const RETENTION: &str = "spec.sharedConfig.autoCompactionRetention";

/// The compaction mode, which determines how `autoCompactionRetention` is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CompactionMode {
    Periodic,
    Revision,
}

impl CompactionMode {
    /// Returns the mode, or `None` if the field is invalid.
    pub(crate) fn from_config(shared: &SharedConfig<'_>) -> Option<Self> {
        match &shared.auto_compaction_mode {
            Field::Wrong(_) => None,
            Field::Absent => Some(Self::Periodic),
            Field::Set(mode) => match &**mode {
                "periodic" => Some(Self::Periodic),
                "revision" => Some(Self::Revision),
                _ => None,
            },
        }
    }
}
