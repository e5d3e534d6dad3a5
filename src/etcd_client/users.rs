//! Requests about etcd's users, its roles, and whether it demands a user.

use super::endpoint::{CHANGE, READ, bounded, rpc};
use super::fault::NO_USER;
use super::{Endpoint, Fault};
use crate::pb::etcdserverpb::auth_client::AuthClient;
use crate::pb::etcdserverpb::{
    AuthNameRequest, AuthRequest, AuthRoleGrantPermissionRequest, AuthUserGrantRoleRequest,
    AuthenticateRequest, Permission, PermissionType,
};

impl Endpoint {
    /// Whether authentication is enabled.
    pub(crate) async fn has_authentication(&self) -> Result<bool, Fault> {
        Ok(rpc!(self, AuthClient.auth_status, READ, AuthRequest {})?.enabled)
    }

    /// Enables or disables authentication.
    pub(crate) async fn set_authentication(&self, is_enabled: bool) -> Result<(), Fault> {
        if is_enabled {
            rpc!(self, AuthClient.auth_enable, CHANGE, AuthRequest {}).map(drop)
        } else {
            rpc!(self, AuthClient.auth_disable, CHANGE, AuthRequest {}).map(drop)
        }
    }

    /// Whether a user exists.
    pub(crate) async fn has_user(&self, name: &str) -> Result<bool, Fault> {
        let user = rpc!(self, AuthClient.user_get, READ, AuthNameRequest { name: name.to_owned() });
        unless(user, NO_USER)
    }

    /// Creates a role, unless it exists.
    pub(crate) async fn add_role(&self, name: &str) -> Result<(), Fault> {
        let added = rpc!(self, AuthClient.role_add, CHANGE, AuthNameRequest { name: name.to_owned() });
        unless(added, "already exists").map(drop)
    }

    /// Lets a role read and write all keys.
    pub(crate) async fn grant_all_keys(&self, role: &str) -> Result<(), Fault> {
        let all =
            Permission { perm_type: PermissionType::Readwrite.into(), key: vec![0], range_end: vec![0] };
        let request = AuthRoleGrantPermissionRequest { name: role.to_owned(), perm: Some(all) };
        rpc!(self, AuthClient.role_grant_permission, CHANGE, request.clone()).map(drop)
    }

    /// Gives a user the role of its name and this password, and creates it if needed. Returns whether the password is new.
    pub(crate) async fn put_user(&self, name: &str, password: &str) -> Result<bool, Fault> {
        let user = || AuthenticateRequest { name: name.to_owned(), password: password.to_owned() };
        // Every change of a user invalidates the tokens of all clients.
        let is_new = if !self.has_user(name).await? {
            rpc!(self, AuthClient.user_add, CHANGE, user()).map(|_| true)?
        } else if self.log_in(name, password).await.is_err() {
            rpc!(self, AuthClient.user_change_password, CHANGE, user()).map(|_| true)?
        } else {
            false
        };
        let grant = AuthUserGrantRoleRequest { user: name.to_owned(), role: name.to_owned() };
        rpc!(self, AuthClient.user_grant_role, CHANGE, grant.clone()).map(|_| is_new)
    }
}

/// Returns whether a request has succeeded. A fault with these words is no error.
fn unless<T>(answer: Result<T, Fault>, words: &str) -> Result<bool, Fault> {
    match answer {
        Err(fault) if fault.says(words) => Ok(false),
        answer => answer.map(|_| true),
    }
}
