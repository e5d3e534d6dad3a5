//! Asks etcd's peer port as another member does: over HTTP/1.1, with this member's peer
//! certificate. The answer shows the cluster and its versions without a quorum, and whether etcd
//! itself will be able to connect.

use std::time::Duration;

use bytes::Bytes;
use hyper::{HeaderMap, Request, Response, StatusCode};
use rustls::ClientConfig;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::time::timeout;
use url::Url;

use crate::base::member::{ClusterId, TlsFiles};

pub(crate) use crate::agent::decide::peer::{Peer, PeerMember};
use crate::agent::etcd::tls::Mounted;
use crate::etcd::Minor;
use crate::etcd_client::endpoint::{HASH_TIMEOUT, Hashed, KeyHash};
use crate::etcd_client::http1::{Http1Client, Http1Error};
use crate::etcd_client::tls::Trusted;
use crate::etcd_client::{EtcdError, Kind, Versions};

/// Timeout for the connection, its handshake and an answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum length of an answer, in bytes. The member list of the largest clusters has a few
/// thousand.
const ANSWER_BYTES_MAX: usize = 256 << 10;
/// The header with the cluster's id, in every answer about members.
const CLUSTER_ID_HEADER: &str = "x-etcd-cluster-id";

/// The answer to `/members/hashkv`. etcd leaves out numbers that are 0.
#[derive(Deserialize)]
struct HashAnswer {
    header: Header,
    #[serde(default)]
    hash: u32,
    #[serde(default)]
    compact_revision: i64,
}

#[derive(Deserialize)]
struct Header {
    revision: i64,
}

/// Maximum length of an answer of a port without TLS, in bytes. etcd's metrics must fit.
const PLAIN_BYTES_MAX: usize = 8 << 20;

/// Sends a GET request to any HTTP port without TLS, such as etcd's metrics port. Returns the body.
pub(crate) async fn get_without_tls(url: &str, path: &str) -> Result<Vec<u8>, EtcdError> {
    let answer =
        with_timeout(url, ANSWER_TIMEOUT, PeerPort::new(url, None).get(path, PLAIN_BYTES_MAX))
            .await?;
    Ok(answer.into_body().into())
}

/// Asks the member at a peer URL for the cluster id, the versions and the member list.
pub(crate) async fn ask(mounted: &Mounted, url: &str) -> Result<Peer, EtcdError> {
    PeerPort::from_pod(mounted, url)?.ask().await
}

/// Whether a member of this cluster may run at a peer URL. Only a timeout, an unreachable port or
/// an answer without this cluster's id means no. Any other failure, such as a failed TLS handshake
/// or an unreadable certificate of this pod, hides who runs there.
pub(super) async fn may_run_at(mounted: &Mounted, url: &str, cluster: ClusterId) -> bool {
    let Ok(port) = PeerPort::from_pod(mounted, url) else { return true };
    match timeout(ANSWER_TIMEOUT, port.send("/members", String::new(), ANSWER_BYTES_MAX)).await {
        Ok(Ok(answer)) => cluster_id_from_headers(answer.headers()) == Some(cluster),
        Ok(Err(error)) => !error.is(Kind::Unreachable),
        Err(_timed_out) => false,
    }
}

/// Asks the member at a peer URL which minor the member's data is for.
pub(crate) async fn storage_minor(mounted: &Mounted, url: &str) -> Result<Minor, EtcdError> {
    let versions =
        with_timeout(url, ANSWER_TIMEOUT, PeerPort::from_pod(mounted, url)?.versions()).await?;
    versions
        .storage_minor()
        .ok_or_else(|| EtcdError::unexpected_answer(url, "no version of its data"))
}

/// A client of one peer URL.
#[derive(Clone, Debug)]
pub(crate) struct PeerPort {
    url: String,
    client: Http1Client,
}

