//! The backups that etcd-backup-restore writes for etcd-druid: full snapshots, and the changes of
//! keys since then.
//!
//! etcd-backup-restore sends the changes to a running etcd again, where leases expire meanwhile.
//! Here the changes become WAL requests, which [`super::replay`] replays: one request for each
//! revision, so that every key keeps its revisions and its lease. etcd-backup-restore doesn't
//! record users, roles and the TTLs of leases that are newer than the full snapshot, so these are
//! lost.

use std::collections::BTreeMap;

use aws_lc_rs::digest::{SHA256, SHA256_OUTPUT_LEN, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use prost::Message as _;
use serde::{Deserialize, Deserializer};

use super::compression::Decoder;
use crate::base::pb::walpb::{
    Authentication, DeleteRange, LeaseGrant, Operation, Put, Request, Txn, UserHeader, operation,
};
use crate::base::util::moment::Target;

/// TTL in seconds of a lease that the full snapshot doesn't contain. This is the TTL of Kubernetes'
/// events, which use most leases.
const DEFAULT_TTL_SECONDS: i64 = 3600;
/// How far the clocks of two members may differ, in seconds.
const CLOCK_SKEW_SECONDS: i64 = 60;

/// A snapshot of etcd-backup-restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Snapshot {
    /// Whether the snapshot contains everything. A delta has only the changes since the previous
    /// snapshot.
    pub is_full: bool,
    /// Revision of the last change in the snapshot.
    pub revision: i64,
    pub taken: Timestamp,
    pub name: String,
}

/// A full snapshot, and the changes since then.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Chain {
    pub full: Snapshot,
    /// The deltas, the oldest first.
    pub changes: Vec<Snapshot>,
}

impl Chain {
    /// Returns the last delta, or the full snapshot if the chain has no delta.
    pub(crate) fn newest(&self) -> &Snapshot {
        self.changes.last().unwrap_or(&self.full)
    }
}

/// Why changes can't be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChangesError {
    /// The delta isn't compressed as its name says, or is truncated.
    #[error("it is damaged: {0}")]
    Damaged(#[from] std::io::Error),
    #[error("it is damaged: its SHA-256 is wrong")]
    Checksum,
    #[error("it isn't what etcd-backup-restore writes: {0}")]
    Json(#[from] serde_json::Error),
    #[error("revision {0} is missing: choose an earlier time")]
    Missing(i64),
}

impl Snapshot {
    /// Parses a name, such as `v2/Incr-00000641-00000700-1766224000.gz`. Returns `None` for other
    /// objects.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        Self::parse_with_first_revision(name).map(|(snapshot, _)| snapshot)
    }

    fn parse_with_first_revision(name: &str) -> Option<(Self, i64)> {
        // In Google's store, the chunks of an upload stay below the snapshot's name for a while.
        let file = name.strip_prefix("v2/").filter(|file| !file.contains('/'))?;
        let (stem, _) = file.split_once('.').unwrap_or((file, ""));
        let mut parts = stem.split('-');
        let is_full = match parts.next()? {
            "Full" => true,
            "Incr" => false,
            _ => return None,
        };

        let [first, revision, taken]: [i64; 3] =
            parts.map(|part| part.parse().ok()).collect::<Option<Vec<_>>>()?.try_into().ok()?;
        let taken = Timestamp::from_second(taken).ok()?;
        Some((Self { is_full, revision, taken, name: name.to_owned() }, first))
    }
}

