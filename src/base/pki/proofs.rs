//! Caches successful cryptographic checks, called *proofs*: that a signature is valid, or that a
//! key belongs to a certificate. Each reconciliation checks the same certificates several times,
//! and the arithmetic is slow. Neither result depends on the time, and validity periods are still
//! checked each time.

use std::collections::HashSet;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use aws_lc_rs::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls_pki_types::{AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm};

/// The cache is cleared at this many proofs, which take 8 MiB. An Etcd needs about ten.
const PROOFS_MAX: usize = 200_000;

/// The SHA-256 of each claim that was proved.
static PROVED: LazyLock<Mutex<HashSet<[u8; SHA256_OUTPUT_LEN]>>> = LazyLock::new(Mutex::default);

/// rustls' provider, with algorithms that verify each signature only once.
pub(super) static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
    let mut provider = default_provider();
    let algorithms = &mut provider.signature_verification_algorithms;
    // rustls needs static references to trait objects. So the wrappers and the list of references
    // are leaked, once in a process.
    let wrapped: &[Remembering] =
        Vec::from_iter(algorithms.all.iter().copied().map(Remembering)).leak();
    algorithms.all = Vec::from_iter(wrapped.iter().map(|algorithm| algorithm as _)).leak();
    Arc::new(provider)
});

/// Returns whether a claim holds. Calls `prove` unless it has succeeded for the same claim before.
/// `claim` is the cache's key: it must have a name for the kind of check, and all its inputs.
pub(super) fn prove_once(claim: &[&[u8]], prove: impl FnOnce() -> bool) -> bool {
    let mut context = Context::new(&SHA256);
    for part in claim {
        // The length keeps `["ab", "c"]` apart from `["a", "bc"]`.
        context.update(&part.len().to_le_bytes());
        context.update(part);
    }
    let mut digest = [0; SHA256_OUTPUT_LEN];
    digest.copy_from_slice(context.finish().as_ref());

    let proved = || PROVED.lock().unwrap_or_else(PoisonError::into_inner);
    if proved().contains(&digest) {
        return true;
    }
    if !prove() {
        return false;
    }

    let mut proved = proved();
    if proved.len() >= PROOFS_MAX {
        proved.clear();
    }
    proved.insert(digest);
    true
}

/// A signature algorithm that verifies through [`prove_once`].
#[derive(Debug)]
struct Remembering(&'static dyn SignatureVerificationAlgorithm);

impl SignatureVerificationAlgorithm for Remembering {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let key_kind = self.public_key_alg_id();
        let signature_kind = self.signature_alg_id();
        let claim = [b"signature", &*key_kind, &*signature_kind, public_key, message, signature];
        let verify = || self.0.verify_signature(public_key, message, signature).is_ok();
        if prove_once(&claim, verify) { Ok(()) } else { Err(InvalidSignature) }
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.0.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.0.signature_alg_id()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use jiff::Timestamp;

    use super::*;
    use crate::base::pki::check::{CertificateFinding, KeyMaterial};
    use crate::base::pki::cluster::{CertSubject, ClusterCa};

    #[test]
    fn only_the_same_successful_claim_is_remembered() {
        assert!(!prove_once(&[b"test", b"ab", b"c"], || false));
        assert!(prove_once(&[b"test", b"ab", b"c"], || true));
        assert!(prove_once(&[b"test", b"ab", b"c"], || false));
        assert!(!prove_once(&[b"test", b"a", b"bc"], || false));
    }

    #[test]
    fn passed_check_hides_no_later_finding() {
        let now = Timestamp::now();
        let life = Duration::from_hours(1);
        let subject = CertSubject { common_name: "app".to_owned(), hosts: [].into() };
        let [ca, other_ca] =
            [(); 2].map(|()| ClusterCa::create("CA", "", None, now, life).unwrap());
        let [(certificate, key), (_, other_key)] =
            [(); 2].map(|()| ca.issue(&subject, now, life).unwrap());

        let pair = KeyMaterial {
            certificate: certificate.as_bytes(),
            key: key.as_bytes(),
            authorities: ca.certificate.as_bytes(),
        };
        assert_eq!(pair.check_client(now), Ok(()));
        assert!(ca.is_usable());

        assert!(matches!(pair.check_client(now + 2 * life), Err(CertificateFinding::Expired(_))));
        let with_other_key = KeyMaterial { key: other_key.as_bytes(), ..pair };
        assert_eq!(with_other_key.check_client(now), Err(CertificateFinding::OtherKey));
        let with_other_ca = KeyMaterial { authorities: other_ca.certificate.as_bytes(), ..pair };
        assert_eq!(with_other_ca.check_client(now), Err(CertificateFinding::Untrusted));
        assert!(!ClusterCa { key: other_key, ..ca }.is_usable());
    }
}
