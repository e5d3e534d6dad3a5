//! The keys of an etcd at a moment, the difference between two moments, and how to undo it.
//!
//! | file | contents | pure |
//! |---|---|---|
//! | `state` | the keys of one moment, without their values | but for the file with values |
//! | `object` | what the key and the value of a Kubernetes object say | yes |
//! | `filter` | selects keys, and compares two moments | yes |
//! | `plan` | decides what an undo writes, and in which order | yes |
//! | `live` | reads the running cluster, and writes a plan to it | |

pub(crate) mod filter;
pub(crate) mod live;
pub(crate) mod object;
pub(crate) mod plan;
pub(crate) mod state;
#[cfg(test)]
mod tests;
