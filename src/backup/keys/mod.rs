//! The keys of an etcd at a moment, the difference between two moments, and how to undo it.
//!
//! | file | contents | pure |
//! |---|---|---|
//! | `encoding` | reads and replaces fields in protobuf and JSON, without a schema | yes |
//! | `names` | the names of resources in keys, and the fields that all objects have | yes |
//! | `built_in` | Kubernetes' own resources | yes |
//! | `place` | the forms of an object's key, and its control plane | yes |
//! | `object`, `details`, `encryption` | what the value of a Kubernetes object says | yes |
//! | `kinds` | the names by which kubectl knows a kind | yes |
//! | `edit` | the changes that an undo makes to a stored object | yes |
//! | `state` | the keys of one moment, without their values | but for the files |
//! | `trail` | what became of them afterwards | but for the files |
//! | `layout` | learns the prefixes of the API servers, and places each object | yes |
//! | `filter` | selects keys, and compares two moments | yes |
//! | `deletions` | finds the deletions in the history of a file | but for the file |
//! | `plan` | decides what an undo writes, and in which order | yes |
//! | `continuity` | checks that a cluster continues the history of a backup | |
//! | `live` | reads the running cluster | |
//! | `undo` | writes a plan to it | |
//! | `usage` | adds up what fills a database | but for the file |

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
