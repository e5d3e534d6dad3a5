//! Compares the last entries in the store with the member's WAL, to prove that both have one
//! history. Equal ids and indices don't show that: `etcdutl snapshot restore` and
//! `--force-new-cluster` keep the cluster's id. An equal *request*, an entry with data, does.
//!
//! The store has the WAL in *parts*, together with *marks* of when the entries were applied.

use std::ops::RangeInclusive;
use std::path::Path;

use jiff::Timestamp;
use tokio::task::spawn_blocking;

use super::choice::Connection;
use super::observer::Observation;
use super::{ShipContext, ShipError};
use crate::backup::base::read_description;
use crate::backup::catalog::Catalog;
use crate::backup::cipher::CipherError;
use crate::backup::data_dir::follower::{Bookmark, FollowError, Follower};
use crate::backup::error::RecoveryError;
use crate::backup::index::RaftIndex;
use crate::backup::object::{Full, Part};
use crate::backup::plan::choose_fulls;
use crate::backup::replay::read_part;
use crate::backup::request::ENTRY_NORMAL;
use crate::backup::snapshot::Fingerprint;
use crate::backup::store::StoreError;
use crate::backup::timeline::Timeline;
use crate::base::member::ClusterId;
use crate::base::pb::backuppb::Mark;
use crate::base::pb::walpb::Entry;
use crate::base::util::moment::{Target, TimelineId};

/// How many parts with entries are searched for a request.
const SEARCHED_PARTS: usize = 8;
/// How many entries before a snapshot are searched for a request.
const SEARCHED_ENTRIES: u64 = 16;

/// Whether the member continues the history in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Proof {
    Same,
    Differs,
    /// The member doesn't have these entries, or the store's entries can't be read.
    Unknown,
}

/// The end of the WAL in the store.
#[derive(Debug, Default)]
pub(super) struct Tail {
    /// The entries from the last request on.
    pub(super) entries: Vec<Fingerprint>,
    /// Whether `entries` has a request. Entries without one, such as that of an election, can be
    /// equal in two histories.
    pub(super) has_request: bool,
    /// The last mark of the last part.
    pub(super) mark: Option<Mark>,
    /// The member that has uploaded the last part.
    pub(super) member: u64,
}

/// Where a timeline ends.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimelineEnd {
    /// The last part in the store, or a part without entries that stands for a snapshot.
    pub(super) last: Part,
    /// The last mark in the store.
    pub(super) mark: Mark,
    /// The member that has uploaded the last part, or 0.
    pub(super) member: u64,
    /// When the newest snapshot was taken that the WAL follows. `None` if a snapshot is due now.
    pub(super) last_snapshot_at: Option<Timestamp>,
}

impl TimelineEnd {
    fn after_entry(index: RaftIndex, until: Timestamp) -> Self {
        let last = Part { first: index, last: index, until };
        Self { last, mark: Mark::default(), member: 0, last_snapshot_at: None }
    }

    pub(super) fn after(full: &Full) -> Self {
        let end = Self::after_entry(full.min_index, full.taken);
        Self { mark: full.mark(), last_snapshot_at: Some(full.taken), ..end }
    }

    fn after_part(last: Part, tail: &Tail) -> Self {
        let RaftIndex(index) = last.first - 1;
        // A part without marks has the time of the previous part, which ended before `first`.
        let previous_end = Mark { time: last.until.as_millisecond(), index, revision: 0 };
        let mark = tail.mark.unwrap_or(previous_end);
        Self { last, mark, member: tail.member, last_snapshot_at: None }
    }
}

const fn is_request(entry: &Entry) -> bool {
    entry.r#type == ENTRY_NORMAL && !entry.data.is_empty()
}

/// Returns `None` for an object that is gone, damaged, or encrypted with another key. Fails for an
/// encrypted object if there is no key, since plain objects must not follow encrypted objects.
fn if_readable<T>(read: Result<T, RecoveryError>) -> Result<Option<T>, ShipError> {
    match read {
        Ok(content) => Ok(Some(content)),
        Err(RecoveryError::Store(error @ StoreError::Cipher { cause: CipherError::NoKey, .. })) => {
            Err(error.into())
        }
        Err(RecoveryError::Store(error)) if !error.is_about_object() => Err(error.into()),
        Err(error) => {
            tracing::warn!(%error, "the backup can't go on from this object");
            Ok(None)
        }
    }
}

