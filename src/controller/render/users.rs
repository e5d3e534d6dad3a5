//! The users of an Etcd, and the Secrets from which applications get their credentials.

use super::protection::binding_secret;
use crate::controller::etcd::Etcd;
use crate::etcd::MemberUrl;
use crate::etcd::users::{OwnedUser, TOKEN_SECONDS, USERS_MAX, faults, token_seconds};
use crate::member::PasswordRef;
use crate::member::security::{APPLICATION, PASSWORD};
use crate::member::users::{DeclaredUser, Users};
use crate::text::quoted;

/// The part in the name of the Secret with the certificate for the JSON gateway.
pub(in crate::controller) const GATEWAY: &str = "gateway";

/// A Secret for an application.
pub(in crate::controller) struct Binding<'a> {
    pub(in crate::controller) user: &'a str,
    /// What follows `binding` in its name, and `app` in that of its certificate.
    suffix: String,
}

impl<'a> Binding<'a> {
    fn of(user: &'a OwnedUser) -> Self {
        Self { user: &user.name, suffix: format!("-{}", user.name) }
    }

    /// Lists that for all keys, and those of the declared users whose entries are valid.
    pub(in crate::controller) fn all(etcd: &'a Etcd) -> impl Iterator<Item = Self> {
        let faults = faults(declared(etcd));
        let valid = declared(etcd)
            .iter()
            .enumerate()
            .take(USERS_MAX)
            .filter(move |(index, _)| faults.iter().all(|fault| fault.entry != *index));
        std::iter::once(Self { user: APPLICATION, suffix: String::new() })
            .chain(valid.map(|(_, user)| Self::of(user)))
    }

    pub(in crate::controller) fn secret(&self, etcd: &Etcd) -> String {
        binding_secret(etcd) + &self.suffix
    }

    /// Returns the part in the name of its certificate.
    pub(in crate::controller) fn part(&self) -> String {
        format!("app{}", self.suffix)
    }

    /// Names the same Secret of the source, if that looks like an Etcd in the same namespace. It has the password that the
    /// cluster knows.
    pub(in crate::controller) fn of_source(&self, etcd: &Etcd) -> Option<String> {
        etcd.spec.source()?.client_endpoints.iter().find_map(|url| {
            let host = MemberUrl::read(url).host();
            let mut labels = host.split('.');
            let source = labels
                .find_map(|label| label.strip_suffix("-client").or_else(|| label.strip_suffix("-peer")))?;
            labels
                .next()
                .is_none_or(|namespace| namespace == etcd.namespace)
                .then(|| format!("{source}-binding{}", self.suffix))
        })
    }
}

pub(in crate::controller) fn declared(etcd: &Etcd) -> &[OwnedUser] {
    etcd.spec.security.authentication.as_ref().map_or(&[], |authentication| &authentication.users)
}

/// Returns the wanted users, without a revision. A list that admission would have rejected must delete no user.
pub(in crate::controller) fn wanted_users(etcd: &Etcd, root: &PasswordRef) -> Result<Users, String> {
    if let Some(fault) = faults(declared(etcd)).first() {
        return Err(format!("{}: {}: {}", fault.field, quoted(&fault.value), fault.why));
    }
    let declared = declared(etcd).iter().map(|user| DeclaredUser {
        name: user.name.clone(),
        password: PasswordRef::new(Binding::of(user).secret(etcd), PASSWORD),
        read: user.read.clone(),
        read_write: user.read_write.clone(),
    });
    Ok(Users {
        revision: String::new(),
        root: root.clone(),
        application: PasswordRef::new(binding_secret(etcd), PASSWORD),
        declared: declared.collect(),
    })
}

/// Returns the agent's flag for a lifetime of tokens that isn't the default.
pub(super) fn token_flag(etcd: &Etcd) -> Option<String> {
    let seconds = token_seconds(etcd.spec.security.authentication.as_ref()?.token_lifetime.as_ref()?)?;
    (seconds != TOKEN_SECONDS).then(|| format!("--token-lifetime={seconds}"))
}
