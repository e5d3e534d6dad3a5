//! Replays a timeline's WAL on a snapshot's database, by sending the requests to a temporary etcd,
//! the `Replica`.
//!
//! The store has the WAL in *parts*, one object each. Next to its entries, a part has *marks*: the
//! applied index and the revision that the cluster had at some time. They verify the replay.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::error::RecoveryError;
use super::index::RaftIndex;
use super::marks::revisions_at;
use super::object::{Full, Part};
use super::part::PartError;
use super::plan::PlanBlocker;
use super::replay::{Progress, Recovered, Recovery, parse_part};
use super::replica::Replica;
use super::request::{is_compaction, is_replayed, is_v2_write};
use super::snapshot::Fingerprint;
use super::store::{AHEAD, Prefetch, Store};
use super::timeline::Timeline;
use super::tools::Tools;
use crate::backup::data_dir::database;
use crate::base::pb::backuppb::Mark;
use crate::base::pb::backuppb::record::Content;
use crate::base::pb::walpb::Entry;
use crate::base::util::moment::Target;
use crate::etcd_client::endpoint::KeyHash;

/// A database in the scratch directory. etcd is started on the database with the first request.
pub(super) struct ScratchDatabase<'r> {
    tools: &'r Tools,
    scratch: &'r Path,
    file: PathBuf,
    replica: Option<Replica>,
}

impl<'r> ScratchDatabase<'r> {
    pub(super) const fn new(tools: &'r Tools, scratch: &'r Path, file: PathBuf) -> Self {
        Self { tools, scratch, file, replica: None }
    }

    async fn replica(&mut self) -> Result<&mut Replica, RecoveryError> {
        let replica = if let Some(replica) = self.replica.take() {
            replica
        } else {
            let replica = Replica::start(self.tools, &self.file, &self.data()).await?;
            // The data directory has a copy.
            fs::remove_file(&self.file)
                .map_err(|cause| RecoveryError::Write { path: self.file.clone(), cause })?;
            replica
        };
        Ok(self.replica.insert(replica))
    }

    fn path(&self) -> PathBuf {
        self.replica.as_ref().map_or_else(|| self.file.clone(), Replica::database)
    }

    fn data(&self) -> PathBuf {
        self.scratch.join("replay")
    }

    pub(super) async fn apply(&mut self, request: Vec<u8>) -> Result<(), RecoveryError> {
        Ok(self.replica().await?.apply(request).await?)
    }

    /// Waits until the database contains every request. Returns the current and the compacted
    /// revision.
    async fn revisions(&mut self) -> Result<(i64, i64), RecoveryError> {
        let path = self.path();
        if let Some(replica) = &mut self.replica {
            replica.flush().await?;
        }

        // A compaction may still move pages, so that a single read can fail or mislead. Read until
        // two results in a row agree, or else return the last result.
        let read = || Ok((database::position(&path)?.revision, database::compacted(&path)?));
        let mut before: Result<_, RecoveryError> = read();
        for _ in 0..20 {
            match (before, read()) {
                (Ok(before), Ok(now)) if before == now => return Ok(now),
                (_, now) => before = now,
            }
        }

        before
    }

    /// Clears the alarms, which belong to members that no longer exist, and stops etcd. Returns the
    /// file and its revision.
    pub(super) async fn finish(mut self) -> Result<(PathBuf, i64), RecoveryError> {
        if self.replica.is_some() || !database::alarms(&self.file)?.is_empty() {
            self.replica().await?.clear_alarms().await?;
        }

        if let Some(replica) = self.replica.take() {
            let replayed = replica.database();
            let data = self.data();
            replica.stop().await?;
            let moved = fs::rename(replayed, &self.file).and_then(|()| fs::remove_dir_all(&data));
            moved.map_err(|cause| RecoveryError::Write { path: data, cause })?;
        }

        let revision = database::position(&self.file)?.revision;
        Ok((self.file, revision))
    }
}

/// Starts to fetch parts of a timeline.
pub(crate) fn prefetch<'p>(
    store: &Store,
    timeline: &Timeline,
    parts: impl IntoIterator<Item = &'p Part>,
) -> Prefetch {
    // A part of unknown size is fetched alone.
    let size = |part: &Part| timeline.sizes.get(part).copied().unwrap_or(AHEAD);
    let objects = parts.into_iter().map(|part| (part.name(timeline.directory()), size(part)));
    Prefetch::start(store, objects)
}

