//! Creates the HTTP client for a store whose Secret has CA certificates in `trustedCaCert`.
//!
//! The HTTP client of `object_store` isn't used for that: it rejects a server whose certificate is
//! itself a CA, which is what `openssl req -x509` writes. [`Trusted`] accepts such a certificate if
//! the Secret has it.

use std::time::Duration;

use object_store::client::{HttpClient, HttpConnector};
use object_store::{ClientConfigKey, ClientOptions};
use rustls::{ClientConfig, RootCertStore};

use super::{Credentials, StoreError};
use crate::base::text::pem::{self, PemError};
use crate::etcd_client::tls::Trusted;

/// The default of `object_store`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the builder that an HTTP client starts from. The builder decides which proxies the
/// client uses: `reqwest::Client::builder` takes them from the environment.
type NewClient = fn() -> reqwest::ClientBuilder;

/// Creates HTTP clients that trust the CA certificates of a Secret, and the CA certificates of the
/// system.
#[derive(Debug)]
pub(super) struct Connector {
    tls: ClientConfig,
    new_client: NewClient,
}

impl Connector {
    /// Returns `None` if the Secret has no certificates, or disables their verification.
    pub(super) fn from_credentials(
        credentials: &Credentials,
        new_client: NewClient,
    ) -> Result<Option<Self>, StoreError> {
        if credentials.is_true("insecureSkipVerify") {
            return Ok(None);
        }
        let Some(pem) = credentials.get("trustedCaCert") else { return Ok(None) };

        let tls = Self::tls_config(pem)
            .map_err(|error| StoreError::Credentials(format!("trustedCaCert: {error}")))?;
        Ok(Some(Self { tls, new_client }))
    }

