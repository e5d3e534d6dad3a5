//! The binding: the Secret with the address, the certificate and the password with which an
//! application connects.

use std::collections::BTreeMap;

use jiff::Timestamp;
use zeroize::Zeroizing;

use super::{SecretPlanner, data, random};
use crate::base::member::Scheme;
use crate::base::member::security::{APPLICATION, PASSWORD};
use crate::base::pki::check::KeyMaterial;
use crate::controller::observe::secrets::{CERTIFICATE, KEY};
use crate::controller::observe::security::ChangeoverStage;
use crate::controller::render::protection::binding_host;
use crate::controller::render::users::binding_of_source;
use crate::controller::secret::{Secret, SecretData};
use crate::etcd::desired::{Binding, CA_KEY, Holder, Port};

const GATEWAY_CERTIFICATE: &str = "gateway.crt";
const GATEWAY_KEY: &str = "gateway.key";

/// Whether a Secret's data has a client certificate and key that are valid for the trusted CAs.
fn is_valid_client(data: &SecretData, trusted: &str, now: Timestamp) -> bool {
    let Some(certificate) = data.get(CERTIFICATE) else { return false };
    let Some(key) = data.get(KEY) else { return false };
    KeyMaterial { certificate, key, authorities: trusted.as_bytes() }.check_client(now).is_ok()
}

