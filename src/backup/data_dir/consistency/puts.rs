//! Matches the newest puts of a database with the last puts that a WAL requests. A difference shows
//! that the database doesn't belong to this WAL. Keeps only hashes of keys and values.

use std::collections::VecDeque;
use std::hash::BuildHasher as _;

use foldhash::fast::FixedState;

use super::request::Put;
use crate::backup::data_dir::database::DatabaseError;
use crate::backup::data_dir::snapshot::{Changes as _, SnapshotFile};

/// Number of the database's puts that are matched, and of the revisions that are read to find those
/// puts.
const STORED_MAX: u8 = 64;
/// Number of the WAL's puts that are kept for the match. Many requested puts can have failed.
const REQUESTED_MAX: usize = 4096;

/// The hashes of a put.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct PutFingerprint {
    key: u64,
    /// `None` if the request keeps the present value.
    value: Option<u64>,
}

impl PutFingerprint {
    pub(super) fn from_put(put: &Put) -> Self {
        Self { key: hash(&put.key), value: (!put.ignore_value).then(|| hash(&put.value)) }
    }

    /// Whether this requested put can have produced the stored put.
    fn may_write(self, stored: Self) -> bool {
        self.key == stored.key && (self.value.is_none() || self.value == stored.value)
    }
}

fn hash(bytes: &[u8]) -> u64 {
    FixedState::default().hash_one(bytes)
}

pub(super) struct PutMatcher {
    /// The database's newest puts with their revisions, the newest first.
    stored: Vec<(i64, PutFingerprint)>,
    /// The stored puts that the WAL doesn't have so far.
    unmatched: Vec<PutFingerprint>,
    /// Number of the WAL's puts up to the database's consistent index.
    applied: usize,
    compacted: i64,
    /// The WAL's puts, the newest first. The flag is set for a put that can't have failed.
    requested: VecDeque<(PutFingerprint, bool)>,
}

impl PutMatcher {
    pub(super) fn read(file: &SnapshotFile) -> Result<Self, DatabaseError> {
        let mut stored = Vec::new();
        // Try the last revisions first. If they have only deletions, search the whole database.
        for after in [file.position.revision.saturating_sub(STORED_MAX.into()), 0] {
            file.visit(after, |change| {
                if !change.is_deletion && stored.len() < STORED_MAX.into() {
                    let pair = change.decode()?;
                    let put = PutFingerprint { key: hash(pair.key), value: Some(hash(pair.value)) };
                    stored.push((change.revision, put));
                }
                Ok(())
            })?;
            if !stored.is_empty() {
                break;
            }
        }

        Ok(Self {
            unmatched: stored.iter().map(|(_, print)| *print).collect(),
            applied: 0,
            stored,
            compacted: file.buckets.compacted().unwrap_or_default(),
            requested: VecDeque::new(),
        })
    }

    /// Returns the stored puts after the last compaction.
    fn uncompacted(&self) -> impl Iterator<Item = PutFingerprint> {
        let newest = self.stored.iter().take_while(|(revision, _)| *revision > self.compacted);
        newest.map(|(_, print)| *print)
    }

    /// Returns the revision after which the database has only deletions: that of the newest put, or
    /// of the last compaction if that is later. It is 0 if there is neither.
    pub(super) fn anchor(&self) -> i64 {
        self.stored.first().map_or(0, |(revision, _)| *revision).max(self.compacted)
    }

    /// Returns the first revision that a difference can be in: that of the oldest stored put, but
    /// after the last compaction, and at least 2, which is etcd's first write.
    pub(super) fn oldest_compared(&self) -> i64 {
        self.stored.last().map_or(0, |(revision, _)| *revision).max(self.compacted.max(1) + 1)
    }

    pub(super) fn is_anchored_by_compaction(&self) -> bool {
        self.uncompacted().next().is_none()
    }

    /// Whether a requested put can have produced the database's newest put.
    pub(super) fn may_be_newest(&self, put: PutFingerprint) -> bool {
        self.uncompacted().next().is_some_and(|newest| put.may_write(newest))
    }

    /// Notes a put from anywhere in the WAL, for `is_unrelated`.
    pub(super) fn relate(&mut self, put: PutFingerprint, is_applied: bool) {
        self.applied += usize::from(is_applied);
        self.unmatched.retain(|stored| !put.may_write(*stored));
    }

    /// Whether the WAL has less than a quarter of the stored puts that it should have. A single
    /// match isn't enough, since clients of two clusters can make a few equal puts.
    pub(super) fn is_unrelated(&self) -> bool {
        let matched = self.stored.len() - self.unmatched.len();
        matched * 4 < self.stored.len().min(self.applied)
    }

    /// Notes a put that the database has applied, for `lacks_certain_put`. `is_sure` says that the
    /// put can't have failed.
    pub(super) fn request(&mut self, put: PutFingerprint, is_sure: bool) {
        self.requested.push_front((put, is_sure));
        self.requested.truncate(REQUESTED_MAX);
    }

    pub(super) fn forget_requests(&mut self) {
        self.requested.clear();
    }

    /// Whether a put that can't have failed is missing.
    ///
    /// Each stored put is matched with the latest request that can have caused the put. The real
    /// request is that request or an earlier one. So each successful request from the oldest match
    /// on must be among the stored puts.
    pub(super) fn lacks_certain_put(&self) -> bool {
        let mut stored: Vec<PutFingerprint> = self.uncompacted().collect();
        // Both lists begin with the newest put. Each `find` only advances `earlier`, which ends up
        // with the requests before the oldest match.
        let mut earlier = self.requested.iter();
        for put in &stored {
            earlier.find(|(requested, _)| requested.may_write(*put));
        }

        let covered = self.requested.iter().take(self.requested.len() - earlier.len());
        for (put, _) in covered.filter(|(_, is_sure)| *is_sure) {
            let Some(at) = stored.iter().position(|stored| stored == put) else { return true };
            stored.swap_remove(at);
        }
        false
    }
}