/// Returns the newest full snapshot until a time or a revision, and the changes since then. `None`
/// if there is no full snapshot.
pub(crate) fn chain(names: &[String], target: Target) -> Option<Chain> {
    let mut found: Vec<Snapshot> = names.iter().filter_map(|name| Snapshot::parse(name)).collect();
    found.sort_by_key(|snapshot| (snapshot.revision, snapshot.taken));

    // Choose the newest by time: a cluster that was restored to an earlier state has lower
    // revisions than before.
    let fulls =
        found.iter().filter(|snapshot| snapshot.is_full && precedes_target(snapshot, target));
    let full = fulls.max_by_key(|snapshot| snapshot.taken)?.clone();

    // A delta must not be older than the full snapshot, or it belongs to an earlier history. But
    // another member, with another clock, may have written it.
    let earliest = full.taken.as_second() - CLOCK_SKEW_SECONDS;
    let follows = |snapshot: &&Snapshot| {
        snapshot.revision > full.revision && snapshot.taken.as_second() >= earliest
    };

    // The last changes before the target are in the first delta that was written after the target,
    // so the loop includes that delta.
    let mut changes = Vec::new();
    for snapshot in found.iter().filter(|snapshot| !snapshot.is_full).filter(follows) {
        changes.push(snapshot.clone());
        if !precedes_target(snapshot, target) {
            break;
        }
    }

    Some(Chain { full, changes })
}

/// Whether all changes in a snapshot belong to the target's state.
fn precedes_target(snapshot: &Snapshot, target: Target) -> bool {
    match target {
        Target::Time(until) => snapshot.taken <= until,
        Target::Revision(until) => snapshot.revision <= until,
        Target::Latest | Target::Before(_) => true,
    }
}

/// Returns a replacement for a chain whose full snapshot is damaged: an earlier full snapshot, and
/// deltas that lead to the same revision without a gap.
pub(super) fn fallback_chain(
    mut names: Vec<String>,
    damaged: &Chain,
    target: Target,
) -> Option<Chain> {
    names.retain(|name| *name != damaged.full.name);
    let longer = chain(&names, target)?;

    // If the cluster was restored to an earlier state in between, its deltas repeat revisions.
    let is_one_history = longer
        .changes
        .is_sorted_by(|one, next| one.taken <= next.taken && one.revision < next.revision);
    let leads_there = longer.newest().revision == damaged.newest().revision
        && find_error(&names, &longer, target).is_none();
    (is_one_history && leads_there).then_some(longer)
}

/// Why a chain doesn't lead to the wanted state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChainError {
    /// The changes after this revision are missing, and may belong to the state.
    Gap { after: i64 },
    /// The newest backup is older than the wanted time.
    End { newest: Timestamp },
}

/// Returns why a chain doesn't lead to its target, as far as the object names show.
pub(super) fn find_error(names: &[String], chain: &Chain, target: Target) -> Option<ChainError> {
    let mut reached = &chain.full;
    for change in &chain.changes {
        let (_, first) = Snapshot::parse_with_first_revision(&change.name)?;
        if first > reached.revision.saturating_add(1) && !reaches_target(reached, target) {
            return Some(ChainError::Gap { after: reached.revision });
        }
        reached = change;
    }

    if target == Target::Latest || reaches_target(reached, target) {
        return None;
    }
    if !matches!(target, Target::Time(_)) {
        return Some(ChainError::Gap { after: reached.revision });
    }

    // The chain ends before the wanted time. That is fine only if nothing was written in between.
    let all = || names.iter().filter_map(|name| Snapshot::parse(name));
    // The first snapshot from that time on proves this, if it has the same revision.
    let later = all().filter(|snapshot| reaches_target(snapshot, target));
    match later.min_by_key(|snapshot| snapshot.taken) {
        Some(next) if next.revision == reached.revision => None,
        Some(_) => Some(ChainError::Gap { after: reached.revision }),
        None => all().map(|snapshot| snapshot.taken).max().map(|newest| ChainError::End { newest }),
    }
}

/// Whether a snapshot is from the target's time or revision, or later.
fn reaches_target(snapshot: &Snapshot, target: Target) -> bool {
    match target {
        // Names have whole seconds.
        Target::Time(time) => snapshot.taken.as_second() >= time.as_second(),
        Target::Revision(wanted) => snapshot.revision >= wanted,
        Target::Latest | Target::Before(_) => false,
    }
}

/// One change of a key.
#[derive(Debug, Deserialize)]
struct DruidChange {
    #[serde(rename = "etcdEvent")]
    event: Event,
    time: Timestamp,
}

#[derive(Debug, Deserialize)]
struct Event {
    /// 1 for a deletion, and absent otherwise.
    #[serde(default)]
    r#type: i32,
    kv: DruidKeyValue,
}

