//! Reads etcd's data directory: the write-ahead log (WAL), and the bbolt database.

pub(crate) mod consistency;
pub(crate) mod database;
pub(crate) mod finding;
pub(crate) mod follower;
mod format;
mod leaf;
mod page;
pub(crate) mod salvage;
pub(crate) mod search;
pub(crate) mod snapshot;
pub(crate) mod wal;

/// Returns the name of the directory, next to etcd's, in which an agent keeps the data of a cluster
/// that was replaced.
pub(crate) fn former_name(cluster: crate::base::member::ClusterId) -> String {
    format!("former-{cluster}")
}
