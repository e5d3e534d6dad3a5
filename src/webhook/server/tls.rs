//! Creates the TLS configuration from certificate files.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, fs, io};

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert, WantsServerCert};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{
    ConfigBuilder, InconsistentKeys, RootCertStore, ServerConfig, SupportedProtocolVersion,
};

use zeroize::Zeroizing;

use crate::base::pki::{self, Validity};
use crate::base::text::file::FileText;
use crate::base::text::pem::{self, PemError};
use crate::base::util::crypto;

use super::certificate_handle::PemPair;
use super::client_auth::NamedClients;
use super::config::{Clients, Source, Tls, TlsVersion};
use super::direct_trust::may_issue;

/// Why the certificate files can't be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file can't be read.
    #[error("can't read {path}: {cause}: check the path and its permissions", path = .path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        cause: io::Error,
    },
    /// A file isn't the PEM that its flag needs.
    #[error("can't use {path}: {cause}", path = .path.display())]
    Pem {
        /// The file.
        path: PathBuf,
        /// What is wrong with the file.
        cause: PemError,
    },
    /// A file's certificate or key is damaged, or of an unknown type.
    #[error("{path} holds no {wanted} in PEM: {remedy}", path = .path.display())]
    Empty {
        /// The file.
        path: PathBuf,
        /// What is missing: a certificate or a private key.
        wanted: &'static str,
        /// How to fix the file.
        remedy: &'static str,
    },
    /// The key doesn't belong to the certificate.
    #[error("{certificate} and {key} can't be served together: {cause}: give the key that belongs \
             to the first certificate", certificate = .certificate.display(), key = .key.display())]
    Mismatch {
        /// The certificate's file.
        certificate: PathBuf,
        /// The key's file.
        key: PathBuf,
        /// The error of rustls.
        cause: rustls::Error,
    },
    /// The client CA can't be used.
    #[error("{path} can't be used to check clients: {cause}: give CA certificates in PEM", path = .path.display())]
    ClientCa {
        /// The file.
        path: PathBuf,
        /// What is wrong with the file.
        cause: String,
    },
}

/// The contents of all files at one time.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct PemFiles {
    /// `None` while the source is a `CertificateHandle` that has no certificate yet.
    pair: Option<PemPair>,
    client_ca: Option<Vec<u8>>,
}

impl fmt::Debug for PemFiles {
    // Keeps the key out of logs.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("PemFiles").finish_non_exhaustive()
    }
}

/// The TLS configuration that the server uses.
#[derive(Debug)]
pub(super) struct LoadedConfig {
    pub(super) config: Arc<ServerConfig>,
    /// `None` if there is no certificate yet.
    pub(super) validity: Option<Validity>,
}

/// Makes every handshake fail until there is a certificate.
#[derive(Debug)]
struct NoCertificate;

impl ResolvesServerCert for NoCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        None
    }
}

impl PemFiles {
    pub(super) fn read(tls: &Tls) -> Result<Self, TlsError> {
        let pair = match &tls.source {
            Source::Files { certificate, key } => {
                let (certificate, key) = resolve_in_secret_volume(certificate, key)
                    .unwrap_or_else(|| (certificate.clone(), key.clone()));
                Some(PemPair { certificate: read(&certificate)?, key: Zeroizing::new(read(&key)?) })
            }
            Source::CertificateHandle(handle) => handle.pair(),
        };

        let client_ca = match &tls.clients {
            Some(clients) => Some(read(&clients.ca)?),
            None => None,
        };
        Ok(Self { pair, client_ca })
    }

    /// Creates the TLS configuration. Checks everything that can be checked before a handshake.
    pub(super) fn check(&self, tls: &Tls) -> Result<LoadedConfig, TlsError> {
        let Some(PemPair { certificate, key }) = &self.pair else {
            let config = harden(self.builder(tls)?.with_cert_resolver(Arc::new(NoCertificate)));
            return Ok(LoadedConfig { config, validity: None });
        };

        let chain = pem::certificates(certificate)
            .map_err(|cause| TlsError::Pem { path: tls.source.certificate_name(), cause })?;
        let validity = chain
            .first()
            .and_then(|leaf| pki::validity(leaf))
            .ok_or_else(|| no_certificate(tls))?;
        let key = pem::private_key(key)
            .map_err(|cause| TlsError::Pem { path: tls.source.key_name(), cause })?;

        let certified = pair_with_key(tls, chain, &key)?;
        let config =
            self.builder(tls)?.with_cert_resolver(Arc::new(SingleCertAndKey::from(certified)));
        Ok(LoadedConfig { config: harden(config), validity: Some(validity) })
    }

    fn builder(&self, tls: &Tls) -> Result<ConfigBuilder<ServerConfig, WantsServerCert>, TlsError> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(versions(tls.minimum))
            .map_err(|cause| mismatch(tls, cause))?;

        Ok(match self.client_verifier(tls, provider)? {
            None => builder.with_no_client_auth(),
            Some(verifier) => builder.with_client_cert_verifier(verifier),
        })
    }

    /// Creates the verifier of client certificates. Returns `None` if any client may connect.
    fn client_verifier(
        &self,
        tls: &Tls,
        provider: Arc<CryptoProvider>,
    ) -> Result<Option<Arc<NamedClients>>, TlsError> {
        let (Some(clients), Some(text)) = (&tls.clients, &self.client_ca) else { return Ok(None) };

        // The CA file may also list clients' own certificates. Those are trusted, but are no roots,
        // so that they can't sign others.
        let mut roots = RootCertStore::empty();
        let mut trusted = Vec::new();
        let certificates = pem::certificates(text);
        for certificate in certificates.map_err(|error| unusable_client_ca(clients, &error))? {
            trusted.push(certificate.clone());
            // A certificate that can't be parsed here is left to `roots.add`, which checks it.
            if pki::parse(&certificate).is_none_or(|parsed| may_issue(&parsed)) {
                roots.add(certificate).map_err(|error| unusable_client_ca(clients, &error))?;
            }
        }

        let named = NamedClients::new(roots, trusted, clients.names.clone(), provider);
        let named = named.map_err(|error| unusable_client_ca(clients, &error))?;
        Ok(Some(Arc::new(named)))
    }
}

