//! The requests in a WAL: decides which are replayed, and describes requests to a person who looks
//! for the moment to recover.

use std::collections::BTreeSet;

use prost::Message as _;

use crate::base::pb::walpb::{
    Alarm, Authentication, DeleteRange, Entry, Operation, Request, RequestHeader, V2Request,
    operation,
};
use crate::base::text::{printable, quoted};

/// The member of the alarms in [`requests_that_save_index`]. No real member has this id.
const ABSENT_MEMBER: u64 = u64::MAX;
/// raft's type of an entry that has a request, and no change of the membership.
pub(super) const ENTRY_NORMAL: i64 = 0;
/// Actions of a request about an alarm.
pub(super) const RAISE: i32 = 1;
pub(super) const DISARM: i32 = 2;
/// Type of the alarm NOSPACE.
pub(super) const NO_SPACE: i32 = 1;
/// Maximum size of an alarm or a compaction request in bytes, whatever the name of the user. Larger
/// requests needn't be decoded in search of these.
const SMALL_REQUEST_BYTES_MAX: usize = 512;

/// Returns whether an entry must be replayed. Other entries are about the members of the old
/// cluster, or are requests of the v2 API, which etcd 3.7 can't read.
pub(crate) fn is_replayed(entry: &Entry) -> bool {
    decode_replayed(entry).is_some()
}

fn decode_replayed(entry: &Entry) -> Option<Request> {
    let request = Request::decode(entry.data.as_slice()).ok()?;
    let is_about_members = request.cluster_version_set.is_some()
        || request.cluster_member_attr_set.is_some()
        || request.downgrade_info_set.is_some();
    let is_v3_request = entry.r#type == ENTRY_NORMAL && request.header.is_some();
    (is_v3_request && !is_about_members).then_some(request)
}

pub(super) fn is_compaction(entry: &Entry) -> bool {
    entry.data.len() < SMALL_REQUEST_BYTES_MAX
        && decode_replayed(entry).is_some_and(|request| request.compaction.is_some())
}

/// The warning about keys that are in no snapshot.
pub(crate) const V2_WARNING: &str = "clients keep keys in etcd's v2 API, which no backup contains \
                                     and no restore brings back: move them to the v3 API (Patroni: \
                                     the section etcd3)";

/// Whether a client has written a key of the v2 API. etcd keeps clients' keys below `/1`, and its
/// own members below `/0`.
pub(super) fn is_v2_write(entry: &Entry) -> bool {
    V2Request::decode(entry.data.as_slice()).is_ok_and(|V2Request { method, path }| {
        entry.r#type == ENTRY_NORMAL
            && ["PUT", "POST"].contains(&method.as_str())
            && path.starts_with("/1/")
    })
}

/// Returns two requests that make etcd save its applied index, and leave no other trace. etcd saves
/// the index only with a change to the database, so the first request raises an alarm, and the
/// second disarms it.
///
/// If a real alarm is raised, `alarm` must be its type: etcd 3.5 would forget a raised alarm of
/// another type.
pub(super) fn requests_that_save_index(alarm: i32) -> [Vec<u8>; 2] {
    [RAISE, DISARM].map(|action| encode_alarm(Alarm { action, member_id: ABSENT_MEMBER, alarm }))
}

/// Applies a request to a set of alarms, each with its member and its type.
pub(super) fn track_alarms(alarms: &mut BTreeSet<(u64, i32)>, request: &[u8]) {
    if request.len() >= SMALL_REQUEST_BYTES_MAX {
        return;
    }

    match Request::decode(request).ok().and_then(|request| request.alarm) {
        // Type 0 is etcd's NONE, which is no alarm.
        Some(Alarm { action: RAISE, member_id, alarm: alarm @ 1.. }) => {
            alarms.insert((member_id, alarm))
        }
        Some(Alarm { action: DISARM, member_id, alarm }) => alarms.remove(&(member_id, alarm)),
        _ => false,
    };
}

/// Returns the request that clears a member's alarm of this type.
pub(super) fn disarm(member_id: u64, alarm: i32) -> Vec<u8> {
    encode_alarm(Alarm { action: DISARM, member_id, alarm })
}

fn encode_alarm(alarm: Alarm) -> Vec<u8> {
    let header = RequestHeader { id: ABSENT_MEMBER };
    Request { header: Some(header), alarm: Some(alarm), ..Request::default() }.encode_to_vec()
}

