//! The status subresource.

mod join_record;

use super::row::Check::Status;
use super::row::{Group, Rule, rule};

const GROUP: Group = Group::Status;

pub(super) const RULES: &[Rule] = &[
    rule!(
        "status-snapshot-write-once",
        &[Status(join_record::status_snapshot_write_once)],
        "`status.bootstrapWithExistingCluster` can't be changed, except that etcd-druid prunes the \
         members that have left.",
    ),
    rule!(
        "status-bootstrap-sticky",
        &[Status(join_record::status_bootstrap_sticky)],
        "The condition `BootstrappedWithExistingCluster` must stay `True` while \
         `status.bootstrapWithExistingCluster` exists.",
    ),
];
