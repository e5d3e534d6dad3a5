//! Leader election with a Lease (`coordination.k8s.io/v1`): only one replica at a time does the work of the leader.
//!
//! | file | what is in it |
//! |---|---|
//! | `candidate` | decides the next step from the stored Lease and the time, without I/O |
//! | `identity` | the name under which a process holds a Lease |
//! | `store` | reads a Lease, and replaces it by its resource version |
//! | `elector` | acquires, renews and releases the Lease, and runs the leader's work |
//!
//! The timings are client-go's. A leader renews every 2 s. It stops acting 10 s after it *sent* the last renewal that
//! was accepted. The other replicas wait until they have not *seen* the Lease change for 15 s. Each replica uses a
//! monotonic clock of its own, so that no wall clocks are compared. Two replicas can act at once only if one machine's
//! clock runs 1.5 times as fast as the other's.
//!
//! A write that is in progress when a leader stops can still arrive. Therefore everything that a leader writes is
//! guarded by its resource version as well.

mod candidate;
mod elector;
mod identity;
#[cfg(test)]
mod simulation;
mod store;

pub use candidate::Timing;
pub use elector::{Elector, LeaseError, Metrics};
pub(crate) use identity::identity;
pub use store::{KubernetesLease, Record, Store, StoreError, Stored};