impl PeerPort {
    /// Creates a client that connects with the first request.
    pub(crate) fn new(url: &str, tls: Option<ClientConfig>) -> Self {
        let client = tls.map_or_else(Http1Client::plain, Http1Client::with_tls);
        Self { url: url.to_owned(), client }
    }

    /// Creates a client with the pod's peer certificate.
    pub(crate) fn from_pod(mounted: &Mounted, url: &str) -> Result<Self, EtcdError> {
        if !url.starts_with("https:") {
            return Ok(Self::new(url, None));
        }

        let tls = if mounted.modes.peers.is_automatic {
            Trusted::Any.client_config()
        } else {
            mounted
                .read(&TlsFiles::PEER)
                .map_err(|error| EtcdError::from_tls_error(url, &error))?
                .client_config()
        };
        Ok(Self::new(url, Some(tls.map_err(|error| EtcdError::from_tls_error(url, &error))?)))
    }

    pub(super) async fn ask(&self) -> Result<Peer, EtcdError> {
        let list =
            with_timeout(&self.url, ANSWER_TIMEOUT, self.get("/members", ANSWER_BYTES_MAX)).await?;
        let cluster = cluster_id_from_headers(list.headers()).ok_or_else(|| {
            EtcdError::unexpected_answer(&self.url, "a list of members without a cluster's id")
        })?;

        // A timeout leaves the versions unknown, and is no error: since 3.6, `/version` blocks
        // during a defragmentation, although the member runs.
        let answer_in_time = timeout(ANSWER_TIMEOUT, self.versions()).await.ok();
        let versions = answer_in_time.transpose()?;
        Ok(Peer {
            url: self.url.clone(),
            cluster,
            release: versions.as_ref().and_then(Versions::server),
            cluster_version: versions.as_ref().and_then(Versions::cluster),
            members: self.parse(list.body())?,
        })
    }

    /// Returns the hash of the keys up to a revision, or `None` if the port offers none. A learner
    /// answers here, too.
    pub(super) async fn hash(&self, revision: i64) -> Result<Option<Hashed>, EtcdError> {
        let request = json!({"revision": revision}).to_string();
        let answer = with_timeout(
            &self.url,
            HASH_TIMEOUT,
            self.send("/members/hashkv", request, ANSWER_BYTES_MAX),
        )
        .await?;
        match answer.status() {
            StatusCode::OK => {
                let HashAnswer { header, hash, compact_revision } = self.parse(answer.body())?;
                Ok(Some(Hashed::new(
                    KeyHash { revision, hash, compacted: compact_revision },
                    header.revision,
                )))
            }
            StatusCode::NOT_FOUND | StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Ok(None),
            _ => {
                Err(EtcdError::of_answer(&self.url, String::from_utf8_lossy(answer.body()).trim()))
            }
        }
    }

    async fn versions(&self) -> Result<Versions, EtcdError> {
        self.parse(self.get("/version", ANSWER_BYTES_MAX).await?.body())
    }

    fn parse<T: DeserializeOwned>(&self, body: &[u8]) -> Result<T, EtcdError> {
        serde_json::from_slice(body)
            .map_err(|error| EtcdError::unexpected_answer(&self.url, &error.to_string()))
    }

    async fn get(&self, path: &str, bytes_max: usize) -> Result<Response<Bytes>, EtcdError> {
        let answer = self.send(path, String::new(), bytes_max).await?;
        if !answer.status().is_success() {
            let what =
                format!("{path} is answered {}, which a peer URL of etcd is not", answer.status());
            return Err(EtcdError::unexpected_answer(&self.url, &what));
        }
        Ok(answer)
    }

    /// Sends a GET request. etcd's `/members/hashkv` expects one with a body.
    async fn send(
        &self,
        path: &str,
        body: String,
        bytes_max: usize,
    ) -> Result<Response<Bytes>, EtcdError> {
        let url = &self.url;
        let invalid = || EtcdError::unexpected_answer(url, "it is no URL of a host and a port");
        let target = Url::parse(url).and_then(|url| url.join(path)).map_err(|_| invalid())?;

        let answer = self.client.send(Request::get(target.as_str()), body.into(), bytes_max).await;
        answer.map_err(|error| match error {
            Http1Error::Request(_) => invalid(),
            Http1Error::Connection(cause) => EtcdError::of_peer(url, &cause),
            Http1Error::Body(cause) => EtcdError::unexpected_answer(url, &cause.to_string()),
        })
    }
}

