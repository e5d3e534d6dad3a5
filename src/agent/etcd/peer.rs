//! Asks etcd's peer port as another member does: over HTTP/1.1, with this member's peer certificate. The answer shows
//! the cluster and its versions without a quorum, and whether etcd itself will be able to connect.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::{HeaderMap, Uri};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::{Connect, HttpConnector};
use hyper_util::rt::TokioExecutor;
use serde::Deserialize;
use tokio::time::timeout;
use url::Url;

use crate::member::{ClusterId, TlsFiles};

pub use crate::agent::decide::peer::{Peer, PeerMember};
use crate::agent::etcd::tls::Mounted;
use crate::etcd::Minor;
use crate::etcd_client::Fault;
use crate::etcd_client::tls::Trusted;

/// Timeout for the connection, its handshake and both answers.
const ANSWER: Duration = Duration::from_secs(3);
/// Maximum length of an answer, in bytes. The member list of the largest clusters has a few thousand.
const ANSWER_MAX: usize = 256 << 10;
/// The header with the cluster's id, in every answer about members.
const CLUSTER: &str = "x-etcd-cluster-id";

/// The answer to `/version`.
#[derive(Debug, Deserialize)]
struct Versions {
    etcdserver: String,
    etcdcluster: String,
}

/// Maximum length of an answer of a port without TLS, in bytes. It must hold etcd's metrics.
const PLAIN_MAX: usize = 8 << 20;

/// Returns the body of an answer of an HTTP port without TLS.
pub async fn plain(url: &str, path: &str) -> Result<Vec<u8>, Fault> {
    let (_, body) = in_time(url, get(&client(HttpConnector::new()), url, path, PLAIN_MAX)).await?;
    Ok(body)
}

/// Asks the member at a peer URL for its cluster, its versions and its member list.
pub async fn ask(mounted: &Mounted, url: &str) -> Result<Peer, Fault> {
    if url.starts_with("https:") {
        in_time(url, answers(&client(secured(mounted, url)?), url)).await
    } else {
        in_time(url, answers(&client(HttpConnector::new()), url)).await
    }
}

/// Asks the member at a peer URL which minor its data is for. Before 3.6, that is the minor that it runs.
pub(in crate::agent) async fn storage_minor(mounted: &Mounted, url: &str) -> Result<Minor, Fault> {
    let (_, body) = if url.starts_with("https:") {
        in_time(url, get(&client(secured(mounted, url)?), url, "/version", ANSWER_MAX)).await?
    } else {
        in_time(url, get(&client(HttpConnector::new()), url, "/version", ANSWER_MAX)).await?
    };
    let versions: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
    let version = versions.get("storage").or_else(|| versions.get("etcdserver"));
    version
        .and_then(|version| Minor::of_version(version.as_str()?))
        .ok_or_else(|| Fault::odd(url, "no version of its data"))
}

async fn in_time<T>(url: &str, answer: impl Future<Output = Result<T, Fault>>) -> Result<T, Fault> {
    timeout(ANSWER, answer).await.unwrap_or_else(|_| Err(Fault::late(url, ANSWER)))
}

fn client<C: Connect + Clone>(connector: C) -> Client<C, Full<Bytes>> {
    Client::builder(TokioExecutor::new()).build(connector)
}

fn secured(mounted: &Mounted, url: &str) -> Result<HttpsConnector<HttpConnector>, Fault> {
    let config = if mounted.modes.peers.is_automatic {
        Trusted::Any.client_config()
    } else {
        mounted.read(&TlsFiles::PEER).map_err(|error| Fault::of_setup(url, &error))?.client_config()
    };
    let config = config.map_err(|error| Fault::of_setup(url, &error))?;
    // No protocol is offered in the handshake: etcd's listener negotiates only HTTP/2 there, and serves peers HTTP/1.1.
    Ok(HttpsConnectorBuilder::new().with_tls_config(config).https_only().enable_http1().build())
}

async fn answers<C>(client: &Client<C, Full<Bytes>>, url: &str) -> Result<Peer, Fault>
where
    C: Connect + Clone + Send + Sync + 'static,
{
    let (head, list) = get(client, url, "/members", ANSWER_MAX).await?;
    let cluster =
        cluster(&head).ok_or_else(|| Fault::odd(url, "a list of members without a cluster's id"))?;
    let (_, body) = get(client, url, "/version", ANSWER_MAX).await?;
    let versions: Versions =
        serde_json::from_slice(&body).map_err(|error| Fault::odd(url, &error.to_string()))?;
    Ok(Peer {
        url: url.to_owned(),
        cluster,
        release: versions.etcdserver.parse().ok(),
        cluster_version: versions.etcdcluster.parse().ok(),
        members: serde_json::from_slice(&list).map_err(|error| Fault::odd(url, &error.to_string()))?,
    })
}

