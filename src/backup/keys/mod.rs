//! The keys of an etcd at a moment, the difference between two moments, and the undo of that
//! difference.
//!
//! Only `continuity`, `live`, `undo` and `write` talk to the running cluster. The other modules are
//! pure, or only use files. Begin with `undo`.

mod built_in;
pub(crate) mod continuity;
pub(crate) mod deletions;
mod details;
mod edit;
mod encoding;
mod encryption;
pub(crate) mod filter;
#[cfg(test)]
mod fuzz;
mod kinds;
pub(crate) mod layout;
pub(crate) mod live;
mod names;
pub(crate) mod object;
pub(crate) mod place;
pub(crate) mod plan;
pub(crate) mod state;
#[cfg(test)]
mod tests;
pub(crate) mod trail;
pub(crate) mod undo;
pub(crate) mod usage;
pub(crate) mod write;
