//! Reads etcd's data directory: its write-ahead log and its database.
//!
//! | file | what is in it |
//! |---|---|
//! | `wal` | which member a log belongs to, how far it goes, and its records |
//! | `follower` | reads the entries of a log while etcd writes them |
//! | `append` | appends entries to the log of a stopped member |
//! | `database` | how far a database or a snapshot goes, and its keys |
//! | `snapshot` | finds the database in a file or a directory that a person has |

pub mod append;
pub mod database;
pub mod follower;
pub(crate) mod snapshot;
pub mod wal;

/// Returns the name of the directory, next to etcd's, in which an agent keeps the data of a cluster that was replaced.
pub(crate) fn former_name(cluster: crate::member::ClusterId) -> String {
    format!("former-{cluster}")
}
