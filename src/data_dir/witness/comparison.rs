//! Compares a database with the entries that it claims to have applied. If a disk drops a write, each page is still well-formed.
//!
//! The WAL has requests, and not their results. So only a request that can't have failed counts against the database.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::hash::{BuildHasher as _, RandomState};

use super::puts::{Print, Puts};
use super::request::{Compare, DISARM, Kind, Operation, Request, Txn};
use crate::data_dir::database::DatabaseError;
use crate::data_dir::doubt::Content;
use crate::data_dir::leaf::Fields;
use crate::data_dir::snapshot::{Changes as _, SnapshotFile};
use crate::pb::walpb::{DeleteRange, UserHeader};

/// Number of requests after the newest put that are checked. Each is held against every key.
const ATTEMPTS_MAX: usize = 64;
/// etcd rejects a lease with a longer time to live, in seconds.
const TTL_MAX: i64 = 9_000_000_000;
const ROOT: &str = "root";

/// How a database and a WAL relate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Agreement {
    #[default]
    Unknown,
    /// The WAL has the database's newest put, and nothing that contradicts the database.
    Confirmed,
    Differs(Content),
    /// They have different histories.
    Foreign,
}

/// What the requests so far demand of the database.
pub(super) struct Comparison<'a> {
    file: &'a SnapshotFile,
    puts: Puts,
    /// Whether the WAL has the request of the anchor, after which the database has only deletions.
    is_anchored: bool,
    /// The requests since the anchor. None of them may have anything left to change.
    attempts: VecDeque<Attempt>,
    /// Whether each lease and user must exist.
    leases: BTreeMap<i64, bool>,
    users: BTreeMap<Vec<u8>, bool>,
}

/// A request about keys.
#[derive(Default)]
struct Attempt {
    /// Each with whether it held, if that is known.
    conditions: Vec<(Compare, Option<bool>)>,
    success: Effect,
    failure: Effect,
}

/// What a branch of a transaction surely does.
#[derive(Default)]
struct Effect {
    deleted: Vec<DeleteRange>,
    revoked: Option<i64>,
    /// Whether it puts a key, or deletes one that the database has.
    is_missing: bool,
}

impl<'a> Comparison<'a> {
    pub(super) fn begin(file: &'a SnapshotFile) -> Result<Self, DatabaseError> {
        let puts = Puts::read(file)?;
        Ok(Self {
            file,
            is_anchored: puts.anchor() == 0,
            puts,
            attempts: VecDeque::new(),
            leases: BTreeMap::new(),
            users: BTreeMap::new(),
        })
    }

    /// Adds a request, whether or not the database has applied it.
    pub(super) fn relate(&mut self, request: &Request, is_applied: bool) {
        let Kind::Txn(txn) = &request.kind else { return };
        for put in txn.puts() {
            // Without its index, the database may have applied any of them.
            self.puts.relate(Print::from_put(put), is_applied || self.file.position.index == 0);
        }
    }

    pub(super) fn is_unrelated(&self) -> bool {
        self.puts.are_unrelated()
    }

    /// Adds a request that the database has applied.
    pub(super) fn expect(&mut self, Request { header, kind }: Request) {
        let is_permitted = self.is_permitted(&header);
        match kind {
            Kind::Txn(txn) => self.add_transaction(txn, is_permitted),
            Kind::Compact(_) if self.puts.is_anchored_by_compaction() => self.set_anchor(),
            Kind::GrantLease(lease) => {
                note(&mut self.leases, lease.id, (is_permitted && lease.ttl <= TTL_MAX).then_some(true));
            }
            Kind::RevokeLease(lease) => {
                note(&mut self.leases, lease.id, is_permitted.then_some(false));
                if is_permitted && lease.id != 0 {
                    let success = Effect { revoked: Some(lease.id), ..Effect::default() };
                    self.add_attempt(Attempt { success, ..Attempt::default() });
                }
            }
            Kind::AddUser(user) => {
                let is_sure = self.is_administrator(&header) && !user.name.is_empty();
                note(&mut self.users, user.name, is_sure.then_some(true));
            }
            Kind::DeleteUser(user) => {
                let is_sure = self.is_administrator(&header) && user.name != ROOT.as_bytes();
                note(&mut self.users, user.name, is_sure.then_some(false));
            }
            // Until here, etcd may have rejected any request.
            Kind::DisableAuthentication(_) => self.forget(),
            Kind::Alarm(alarm) if alarm.action == DISARM => self.forget(),
            _ => {}
        }
    }

    fn is_administrator(&self, header: &UserHeader) -> bool {
        !self.file.buckets.has_authentication() || header.username == ROOT
    }

