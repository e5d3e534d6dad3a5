//! Enables and disables authentication. Each request can be repeated, and the agent signs its own tokens: so an interruption
//! locks it out at no point.

use std::error::Error;

use crate::agent::report::api::ApiServer;
use crate::etcd_client::Endpoint;
use crate::member::PasswordRef;
use crate::member::security::{APPLICATION, ROOT};

use super::Done;

pub(super) async fn enable(
    own: Endpoint,
    api: ApiServer,
    root: PasswordRef,
    application: PasswordRef,
) -> Done {
    let work = async {
        let (root, application) = (api.password(&root).await?, api.password(&application).await?);
        own.add_role(ROOT).await?;
        let has_new_password = own.put_user(ROOT, &root).await?;
        own.add_role(APPLICATION).await?;
        // Later, a person may have narrowed the role.
        if !own.has_user(APPLICATION).await? {
            own.grant_all_keys(APPLICATION).await?;
        }
        own.put_user(APPLICATION, &application).await?;
        let result = if !own.has_authentication().await? {
            own.set_authentication(true).await?;
            "has enabled authentication"
        } else if has_new_password {
            "has changed the password of root"
        } else {
            "the users have the passwords in their Secrets"
        };
        Ok::<_, Box<dyn Error + Send + Sync>>(result.to_owned())
    };
    work.await.map_err(|error| error.to_string())
}

pub(super) async fn disable(own: Endpoint) -> Done {
    own.set_authentication(false).await.map_err(|fault| fault.to_string())?;
    Ok("has disabled authentication".to_owned())
}
