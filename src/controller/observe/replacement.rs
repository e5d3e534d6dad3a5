//! Volumes that are replaced: the operations, and the spare member that keeps the number of voters
//! meanwhile.

use crate::controller::etcd::Etcd;
use crate::etcd::Operation;
use crate::etcd::operation::OpStage;

/// The kind of operation for volumes of another class or size.
pub(crate) const REPLACE_VOLUMES: &str = "replaceVolumes";
/// The kind of operation for deleted PVCs.
pub(crate) const RESCUE_VOLUMES: &str = "rescueVolumes";

pub(crate) fn is_under_way(operation: &Operation) -> bool {
    operation.is_active() && [REPLACE_VOLUMES, RESCUE_VOLUMES].contains(&operation.kind.as_str())
}

/// Returns the first `replaceVolumes` or `rescueVolumes` that hasn't ended.
pub(crate) fn find_replacement(etcd: &Etcd) -> Option<&Operation> {
    etcd.status.operations.iter().find(|operation| is_under_way(operation))
}

/// Whether a spare member joins first. A rescue must also work where no further pod finds a node,
/// so a rescue avoids the spare member if possible.
pub(crate) fn needs_spare(etcd: &Etcd, operation: &Operation) -> bool {
    operation.kind == REPLACE_VOLUMES || (1..3).contains(&etcd.spec.replicas)
}

/// Returns the ordinal of the spare member while that member leaves.
pub(crate) fn spare_member(etcd: &Etcd) -> Option<u32> {
    let operation = find_replacement(etcd)?;
    if !operation.is_at(&[OpStage::Retire]) {
        return None;
    }
    etcd.ordinal(operation.member.as_ref()?)
}