fn cluster(head: &HeaderMap) -> Option<ClusterId> {
    head.get(CLUSTER)?.to_str().ok()?.parse().ok()
}

async fn get<C>(
    client: &Client<C, Full<Bytes>>,
    url: &str,
    path: &str,
    longest: usize,
) -> Result<(HeaderMap, Vec<u8>), Fault>
where
    C: Connect + Clone + Send + Sync + 'static,
{
    let uri =
        Url::parse(url).and_then(|url| url.join(path)).ok().and_then(|url| url.as_str().parse::<Uri>().ok());
    let uri = uri.ok_or_else(|| Fault::odd(url, "it is no URL of a host and a port"))?;
    let answer = client.get(uri).await.map_err(|error| Fault::of_peer(url, &error))?;
    if !answer.status().is_success() {
        let what = format!("{path} is answered {}, which a peer URL of etcd is not", answer.status());
        return Err(Fault::odd(url, &what));
    }
    let (head, body) = answer.into_parts();
    let body = Limited::new(body, longest).collect().await;
    let body = body.map_err(|error| Fault::odd(url, &error.to_string()))?;
    Ok((head.headers, body.to_bytes().to_vec()))
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::routing::get;
    use tokio::net::TcpListener;

    use super::*;
    use crate::etcd_client::Kind;
    use crate::member::MemberId;
    use crate::member::WaitReason;

    fn nothing_mounted() -> Mounted {
        Mounted::below(std::path::Path::new("/nonexistent"))
    }

    async fn serve(router: Router) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, router).await });
        url
    }

    fn members(id: &'static str) -> Router {
        let list = r#"[{"id":10501334649042878790,"peerURLs":["http://a:2380"],"name":"a","clientURLs":["http://a:2379"]}]"#;
        Router::new().route("/members", get(move || async move { ([(CLUSTER, id)], list) }))
    }

    #[tokio::test]
    async fn peer_returns_cluster_versions_and_members() {
        let versions = r#"{"etcdserver":"3.6.16","etcdcluster":"3.5.0","storage":"3.5.0"}"#;
        let url = serve(members("cdf818194e3a8c32").route("/version", get(move || async move { versions })));
        let url = url.await;
        let peer = Peer {
            url: url.clone(),
            cluster: ClusterId(0xcdf8_1819_4e3a_8c32),
            release: "3.6.16".parse().ok(),
            cluster_version: "3.5.0".parse().ok(),
            members: vec![PeerMember {
                id: 0x91bc_3c39_8fb3_c146,
                name: "a".to_owned(),
                peer_urls: vec!["http://a:2380".to_owned()],
                client_urls: vec!["http://a:2379".to_owned()],
                learner: false,
            }],
        };
        assert!(peer.lists(MemberId(0x91bc_3c39_8fb3_c146)) && !peer.lists(MemberId(1)));
        assert_eq!(ask(&nothing_mounted(), &url).await, Ok(peer));
    }

    #[tokio::test]
    async fn undecided_cluster_version_is_none() {
        let versions = r#"{"etcdserver":"3.6.16","etcdcluster":"not_decided"}"#;
        let url = serve(members("c1").route("/version", get(move || async move { versions }))).await;
        assert_eq!(ask(&nothing_mounted(), &url).await.unwrap().cluster_version, None);
    }

    #[tokio::test]
    async fn error_names_url_that_is_no_peer() {
        let client_port = serve(Router::new()).await;
        let fault = ask(&nothing_mounted(), &client_port).await.unwrap_err().to_string();
        assert!(fault.contains(&client_port) && fault.contains("404"), "{fault}");
        let fault = ask(&nothing_mounted(), &serve(members("")).await).await.unwrap_err().to_string();
        assert!(fault.contains("cluster's id"), "{fault}");
    }

    #[tokio::test]
    async fn silent_and_closed_ports_are_unreachable() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let fault = ask(&nothing_mounted(), &url).await.unwrap_err();
        assert!(fault.to_string().contains("no answer within 3 s"), "{fault}");
        drop(listener);
        let fault = ask(&nothing_mounted(), &url).await.unwrap_err();
        assert_eq!((fault.kind, fault.why()), (Kind::Unreachable, WaitReason::Unreachable), "{fault}");
    }

    #[tokio::test]
    async fn missing_certificate_error_names_the_file() {
        let fault = ask(&nothing_mounted(), "https://127.0.0.1:1").await.unwrap_err();
        assert_eq!(fault.why(), WaitReason::Certificate);
        assert!(fault.to_string().contains("peer/ca/ca.crt"), "{fault}");
    }
}
