//! Defines what the controller and the agents share about TLS and authentication.

use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::format::known;
use crate::base::text::key_names::reads_like_password_key;

/// etcd's user and role with all permissions.
pub(crate) const ROOT: &str = "root";
/// The user and the role of the Secret for applications.
pub(crate) const APPLICATION: &str = "etcd-warden-app";
/// Key of a password in a Secret, unless the spec names another.
pub(crate) const PASSWORD: &str = "password";
/// Directory in a pod's memory with the certificates that the agent has checked.
pub(crate) const CHECKED: &str = "/var/etcd/ssl-checked";
/// Directory of the Secret with the key that signs tokens.
pub(crate) const TOKEN_DIRECTORY: &str = "/var/etcd/token";
/// Name of the signing key in that Secret.
pub(crate) const TOKEN_KEY: &str = "key";

/// Where a password is. An agent reads the password from the API server, and never stores a copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PasswordRef {
    /// Name of the Secret.
    pub secret: String,
    /// Key in the Secret.
    pub key: String,
}

impl PasswordRef {
    /// Returns the key for a message, which outlives a correction of the spec.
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
    /// Whether the cluster demands a user. `None` if the agent doesn't know, or needs none.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "known")]
    pub authentication: Option<Authentication>,
    /// Whether the cluster demands a user, and accepts the certificate of an agent that has no key
    /// for tokens. `authentication` is `None` then, since `Enabled` also says that there is a key.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_user_by_certificate: bool,
    /// With which voter a peer handshake has yet to succeed in both directions, since etcd has
    /// started with TLS for peers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) handshake: Option<String>,
    /// The fingerprints of the peer CAs that etcd has read at its start. Releases before 0.3.0
    /// report none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) peer_cas: Vec<String>,
    /// `None` without the key that signs tokens, and from a release without declared users.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) logins: Option<Logins>,
}

/// Whether a cluster demands a user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Authentication {
    /// The cluster demands no user.
    #[serde(rename = "disabled")]
    Disabled,
    /// The cluster demands a user, and the agent is root.
    #[serde(rename = "enabled")]
    Enabled,
    /// The cluster demands a user, and rejects the agent.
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
    /// The revision of the wanted users. Empty before the first check.
    pub(crate) revision: String,
    /// etcd's count of the changes to users and roles.
    pub(crate) auth_revision: u64,
    /// The first user that etcd has rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rejected: Option<String>,
    /// Whether root was created without a password. That doesn't count as a rejection.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_root_passwordless: bool,
    /// The declared users that etcd doesn't have. Releases up to 0.7.0 don't check that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) absent_users: Option<Vec<String>>,
    /// The declared names whose users a person has created.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) foreign_users: Vec<String>,
    /// Whether a user has lost read access since etcd started. etcd checks permissions only when a
    /// watch begins.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_stale_watches: bool,
}

impl Logins {
    /// Whether a declared user is one that an agent has created. `None` if that is unknown.
    pub(crate) fn is_own(&self, user: &str) -> Option<bool> {
        let is_in = |names: &[String]| names.iter().any(|name| name == user);
        if is_in(&self.foreign_users) {
            return Some(false);
        }
        (!is_in(self.absent_users.as_ref()?)).then_some(true)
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