impl SecretPlanner<'_> {
    /// Plans the Secret for an application, given the issued certificates.
    pub(super) fn binding(&mut self, binding: Binding<'_>, issued: &BTreeMap<String, SecretData>) {
        let etcd = &self.observed.inputs.etcd;
        let security = &self.observed.security;
        let name = binding.secret(&etcd.name);
        let has_user =
            security.wanted.authentication.is_some() || security.next.authentication.is_some();

        // `etcd` names the Etcd for which the controller has created a Secret. Without
        // authentication and TLS, no binding is created, but an existing one is kept up to date.
        let existing = self.secrets.find(&name).filter(|secret| secret.etcd.is_some());
        if !has_user && etcd.spec.security.tls.is_none() && existing.is_none() {
            return;
        }

        let host = binding_host(etcd);
        let port = etcd.desired().client_port();
        let url =
            format!("{}://{host}:{port}", Scheme::with_tls(security.clients_use_tls()).name());
        let mut values = data([
            ("type", "etcd"),
            ("provider", "etcd-warden"),
            ("host", &host),
            ("port", &port.to_string()),
            ("uri", &url),
            ("endpoints", &url),
        ]);

        if let Some(application) = issued.get(&binding.holder())
            && self.is_wanted_ca_trusted()
            && !self.is_premature(application, existing)
        {
            values.extend(self.issued_tls(application, issued.get(Holder::Gateway.as_ref())));
        } else {
            // While the wanted Secrets wait for their turn, applications need what works with the
            // members' present Secrets.
            values.extend(self.present_tls(existing));
        }
        if !self.may_have_certificate(binding) {
            values.retain(|key, _| ![CERTIFICATE, KEY].contains(&key.as_str()));
        }

        // The Service Binding specification has its own names for these entries.
        for (alias, key) in [("certificates", CA_KEY), ("private-key", KEY)] {
            if let Some(value) = values.get(key).cloned() {
                values.insert(alias.to_owned(), value);
            }
        }

        if has_user && let Some(password) = self.password(binding, &name) {
            values.extend(data([
                ("username", binding.user.unwrap_or(APPLICATION)),
                (PASSWORD, &password),
            ]));
        }
        self.put(&name, "servicebinding.io/etcd", values);
    }

    /// Whether a binding may contain a client certificate. etcd takes a certificate's common name
    /// for the user, and a person may have created another user of that name. So a declared user
    /// gets a certificate only once an agent has created that user. While that is unknown, only a
    /// binding that has a certificate keeps one.
    pub(super) fn may_have_certificate(&self, binding: Binding<'_>) -> bool {
        let Some(user) = binding.user else { return true };
        let logins = self.observed.security.logins.as_ref();
        logins.and_then(|logins| logins.is_own(user)).unwrap_or_else(|| {
            let secret = self.secrets.find(&binding.secret(&self.observed.inputs.etcd.name));
            secret.is_some_and(|secret| secret.data.contains_key(CERTIFICATE))
        })
    }

    /// Whether the members accept client certificates of the CA that the spec wants.
    fn is_wanted_ca_trusted(&self) -> bool {
        let security = &self.observed.security;
        if let Some(changeover) = &security.changeover {
            return changeover.stage != ChangeoverStage::Trust;
        }
        let present = security.next.clients.secrets();
        present.is_none() || present == security.wanted.clients.secrets()
    }

    /// Whether the members reject what cert-manager has issued for an application, and accept the
    /// certificate in the binding.
    fn is_premature(&self, issued: &SecretData, binding: Option<&Secret>) -> bool {
        if self.observed.inputs.etcd.desired().uses_controller_ca(Port::Clients) {
            return false;
        }
        let Some(names) = self.observed.security.next.clients.secrets() else { return false };
        let Some(trusted) = self.value(&names.ca, &names.ca_key) else { return false };

        let works = |data: &SecretData| is_valid_client(data, &trusted, self.observed.inputs.now);
        !works(issued) && binding.is_some_and(|binding| works(&binding.data))
    }

    /// Returns the issued certificates and keys, with both CAs during a changeover.
    fn issued_tls(&self, application: &SecretData, gateway: Option<&SecretData>) -> SecretData {
        let mut values = application.clone();
        if let Some(changeover) = &self.observed.security.changeover {
            values.extend(data([(CA_KEY, &changeover.trusted)]));
        }

        for (key, from) in [(GATEWAY_CERTIFICATE, CERTIFICATE), (GATEWAY_KEY, KEY)] {
            if let Some(value) = gateway.and_then(|gateway| gateway.get(from)) {
                values.insert(key.to_owned(), value.clone());
            }
        }
        values
    }

    /// Returns the members' present CA. Keeps the binding's certificates and keys, unless these
    /// belong to another CA.
    fn present_tls(&self, existing: Option<&Secret>) -> SecretData {
        const KEYS: [&str; 5] = [CA_KEY, CERTIFICATE, KEY, GATEWAY_CERTIFICATE, GATEWAY_KEY];

        let security = &self.observed.security;
        let mut values = SecretData::new();
        let Some(names) = security.next.clients.secrets() else { return values };

        let ca = self.value(&names.ca, &names.ca_key);
        let has_same_ca =
            |existing: &Secret| ca.as_ref().is_none_or(|ca| **ca == existing.text(CA_KEY));
        if let Some(existing) = existing
            && (security.changeover.is_some() || has_same_ca(existing))
        {
            values.clone_from(&existing.data);
            values.retain(|key, _| KEYS.contains(&key.as_str()));
        }

        if let Some(ca) = ca {
            values.extend(data([(CA_KEY, &ca)]));
        }
        values
    }

    /// Returns the stored password, or else the password in the source's binding, or else a new
    /// password.
    fn password(&self, binding: Binding<'_>, secret: &str) -> Option<Zeroizing<String>> {
        if let Some(stored) = self.value(secret, PASSWORD) {
            return Some(stored);
        }
        self.password_of_source(binding).or_else(random::<16>)
    }

    /// Returns the password in the binding of the Etcd whose cluster this Etcd has joined. Both
    /// have the same users while they share the cluster.
    fn password_of_source(&self, binding: Binding<'_>) -> Option<Zeroizing<String>> {
        let source = self.secrets.find(&binding_of_source(&self.observed.inputs.etcd, binding)?)?;
        if source.etcd.is_none() || !self.observed.security.is_shared {
            return None;
        }
        self.value(&source.name, PASSWORD)
    }
}
