//! Compares a database with the WAL entries up to the database's consistent index. If a disk drops
//! a write, each page is still well-formed.
//!
//! The WAL has requests, and no results. So only a request that can't have failed counts against
//! the database.
//!
//! The comparison covers the last writes of keys, leases and users. With authentication, it covers
//! only the requests of `root`, since etcd may have rejected those of other users.
//!
//! The *anchor* is the database's newest put, or its last compaction if that is later. Since the
//! anchor, the database has seen only deletions. So no request that was applied since can have put
//! a key, and every key that such a request deletes must be gone.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::hash::{BuildHasher as _, RandomState};

use super::puts::{PutFingerprint, PutMatcher};
use super::request::{Compare, LoggedRequest, Operation, RequestKind, Txn};
use crate::backup::data_dir::database::DatabaseError;
use crate::backup::data_dir::finding::DifferingPart;
use crate::backup::data_dir::leaf::Pair;
use crate::backup::data_dir::snapshot::{Changes as _, SnapshotFile};
use crate::backup::request::DISARM;
use crate::base::pb::walpb::{DeleteRange, UserHeader};

/// Number of requests after the anchor that are checked. Each is compared with every key.
const ATTEMPTS_MAX: usize = 64;
/// etcd rejects a lease with a longer time to live, in seconds.
const TTL_SECONDS_MAX: i64 = 9_000_000_000;
const ROOT_USER: &str = "root";

/// How a database and a WAL relate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Agreement {
    #[default]
    Unknown,
    /// The WAL has the database's newest put, and nothing that contradicts the database.
    Confirmed,
    Differs(DifferingPart),
    /// The database and the WAL have different histories.
    Foreign,
}

/// What the requests so far demand of the database.
pub(super) struct TxnComparison<'a> {
    file: &'a SnapshotFile,
    puts: PutMatcher,
    /// Whether the WAL has a request that can have caused the anchor, or the database has no
    /// anchor.
    is_anchored: bool,
    /// The last requests since the anchor. The database must already have the effect of each.
    attempts: VecDeque<KeyRequest>,
    /// Whether each lease and user must exist (`true`) or be gone (`false`). There is no entry if
    /// the last request about it may have failed.
    leases: BTreeMap<i64, bool>,
    users: BTreeMap<Vec<u8>, bool>,
}

/// A request about keys.
#[derive(Default)]
struct KeyRequest {
    /// The transaction's conditions, each with the result, if known.
    conditions: Vec<(Compare, Option<bool>)>,
    success: BranchEffect,
    failure: BranchEffect,
}

/// What a branch of a transaction surely does.
#[derive(Default)]
struct BranchEffect {
    deleted: Vec<DeleteRange>,
    /// A revoked lease, whose keys are deleted with it.
    revoked: Option<i64>,
    /// Whether the database lacks the effect: the branch puts a key, or deletes a key that the
    /// database has.
    is_missing: bool,
}

impl<'a> TxnComparison<'a> {
    pub(super) fn begin(file: &'a SnapshotFile) -> Result<Self, DatabaseError> {
        let puts = PutMatcher::read(file)?;
        Ok(Self {
            file,
            is_anchored: puts.anchor() == 0,
            puts,
            attempts: VecDeque::new(),
            leases: BTreeMap::new(),
            users: BTreeMap::new(),
        })
    }

    /// Notes the puts of any request, applied or not, to find out whether the WAL belongs to the
    /// database.
    pub(super) fn relate(&mut self, request: &LoggedRequest, is_applied: bool) {
        let RequestKind::Txn(txn) = &request.kind else { return };
        // A database without a consistent index may have applied any request.
        let is_applied = is_applied || self.file.position.index == 0;
        for put in txn.puts() {
            self.puts.relate(PutFingerprint::from_put(put), is_applied);
        }
    }

    pub(super) fn is_unrelated(&self) -> bool {
        self.puts.is_unrelated()
    }