impl ShipContext {
    /// Sets the bookmark to the end of the member's WAL. A proof from now on stays valid as long as
    /// [`Self::confirm_wal`] finds the bookmark.
    pub(super) async fn bookmark_wal(&self) -> Result<(), ShipError> {
        if self.backup.uploads_wal() {
            let wal = self.backup.wal.clone();
            let bookmark = spawn_blocking(move || Bookmark::at_end(&wal)).await?;
            self.bookmark.send_replace(bookmark?);
        }
        Ok(())
    }

    /// Returns whether the member still has the WAL of the bookmark. The member's status doesn't
    /// show this: a rewound cluster can pass its former index between two observations.
    pub(super) async fn confirm_wal(&self) -> Result<bool, ShipError> {
        let Some(bookmark) = self.bookmark.borrow().clone() else { return Ok(true) };
        let wal = self.backup.wal.clone();

        let is_same =
            spawn_blocking(move || bookmark.is_in(&wal)).await?.map_err(FollowError::from)?;
        if !is_same {
            self.observer.start_over();
        }
        Ok(is_same)
    }

    /// Returns whether a timeline has got entries that the member will never have. After
    /// `--force-new-cluster`, the member's own WAL continues, while other members may have uploaded
    /// more of the former WAL.
    pub(super) async fn has_diverged_from(&self, id: TimelineId) -> Result<bool, ShipError> {
        let catalog = Catalog::read(self.store()).await?;
        let Some(timeline) = catalog.find(id.directory()) else { return Ok(false) };
        let observation = self.observer.fresh().await;
        let (connection, _) = self.compare_timeline(timeline, &observation, None).await?;
        Ok(connection == Connection::Diverges)
    }

    /// Looks a timeline's last requests up in the member's WAL: that of its newest snapshot, and
    /// that of its last part. Returns the result, and where an upload would continue.
    ///
    /// `observation` must be later than the listing. `gap_after` is an entry after which the
    /// member's WAL is known to have a gap, so that the upload can't continue there.
    pub(super) async fn compare_timeline(
        &self,
        timeline: &Timeline,
        observation: &Observation,
        gap_after: Option<RaftIndex>,
    ) -> Result<(Connection, TimelineEnd), ShipError> {
        let directory = timeline.directory();
        let stored = timeline.extent().index;
        let newest = timeline.fulls.last();
        let description = match newest {
            Some(full) => if_readable(read_description(self.store(), directory, full).await)?,
            None => None,
        };
        let is_restorable = description.is_some() && choose_fulls(timeline, Target::Latest).is_ok();
        let snapshot_proof = match description.and_then(|description| description.entry) {
            Some(entry) => self.compare(&[entry], observation.applied()).await?,
            None => Proof::Unknown,
        };

        let mut parts = timeline.parts.clone();
        parts.sort_by_key(|part| (part.last, part.until));
        let last = parts.last().filter(|last| Some(last.last) != gap_after);
        let tail = if last.is_some() { self.read_tail(directory, &parts).await? } else { None };
        let wal_proof = match &tail {
            Some(tail) => self.compare(&tail.entries, observation.applied()).await?,
            None => Proof::Unknown,
        };

        // A member with a quorum has every listed entry, unless the cluster was rewound.
        let is_behind = observation.confirmed().is_ok_and(|index| {
            index < stored
                || newest.is_some_and(|full| observation.header().revision < full.revision)
        });
        let is_timeline_end = |full: &&Full| full.min_index == stored && Some(stored) != gap_after;
        let unconnected = TimelineEnd::after_entry(stored, Timestamp::UNIX_EPOCH);
        // Any contradiction outranks a match.
        let (connection, mut end) = match (wal_proof, snapshot_proof) {
            _ if is_behind => (Connection::Diverges, unconnected),
            (Proof::Differs, _) | (_, Proof::Differs) => (Connection::Diverges, unconnected),
            // Equal entries without a request prove nothing, unless the snapshot matches too.
            (Proof::Same, _)
                if let (Some(last), Some(tail)) = (last, &tail)
                    && (tail.has_request || snapshot_proof == Proof::Same) =>
            {
                (Connection::Continues, TimelineEnd::after_part(*last, tail))
            }
            (_, Proof::Same) if let Some(full) = newest.filter(is_timeline_end) => {
                (Connection::Continues, TimelineEnd::after(full))
            }
            (_, Proof::Same) => (Connection::SharesSnapshot, unconnected),
            (_, Proof::Unknown) => (Connection::Unknown, unconnected),
        };

        end.last_snapshot_at = if is_restorable { newest.map(|full| full.taken) } else { None };
        Ok((connection, end))
    }

