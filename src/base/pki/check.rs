//! Checks a certificate, the private key and the trusted CAs before a member gets the certificate.
//!
//! Only what etcd would reject, too, counts as a finding: rustls is stricter about the form of
//! certificates than Go.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, Error, InconsistentKeys, RootCertStore};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};

use super::proofs::{PROVIDER, prove_once};
use super::{inspect, validity};

/// The host for [`classify_error`] after a check that compares no host name.
const NO_HOST: &str = "";

/// What is wrong with a certificate, in words that follow the certificate's name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CertificateFinding {
    #[error("has no certificate in PEM")]
    NoCertificate,
    #[error("has no private key in PEM")]
    NoKey,
    #[error("has a key that doesn't belong to its certificate")]
    OtherKey,
    #[error("has a certificate that expired at {0}")]
    Expired(Timestamp),
    #[error("has a certificate that isn't valid before {0}")]
    TooEarly(Timestamp),
    #[error("has a certificate that none of the trusted CAs has signed")]
    Untrusted,
    #[error("has a certificate that isn't valid for {0}")]
    OtherNames(String),
    #[error("has a certificate without the extended key usage {0}")]
    OtherUsage(&'static str),
}

/// A certificate chain, the private key, and the CAs that the other side trusts, all in PEM.
#[derive(Clone, Copy)]
pub(crate) struct KeyMaterial<'a> {
    pub(crate) certificate: &'a [u8],
    pub(crate) key: &'a [u8],
    pub(crate) authorities: &'a [u8],
}

impl KeyMaterial<'_> {
    /// Checks the certificate for client authentication.
    pub(crate) fn check_client(self, now: Timestamp) -> Result<(), CertificateFinding> {
        let (leaf, intermediates) = self.parse_chain(now)?;
        let verifier =
            WebPkiClientVerifier::builder_with_provider(self.roots(), Arc::clone(&PROVIDER))
                .build();
        let checked = verifier.map_err(|_| CertificateFinding::Untrusted)?.verify_client_cert(
            &leaf,
            &intermediates,
            unix_time(now),
        );
        classify_error(checked.err(), "clientAuth", NO_HOST)
    }

    /// Checks the certificate for a server at one of these hosts.
    pub(crate) fn check_server(
        self,
        hosts: &[String],
        now: Timestamp,
    ) -> Result<(), CertificateFinding> {
        self.check_servers(&[hosts.to_vec()], now)
    }

    /// Checks the certificate for several servers. It must name at least one host of each server.
    pub(crate) fn check_servers(
        self,
        servers: &[Vec<String>],
        now: Timestamp,
    ) -> Result<(), CertificateFinding> {
        let (leaf, intermediates) = self.parse_chain(now)?;
        let roots = self.roots();
        if roots.is_empty() {
            return Err(CertificateFinding::Untrusted);
        }

        let algorithms = PROVIDER.signature_verification_algorithms.all;
        let verified = ParsedCertificate::try_from(&leaf).and_then(|leaf| {
            let now = unix_time(now);
            verify_server_cert_signed_by_trust_anchor(
                &leaf,
                &roots,
                &intermediates,
                now,
                algorithms,
            )?;
            Ok(leaf)
        });
        match verified {
            Ok(leaf) => servers.iter().try_for_each(|hosts| check_hosts(&leaf, hosts)),
            Err(error) => classify_error(Some(error), "serverAuth", NO_HOST),
        }
    }

    /// Returns the certificate's subject alternative names.
    pub(crate) fn hosts(self) -> Vec<String> {
        let leaf = CertificateDer::from_pem_slice(self.certificate).ok();
        leaf.and_then(|leaf| Some(inspect::alternative_names(&inspect::parse(&leaf)?)))
            .unwrap_or_default()
    }

    /// Returns the leaf certificate and the intermediates, if the leaf matches the key and is valid
    /// now.
    fn parse_chain(
        self,
        now: Timestamp,
    ) -> Result<(CertificateDer<'static>, Vec<CertificateDer<'static>>), CertificateFinding> {
        let mut chain = CertificateDer::pem_slice_iter(self.certificate).flatten();
        let leaf = chain.next().ok_or(CertificateFinding::NoCertificate)?;
        let key = PrivateKeyDer::from_pem_slice(self.key).map_err(|_| CertificateFinding::NoKey)?;
        // Only a definite mismatch counts: Go may accept a certificate or key that rustls can't
        // load.
        let may_be_its_key = || {
            let certified = CertifiedKey::from_der(vec![leaf.clone()], key, &PROVIDER);
            !matches!(certified, Err(Error::InconsistentKeys(InconsistentKeys::KeyMismatch)))
        };
        // `prove_once` caches a success, under the kind of check and its inputs.
        if !prove_once(&[b"key", &leaf, self.key], may_be_its_key) {
            return Err(CertificateFinding::OtherKey);
        }

        let valid = validity(&leaf).ok_or(CertificateFinding::NoCertificate)?;
        let time = |second| Timestamp::from_second(second).unwrap_or(Timestamp::MAX);
        match now.as_second() {
            now if now > valid.not_after => Err(CertificateFinding::Expired(time(valid.not_after))),
            now if now < valid.not_before => {
                Err(CertificateFinding::TooEarly(time(valid.not_before)))
            }
            _ => Ok((leaf, chain.collect())),
        }
    }

    fn roots(self) -> Arc<RootCertStore> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(self.authorities).flatten());
        Arc::new(roots)
    }
}

/// Checks that a certificate names one of a server's hosts. If it names none, the finding is about
/// the first host. Skips a host that is neither a DNS name nor an address.
fn check_hosts(leaf: &ParsedCertificate<'_>, hosts: &[String]) -> Result<(), CertificateFinding> {
    let checked = hosts.iter().filter_map(|host| {
        let name = ServerName::try_from(host.trim_matches(['[', ']'])).ok()?;
        Some(classify_error(verify_server_name(leaf, &name).err(), "serverAuth", host))
    });
    checked.reduce(|so_far, next| if next.is_ok() { next } else { so_far }).unwrap_or(Ok(()))
}

fn unix_time(time: Timestamp) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_secs(time.as_second().unsigned_abs()))
}

/// Converts an error of rustls to a finding, which may name the `usage` or the `host` that was
/// checked. Returns `Ok` without an error, and for every error that Go might not share.
fn classify_error(
    error: Option<Error>,
    usage: &'static str,
    host: &str,
) -> Result<(), CertificateFinding> {
    let Some(Error::InvalidCertificate(error)) = error else { return Ok(()) };
    match error {
        // `parse_chain` has found the leaf valid now, so an expired certificate is an intermediate.
        CertificateError::UnknownIssuer
        | CertificateError::BadSignature
        | CertificateError::ExpiredContext { .. } => Err(CertificateFinding::Untrusted),
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            Err(CertificateFinding::OtherNames(host.to_owned()))
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            Err(CertificateFinding::OtherUsage(usage))
        }
        _ => Ok(()),
    }
}
