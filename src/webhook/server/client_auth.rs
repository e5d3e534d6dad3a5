//! Accepts only clients whose certificate a given CA has signed and, if names are configured, that
//! have one of these names.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, RootCertStore,
    SignatureScheme,
};

use super::direct_trust::verify_directly;
use crate::base::pki;
use crate::base::util::crypto::is_unsupported_certificate;

/// Verifies the certificate chain with rustls, then the names. Both happen during the handshake, so
/// a rejected client can't send a request.
#[derive(Debug)]
pub(super) struct NamedClients {
    /// The verifier of rustls. `None` if the file of `--client-ca` has no CA, but only lists client
    /// certificates, which are trusted directly.
    chain: Option<Arc<dyn ClientCertVerifier>>,
    /// All certificates in that file: CAs and client certificates.
    trusted: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
    names: Vec<String>,
}

impl NamedClients {
    /// Accepts certificates that one of `roots` has signed and that contain one of `names`. Accepts
    /// any name if `names` is empty. `trusted` is the whole CA file, and `roots` are the CAs in it.
    pub(super) fn new(
        roots: RootCertStore,
        trusted: Vec<CertificateDer<'static>>,
        names: Vec<String>,
        provider: Arc<CryptoProvider>,
    ) -> Result<Self, rustls::server::VerifierBuilderError> {
        let algorithms = provider.signature_verification_algorithms;
        let chain = if roots.is_empty() && !trusted.is_empty() {
            None
        } else {
            Some(WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build()?)
        };
        Ok(Self { chain, trusted, algorithms, names })
    }

    fn has_accepted_name(&self, certificate: &CertificateDer<'_>) -> bool {
        self.names.is_empty()
            || pki::names(certificate).iter().any(|name| self.names.contains(name))
    }
}

impl ClientCertVerifier for NamedClients {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chain.as_ref().map_or(&[], |chain| chain.root_hint_subjects())
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let chained = match &self.chain {
            Some(chain) => chain.verify_client_cert(end_entity, intermediates, now),
            None => Err(CertificateError::UnknownIssuer.into()),
        };

        // Some API servers have a client certificate that Go accepts and rustls doesn't: it has
        // X.509 version 1 or a critical extension, is itself a CA, or is itself in the CA file.
        // Only such certificates get a second check.
        let verified = match chained {
            Err(error)
                if is_unsupported_certificate(&error) || self.trusted.contains(end_entity) =>
            {
                verify_directly(end_entity, &self.trusted, now)
                    .map_err(|distrust| CertificateError::Other(OtherError(Arc::new(distrust))))?;
                ClientCertVerified::assertion()
            }
            verified => verified?,
        };

        if self.has_accepted_name(end_entity) {
            return Ok(verified);
        }
        Err(Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // rustls parses the certificate again for its key. If rustls doesn't support the
        // certificate, the key is read here.
        match verify_tls12_signature(message, certificate, signature, &self.algorithms) {
            Err(error) if is_unsupported_certificate(&error) => {}
            verified => return verified,
        }

        let parsed = pki::parse(certificate).ok_or(CertificateError::BadEncoding)?;
        let key = &parsed.public_key().subject_public_key.data;
        let of_scheme =
            self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signature.scheme);
        let mut algorithms = of_scheme.flat_map(|(_, algorithms)| *algorithms);
        if algorithms.any(|algorithm| {
            algorithm.verify_signature(key, message, signature.signature()).is_ok()
        }) {
            return Ok(HandshakeSignatureValid::assertion());
        }

        Err(CertificateError::BadSignature.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // Passes only the key, so that rustls needn't parse a certificate that it may not support.
        let parsed = pki::parse(certificate).ok_or(CertificateError::BadEncoding)?;
        verify_tls13_signature_with_raw_key(
            message,
            &parsed.public_key().raw.into(),
            signature,
            &self.algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
