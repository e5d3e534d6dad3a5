//! Reads validity and names from a certificate.

use std::net::IpAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rcgen::KeyPair;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

/// When a certificate is valid, in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// The first valid second.
    pub not_before: i64,
    /// The last valid second.
    pub not_after: i64,
}

impl Validity {
    /// Whether the certificate has expired.
    pub fn has_expired(self, now: SystemTime) -> bool {
        seconds(now) > self.not_after
    }

    /// Whether the certificate isn't valid yet.
    pub fn has_not_begun(self, now: SystemTime) -> bool {
        seconds(now) < self.not_before
    }
}

// By a clock before 1970, no certificate is valid yet.
fn seconds(time: SystemTime) -> i64 {
    let since_1970 = time.duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    i64::try_from(since_1970.as_secs()).unwrap_or(i64::MAX)
}

/// Returns the validity of a certificate in DER, or `None` if it can't be parsed.
pub fn validity(certificate: &[u8]) -> Option<Validity> {
    let validity = parse(certificate)?.validity().clone();
    Some(Validity { not_before: validity.not_before.timestamp(), not_after: validity.not_after.timestamp() })
}

/// Returns every name of a certificate in DER: the subject's common names, then the subject alternative
/// names (DNS, address, URI, e-mail).
pub fn names(certificate: &[u8]) -> Vec<String> {
    let Some(certificate) = parse(certificate) else { return Vec::new() };
    [common_names(&certificate), alternative_names(&certificate)].concat()
}

pub(super) fn alternative_names(certificate: &X509Certificate<'_>) -> Vec<String> {
    let extension = certificate.subject_alternative_name().ok().flatten();
    extension.iter().flat_map(|all| &all.value.general_names).filter_map(general_name).collect()
}

/// Returns the name of the issuer of the first certificate in PEM, as DER. It is empty if there is none.
pub(crate) fn issuer(pem: &[u8]) -> Vec<u8> {
    let der = CertificateDer::from_pem_slice(pem).ok();
    der.and_then(|der| Some(parse(&der)?.issuer().as_raw().to_vec())).unwrap_or_default()
}

/// Lists the certificates in PEM, each as a short hash and with its text.
pub(crate) fn fingerprints(pem: &str) -> impl Iterator<Item = (String, &str)> {
    pem.split_inclusive("-----END CERTIFICATE-----").filter_map(|text| {
        let der = CertificateDer::from_pem_slice(text.as_bytes()).ok()?;
        Some((format!("{:.16}", crate::text::sha256(&der)), text))
    })
}

/// Whether a certificate in DER is one of etcd's automatic TLS.
pub(crate) fn is_automatic(certificate: &[u8]) -> bool {
    parse(certificate).is_some_and(|it| it.subject() == it.issuer() && it.subject().to_string() == "O=etcd")
}

/// Whether a key belongs to a certificate in DER.
pub(super) fn has_key(certificate: &[u8], key: &KeyPair) -> bool {
    parse(certificate).is_some_and(|it| *it.public_key().subject_public_key.data == *key.public_key_raw())
}

pub(crate) fn parse(certificate: &[u8]) -> Option<X509Certificate<'_>> {
    X509Certificate::from_der(certificate).ok().map(|(_, certificate)| certificate)
}

pub(super) fn common_names(certificate: &X509Certificate<'_>) -> Vec<String> {
    let names = certificate.subject().iter_common_name();
    names.filter_map(|name| name.as_str().ok()).map(str::to_owned).collect()
}

fn general_name(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(name) | GeneralName::URI(name) | GeneralName::RFC822Name(name) => {
            Some((*name).to_owned())
        }
        GeneralName::IPAddress(octets) => address(octets).map(|address| address.to_string()),
        _ => None,
    }
}

fn address(octets: &[u8]) -> Option<IpAddr> {
    let four = <[u8; 4]>::try_from(octets).map(IpAddr::from);
    four.or_else(|_| <[u8; 16]>::try_from(octets).map(IpAddr::from)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validity_includes_first_and_last_second() {
        let validity = Validity { not_before: 100, not_after: 200 };
        let at = |second| UNIX_EPOCH + Duration::from_secs(second);
        assert!(validity.has_not_begun(at(99)));
        assert!(!validity.has_not_begun(at(100)));
        assert!(!validity.has_expired(at(200)));
        assert!(validity.has_expired(at(201)));
    }

    #[test]
    fn names_returns_every_kind_of_name() {
        let mut params =
            rcgen::CertificateParams::new(["api.example".into(), "10.0.0.1".into(), "::1".into()]).unwrap();
        params.distinguished_name.push(rcgen::DnType::CommonName, "kube-apiserver");
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        let found = names(certificate.der());

        for name in ["kube-apiserver", "api.example", "10.0.0.1", "::1"] {
            assert!(found.iter().any(|found| found == name), "{name} in {found:?}");
        }
        assert_eq!(names(b"no certificate"), Vec::<String>::new());
    }
}