/// Returns the parts with the entries from after a snapshot up to `last`.
pub(crate) fn parts_until(timeline: &Timeline, full: &Full, last: Option<RaftIndex>) -> Vec<Part> {
    let mut parts = timeline.chain(full);
    parts.retain(|part| {
        part.has_entries()
            && part.last > full.min_index
            && last.is_none_or(|last| part.first <= last)
    });
    parts
}

/// The WAL after a snapshot, with the downloads of its parts.
pub(super) struct Wal {
    /// The last entry that the replay reaches.
    last: RaftIndex,
    /// The parts that aren't read yet. `fetched` has their content.
    parts: VecDeque<Part>,
    fetched: Prefetch,
}

impl Wal {
    /// Starts to fetch. `last` is the last entry that will be needed, if known.
    pub(super) fn fetch(
        store: &Store,
        timeline: &Timeline,
        full: &Full,
        last: Option<RaftIndex>,
    ) -> Self {
        let parts = parts_until(timeline, full, last);
        let last = last.unwrap_or_else(|| timeline.reach(full).last);
        Self { last, fetched: prefetch(store, timeline, &parts), parts: parts.into() }
    }
}

/// A callback that gets the database's file before each replayed compaction, to read the old
/// revisions while they still exist.
pub(crate) type CompactionHook<'h> = &'h (dyn Fn(&Path) -> io::Result<()> + Sync);

/// A database, and the WAL that follows the database's last entry.
pub(super) struct Cursor<'r> {
    recovery: &'r Recovery<'r>,
    database: ScratchDatabase<'r>,
    /// The last entry that the database contains.
    pub(super) index: RaftIndex,
    wal: Wal,
    /// The rest of the part that was read last.
    entries: VecDeque<Entry>,
    /// The entries of the last read part that the next part repeats.
    overlap: Vec<Fingerprint>,
    /// The parts that were read, each with its marks.
    pub(super) read: Vec<(Part, Vec<Mark>)>,
    /// Whether the replay has skipped a client's write to the v2 API.
    pub(super) has_dropped_v2: bool,
    pub(super) before_compaction: Option<CompactionHook<'r>>,
}

impl<'r> Cursor<'r> {
    /// Starts at a state that comes from the WAL's snapshot.
    pub(super) fn new(recovery: &'r Recovery<'r>, base: Recovered, wal: Wal) -> Self {
        let database = ScratchDatabase::new(recovery.tools, recovery.scratch, base.database);
        Self {
            recovery,
            database,
            index: base.index,
            wal,
            entries: VecDeque::new(),
            overlap: Vec::new(),
            read: Vec::new(),
            has_dropped_v2: false,
            before_compaction: None,
        }
    }

    /// Advances to the target's revision, or for another target to the end of the WAL.
    pub(super) async fn advance_to_target(&mut self, target: Target) -> Result<(), RecoveryError> {
        let Target::Revision(wanted) = target else {
            return self.advance_to(self.wal.last).await;
        };
        let (revision, _) = self.advance_to_revision(wanted).await?;
        if revision < wanted {
            return Err(PlanBlocker::LateRevision { wanted, last: revision }.into());
        }
        Ok(())
    }

    /// Advances to a revision, as far as the WAL leads. Returns the current and the compacted
    /// revision.
    async fn advance_to_revision(&mut self, wanted: i64) -> Result<(i64, i64), RecoveryError> {
        loop {
            let (revision, compacted) = self.database.revisions().await?;
            let missing = u64::try_from(wanted.saturating_sub(revision)).unwrap_or_default();
            if missing == 0 || self.index >= self.wal.last {
                return Ok((revision, compacted));
            }

            // An entry adds one revision at most, so `missing` more entries can't overshoot.
            self.advance_to((self.index + missing).min(self.wal.last)).await?;
        }
    }

    /// Advances to the state after an entry.
    pub(super) async fn advance_to(&mut self, until: RaftIndex) -> Result<(), RecoveryError> {
        while self.index < until {
            let Some(entry) = self.entries.pop_front() else {
                self.read_part().await?;
                continue;
            };
            if entry.raft_index() > self.index + 1 {
                return Err(RecoveryError::Missing(self.index + 1));
            }

            // Parts may overlap each other and the snapshot.
            let is_new = entry.raft_index() > self.index;
            if is_new {
                if let Some(before_compaction) = self.before_compaction
                    && is_compaction(&entry)
                {
                    // Called only to wait until the file contains every request.
                    self.database.revisions().await?;
                    let path = self.database.path();
                    before_compaction(&path)
                        .map_err(|cause| RecoveryError::Write { path, cause })?;
                }

                self.index = entry.raft_index();
                self.has_dropped_v2 |= is_v2_write(&entry);
                if is_replayed(&entry) {
                    self.database.apply(entry.data).await?;
                }
            }
        }
        Ok(())
    }

