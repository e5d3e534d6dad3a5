//! The TLS files of a client of etcd, and how such a client verifies a server's certificate.

use std::fmt;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use x509_parser::prelude::parse_x509_certificate;
use zeroize::Zeroizing;

use crate::base::text::pem;

/// The TLS files of a client that has a certificate.
#[derive(Clone)]
pub struct Files {
    /// The CA certificates that the other side must be signed by.
    pub ca: Vec<u8>,
    /// The client's certificate.
    pub certificate: Vec<u8>,
    /// The client's private key.
    pub key: Zeroizing<Vec<u8>>,
}

impl fmt::Debug for Files {
    // Private keys must not be logged.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Files").finish_non_exhaustive()
    }
}

/// Files without usable certificates and keys.
#[derive(Debug, thiserror::Error)]
#[error("the certificates can't be used: {0}")]
pub(crate) struct ClientTlsError(String);

impl Files {
    /// Returns the TLS configuration of a client that presents this certificate and trusts these
    /// CAs.
    pub(crate) fn client_config(&self) -> Result<ClientConfig, ClientTlsError> {
        let key = pem::private_key(&self.key)
            .map_err(|error| ClientTlsError(format!("the key: {error}")))?;
        let builder = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| ClientTlsError(error.to_string()))?;
        let builder = builder.with_root_certificates(self.authorities()?);
        builder
            .with_client_auth_cert(self.chain()?, key)
            .map_err(|error| ClientTlsError(error.to_string()))
    }

    /// Verifies the files' own certificate as other members would if a server presented it. Returns
    /// why they would reject it, or `None` if it is valid for at least one of these hosts.
    pub(crate) fn rejected_as_server(&self, hosts: &[String]) -> Option<String> {
        let rejections: Result<Vec<Option<String>>, ClientTlsError> =
            hosts.iter().map(|host| self.rejection_for(host)).collect();
        match rejections {
            // At least one host has no rejection.
            Ok(rejections) if rejections.iter().any(Option::is_none) => None,
            Ok(rejections) => rejections.into_iter().flatten().next(),
            Err(unusable) => Some(unusable.to_string()),
        }
    }

    /// Returns why the certificate isn't valid for a server at `host`, or `None` if it is. Fails if
    /// the host or the files are unusable.
    fn rejection_for(&self, host: &str) -> Result<Option<String>, ClientTlsError> {
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
        let name = name.map_err(|_| {
            ClientTlsError(format!("{host} is no name that a certificate can be for"))
        })?;
        let chain = self.chain()?;
        let [leaf, intermediates @ ..] = chain.as_slice() else {
            return Err(ClientTlsError("no certificate".to_owned()));
        };

        let verifier = chain_verifier(self.authorities()?)?;
        let checked = verifier.verify_server_cert(leaf, intermediates, &name, &[], UnixTime::now());
        Ok(checked.err().map(|error| error.to_string()))
    }

    pub(super) fn verifier(&self) -> Result<Trusted, ClientTlsError> {
        Trusted::new(
            self.authorities()?,
            CertificateDer::pem_slice_iter(&self.ca).flatten().collect(),
        )
    }

    fn authorities(&self) -> Result<RootCertStore, ClientTlsError> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&self.ca).flatten());
        if roots.is_empty() {
            Err(ClientTlsError("ca.crt holds no certificate".to_owned()))
        } else {
            Ok(roots)
        }
    }

    fn chain(&self) -> Result<Vec<CertificateDer<'static>>, ClientTlsError> {
        pem::certificates(&self.certificate)
            .map_err(|error| ClientTlsError(format!("the certificate: {error}")))
    }
}

/// Which certificate a client accepts at an `https` URL.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ServerTrust<'a> {
    /// No certificate: TLS isn't configured, as for an `http` URL.
    None,
    /// A certificate of these CAs. With a name, the certificate must be valid for that name instead
    /// of the URL's host.
    SignedBy(&'a Files, Option<&'a str>),
    /// Any certificate, since members with etcd's automatic TLS sign their own. The client presents
    /// none.
    Any,
    /// Any certificate, as with `--insecure-skip-tls-verify`. The client presents the one in these
    /// files.
    Unverified(&'a Files),
}

