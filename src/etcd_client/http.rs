//! Reads what etcd serves on the client port without gRPC.

use std::future::poll_fn;

use bytes::Bytes;
use futures_util::future::join_all;
use http_body_util::{BodyExt as _, Limited};
use hyper::Request;
use serde::Deserialize;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codegen::Service as _;

use super::endpoint::{Endpoint, READ_TIMEOUT};
use super::http1::Http1Client;
use crate::base::member::MemberId;
use crate::etcd::{Minor, Release};

/// Longest answer, in bytes.
const ANSWER_BYTES_MAX: usize = 8 << 20;

/// etcd's answer to `/version`, at the client port and at the peer port.
#[derive(Debug, Deserialize)]
pub(crate) struct Versions {
    etcdserver: String,
    etcdcluster: String,
    storage: Option<String>,
}

impl Versions {
    /// Returns the release of the member that has answered.
    pub(crate) fn server(&self) -> Option<Release> {
        self.etcdserver.parse().ok()
    }

    /// Returns the cluster's version, or `None` while etcd answers `not_decided`.
    pub(crate) fn cluster(&self) -> Option<Release> {
        self.etcdcluster.parse().ok()
    }

    /// Returns the minor that the member's data is for. Before 3.6, that is the minor that the
    /// member runs.
    pub(crate) fn storage_minor(&self) -> Option<Minor> {
        Minor::of_version(self.storage.as_ref().unwrap_or(&self.etcdserver))
    }
}

/// What a cluster shows of the v2 API, from the least telling answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum V2Keys {
    /// The port serves only gRPC.
    Unknown,
    /// The API is off, or has no keys.
    NoneServed,
    /// The API has keys, or demands a user.
    Present,
}

impl V2Keys {
    pub(crate) async fn find(endpoints: &[Endpoint]) -> Self {
        let asked: Vec<_> = endpoints.iter().map(Endpoint::v2_keys).collect();
        join_all(asked).await.into_iter().max().unwrap_or(Self::Unknown)
    }
}

impl Endpoint {
    /// Returns the version of the member's cluster. `None` if the port serves only gRPC, or the
    /// members haven't agreed yet.
    pub(super) async fn cluster_version(&self) -> Option<Minor> {
        let answer = self.fetch("/version").await?;
        let version = serde_json::from_str::<Versions>(&answer).ok()?.cluster()?;
        (version != Release::UNDECIDED).then_some(version.minor)
    }

    /// Returns the member's quota in bytes. `None` if the port serves no metrics, as behind a gRPC
    /// proxy.
    pub(crate) async fn quota(&self) -> Option<i64> {
        self.gauge("etcd_server_quota_backend_bytes").await
    }

    /// Returns how many watches are open at the member. `None` if the port serves no metrics.
    pub(crate) async fn watches(&self) -> Option<u64> {
        self.gauge("etcd_debugging_mvcc_watcher_total").await?.try_into().ok()
    }

    /// Reads a metric without labels. Large numbers have an exponent there.
    async fn gauge(&self, name: &str) -> Option<i64> {
        let metrics = self.fetch("/metrics").await?;
        let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;
        format!("{:.0}", value.parse::<f64>().ok()?).parse().ok()
    }

    /// Returns the ids of the peers that the member is connected to. `None` if the port serves no
    /// metrics.
    pub(crate) async fn active_peers(&self) -> Option<Vec<MemberId>> {
        let metrics = self.fetch("/metrics").await?;
        let gauges = metrics.lines().filter(|line| line.starts_with("etcd_network_active_peers{"));
        let active = gauges.filter(|line| !line.ends_with(" 0"));
        let ids = active
            .filter_map(|line| line.split_once("Remote=\"")?.1.split('"').next()?.parse().ok());
        metrics.contains("etcd_server_has_leader").then(|| ids.collect())
    }

    /// Returns the member's arguments, which Go's `expvar` publishes. They may hold credentials.
    pub(crate) async fn command_line(&self) -> Option<Vec<String>> {
        #[derive(serde::Deserialize)]
        struct Variables {
            cmdline: Vec<String>,
        }

        let variables: Variables = serde_json::from_str(&self.fetch("/debug/vars").await?).ok()?;
        Some(variables.cmdline)
    }

    pub(crate) async fn has_v2_keys(&self) -> bool {
        self.v2_keys().await == V2Keys::Present
    }

    async fn v2_keys(&self) -> V2Keys {
        /// The API's code for a request without a user.
        const UNAUTHORIZED: u64 = 110;

        let answer = self.fetch("/v2/keys/").await;
        let text = answer.unwrap_or_default();
        let answer: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();

        if answer.pointer("/node/nodes/0").is_some()
            || answer.get("errorCode").is_some_and(|code| code == UNAUTHORIZED)
        {
            V2Keys::Present
        } else if answer.get("node").is_some() || text.starts_with("404 page not found") {
            V2Keys::NoneServed
        } else {
            V2Keys::Unknown
        }
    }

    async fn fetch(&self, path: &str) -> Option<String> {
        timeout(self.patience.max(READ_TIMEOUT), self.fetch_without_timeout(path)).await.ok()?
    }

    async fn fetch_without_timeout(&self, path: &str) -> Option<String> {
        let request = Request::get(format!("{}{path}", self.url().trim_end_matches('/')));
        // Without TLS, etcd takes every connection with HTTP/2 for gRPC.
        let body = if self.url().starts_with("https:") {
            let mut channel = self.channel.clone();
            poll_fn(|context| channel.poll_ready(context)).await.ok()?;
            let answer = channel.call(request.body(Body::empty()).ok()?).await.ok()?;
            Limited::new(answer.into_body(), ANSWER_BYTES_MAX).collect().await.ok()?.to_bytes()
        } else {
            let client = Http1Client::plain();
            client.send(request, Bytes::new(), ANSWER_BYTES_MAX).await.ok()?.into_body()
        };
        String::from_utf8(body.into()).ok()
    }
}
