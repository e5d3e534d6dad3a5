//! Runs the cluster of each Etcd: watched objects → `observe` → `change` → the gate in `plan` →
//! `status` → requests to the API server.
//!
//! A module imports only those above it. All but `reconcile` and `apply` are free of I/O.
//!
//! | module | what is in it |
//! |---|---|
//! | `stored_results` | the fields that the operations of an older status lack |
//! | `etcd`, `kind`, `secret`, `ops_task` | an Etcd, the kinds of its objects, a Secret, and an `EtcdOpsTask` |
//! | `typed` | Kubernetes' objects as k8s-openapi's types |
//! | `sync_error`, `safeguard` | what failed, and the checks that the model switches off |
//! | `render`, `diff` | the objects of a target, and whether an existing one is as rendered |
//! | `observe` | the inputs of a decision, and what follows from them |
//! | `way_out` | what a person can do about a wait |
//! | `plan` | writes, progress, and the gate |
//! | `change` | the mechanisms that change a cluster |
//! | `status` | conditions, phase and events |
//! | `decide` | inputs in; status, writes and events out |
//! | `conflicts` | when a write that keeps conflicting counts as failed |
//! | `reconcile` | when inputs are read again, pods are tried, and writes are sent |
//! | `apply` | watches, and requests to the API server |

mod apply;
pub(crate) mod change;
mod conflicts;
pub(crate) mod decide;
mod diff;
mod etcd;
pub(crate) mod kind;
pub(crate) mod observe;
pub(crate) mod ops_task;
pub(crate) mod plan;
pub(crate) mod reconcile;
pub(crate) mod render;
pub(crate) mod safeguard;
#[cfg(test)]
pub(crate) mod sample;
pub(crate) mod secret;
pub(crate) mod status;
mod stored_results;
pub(crate) mod sync_error;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod typed;
pub(crate) mod way_out;

pub use apply::Metrics;
pub(crate) use apply::{CollectError, find_blocker, preview, preview_takeover};
pub(crate) use apply::{Controller, Health, etcds};
pub(crate) use change::{operation, takeover};
pub use etcd::Etcd;
pub(crate) use etcd::Unreadable;
pub use kind::Kind;
pub(crate) use observe::node::{how_to_fence, lost_node};
pub(crate) use observe::{ReportState, clusters};
pub(crate) use ops_task::{OpsTask, TASKS, ops_tasks};
pub use status::conditions_written as conditions;
pub(crate) use status::time;

/// The default name of the Lease that the active controller holds.
pub(crate) const LEASE: &str = "etcd-warden-loop";