    /// Reads consecutive parts backwards from their end, until it finds a request. Returns `None`
    /// if a part can't be read.
    pub(super) async fn read_tail(
        &self,
        directory: ClusterId,
        parts: &[Part],
    ) -> Result<Option<Tail>, ShipError> {
        let mut tail = Tail::default();
        let with_entries =
            parts.iter().rev().skip(1).filter(|part| part.has_entries()).take(SEARCHED_PARTS);
        for part in parts.last().into_iter().chain(with_entries) {
            let Some(content) = if_readable(read_part(self.store(), directory, part).await)? else {
                return Ok(None);
            };

            if Some(part) == parts.last() {
                tail.mark = content.marks().next_back();
                tail.member = content.header.member;
            }

            for entry in content.entries().rev() {
                // Parts may overlap, and then repeat entries that the tail already has.
                let precedes_tail =
                    tail.entries.first().is_none_or(|later| entry.raft_index() + 1 == later.index);
                if precedes_tail {
                    tail.entries.insert(0, Fingerprint::from_entry(entry));
                    if is_request(entry) {
                        return Ok(Some(Tail { has_request: true, ..tail }));
                    }
                }
            }
        }

        Ok(Some(tail))
    }

    /// Compares consecutive entries with the entries that the member has applied.
    pub(super) async fn compare(
        &self,
        expected: &[Fingerprint],
        applied: RaftIndex,
    ) -> Result<Proof, ShipError> {
        let (Some(first), Some(last)) = (expected.first(), expected.last()) else {
            return Ok(Proof::Same);
        };
        let wal = self.backup.wal.clone();
        let range = first.index..=last.index.min(applied);
        let found = match spawn_blocking(move || read_entries(&wal, range)).await? {
            Ok(found) => found,
            // An unreadable WAL is an error only if it is to be uploaded.
            Err(error @ FollowError::Wal(_)) if self.backup.uploads_wal() => {
                return Err(error.into());
            }
            Err(_) => return Ok(Proof::Unknown),
        };

        let mut pairs = found.iter().map(Fingerprint::from_entry).zip(expected);
        if pairs.any(|(found, expected)| found != *expected) {
            return Ok(Proof::Differs);
        }
        Ok(if found.len() < expected.len() { Proof::Unknown } else { Proof::Same })
    }

    /// Returns the last request up to an entry, if the member's WAL has one.
    pub(super) async fn last_request(&self, index: RaftIndex) -> Option<Fingerprint> {
        let wal = self.backup.wal.clone();
        let first = (index - SEARCHED_ENTRIES).max(RaftIndex(1));
        let read = spawn_blocking(move || match read_entries(&wal, first..=index) {
            // The WAL begins after `first`, at the entry `found`.
            Err(FollowError::Gap { found, .. }) => read_entries(&wal, RaftIndex(found)..=index),
            read => read,
        });
        let Ok(Ok(entries)) = read.await else { return None };
        entries.iter().rfind(|entry| is_request(entry)).map(Fingerprint::from_entry)
    }
}

/// Reads a range of applied entries, as far as the member's WAL has the range.
fn read_entries(wal: &Path, range: RangeInclusive<RaftIndex>) -> Result<Vec<Entry>, FollowError> {
    let (RaftIndex(first), RaftIndex(last)) = range.into_inner();
    let mut follower = Follower::in_directory(wal, first);
    let mut found = Vec::new();
    while follower.next() <= last {
        let entries = follower.entries(last, 1)?;
        if entries.is_empty() {
            break;
        }
        found.extend(entries.into_iter().filter(|entry| entry.index <= last));
    }

    Ok(found)
}
