//! Creates, reads and checks one CA, and computes the time of renewal.

use std::fmt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rcgen::{Issuer, KeyPair};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use zeroize::Zeroizing;

use crate::base::pki::issue::{self, BACKDATED, MANAGED_CA_NAME};
use crate::base::pki::{Validity, inspect, validity};

/// A certificate that clients trust, without the private key.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Certificate {
    der: Vec<u8>,
    pub(super) validity: Validity,
}

/// A CA with the key to sign.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct WebhookCa {
    pub(super) certificate: Certificate,
    pub(super) pem: String,
    pub(super) key: Zeroizing<String>,
}

/// A serving certificate with the private key, in PEM.
#[derive(Clone, PartialEq, Eq)]
pub struct Leaf {
    /// The certificate.
    pub certificate: String,
    /// The private key.
    pub key: Zeroizing<String>,
    /// When the certificate is valid.
    pub validity: Validity,
}

impl fmt::Debug for Leaf {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Leaf").field("validity", &self.validity).finish_non_exhaustive()
    }
}

impl Certificate {
    pub(super) fn read(pem: &str) -> Option<Self> {
        Self::from_der(CertificateDer::from_pem_slice(pem.as_bytes()).ok()?.as_ref())
    }

    /// Returns every readable certificate of a bundle.
    pub(super) fn all(bundle: &[u8]) -> Vec<Self> {
        let certificates = CertificateDer::pem_slice_iter(bundle).filter_map(Result::ok);
        certificates.filter_map(|der| Self::from_der(&der)).collect()
    }

    fn from_der(der: &[u8]) -> Option<Self> {
        Some(Self { der: der.to_vec(), validity: validity(der)? })
    }

    pub(super) fn pem(&self) -> String {
        use base64::Engine as _;

        let text = base64::engine::general_purpose::STANDARD.encode(&self.der);
        let mut pem = String::from("-----BEGIN CERTIFICATE-----\n");
        for line in text.as_bytes().chunks(64) {
            pem.push_str(&String::from_utf8_lossy(line));
            pem.push('\n');
        }

        pem.push_str("-----END CERTIFICATE-----\n");
        pem
    }

    fn is_ca_named(&self, name: &str) -> bool {
        inspect::parse(&self.der).is_some_and(|parsed| {
            parsed.is_ca() && inspect::common_names(&parsed).iter().any(|n| n == name)
        })
    }
}

impl WebhookCa {
    pub(super) fn make(now: SystemTime, life: Duration) -> Result<Self, rcgen::Error> {
        let key = Zeroizing::new(issue::generate_key()?);
        let pem = issue::ca_certificate(MANAGED_CA_NAME, &key, now, life)?;
        Self::read(&pem, key.serialize_pem().into())
            .map_err(|_| rcgen::Error::CouldNotParseCertificate)
    }

    /// Reads a CA made by etcd-warden. The error explains what is wrong with the certificate or
    /// with the key.
    pub(super) fn read(pem: &str, key: Zeroizing<String>) -> Result<Self, CaPairError> {
        let certificate = Certificate::read(pem).ok_or(CaPairError::NoCertificate)?;
        if !certificate.is_ca_named(MANAGED_CA_NAME) {
            return Err(CaPairError::Foreign);
        }

        let pair = Zeroizing::new(KeyPair::from_pem(&key).map_err(|_| CaPairError::NoKey)?);
        if !inspect::has_key(&certificate.der, &pair) {
            return Err(CaPairError::OtherKey);
        }
        Ok(Self { pem: certificate.pem(), certificate, key })
    }

    /// Issues a leaf certificate for the host `name`, with a new key. The leaf expires no later
    /// than this CA.
    pub(super) fn sign(
        &self,
        name: &str,
        now: SystemTime,
        life: Duration,
    ) -> Result<Leaf, rcgen::Error> {
        let ca_key = Zeroizing::new(KeyPair::from_pem(&self.key)?);
        let key = Zeroizing::new(issue::generate_key()?);
        let issuer = Issuer::from_ca_cert_pem(&self.pem, &*ca_key)?;
        let life = life.min(self.remaining_life(now));
        let certificate =
            issue::serving_certificate(name, vec![name.to_owned()], &key, &issuer, now, life)?;
        let validity =
            Certificate::read(&certificate).ok_or(rcgen::Error::CouldNotParseCertificate)?.validity;
        Ok(Leaf { certificate, key: key.serialize_pem().into(), validity })
    }