#[derive(Debug, Deserialize)]
struct DruidKeyValue {
    #[serde(default, deserialize_with = "base64")]
    key: Vec<u8>,
    #[serde(default, deserialize_with = "base64")]
    value: Vec<u8>,
    #[serde(default)]
    mod_revision: i64,
    #[serde(default)]
    lease: i64,
}

fn base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    let text = String::deserialize(deserializer)?;
    STANDARD.decode(text).map_err(serde::de::Error::custom)
}

/// The wanted part of a delta snapshot.
pub(super) struct Delta {
    /// The requests that repeat the wanted changes.
    pub(super) requests: Vec<Vec<u8>>,
    /// The revision after the last request.
    pub(super) revision: i64,
}

/// Reads the changes after `revision`, up to a time or another revision.
pub(super) fn read_delta(
    name: &str,
    content: &[u8],
    revision: i64,
    target: Target,
) -> Result<Delta, ChangesError> {
    let mut decoder = Decoder::of(name);
    let begin = decoder.decode(content)?;
    let plain = [begin, decoder.finish()?].concat();
    let (json, checksum) =
        plain.split_last_chunk::<SHA256_OUTPUT_LEN>().ok_or(ChangesError::Checksum)?;
    if digest(&SHA256, json).as_ref() != checksum {
        return Err(ChangesError::Checksum);
    }

    let changes: Vec<DruidChange> = serde_json::from_slice(json)?;
    let mut revisions: BTreeMap<i64, Vec<Event>> = BTreeMap::new();
    for DruidChange { event, time } in changes {
        let is_wanted = match target {
            Target::Time(until) => time <= until,
            Target::Revision(until) => event.kv.mod_revision <= until,
            Target::Latest | Target::Before(_) => true,
        };
        if event.kv.mod_revision > revision && is_wanted {
            revisions.entry(event.kv.mod_revision).or_default().push(event);
        }
    }

    let last = revisions.keys().next_back().copied().unwrap_or(revision);
    let mut requests = Vec::new();
    for ((found, events), expected) in revisions.into_iter().zip(revision + 1..) {
        if found != expected {
            return Err(ChangesError::Missing(expected));
        }

        // A put fails without its lease, so grant each lease first. If the lease exists already,
        // that changes nothing.
        let leases = events.iter().map(|event| event.kv.lease).filter(|lease| *lease != 0);
        let leases = leases.map(|id| Request {
            lease_grant: Some(LeaseGrant { ttl: DEFAULT_TTL_SECONDS, id }),
            ..Request::default()
        });
        requests.extend(leases.map(|request| encode_as_root(&request)));

        let success =
            events.into_iter().map(|event| Operation { request: Some(operation(event)) }).collect();
        let txn = Some(Txn { success, failure: Vec::new() });
        requests.push(encode_as_root(&Request { txn, ..Request::default() }));
    }

    Ok(Delta { requests, revision: last })
}

fn operation(Event { r#type, kv }: Event) -> operation::Request {
    let DruidKeyValue { key, value, lease, .. } = kv;
    match r#type {
        1 => operation::Request::DeleteRange(DeleteRange { key, range_end: Vec::new() }),
        _ => operation::Request::Put(Put { key, value, lease }),
    }
}