/// Whether an entry revokes a lease. The WAL doesn't say which keys the revocation deletes.
pub(crate) fn revokes_lease(entry: &Entry) -> bool {
    decode_replayed(entry).is_some_and(|request| request.lease_revoke.is_some())
}

fn is_login(entry: &Entry) -> bool {
    Authentication::decode(entry.data.as_slice()).is_ok_and(|request| request.login.is_some())
}

/// What a request does, for a person.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Description {
    /// The action and the keys of the request.
    pub text: String,
    /// The keys that the request writes or deletes, as etcd's `(key, range_end)`. The end is empty
    /// for a single key, and `[0]` for a range without an end.
    keys: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Description {
    /// Describes an entry of the WAL. Returns `None` if the entry changes nothing that people
    /// store, such as an entry that extends a lease or is about members.
    pub(crate) fn of(entry: &Entry) -> Option<Self> {
        let request = decode_replayed(entry)?;
        let mut keys = Vec::new();
        let text = if let Some(put) = request.put {
            describe_operation(&operation::Request::Put(put), &mut keys)
        } else if let Some(range) = request.delete_range {
            describe_operation(&operation::Request::DeleteRange(range), &mut keys)
        } else if let Some(txn) = request.txn {
            let text = describe_operation(&operation::Request::Txn(txn), &mut keys);
            if keys.is_empty() {
                return None;
            }
            text
        } else if let Some(compaction) = request.compaction {
            format!("compact revisions before {}", compaction.revision)
        } else if let Some(lease) = request.lease_revoke {
            format!("end lease {:x}, which deletes its keys", lease.id)
        } else if request.lease_grant.is_some() || request.lease_checkpoint.is_some() {
            return None;
        } else if let Some(alarm) = request.alarm {
            // Listing the alarms is a request in the WAL, too.
            matches!(alarm.action, RAISE | DISARM).then(|| "raise or disarm an alarm".to_owned())?
        } else if is_login(entry) {
            return None;
        } else {
            "change users, roles or authentication".to_owned()
        };
        Some(Self { text, keys })
    }

    /// Returns the keys that the request writes or deletes. Of a range, returns the first key.
    pub(super) fn into_keys(self) -> impl Iterator<Item = Vec<u8>> {
        self.keys.into_iter().map(|(key, _)| key)
    }

    /// Whether the request writes or deletes a key that begins with `prefix`. Every request matches
    /// an empty prefix.
    pub(crate) fn concerns(&self, prefix: &[u8]) -> bool {
        prefix.is_empty()
            || self.keys.iter().any(|(from, to)| {
                let is_single_key = to.is_empty();
                if is_single_key {
                    return from.starts_with(prefix);
                }

                let ends_before = to.as_slice() != [0] && to.as_slice() <= prefix;
                let begins_after = from.as_slice() > prefix && !from.starts_with(prefix);
                !ends_before && !begins_after
            })
    }
}

/// Describes an operation, and adds the keys that it writes or deletes to `keys`.
fn describe_operation(request: &operation::Request, keys: &mut Vec<(Vec<u8>, Vec<u8>)>) -> String {
    match request {
        operation::Request::Put(put) => {
            keys.push((put.key.clone(), Vec::new()));
            format!("put {}", format_key(&put.key))
        }
        operation::Request::DeleteRange(range) => {
            keys.push((range.key.clone(), range.range_end.clone()));
            format!("delete {}", describe_range(range))
        }
        operation::Request::Txn(txn) => {
            let success = describe_operations(&txn.success, keys);
            let failure = describe_operations(&txn.failure, keys);

            // Kubernetes makes every write conditional, and writes nothing if the condition fails.
            match (success.is_empty(), failure.is_empty()) {
                (_, true) => format!("{success}, on a condition"),
                (true, false) => format!("{failure}, unless a condition is met"),
                (false, false) => format!("{success}, on a condition, otherwise {failure}"),
            }
        }
    }
}

fn describe_operations(operations: &[Operation], keys: &mut Vec<(Vec<u8>, Vec<u8>)>) -> String {
    let requests = operations.iter().filter_map(|item| item.request.as_ref());
    requests.map(|request| describe_operation(request, keys)).collect::<Vec<_>>().join(", ")
}

fn describe_range(range: &DeleteRange) -> String {
    let DeleteRange { key: from, range_end: to } = range;
    if to.is_empty() {
        return format_key(from);
    }
    if from.as_slice() == [0] && to.as_slice() == [0] {
        return "all keys".to_owned();
    }
    if to.as_slice() == [0] {
        return format!("all keys from {}", format_key(from));
    }

    // The end of a prefix is the prefix with its last byte increased.
    let prefix_end =
        from.split_last().and_then(|(last, rest)| Some([rest, &[last.checked_add(1)?]].concat()));
    if prefix_end.as_ref() == Some(to) {
        return format!("all keys that begin with {}", format_key(from));
    }
    format!("all keys from {} to {}", format_key(from), format_key(to))
}

