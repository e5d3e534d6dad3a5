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
    /// The file with the key that signs tokens for this Etcd's own members.
    own_key_file: Option<PathBuf>,
    /// A key that signs tokens for every member that the factory connects to.
    common_key: Option<TokenKey>,
    user: Option<Arc<EtcdUser>>,
    /// One login for each URL, since a source member and a member of this Etcd don't accept each
    /// other's tokens.
    logins: Arc<Mutex<HashMap<String, Arc<Login>>>>,
}

impl ClientFactory {
    /// Creates a factory. Clients from [`Self::connect_own`] sign their tokens with the key in
    /// `own_key_file`. Every client logs in as `user` if etcd demands that.
    pub(crate) fn new(own_key_file: Option<PathBuf>, user: Option<EtcdUser>) -> Self {
        Self { own_key_file, common_key: None, user: user.map(Arc::new), logins: Arc::default() }
    }

    /// Lets the clients sign their tokens with this key, whichever member they connect to.
    pub(crate) fn signing_with(self, key: Option<&[u8]>) -> Self {
        Self { common_key: key.map(TokenKey::new), ..self }
    }

    /// Creates a client that connects with the first request.
    pub(crate) fn connect(&self, url: &str, trust: ServerTrust<'_>) -> Result<Endpoint, EtcdError> {
        self.connect_with(url, trust, self.common_key.clone())
    }

    /// Like [`Self::connect`], for a member of this Etcd. If the factory has a key file, reads it,
    /// and the client signs its tokens with that key.
    pub(crate) fn connect_own(
        &self,
        url: &str,
        trust: ServerTrust<'_>,
    ) -> Result<Endpoint, EtcdError> {
        let Some(path) = &self.own_key_file else { return self.connect(url, trust) };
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
