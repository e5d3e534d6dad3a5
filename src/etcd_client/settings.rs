//! Finds out settings that etcd doesn't publish. No request here enters the Raft log.

use std::ops::RangeInclusive;

use prost::Message;

use super::endpoint::READ_TIMEOUT;
use super::method::Method;
use super::{Endpoint, EtcdError, Kind};
use crate::base::pb::etcdserverpb::{DowngradeAction, RangeRequest, StatusRequest};
use crate::etcd::settings::TXN_OPS_MAX;

/// The default of `--max-txn-ops`.
pub(crate) const DEFAULT_TXN_OPS: usize = 128;

/// A `TxnRequest` with only a `failure` branch. Without conditions, that branch never runs, but
/// etcd still counts its reads against `--max-txn-ops`.
#[derive(Clone, Message)]
struct UnusedReads {
    #[prost(message, repeated, tag = "3")]
    failure: Vec<ReadOp>,
}

/// `RequestOp`.
#[derive(Clone, Message)]
struct ReadOp {
    #[prost(message, optional, tag = "1")]
    range: Option<RangeRequest>,
}

/// The part of `StatusResponse` that etcd 3.6 has added.
#[derive(Message)]
struct DowngradeStatus {
    #[prost(message, optional, tag = "13")]
    downgrade: Option<DowngradeInfo>,
}

#[derive(Message)]
struct DowngradeInfo {
    #[prost(bool, tag = "1")]
    enabled: bool,
    #[prost(string, tag = "2")]
    target_version: String,
}

/// A downgrade that is enabled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EnabledDowngrade {
    /// The earlier version. etcd 3.5 doesn't tell it.
    pub(crate) target: Option<String>,
}

fn read_one_key(revision: i64) -> RangeRequest {
    RangeRequest { key: vec![0], revision, serializable: true, ..RangeRequest::default() }
}

impl Endpoint {
    /// Returns the revisions that the member can still read, by a binary search.
    pub(crate) async fn kept_revisions(&self) -> Result<RangeInclusive<i64>, EtcdError> {
        let newest = self.status().await?.header.unwrap_or_default().revision;

        // The oldest revision is in `low..=high`.
        let mut low = 1;
        let mut high = newest;
        while low < high {
            let middle = low.midpoint(high);
            match self.unary(Method::Range, READ_TIMEOUT, read_one_key(middle)).await {
                Ok(()) => high = middle,
                Err(error) if error.is(Kind::Compacted) => low = middle + 1,
                Err(error) => return Err(error),
            }
        }
        Ok(low..=newest)
    }

    /// Returns the downgrade that is enabled, if any.
    pub(crate) async fn enabled_downgrade(&self) -> Option<EnabledDowngrade> {
        let status: DowngradeStatus =
            self.unary(Method::Status, READ_TIMEOUT, StatusRequest::default()).await.ok()?;
        if let Some(info) = status.downgrade {
            return info.enabled.then_some(EnabledDowngrade { target: Some(info.target_version) });
        }

        // The status of etcd 3.5 has no such field. So validate a downgrade to the previous minor,
        // which changes nothing, and fails with its own error if a downgrade is enabled already.
        let error = self.downgrade(DowngradeAction::Validate, "3.4").await.err()?;
        error.is(Kind::DowngradeEnabled).then_some(EnabledDowngrade { target: None })
    }

    /// Finds the member's `--max-txn-ops`, by trying transactions of different sizes. Returns the
    /// largest accepted number of operations, or the default if no larger one is accepted.
    ///
    /// Don't call this for a member before 3.6 whose database has reached the quota: there, any
    /// transaction raises `NOSPACE`.
    pub(crate) async fn txn_ops(&self) -> Result<usize, EtcdError> {
        let mut accepted = DEFAULT_TXN_OPS;
        let mut rejected = TXN_OPS_MAX as usize + 1;
        let mut next = accepted + 1;
        while accepted + 1 < rejected {
            match self.accepts_operations(next).await {
                Ok(true) => accepted = next,
                // The first, smallest transaction has failed for another reason than its size.
                Err(error) if accepted == DEFAULT_TXN_OPS => return Err(error),
                // A long transaction may exceed another limit first.
                Ok(false) | Err(_) => rejected = next,
            }
            // Double the size until one is rejected, and then bisect.
            next = (2 * accepted).min(accepted.midpoint(rejected));
        }
        Ok(accepted)
    }

    async fn accepts_operations(&self, count: usize) -> Result<bool, EtcdError> {
        let current_revision = 0;
        let read = ReadOp { range: Some(read_one_key(current_revision)) };
        let request = UnusedReads { failure: vec![read; count] };
        match self.unary(Method::Txn, READ_TIMEOUT, request).await {
            Ok(()) => Ok(true),
            Err(error) if error.is(Kind::TooManyOperations) => Ok(false),
            Err(error) => Err(error),
        }
    }
}
