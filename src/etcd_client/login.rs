//! How a client authenticates: by a user's password, or by a self-signed token.
//!
//! Members share a key for JSON Web Tokens. Agents and backups sign their own tokens for root with
//! that key, which needs no password and no quorum, and works at a learner. So no password change,
//! restore or `etcdctl auth enable` can lock agents and backups out. A password is used only at
//! members outside of the Etcd.

use std::fmt;
use std::future::ready;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use futures_util::future::BoxFuture;
use jiff::Timestamp;
use serde_json::json;
use zeroize::Zeroizing;

use crate::base::member::security::ROOT;

/// Reads the current password.
pub(crate) type ReadPassword =
    Box<dyn Fn() -> BoxFuture<'static, Result<Zeroizing<String>, ReadPasswordError>> + Send + Sync>;
/// Why a password can't be read from its source.
type ReadPasswordError = Box<dyn std::error::Error + Send + Sync>;

/// A user of etcd with a password.
pub(crate) struct EtcdUser {
    pub(crate) name: String,
    pub(crate) password: ReadPassword,
}

impl EtcdUser {
    /// Returns a user whose password doesn't change.
    pub(crate) fn with_password(name: &str, password: &str) -> Self {
        let password = Zeroizing::new(password.to_owned());
        Self {
            name: name.to_owned(),
            password: Box::new(move || Box::pin(ready(Ok(password.clone())))),
        }
    }
}

impl fmt::Debug for EtcdUser {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.name)
    }
}

/// A user at one endpoint. Each login is an entry in the WAL, so the token is kept until etcd
/// rejects it.
pub(super) struct Login {
    pub(super) user: Arc<EtcdUser>,
    pub(super) token: ArcSwapOption<String>,
}

impl fmt::Debug for Login {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.user.fmt(formatter)
    }
}

/// The key by which members sign and verify tokens. A client with this key is root without a
/// password and without a quorum.
#[derive(Clone, Debug)]
pub(super) struct TokenKey {
    key: hmac::Key,
    /// The auth revision that signed tokens claim. etcd raises its own with each change of a user
    /// or a role.
    pub(super) revision: u64,
}

impl TokenKey {
    pub(super) fn new(key: &[u8]) -> Self {
        /// etcd rejects a token with an older auth revision than its own. No cluster reaches this
        /// one, and it is still exact as the `float64` that etcd parses the claim into.
        const FAR_FUTURE_REVISION: u64 = 1 << 52;
        Self { key: hmac::Key::new(hmac::HMAC_SHA256, key), revision: FAR_FUTURE_REVISION }
    }

    /// Returns a JSON Web Token for root, with the claims of etcd's own.
    pub(super) fn sign(&self, now: Timestamp) -> String {
        /// Long enough for a member whose clock is ahead.
        const TOKEN_LIFETIME_SECONDS: i64 = 3600;
        let claims = json!({
            "username": ROOT,
            "revision": self.revision,
            "exp": now.as_second() + TOKEN_LIFETIME_SECONDS
        });
        let parts = [json!({"alg": "HS256", "typ": "JWT"}), claims];
        let signed = parts.map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        format!(
            "{signed}.{}",
            BASE64_URL_SAFE_NO_PAD.encode(hmac::sign(&self.key, signed.as_bytes()))
        )
    }
}
