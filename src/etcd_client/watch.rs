//! Reads past changes of all keys.

use futures_util::{StreamExt as _, stream};
use prost::Message;
use tokio::time::timeout;
use tonic::{Request, Streaming};
use tonic_prost::ProstCodec;

use super::endpoint::Client;
use super::kv::{KV_TIMEOUT, KeyValue, prefix_range};
use super::method::Method;
use super::{Endpoint, EtcdError};

#[derive(Clone, Message)]
struct WatchRequest {
    #[prost(message, required, tag = "1")]
    create_request: CreateRequest,
}

#[derive(Clone, Message)]
struct CreateRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    range_end: Vec<u8>,
    #[prost(int64, tag = "3")]
    start_revision: i64,
    #[prost(bool, tag = "6")]
    prev_kv: bool,
}

/// `WatchResponse`. A response has all events of each revision that it covers.
#[derive(Message)]
pub(crate) struct WatchEvents {
    /// Whether etcd has ended the watch, as it does if the start revision is compacted, or if the
    /// user may not read all keys.
    #[prost(bool, tag = "4")]
    pub(crate) canceled: bool,
    #[prost(int64, tag = "5")]
    pub(crate) compact_revision: i64,
    #[prost(string, tag = "6")]
    pub(crate) cancel_reason: String,
    #[prost(message, repeated, tag = "11")]
    pub(crate) changes: Vec<WatchEvent>,
}

/// `mvccpb.Event`.
#[derive(Message)]
pub(crate) struct WatchEvent {
    #[prost(bool, tag = "1")]
    pub(crate) is_deletion: bool,
    #[prost(message, required, tag = "2")]
    pub(crate) pair: KeyValue,
    #[prost(message, optional, tag = "3")]
    pub(crate) previous: Option<KeyValue>,
}

/// An open watch.
pub(crate) struct Watch<'e> {
    endpoint: &'e Endpoint,
    answers: Streaming<WatchEvents>,
}

impl Endpoint {
    /// Watches all keys from a revision on. With `prev_kv`, each event has the key's previous
    /// version.
    pub(crate) async fn watch_all(
        &self,
        start_revision: i64,
        prev_kv: bool,
    ) -> Result<Watch<'_>, EtcdError> {
        // The empty prefix matches every key.
        let (key, range_end) = prefix_range(&[], &[]);
        let first = WatchRequest {
            create_request: CreateRequest { key, range_end, start_revision, prev_kv },
        };
        // A watch streams in both directions. `pending` keeps our side open after the one request.
        let request = || Request::new(stream::iter([first.clone()]).chain(stream::pending()));
        let send = |mut client: Client, path, request| async move {
            client.streaming(request, path, ProstCodec::default()).await
        };

        Ok(Watch {
            endpoint: self,
            answers: self.call(Method::Watch, self.patience.max(KV_TIMEOUT), request, send).await?,
        })
    }
}

impl Watch<'_> {
    /// Waits for the next response. Silence is an error, since only past changes are read.
    pub(crate) async fn next(&mut self) -> Result<WatchEvents, EtcdError> {
        let url = self.endpoint.url();
        let time = self.endpoint.patience.max(KV_TIMEOUT);

        match timeout(time, self.answers.message()).await {
            Ok(Ok(Some(events))) => Ok(events),
            Ok(Ok(None)) => Err(EtcdError::unexpected_answer(url, "the end of a watch")),
            Ok(Err(status)) => Err(EtcdError::of_established(url, &status)),
            Err(_) => Err(EtcdError::late(url, time)),
        }
    }
}