    /// Adds a request that the database has applied.
    pub(super) fn expect(&mut self, LoggedRequest { header, kind }: LoggedRequest) {
        let is_permitted = self.is_permitted(&header);
        match kind {
            RequestKind::Txn(txn) => self.add_transaction(txn, is_permitted),
            RequestKind::Compact(_) if self.puts.is_anchored_by_compaction() => self.set_anchor(),
            RequestKind::GrantLease(lease) => {
                let is_sure = is_permitted && lease.ttl <= TTL_SECONDS_MAX;
                set_expectation(&mut self.leases, lease.id, is_sure.then_some(true));
            }
            RequestKind::RevokeLease(lease) => {
                set_expectation(&mut self.leases, lease.id, is_permitted.then_some(false));
                if is_permitted && lease.id != 0 {
                    let success =
                        BranchEffect { revoked: Some(lease.id), ..BranchEffect::default() };
                    self.add_attempt(KeyRequest { success, ..KeyRequest::default() });
                }
            }
            RequestKind::AddUser(user) => {
                let is_sure = self.is_administrator(&header) && !user.name.is_empty();
                set_expectation(&mut self.users, user.name, is_sure.then_some(true));
            }
            RequestKind::DeleteUser(user) => {
                let is_sure = self.is_administrator(&header) && user.name != ROOT_USER.as_bytes();
                set_expectation(&mut self.users, user.name, is_sure.then_some(false));
            }
            // Authentication or an alarm was active until here, so etcd may have rejected any
            // earlier request.
            RequestKind::DisableAuthentication(_) => self.forget_earlier_requests(),
            RequestKind::Alarm(alarm) if alarm.action == DISARM => self.forget_earlier_requests(),
            _ => {}
        }
    }

    fn is_administrator(&self, header: &UserHeader) -> bool {
        !self.file.buckets.has_authentication() || header.username == ROOT_USER
    }

    /// Whether neither authentication nor an alarm can have stopped a request.
    fn is_permitted(&self, header: &UserHeader) -> bool {
        let buckets = &self.file.buckets;
        // etcd rejects a request from before the last change of users and roles.
        let is_current =
            || buckets.get("auth", b"authRevision") == Some(&header.auth_revision.to_be_bytes());
        buckets.keys("alarm").next().is_none()
            && (!buckets.has_authentication() || (header.username == ROOT_USER && is_current()))
    }

    fn set_anchor(&mut self) {
        self.attempts.clear();
        self.is_anchored = true;
    }

    fn forget_earlier_requests(&mut self) {
        self.attempts.clear();
        self.puts.forget_requests();
        self.leases.clear();
        self.users.clear();
    }

    fn add_transaction(&mut self, txn: Txn, is_permitted: bool) {
        let puts: Vec<_> = txn.puts().into_iter().map(PutFingerprint::from_put).collect();
        let is_unconditional = txn.compare.is_empty() && txn.failure.is_empty();
        let success = self.effect(txn.success);
        // At this point, `is_missing` only says that the branch has a put and can't fail.
        let has_surely_put = is_permitted && is_unconditional && success.is_missing;
        for put in &puts {
            self.puts.request(*put, has_surely_put);
        }

        if puts.iter().any(|put| self.puts.may_be_newest(*put)) {
            self.set_anchor();
        } else if is_permitted {
            // Assume that no key exists. `lacks_change` corrects that for the keys that it finds.
            let conditions = txn.compare.into_iter().map(evaluate_for_absent_key).collect();
            self.add_attempt(KeyRequest { conditions, success, failure: self.effect(txn.failure) });
        }
    }

    fn add_attempt(&mut self, attempt: KeyRequest) {
        if self.attempts.len() == ATTEMPTS_MAX {
            self.attempts.pop_front();
        }
        self.attempts.push_back(attempt);
    }

    /// Returns what a branch surely does. That is nothing if one operation can fail, such as a put
    /// with an unknown lease or a read of an old revision: etcd then rejects the whole branch.
    fn effect(&self, branch: Vec<Operation>) -> BranchEffect {
        let mut effect = BranchEffect::default();
        let has_lease = |id: i64| id == 0 || self.leases.get(&id) == Some(&true);
        for operation in branch {
            match operation {
                Operation { put: Some(put), .. }
                    if has_lease(put.lease) && !put.ignore_value && !put.ignore_lease =>
                {
                    effect.is_missing = true;
                }
                Operation { delete: Some(range), .. } => effect.deleted.push(range),
                Operation { read: Some(read), .. } if read.revision == 0 => {}
                _ => return BranchEffect::default(),
            }
        }

        effect
    }

