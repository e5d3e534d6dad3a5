//! A user with a password, and the token that etcd has given it.

use std::fmt;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use zeroize::Zeroizing;

use crate::pb::etcdserverpb::AuthenticateRequest;

/// A user of etcd. Each login is an entry in the WAL, so its token is kept until etcd rejects it.
pub(super) struct Login {
    name: String,
    password: Zeroizing<String>,
    /// Empty if the cluster has authentication disabled.
    token: ArcSwapOption<String>,
}

impl fmt::Debug for Login {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.name)
    }
}

impl Login {
    pub(super) fn new(name: &str, password: &str) -> Self {
        Self { name: name.to_owned(), password: password.to_owned().into(), token: ArcSwapOption::empty() }
    }

    pub(super) fn request(&self) -> AuthenticateRequest {
        AuthenticateRequest { name: self.name.clone(), password: self.password.to_string() }
    }

    pub(super) fn token(&self) -> Option<Arc<String>> {
        self.token.load_full()
    }

    pub(super) fn remember(&self, token: String) {
        self.token.store(Some(Arc::new(token)));
    }

    pub(super) fn forget(&self) {
        self.token.store(None);
    }
}
