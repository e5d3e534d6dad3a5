//! Reads the facts that the stored result of an operation has only in its message.

use crate::etcd::operation::OpStage;
use crate::etcd::{Minor, Operation, OperationResult};
use crate::member::LastEntry;

/// Returns the minor version of a downgrade that an earlier release began. That release stored the
/// version only as the last word of a result.
pub(super) fn minor_in_snapshot_result(downgrade: &Operation) -> Option<Minor> {
    let result = downgrade.results_of(OpStage::Snapshot).next()?;
    Minor::of_version(result.message.rsplit(' ').next()?)
}

/// Returns where a member's log ends. Agents answer the task `Inspect` only with a message.
pub(super) fn last_entry_in_result(inspection: &OperationResult) -> Option<LastEntry> {
    inspection.message.parse().ok()
}