    pub(super) fn finish(mut self) -> Result<Agreement, DatabaseError> {
        if self.puts.lacks_certain_put() || self.lacks_change()? {
            let since = self.puts.oldest_compared();
            return Ok(Agreement::Differs(DifferingPart::Keys { since }));
        }

        let has = |bucket, key: &[u8]| self.file.buckets.get(bucket, key).is_some();
        Ok(if self.leases.iter().any(|(id, exists)| has("lease", &id.to_be_bytes()) != *exists) {
            Agreement::Differs(DifferingPart::Leases)
        } else if self.users.iter().any(|(name, exists)| has("authUsers", name) != *exists) {
            Agreement::Differs(DifferingPart::Users)
        } else if self.is_anchored {
            Agreement::Confirmed
        } else {
            Agreement::Unknown
        })
    }

    /// Whether one of the attempts would still change the database.
    fn lacks_change(&mut self) -> Result<bool, DatabaseError> {
        if self.attempts.is_empty() {
            return Ok(false);
        }

        let anchor = self.puts.anchor();
        let hasher = RandomState::new();
        let mut seen = HashSet::new();
        self.file.visit(0, |change| {
            let pair = change.decode()?;
            // The newest change of a key comes first, and only that counts.
            if !seen.insert(hasher.hash_one(pair.key)) {
                return Ok(());
            }

            // A key that was deleted since the anchor may have existed at the time of the request.
            let is_known = change.revision <= anchor;
            for KeyRequest { conditions, success, failure } in &mut self.attempts {
                for (condition, held) in conditions {
                    if condition.key == pair.key {
                        *held = if is_known { evaluate_condition(condition, &pair) } else { None };
                    }
                }
                for effect in [success, failure] {
                    effect.is_missing |= !change.is_deletion && effect.deletes(&pair);
                }
            }

            Ok(())
        })?;

        // A missing effect counts only in a branch that has surely run.
        Ok(self.attempts.iter().any(|KeyRequest { conditions, success, failure }| {
            (success.is_missing && conditions.iter().all(|(_, held)| *held == Some(true)))
                || (failure.is_missing && conditions.iter().any(|(_, held)| *held == Some(false)))
        }))
    }
}

impl BranchEffect {
    fn deletes(&self, pair: &Pair<'_>) -> bool {
        self.revoked == Some(pair.lease)
            || self.deleted.iter().any(|range| range_contains(range, pair.key))
    }
}

fn range_contains(range: &DeleteRange, key: &[u8]) -> bool {
    match range.range_end.as_slice() {
        [] => range.key == key,
        // In etcd, the end `\0` means all keys from the start on.
        end => range.key.as_slice() <= key && (end == [0] || key < end),
    }
}

/// Pairs a condition with the result for a key that doesn't exist.
fn evaluate_for_absent_key(condition: Compare) -> (Compare, Option<bool>) {
    let held = evaluate_condition(&condition, &Pair::default());
    (condition, held)
}

/// Evaluates the kinds of conditions that Kubernetes and locks use: that a single key's version,
/// create revision or mod revision equals a number. Returns `None` for any other condition.
fn evaluate_condition(condition: &Compare, pair: &Pair<'_>) -> Option<bool> {
    const TARGET_VERSION: i32 = 0;
    const TARGET_CREATE: i32 = 1;
    const TARGET_MOD: i32 = 2;
    const RESULT_EQUAL: i32 = 0;

    let is_equal = match condition.target {
        TARGET_VERSION => condition.version == pair.version,
        TARGET_CREATE => condition.created == pair.create_revision,
        TARGET_MOD => condition.written == pair.mod_revision,
        _ => return None,
    };
    (condition.result == RESULT_EQUAL && condition.range_end.is_empty()).then_some(is_equal)
}

fn set_expectation<K: Ord>(expected: &mut BTreeMap<K, bool>, key: K, exists: Option<bool>) {
    match exists {
        Some(exists) => expected.insert(key, exists),
        None => expected.remove(&key),
    };
}