/// Encodes a request of the user `root`, who exists wherever authentication is enabled.
fn encode_as_root(request: &Request) -> Vec<u8> {
    // etcd rejects a request from before the last change of users and roles, so claim the highest
    // auth revision.
    let header = Some(UserHeader { id: 1, username: "root".to_owned(), auth_revision: u64::MAX });
    // Protobuf reads concatenated messages as one message.
    [Authentication { header, login: None }.encode_to_vec(), request.encode_to_vec()].concat()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::backup::testing::at_second;

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn newest_full_snapshot_and_its_changes_are_chosen() {
        let names = names(&[
            "v2/Full-00000000-00000040-1000.gz",
            "v2/Incr-00000041-00000060-1020.gz",
            "v2/Full-00000000-00000060-1030.gz.final",
            "v2/Full-00000000-00000060-1030.gz/0000000001",
            "v2/Incr-00000061-00000070-1040.gz",
            "v2/Incr-00000071-00000080-1060",
            "v2/something",
            "warden/7/log/1-2-3.gz",
        ]);

        let at = |second| Target::Time(at_second(second));
        let found = |target| {
            let chain = chain(&names, target)?;
            let changes: Vec<_> = chain.changes.iter().map(|change| change.revision).collect();
            Some((chain.full.revision, changes))
        };

        assert_eq!(found(Target::Latest), Some((60, vec![70, 80])));
        assert_eq!(found(Target::Revision(70)), Some((60, vec![70, 80])));
        assert_eq!(found(Target::Revision(65)), Some((60, vec![70])));
        assert_eq!(found(at(1050)), Some((60, vec![70, 80])));
        assert_eq!(found(at(1035)), Some((60, vec![70])));
        assert_eq!(found(at(1010)), Some((40, vec![60])));
        assert_eq!(found(at(999)), None);
    }

    #[test]
    fn chunk_of_an_upload_is_no_snapshot() {
        assert_eq!(Snapshot::parse("v2/Full-00000000-00000002-1798171679.gz/0000000001"), None);
    }

    #[test]
    fn time_needs_a_backup_after_it_without_a_gap() {
        let names = names(&[
            "v2/Full-00000000-00000002-1000.gz",
            "v2/Full-00000000-00000052-1100.gz",
            "v2/Incr-00000053-00000060-1120.gz",
            "v2/Full-00000000-00000060-1200.gz",
            "v2/Full-00000000-00000061-1300.gz",
        ]);

        for (second, expected) in [
            (1000, None),
            (1050, Some(ChainError::Gap { after: 2 })),
            (1110, None),
            (1150, None),
            (1250, Some(ChainError::Gap { after: 60 })),
            (1301, Some(ChainError::End { newest: at_second(1300) })),
        ] {
            let target = Target::Time(at_second(second));
            let chain = chain(&names, target).unwrap();
            assert_eq!(find_error(&names, &chain, target), expected, "{second}");
        }
    }

    fn changes(changes: &serde_json::Value) -> Vec<u8> {
        let json = changes.to_string().into_bytes();
        let checksum = digest(&SHA256, &json);
        [&json, checksum.as_ref()].concat()
    }

    #[test]
    fn each_revision_becomes_a_request() {
        let change = |revision: i64, key: &str, r#type: i32, lease: i64, second: i64| {
            let key = STANDARD.encode(key);
            let kv = json!({"key": key, "value": "eA==", "mod_revision": revision, "lease": lease});
            json!({"etcdEvent": {"type": r#type, "kv": kv}, "time": at_second(second).to_string()})
        };

        let all = [
            change(5, "old", 0, 0, 1),
            change(6, "a", 0, 9, 2),
            change(6, "b", 1, 0, 2),
            change(7, "c", 0, 0, 9),
        ];

        let content = changes(&json!(all));
        let read = |target| {
            let requests = read_delta("v2/Incr-5-7-1", &content, 5, target).unwrap().requests;
            let decode = |request: Vec<u8>| Request::decode(request.as_slice()).unwrap();
            requests.into_iter().map(decode).collect::<Vec<_>>()
        };
        let requests = read(Target::Latest);
        assert_eq!(requests.len(), 3);
        assert_eq!(requests[0].lease_grant, Some(LeaseGrant { ttl: DEFAULT_TTL_SECONDS, id: 9 }));
        assert_eq!(requests[1].txn.as_ref().unwrap().success.len(), 2);
        assert_eq!(read(Target::Time(at_second(5))).len(), 2);
        assert_eq!(read(Target::Revision(6)).len(), 2);

        let error =
            read_delta("v2/Incr-5-7-1", &content, 3, Target::Latest).err().unwrap().to_string();
        assert!(error.contains("revision 4 is missing"), "{error}");
        let mut damaged = content.clone();
        damaged[3] ^= 1;

        for content in [damaged.as_slice(), b"short"] {
            let read = read_delta("v2/Incr-5-7-1", content, 5, Target::Latest);
            assert!(matches!(read, Err(ChangesError::Checksum)));
        }
    }
}
