//! Checks the existing certificates and keys in `--certs-dir`: whether etcd-warden made them, and
//! whether to renew the certificates.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rcgen::{Issuer, KeyPair};
use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use super::files::{CertsError, Done, Files, foreign, read, write};
use super::issue::{self, CA_NAME, SERVER_NAME};
use super::{Validity, inspect, validity};

/// The content of the four files, verified to be made by etcd-warden.
pub(super) struct ExistingFiles {
    ca_pem: String,
    ca_key: KeyPair,
    ca_validity: Validity,
    key: KeyPair,
    validity: Validity,
    /// The hosts of the serving certificate.
    hosts: Vec<String>,
}

impl ExistingFiles {
    pub(super) fn read(files: &Files) -> Result<Self, CertsError> {
        let ca_pem = read(&files.ca_certificate)?;
        let ca = parse_certificate(&files.ca_certificate, &ca_pem, CA_NAME)?;
        let ca_key = read_key(&files.ca_key, &ca, "does not belong to ca.crt")?;
        let leaf = parse_certificate(&files.certificate, &read(&files.certificate)?, SERVER_NAME)?;
        let validity = check_chain(files, &ca, &leaf)?;
        let key = read_key(&files.key, &leaf, "does not belong to tls.crt")?;
        let ca_validity = validity_of(&files.ca_certificate, &ca)?;
        let hosts = inspect::parse(&leaf).as_ref().map(inspect::alternative_names);
        Ok(Self { ca_pem, ca_key, ca_validity, key, validity, hosts: hosts.unwrap_or_default() })
    }

    /// Renews expired certificates, and adds missing hosts. Keeps the keys, so that old and new
    /// certificates fit together, and a crash between two writes leaves a valid set. Keeps the
    /// former hosts too, since another server may use the same directory.
    pub(super) fn renew(
        self,
        files: &Files,
        hosts: &[String],
        now: SystemTime,
    ) -> Result<Done, CertsError> {
        let renew_ca = self.ca_validity.has_expired(now);
        let done = if renew_ca {
            Done::RenewedCa
        } else if self.validity.has_expired(now) {
            Done::RenewedCertificate
        } else if hosts.iter().any(|host| !self.hosts.contains(host)) {
            Done::AddedHosts
        } else {
            return Ok(Done::Reused);
        };

        let ca_pem = if renew_ca { issue::local_ca(&self.ca_key, now)? } else { self.ca_pem };
        let issuer = Issuer::from_ca_cert_pem(&ca_pem, self.ca_key)?;
        let hosts = [&self.hosts, hosts].concat();
        let certificate = issue::local_server_certificate(&hosts, &self.key, &issuer, now)?;
        if renew_ca {
            write(&files.ca_certificate, &ca_pem, 0o644)?;
        }

        write(&files.certificate, &certificate, 0o644)?;
        Ok(done)
    }
}

fn parse_certificate(
    path: &Path,
    pem: &str,
    name: &str,
) -> Result<CertificateDer<'static>, CertsError> {
    let der = CertificateDer::from_pem_slice(pem.as_bytes());
    let der = der.map_err(|_| foreign(path, "holds no certificate"))?;
    let parsed =
        inspect::parse(&der).ok_or_else(|| foreign(path, "holds no readable certificate"))?;
    if !inspect::common_names(&parsed).iter().any(|found| found == name) {
        return Err(foreign(path, "was not made by etcd-warden"));
    }
    Ok(der)
}

fn read_key(
    path: &Path,
    certificate: &CertificateDer<'_>,
    mismatch_message: &'static str,
) -> Result<KeyPair, CertsError> {
    let key = KeyPair::from_pem(&read(path)?)
        .map_err(|_| foreign(path, "holds no readable private key"))?;
    if inspect::has_key(certificate, &key) { Ok(key) } else { Err(foreign(path, mismatch_message)) }
}

/// Returns the validity of `leaf` after checking the signature by `ca`. Both certificates may have
/// expired.
fn check_chain(
    files: &Files,
    ca: &CertificateDer<'static>,
    leaf: &CertificateDer<'_>,
) -> Result<Validity, CertsError> {
    let validity = validity_of(&files.certificate, leaf)?;
    let not_signed = || foreign(&files.certificate, "is not signed by ca.crt");
    let mut roots = RootCertStore::empty();
    roots
        .add(ca.clone())
        .map_err(|_| foreign(&files.ca_certificate, "is no usable CA certificate"))?;

    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build();
    // The verifier demands a host. Every serving certificate that etcd-warden makes here has this
    // one.
    let name = ServerName::try_from("localhost").map_err(|_| not_signed())?;
    let signed = verifier.map_err(|_| not_signed())?.verify_server_cert(
        leaf,
        &[],
        &name,
        &[],
        last_valid_time(validity),
    );
    signed.map(|_| validity).map_err(|_| not_signed())
}

// The check is about who signed the certificate, not about today's validity, and so uses the last
// valid second.
fn last_valid_time(validity: Validity) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_secs(
        u64::try_from(validity.not_after).unwrap_or_default(),
    ))
}

fn validity_of(path: &Path, certificate: &CertificateDer<'_>) -> Result<Validity, CertsError> {
    validity(certificate).ok_or_else(|| foreign(path, "holds no readable certificate"))
}
