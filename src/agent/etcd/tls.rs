//! The mounted files of a TLS endpoint. The agent reads the files again for each connection, so
//! that a changed certificate takes effect at once.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use jiff::Timestamp;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use zeroize::Zeroizing;

pub use crate::agent::etcd::checked::Paths;
use crate::agent::etcd::checked::{Adoption, adopt};
use crate::base::member::security::{CHECKED, TOKEN_DIRECTORY, TOKEN_KEY};
use crate::base::member::{Config, Expiring, Scheme, TlsFiles};
use crate::base::pki::{Validity, fingerprints, validity};
use crate::etcd::MemberUrl;
use crate::etcd_client::tls::Files;
use crate::etcd_client::{ClientFactory, Endpoint, EtcdError, EtcdUser, ServerTrust};

/// A file that can't be read.
#[derive(Debug, thiserror::Error)]
#[error("can't read {path}: {cause}: is the Secret there, with this key?", path = .path.display())]
pub(crate) struct TlsFileError {
    path: PathBuf,
    cause: io::Error,
}

/// The content of the CA files when etcd was started, by path. etcd reads these files only once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Authorities(BTreeMap<PathBuf, Vec<u8>>);

impl Authorities {
    /// Whether a file has changed since etcd's start. A file that can't be read at the moment
    /// counts as unchanged.
    pub(crate) fn have_changed(&self) -> bool {
        self.0.iter().any(|(path, before)| fs::read(path).is_ok_and(|now| now != *before))
    }
}

/// Gives access to the pod's mounted Secrets, and creates etcd clients with them.
#[derive(Clone, Debug)]
pub(crate) struct Mounted {
    root: PathBuf,
    pub(crate) modes: Modes,
    /// The name of the Etcd.
    etcd: String,
    namespace: String,
    clients: ClientFactory,
}

/// The TLS and token settings that come with the pod. They aren't in the ConfigMap that all pods
/// share, since a change must reach one member after the other.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Modes {
    pub(crate) peers: Mode,
    pub(crate) clients: Mode,
    /// The lifetime of tokens. `None` for the default.
    pub(crate) token_seconds: Option<u64>,
}

/// How one endpoint of a pod uses TLS.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Mode {
    /// Whether the endpoint listens without TLS although it has certificates, as while TLS is being
    /// switched on or off. The client port then serves both schemes.
    pub(crate) listens_without_tls: bool,
    /// Whether etcd creates the certificates itself.
    pub(crate) is_automatic: bool,
}

impl Mounted {
    /// Refers to the Secrets that are mounted below `root`. In a pod, `root` is `/`.
    pub(crate) fn below(root: &Path) -> Self {
        Self {
            root: root.to_owned(),
            modes: Modes::default(),
            etcd: String::new(),
            namespace: String::new(),
            clients: ClientFactory::default(),
        }
    }

    /// Sets the pod's Etcd, the pod's TLS modes, and the user for members outside of the Etcd.
    pub(crate) fn of_pod(
        self,
        etcd: &str,
        namespace: &str,
        modes: Modes,
        user: Option<EtcdUser>,
    ) -> Self {
        Self {
            modes,
            etcd: etcd.to_owned(),
            namespace: namespace.to_owned(),
            clients: ClientFactory::new(self.token_key(), user),
            ..self
        }
    }

    fn within(&self, directory: &str) -> PathBuf {
        self.root.join(directory.trim_start_matches('/'))
    }

    /// Returns the file with the key that signs tokens, if the pod has one.
    pub(crate) fn token_key(&self) -> Option<PathBuf> {
        Some(self.within(TOKEN_DIRECTORY).join(TOKEN_KEY)).filter(|path| path.exists())
    }

