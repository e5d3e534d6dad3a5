//! The inputs and the result that the steps of a recovery share.

use std::fmt;
use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use super::error::RecoveryError;
use super::index::RaftIndex;
use super::object::Part;
use super::part::PartContent;
use super::store::Store;
use super::tools::Tools;
use crate::backup::data_dir::snapshot::hash;
use crate::base::member::ClusterId;
use crate::base::text::size;
use crate::base::util::moment::TimelineId;
use crate::etcd::Minor;

/// The progress of a recovery, for the person who waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// A full snapshot is being read. Has the bytes read, and the total.
    Snapshot(u64, u64),
    /// The WAL is being replayed. Has the current index, and the last index.
    Log(RaftIndex, RaftIndex),
}

impl fmt::Display for Progress {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Snapshot(read, of) => {
                write!(formatter, "reads the full snapshot: {} of {}", size(*read), size(*of))
            }
            Self::Log(index, last) => write!(formatter, "replays the log: entry {index} of {last}"),
        }
    }
}

/// A recovered database, in a directory of its own.
#[derive(Clone, Debug)]
pub(crate) struct Recovered {
    pub database: PathBuf,
    /// Index of the last entry of the original WAL that the database contains.
    pub index: RaftIndex,
    pub revision: i64,
}

/// What the steps of one recovery work with.
pub(crate) struct Recovery<'a> {
    pub store: &'a Store,
    /// The directory of the timeline that the backups belong to. 0 for etcd-druid's backups.
    pub cluster: ClusterId,
    pub tools: &'a Tools,
    /// A directory for the files, empty at the beginning, with twice the space of the database.
    pub scratch: &'a Path,
    pub progress: &'a (dyn Fn(Progress) + Sync),
}

impl Recovery<'_> {
    /// Fails if the etcd that replays is of an older minor than `release`, which wrote the backup.
    pub(super) fn can_read(&self, release: &str) -> Result<(), RecoveryError> {
        let written = Minor::of_version(release);
        match written.filter(|written| self.tools.release.minor < *written) {
            Some(written) => Err(RecoveryError::TooOld { written, found: self.tools.release }),
            None => Ok(()),
        }
    }
}

/// Turns a database into a snapshot.
pub(crate) fn append_checksum(path: &Path) -> io::Result<()> {
    let file = File::options().read(true).append(true).open(path)?;
    (&file).write_all(hash(&file)?.as_ref())?;
    file.sync_all()
}

/// Reads a part of a cluster's WAL from a store.
pub(crate) async fn read_part(
    store: &Store,
    cluster: ClusterId,
    part: &Part,
) -> Result<PartContent, RecoveryError> {
    parse_part(cluster, part, &store.read(&part.name(cluster)).await?)
}

/// Parses a part of the WAL. Fails if its header names a cluster that `directory` can't belong to.
pub(crate) fn parse_part(
    directory: ClusterId,
    part: &Part,
    bytes: &[u8],
) -> Result<PartContent, RecoveryError> {
    let content = PartContent::read(bytes).and_then(|content| {
        let cluster = ClusterId(content.header.cluster);
        if TimelineId::for_directory(cluster, directory).is_none() {
            return Err(io::Error::other(format!("it has the WAL of cluster {cluster}")).into());
        }
        Ok(content)
    });
    content.map_err(|error| RecoveryError::Part { name: part.name(directory), error })
}

/// Creates a file that only its owner can read: a database contains every Secret.
pub(crate) fn create_private(path: &Path) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(0o600).open(path)
}
