//! Defines what the controller and the agents share about TLS and authentication.

use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::format::known;
use crate::base::text::key_names::reads_like_password_key;

/// etcd's user and role with all permissions.
pub(crate) const ROOT: &str = "root";
/// The name of etcd's user for applications, and of its role.
pub(crate) const APPLICATION: &str = "etcd-warden-app";
/// Key of a password in a Secret, unless the spec names another.
pub(crate) const PASSWORD: &str = "password";
/// In-memory directory with copies of the mounted certificates that have passed the agent's check.
pub(crate) const CHECKED: &str = "/var/etcd/ssl-checked";
/// Directory of the Secret with the key that signs etcd's authentication tokens.
pub(crate) const TOKEN_DIRECTORY: &str = "/var/etcd/token";
/// Name of the signing key in that Secret.
pub(crate) const TOKEN_KEY: &str = "key";

/// A key of a Secret: usually with a password, but also with a certificate or a private key. An
/// agent reads a password from the API server, and never stores a copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PasswordRef {
    /// Name of the Secret.
    pub secret: String,
    /// Key in the Secret.
    pub key: String,
}

impl PasswordRef {
    /// Returns the key as a message may show it. People mistake that field for the password itself,
    /// so the key is shown only if it reads like `root-password`.
    fn shown_key(&self) -> &str {
        if reads_like_password_key(&self.key) { &self.key } else { "that the spec names" }
    }
}

/// Why a Secret has no usable password. The message names the Secret, and never the value.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum PasswordSecretError {
    #[error("the Secret {} has no key {}", .0.secret, .0.shown_key())]
    Missing(PasswordRef),
    #[error("the Secret {} has a password that isn't UTF-8 in its key {}", .0.secret, .0.shown_key())]
    NotUtf8(PasswordRef),
    #[error("the Secret {} has an empty password in its key {}", .0.secret, .0.shown_key())]
    Empty(PasswordRef),
    #[error("the Secret {} has a password of more than 72 bytes in its key {}", .0.secret, .0.shown_key())]
    TooLong(PasswordRef),
}

impl PasswordRef {
    pub(crate) fn new(secret: impl Into<String>, key: impl Into<String>) -> Self {
        Self { secret: secret.into(), key: key.into() }
    }

    /// Parses the value of the Secret's key as a password.
    pub(crate) fn parse_password(
        &self,
        value: Option<&[u8]>,
    ) -> Result<Zeroizing<String>, PasswordSecretError> {
        /// bcrypt's limit.
        const PASSWORD_BYTES_MAX: usize = 72;

        let Some(value) = value else { return Err(PasswordSecretError::Missing(self.clone())) };
        match str::from_utf8(value).map(without_line_end) {
            Err(_) => Err(PasswordSecretError::NotUtf8(self.clone())),
            Ok("") => Err(PasswordSecretError::Empty(self.clone())),
            Ok(text) if text.len() > PASSWORD_BYTES_MAX => {
                Err(PasswordSecretError::TooLong(self.clone()))
            }
            Ok(text) => Ok(Zeroizing::new(text.to_owned())),
        }
    }
}

/// Removes what an editor or `echo` adds to a password.
pub(crate) fn without_line_end(password: &str) -> &str {
    password.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n'])
}

/// The part `security` of a member's report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SecurityReport {
    /// Why the member keeps the former certificates instead of the mounted certificates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rejected: Option<String>,
    /// Whether the cluster has authentication enabled. `None` if the agent doesn't know, or needs
    /// no login.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "known")]
    pub authentication: Option<Authentication>,
    /// Whether authentication is enabled, and the agent has access only because its certificate
    /// names a user. `authentication` is `None` then, since `Enabled` would imply that the pod has
    /// the key that signs tokens.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_user_by_certificate: bool,
    /// Why a TLS handshake with another voter hasn't succeeded in both directions since etcd
    /// started. `None` once all have, and without TLS for peers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) handshake: Option<String>,
    /// The fingerprints of the peer CAs that etcd has read at its start. Releases before 0.3.0
    /// report none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) peer_cas: Vec<String>,
    /// Whether the users' passwords work. `None` without the key that signs tokens, and from a
    /// release that can't declare users in the spec.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) logins: Option<Logins>,
}

/// Whether a cluster has authentication enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Authentication {
    /// Authentication is disabled.
    #[serde(rename = "disabled")]
    Disabled,
    /// Authentication is enabled, and the agent is root.
    #[serde(rename = "enabled")]
    Enabled,
    /// Authentication is enabled, and the cluster rejects the agent.
    #[serde(rename = "denied")]
    Denied,
}

impl SecurityReport {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The result of an agent's login with each password.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Logins {
    /// The `revision` of the `users.json` that was checked. Empty before the first check.
    pub(crate) revision: String,
    /// etcd's count of the changes to users and roles.
    pub(crate) auth_revision: u64,
    /// The first user that etcd has rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rejected: Option<String>,
    /// Whether root was created without a password. That doesn't count as a rejection.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_root_passwordless: bool,
    /// The users that the spec declares, and etcd doesn't have. `None` from releases up to 0.7.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) absent_users: Option<Vec<String>>,
    /// The users that the spec declares, but that a person has created in etcd, not an agent.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) foreign_users: Vec<String>,
    /// Whether a user has lost read access since etcd started. etcd checks permissions only when a
    /// watch begins.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_stale_watches: bool,
}

impl Logins {
    /// Whether a user that the spec declares was created by an agent. `None` if etcd doesn't have
    /// the user, or if the agent's release doesn't report that.
    pub(crate) fn is_own(&self, user: &str) -> Option<bool> {
        let is_in = |names: &[String]| names.iter().any(|name| name == user);
        if is_in(&self.foreign_users) {
            return Some(false);
        }

        let absent_users = self.absent_users.as_ref()?;
        if is_in(absent_users) { None } else { Some(true) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_loses_its_line_end_and_is_in_no_error() {
        let read =
            |value: &[u8]| PasswordRef::new("main-root", PASSWORD).parse_password(Some(value));
        for saved in ["s3 cret", "s3 cret\n", "\u{feff}s3 cret\r\n"] {
            assert_eq!(read(saved.as_bytes()).unwrap().as_str(), "s3 cret");
        }

        for unusable in [&b"\n"[..], b"s3cret\xff", "s3cret".repeat(13).as_bytes()] {
            let error = read(unusable).unwrap_err().to_string();
            assert!(error.contains("main-root"), "{error}");
            assert!(!error.contains("s3cret"), "{error}");
        }
    }
}
