//! Volumes that are replaced: the operation, and the spare member that keeps the number of voters meanwhile.

use crate::controller::etcd::Etcd;
use crate::etcd::Operation;
use crate::etcd::operation::Stage;

/// The kind of operation.
pub(in crate::controller) const REPLACE_VOLUMES: &str = "replaceVolumes";

/// Returns the first such operation that hasn't ended.
pub(in crate::controller) fn of(etcd: &Etcd) -> Option<&Operation> {
    etcd.status.operations.iter().find(|operation| operation.kind == REPLACE_VOLUMES && operation.is_active())
}

/// Returns the ordinal of the further member while it leaves.
pub(in crate::controller) fn spare_member(etcd: &Etcd) -> Option<u32> {
    etcd.ordinal(of(etcd).filter(|operation| operation.is_at(&[Stage::Retire]))?.member.as_ref()?)
}
