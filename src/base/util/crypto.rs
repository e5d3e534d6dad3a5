//! Lets rustls present the certificates and keys that Go's TLS accepts.
//!
//! rustls can't parse a certificate with critical policies, or of X.509 version 1, which OpenSSL
//! writes for a request without extensions. But rustls parses its own side's certificate only to
//! check that it matches the key, and skips that check if the key doesn't reveal its public part.
//! So for such a certificate, this module hides the public part.

use std::cell::Cell;
use std::error::Error;
use std::sync::Arc;

use rustls::crypto::aws_lc_rs::default_provider;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::crypto::{CryptoProvider, KeyProvider};
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{Signer, SigningKey};
use rustls::{SignatureAlgorithm, SignatureScheme};

use crate::base::text::causes;

thread_local! {
    // Tells `LenientKeyProvider`, which gets only the key from rustls, to hide the public part.
    static HIDES_PUBLIC_KEYS: Cell<bool> = const { Cell::new(false) };
}

/// Installs the default provider of this process, unless one is installed.
pub(crate) fn install() {
    let _ = CryptoProvider { key_provider: &LenientKeyProvider, ..default_provider() }
        .install_default();
}

/// Loads a key in any encoding, whatever the PEM label says.
pub(crate) fn load_key(key: &PrivateKeyDer<'_>) -> Result<Arc<dyn SigningKey>, rustls::Error> {
    let der = key.secret_der();
    any_supported_type(&PrivateKeyDer::Pkcs8(der.into()))
        .or_else(|_| any_supported_type(&PrivateKeyDer::Pkcs1(der.into())))
        .or_else(|_| any_supported_type(&PrivateKeyDer::Sec1(der.into())))
}

/// Whether rustls rejects a certificate only for the form: version 1, a critical extension, or
/// being a CA.
pub(crate) fn is_unsupported_certificate(error: &impl Error) -> bool {
    // rustls passes these errors of webpki on without a type.
    let causes = causes(error);
    ["UnsupportedCertVersion", "UnsupportedCriticalExtension", "CaUsedAsEndEntity"]
        .iter()
        .any(|name| causes.contains(name))
}

/// Calls `configure`, which builds a TLS client. If rustls rejects the form of the client's own
/// certificate, such as its X.509 version, calls it again with the public key hidden.
pub(crate) fn with_any_x509_version<T, E: Error>(
    configure: impl Fn() -> Result<T, E>,
) -> Result<T, E> {
    match configure() {
        Err(error) if is_unsupported_certificate(&error) => {
            HIDES_PUBLIC_KEYS.set(true);
            let configured = configure();
            HIDES_PUBLIC_KEYS.set(false);
            configured
        }
        configured => configured,
    }
}

#[derive(Debug)]
struct LenientKeyProvider;

impl KeyProvider for LenientKeyProvider {
    fn load_private_key(
        &self,
        key: PrivateKeyDer<'static>,
    ) -> Result<Arc<dyn SigningKey>, rustls::Error> {
        let key = load_key(&key)?;
        Ok(if HIDES_PUBLIC_KEYS.get() { Arc::new(PrivateOnlyKey(key)) } else { key })
    }
}

/// Hides a key's public part: it leaves `SigningKey::public_key` at its default, which is `None`.
#[derive(Debug)]
struct PrivateOnlyKey(Arc<dyn SigningKey>);

impl SigningKey for PrivateOnlyKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        self.0.choose_scheme(offered)
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        self.0.algorithm()
    }
}