    fn tls_config(text: &str) -> Result<ClientConfig, Box<dyn std::error::Error>> {
        let from_secret = match pem::certificates(text.as_bytes()) {
            Err(PemError::NoCertificate) => Vec::new(),
            read => read?,
        };
        let mut roots = RootCertStore::empty();

        // The system's CAs stay trusted, or the built-in CAs if the system has none: the provider's
        // server that issues tokens has a public certificate.
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        if roots.is_empty() {
            roots.add_parsable_certificates(
                webpki_root_certs::TLS_SERVER_ROOT_CERTS.iter().cloned(),
            );
        }
        for certificate in &from_secret {
            roots.add(certificate.clone())?;
        }

        Ok(Trusted::new(roots, from_secret)?.client_config()?)
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let allows_http = options
            .get_config_value(&ClientConfigKey::AllowHttp)
            .is_some_and(|value| value == "true");

        let client = (self.new_client)()
            .tls_backend_preconfigured(self.tls.clone())
            .user_agent(concat!("etcd-warden/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(CONNECT_TIMEOUT)
            .https_only(!allows_http)
            .http1_only()
            .build();

        client
            .map(HttpClient::new)
            .map_err(|error| object_store::Error::Generic { store: "HTTP", source: error.into() })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
    use rustls::crypto::aws_lc_rs::default_provider;
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::TcpListener;

    use super::super::mock::credentials_with;
    use super::super::{Location, Store};
    use super::*;
    use crate::backup::note::TIMELINES;
    use crate::base::text::causes;

    fn authority(host: &str) -> (CertificateParams, KeyPair) {
        let mut params = CertificateParams::new([host.to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "a CA");
        (params, KeyPair::generate().unwrap())
    }

    /// Lists an empty store on a loopback port that serves this certificate. Returns the error.
    async fn list(
        url: &str,
        (served, key): (&rcgen::Certificate, &KeyPair),
        trusted: &str,
    ) -> Option<String> {
        let config = rustls::ServerConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![served.der().clone()], key.serialize_der().try_into().unwrap());
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config.unwrap()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("https://{}", listener.local_addr().unwrap());
        let task = tokio::spawn(async move {
            loop {
                let Ok(stream) = acceptor.accept(listener.accept().await.unwrap().0).await else {
                    continue;
                };
                let mut lines = BufReader::new(stream).lines();
                while lines.next_line().await.unwrap().is_some_and(|line| !line.is_empty()) {}
                let body = "<Result><Blobs/></Result>";
                let head = format!(
                    "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
                    body.len()
                );
                lines.get_mut().write_all((head + body).as_bytes()).await.unwrap();
                lines.get_mut().shutdown().await.unwrap();
            }
        });

        let location = Location { endpoint: Some(endpoint), ..url.parse().unwrap() };
        let without_proxy = || reqwest::Client::builder().no_proxy();
        let credentials = credentials_with(&[("trustedCaCert", trusted)]);
        let connector = Connector::from_credentials(&credentials, without_proxy).unwrap().unwrap();
        let store = Store::open_with(location, &credentials, connector).unwrap();
        let listed = store.list_after(TIMELINES, "").await;
        task.abort();
        listed.err().map(|error| causes(&error))
    }

    #[tokio::test]
    async fn self_signed_certificate_and_private_ca_are_trusted() {
        let (params, key) = authority("127.0.0.1");
        let ca = params.self_signed(&key).unwrap();
        for url in ["s3://b", "azure://c"] {
            assert_eq!(list(url, (&ca, &key), &ca.pem()).await, None, "{url}");
        }

        let leaf = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        let leaf_key = KeyPair::generate().unwrap();
        let signed = leaf.signed_by(&leaf_key, &Issuer::new(params, key)).unwrap();
        assert_eq!(list("s3://b", (&signed, &leaf_key), &ca.pem()).await, None);
    }

    /// A test can't set variables in its own process, so this test runs itself again as the store's
    /// client.
    #[tokio::test]
    async fn proxy_of_the_environment_is_used() {
        const TEST: &str = "backup::store::trust::tests::proxy_of_the_environment_is_used";
        const ENDPOINT: &str = "PROXY_TEST_STORE_ENDPOINT";

        if let Ok(endpoint) = std::env::var(ENDPOINT) {
            let (params, key) = authority("127.0.0.1");
            let pem = params.self_signed(&key).unwrap().pem();
            let credentials = credentials_with(&[("trustedCaCert", &pem)]);
            let location = Location { endpoint: Some(endpoint), .."s3://b".parse().unwrap() };
            // The parent only awaits the request, and answers nothing.
            Store::open(location, &credentials)
                .unwrap()
                .list_after(TIMELINES, "")
                .await
                .unwrap_err();
            return;
        }

        let store = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = store.local_addr().unwrap();
        let _client = tokio::process::Command::new(std::env::current_exe().unwrap())
            .args(["--exact", TEST])
            .env_clear()
            .env(ENDPOINT, format!("https://{address}"))
            .env("HTTPS_PROXY", format!("http://{}", proxy.local_addr().unwrap()))
            .stdout(std::process::Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .unwrap();

        let accepted = tokio::time::timeout(Duration::from_mins(1), proxy.accept()).await;
        let (stream, _) = accepted.expect("the client doesn't use the proxy").unwrap();
        let request = BufReader::new(stream).lines().next_line().await.unwrap();
        assert_eq!(request, Some(format!("CONNECT {address} HTTP/1.1")));
    }

    #[tokio::test]
    async fn other_certificate_and_other_host_are_rejected() {
        let [(own, own_key), (other, other_key)] = ["127.0.0.1", "store.example"].map(authority);
        let (own, other) =
            (own.self_signed(&own_key).unwrap(), other.self_signed(&other_key).unwrap());
        let trusted = other.pem();
        let errors = tokio::join!(
            list("s3://b", (&own, &own_key), &trusted),
            list("s3://b", (&other, &other_key), &trusted)
        );

        for error in [errors.0, errors.1].map(Option::unwrap) {
            assert!(error.contains("invalid peer certificate"), "{error}");
        }
    }
}
