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

    /// Returns the version of the member's data format. Before 3.6, etcd reports no `storage`, and
    /// the format is that of the running minor.
    pub(crate) fn storage_minor(&self) -> Option<Minor> {
        Minor::of_version(self.storage.as_ref().unwrap_or(&self.etcdserver))
    }
}

/// Whether a cluster has keys in etcd's v2 API. A later variant is more conclusive than an earlier
/// one, so the greatest answer of several members counts.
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

    /// Reads a metric without labels, as an integer.
    async fn gauge(&self, name: &str) -> Option<i64> {
        let metrics = self.fetch("/metrics").await?;
        let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;

        // A large value looks like `8.589934592e+09`. Converting through text, unlike a cast, fails
        // for a number that doesn't fit.
        let number: f64 = value.parse().ok()?;
        format!("{number:.0}").parse().ok()
    }

    /// Returns the ids of the peers that the member is connected to. `None` if the port serves no
    /// metrics.
    pub(crate) async fn active_peers(&self) -> Option<Vec<MemberId>> {
        let metrics = self.fetch("/metrics").await?;
        let gauges = metrics.lines().filter(|line| line.starts_with("etcd_network_active_peers{"));
        let active = gauges.filter(|line| !line.ends_with(" 0"));
        let ids = active
            .filter_map(|line| line.split_once("Remote=\"")?.1.split('"').next()?.parse().ok());

        // Every member has this metric. Without it, an empty list wouldn't mean "no peers".
        let are_member_metrics = metrics.contains("etcd_server_has_leader");
        are_member_metrics.then(|| ids.collect())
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

        let text = self.fetch("/v2/keys/").await.unwrap_or_default();
        let answer: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();

        let lists_a_key = answer.pointer("/node/nodes/0").is_some();
        let demands_user = answer.get("errorCode").is_some_and(|code| code == UNAUTHORIZED);
        if lists_a_key || demands_user {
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
        // With TLS, reuse the gRPC connection. Without TLS, etcd treats all of HTTP/2 as gRPC, so
        // the request needs HTTP/1.1.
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