/// Pairs a chain with its key, and checks that they match. That check is done here, since the one
/// in rustls fails for certificates that rustls can't parse.
fn pair_with_key(
    tls: &Tls,
    chain: Vec<CertificateDer<'static>>,
    key: &PrivateKeyDer<'_>,
) -> Result<CertifiedKey, TlsError> {
    let key = crypto::load_key(key).map_err(|_| TlsError::Empty {
        path: tls.source.key_name(),
        wanted: "usable private key",
        remedy: "give a key that is not encrypted: RSA with 2048 to 8192 bits, ECDSA with P-256, \
                 P-384 or P-521, or Ed25519",
    })?;
    let leaf =
        chain.first().and_then(|leaf| pki::parse(leaf)).ok_or_else(|| no_certificate(tls))?;
    if key.public_key().as_deref() != Some(leaf.public_key().raw) {
        return Err(mismatch(tls, InconsistentKeys::KeyMismatch.into()));
    }

    Ok(CertifiedKey::new(chain, key))
}

fn harden(mut config: ServerConfig) -> Arc<ServerConfig> {
    // The API server uses HTTP/1.1 for webhooks. HTTP/2 would only increase the attack surface.
    config.alpn_protocols = vec![b"http/1.1".to_vec()];

    // A resumed session would skip checking the client's certificate against the current CA and
    // names. The API server keeps connections open, and wouldn't gain from resumption anyway.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Arc::new(config)
}

fn mismatch(tls: &Tls, cause: rustls::Error) -> TlsError {
    let certificate = tls.source.certificate_name();
    let key = tls.source.key_name();
    TlsError::Mismatch { certificate, key, cause }
}

fn unusable_client_ca(clients: &Clients, cause: &impl std::error::Error) -> TlsError {
    TlsError::ClientCa { path: clients.ca.clone(), cause: cause.to_string() }
}

fn versions(minimum: TlsVersion) -> &'static [&'static SupportedProtocolVersion] {
    static BOTH: [&SupportedProtocolVersion; 2] = [&TLS13, &TLS12];
    static NEWEST: [&SupportedProtocolVersion; 1] = [&TLS13];
    match minimum {
        TlsVersion::V1_2 => &BOTH,
        TlsVersion::V1_3 => &NEWEST,
    }
}

fn no_certificate(tls: &Tls) -> TlsError {
    TlsError::Empty {
        path: tls.source.certificate_name(),
        wanted: "readable certificate",
        remedy: "give the chain, the server's own certificate first",
    }
}

fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    FileText::read_pem(path).map_err(|cause| TlsError::Unreadable { path: path.to_owned(), cause })
}

/// Resolves both paths to the same version of a Secret's volume, or returns `None` if they aren't
/// in such a volume. The kubelet replaces all files of a Secret at once by pointing the link
/// `..data` to another directory. An update between the two reads therefore can't mix two pairs.
fn resolve_in_secret_volume(certificate: &Path, key: &Path) -> Option<(PathBuf, PathBuf)> {
    let directory = certificate.parent()?;
    if key.parent()? != directory {
        return None;
    }

    let data = fs::canonicalize(directory.join("..data")).ok()?;
    let certificate = data.join(certificate.file_name()?);
    let key = data.join(key.file_name()?);
    (certificate.exists() && key.exists()).then_some((certificate, key))
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::base::text::testing::saved_by_powershell;

    /// Loads a certificate, its key and a client CA, after `save` has rewritten each file.
    fn load(save: impl Fn(&str) -> Vec<u8>) -> LoadedConfig {
        let directory = tempfile::tempdir().unwrap();
        let (files, _) = pki::ensure(directory.path(), SystemTime::now()).unwrap();
        for path in [&files.certificate, &files.key, &files.ca_certificate] {
            fs::write(path, save(&fs::read_to_string(path).unwrap())).unwrap();
        }

        let tls = Tls {
            source: Source::Files { certificate: files.certificate, key: files.key },
            clients: Some(Clients { ca: files.ca_certificate, names: Vec::new() }),
            minimum: TlsVersion::V1_2,
            poll: Tls::POLL,
        };
        PemFiles::read(&tls).unwrap().check(&tls).unwrap()
    }

    #[test]
    fn certificates_that_powershell_saved_are_read() {
        for encoding in 0..2 {
            assert!(load(|pem| saved_by_powershell(pem)[encoding].clone()).validity.is_some());
        }
    }

    #[test]
    fn bundle_of_files_with_byte_order_marks_is_read_whole() {
        let directory = tempfile::tempdir().unwrap();
        let (files, _) = pki::ensure(directory.path(), SystemTime::now()).unwrap();
        let pem = fs::read_to_string(&files.ca_certificate).unwrap();
        for saved in saved_by_powershell(&pem) {
            fs::write(&files.ca_certificate, saved.repeat(2)).unwrap();
            let bundle = read(&files.ca_certificate).unwrap();
            assert_eq!(pem::certificates(&bundle).unwrap().len(), 2);
        }
    }

    #[test]
    fn comment_in_pem_may_have_any_bytes() {
        let loaded = load(|pem| [&b"friendlyName: M\xfcller\n"[..], pem.as_bytes()].concat());
        assert!(loaded.validity.is_some());
    }
}
