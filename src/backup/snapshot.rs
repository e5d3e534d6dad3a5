//! Takes full snapshots: streams a member's database into the store, compresses the stream, and
//! checks the checksum on the way.

use std::collections::VecDeque;
use std::io;
use std::num::NonZero;
use std::pin::pin;

use aws_lc_rs::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use data_encoding::HEXLOWER;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio_util::sync::CancellationToken;

use super::compression::{Block, Gzip};
use super::index::RaftIndex;
use super::note::Check;
use super::object::Full;
use super::request::V2_WARNING;
use super::store::{Store, StoreError, Upload};
use crate::base::member::{ClusterId, MemberId};
use crate::base::pb::etcdserverpb::{AlarmType, StatusResponse};
use crate::base::pb::walpb::Entry;
use crate::base::text::sha256;
use crate::base::util::time::next_second;
use crate::etcd_client::endpoint::Snapshot;
use crate::etcd_client::{Endpoint, EtcdError};

/// The version of a description.
const VERSION: u32 = 1;
/// How much is compressed in one piece, in bytes.
pub(super) const BLOCK: usize = 1024 * 1024;
/// Maximum number of cores that compress at the same time. The member on the same node needs cores,
/// too.
const CORES_MAX: usize = 4;

/// The description of a full snapshot, in JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Metadata {
    /// The version of this format. Later versions only add fields.
    pub version: u32,
    /// The release of the member that the snapshot was taken from.
    pub etcd: String,
    /// The member that the snapshot was taken from.
    pub member: MemberId,
    /// Size of the database, in bytes.
    pub size: u64,
    /// The SHA-256 of the database, in hexadecimal.
    pub sha256: String,
    /// The cluster's hash at the time of the snapshot, or soon afterwards. A recovered copy is
    /// compared with this hash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<Check>,
    /// The last request before the snapshot. A member whose WAL has this request continues the
    /// snapshot's history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<Fingerprint>,
    /// Whether the cluster had keys of the v2 API, which the snapshot lacks.
    #[serde(default, rename = "lacksV2Keys", skip_serializing_if = "std::ops::Not::not")]
    pub lacks_v2: bool,
}

impl Metadata {
    /// Describes a snapshot by what [`copy`] has returned.
    pub(super) fn new(etcd: String, member: MemberId, (size, sha256): (u64, String)) -> Self {
        let version = VERSION;
        Self { version, etcd, member, size, sha256, check: None, entry: None, lacks_v2: false }
    }
}

/// Why a full snapshot can't be taken.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotError {
    #[error(transparent)]
    Etcd(#[from] EtcdError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("the snapshot of {0} was damaged on the way: its SHA-256 is wrong")]
    Damaged(String),
    #[error(
        "etcd has raised the alarm CORRUPT, so the member's data may be wrong: replace the member \
         that etcdctl alarm list names"
    )]
    Corrupt,
    /// The snapshot can't be compressed, or was interrupted.
    #[error("can't complete the snapshot: {0}")]
    Compression(#[from] io::Error),
}

/// Identifies a WAL entry. Two histories can have the same index and term, but the hashes of their
/// requests differ, since a request's id contains its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint {
    pub(super) index: RaftIndex,
    term: u64,
    sha256: String,
}

impl Fingerprint {
    pub(super) fn from_entry(entry: &Entry) -> Self {
        Self { index: entry.raft_index(), term: entry.term, sha256: sha256(&entry.data) }
    }
}

/// A snapshot that is uploaded, but belongs to no timeline yet.
pub(super) struct Taken {
    pub(super) cluster: ClusterId,
    pub(super) full: Full,
    pub(super) description: Metadata,
}

impl Taken {
    /// Writes the snapshot's description, which adds the snapshot to the timeline in a directory.
    /// `entry` is the last request before the snapshot.
    pub(super) async fn describe(
        self,
        store: &Store,
        directory: ClusterId,
        entry: Option<Fingerprint>,
    ) -> Result<Full, SnapshotError> {
        let json = serde_json::to_vec(&Metadata { entry, ..self.description });
        store.create(&self.full.name(directory), json.map_err(io::Error::from)?.into()).await?;
        Ok(self.full)
    }
}

