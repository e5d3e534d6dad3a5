//! Reads etcd's data directory: its write-ahead log and its database.
//!
//! | file | what is in it |
//! |---|---|
//! | `wal` | which member a log belongs to, how far it goes, and its records |
//! | `follower` | reads the entries of a log while etcd writes them |
//! | `append` | appends entries to the log of a stopped member |
//! | `page` | the format of a database's pages |
//! | `leaf` | the format of the changes in them |
//! | `database` | how far a database or a snapshot goes, and its keys |
//! | `salvage` | reads what is left of a damaged database, and writes it to a new one |
//! | `format` | tells what a file is, and unpacks it |
//! | `search` | finds the databases in a directory |
//! | `owner` | which pod has written a volume |
//! | `snapshot` | opens the file that a person has |
//! | `witness` | holds it against the WAL and the other files of its member |
//! | `doubt` | what those can say against it |

pub mod append;
pub mod database;
pub(crate) mod doubt;
pub mod follower;
mod format;
mod leaf;
pub(crate) mod owner;
mod page;
pub(crate) mod salvage;
pub(crate) mod search;
pub(crate) mod snapshot;
pub mod wal;
pub(crate) mod witness;

/// Returns the name of the directory, next to etcd's, in which an agent keeps the data of a cluster that was replaced.
pub(crate) fn former_name(cluster: crate::member::ClusterId) -> String {
    format!("former-{cluster}")
}
