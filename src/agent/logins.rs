//! Logs in with the password in each Secret, as applications do.
//!
//! Every agent logs in again when the controller's list of wanted users changes, or etcd's *auth
//! revision*, its count of the changes to users and roles. From the latest result, the controller
//! derives the condition `AuthenticationReady`, and which users get a client certificate.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::report::api::{ApiError, ApiServer, PasswordError};
use super::tasks::users::{ExistingNames, KnownRoles};
use crate::base::member::security::{Logins, ROOT};
use crate::etcd_client::{Endpoint, EtcdError, LoginResult, UNKNOWN_AUTH_REVISION};

/// A rejected password is tried again after this time: the Secret may have been changed back before
/// the controller noticed. All passwords are tried this often if the auth revision can't be read.
const RETRY_INTERVAL: Duration = Duration::from_mins(1);
/// An API server that doesn't answer must not delay the agent's other checks for longer.
const API_SERVER_TIMEOUT: Duration = Duration::from_secs(3);

/// Why the passwords couldn't be checked.
#[derive(Debug, thiserror::Error)]
enum LoginCheckError {
    #[error("the API server doesn't answer")]
    ApiServerTimeout,
    #[error(transparent)]
    Users(#[from] ApiError),
    #[error(transparent)]
    Password(#[from] PasswordError),
    #[error(transparent)]
    Etcd(#[from] EtcdError),
}

/// The last check of the passwords. A login costs etcd a bcrypt hash and an entry in the WAL, so
/// the check is repeated only after a change on either side.
#[derive(Debug, Default)]
pub(super) struct LoginCheck {
    last: Logins,
    /// When to repeat the check even without a change.
    retry_at: Option<Instant>,
    roles: KnownRoles,
}

impl LoginCheck {
    /// Returns the result for this auth revision, or an empty result if there is none yet.
    pub(super) async fn run(
        &mut self,
        api: &ApiServer,
        own: &Endpoint,
        auth_revision: Option<u64>,
    ) -> Logins {
        if Some(self.last.auth_revision) != auth_revision {
            self.last = Logins::default();
            self.retry_at = None;
        }

        if let Some(auth_revision) = auth_revision
            && let Err(error) = self.update(api, own, auth_revision).await
        {
            tracing::warn!(fault = error.to_string(), "can't check the passwords");
        }
        // etcd checks permissions only when a watch begins, so a watch outlives lost access.
        Logins { has_stale_watches: self.roles.is_access_lost, ..self.last.clone() }
    }

    async fn update(
        &mut self,
        api: &ApiServer,
        own: &Endpoint,
        auth_revision: u64,
    ) -> Result<(), LoginCheckError> {
        let users = timeout(API_SERVER_TIMEOUT, api.users())
            .await
            .map_err(|_| LoginCheckError::ApiServerTimeout)?;
        let Some(users) = users? else { return Ok(()) };
        let is_retry_due = || self.retry_at.is_some_and(|due| Instant::now() >= due);
        if users.revision == self.last.revision && !is_retry_due() {
            return Ok(());
        }

        let present =
            ExistingNames { users: own.list_users().await?, roles: own.list_roles().await? };
        self.roles.update(&present, &users);
        let names = || users.declared.iter().map(|user| user.name.clone());
        let absent_users = Some(names().filter(|name| !present.has_user(name)).collect());
        // A foreign user has a declared name, but was created by a person.
        let foreign_users = names().filter(|name| present.is_foreign(name)).collect();

        let mut rejected = None;
        let mut is_root_passwordless = false;
        for (user, password) in users.passwords() {
            let password = api.read_password(password).await?;
            match own.try_login(user, &password).await? {
                LoginResult::Accepted => {}
                // Agents and backups need no password of root.
                LoginResult::Passwordless if user == ROOT => is_root_passwordless = true,
                LoginResult::Rejected | LoginResult::Passwordless => {
                    rejected = Some(user.to_owned());
                    break;
                }
            }
        }

        let may_change_unnoticed = rejected.is_some() || auth_revision == UNKNOWN_AUTH_REVISION;
        self.retry_at = may_change_unnoticed.then(|| Instant::now() + RETRY_INTERVAL);
        self.last = Logins {
            revision: users.revision,
            auth_revision,
            rejected,
            is_root_passwordless,
            absent_users,
            foreign_users,
            // `run` sets this.
            has_stale_watches: false,
        };
        Ok(())
    }
}
