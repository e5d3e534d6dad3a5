//! The cryptography of the TLS clients that libraries configure.
//!
//! rustls parses a client's own certificate only to compare it with the key, and can't parse X.509 version 1. OpenSSL writes that
//! version for a request without extensions, and Go's servers accept it. rustls omits the comparison if a key has no public part.

use std::cell::Cell;
use std::error::Error;
use std::sync::Arc;

use rustls::crypto::aws_lc_rs::default_provider;
use rustls::crypto::{CryptoProvider, KeyProvider};
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{Signer, SigningKey};
use rustls::{SignatureAlgorithm, SignatureScheme};

use crate::text::causes;

thread_local! {
    static HIDES_PUBLIC_KEYS: Cell<bool> = const { Cell::new(false) };
}

/// Installs the default provider of this process, unless it has one.
pub(crate) fn install() {
    let _ = CryptoProvider { key_provider: &Keys, ..default_provider() }.install_default();
}

/// Configures a client, whose own certificate may have version 1.
pub(crate) fn with_any_version<T, E: Error>(configure: impl Fn() -> Result<T, E>) -> Result<T, E> {
    match configure() {
        Err(error) if causes(&error).contains("UnsupportedCertVersion") => {
            HIDES_PUBLIC_KEYS.set(true);
            let configured = configure();
            HIDES_PUBLIC_KEYS.set(false);
            configured
        }
        configured => configured,
    }
}

#[derive(Debug)]
struct Keys;

impl KeyProvider for Keys {
    fn load_private_key(&self, key: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, rustls::Error> {
        let key = default_provider().key_provider.load_private_key(key)?;
        Ok(if HIDES_PUBLIC_KEYS.get() { Arc::new(PrivateOnly(key)) } else { key })
    }
}

#[derive(Debug)]
struct PrivateOnly(Arc<dyn SigningKey>);

impl SigningKey for PrivateOnly {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        self.0.choose_scheme(offered)
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        self.0.algorithm()
    }
}
