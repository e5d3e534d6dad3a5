//! Leader election with a Lease (`coordination.k8s.io/v1`): only one replica at a time does the
//! work of the leader.
//!
//! The timings are client-go's. A leader renews every 2 s. The leader stops acting 10 s after
//! *sending* the last renewal that was accepted. The other replicas wait until they have not *seen*
//! the Lease change for 15 s. Each replica uses a monotonic clock of its own, so that no wall
//! clocks are compared. Two replicas can act at once only if one machine's clock runs 1.5 times as
//! fast as the other's.
//!
//! A write that is in progress when a leader stops can still arrive. Therefore everything that a
//! leader writes is guarded by its resource version as well.
//!
//! `kube-lease-manager` 0.13 can't replace this module: its leader goes on while renewals fail.

mod candidate;
mod elector;
mod identity;
#[cfg(test)]
mod simulation;
mod store;

pub(crate) use candidate::Timing;
pub(crate) use elector::Elector;
pub use elector::Metrics;
pub(crate) use identity::identity;
pub(crate) use store::KubernetesLease;
