//! Which field gives a port its certificates, and which Secrets hold the certificates.

use serde::{Deserialize, Serialize};

use super::Desired;
use super::secrets::{Holder, Issuer, OwnSecret};
use crate::etcd::{OwnedIssuedTls, OwnedTls};

/// Key of the CA certificate in a Secret, unless the spec names another.
pub(crate) const CA_KEY: &str = "ca.crt";

/// One of the two ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    Peers,
    Clients,
}

/// The kinds of fields that give a port TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TlsSource {
    /// The user's own Secrets.
    Own,
    /// Each member signs its own certificate.
    Automatic,
    /// The controller or cert-manager issues the certificates.
    Issued,
}

impl TlsSource {
    /// Returns the source that takes precedence among the sources that a spec sets.
    pub(crate) fn choose(is_set: impl Fn(Self) -> bool) -> Option<Self> {
        [Self::Own, Self::Automatic, Self::Issued].into_iter().find(|source| is_set(*source))
    }
}

impl Port {
    pub(crate) const ALL: [Self; 2] = [Self::Peers, Self::Clients];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Peers => "peers",
            Self::Clients => "clients",
        }
    }

    /// Returns the path of one of the fields that give the port TLS.
    pub(crate) const fn field(self, source: TlsSource) -> &'static str {
        match (source, self) {
            (TlsSource::Own, Self::Peers) => "spec.etcd.peerUrlTls",
            (TlsSource::Own, Self::Clients) => "spec.etcd.clientUrlTls",
            (TlsSource::Automatic, Self::Peers) => "spec.security.peerAutoTLS",
            (TlsSource::Automatic, Self::Clients) => "spec.security.clientAutoTLS",
            (TlsSource::Issued, _) => "spec.security.tls",
        }
    }

    /// Returns the path of the field with the port's cert-manager issuer.
    pub(crate) const fn issuer_field(self) -> &'static str {
        match self {
            Self::Peers => "spec.security.tls.peerIssuerRef",
            Self::Clients => "spec.security.tls.issuerRef",
        }
    }
}

/// The [`TlsSource`] that a spec chooses for a port, with that source's settings.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum PortTls<'a> {
    Own(&'a OwnedTls),
    Automatic,
    Issued(Issuer<'a>, &'a OwnedIssuedTls),
}

/// Where the certificates of a port come from. The members' ConfigMap stores this value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Certificates {
    #[serde(rename = "automatic")]
    Automatic,
    #[serde(rename = "secrets")]
    Secrets(SecretNames),
}

/// The Secrets of a port.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct SecretNames {
    pub(crate) ca: String,
    /// The data key of the CA certificate in the Secret `ca`, such as `ca.crt`. Not a private key.
    pub(crate) ca_key: String,
    pub(crate) server: String,
    /// The Secret with the pods' client certificate. The peer port has none.
    pub(crate) client: Option<String>,
    pub(crate) skips_san_verification: bool,
}

impl OwnedTls {
    /// Returns the name of the Secret with the CA certificate, and the data key in that Secret.
    pub(crate) fn ca(&self) -> (&str, &str) {
        (
            &self.tls_ca_secret_ref.secret.name,
            self.tls_ca_secret_ref.data_key.as_deref().unwrap_or(CA_KEY),
        )
    }
}

impl<'a> Desired<'a> {
    /// Returns the TLS of a port, or `None` for a port without TLS.
    pub(crate) fn tls(self, port: Port) -> Option<PortTls<'a>> {
        let config = &self.spec.etcd;
        let security = &self.spec.security;
        let (own, is_automatic) = match port {
            Port::Peers => {
                (config.peer_url_tls.as_ref().map(|tls| &tls.secrets), security.peer_auto_tls)
            }
            Port::Clients => (config.client_url_tls.as_ref(), security.client_auto_tls),
        };
        let issued = security.tls.as_ref().map(|tls| {
            let named = if port == Port::Peers { &tls.peer_issuer_ref } else { &tls.issuer_ref };
            PortTls::Issued(named.as_ref().map_or(Issuer::Controller, Issuer::CertManager), tls)
        });

        let source = TlsSource::choose(|source| match source {
            TlsSource::Own => own.is_some(),
            TlsSource::Automatic => is_automatic,
            TlsSource::Issued => issued.is_some(),
        })?;
        match source {
            TlsSource::Own => own.map(PortTls::Own),
            TlsSource::Automatic => Some(PortTls::Automatic),
            TlsSource::Issued => issued,
        }
    }

    /// Returns who issues the certificates of a port, if the spec asks for issued certificates.
    pub(crate) fn issuer(self, port: Port) -> Option<(Issuer<'a>, &'a OwnedIssuedTls)> {
        match self.tls(port)? {
            PortTls::Issued(issuer, tls) => Some((issuer, tls)),
            PortTls::Own(_) | PortTls::Automatic => None,
        }
    }

    /// Whether the controller's CA issues the certificates of a port.
    pub(crate) fn uses_controller_ca(self, port: Port) -> bool {
        matches!(self.issuer(port), Some((Issuer::Controller, _)))
    }

    /// Whether the controller decides which CAs the members trust at a port. For peers it does so
    /// under cert-manager too, in [`OwnSecret::PeerBundle`].
    pub(crate) fn has_own_bundle(self, port: Port) -> bool {
        self.uses_controller_ca(port) || (port == Port::Peers && self.issuer(port).is_some())
    }

    /// Whether members accept a peer's certificate regardless of its SANs.
    pub(crate) fn skips_san_verification(self) -> bool {
        self.spec.etcd.peer_url_tls.as_ref().is_some_and(|tls| tls.skip_client_san_verification)
    }

    /// Returns the certificates that the pods get for a port, or `None` for a port without TLS.
    pub(crate) fn certificates(self, port: Port) -> Option<Certificates> {
        let names = match self.tls(port)? {
            PortTls::Automatic => return Some(Certificates::Automatic),
            PortTls::Own(own) => {
                let client =
                    if port == Port::Clients { own.client_tls_secret_ref.as_ref() } else { None };
                let (ca, ca_key) = own.ca();
                SecretNames {
                    ca: ca.to_owned(),
                    ca_key: ca_key.to_owned(),
                    server: own.server_tls_secret_ref.name.clone(),
                    client: client.map(|secret| secret.name.clone()),
                    skips_san_verification: port == Port::Peers && self.skips_san_verification(),
                }
            }
            PortTls::Issued(issuer, _) => {
                let server = match (port, issuer) {
                    (Port::Peers, Issuer::CertManager(_)) => OwnSecret::PeerBundle.name(self.name),
                    (Port::Peers, Issuer::Controller) => issuer.secret(self.name, Holder::Peer),
                    (Port::Clients, _) => issuer.secret(self.name, Holder::Server),
                };
                let client =
                    (port == Port::Clients).then(|| issuer.secret(self.name, Holder::Agent));
                SecretNames {
                    // An issued Secret also holds the CA certificate.
                    ca: server.clone(),
                    ca_key: CA_KEY.to_owned(),
                    server,
                    client,
                    skips_san_verification: false,
                }
            }
        };
        Some(Certificates::Secrets(names))
    }
}