    async fn read_part(&mut self) -> Result<(), RecoveryError> {
        let recovery = self.recovery;
        (recovery.progress)(Progress::Log(self.index, self.wal.last));
        let part = self.wal.parts.pop_front().ok_or(RecoveryError::Missing(self.index + 1))?;
        let content = parse_part(recovery.cluster, &part, &self.wal.fetched.next().await?)?;
        recovery.can_read(&content.header.etcd)?;

        self.read.push((part, content.marks().collect()));
        self.entries.extend(content.records.into_iter().filter_map(
            |record| match record.content {
                Some(Content::Entry(entry)) => Some(entry),
                _ => None,
            },
        ));

        // Two members can upload the same indices at once, and one of these members may have
        // continued another history.
        let mut repeated = self.overlap.iter().zip(&self.entries);
        if let Some((_, entry)) =
            repeated.find(|(earlier, entry)| **earlier != Fingerprint::from_entry(entry))
        {
            let cause = format!(
                "its entry {} differs from that in the part before it, so the backup mixes two \
                 histories",
                entry.index
            );
            let error = PartError::Damaged(io::Error::other(cause));
            return Err(RecoveryError::Part { name: part.name(recovery.cluster), error });
        }

        let next = self.wal.parts.front().map_or(RaftIndex::MAX, |next| next.first);
        let overlap = self.entries.iter().filter(|entry| entry.raft_index() >= next);
        self.overlap = overlap.map(Fingerprint::from_entry).collect();
        Ok(())
    }

    /// Advances to the revision of a hash from the cluster, and fails if the database has another
    /// hash there. Returns `false` without comparing if the two would cover different revisions.
    pub(super) async fn compare(&mut self, expected: KeyHash) -> Result<bool, RecoveryError> {
        let (revision, compacted) = self.advance_to_revision(expected.revision).await?;
        // etcd's hash covers the revisions since the last compaction, and reports -1 for none.
        if revision < expected.revision
            || compacted != expected.compacted.max(0)
            || compacted >= expected.revision
        {
            return Ok(false);
        }

        let found = self.database.replica().await?.hash(expected.revision).await?;
        if found.hash != expected.hash {
            let KeyHash { revision, hash, .. } = expected;
            return Err(RecoveryError::Differs { revision, expected: hash, found: found.hash });
        }
        Ok(true)
    }

    /// Waits until the database contains every request, and checks the revision. Returns the file
    /// and its revision. etcd may still compact the file.
    pub(super) async fn pause(&mut self) -> Result<(PathBuf, i64), RecoveryError> {
        let (revision, _) = self.database.revisions().await?;
        check_revision(&self.read, self.index, revision)?;
        Ok((self.database.path(), revision))
    }

    /// Returns the marks of the parts that were read.
    pub(super) fn marks(&self) -> Vec<Mark> {
        self.read.iter().flat_map(|(_, marks)| marks).copied().collect()
    }

    /// Ends the replay, and checks the revision.
    pub(super) async fn finish(self) -> Result<Recovered, RecoveryError> {
        let Self { database, index, read, .. } = self;
        let (database, revision) = database.finish().await?;
        check_revision(&read, index, revision)?;
        Ok(Recovered { database, index, revision })
    }
}

/// Checks that the revision `found` after the entry `index` is possible, according to the last two
/// marks at or before that entry. Succeeds if there is no such mark.
fn check_revision(
    read: &[(Part, Vec<Mark>)],
    index: RaftIndex,
    found: i64,
) -> Result<(), RecoveryError> {
    let last_two_marks = read.iter().rev().find_map(|(_, marks)| {
        let at = marks.iter().rposition(|mark| mark.raft_index() <= index)?;
        let earlier = at.checked_sub(1).and_then(|before| marks.get(before));
        Some((earlier.copied().unwrap_or_default(), *marks.get(at)?))
    });

    if let Some((earlier, later)) = last_two_marks {
        let (lowest, highest) = revisions_at(index, &earlier, &later);
        if !(lowest..=highest).contains(&found) {
            return Err(RecoveryError::Revision { found, expected: later.revision });
        }
    }
    Ok(())
}