    /// Creates a client of a member. For this pod's member, `own_host` is the name in the
    /// certificate.
    pub(crate) fn connect(&self, url: &str, own_host: Option<&str>) -> Result<Endpoint, EtcdError> {
        let Self { etcd: name, namespace, .. } = self;
        let host = MemberUrl::read(url).host();
        let is_of_etcd = own_host.is_some()
            || host == format!("{name}-client")
            || host.ends_with(&format!(".{name}-peer.{namespace}.svc"));
        // This Etcd's members accept tokens that are signed with this pod's token key.
        let connect = if is_of_etcd { ClientFactory::connect_own } else { ClientFactory::connect };

        match Scheme::from_url(url) {
            Scheme::Http => connect(&self.clients, url, ServerTrust::None),
            Scheme::Https if self.modes.clients.is_automatic => {
                connect(&self.clients, url, ServerTrust::Any)
            }
            Scheme::Https => {
                let files = self
                    .read(&TlsFiles::CLIENT)
                    .map_err(|error| EtcdError::from_tls_error(url, &error))?;
                connect(&self.clients, url, ServerTrust::SignedBy(&files, own_host))
            }
        }
    }

    /// Whether the member can use TLS with its peers.
    pub(crate) fn has_peer_tls(&self) -> bool {
        self.modes.peers.is_automatic || self.paths(&TlsFiles::PEER).ca.exists()
    }

    /// Updates the copies of an endpoint's files that etcd reads, unless the mounted files would
    /// break the member: see `checked`. `running` has the CAs that a running etcd has read. Returns
    /// `None` if the pod has no such files, or no place for copies.
    pub(crate) fn adopt(
        &self,
        files: &TlsFiles,
        running: Option<&Authorities>,
        hosts: &[String],
    ) -> Option<Adoption> {
        let link = self.copies(files);
        let trusted = running.and_then(|running| running.0.get(&Paths::within(&link).ca));
        adopt(&self.mounted(files), &link, trusted.map(Vec::as_slice), hosts, Timestamp::now()).ok()
    }

    fn copies(&self, files: &TlsFiles) -> PathBuf {
        self.within(CHECKED).join(if *files == TlsFiles::PEER { "peer" } else { "client" })
    }

    /// Returns the paths of an endpoint's files: the checked copies, if there are any.
    pub(crate) fn paths(&self, files: &TlsFiles) -> Paths {
        let copies = self.copies(files);
        if copies.exists() { Paths::within(&copies) } else { self.mounted(files) }
    }

    fn mounted(&self, files: &TlsFiles) -> Paths {
        let server = self.within(files.server);
        let client = self.within(files.client);
        // Without a separate client certificate, the server certificate is used for both.
        let client = if client.join("tls.crt").exists() { client } else { server.clone() };
        Paths {
            ca: self.within(files.ca).join("ca.crt"),
            certificate: server.join("tls.crt"),
            key: server.join("tls.key"),
            client_certificate: client.join("tls.crt"),
            client_key: client.join("tls.key"),
        }
    }

    /// Reads the CA files that etcd trusts with this configuration.
    pub(crate) fn authorities(&self, config: &Config) -> Authorities {
        let paths = self.tls_endpoints(config).map(|files| self.paths(&files).ca);
        Authorities(paths.filter_map(|path| Some((path.clone(), fs::read(path).ok()?))).collect())
    }

    /// Returns the fingerprints of the CAs for peers that a running etcd has read, or none at all
    /// if there are too many.
    pub(crate) fn peer_cas(&self, running: &Authorities) -> Vec<String> {
        // A company's whole trust store would not fit into a report.
        const CAS_MAX: usize = 16;

        let read =
            running.0.get(&self.paths(&TlsFiles::PEER).ca).map(|pem| String::from_utf8_lossy(pem));
        let all: Vec<String> =
            fingerprints(&read.unwrap_or_default()).map(|(hash, _)| hash).collect();
        if all.len() > CAS_MAX { Vec::new() } else { all }
    }

    /// Finds the certificate that expires first, if two thirds of its lifetime are over.
    pub(crate) fn expiring(&self, config: &Config, now: Timestamp) -> Option<Expiring> {
        let paths = self.tls_endpoints(config).map(|files| self.paths(&files));
        let files = paths.flat_map(|paths| [paths.certificate, paths.client_certificate]);
        let certificates = files.filter_map(|file| {
            let certificate = CertificateDer::from_pem_slice(&fs::read(&file).ok()?).ok()?;
            Some((validity(&certificate)?, file))
        });

        let due = certificates.filter(|(validity, _)| is_due_for_renewal(validity, now));
        let (validity, file) = due.min_by_key(|(validity, _)| validity.not_after)?;
        let at = Timestamp::from_second(validity.not_after).ok()?.to_string();
        Some(Expiring { file: file.display().to_string(), at })
    }