    /// Whether neither authentication nor an alarm can have stopped a request.
    fn is_permitted(&self, header: &UserHeader) -> bool {
        let buckets = &self.file.buckets;
        let is_current = || buckets.get("auth", b"authRevision") == Some(&header.auth_revision.to_be_bytes());
        buckets.keys("alarm").next().is_none()
            && (!buckets.has_authentication() || (header.username == ROOT && is_current()))
    }

    fn set_anchor(&mut self) {
        self.attempts.clear();
        self.is_anchored = true;
    }

    fn forget(&mut self) {
        self.attempts.clear();
        self.puts.forget_requests();
        self.leases.clear();
        self.users.clear();
    }

    fn add_transaction(&mut self, txn: Txn, is_permitted: bool) {
        let puts: Vec<Print> = txn.puts().map(Print::from_put).collect();
        let is_unconditional = txn.compare.is_empty() && txn.failure.is_empty();
        let success = self.effect(txn.success);
        for put in &puts {
            self.puts.request(*put, is_permitted && is_unconditional && success.is_missing);
        }

        if puts.iter().any(|put| self.puts.may_be_newest(*put)) {
            self.set_anchor();
        } else if is_permitted {
            let without_key = |condition| {
                let held = holds(&condition, &Fields::default());
                (condition, held)
            };
            let conditions = txn.compare.into_iter().map(without_key).collect();
            self.add_attempt(Attempt { conditions, success, failure: self.effect(txn.failure) });
        }
    }

    fn add_attempt(&mut self, attempt: Attempt) {
        if self.attempts.len() == ATTEMPTS_MAX {
            self.attempts.pop_front();
        }
        self.attempts.push_back(attempt);
    }

    /// One operation that can fail makes the whole branch unsure.
    fn effect(&self, branch: Vec<Operation>) -> Effect {
        let mut effect = Effect::default();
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
                _ => return Effect::default(),
            }
        }

        effect
    }

    pub(super) fn finish(mut self) -> Result<Agreement, DatabaseError> {
        if self.puts.lack_a_sure_one() || self.lacks_change()? {
            return Ok(Agreement::Differs(Content::Keys { since: self.puts.oldest_compared() }));
        }

        let has = |bucket, key: &[u8]| self.file.buckets.get(bucket, key).is_some();
        Ok(if self.leases.iter().any(|(id, exists)| has("lease", &id.to_be_bytes()) != *exists) {
            Agreement::Differs(Content::Leases)
        } else if self.users.iter().any(|(name, exists)| has("authUsers", name) != *exists) {
            Agreement::Differs(Content::Users)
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
            let fields = change.decode()?;
            if !seen.insert(hasher.hash_one(fields.key)) {
                return Ok(());
            }

            for Attempt { conditions, success, failure } in &mut self.attempts {
                for (condition, held) in conditions.iter_mut().filter(|it| it.0.key == fields.key) {
                    // A key that was deleted since the anchor may have existed at the time of the request.
                    *held = if change.revision > anchor { None } else { holds(condition, &fields) };
                }
                for effect in [success, failure] {
                    effect.is_missing |= !change.is_deletion && effect.deletes(&fields);
                }
            }

            Ok(())
        })?;

        Ok(self.attempts.iter().any(|Attempt { conditions, success, failure }| {
            (success.is_missing && conditions.iter().all(|(_, held)| *held == Some(true)))
                || (failure.is_missing && conditions.iter().any(|(_, held)| *held == Some(false)))
        }))
    }
}

impl Effect {
    fn deletes(&self, fields: &Fields<'_>) -> bool {
        let contains = |range: &DeleteRange| match range.range_end.as_slice() {
            [] => range.key == fields.key,
            end => range.key.as_slice() <= fields.key && (end == [0] || fields.key < end),
        };
        self.revoked == Some(fields.lease.cast_signed()) || self.deleted.iter().any(contains)
    }
}

/// Evaluates the kinds of conditions that Kubernetes and locks use.
fn holds(condition: &Compare, fields: &Fields<'_>) -> Option<bool> {
    let is_equal = match condition.target {
        0 => condition.version == fields.version,
        1 => condition.created == fields.created,
        2 => condition.written == fields.written,
        _ => return None,
    };
    (condition.result == 0 && condition.range_end.is_empty()).then_some(is_equal)
}

fn note<K: Ord>(expected: &mut BTreeMap<K, bool>, key: K, exists: Option<bool>) {
    match exists {
        Some(exists) => expected.insert(key, exists),
        None => expected.remove(&key),
    };
}
