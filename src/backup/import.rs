//! Carries out `backup import`: puts a snapshot file into a store, as a timeline of its own.

use std::fs::File;
use std::io::{self, Read as _};

use bytes::Bytes;
use futures_util::stream;
use jiff::{SignedDuration, Timestamp};

use super::catalog::Catalog;
use super::druid;
use super::index::RaftIndex;
use super::note::Note;
use super::object::Full;
use super::snapshot::{BLOCK, Metadata, SnapshotError, Taken, copy};
use super::store::{Store, StoreError};
use super::timeline::Timeline;
use crate::backup::data_dir::database::{self, Position};
use crate::backup::data_dir::snapshot::{Changes as _, FileError, SnapshotFile};
use crate::base::member::{ClusterId, MemberId};
use crate::base::text::hash_prefix;

/// Why a snapshot isn't imported.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ImportError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("can't read the snapshot: {0}")]
    Read(#[from] io::Error),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Upload(#[from] SnapshotError),
    #[error("the store has just got another snapshot of that revision: run the command again")]
    Taken,
}

/// Imports a snapshot, and returns the id that selects the snapshot. A snapshot doesn't name its
/// cluster, so the id is derived from the checksum.
pub(crate) async fn import(
    file: &SnapshotFile,
    store: &Store,
    progress: &dyn Fn(u64, u64),
) -> Result<ClusterId, ImportError> {
    let checksum = file.checksum()?;
    // Decodes every change, to reject a damaged file before anything is written.
    file.visit(0, |change| change.decode().map(drop)).map_err(FileError::from)?;
    let id = ClusterId(hash_prefix(&checksum));

    let catalog = Catalog::read(store).await?;
    let is_already_imported = catalog.find(id).is_some_and(|timeline| !timeline.fulls.is_empty());
    if is_already_imported {
        return Ok(id);
    }

    let modified =
        Timestamp::try_from(file.original.metadata()?.modified()?).unwrap_or(Timestamp::MAX);
    let latest = latest_allowed_time(&catalog).unwrap_or_else(Timestamp::now);
    let full = name_snapshot(file.position, modified.min(latest), &catalog);

    store.create(&Note::Imported.name(id), Bytes::new()).await?;

    // A snapshot is the database, followed by its checksum.
    let mut content = File::open(&file.database)?.take(file.size).chain(checksum.as_ref());
    let pieces = std::iter::from_fn(|| {
        let unread = content.get_ref().0.limit();
        progress(file.size - unread, file.size);
        let mut piece = Vec::with_capacity(BLOCK);
        let read = content.by_ref().take(BLOCK as u64).read_to_end(&mut piece);
        read.map(|length| (length > 0).then_some(piece)).map_err(Into::into).transpose()
    });

    let mut upload = store.upload(&full.snapshot_name())?;
    let copied =
        match copy(stream::iter(pieces), &mut upload, &file.original.to_string_lossy()).await {
            Ok(copied) => copied,
            Err(error) => {
                upload.abort().await;
                return Err(error.into());
            }
        };

    if !upload.finish_if_new().await? {
        return Err(ImportError::Taken);
    }

    let etcd = database::cluster_version(&file.database).ok().flatten().unwrap_or_default();
    let unknown_member = MemberId(0);
    let description = Metadata::new(etcd, unknown_member, copied);
    Taken { cluster: id, full, description }.describe(store, id, None).await?;
    Ok(id)
}

/// Returns the latest time that an imported snapshot may be dated with. `None` if the store has no
/// backups other than imports.
///
/// The file's own time is unreliable, since copying makes a file look new. So the import is dated
/// before the newest backup of our timelines. It is also dated before all backups of
/// etcd-backup-restore, whose deltas would otherwise be applied to it.
fn latest_allowed_time(catalog: &Catalog) -> Option<Timestamp> {
    let foreign = catalog
        .druid_snapshot_names()
        .into_iter()
        .filter_map(|name| Some(druid::Snapshot::parse(&name)?.taken));
    let own = catalog.timelines.iter().filter(|timeline| !timeline.is_imported());
    let newest = own.filter_map(Timeline::end).max();
    foreign.chain(newest).min().map(|limit| limit - SignedDuration::from_secs(1))
}

/// Returns a snapshot whose name the store doesn't have yet. The name contains the time, which goes
/// back second by second until the name is free.
fn name_snapshot(position: Position, taken: Timestamp, catalog: &Catalog) -> Full {
    let taken = Timestamp::from_second(taken.as_second().max(0)).unwrap_or_default();
    let mut full = Full::at(RaftIndex(position.index), position.revision, taken);
    while catalog.snapshots.contains_key(&full.snapshot_name()) {
        full.taken -= SignedDuration::from_secs(1);
    }
    full
}
