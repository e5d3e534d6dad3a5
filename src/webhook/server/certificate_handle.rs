//! Passes a certificate and its key to the server in memory, as often as needed.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::Notify;
use zeroize::Zeroizing;

/// Holds the certificate that the server uses. The code that issues certificates calls
/// [`Self::serve`]. All clones share one certificate.
#[derive(Clone, Default)]
pub struct CertificateHandle(Arc<CertificateSlot>);

#[derive(Default)]
struct CertificateSlot {
    pair: Mutex<Option<PemPair>>,
    changed: Notify,
}

/// A certificate chain and its key, in PEM.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct PemPair {
    pub(super) certificate: Vec<u8>,
    pub(super) key: Zeroizing<Vec<u8>>,
}

impl CertificateHandle {
    /// Makes the server use this certificate chain and key for new connections. Both are in PEM.
    pub fn serve(&self, certificate: Vec<u8>, key: Zeroizing<Vec<u8>>) {
        // No code that can panic runs while the lock is held.
        *self.0.pair.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(PemPair { certificate, key });
        self.0.changed.notify_one();
    }

    pub(super) fn pair(&self) -> Option<PemPair> {
        self.0.pair.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) async fn changed(&self) {
        self.0.changed.notified().await;
    }
}

impl fmt::Debug for CertificateHandle {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Held")
    }
}
