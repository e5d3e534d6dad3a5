//! Puts a snapshot file into a store, as a separate timeline.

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
    file.visit(0, |change| change.decode().map(drop)).map_err(FileError::from)?;
    let id = ClusterId(hash_prefix(&checksum));

    let catalog = Catalog::read(store).await?;
    if catalog.find(id).is_some_and(|timeline| !timeline.fulls.is_empty()) {
        return Ok(id);
    }

    let modified =
        Timestamp::try_from(file.original.metadata()?.modified()?).unwrap_or(Timestamp::MAX);
    let limit = latest_date(&catalog);
    let full =
        name_snapshot(file.position, modified.min(limit.unwrap_or_else(Timestamp::now)), &catalog);

    store.create(&Note::Imported.name(id), Bytes::new()).await?;

    let mut content = File::open(&file.database)?.take(file.size).chain(checksum.as_ref());
    let pieces = std::iter::from_fn(|| {
        progress(file.size - content.get_ref().0.limit(), file.size);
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
    let description = Metadata::new(etcd, MemberId(0), copied);
    Taken { cluster: id, full, description }.describe(store, id, None).await?;
    Ok(id)
}

/// Returns the latest time that an import may get, if the store has backups. Copying makes a file
/// look new, so the limit is before the store's newest backup. The limit is also before all backups
/// of etcd-backup-restore, whose deltas would otherwise be applied to the import.
fn latest_date(catalog: &Catalog) -> Option<Timestamp> {
    let foreign =
        catalog.foreign().into_iter().filter_map(|name| Some(druid::Snapshot::parse(&name)?.taken));
    let own = catalog.timelines.iter().filter(|timeline| !timeline.is_imported());
    let newest = own.filter_map(Timeline::end).max();
    foreign.chain(newest).min().map(|limit| limit - SignedDuration::from_secs(1))
}

fn name_snapshot(position: Position, taken: Timestamp, catalog: &Catalog) -> Full {
    let taken = Timestamp::from_second(taken.as_second().max(0)).unwrap_or_default();
    let mut full = Full::at(RaftIndex(position.index), position.revision, taken);
    while catalog.snapshots.contains_key(&full.snapshot_name()) {
        full.taken -= SignedDuration::from_secs(1);
    }
    full
}
