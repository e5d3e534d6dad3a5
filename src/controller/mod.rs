//! The controller: runs the cluster of each admitted `Etcd`, and reports in its status what is so.
//!
//! A reconciliation goes one way: `observe` → `plan` → `status`, all pure, and then `apply`.
//!
//! | module | what is in it |
//! |---|---|
//! | `etcd`, `spec`, `status` | an Etcd in full, owned |
//! | `observe` | the facts about an Etcd, and what follows from them |
//! | `plan` | which steps are taken next, and who waits for what: planners, operations, and the gate |
//! | `decide` | the three together: facts in; status, steps and events out |
//! | `ops_task` | an `EtcdOpsTask`: the request for an operation, and its history |
//! | `takeover` | an Etcd of etcd-druid: it is left alone, taken over in place, or handed back |
//! | `apply` | watches, and decisions as requests |
//! | `kind`, `render`, `diff` | the objects of an Etcd: one file a kind, and whether an existing one is as rendered |
//! | `secret` | a Secret, with its values hidden |
//! | `problem` | what failed, as a type |

mod apply;
mod decide;
mod diff;
mod etcd;
mod kind;
mod observe;
mod ops_task;
mod plan;
mod problem;
pub mod render;
#[cfg(test)]
mod sample;
mod secret;
pub mod status;
pub(crate) mod takeover;
#[cfg(test)]
mod tests;

pub(crate) use apply::inventory;
pub use apply::{Controller, Health, Metrics, etcds};
pub use decide::{Decision, Reconciliation, decide, reconcile};
pub use etcd::{Etcd, Unreadable};
pub use kind::Kind;
pub use observe::{
    Claim, ClaimFacts, Facts, HeldPermit, KnownTask, LiveObject, MoreFacts, Neighbour, Pod, PodFacts,
    RelatedEtcd, ReportState, SEE_STATUS, clusters,
};
pub use ops_task::OpsTask;
pub(crate) use ops_task::{TASKS, ops_tasks};
pub(crate) use plan::operation;
pub use plan::operation::operation_kinds;
pub use plan::{PodRequest, Step, VersionedRef, VolumeWrite};
pub use problem::{Problem, ProblemCode};
pub use secret::Secret;
pub(crate) use status::recommendations;
pub use status::{EtcdEvent, conditions_written as conditions, time};
