//! Reads what etcd serves on its client port without gRPC.

use std::future::poll_fn;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::Request;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codegen::Service as _;

use super::endpoint::{Endpoint, READ};
use crate::etcd::{Minor, Release};

/// Longest answer, in bytes.
const ANSWER_MAX: usize = 8 << 20;

impl Endpoint {
    /// Returns the version of the member's cluster. `None` if the port serves only gRPC, or the members haven't agreed yet.
    pub(super) async fn cluster_version(&self) -> Option<Minor> {
        let answer = timeout(self.patience.max(READ), self.fetch("/version")).await.ok().flatten()?;
        let versions: serde_json::Value = serde_json::from_str(&answer).ok()?;
        let version: Release = versions.get("etcdcluster")?.as_str()?.parse().ok()?;
        (version != Release::UNDECIDED).then_some(version.minor)
    }

    /// Returns the member's quota in bytes. `None` if the port serves no metrics, as behind a gRPC proxy.
    pub(crate) async fn quota(&self) -> Option<i64> {
        let metrics = timeout(self.patience.max(READ), self.fetch("/metrics")).await.ok().flatten()?;
        let value = metrics.lines().find_map(|line| line.strip_prefix("etcd_server_quota_backend_bytes "))?;
        format!("{:.0}", value.parse::<f64>().ok()?).parse().ok()
    }

    /// Whether it serves the v2 API, and has keys there or demands a user for them.
    pub(crate) async fn has_v2_keys(&self) -> bool {
        /// The API's code for a request without a user.
        const UNAUTHORIZED: u64 = 110;
        let answer = timeout(self.patience.max(READ), self.fetch("/v2/keys/")).await.ok().flatten();
        let answer: serde_json::Value = serde_json::from_str(&answer.unwrap_or_default()).unwrap_or_default();
        answer.pointer("/node/nodes/0").is_some()
            || answer.get("errorCode").is_some_and(|code| code == UNAUTHORIZED)
    }

    async fn fetch(&self, path: &str) -> Option<String> {
        let request = Request::get(format!("{}{path}", self.url().trim_end_matches('/')));
        // Without TLS, etcd takes every connection with HTTP/2 for gRPC.
        let body = if self.url().starts_with("https:") {
            let mut channel = self.channel.clone();
            poll_fn(|context| channel.poll_ready(context)).await.ok()?;
            channel.call(request.body(Body::empty()).ok()?).await.ok()?.into_body()
        } else {
            // hyper is compiled once for each type of body, and the other plain clients have this one.
            let request = request.body(Full::<Bytes>::default()).ok()?;
            Body::new(
                Client::builder(TokioExecutor::new()).build_http().request(request).await.ok()?.into_body(),
            )
        };
        String::from_utf8(Limited::new(body, ANSWER_MAX).collect().await.ok()?.to_bytes().into()).ok()
    }
}
