//! Compares the last entries in the store with the member's WAL. Equal ids and indices don't show
//! that two histories are the same: `etcdutl snapshot restore` and `--force-new-cluster` keep the
//! cluster's id.

use std::path::Path;

use tokio::task::spawn_blocking;

use super::{Link, ShipError};
use crate::backup::catalog::Catalog;
use crate::backup::cipher::CipherError;
use crate::backup::data_dir::follower::{Bookmark, FollowError, Follower};
use crate::backup::error::RecoveryError;
use crate::backup::object::Part;
use crate::backup::replay::read_part;
use crate::backup::snapshot::Fingerprint;
use crate::backup::store::StoreError;
use crate::base::member::ClusterId;
use crate::base::pb::backuppb::Mark;
use crate::base::pb::backuppb::record::Content;
use crate::base::pb::walpb::Entry;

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
    /// Whether `entries` has a request. Other entries can be equal in two histories.
    pub(super) has_request: bool,
    pub(super) mark: Option<Mark>,
    /// The member that has uploaded the last part.
    pub(super) member: u64,
}

const fn is_request(entry: &Entry) -> bool {
    entry.r#type == 0 && !entry.data.is_empty()
}

/// Returns `None` for an object that is gone, damaged, or encrypted with another key. Fails for an
/// encrypted object if there is no key, since plain objects must not follow encrypted objects.
pub(super) fn if_readable<T>(read: Result<T, RecoveryError>) -> Result<Option<T>, ShipError> {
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

impl Link {
    /// Notes where the member's WAL ends. What is proven from now on holds while
    /// [`Self::confirm_wal`] succeeds.
    pub(super) async fn mark_wal(&self) -> Result<(), ShipError> {
        if self.backup.period.is_some() {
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

    /// Returns whether the store's WAL has entries that the member will never have. After
    /// `--force-new-cluster`, the member's own WAL continues, while other members may have uploaded
    /// more of the former WAL.
    pub(super) async fn has_left_wal_of(&self, directory: ClusterId) -> Result<bool, ShipError> {
        if self.backup.period.is_none() {
            return Ok(false);
        }

        let catalog = Catalog::read(self.store()).await?;
        let mut parts =
            catalog.find(directory).map_or_default(|found| found.timeline.parts.clone());
        drop(catalog);
        parts.sort_by_key(|part| (part.last, part.until));

        let Some(last) = parts.last() else { return Ok(false) };
        let look = self.observer.fresh().await;
        if look.confirmed().is_ok_and(|index| index < last.last) {
            return Ok(true);
        }

        let tail = self.read_tail(directory, &parts).await?.unwrap_or_default();
        Ok(self.compare(&tail.entries, look.applied()).await? == Proof::Differs)
    }

    /// Reads the end of consecutive parts. Returns `None` if a part can't be read.
    pub(super) async fn read_tail(
        &self,
        directory: ClusterId,
        parts: &[Part],
    ) -> Result<Option<Tail>, ShipError> {
        let mut tail = Tail::default();
        let with_entries =
            parts.iter().rev().skip(1).filter(|part| part.first <= part.last).take(SEARCHED_PARTS);
        for part in parts.last().into_iter().chain(with_entries) {
            let Some(content) = if_readable(read_part(self.store(), directory, part).await)? else {
                return Ok(None);
            };

            if Some(part) == parts.last() {
                tail.mark = content.marks().next_back();
                tail.member = content.header.member;
            }

            for record in content.records.iter().rev() {
                let Some(Content::Entry(entry)) = &record.content else { continue };
                if tail.entries.first().is_none_or(|later| entry.index + 1 == later.index) {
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
        applied: u64,
    ) -> Result<Proof, ShipError> {
        let (Some(first), Some(last)) = (expected.first(), expected.last()) else {
            return Ok(Proof::Same);
        };
        let wal = self.backup.wal.clone();
        let range = (first.index, last.index.min(applied));
        let found = match spawn_blocking(move || read_entries(&wal, range)).await? {
            Ok(found) => found,
            Err(error @ FollowError::Wal(_)) => return Err(error.into()),
            Err(_) => return Ok(Proof::Unknown),
        };

        if found
            .iter()
            .zip(expected)
            .any(|(found, expected)| Fingerprint::from_entry(found) != *expected)
        {
            return Ok(Proof::Differs);
        }
        Ok(if found.len() < expected.len() { Proof::Unknown } else { Proof::Same })
    }

    /// Returns the last request up to an entry, if the member's WAL has one.
    pub(super) async fn last_request(&self, index: u64) -> Option<Fingerprint> {
        let wal = self.backup.wal.clone();
        let read = spawn_blocking(move || {
            match read_entries(&wal, (index.saturating_sub(SEARCHED_ENTRIES).max(1), index)) {
                Err(FollowError::Gap { found, .. }) => read_entries(&wal, (found, index)),
                read => read,
            }
        });
        let Ok(Ok(entries)) = read.await else { return None };
        entries.iter().rfind(|entry| is_request(entry)).map(Fingerprint::from_entry)
    }
}

/// Reads a range of applied entries, as far as the member's WAL has the range.
fn read_entries(wal: &Path, (first, last): (u64, u64)) -> Result<Vec<Entry>, FollowError> {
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