/// Uploads a snapshot of a member that has a quorum. If `stop` is cancelled, no part of the
/// snapshot stays in the store.
pub(super) async fn upload(
    endpoint: &Endpoint,
    store: &Store,
    stop: &CancellationToken,
) -> Result<Taken, SnapshotError> {
    endpoint.confirm_quorum().await?;
    let lacks_v2 = Box::pin(endpoint.has_v2_keys()).await;
    if lacks_v2 {
        tracing::warn!("{V2_WARNING}");
    }

    let before = status_if_intact(endpoint).await?;
    let header = before
        .header
        .ok_or_else(|| EtcdError::unexpected_answer(endpoint.url(), "a status without a header"))?;
    let mut snapshot = endpoint.snapshot().await?;

    // Once the first piece arrives, etcd has chosen the state of the snapshot. So its last entry
    // lies between the applied indices before the request and now.
    let first = snapshot.next().await?.unwrap_or_default();
    let taken = now_in_seconds();
    let min_index = RaftIndex(before.raft_applied_index);
    let max_index = RaftIndex(endpoint.status().await?.raft_applied_index);
    let full = Full { min_index, max_index, revision: header.revision, taken };

    let mut upload = store.upload(&full.snapshot_name())?;
    let copied = stop.run_until_cancelled(Box::pin(async {
        let rest = stream::try_unfold(snapshot, |mut snapshot: Snapshot| async {
            Ok(snapshot.next().await?.map(|piece| (piece, snapshot)))
        });
        let copied =
            copy(stream::iter([Ok(first)]).chain(rest), &mut upload, endpoint.url()).await?;

        // The snapshot contains this revision, so `backup verify` can compare the hash without any
        // WAL. A member answers nothing while it hashes, but is quick now: the snapshot has just
        // filled the page cache.
        let hash = endpoint.hash(header.revision).await;
        status_if_intact(endpoint).await?;
        Ok::<_, SnapshotError>((copied, hash))
    }));

    let stopped = || Err(io::Error::other("the backup is stopping").into());
    let (copied, hash) = match copied.await.unwrap_or_else(stopped) {
        Ok(copied) => copied,
        Err(error) => {
            upload.abort().await;
            return Err(error);
        }
    };

    if !upload.finish_if_new().await? {
        return Err(
            io::Error::other("another member has just taken one of the same revision").into()
        );
    }

    let hash = hash.inspect_err(
        |error| tracing::info!(fault = %error, "this snapshot has no hash to be compared with"),
    );
    let check = hash.ok().map(|hash| Check { index: min_index, hash });
    let member = MemberId(header.member_id);
    let description = Metadata { check, lacks_v2, ..Metadata::new(before.version, member, copied) };
    Ok(Taken { cluster: ClusterId(header.cluster_id), full, description })
}

/// Returns a member's status, unless the alarm `CORRUPT` is raised. The alarm doesn't always
/// say which member is wrong, so it counts for all.
async fn status_if_intact(endpoint: &Endpoint) -> Result<StatusResponse, SnapshotError> {
    let status = endpoint.status().await?;
    if status.errors.iter().any(|error| error.contains(AlarmType::Corrupt.as_str_name())) {
        return Err(SnapshotError::Corrupt);
    }
    Ok(status)
}

/// Returns the current time in seconds. The time is rounded up, so that a snapshot's content
/// existed at that time.
pub(crate) fn now_in_seconds() -> Timestamp {
    next_second(Timestamp::now())
}

