//! Backs etcd up and recovers a point in time: a member's snapshots and WAL → an object store → a
//! plan → a data directory.
//!
//! A backup consists of full snapshots, and of the cluster's own write-ahead log (WAL) since then.
//! To recover a moment, an unmodified etcd replays the WAL on top of a snapshot. So leases, users,
//! roles and revisions are as they were.
//!
//! [`ship`] uploads a backup. For a recovery, `catalog` lists the store, `plan` chooses the
//! objects, and `prepared` carries the plan out. A store can have the backups of several clusters:
//! each history is a [`timeline`], and [`lineage`] says which one a recovery uses.
//!
//! `docs/backup-format.md` describes the objects.

pub(crate) mod activity;
mod base;
pub(crate) mod catalog;
pub(crate) mod cipher;
pub(crate) mod compression;
pub(crate) mod cursor;
pub(crate) mod data_dir;
pub(crate) mod druid;
pub(crate) mod error;
mod expiry;
pub(crate) mod import;
pub(crate) mod index;
pub(crate) mod interval;
pub(crate) mod keys;
pub(crate) mod lineage;
pub(crate) mod listing;
pub(crate) mod marks;
mod memory;
pub(crate) mod note;
pub(crate) mod object;
pub(crate) mod on_demand;
pub(crate) mod origin;
pub(crate) mod part;
pub(crate) mod pending;
pub(crate) mod plan;
pub(crate) mod prepared;
pub(crate) mod readiness;
pub(crate) mod replay;
mod replica;
pub(crate) mod report;
pub(crate) mod request;
pub(crate) mod rescue;
pub(crate) mod restore;
pub(crate) mod retention;
pub(crate) mod runs;
pub(crate) mod salvage;
pub(crate) mod scratch;
pub(crate) mod search;
pub(crate) mod ship;
pub(crate) mod snapshot;
pub(crate) mod store;
mod stored_notes;
pub(crate) mod supervisor;
#[cfg(test)]
mod testing;
pub(crate) mod timeline;
pub(crate) mod tools;
pub(crate) mod verified;
