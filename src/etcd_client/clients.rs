//! The factory of all clients of etcd, which gives each client the TLS settings and the
//! credentials.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::ArcSwapOption;
use zeroize::Zeroizing;

use super::login::{EtcdUser, Login, TokenKey};
use super::tls::ServerTrust;
use super::{Endpoint, EtcdError};

/// Creates clients. Clones of a factory share the logins.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientFactory {
    token_key: Option<PathBuf>,
    /// A key that all members have.
    known_key: Option<TokenKey>,
    user: Option<Arc<EtcdUser>>,
    /// By URL, since members of different owners don't accept each other's tokens.
    logins: Arc<Mutex<HashMap<String, Arc<Login>>>>,
}

impl ClientFactory {
    /// Creates a factory whose clients sign their tokens with the key in a file, or else log in as
    /// a user.
    pub(crate) fn new(token_key: Option<PathBuf>, user: Option<EtcdUser>) -> Self {
        Self { token_key, known_key: None, user: user.map(Arc::new), logins: Arc::default() }
    }

    /// Lets the clients sign tokens with a key that was read already.
    pub(crate) fn signing_with(self, key: Option<&[u8]>) -> Self {
        Self { known_key: key.map(TokenKey::new), ..self }
    }

    /// Creates a client that connects with the first request.
    pub(crate) fn connect(&self, url: &str, trust: ServerTrust<'_>) -> Result<Endpoint, EtcdError> {
        self.connect_with(url, trust, self.known_key.clone())
    }

    /// Does the same for a member of this Etcd, which accepts tokens of the key in the file.
    pub(crate) fn connect_own(
        &self,
        url: &str,
        trust: ServerTrust<'_>,
    ) -> Result<Endpoint, EtcdError> {
        let Some(path) = &self.token_key else { return self.connect(url, trust) };
        self.connect_with(url, trust, Some(read_token_key(url, path)?))
    }

    fn connect_with(
        &self,
        url: &str,
        trust: ServerTrust<'_>,
        key: Option<TokenKey>,
    ) -> Result<Endpoint, EtcdError> {
        let login = self.user.as_ref().map(|user| self.shared_login(url, user));
        Endpoint::connect(url, trust, key, login)
    }

    /// Returns the login that all clients of a URL share.
    fn shared_login(&self, url: &str, user: &Arc<EtcdUser>) -> Arc<Login> {
        let mut logins = self.logins.lock().unwrap_or_else(PoisonError::into_inner);
        let login = logins.entry(url.to_owned()).or_insert_with(|| {
            Arc::new(Login { user: Arc::clone(user), token: ArcSwapOption::empty() })
        });
        Arc::clone(login)
    }
}

fn read_token_key(url: &str, path: &Path) -> Result<TokenKey, EtcdError> {
    match std::fs::read(path).map(Zeroizing::new) {
        Ok(key) => Ok(TokenKey::new(&key)),
        Err(error) => Err(EtcdError::of_login(url, &format!("{}: {error}", path.display()))),
    }
}
