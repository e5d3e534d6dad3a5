//! Downloads and checks the full snapshot that a recovery starts from.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use bytes::Bytes;
use futures_util::stream::{BoxStream, StreamExt as _};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::task::spawn_blocking;

use super::compression::Decoder;
use super::error::RecoveryError;
use super::index::RaftIndex;
use super::object::Full;
use super::replay::{Progress, Recovered, Recovery, create_private};
use super::snapshot::{Checked, Metadata};
use super::store::{Store, StoreError};
use crate::backup::data_dir::database::{self, Position};
use crate::base::member::ClusterId;

/// How many compressed bytes are decompressed at once. The number is small, since a database's free
/// pages take a thousand times the memory once they are decompressed.
const PIECE_BYTES: usize = 16 * 1024;
/// Number of pieces that wait between two threads.
const QUEUE_LENGTH: usize = 2;

/// Reads the JSON object that describes a full snapshot, with its size and checksum. `directory` is
/// the id under which the store has the snapshot's timeline.
pub(super) async fn read_description(
    store: &Store,
    directory: ClusterId,
    full: &Full,
) -> Result<Metadata, RecoveryError> {
    let name = full.name(directory);
    let parsed = serde_json::from_slice(&store.read(&name).await?);
    parsed.map_err(|error| RecoveryError::Part { name, error: io::Error::from(error).into() })
}

impl Recovery<'_> {
    /// Downloads a snapshot of this timeline.
    pub(super) async fn download_full(
        &self,
        full: &Full,
    ) -> Result<(Recovered, Metadata), RecoveryError> {
        let name = full.snapshot_name();
        let (description, stream) = tokio::join!(
            read_description(self.store, self.cluster, full),
            self.store.stream(&name)
        );
        let description = description?;
        self.can_read(&description.etcd)?;

        let (mut base, sha256) = self.save(&name, stream?, description.size).await?;
        // Members that take a snapshot of one revision in the same second use the same object name,
        // for different bytes. So accept another checksum than the described one if the database
        // has about the described index and revision. `save` has shown that the file is intact.
        let highest_index = full.max_index + 1;
        let revisions_apart_max = highest_index.entries_since(full.min_index);
        let has_described_position = (full.min_index..=highest_index).contains(&base.index)
            && base.revision.abs_diff(full.revision) <= revisions_apart_max;
        if sha256 != description.sha256 && !has_described_position {
            return Err(RecoveryError::Snapshot(name));
        }

        // A database's own index omits the last entries if these entries changed no key.
        base.index = base.index.max(full.min_index);
        Ok((base, description))
    }

    /// Downloads a snapshot that has no description.
    pub(super) async fn download(&self, name: &str) -> Result<Recovered, RecoveryError> {
        // The database's size is unknown, so the check for free space is skipped.
        let database_bytes = 0;
        let (base, _) = self.save(name, self.store.stream(name).await?, database_bytes).await?;
        Ok(base)
    }

    /// Decompresses a download of `size` bytes into the scratch directory, and verifies the SHA-256
    /// at the snapshot's end. Returns the database and that checksum.
    async fn save(
        &self,
        name: &str,
        (size, mut pieces): (u64, BoxStream<'static, Result<Bytes, StoreError>>),
        database_bytes: u64,
    ) -> Result<(Recovered, String), RecoveryError> {
        let path = self.scratch.join("base.db");
        let write = |cause| RecoveryError::Write { path: path.clone(), cause };

        // An earlier attempt with another snapshot may have left the file.
        let _ = fs::remove_file(&path);
        check_space(self.scratch, database_bytes)?;

        let decoder = Decoder::of(name);
        let file = create_private(&path).map_err(write)?;
        // Three stages run at once: this task downloads, one thread decompresses, and one writes.
        let (to_decode, compressed) = channel(QUEUE_LENGTH);
        let (to_write, plain) = channel(QUEUE_LENGTH);
        let unpacked = spawn_blocking(move || decode(decoder, compressed, &to_write));
        let written = spawn_blocking(move || write_database(file, plain));

        let mut read = 0;
        while let Some(piece) = pieces.next().await.transpose()? {
            read += piece.len() as u64;
            (self.progress)(Progress::Snapshot(read.min(size), size));
            // The send fails if one of the threads has failed, whose error is returned below.
            if to_decode.send(piece).await.is_err() {
                break;
            }
        }

        drop(to_decode);
        let unpacked = unpacked.await?;
        let written = written.await?.map_err(write)?;
        let (Ok(()), Some(sha256)) = (unpacked, written) else {
            return Err(RecoveryError::Snapshot(name.to_owned()));
        };

        let Position { index, revision } = database::position(&path)?;
        Ok((Recovered { database: path, index: RaftIndex(index), revision }, sha256))
    }
}

/// Checks that there is space for two copies of a database of this size, which a recovery needs at
/// the same time.
pub(super) fn check_space(scratch: &Path, database: u64) -> Result<(), RecoveryError> {
    let needed = database.saturating_mul(2);
    // If the system doesn't know its free space, the recovery may still succeed.
    let Ok(statistics) = rustix::fs::statvfs(scratch) else { return Ok(()) };
    let free = statistics.f_bavail.saturating_mul(statistics.f_frsize);
    if free < needed {
        Err(RecoveryError::Space { path: scratch.to_owned(), free, needed })
    } else {
        Ok(())
    }
}

fn decode(
    mut decoder: Decoder,
    mut compressed: Receiver<Bytes>,
    plain: &Sender<Vec<u8>>,
) -> io::Result<()> {
    while let Some(bytes) = compressed.blocking_recv() {
        for piece in bytes.chunks(PIECE_BYTES) {
            plain.blocking_send(decoder.decode(piece)?).map_err(io::Error::other)?;
        }
    }
    plain.blocking_send(decoder.finish()?).map_err(io::Error::other)
}

/// Writes a snapshot without its trailing checksum. Returns the checksum, or `None` if the checksum
/// is wrong.
fn write_database(mut file: File, mut plain: Receiver<Vec<u8>>) -> io::Result<Option<String>> {
    let mut checked = Checked::new();
    while let Some(bytes) = plain.blocking_recv() {
        checked.update(&bytes);
        file.write_all(&bytes)?;
    }
    checked.finish().map(|(length, sha256)| file.set_len(length).map(|()| sha256)).transpose()
}