async fn with_timeout<T>(
    url: &str,
    time: Duration,
    answer: impl Future<Output = Result<T, EtcdError>>,
) -> Result<T, EtcdError> {
    timeout(time, answer).await.unwrap_or_else(|_| Err(EtcdError::late(url, time)))
}

fn cluster_id_from_headers(head: &HeaderMap) -> Option<ClusterId> {
    head.get(CLUSTER_ID_HEADER)?.to_str().ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::routing::get;
    use tokio::net::TcpListener;

    use super::*;
    use crate::base::member::MemberId;
    use crate::base::member::WaitReason;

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
        Router::new()
            .route("/members", get(move || async move { ([(CLUSTER_ID_HEADER, id)], list) }))
    }

    #[tokio::test]
    async fn peer_returns_cluster_versions_and_members() {
        let versions = r#"{"etcdserver":"3.6.16","etcdcluster":"3.5.0","storage":"3.5.0"}"#;
        let url = serve(
            members("cdf818194e3a8c32").route("/version", get(move || async move { versions })),
        );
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

        assert!(peer.lists(MemberId(0x91bc_3c39_8fb3_c146)));
        assert!(!peer.lists(MemberId(1)));
        assert_eq!(ask(&nothing_mounted(), &url).await, Ok(peer));
    }

    #[tokio::test]
    async fn undecided_cluster_version_is_none() {
        let versions = r#"{"etcdserver":"3.6.16","etcdcluster":"not_decided"}"#;
        let url =
            serve(members("c1").route("/version", get(move || async move { versions }))).await;
        assert_eq!(ask(&nothing_mounted(), &url).await.unwrap().cluster_version, None);
    }

    #[tokio::test]
    async fn error_names_url_that_is_no_peer() {
        let client_port = serve(Router::new()).await;
        let error = ask(&nothing_mounted(), &client_port).await.unwrap_err().to_string();
        assert!(error.contains(&client_port), "{error}");
        assert!(error.contains("404"), "{error}");
        let error =
            ask(&nothing_mounted(), &serve(members("")).await).await.unwrap_err().to_string();
        assert!(error.contains("cluster's id"), "{error}");
    }

    #[tokio::test]
    async fn silent_and_closed_ports_are_unreachable() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let error = ask(&nothing_mounted(), &url).await.unwrap_err();
        assert!(error.to_string().contains("no answer within 3 s"), "{error}");

        drop(listener);
        let error = ask(&nothing_mounted(), &url).await.unwrap_err();
        assert_eq!(
            (error.class(), error.why()),
            (Kind::Unreachable, WaitReason::Unreachable),
            "{error}"
        );
    }

    #[tokio::test]
    async fn only_own_cluster_or_failed_tls_counts_as_running() {
        let may_run = async |url: &str| may_run_at(&nothing_mounted(), url, ClusterId(0xc1)).await;
        assert!(may_run(&serve(members("c1")).await).await);
        assert!(!may_run(&serve(members("c2")).await).await);
        assert!(!may_run(&serve(Router::new()).await).await);

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        assert!(may_run(&format!("https://{address}")).await);
        assert!(!may_run(&format!("http://{address}")).await);
        drop(listener);
        assert!(!may_run(&format!("http://{address}")).await);
    }

    #[tokio::test]
    async fn missing_certificate_error_names_the_file() {
        let error = ask(&nothing_mounted(), "https://127.0.0.1:1").await.unwrap_err();
        assert_eq!(error.why(), WaitReason::Certificate);
        assert!(error.to_string().contains("peer/ca/ca.crt"), "{error}");
    }
}
