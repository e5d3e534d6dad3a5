//! Requests about etcd's users and roles, and about whether authentication is enabled.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::endpoint::{CHANGE_TIMEOUT, READ_TIMEOUT};
use super::kv::prefix_range;
use super::method::Method;
use super::{Endpoint, EtcdError, Kind};
use crate::base::member::security::ROOT;
use crate::base::pb::etcdserverpb::{
    AuthNameRequest, AuthRequest, AuthRoleGrantPermissionRequest, AuthUserGrantRoleRequest,
    AuthenticateRequest, Permission, PermissionType,
};

/// Stands for an auth revision that the cluster can't be asked for. etcd's own revisions begin
/// at 1.
pub(crate) const UNKNOWN_AUTH_REVISION: u64 = 0;

/// How etcd answers a login with a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoginResult {
    Accepted,
    Rejected,
    /// The user was created with `--no-password`, which only its deletion undoes. etcd doesn't
    /// delete root while authentication is enabled.
    Passwordless,
}

/// What [`Endpoint::put_user`] has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PutUserOutcome {
    Created,
    PasswordSet,
    /// The user had the password already.
    Unchanged,
    /// The user was created with `--no-password`, and stays so: etcd would confirm a new password,
    /// and ignore it.
    Passwordless,
}

#[derive(prost::Message)]
struct AuthStatus {
    #[prost(bool, tag = "2")]
    enabled: bool,
    #[prost(uint64, tag = "3")]
    auth_revision: u64,
}

/// A list of users or of roles.
#[derive(prost::Message)]
struct Names {
    #[prost(string, repeated, tag = "2")]
    names: Vec<String>,
}

impl Endpoint {
    /// Whether authentication is enabled.
    pub(crate) async fn has_authentication(&self) -> Result<bool, EtcdError> {
        Ok(self.auth_revision().await?.is_some())
    }

    pub(crate) async fn enable_authentication(&self) -> Result<(), EtcdError> {
        self.unary(Method::AuthEnable, CHANGE_TIMEOUT, AuthRequest {}).await
    }

    pub(crate) async fn disable_authentication(&self) -> Result<(), EtcdError> {
        self.unary(Method::AuthDisable, CHANGE_TIMEOUT, AuthRequest {}).await
    }

    /// Returns the auth revision, which counts the changes of users and roles, or `None` if
    /// authentication is disabled. A cluster whose version is below 3.5 or unknown isn't sent
    /// `AuthStatus` (`Kind::Withheld`), and has [`UNKNOWN_AUTH_REVISION`].
    pub(crate) async fn auth_revision(&self) -> Result<Option<u64>, EtcdError> {
        match self.unary(Method::AuthStatus, READ_TIMEOUT, AuthRequest {}).await {
            Ok(AuthStatus { enabled, auth_revision }) => Ok(enabled.then_some(auth_revision)),
            Err(error) if error.is(Kind::Withheld) => {
                Ok(self.demands_user().await?.then_some(UNKNOWN_AUTH_REVISION))
            }
            Err(error) => Err(error),
        }
    }

    /// Finds out whether authentication is enabled, in a way that every version knows and that
    /// writes nothing.
    async fn demands_user(&self) -> Result<bool, EtcdError> {
        let anonymous = self.without_tokens();
        match anonymous.read().await {
            Err(error) if error.is(Kind::Authentication) => return Ok(true),
            read => read?,
        }

        // The read has succeeded: either authentication is disabled, or the client certificate
        // names a user. A login without a name tells the two apart by how it fails. It comes last,
        // since it makes etcd log a warning.
        false_if_error_is(anonymous.try_login("", "").await, Kind::AuthenticationDisabled)
    }

    /// Waits until passwords can be set. The members of a new cluster take some seconds to agree on
    /// the cluster version.
    pub(crate) async fn wait_until_passwords_can_be_set(&self) -> Result<(), EtcdError> {
        let deadline = Instant::now() + Duration::from_secs(30);
        loop {
            match self.check_version(Method::UserAdd).await {
                Err(_) if Instant::now() < deadline => sleep(Duration::from_millis(200)).await,
                checked => return checked,
            }
        }
    }

    pub(crate) async fn list_users(&self) -> Result<Vec<String>, EtcdError> {
        self.unary(Method::UserList, READ_TIMEOUT, AuthRequest {})
            .await
            .map(|Names { names }| names)
    }

    pub(crate) async fn list_roles(&self) -> Result<Vec<String>, EtcdError> {
        self.unary(Method::RoleList, READ_TIMEOUT, AuthRequest {})
            .await
            .map(|Names { names }| names)
    }

