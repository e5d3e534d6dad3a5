//! Verifies the client certificates that Go accepts and rustls rejects: those with X.509 version 1
//! or with critical certificate policies, and those that are themselves a CA.
//!
//! No chain is built. The certificate, or its issuer, must be in the CA file.

use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::{CertificateDer, UnixTime};
use x509_parser::oid_registry::{OID_PKCS1_SHA1WITHRSA, OID_SHA1_WITH_RSA};
use x509_parser::prelude::{ASN1Time, ParsedExtension, X509Certificate};

use crate::base::pki;

/// Why such a certificate is rejected.
#[derive(Debug, thiserror::Error)]
pub(super) enum TrustError {
    #[error("the client's certificate can't be parsed: issue it again")]
    Unreadable,
    #[error("the client's certificate has expired, or isn't valid yet: issue it again")]
    NotValidNow,
    #[error(
        "the client's certificate lacks the extended key usage clientAuth: issue it again with that"
    )]
    OtherUsage,
    #[error(
        "the client's certificate has the unknown critical extension {0}: issue it again without \
         that"
    )]
    UnknownExtension(String),
    #[error("the client's certificate is signed with SHA-1: issue it again with SHA-256")]
    WeakSignature,
    #[error(
        "the client's certificate has version 1, is a CA, or has a critical extension in its \
         chain, and no valid CA without name constraints in --client-ca has signed it directly: \
         add its issuer or the certificate itself to that file"
    )]
    UnknownIssuer,
}

/// Verifies a certificate against the certificates in the CA file.
pub(super) fn verify_directly(
    der: &CertificateDer<'_>,
    trusted: &[CertificateDer<'_>],
    now: UnixTime,
) -> Result<(), TrustError> {
    let certificate = pki::parse(der).ok_or(TrustError::Unreadable)?;
    let now = ASN1Time::from_timestamp(now.as_secs().cast_signed())
        .map_err(|_| TrustError::NotValidNow)?;
    check_usable(&certificate, now)?;
    if trusted.contains(der) {
        return Ok(());
    }
    if [OID_PKCS1_SHA1WITHRSA, OID_SHA1_WITH_RSA]
        .contains(&certificate.signature_algorithm.algorithm)
    {
        return Err(TrustError::WeakSignature);
    }

    let mut issuers = trusted.iter().filter_map(|der| pki::parse(der));
    if issuers.any(|issuer| has_issued(&issuer, &certificate) && check_usable(&issuer, now).is_ok())
    {
        return Ok(());
    }
    Err(TrustError::UnknownIssuer)
}

/// Checks that a certificate is valid now, may be used for client authentication, and has no
/// unknown critical extension.
fn check_usable(certificate: &X509Certificate<'_>, now: ASN1Time) -> Result<(), TrustError> {
    if !certificate.validity().is_valid_at(now) {
        return Err(TrustError::NotValidNow);
    }

    for extension in certificate.extensions() {
        match extension.parsed_extension() {
            ParsedExtension::ParseError { .. } => return Err(TrustError::Unreadable),
            ParsedExtension::ExtendedKeyUsage(usage) if !usage.client_auth && !usage.any => {
                return Err(TrustError::OtherUsage);
            }
            // These are known, and so may be critical.
            ParsedExtension::BasicConstraints(_)
            | ParsedExtension::CertificatePolicies(_)
            | ParsedExtension::ExtendedKeyUsage(_)
            | ParsedExtension::KeyUsage(_)
            | ParsedExtension::SubjectAlternativeName(_) => {}
            _ if extension.critical => {
                return Err(TrustError::UnknownExtension(extension.oid.to_id_string()));
            }
            _ => {}
        }
    }

    Ok(())
}

fn has_issued(issuer: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
    let may_sign =
        issuer.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.key_cert_sign()));
    // Name constraints aren't evaluated here, so a CA that has any is rejected.
    let is_unconstrained = matches!(issuer.name_constraints(), Ok(None));
    may_issue(issuer)
        && may_sign
        && is_unconstrained
        && issuer.subject().as_raw() == certificate.issuer().as_raw()
        && has_signed(issuer, certificate)
}

/// Whether the issuer's key verifies the certificate's signature, with any algorithm of rustls.
fn has_signed(issuer: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
    let key = &issuer.public_key().subject_public_key.data;
    let signed = certificate.tbs_certificate.as_ref();
    let mut algorithms = default_provider().signature_verification_algorithms.all.iter();
    algorithms.any(|algorithm| {
        algorithm.verify_signature(key, signed, &certificate.signature_value.data).is_ok()
    })
}

/// Whether a certificate in the CA file may act as a CA. Any other is trusted only as a client's
/// own certificate.
pub(super) fn may_issue(certificate: &X509Certificate<'_>) -> bool {
    match certificate.basic_constraints() {
        Ok(Some(constraints)) => constraints.value.ca,
        // A root of version 1 has no extensions, but is its own issuer.
        Ok(None) => certificate.subject() == certificate.issuer(),
        Err(_) => false,
    }
}