/// Compresses a snapshot into an upload, and verifies its checksum. Returns the size and the
/// checksum of its database. `url` names the snapshot's source in an error.
pub(super) async fn copy(
    pieces: impl Stream<Item = Result<Vec<u8>, SnapshotError>>,
    upload: &mut Upload,
    url: &str,
) -> Result<(u64, String), SnapshotError> {
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get).min(CORES_MAX);
    let mut blocks: VecDeque<JoinHandle<io::Result<Block>>> = VecDeque::new();
    let mut gzip = Gzip::default();
    let mut checked = Checked::new();
    let mut plain = Vec::new();
    let mut pieces = pin!(pieces);
    upload.write(&Gzip::HEADER).await?;

    let mut is_last = false;
    while !is_last {
        match pieces.try_next().await? {
            Some(piece) => plain.extend(piece),
            None => is_last = true,
        }

        if plain.len() >= BLOCK || is_last {
            checked.update(&plain);
            let block = std::mem::take(&mut plain);
            blocks.push_back(spawn_blocking(move || Block::compress(&block)));
        }

        while (is_last || blocks.len() > cores)
            && let Some(block) = blocks.pop_front()
        {
            let block = block.await.map_err(io::Error::from)?;
            upload.write(&gzip.add(block?)).await?;
        }
    }

    let copied = checked.finish().ok_or_else(|| SnapshotError::Damaged(url.to_owned()))?;
    upload.write(&gzip.finish()).await?;
    Ok(copied)
}

/// Returns the hash of what the member contains now.
pub(super) async fn check(
    endpoint: &Endpoint,
    database: std::path::PathBuf,
) -> Result<Check, SnapshotError> {
    // Reads the database into the page cache. Otherwise the member would answer nothing while the
    // hash reads a cold database page by page.
    let read = move || io::copy(&mut std::fs::File::open(database)?, &mut io::sink());
    let cached = spawn_blocking(read).await.map_err(io::Error::from).flatten();
    cached.map_err(|error| EtcdError::of_setup(endpoint.url(), &error))?;

    let revision = status_if_intact(endpoint).await?.header.map_or(0, |header| header.revision);
    let hash = endpoint.hash(revision).await?;
    Ok(Check { index: RaftIndex(status_if_intact(endpoint).await?.raft_applied_index), hash })
}

/// Computes the checksum of a database that is followed by its checksum.
pub(crate) struct Checked {
    context: Context,
    /// The last bytes so far. At the end of the input, these bytes are the checksum.
    last: Vec<u8>,
    size: u64,
}

impl Checked {
    pub(crate) fn new() -> Self {
        Self { context: Context::new(&SHA256), last: Vec::new(), size: 0 }
    }

    pub(crate) fn update(&mut self, bytes: &[u8]) {
        self.last.extend(bytes);
        let length = self.last.len().saturating_sub(SHA256_OUTPUT_LEN);
        let database = self.last.drain(..length);
        self.context.update(database.as_slice());
        self.size += length as u64;
    }

    /// Returns the size and the checksum of the database, or `None` if the checksum is wrong.
    pub(crate) fn finish(self) -> Option<(u64, String)> {
        let computed = self.context.finish();
        (computed.as_ref() == self.last).then(|| (self.size, HEXLOWER.encode(&self.last)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_descriptions_are_written_as_they_are_read() {
        let first = include_str!("../../tests/compat/0.1.0/backup-full.json").trim_end();
        let more = r#","entry":{"index":8,"term":2,"sha256":"5d"},"lacksV2Keys":true}"#;
        for text in [first.to_owned(), first.strip_suffix('}').unwrap().to_owned() + more] {
            let read: Metadata = serde_json::from_str(&text).unwrap();
            assert_eq!(serde_json::to_string(&read).unwrap(), text);
        }
    }

    #[test]
    fn checksum_follows_the_database() {
        let database = vec![7_u8; 4096];
        let expected = sha256(&database);
        let sum = HEXLOWER.decode(expected.as_bytes()).unwrap();
        let whole = [database, sum].concat();

        for length in [1, 31, 32, 33, 4096, 9999] {
            let mut checked = Checked::new();
            whole.chunks(length).for_each(|bytes| checked.update(bytes));
            assert_eq!(
                checked.finish(),
                Some((4096, expected.clone())),
                "pieces of {length} bytes"
            );
        }

        for damaged in [&whole[..whole.len() - 1], &whole[1..], &[]] {
            let mut checked = Checked::new();
            checked.update(damaged);
            assert_eq!(checked.finish(), None);
        }
    }
}
