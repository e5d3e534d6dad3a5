//! Requests about etcd's users, its roles, and whether it demands a user.

use hyper::http::uri::PathAndQuery;
use tonic::Status;
use tonic::client::Grpc;
use tonic_prost::ProstCodec;

use super::endpoint::{CHANGE, READ, bounded, rpc};
use super::fault::NO_USER;
use super::kv::prefix_range;
use super::{Endpoint, Fault};
use crate::pb::etcdserverpb::auth_client::AuthClient;
use crate::pb::etcdserverpb::{
    AuthNameRequest, AuthRequest, AuthRoleGrantPermissionRequest, AuthUserGrantRoleRequest,
    AuthenticateRequest, Permission, PermissionType,
};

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
    pub(crate) async fn has_authentication(&self) -> Result<bool, Fault> {
        Ok(self.auth_revision().await?.is_some())
    }

    /// Enables or disables authentication.
    pub(crate) async fn set_authentication(&self, is_enabled: bool) -> Result<(), Fault> {
        if is_enabled {
            rpc!(self, AuthClient.auth_enable, CHANGE, AuthRequest {}).map(drop)
        } else {
            rpc!(self, AuthClient.auth_disable, CHANGE, AuthRequest {}).map(drop)
        }
    }

    /// Returns how often users and roles have changed, or `None` if authentication is disabled.
    pub(crate) async fn auth_revision(&self) -> Result<Option<u64>, Fault> {
        let status: AuthStatus = self.ask_auth("/etcdserverpb.Auth/AuthStatus", "").await?;
        Ok(status.enabled.then_some(status.auth_revision))
    }

    pub(crate) async fn list_users(&self) -> Result<Vec<String>, Fault> {
        self.ask_auth("/etcdserverpb.Auth/UserList", "").await.map(|Names { names }| names)
    }

    pub(crate) async fn list_roles(&self) -> Result<Vec<String>, Fault> {
        self.ask_auth("/etcdserverpb.Auth/RoleList", "").await.map(|Names { names }| names)
    }

    pub(crate) async fn delete_user(&self, name: &str) -> Result<(), Fault> {
        self.ask_auth("/etcdserverpb.Auth/UserDelete", name).await
    }

    /// Deletes a role, which takes it from its users.
    pub(crate) async fn delete_role(&self, name: &str) -> Result<(), Fault> {
        self.ask_auth("/etcdserverpb.Auth/RoleDelete", name).await
    }

    /// Creates a role, unless it exists.
    pub(crate) async fn add_role(&self, name: &str) -> Result<(), Fault> {
        let added = rpc!(self, AuthClient.role_add, CHANGE, AuthNameRequest { name: name.to_owned() });
        unless(added, "already exists").map(drop)
    }

    /// Lets a role use the keys with a prefix. The empty one means all keys.
    pub(crate) async fn permit(&self, role: &str, prefix: &str, kind: PermissionType) -> Result<(), Fault> {
        let (key, range_end) = prefix_range(prefix.as_bytes(), prefix.as_bytes());
        let perm = Some(Permission { perm_type: kind.into(), key, range_end });
        let request = AuthRoleGrantPermissionRequest { name: role.to_owned(), perm };
        rpc!(self, AuthClient.role_grant_permission, CHANGE, request.clone()).map(drop)
    }

    pub(crate) async fn grant_role(&self, user: &str, role: &str) -> Result<(), Fault> {
        let grant = AuthUserGrantRoleRequest { user: user.to_owned(), role: role.to_owned() };
        rpc!(self, AuthClient.user_grant_role, CHANGE, grant.clone()).map(drop)
    }

    /// Gives a user this password, and creates it if needed. Returns whether the password is new.
    pub(crate) async fn put_user(&self, name: &str, password: &str) -> Result<bool, Fault> {
        let user = || AuthenticateRequest { name: name.to_owned(), password: password.to_owned() };
        let found = rpc!(self, AuthClient.user_get, READ, AuthNameRequest { name: name.to_owned() });
        // Every change of a user invalidates the tokens of all clients.
        if !unless(found, NO_USER)? {
            rpc!(self, AuthClient.user_add, CHANGE, user()).map(|_| true)
        } else if self.log_in(name, password).await.is_err() {
            rpc!(self, AuthClient.user_change_password, CHANGE, user()).map(|_| true)
        } else {
            Ok(false)
        }
    }

    /// Whether a user can log in with a password.
    pub(crate) async fn accepts(&self, name: &str, password: &str) -> Result<bool, Fault> {
        unless(self.log_in(name, password).await, "authentication failed")
    }

    /// Calls a method that takes a name, or nothing. The generated client is public, so it gets no further methods.
    async fn ask_auth<T: prost::Message + Default + 'static>(
        &self,
        method: &'static str,
        name: &str,
    ) -> Result<T, Fault> {
        let time = self.patience.max(if name.is_empty() { READ } else { CHANGE });
        let send = |channel, request| async move {
            let mut client = Grpc::new(channel);
            client.ready().await.map_err(|error| Status::from_error(Box::new(error)))?;
            client.unary(request, PathAndQuery::from_static(method), ProstCodec::default()).await
        };
        self.call(time, || bounded(AuthNameRequest { name: name.to_owned() }, time), send).await
    }
}

/// Returns whether a request has succeeded. A fault with these words is no error.
fn unless<T>(answer: Result<T, Fault>, words: &str) -> Result<bool, Fault> {
    match answer {
        Err(fault) if fault.says(words) => Ok(false),
        answer => answer.map(|_| true),
    }
}
