//! Backs etcd up to an object store, and provides point-in-time recovery.
//!
//! A backup consists of full snapshots, and of the cluster's own write-ahead log (WAL) since then.
//! To recover a moment, an unmodified etcd replays the WAL on top of a snapshot. So leases, users,
//! roles and revisions are as they were.
//!
//! [`ship`] uploads a backup. For a recovery, `catalog` lists the store, `plan` chooses the
//! objects, and `prepared` carries the plan out.
//!
//! `docs/backup-format.md` describes the objects.

pub(crate) mod activity;
mod base;
pub(crate) mod catalog;
pub mod cipher;
pub mod compression;
pub(crate) mod cursor;
pub mod druid;
pub(crate) mod error;
pub(crate) mod history;
pub(crate) mod import;
pub(crate) mod interval;
pub(crate) mod keys;
mod label;
pub(crate) mod marks;
mod memory;
pub mod object;
pub(crate) mod on_demand;
pub mod part;
pub mod pending;
pub(crate) mod plan;
pub(crate) mod prepared;
pub mod replay;
mod replica;
pub mod report;
pub mod request;
pub(crate) mod rescue;
pub(crate) mod restore;
pub mod retention;
pub(crate) mod salvage;
pub(crate) mod scratch;
pub(crate) mod search;
pub mod ship;
pub mod snapshot;
pub mod store;
pub(crate) mod supervisor;
#[cfg(test)]
mod testing;
pub mod timeline;
pub mod tools;
pub(crate) mod verified;
