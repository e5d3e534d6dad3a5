//! The names of the Secrets that the controller writes.

use strum::{AsRefStr, EnumIter, IntoEnumIterator as _};

use super::Desired;
use crate::etcd::resource::security::{DEFAULT_PASSWORD_KEY, OwnedIssuerRef};
use crate::etcd::users::{OwnedUser, USERS_MAX, check_users};

/// A Secret that the controller writes under the name `<etcd>-<suffix>`. [`Issuer::secret`] names
/// the Secrets of issued certificates, and [`Desired::ca_secret`] the Secret with the CAs.
#[derive(Clone, Copy, Debug, AsRefStr, EnumIter)]
pub(crate) enum OwnSecret {
    /// The generated password of root.
    #[strum(serialize = "root")]
    Root,
    /// The key that signs tokens.
    #[strum(serialize = "token-key")]
    TokenKey,
    /// What applications connect with.
    #[strum(serialize = "binding")]
    Binding,
    /// The peers' certificate of cert-manager, with all CAs that the peers currently trust.
    #[strum(serialize = "peer-bundle")]
    PeerBundle,
    /// The former and the new CA of the client port, while a change of the CA needs both.
    #[strum(serialize = "client-bundle")]
    ClientBundle,
}

impl OwnSecret {
    pub(crate) fn name(self, etcd: &str) -> String {
        format!("{etcd}-{}", self.as_ref())
    }
}

/// For whom a certificate is issued. The holder's name is a part of the Secret's name.
#[derive(Clone, Copy, Debug, AsRefStr, EnumIter)]
pub(crate) enum Holder {
    #[strum(serialize = "peer")]
    Peer,
    #[strum(serialize = "server")]
    Server,
    #[strum(serialize = "agent")]
    Agent,
    #[strum(serialize = "app")]
    App,
    /// A client of the JSON gateway.
    #[strum(serialize = "gateway")]
    Gateway,
}

/// Who issues the certificates of a port.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Issuer<'a> {
    Controller,
    CertManager(&'a OwnedIssuerRef),
}

impl Issuer<'_> {
    /// Returns the name of the Secret with a holder's certificate. The suffix depends on the
    /// issuer, so that the two issuers never write the same Secret.
    pub(crate) fn secret(self, etcd: &str, holder: impl AsRef<str>) -> String {
        format!(
            "{etcd}-{}-{}",
            holder.as_ref(),
            if self == Self::Controller { "tls" } else { "cert" }
        )
    }
}

/// A Secret with which an application connects to etcd, as in the Service Binding specification.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Binding<'a> {
    /// The declared user. `None` for the binding with access to all keys.
    pub(crate) user: Option<&'a str>,
}

impl<'a> Binding<'a> {
    pub(crate) fn from_user(user: &'a OwnedUser) -> Self {
        Self { user: Some(&user.name) }
    }

    pub(crate) fn secret(self, etcd: &str) -> String {
        self.with_user(&OwnSecret::Binding.name(etcd))
    }

    /// Returns the holder of the binding's certificate: `app`, or `app-<user>`.
    pub(crate) fn holder(self) -> String {
        self.with_user(Holder::App.as_ref())
    }

    fn with_user(self, stem: &str) -> String {
        self.user.map_or_else(|| stem.to_owned(), |user| format!("{stem}-{user}"))
    }
}

impl<'a> Desired<'a> {
    /// Returns the name of the Secret with the CAs.
    pub(crate) fn ca_secret(self) -> String {
        let named = self.spec.security.tls.as_ref().and_then(|tls| tls.ca_secret_name.clone());
        named.unwrap_or_else(|| format!("{}-ca", self.name))
    }

    /// Returns the name of the Secret with root's password, and the key in that Secret. Returns
    /// `None` without authentication, which each of `spec.etcd.authSecretRef` and
    /// `spec.security.authentication` enables.
    pub(crate) fn root_password(self) -> Option<(String, &'a str)> {
        let authentication = self.spec.security.authentication.as_ref();
        let named = self.spec.etcd.auth_secret_ref.as_ref().map(|secret| secret.name.clone());
        let secret = named.or_else(|| authentication.map(|_| OwnSecret::Root.name(self.name)))?;
        Some((secret, authentication.map_or(DEFAULT_PASSWORD_KEY, |wanted| &wanted.password_key)))
    }

    /// Lists the binding for all keys, and the bindings of the declared users whose entries are
    /// valid.
    pub(crate) fn bindings(self) -> impl Iterator<Item = Binding<'a>> {
        let findings = check_users(self.users());
        let users = self.users().iter().enumerate().take(USERS_MAX);
        let valid =
            users.filter(move |(index, _)| findings.iter().all(|finding| finding.entry != *index));
        std::iter::once(Binding { user: None })
            .chain(valid.map(|(_, user)| Binding::from_user(user)))
    }

    /// Lists the names of all Secrets that the Etcd can have with its declared users, under either
    /// issuer, whether or not the present spec needs them. Omits the Secret with the CAs.
    pub(crate) fn own_secrets(self) -> Vec<String> {
        // The names are the same for every issuer of cert-manager.
        let any_issuer = OwnedIssuerRef::default();
        let cert_manager = Issuer::CertManager(&any_issuer);
        let mut all: Vec<String> = OwnSecret::iter().map(|secret| secret.name(self.name)).collect();
        for holder in Holder::iter() {
            all.extend(
                [Issuer::Controller, cert_manager].map(|issuer| issuer.secret(self.name, holder)),
            );
        }
        for binding in self.bindings() {
            all.extend([
                binding.secret(self.name),
                cert_manager.secret(self.name, binding.holder()),
            ]);
        }

        all
    }
}
