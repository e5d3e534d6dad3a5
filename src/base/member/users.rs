//! Defines the users that a cluster is to have.

use serde::{Deserialize, Serialize};

use super::security::{APPLICATION, PasswordRef, ROOT};

/// The wanted users, as stored in the members' ConfigMap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Users {
    /// Changes with the cluster, the passwords and the prefixes.
    pub(crate) revision: String,
    pub(crate) root: PasswordRef,
    /// The password of the user that gets all keys.
    pub(crate) application: PasswordRef,
    #[serde(default)]
    pub(crate) declared: Vec<DeclaredUser>,
}

/// A user of the spec.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DeclaredUser {
    pub(crate) name: String,
    pub(crate) password: PasswordRef,
    pub(crate) read: Vec<String>,
    pub(crate) read_write: Vec<String>,
}

impl Users {
    /// Key of the users in the ConfigMap.
    pub(crate) const KEY: &'static str = "users.json";

    /// Lists each user's name, and where the user's password is.
    pub(crate) fn passwords(&self) -> impl Iterator<Item = (&str, &PasswordRef)> {
        [(ROOT, &self.root), (APPLICATION, &self.application)]
            .into_iter()
            .chain(self.declared.iter().map(|user| (user.name.as_str(), &user.password)))
    }
}
