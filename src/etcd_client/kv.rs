//! Reads keys, and writes keys on conditions.

use std::time::Duration;

use prost::Message;

use super::method::Method;
use super::{Endpoint, EtcdError, Kind};
use crate::base::member::ClusterId;
use crate::base::pb::etcdserverpb::{RangeRequest, ResponseHeader};
use crate::base::pb::walpb::{DeleteRange, Empty, LeaseGrant, Put};

/// Number of keys in a page. With values of etcd's default maximum, that is 192 MiB.
const PAGE_KEYS: i64 = 128;
/// Timeout for requests about keys. It is long, since a page may come through a slow port-forward.
pub(super) const KV_TIMEOUT: Duration = Duration::from_secs(30);

/// In a request, the revision that stands for the current one.
const CURRENT_REVISION: i64 = 0;

/// `mvccpb.KeyValue`, as both the API and the database encode a key.
#[derive(Clone, Message)]
pub(crate) struct KeyValue {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) key: Vec<u8>,
    #[prost(int64, tag = "2")]
    pub(crate) create_revision: i64,
    #[prost(int64, tag = "3")]
    pub(crate) mod_revision: i64,
    #[prost(bytes = "vec", tag = "5")]
    pub(crate) value: Vec<u8>,
    #[prost(int64, tag = "6")]
    pub(crate) lease: i64,
}

/// `RangeResponse`.
#[derive(Message)]
pub(crate) struct RangePage {
    #[prost(message, required, tag = "1")]
    pub(crate) header: ResponseHeader,
    #[prost(message, repeated, tag = "2")]
    pub(crate) pairs: Vec<KeyValue>,
    #[prost(bool, tag = "3")]
    pub(crate) more: bool,
    /// Number of keys in this page and the later pages.
    #[prost(int64, tag = "4")]
    pub(crate) count: i64,
}

/// etcd's `Compare`, for equality only. For a missing key, both revisions are 0.
#[derive(Clone, Message)]
pub(crate) struct TxnCondition {
    #[prost(int32, tag = "2")]
    target: i32,
    #[prost(bytes = "vec", tag = "3")]
    key: Vec<u8>,
    #[prost(int64, optional, tag = "5")]
    create_revision: Option<i64>,
    #[prost(int64, optional, tag = "6")]
    mod_revision: Option<i64>,
}

impl TxnCondition {
    // The values of etcd's enum `CompareTarget`.
    const CREATE: i32 = 1;
    const MOD: i32 = 2;

    pub(crate) fn created_at(key: &[u8], revision: i64) -> Self {
        Self {
            target: Self::CREATE,
            key: key.to_vec(),
            create_revision: Some(revision),
            mod_revision: None,
        }
    }

    pub(crate) fn modified_at(key: &[u8], revision: i64) -> Self {
        Self {
            target: Self::MOD,
            key: key.to_vec(),
            create_revision: None,
            mod_revision: Some(revision),
        }
    }
}

/// `RequestOp`.
#[derive(Clone, Message)]
pub(crate) struct WriteOp {
    #[prost(message, optional, tag = "2")]
    put: Option<Put>,
    #[prost(message, optional, tag = "3")]
    delete: Option<DeleteRange>,
}

impl WriteOp {
    pub(crate) fn put(key: &[u8], value: Vec<u8>) -> Self {
        Self { put: Some(Put { key: key.to_vec(), value, lease: 0 }), delete: None }
    }

    pub(crate) fn delete(key: &[u8]) -> Self {
        Self { put: None, delete: Some(DeleteRange { key: key.to_vec(), range_end: Vec::new() }) }
    }
}

#[derive(Clone, Message)]
struct TxnRequest {
    #[prost(message, repeated, tag = "1")]
    compare: Vec<TxnCondition>,
    #[prost(message, repeated, tag = "2")]
    success: Vec<WriteOp>,
}

#[derive(Message)]
struct TxnResponse {
    #[prost(message, required, tag = "1")]
    header: ResponseHeader,
    #[prost(bool, tag = "2")]
    succeeded: bool,
}

