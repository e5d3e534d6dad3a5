//! The Etcds that a cluster has stored, as the rules read them: in the webhook's watch cache, or listed once for `scan`.
//!
//! | file | what is in it |
//! |---|---|
//! | `watched` | an Etcd from a watch, reduced to what the rules read |
//! | `cache` | the cache of Etcds for validating Scales, with limits |
//! | `findings` | exports how many of them break each rule |
//! | `watch`, `list` | keep the cache up to date; list the Etcds once |
//! | `scan` | checks listed Etcds against the rules |

mod cache;
mod findings;
mod list;
pub(crate) mod scan;
mod watch;
mod watched;

pub use cache::{Etcds, Health, Metrics};
pub(crate) use findings::StoredFindings;
pub(crate) use list::{has_own_crd, list};
pub use watch::watch;
pub(crate) use watched::Watched;
