//! The Etcds that a cluster has stored, as the rules read them: in the webhook's watch cache, or
//! listed once for `scan`.

mod cache;
mod findings;
mod list;
pub(crate) mod scan;
mod watch;
mod watched;

pub(crate) use cache::Etcds;
pub use cache::Metrics;
pub(crate) use findings::StoredFindings;
pub(crate) use list::{has_own_crd, list};
pub(crate) use watch::watch;
pub(crate) use watched::WatchedEtcd;
