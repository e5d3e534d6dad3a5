//! The configuration of a server. The caller validates the values.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::webhook::audit;

use super::{Attached, CertificateHandle, Limits, Validator};

/// Everything that a server needs to know.
#[derive(Clone, Debug)]
pub struct Config {
    /// Address of the webhook port, over HTTPS: `/validate` and `/mutate`.
    pub listen: SocketAddr,
    /// Address of the probe port, over plain HTTP: `/livez`, `/readyz` and `/metrics`.
    pub probes_listen: SocketAddr,
    /// The server's certificate, and which clients may connect.
    pub tls: Tls,
    /// The audit log; `None` with `--audit off`.
    pub audit: Option<Audit>,
    /// Limits for times and numbers.
    pub limits: Limits,
    /// How long the server still accepts connections after the shutdown signal. Every response then
    /// closes its connection.
    pub drain_time: Duration,
    /// How long requests in flight may take after `drain_time`.
    pub shutdown_grace: Duration,
    /// Validates the reviews.
    pub validate: Arc<dyn Validator>,
    /// Readiness conditions and metrics that the caller adds.
    pub attached: Attached,
}

/// The server's certificate, and which clients may connect.
#[derive(Clone, Debug)]
pub struct Tls {
    /// The certificate and its key.
    pub source: Source,
    /// Which clients may connect; all if this is `None`.
    pub clients: Option<Clients>,
    /// The oldest TLS version that the server accepts.
    pub minimum: TlsVersion,
    /// How often the server reads the files again: every `Tls::POLL`, or more often in tests.
    pub poll: Duration,
}

/// Where the certificate and its key come from.
#[derive(Clone, Debug)]
pub enum Source {
    /// Files, which may change.
    Files {
        /// The certificate chain in PEM, leaf first.
        certificate: PathBuf,
        /// The private key in PEM.
        key: PathBuf,
    },
    /// Memory, where another task of this process puts the certificate. Until it has done so,
    /// handshakes fail and the server isn't ready.
    CertificateHandle(CertificateHandle),
}

impl Source {
    /// Names the certificate in messages: its path, or a description if it has no file.
    pub(super) fn certificate_name(&self) -> PathBuf {
        match self {
            Self::Files { certificate, .. } => certificate.clone(),
            Self::CertificateHandle(_) => "the server's own certificate".into(),
        }
    }

    /// Names the key in messages: its path, or a description if it has no file.
    pub(super) fn key_name(&self) -> PathBuf {
        match self {
            Self::Files { key, .. } => key.clone(),
            Self::CertificateHandle(_) => "its key".into(),
        }
    }
}

impl Tls {
    /// How often the server reads the files again. The kubelet takes a minute to update a Secret's
    /// files, so this is soon enough. A read costs next to nothing.
    pub(crate) const POLL: Duration = Duration::from_secs(2);
}

/// Which clients may connect.
#[derive(Clone, Debug)]
pub struct Clients {
    /// File with the CA certificates, in PEM, that sign the client certificates.
    pub ca: PathBuf,
    /// A client certificate must contain one of these names. If this is empty, any name is
    /// accepted.
    pub names: Vec<String>,
}

/// A TLS version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsVersion {
    /// TLS 1.2. As a minimum, allows TLS 1.3 as well.
    V1_2,
    /// TLS 1.3.
    V1_3,
}

/// Where the server writes audit records. The [`Validator`] chooses which decisions get one.
#[derive(Clone, Debug)]
pub struct Audit {
    /// The destination of the records.
    pub target: audit::Target,
    /// The format of the records.
    pub format: audit::Format,
    /// Whether readiness fails while records can't be written.
    pub required: bool,
}

impl fmt::Debug for dyn Validator {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Validator")
    }
}
