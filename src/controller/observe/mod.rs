//! The inputs of a decision, and the facts that follow from the inputs.
//!
//! [`Inputs`] has what was read. [`Observed`] adds the derived facts, the target, and the rendered
//! objects.

pub(super) mod absence;
pub(super) mod agreement;
pub(super) mod attendance;
mod broken;
mod census;
mod claim;
pub(super) mod condition;
mod connection;
pub(super) mod copies;
pub(crate) mod deadline;
pub(super) mod earlier_etcd;
mod inherited;
mod inputs;
mod join;
pub(super) mod links;
mod lost_voters;
pub(super) mod membership;
mod migration_stage;
pub(crate) mod node;
mod object;
mod observed;
mod outvoted;
mod pod;
pub(crate) mod quota;
mod read_pod;
mod reconnect;
mod related_etcd;
pub(super) mod replacement;
pub(super) mod resize;
pub(crate) mod secrets;
pub(super) mod security;
pub(crate) mod source_set;
pub(crate) mod status_record;
pub(super) mod stored_approvals;
pub(super) mod succession;
mod token;
pub(super) mod trial;
pub(super) mod version;
mod volumes;
pub(crate) mod write_backoff;

pub(crate) use claim::Claim;
pub(crate) use inputs::{Inputs, Inventory};
pub(super) use join::Join;
pub(crate) use join::clusters;
#[cfg(test)]
pub(crate) use object::JsonEdit;
pub(crate) use object::{LiveObject, TypedObject};
pub(super) use observed::{Observed, RecordError};
pub(super) use pod::REVISION;
pub(crate) use pod::{HeldPermit, Membership, Pod, ReportState};
pub(crate) use related_etcd::{RelatedEtcd, connected};

/// The alarm about a database that has reached its quota.
pub(super) const NOSPACE: &str = "NOSPACE";
/// The alarm about members that have different data.
pub(super) const CORRUPT: &str = "CORRUPT";
