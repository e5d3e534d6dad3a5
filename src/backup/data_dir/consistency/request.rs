//! The parts of etcd's `InternalRaftRequest` that tell whether a request must have changed the
//! database.

use bytes::Bytes;
use prost::{Message, Oneof};

use crate::backup::request::{DISARM, RAISE};
use crate::base::pb::walpb::{
    Alarm, DeleteRange, Empty, Entry, LeaseGrant, LeaseRevoke, UserHeader,
};

/// Raft's types of entries: a request, and a change of the members.
const ENTRY_NORMAL: i64 = 0;
const ENTRY_CONF_CHANGE: i64 = 1;

/// A client's request that can change the database.
pub(super) struct LoggedRequest {
    pub(super) header: UserHeader,
    pub(super) kind: RequestKind,
}

#[derive(Message)]
struct InternalRaftRequest {
    #[prost(message, optional, tag = "100")]
    header: Option<UserHeader>,
    #[prost(
        oneof = "RequestKind",
        tags = "4, 5, 6, 7, 8, 9, 10, 1000, 1011, 1100, 1101, 1103, 1104, 1105, 1200, 1201, 1203, \
                1204"
    )]
    kind: Option<RequestKind>,
}

#[derive(Oneof)]
pub(super) enum RequestKind {
    #[prost(message, tag = "4")]
    Put(Put),
    #[prost(message, tag = "5")]
    Delete(DeleteRange),
    #[prost(message, tag = "6")]
    Txn(Txn),
    #[prost(message, tag = "7")]
    Compact(Empty),
    #[prost(message, tag = "8")]
    GrantLease(LeaseGrant),
    #[prost(message, tag = "9")]
    RevokeLease(LeaseRevoke),
    #[prost(message, tag = "10")]
    Alarm(Alarm),
    #[prost(message, tag = "1000")]
    EnableAuthentication(Empty),
    #[prost(message, tag = "1011")]
    DisableAuthentication(Empty),
    #[prost(message, tag = "1100")]
    AddUser(User),
    #[prost(message, tag = "1101")]
    DeleteUser(User),
    #[prost(message, tag = "1103")]
    ChangePassword(Empty),
    #[prost(message, tag = "1104")]
    GrantRole(Empty),
    #[prost(message, tag = "1105")]
    RevokeRole(Empty),
    #[prost(message, tag = "1200")]
    AddRole(Empty),
    #[prost(message, tag = "1201")]
    DeleteRole(Empty),
    #[prost(message, tag = "1203")]
    GrantPermission(Empty),
    #[prost(message, tag = "1204")]
    RevokePermission(Empty),
}

#[derive(Message)]
pub(super) struct User {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) name: Vec<u8>,
}

#[derive(Message)]
pub(super) struct Put {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) value: Bytes,
    #[prost(int64, tag = "3")]
    pub(super) lease: i64,
    #[prost(bool, tag = "5")]
    pub(super) ignore_value: bool,
    #[prost(bool, tag = "6")]
    pub(super) ignore_lease: bool,
}

#[derive(Message)]
pub(super) struct Txn {
    #[prost(message, repeated, tag = "1")]
    pub(super) compare: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    pub(super) success: Vec<Operation>,
    #[prost(message, repeated, tag = "3")]
    pub(super) failure: Vec<Operation>,
}

#[derive(Message)]
pub(super) struct Compare {
    /// 0 is "equal".
    #[prost(int32, tag = "1")]
    pub(super) result: i32,
    /// 0 is the version, 1 the create revision, and 2 the mod revision.
    #[prost(int32, tag = "2")]
    pub(super) target: i32,
    #[prost(bytes = "vec", tag = "3")]
    pub(super) key: Vec<u8>,
    #[prost(int64, tag = "4")]
    pub(super) version: i64,
    #[prost(int64, tag = "5")]
    pub(super) created: i64,
    #[prost(int64, tag = "6")]
    pub(super) written: i64,
    #[prost(bytes = "vec", tag = "64")]
    pub(super) range_end: Vec<u8>,
}

/// An operation in a transaction. Exactly one field is set.
#[derive(Message)]
pub(super) struct Operation {
    #[prost(message, optional, tag = "1")]
    pub(super) read: Option<LoggedRange>,
    #[prost(message, optional, tag = "2")]
    pub(super) put: Option<Put>,
    #[prost(message, optional, tag = "3")]
    pub(super) delete: Option<DeleteRange>,
    #[prost(message, optional, tag = "4")]
    pub(super) txn: Option<Txn>,
}

#[derive(Message)]
pub(super) struct LoggedRange {
    #[prost(int64, tag = "4")]
    pub(super) revision: i64,
}

impl LoggedRequest {
    /// Decodes an entry's request. A put or a deletion becomes a transaction with one operation.
    /// Returns `None` for an entry that only reads, logs in, extends a lease, or is about members.
    pub(super) fn from_entry(entry: Entry) -> Option<Self> {
        if entry.r#type != ENTRY_NORMAL {
            return None;
        }

        let InternalRaftRequest { header, kind } =
            InternalRaftRequest::decode(Bytes::from(entry.data)).ok()?;
        let as_txn =
            |operation| RequestKind::Txn(Txn { success: vec![operation], ..Txn::default() });
        let kind = match kind? {
            RequestKind::Alarm(alarm) if ![RAISE, DISARM].contains(&alarm.action) => return None,
            RequestKind::Put(put) => as_txn(Operation { put: Some(put), ..Operation::default() }),
            RequestKind::Delete(range) => {
                as_txn(Operation { delete: Some(range), ..Operation::default() })
            }
            other => other,
        };
        Some(Self { header: header?, kind })
    }
}

impl Txn {
    /// Returns the puts of both branches in order, including those of nested transactions.
    pub(super) fn puts(&self) -> Vec<&Put> {
        let mut puts = Vec::new();
        for Operation { put, txn, .. } in self.success.iter().chain(&self.failure) {
            puts.extend(put);
            puts.extend(txn.iter().flat_map(Self::puts));
        }
        puts
    }
}

/// Returns the member that an entry adds, changes or removes.
pub(super) fn changed_member(entry: &Entry) -> Option<u64> {
    #[derive(Message)]
    struct ConfChange {
        #[prost(uint64, tag = "3")]
        node_id: u64,
    }

    if entry.r#type != ENTRY_CONF_CHANGE {
        return None;
    }
    ConfChange::decode(entry.data.as_slice()).ok().map(|change| change.node_id)
}