    pub(crate) async fn delete_user(&self, name: &str) -> Result<(), EtcdError> {
        self.unary(Method::UserDelete, CHANGE_TIMEOUT, AuthNameRequest { name: name.to_owned() })
            .await
    }

    /// Deletes a role, which revokes the role from all users.
    pub(crate) async fn delete_role(&self, name: &str) -> Result<(), EtcdError> {
        self.unary(Method::RoleDelete, CHANGE_TIMEOUT, AuthNameRequest { name: name.to_owned() })
            .await
    }

    /// Creates a role, unless the role exists.
    pub(crate) async fn add_role(&self, name: &str) -> Result<(), EtcdError> {
        let added: Result<(), _> = self
            .unary(Method::RoleAdd, CHANGE_TIMEOUT, AuthNameRequest { name: name.to_owned() })
            .await;
        false_if_error_is(added, Kind::AlreadyExists).map(drop)
    }

    /// Lets a role use the keys with a prefix. The empty prefix means all keys.
    pub(crate) async fn permit(
        &self,
        role: &str,
        prefix: &str,
        kind: PermissionType,
    ) -> Result<(), EtcdError> {
        let (key, range_end) = prefix_range(prefix.as_bytes(), prefix.as_bytes());
        let perm = Some(Permission { perm_type: kind.into(), key, range_end });
        let request = AuthRoleGrantPermissionRequest { name: role.to_owned(), perm };
        self.unary(Method::RoleGrantPermission, CHANGE_TIMEOUT, request).await
    }

    pub(crate) async fn grant_role(&self, user: &str, role: &str) -> Result<(), EtcdError> {
        let grant = AuthUserGrantRoleRequest { user: user.to_owned(), role: role.to_owned() };
        self.unary(Method::UserGrantRole, CHANGE_TIMEOUT, grant).await
    }

    /// Gives a user this password, and creates the user if needed.
    pub(crate) async fn put_user(
        &self,
        name: &str,
        password: &str,
    ) -> Result<PutUserOutcome, EtcdError> {
        // `UserAdd` and `UserChangePassword` encode name and password as this message does.
        let user = || AuthenticateRequest { name: name.to_owned(), password: password.to_owned() };
        let found: Result<(), _> = self
            .unary(Method::UserGet, READ_TIMEOUT, AuthNameRequest { name: name.to_owned() })
            .await;
        let exists = false_if_error_is(found, Kind::UnknownUser)?;
        if !exists {
            let added = self.unary(Method::UserAdd, CHANGE_TIMEOUT, user()).await;
            return added.map(|()| PutUserOutcome::Created);
        }

        // Set the password only if it differs, since every change of a user invalidates the tokens
        // of all clients. While authentication is disabled, no login can tell.
        match self.try_login(name, password).await {
            Ok(LoginResult::Accepted) => return Ok(PutUserOutcome::Unchanged),
            Ok(LoginResult::Passwordless) => return Ok(PutUserOutcome::Passwordless),
            Ok(LoginResult::Rejected) => {}
            Err(error) if error.is(Kind::AuthenticationDisabled) => {}
            Err(error) => return Err(error),
        }
        let changed = self.unary(Method::UserChangePassword, CHANGE_TIMEOUT, user()).await;
        changed.map(|()| PutUserOutcome::PasswordSet)
    }

    /// Tries a user's password.
    pub(crate) async fn try_login(
        &self,
        name: &str,
        password: &str,
    ) -> Result<LoginResult, EtcdError> {
        match self.log_in(name, password).await {
            Ok(_) => Ok(LoginResult::Accepted),
            Err(error) if error.is(Kind::WrongPassword) => Ok(LoginResult::Rejected),
            Err(error) if error.is(Kind::PasswordlessUser) => Ok(LoginResult::Passwordless),
            Err(error) => Err(error),
        }
    }

    /// Whether root was created without a password. Only a failed login shows that, at which etcd
    /// logs a warning. So a client that has a password for root assumes `false` without trying.
    pub(crate) async fn is_root_passwordless(&self) -> Result<bool, EtcdError> {
        if self.login.as_ref().is_some_and(|login| login.user.name == ROOT) {
            return Ok(false);
        }
        Ok(self.try_login(ROOT, "").await? == LoginResult::Passwordless)
    }
}

/// Returns `true` for a success, and `false` for an error of this kind. Passes other errors on.
fn false_if_error_is<T>(answer: Result<T, EtcdError>, kind: Kind) -> Result<bool, EtcdError> {
    match answer {
        Err(error) if error.is(kind) => Ok(false),
        answer => answer.map(|_| true),
    }
}
