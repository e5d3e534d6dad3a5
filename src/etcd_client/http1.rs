//! Sends HTTP/1.1 requests, for etcd's peer port and for its other ports without TLS.

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::http::request::Builder;
use hyper::{Response, http};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::{self, Client};
use hyper_util::rt::TokioExecutor;
use rustls::ClientConfig;

/// Why a request has no complete answer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Http1Error {
    /// The URL or a header is invalid.
    #[error(transparent)]
    Request(#[from] http::Error),
    /// The connection has failed before the answer began.
    #[error(transparent)]
    Connection(#[from] legacy::Error),
    /// The answer's body is cut off, or too long.
    #[error(transparent)]
    Body(Box<dyn std::error::Error + Send + Sync>),
}

/// A client that connects with the first request.
#[derive(Clone, Debug)]
pub(crate) enum Http1Client {
    Plain(Client<HttpConnector, Full<Bytes>>),
    Tls(Client<HttpsConnector<HttpConnector>, Full<Bytes>>),
}

impl Http1Client {
    pub(crate) fn plain() -> Self {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        Self::Plain(Client::builder(TokioExecutor::new()).build(connector))
    }

    /// Creates a client with TLS. It offers no protocol by ALPN: etcd's listener negotiates only
    /// HTTP/2 that way, although it serves its peers HTTP/1.1.
    pub(crate) fn with_tls(tls: ClientConfig) -> Self {
        let connector = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http();
        Self::Tls(Client::builder(TokioExecutor::new()).build(connector.enable_http1().build()))
    }

    /// Sends a request, and reads an answer of at most `bytes_max`, whatever its status. The caller
    /// limits the time.
    pub(crate) async fn send(
        &self,
        request: Builder,
        body: Bytes,
        bytes_max: usize,
    ) -> Result<Response<Bytes>, Http1Error> {
        let request = request.body(Full::new(body))?;
        let answer = match self {
            Self::Plain(client) => client.request(request),
            Self::Tls(client) => client.request(request),
        };

        let (head, body) = answer.await?.into_parts();
        let body = Limited::new(body, bytes_max).collect().await.map_err(Http1Error::Body)?;
        Ok(Response::from_parts(head, body.to_bytes()))
    }
}