    fn remaining_life(&self, now: SystemTime) -> Duration {
        from_unix_seconds(self.certificate.validity.not_after)
            .duration_since(now)
            .unwrap_or_default()
    }
}

/// Why a certificate and a key aren't a CA made by etcd-warden.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum CaPairError {
    #[error("holds no readable certificate")]
    NoCertificate,
    #[error("holds a certificate that etcd-warden did not make")]
    Foreign,
    #[error("holds no readable private key")]
    NoKey,
    #[error("does not belong to the certificate next to it")]
    OtherKey,
}

impl CaPairError {
    /// Whether the problem is the key, not the certificate.
    pub(super) fn is_of_key(self) -> bool {
        matches!(self, Self::NoKey | Self::OtherKey)
    }
}

/// Returns when two thirds of a certificate's lifetime are over. The lifetime counts from the
/// creation, which is [`BACKDATED`] after `not_before`.
pub(super) fn renewal_time(validity: Validity) -> SystemTime {
    let made = from_unix_seconds(validity.not_before) + BACKDATED;
    let end = from_unix_seconds(validity.not_after);
    made + end.duration_since(made).unwrap_or_default() * 2 / 3
}

/// Converts a certificate's time, in seconds since 1970.
pub(super) fn from_unix_seconds(seconds: i64) -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(u64::try_from(seconds).unwrap_or_default())
}

impl fmt::Debug for Certificate {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Certificate")
            .field("validity", &self.validity)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for WebhookCa {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Authority")
            .field("certificate", &self.certificate)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_hours(24);

    #[test]
    fn leaf_has_one_name_and_never_outlives_its_ca() {
        let now = SystemTime::now();
        let ca = WebhookCa::make(now, DAY).unwrap();
        for (life, expected) in [(DAY / 2, DAY / 2), (DAY * 9, DAY)] {
            let leaf = ca.sign("warden.shop.svc", now, life).unwrap();
            let end = from_unix_seconds(leaf.validity.not_after);
            let wrong = end.duration_since(now + expected).unwrap_or_else(|early| early.duration());
            assert!(wrong < Duration::from_secs(2), "{wrong:?}");
            let der = CertificateDer::from_pem_slice(leaf.certificate.as_bytes()).unwrap();
            assert_eq!(crate::base::pki::names(&der), ["warden.shop.svc", "warden.shop.svc"]);
        }
    }

    #[test]
    fn two_thirds_counts_from_creation() {
        let now = from_unix_seconds(1_000_000);
        let ca = WebhookCa::make(now, Duration::from_secs(90)).unwrap();
        assert_eq!(renewal_time(ca.certificate.validity), now + Duration::from_mins(1));
    }

    #[test]
    fn read_of_invalid_or_foreign_ca_fails() {
        let (ca, other) = (
            WebhookCa::make(SystemTime::now(), DAY).unwrap(),
            WebhookCa::make(SystemTime::now(), DAY).unwrap(),
        );
        let foreign = rcgen::generate_simple_self_signed(["elsewhere".to_owned()]).unwrap();

        let (foreign, foreign_key) = (foreign.cert.pem(), foreign.signing_key.serialize_pem());
        for (pem, key, error) in [
            ("", ca.key.as_str(), CaPairError::NoCertificate),
            ("mine", &ca.key, CaPairError::NoCertificate),
            (&foreign, &foreign_key, CaPairError::Foreign),
            (&ca.pem, "mine", CaPairError::NoKey),
            (&ca.pem, &other.key, CaPairError::OtherKey),
        ] {
            let read = WebhookCa::read(pem, Zeroizing::new(key.to_owned()));
            assert_eq!(read.unwrap_err(), error);
        }

        assert!(WebhookCa::read(&ca.pem, ca.key.clone()).is_ok());
    }

    #[test]
    fn debug_output_contains_no_key() {
        let ca = WebhookCa::make(SystemTime::now(), DAY).unwrap();
        let leaf = ca.sign("warden.shop.svc", SystemTime::now(), DAY).unwrap();
        let printed = format!("{ca:?} {leaf:?}");
        assert!(!printed.contains("PRIVATE"), "{printed}");
        assert!(!printed.contains("key"), "{printed}");
    }
}