fn format_key(bytes: &[u8]) -> String {
    let text = printable(bytes);
    let is_plain = bytes.iter().all(|byte| matches!(byte, b'!'..=b'~')) && text.len() <= 250;
    if is_plain && !text.is_empty() { text } else { quoted(&text) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::pb::walpb::{Compaction, Empty, LeaseGrant, Put, Txn};

    fn entry(request: Request) -> Entry {
        let request = Request { header: Some(RequestHeader { id: 9 }), ..request };
        Entry { r#type: 0, term: 2, index: 3, data: request.encode_to_vec() }
    }

    fn put(key: &str) -> Request {
        Request { put: Some(Put { key: key.into(), ..Put::default() }), ..Request::default() }
    }

    fn delete(from: &str, to: &str) -> Request {
        let range = DeleteRange { key: from.into(), range_end: to.into() };
        Request { delete_range: Some(range), ..Request::default() }
    }

    #[test]
    fn only_requests_of_the_v3_api_are_replayed() {
        let request = put("a");
        assert!(is_replayed(&entry(request.clone())));
        for about_members in [
            Request { cluster_version_set: Some(Empty {}), ..Request::default() },
            Request { cluster_member_attr_set: Some(Empty {}), ..Request::default() },
            Request { downgrade_info_set: Some(Empty {}), ..Request::default() },
        ] {
            assert!(!is_replayed(&entry(about_members)));
        }

        let valid = entry(request.clone());
        for (case, entry) in [
            ("a membership change", Entry { r#type: 1, ..valid.clone() }),
            ("the start of a term", Entry { data: Vec::new(), ..valid.clone() }),
            ("a request of the v2 API", Entry { data: request.encode_to_vec(), ..valid }),
        ] {
            assert!(!is_replayed(&entry), "{case}");
        }

        let marks =
            requests_that_save_index(NO_SPACE).map(|data| Entry { data, ..Entry::default() });
        assert!(marks.iter().all(is_replayed));
    }

    #[test]
    fn requests_are_described() {
        let request = delete("a", "").delete_range.map(operation::Request::DeleteRange);
        let txn = Some(Txn { success: vec![Operation { request }], failure: Vec::new() });

        for (request, text) in [
            (put("/registry/pods/shop/a"), "put /registry/pods/shop/a"),
            (put("a b"), "put \"a b\""),
            (delete("a", ""), "delete a"),
            (delete("\0", "\0"), "delete all keys"),
            (delete("a", "\0"), "delete all keys from a"),
            (delete("/a/", "/a0"), "delete all keys that begin with /a/"),
            (delete("a", "c"), "delete all keys from a to c"),
            (
                Request { compaction: Some(Compaction { revision: 7 }), ..Request::default() },
                "compact revisions before 7",
            ),
            (Request { txn, ..Request::default() }, "delete a, on a condition"),
            (Request::default(), "change users, roles or authentication"),
        ] {
            assert_eq!(Description::of(&entry(request)).unwrap().text, text);
        }

        let lease =
            Request { lease_grant: Some(LeaseGrant { ttl: 9, id: 1 }), ..Request::default() };
        assert_eq!(Description::of(&entry(lease)), None);
        let mut login = entry(Request::default());
        login.data.extend(Authentication { header: None, login: Some(Empty {}) }.encode_to_vec());
        assert_eq!(Description::of(&login), None);
    }

    #[test]
    fn keys_are_found_by_their_beginning() {
        let concerns = |from: &str, to: &str, prefix: &str| {
            Description::of(&entry(delete(from, to))).unwrap().concerns(prefix.as_bytes())
        };
        for (from, to, prefix, expected) in [
            ("/a/b", "", "/a/", true),
            ("/a/b", "", "/b", false),
            ("/a/", "/a0", "/a/b", true),
            ("/a/", "/a0", "/", true),
            ("/a/", "/a0", "/b", false),
            ("/b/", "/b0", "/a", false),
            ("\0", "\0", "/a", true),
            ("/b", "\0", "/a", false),
        ] {
            assert_eq!(concerns(from, to, prefix), expected, "{from} {to} {prefix}");
        }
    }
}