/// Returns etcd's `key` and `range_end` for the keys that have `prefix`, starting at `from`.
pub(crate) fn prefix_range(from: &[u8], prefix: &[u8]) -> (Vec<u8>, Vec<u8>) {
    // The end is the prefix plus one: drop the final 0xff bytes, and increment the last byte. If
    // no byte is left, the end is `\0`, which means "no end" to etcd.
    let mut range_end = prefix.to_vec();
    while range_end.pop_if(|last| *last == u8::MAX).is_some() {}
    match range_end.last_mut() {
        Some(last) => *last += 1,
        None => range_end.push(0),
    }

    // etcd rejects an empty key, and `\0` is the smallest one.
    let key = if from.is_empty() { vec![0] } else { from.to_vec() };
    (key, range_end)
}

fn page_request(from: &[u8], prefix: &[u8], revision: i64) -> RangeRequest {
    let (key, range_end) = prefix_range(from, prefix);
    RangeRequest { key, range_end, limit: PAGE_KEYS, revision, ..RangeRequest::default() }
}

impl Endpoint {
    /// Returns the id of the member's cluster, and fails without a quorum. Sends an empty
    /// transaction, which needs no permission for any key.
    pub(crate) async fn cluster_with_quorum(&self) -> Result<ClusterId, EtcdError> {
        let answer: TxnResponse =
            self.unary(Method::Txn, KV_TIMEOUT, TxnRequest::default()).await?;
        Ok(ClusterId(answer.header.cluster_id))
    }

    /// Reads one key.
    pub(crate) async fn get(&self, key: &[u8]) -> Result<Option<KeyValue>, EtcdError> {
        self.get_at(key, CURRENT_REVISION).await
    }

    /// Reads a key at a revision. 0 is the current revision.
    pub(crate) async fn get_at(
        &self,
        key: &[u8],
        revision: i64,
    ) -> Result<Option<KeyValue>, EtcdError> {
        let request = RangeRequest { key: key.to_vec(), revision, ..RangeRequest::default() };
        Ok(self.range(request).await?.pairs.pop())
    }

    /// Reads one page of the keys that have `prefix`, starting at `from`.
    pub(crate) async fn page(&self, from: &[u8], prefix: &[u8]) -> Result<RangePage, EtcdError> {
        self.range(page_request(from, prefix, CURRENT_REVISION)).await
    }

    /// Reads the first keys with a prefix at an earlier revision. `None` if that revision is
    /// compacted.
    pub(crate) async fn page_at(
        &self,
        prefix: &[u8],
        revision: i64,
    ) -> Result<Option<RangePage>, EtcdError> {
        match self.range(page_request(prefix, prefix, revision)).await {
            Err(error) if error.is(Kind::Compacted) => Ok(None),
            page => page.map(Some),
        }
    }

    /// Whether etcd says that a revision is compacted. Any prefix would do for that question. Other
    /// errors count as `false`.
    pub(crate) async fn is_compacted(&self, revision: i64) -> bool {
        matches!(self.page_at(b"\0", revision).await, Ok(None))
    }

    /// Writes in a transaction if all conditions are met. Returns the revision of the write, or
    /// `None` if a condition isn't met.
    pub(crate) async fn write_if(
        &self,
        compare: Vec<TxnCondition>,
        write: WriteOp,
    ) -> Result<Option<i64>, EtcdError> {
        let answer: TxnResponse = self
            .unary(Method::Txn, KV_TIMEOUT, TxnRequest { compare, success: vec![write] })
            .await?;
        Ok(answer.succeeded.then_some(answer.header.revision))
    }

    /// Creates a lease without keys. With the id 0, etcd chooses the id.
    pub(crate) async fn grant_lease(&self, seconds: i64) -> Result<(), EtcdError> {
        self.unary(Method::LeaseGrant, KV_TIMEOUT, LeaseGrant { ttl: seconds, id: 0 })
            .await
            .map(|Empty {}| ())
    }

    async fn range(&self, request: RangeRequest) -> Result<RangePage, EtcdError> {
        self.unary(Method::Range, KV_TIMEOUT, request).await
    }
}
