//! Backs etcd up to an object store, and recovers it as it was at any moment.
//!
//! A backup consists of full snapshots, and of the cluster's own log since then. To recover a moment, an unmodified etcd
//! replays the log on top of a snapshot. So leases, users, roles and revisions are as they were.
//!
//! | file | what is in it | pure |
//! |---|---|---|
//! | `object`, `label` | the names of objects in a store, which say what they contain | yes |
//! | `druid` | the backups that etcd-backup-restore writes for etcd-druid | yes |
//! | `compression`, `cipher` | the compression and the encryption of objects | yes |
//! | `part`, `marks` | the format of a part of the WAL, and how a time is found in it | yes |
//! | `timeline`, `history` | the objects of one timeline, and the periods that they cover | yes |
//! | `catalog` | all timelines of a store | but for the listing |
//! | `moment` | a moment to recover, as text | yes |
//! | `plan` | turns a catalog and a moment into a plan, or a refusal | yes |
//! | `retention` | which objects are no longer needed | yes |
//! | `pending` | what isn't in the store yet, and which member uploads it | yes |
//! | `request` | the requests in a WAL: which can be replayed, and how they are shown | yes |
//! | `store` | S3, Azure, Google Cloud Storage and directories, and the credentials for them | |
//! | `snapshot` | takes full snapshots | |
//! | `on_demand` | requests a full snapshot through the store, and waits for it | |
//! | `import` | puts a snapshot file into a store | |
//! | `ship` | uploads the WAL while etcd writes it | |
//! | `report` | reports the state of a backup in a pod | |
//! | `supervisor` | starts the backup process of a pod again when it exits | |
//! | `memory` | finds how much memory a process may use | |
//! | `scratch` | the directory for the files of a recovery | |
//! | `prepared` | carries a plan out | |
//! | `replay`, `base`, `cursor` | its steps: download a snapshot, and replay the WAL | |
//! | `replica`, `tools` | the etcd that applies the WAL, and etcdutl | |
//! | `interval` | reads the databases of two moments | |
//! | `keys` | the keys of a moment, the difference between two, how to undo it, and what fills a database | |
//! | `search` | finds the requests around a time | |
//! | `activity` | counts writes and deletions over time | |
//! | `salvage` | recovers from a member's data directory instead of a store | |
//! | `rescue` | does so if that directory is damaged: chooses its best database, and says what is missing | |
//! | `restore` | creates the data directory of the new cluster | |
//! | `verified` | recovers everything, and compares it with the cluster's hashes | |
//! | `compat`, `recover`, `verify` | released names, as adapters | |
//!
//! `docs/backup-format.md` describes the objects.

pub(crate) mod activity;
mod base;
pub(crate) mod catalog;
pub mod cipher;
mod compat;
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
pub mod moment;
pub mod object;
pub(crate) mod on_demand;
pub mod part;
pub mod pending;
pub(crate) mod plan;
pub(crate) mod prepared;
pub mod recover;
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
pub mod timeline;
pub mod tools;
pub(crate) mod verified;
pub mod verify;
