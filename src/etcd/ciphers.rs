//! The cipher suites that etcd knows: the suites of Go's `crypto/tls`.

use crate::base::text::phrase::{InputFinding, phrase, quote};
use crate::base::text::typos::count_typos;

/// HTTP/2 requires one of these suites. Without one, etcd serves no client over TLS.
pub(crate) const OF_HTTP2: [&str; 2] =
    ["TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"];

pub(crate) const SUITES: &[&str] = &[
    "TLS_AES_128_GCM_SHA256",
    "TLS_AES_256_GCM_SHA384",
    "TLS_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_RC4_128_SHA",
];

/// Names the first unknown suite in a list with commas, and the suite that was probably meant.
pub(super) fn explain_unknown(list: &str) -> Option<InputFinding> {
    let unknown =
        crate::base::text::shortened(list.split(',').find(|name| !SUITES.contains(name))?, 80);
    // OpenSSL has other names for the same suites.
    let spelt = unknown.to_uppercase().replace('-', "_");
    let nearest = SUITES.iter().min_by_key(|known| {
        let known =
            if spelt.contains("WITH") { (**known).to_owned() } else { known.replace("WITH_", "") };
        count_typos(&spelt, &known)
    })?;
    let problem = phrase!("etcd knows no cipher suite {}", quote(&unknown));
    Some(InputFinding::new(problem, phrase!("write {}, if that is meant", *nearest)))
}