    /// Reads the files that a client needs.
    pub(crate) fn read(&self, files: &TlsFiles) -> Result<Files, TlsFileError> {
        let paths = self.paths(files);
        Ok(Files {
            ca: read(&paths.ca)?,
            certificate: read(&paths.client_certificate)?,
            key: Zeroizing::new(read(&paths.client_key)?),
        })
    }

    /// Lists the endpoints that have certificates with this configuration.
    fn tls_endpoints(&self, config: &Config) -> impl Iterator<Item = TlsFiles> {
        let endpoints = &config.endpoints;
        let mut used = Vec::new();
        if endpoints.client_scheme == Scheme::Https {
            used.push(TlsFiles::CLIENT);
        }
        if endpoints.peer_scheme == Scheme::Https || self.has_peer_tls() {
            used.push(TlsFiles::PEER);
        }

        used.into_iter()
    }
}

/// Whether two thirds of a certificate's lifetime are over.
fn is_due_for_renewal(validity: &Validity, now: Timestamp) -> bool {
    let Validity { not_before, not_after } = validity;
    now.as_second() > not_after - (not_after - not_before) / 3
}

fn read(path: &Path) -> Result<Vec<u8>, TlsFileError> {
    fs::read(path).map_err(|cause| TlsFileError { path: path.to_owned(), cause })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_certificate_replaces_missing_client_one() {
        let root = tempfile::tempdir().unwrap();
        let mounted = Mounted::below(root.path());
        let server = root.path().join("var/etcd/ssl/server");
        assert_eq!(mounted.paths(&TlsFiles::CLIENT).client_certificate, server.join("tls.crt"));

        let client = root.path().join("var/etcd/ssl/client");
        fs::create_dir_all(&client).unwrap();
        fs::write(client.join("tls.crt"), "").unwrap();
        assert_eq!(mounted.paths(&TlsFiles::CLIENT).client_key, client.join("tls.key"));
    }

    #[test]
    fn changed_ca_file_is_detected() {
        let root = tempfile::tempdir().unwrap();
        let mounted = Mounted::below(root.path());
        let mut config = crate::agent::testing::config(1, &[]);
        config.endpoints.peer_scheme = Scheme::Https;

        let path = mounted.paths(&TlsFiles::PEER).ca;
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, "old").unwrap();
        let authorities = mounted.authorities(&config);
        assert!(!authorities.have_changed());

        fs::write(&path, "old and new").unwrap();
        assert!(authorities.have_changed());
        fs::remove_file(&path).unwrap();
        assert!(!authorities.have_changed());
    }

    #[test]
    fn certificate_is_reported_in_the_last_third_of_its_time() {
        let root = tempfile::tempdir().unwrap();
        let mounted = Mounted::below(root.path());
        let mut config = crate::agent::testing::config(1, &[]);
        config.endpoints.peer_scheme = Scheme::Https;

        let path = mounted.paths(&TlsFiles::PEER).certificate;
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let mut params = rcgen::CertificateParams::new(["main-0".into()]).unwrap();
        (params.not_before, params.not_after) =
            (rcgen::date_time_ymd(2026, 1, 1), rcgen::date_time_ymd(2026, 1, 31));

        let certificate = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
        fs::write(&path, certificate.pem()).unwrap();
        let expiring_on_day = |day: &str| {
            mounted.expiring(&config, format!("2026-01-{day}T12:00:00Z").parse().unwrap())
        };
        assert_eq!(expiring_on_day("20"), None);

        let late = expiring_on_day("21").unwrap();
        assert!(late.file.ends_with("/peer/server/tls.crt"), "{late:?}");
        assert_eq!(late.at, "2026-01-31T00:00:00Z", "{late:?}");
    }

    #[test]
    fn missing_file_error_names_the_path() {
        let root = tempfile::tempdir().unwrap();
        let error = Mounted::below(root.path()).read(&TlsFiles::PEER).unwrap_err().to_string();
        assert!(error.contains("var/etcd/ssl/peer/ca/ca.crt"), "{error}");
        assert!(error.contains("Secret"), "{error}");
    }
}
