//! Reads a page of keys from one member's local copy, and keeps only a summary with a checksum, by
//! which members are compared. The read is serializable, so a learner answers too.

use aws_lc_rs::digest::{Context, SHA256};
use bytes::Bytes;
use prost::Message;
use tonic_prost::ProstCodec;

use super::endpoint::{Client, request_with_timeout};
use super::kv::{KV_TIMEOUT, KeyValue};
use super::method::Method;
use super::{Endpoint, EtcdError};
use crate::base::member::MemberId;
use crate::base::pb::etcdserverpb::{RangeRequest, ResponseHeader};

/// Maximum size of a page with several keys. A larger one fails with `Kind::ResponseTooLarge`.
const PAGE_BYTES_MAX: usize = 16 << 20;

/// The first `limit` keys of a range.
#[derive(Clone, Debug)]
pub(crate) struct PageRange {
    pub(crate) key: Vec<u8>,
    pub(crate) range_end: Vec<u8>,
    pub(crate) limit: i64,
}

impl PageRange {
    /// Returns the first key of the whole key space, which etcd spells `\0` to `\0`. Reading it
    /// needs the permission for all keys, and the answer has the number of all keys.
    pub(crate) fn first_key() -> Self {
        Self { key: vec![0], range_end: vec![0], limit: 1 }
    }
}

/// What is kept of a page.
#[derive(Clone, Debug, Default)]
pub(crate) struct PageSummary {
    /// Covers the keys, values, revisions, versions and leases.
    pub(crate) checksum: u32,
    /// The page's first key. Empty for an empty page.
    pub(crate) first: Vec<u8>,
    /// The page's last key. Empty for an empty page.
    pub(crate) last: Vec<u8>,
    /// Number of keys in the page.
    pub(crate) keys: u64,
    pub(crate) bytes: usize,
    pub(crate) has_more: bool,
    /// Number of keys in the whole range.
    pub(crate) in_range: i64,
    /// The member's latest revision.
    pub(crate) latest: i64,
}

/// `RangeResponse`, whose pairs stay encoded.
#[derive(Message)]
struct EncodedPage {
    #[prost(message, required, tag = "1")]
    header: ResponseHeader,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pairs: Vec<Bytes>,
    #[prost(bool, tag = "3")]
    more: bool,
    #[prost(int64, tag = "4")]
    count: i64,
}

impl Endpoint {
    /// Reads a page at a revision. Fails if a load balancer leads to another member than `member`.
    pub(crate) async fn summarize(
        &self,
        member: MemberId,
        range: PageRange,
        revision: i64,
    ) -> Result<PageSummary, EtcdError> {
        let PageRange { key, range_end, limit } = range;
        let request =
            RangeRequest { key, range_end, limit, revision, serializable: true, keys_only: false };
        // A page of one key can't be made smaller, so it has no limit.
        let bytes_max = if limit > 1 { PAGE_BYTES_MAX } else { usize::MAX };
        let send = |client: Client, path, request| async move {
            client
                .max_decoding_message_size(bytes_max)
                .unary(request, path, ProstCodec::default())
                .await
        };

        let page: EncodedPage = self
            .call(
                Method::Range,
                KV_TIMEOUT,
                || request_with_timeout(request.clone(), KV_TIMEOUT),
                send,
            )
            .await?;
        if page.header.member_id != member.0 {
            return Err(EtcdError::of_answer(self.url(), "another member answers"));
        }

        Ok(PageSummary {
            checksum: checksum(&page.pairs),
            first: decode_key(page.pairs.first()),
            last: decode_key(page.pairs.last()),
            keys: page.pairs.len() as u64,
            bytes: page.pairs.iter().map(Bytes::len).sum(),
            has_more: page.more,
            in_range: page.count,
            latest: page.header.revision,
        })
    }
}

fn decode_key(pair: Option<&Bytes>) -> Vec<u8> {
    pair.and_then(|pair| KeyValue::decode(pair.clone()).ok()).unwrap_or_default().key
}

/// Returns the first 32 bits of the parts' SHA-256, which is the size of etcd's own hash.
pub(crate) fn checksum(parts: impl IntoIterator<Item = impl AsRef<[u8]>>) -> u32 {
    let mut context = Context::new(&SHA256);
    for part in parts {
        context.update(part.as_ref());
    }
    context.finish().as_ref().first_chunk().copied().map_or(0, u32::from_be_bytes)
}
