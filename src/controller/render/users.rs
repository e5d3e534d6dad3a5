//! The users of an Etcd, and the Secrets from which applications get their credentials.

use crate::base::member::PasswordRef;
use crate::base::member::security::PASSWORD;
use crate::base::member::users::{DeclaredUser, Users};
use crate::base::text::quoted;
use crate::controller::etcd::Etcd;
use crate::etcd::MemberUrl;
use crate::etcd::desired::{Binding, OwnSecret};
use crate::etcd::users::check_users;

/// Names the source's Secret for a *binding*, which is a Secret with an application's credentials.
/// The source's Secret has the password that the cluster already knows.
///
/// Returns `None` unless the source looks like an Etcd in the same namespace: a client endpoint has
/// the Service `NAME-client` or `NAME-peer` in its host, followed by this namespace or by nothing.
pub(crate) fn binding_of_source(etcd: &Etcd, binding: Binding<'_>) -> Option<String> {
    etcd.spec.source()?.client_endpoints.iter().find_map(|url| {
        let host = MemberUrl::read(url).host();
        let mut dns_labels = host.split('.');
        let source_name = dns_labels.find_map(|label| {
            label.strip_suffix("-client").or_else(|| label.strip_suffix("-peer"))
        })?;
        let is_same_namespace = dns_labels.next().is_none_or(|next| next == etcd.namespace);
        is_same_namespace.then(|| binding.secret(source_name))
    })
}

/// A field of the spec's users has a value that admission would have rejected.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{field}: {}: {why}", quoted(.value))]
pub(crate) struct InvalidUser {
    field: String,
    value: String,
    why: String,
}

/// Returns the wanted users, with an empty `revision`. Fails if any user is invalid: to leave that
/// user out of the list would delete it from etcd.
pub(crate) fn wanted_users(etcd: &Etcd, root: &PasswordRef) -> Result<Users, InvalidUser> {
    if let Some(error) = check_users(etcd.desired().users()).first() {
        return Err(InvalidUser {
            field: error.field.clone(),
            value: error.value.clone(),
            why: error.why.to_string(),
        });
    }

    let declared = etcd.desired().users().iter().map(|user| DeclaredUser {
        name: user.name.clone(),
        password: PasswordRef::new(Binding::from_user(user).secret(&etcd.name), PASSWORD),
        read: user.read.clone(),
        read_write: user.read_write.clone(),
    });

    Ok(Users {
        revision: String::new(),
        root: root.clone(),
        application: PasswordRef::new(OwnSecret::Binding.name(&etcd.name), PASSWORD),
        declared: declared.collect(),
    })
}
