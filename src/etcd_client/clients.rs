//! The factory of all clients of etcd: it gives each its TLS settings and its credentials.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::ArcSwapOption;
use zeroize::Zeroizing;

use super::login::{Login, TokenKey, User};
use super::tls::Trust;
use super::{Endpoint, Fault};

/// Creates clients. Its clones share their logins.
#[derive(Clone, Debug, Default)]
pub(crate) struct Clients {
    token_key: Option<PathBuf>,
    /// A key that all members have.
    known_key: Option<TokenKey>,
    user: Option<Arc<User>>,
    /// By URL, since members of different owners don't accept each other's tokens.
    logins: Arc<Mutex<HashMap<String, Arc<Login>>>>,
}

impl Clients {
    /// Creates a factory whose clients sign their tokens with the key in a file, or else log in as a user.
    pub(crate) fn new(token_key: Option<PathBuf>, user: Option<User>) -> Self {
        Self { token_key, known_key: None, user: user.map(Arc::new), logins: Arc::default() }
    }

    /// Lets its clients sign their tokens with a key that was read already.
    pub(crate) fn signing_with(self, key: Option<&[u8]>) -> Self {
        Self { known_key: key.map(TokenKey::new), ..self }
    }

    /// Creates a client that connects with its first request. `shares_key` says whether the member has the same token key.
    pub(crate) fn connect(&self, url: &str, trust: Trust<'_>, shares_key: bool) -> Result<Endpoint, Fault> {
        let key = self.token_key.as_ref().filter(|_| shares_key).map(|path| {
            let key = std::fs::read(path).map(Zeroizing::new);
            key.map(|key| TokenKey::new(&key))
                .map_err(|error| Fault::of_login(url, &format!("{}: {error}", path.display())))
        });
        let login = self.user.as_ref().map(|user| {
            let mut logins = self.logins.lock().unwrap_or_else(PoisonError::into_inner);
            let new = || Arc::new(Login { user: Arc::clone(user), token: ArcSwapOption::empty() });
            Arc::clone(logins.entry(url.to_owned()).or_insert_with(new))
        });
        Endpoint::connect(url, trust, key.transpose()?.or_else(|| self.known_key.clone()), login)
    }
}
