//! Enables and disables authentication. Each request can be repeated, and the agent signs its own
//! tokens, so no interruption locks the agent out.

use super::TaskOutcome;
use super::users::{ExistingNames, UserChange};
use crate::agent::report::api::ApiServer;
use crate::base::member::PasswordRef;
use crate::base::member::security::ROOT;
use crate::base::member::users::Users;
use crate::etcd_client::{Endpoint, PutUserOutcome};

const ROOT_STAYS: &str =
    "root stays without a password, and the other users have the passwords in their Secrets";

/// Enables authentication with only root and the user for applications. Other users stay unchanged.
///
/// A controller requests this instead of `sync` if its release knows no declared users, or if the
/// spec declares none and no agent has shown yet that it can read the list of wanted users.
pub(super) async fn enable(
    own: Endpoint,
    api: ApiServer,
    root: PasswordRef,
    application: PasswordRef,
) -> TaskOutcome {
    let wanted = Users { revision: String::new(), root, application, declared: Vec::new() };
    apply(&own, &api, &wanted, Unwanted::Keep).await
}

/// Gives the cluster exactly the wanted users, and enables authentication. `revision` is no
/// revision of etcd: it identifies the list of users that the controller has meant.
pub(super) async fn sync(own: Endpoint, api: ApiServer, revision: String) -> TaskOutcome {
    let wanted = api.users().await?;
    let wanted = wanted
        .filter(|wanted| wanted.revision == revision)
        .ok_or("the wanted users have changed again")?;
    apply(&own, &api, &wanted, Unwanted::Remove).await
}

/// What happens to the users and roles that are no longer wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unwanted {
    Keep,
    Remove,
}

/// Creates and updates the wanted users and their roles, and then enables authentication. A user
/// that can't be managed fails the task only at the end, after all other users are done.
async fn apply(own: &Endpoint, api: &ApiServer, wanted: &Users, unwanted: Unwanted) -> TaskOutcome {
    own.wait_until_passwords_can_be_set().await?;
    let present = ExistingNames { users: own.list_users().await?, roles: own.list_roles().await? };
    let mut steps = if unwanted == Unwanted::Remove {
        present.removals(api.etcd(), wanted)
    } else {
        Vec::new()
    };
    steps.extend(present.additions(api.etcd(), wanted));

    // The task reports one message, so a more important event overwrites this one.
    let mut result = "the users have the passwords in their Secrets";
    // A user that was created with `--no-password`, which etcd can't undo.
    let mut passwordless = None;
    for step in steps {
        match step {
            UserChange::AddRole(role) => own.add_role(&role).await?,
            UserChange::Permit { role, prefix, kind } => own.permit(&role, prefix, kind).await?,
            UserChange::PutUser(user, password) => {
                let password = api.read_password(password).await?;
                match (own.put_user(user, &password).await?, user) {
                    (PutUserOutcome::Created | PutUserOutcome::PasswordSet, ROOT) => {
                        result = "has changed the password of root";
                    }
                    (PutUserOutcome::Passwordless, ROOT) => result = ROOT_STAYS,
                    (PutUserOutcome::Passwordless, _) => passwordless = Some(user),
                    _ => {}
                }
            }
            UserChange::Grant { user, role } => own.grant_role(user, &role).await?,
            UserChange::DeleteUser(user) => own.delete_user(user).await?,
            UserChange::DeleteRole(role) => own.delete_role(&role).await?,
        }
    }

    if !own.has_authentication().await? {
        own.enable_authentication().await?;
        result = "has enabled authentication";
    }

    let mut names = wanted.declared.iter().map(|user| &user.name);
    if let Some(name) = names.find(|name| present.is_foreign(name)) {
        let message = format!(
            "etcd has a user {name} without a role of etcd-warden, which stays as it is: declare \
             another name, or run etcdctl user delete {name}"
        );
        return Err(message.into());
    }

    if let Some(name) = passwordless {
        let message = format!(
            "the user {name} was created without a password, and etcd can't give it one: run \
             etcdctl user delete {name}, and it is created again"
        );
        return Err(message.into());
    }

    Ok(result.to_owned())
}

pub(super) async fn disable(own: Endpoint) -> TaskOutcome {
    own.disable_authentication().await?;
    Ok("has disabled authentication".to_owned())
}
