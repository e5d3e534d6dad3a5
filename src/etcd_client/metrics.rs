//! Reads the metrics that etcd serves on its client port.

use std::future::poll_fn;

use http_body_util::{BodyExt as _, Limited};
use hyper::Request;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codegen::Service as _;

use super::endpoint::{Endpoint, READ};

/// Longest answer, in bytes.
const METRICS_MAX: usize = 8 << 20;

impl Endpoint {
    /// Returns the member's quota in bytes. `None` if the port serves no metrics, as behind a gRPC proxy.
    pub(crate) async fn quota(&self) -> Option<i64> {
        let metrics = timeout(self.patience.max(READ), self.metrics()).await.ok()??;
        let value = metrics.lines().find_map(|line| line.strip_prefix("etcd_server_quota_backend_bytes "))?;
        format!("{:.0}", value.parse::<f64>().ok()?).parse().ok()
    }

    async fn metrics(&self) -> Option<String> {
        let request = Request::get(format!("{}/metrics", self.url())).body(Body::empty()).ok()?;
        // Without TLS, etcd takes every connection with HTTP/2 for gRPC.
        let body = if self.url().starts_with("https:") {
            let mut channel = self.channel.clone();
            poll_fn(|context| channel.poll_ready(context)).await.ok()?;
            channel.call(request).await.ok()?.into_body()
        } else {
            Body::new(
                Client::builder(TokioExecutor::new()).build_http().request(request).await.ok()?.into_body(),
            )
        };
        String::from_utf8(Limited::new(body, METRICS_MAX).collect().await.ok()?.to_bytes().into()).ok()
    }
}
