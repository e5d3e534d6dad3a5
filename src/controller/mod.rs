//! The controller: runs the cluster of each admitted `Etcd`, and reports the cluster's state in the
//! Etcd's status.
//!
//! A module imports only those above it. All but `reconcile` and `apply` are free of I/O.
//!
//! | module | what is in it |
//! |---|---|
//! | `stored_results` | the fields that the operations of an older status lack |
//! | `etcd`, `kind`, `secret`, `ops_task` | an Etcd, the kinds of its objects, a Secret, and an `EtcdOpsTask` |
//! | `problem`, `safeguard` | what failed, and the checks that the model switches off |
//! | `render`, `diff` | the objects of a target, and whether an existing one is as rendered |
//! | `observe` | the inputs of a decision, and what follows from them |
//! | `plan` | writes, progress, and the gate |
//! | `change` | the mechanisms that change a cluster |
//! | `status` | conditions, phase and events |
//! | `decide` | inputs in; status, writes and events out |
//! | `reconcile` | when inputs are read again, pods are tried, and writes are sent |
//! | `apply` | watches, and requests to the API server |

mod apply;
mod change;
mod decide;
mod diff;
mod etcd;
mod kind;
pub(crate) mod observe;
mod ops_task;
mod plan;
mod problem;
mod reconcile;
pub mod render;
mod safeguard;
#[cfg(test)]
mod sample;
mod secret;
pub mod status;
mod stored_results;
#[cfg(test)]
mod tests;

pub use apply::{Controller, Health, Metrics, etcds};
pub(crate) use apply::{find_refusal, preview, preview_takeover};
pub use change::operation::operation_kinds;
pub(crate) use change::{operation, takeover};
pub use etcd::{Etcd, Unreadable};
pub use kind::Kind;
pub(crate) use observe::node::{how_to_fence, lost_node};
pub use observe::{HeldPermit, LiveObject, ReportState, SEE_STATUS, clusters};
pub use ops_task::OpsTask;
pub(crate) use ops_task::{TASKS, ops_tasks};
pub use plan::VersionedRef;
pub use problem::{Problem, ProblemCode};
pub use secret::Secret;
pub use status::{EtcdEvent, conditions_written as conditions, time};

/// The default name of the Lease that the active controller holds.
pub(crate) const LEASE: &str = "etcd-warden-loop";
