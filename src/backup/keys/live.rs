//! Reads the keys and the history of the running cluster.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;

use super::state::{Keys, KeysError, Reader, State};
use super::trail::Trail;
use crate::backup::data_dir::snapshot::SnapshotFile;
use crate::base::member::ClusterId;
use crate::base::pb::etcdserverpb::AlarmType;
use crate::base::text::tail;
use crate::etcd_client::watch::{WatchEvent, WatchEvents};
use crate::etcd_client::{Endpoint, EtcdError, Kind};

/// Maximum number of revisions that a watch goes back. etcd reads all these revisions again for
/// each thousand that it sends, and blocks writes meanwhile.
pub(super) const WATCHED_REVISIONS_MAX: i64 = 10_000;

/// Receives how much of a stage is done, and the total.
pub(crate) type Progress<'a> = &'a dyn Fn(Stage, u64, u64);

/// What progress counts.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Stage {
    Keys,
    SnapshotBytes,
    Writes,
}

/// A member that has a quorum.
#[derive(Debug)]
pub(crate) struct Running {
    pub(super) endpoint: Endpoint,
    pub(crate) cluster: ClusterId,
}

impl Running {
    /// Returns the first endpoint that has a quorum, or the errors of all endpoints.
    pub(crate) async fn find(endpoints: Vec<Endpoint>) -> Result<Self, Vec<EtcdError>> {
        let mut errors = Vec::new();
        for endpoint in endpoints {
            match endpoint.cluster_with_quorum().await {
                Ok(cluster) => return Ok(Self { endpoint, cluster }),
                Err(error) => errors.push(error),
            }
        }
        Err(errors)
    }

    /// Fails while the alarm CORRUPT is raised. etcd then rejects writes, but still answers reads
    /// with values that may be wrong.
    pub(super) async fn refuse_corrupt(&self) -> Result<(), KeysError> {
        let alarms = self.endpoint.alarms().await?;
        if alarms.iter().any(|alarm| alarm.kind == AlarmType::Corrupt.as_str_name()) {
            return Err(KeysError::Corrupt);
        }
        Ok(())
    }

    /// Reads the keys with a prefix, page by page. The pages needn't have one revision, since each
    /// write of an undo has its own conditions.
    pub(crate) async fn read(
        &self,
        reader: Reader<'_>,
        prefix: &[u8],
        progress: Progress<'_>,
    ) -> Result<State, KeysError> {
        self.refuse_corrupt().await?;
        let mut keys = Keys::new();
        let mut next = prefix.to_vec();
        loop {
            let page = self.endpoint.page(&next, prefix).await?;
            let done = keys.len() as u64;
            progress(Stage::Keys, done, done.saturating_add_signed(page.count));
            for pair in &page.pairs {
                keys.insert(pair.key.clone(), reader.version(pair.into())?);
            }

            match page.pairs.last() {
                Some(last) if page.more => next = [&last.key[..], &[0]].concat(),
                _ => return Ok(State { keys, revision: page.header.revision, ..State::default() }),
            }
        }
    }

    /// Saves a snapshot in `scratch`, which other users must not be able to read.
    pub(super) async fn snapshot(
        &self,
        scratch: &Path,
        progress: Progress<'_>,
    ) -> Result<SnapshotFile, KeysError> {
        self.refuse_corrupt().await?;
        let size = self.endpoint.status().await.map_err(explain_denial)?.db_size.unsigned_abs();
        let path = scratch.join("running.db");
        let mut file = File::create_new(&path).map_err(KeysError::Scratch)?;

        let mut pieces = self.endpoint.snapshot().await.map_err(explain_denial)?;
        let mut done = 0;
        while let Some(piece) = pieces.next().await.map_err(explain_denial)? {
            file.write_all(&piece).map_err(KeysError::Scratch)?;
            done += piece.len() as u64;
            progress(Stage::SnapshotBytes, done.min(size), size);
        }

        let snapshot = SnapshotFile::open(&path, scratch)?;
        snapshot.verify()?;
        Ok(snapshot)
    }

    /// Continues a trail, the record of what became of the keys, up to the revision `until`. Uses a
    /// watch, and skips the revisions that the cluster has compacted.
    pub(super) async fn watch(
        &self,
        trail: &mut Trail,
        reader: Reader<'_>,
        until: i64,
    ) -> Result<(), KeysError> {
        'watch: while trail.end.revision < until {
            // A watch that starts exactly at the compacted revision misses a deletion there, in
            // some etcd releases. So if the trail's end is compacted, start at that end: etcd then
            // refuses the watch and names the compacted revision, which the trail skips to.
            let is_compacted = self.endpoint.is_compacted(trail.end.revision).await;
            let start = trail.end.revision + i64::from(!is_compacted);
            // After a gap, the trail lacks keys, and learns them from the events' previous
            // versions.
            let wants_previous = trail.has_gap;
            let mut watch = self.endpoint.watch_all(start, wants_previous).await?;
            while trail.end.revision < until {
                let WatchEvents { changes, canceled, compact_revision, cancel_reason } =
                    watch.next().await?;
                if compact_revision > trail.end.revision {
                    trail.skip_to(compact_revision);
                    continue 'watch;
                }
                if canceled {
                    return Err(KeysError::NoWatch(tail(&cancel_reason)));
                }

                for WatchEvent { is_deletion, pair, previous } in changes {
                    if pair.mod_revision > until {
                        return Ok(());
                    }

                    trail.forget_if_outdated(&pair.key, pair.mod_revision);
                    if let Some(previous) = previous
                        && !trail.end.keys.contains_key(&previous.key)
                    {
                        trail.put(pair.key.clone(), reader.version((&previous).into())?);
                    }

                    trail.end.revision = pair.mod_revision;
                    if is_deletion {
                        trail.delete(pair.key);
                    } else {
                        trail.put(pair.key.clone(), reader.version((&pair).into())?);
                    }
                }
            }
        }

        Ok(())
    }
}

fn explain_denial(error: EtcdError) -> KeysError {
    if error.is(Kind::PermissionDenied) { KeysError::NoSnapshot } else { error.into() }
}
