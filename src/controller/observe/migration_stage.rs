//! The stages of a migration. [`join`](super::join) finds the stage of an Etcd.

/// How far the migration from a source cluster is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MigrationStage {
    /// The Etcd has neither a source nor members.
    None,
    /// The Etcd has members, but neither a source nor the record of a join. It has formed its own
    /// cluster, or was restored without its status after a migration.
    NoRecord,
    /// The members have yet to join the source in the spec.
    Joining,
    /// The spec has a source, but nothing is left to join: an earlier Etcd has completed the
    /// migration with these volumes, or the cluster was just recovered without its lost source.
    JoinSkipped,
    /// The status records the join, and the source may still have members.
    Joined,
    /// No member of the source is known any more, but `SourcesLeft` isn't `True`: it follows with
    /// the next status, other Etcds remain in the cluster, or the Etcd has lost its status.
    SourceRemoved,
    /// The source has left, and the cluster belongs to this Etcd alone.
    Complete,
}