/// Checks a server's certificate, and that the server has the private key.
#[derive(Debug)]
pub(crate) enum Trusted {
    /// Accepts a certificate that a CA has signed. Like Go, also accepts a server that presents one
    /// of the `ca_certificates` itself, such as a self-signed one from `openssl req -x509`.
    Signed { verifier: Arc<WebPkiServerVerifier>, ca_certificates: Vec<CertificateDer<'static>> },
    /// Accepts every certificate. With etcd's automatic TLS, there is no CA to check against.
    Any,
}

impl Trusted {
    /// Trusts what `roots` have signed, and the `ca_certificates` themselves.
    pub(crate) fn new(
        roots: RootCertStore,
        ca_certificates: Vec<CertificateDer<'static>>,
    ) -> Result<Self, ClientTlsError> {
        Ok(Self::Signed { verifier: chain_verifier(roots)?, ca_certificates })
    }

    /// Returns the TLS configuration of a client without a client certificate.
    pub(crate) fn client_config(self) -> Result<ClientConfig, ClientTlsError> {
        let builder = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| ClientTlsError(error.to_string()))?;
        Ok(builder
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(self))
            .with_no_client_auth())
    }
}

fn chain_verifier(roots: RootCertStore) -> Result<Arc<WebPkiServerVerifier>, ClientTlsError> {
    let builder =
        WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::new(default_provider()));
    builder.build().map_err(|error| ClientTlsError(error.to_string()))
}

/// Whether a certificate is within its validity period, and may be used by a server.
fn is_valid_for_servers(certificate: &CertificateDer<'_>) -> bool {
    let Ok((_, parsed)) = parse_x509_certificate(certificate) else { return false };
    let serves = parsed
        .extended_key_usage()
        .is_ok_and(|usage| usage.is_none_or(|usage| usage.value.server_auth));
    serves && parsed.validity().is_valid()
}

impl ServerCertVerifier for Trusted {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Self::Signed { verifier, ca_certificates } = self else {
            // `Self::Any` accepts every certificate.
            return Ok(ServerCertVerified::assertion());
        };

        let is_itself_a_ca = ca_certificates.iter().any(|ca| ca == certificate);
        if is_itself_a_ca && is_valid_for_servers(certificate) {
            return verify_server_name(&certificate.try_into()?, name)
                .map(|()| ServerCertVerified::assertion());
        }
        verifier.verify_server_cert(certificate, intermediates, name, ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = default_provider().signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, &algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = default_provider().signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, &algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        default_provider().signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a certificate for these names, signed by a CA of its own.
    fn signed(names: &[&str], usage: rcgen::ExtendedKeyUsagePurpose) -> Files {
        let (authority, key) =
            (rcgen::KeyPair::generate().unwrap(), rcgen::KeyPair::generate().unwrap());
        let mut ca_params = rcgen::CertificateParams::new(Vec::new()).unwrap();
        ca_params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        ca_params.distinguished_name.push(rcgen::DnType::CommonName, names.join(" "));

        let ca = ca_params.self_signed(&authority).unwrap().pem();
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let mut params = rcgen::CertificateParams::new(names).unwrap();
        params.extended_key_usages = vec![usage];

        let issuer = rcgen::Issuer::new(ca_params, authority);
        Files {
            ca: ca.into_bytes(),
            certificate: params.signed_by(&key, &issuer).unwrap().pem().into_bytes(),
            key: Zeroizing::new(key.serialize_pem().into_bytes()),
        }
    }

    #[test]
    fn unusable_server_certificate_is_rejected() {
        use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};

        let rejected = |files: &Files, hosts: &[&str]| {
            files.rejected_as_server(
                &hosts.iter().map(|host| (*host).to_owned()).collect::<Vec<_>>(),
            )
        };
        let good = signed(&["main-0.main-peer.shop.svc", "10.0.0.7"], ServerAuth);
        assert_eq!(rejected(&good, &["main-0.main-peer.shop.svc"]), None);
        assert_eq!(rejected(&good, &["10.0.0.7"]), None);

        // One valid host is enough.
        assert_eq!(rejected(&good, &["elsewhere", "main-0.main-peer.shop.svc"]), None);
        let other = rejected(&good, &["main-1.main-peer.shop.svc"]).unwrap();
        assert!(other.contains("main-1.main-peer.shop.svc"), "{other}");
        assert!(rejected(&signed(&["a"], ClientAuth), &["a"]).is_some());

        let foreign = Files { ca: signed(&["a"], ServerAuth).ca, ..good.clone() };
        assert!(rejected(&foreign, &["10.0.0.7"]).unwrap().contains("UnknownIssuer"));
        let empty = Files { ca: Vec::new(), ..good };
        assert!(rejected(&empty, &["10.0.0.7"]).unwrap().contains("ca.crt"));
    }
}
