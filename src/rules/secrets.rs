//! The rule about references to Secrets.

use super::report::{Report, Violation};
use super::settings::Settings;
use super::view::{CLIENT_TLS, PEER_TLS, View};
use crate::etcd::{Field, SecretRef};

/// The field of the Etcd that the namespace of a Secret is compared with.
const NAMESPACE: &str = "metadata.namespace";

/// A field that names a Secret for the pods.
pub(super) struct Reference<'a> {
    pub(super) path: String,
    pub(super) field: &'a Field<SecretRef<'a>>,
    /// What the Secret holds, if a pod can't start without it.
    holds: Option<&'static str>,
}

impl Violation {
    /// Whether it depends on the Etcd's namespace, which a manifest needn't name.
    pub(crate) fn needs_namespace(&self) -> bool {
        self.related == Some(NAMESPACE)
    }
}

/// Lists the references that a spec has, or that its TLS blocks may have.
pub(super) fn secret_references<'a>(view: &View<'a>) -> Vec<Reference<'a>> {
    let (etcd, backup) = (view.config(), view.backup());
    let mut found = Vec::new();
    for (block, tls, of_client) in [
        (
            CLIENT_TLS,
            etcd.and_then(|etcd| etcd.client_url_tls.get()),
            Some("the client certificate of the members"),
        ),
        (PEER_TLS, etcd.and_then(|etcd| etcd.peer_url_tls.get()), None),
        ("spec.backup.tls", backup.and_then(|backup| backup.tls.get()), None),
    ] {
        let Some(tls) = tls else { continue };
        let named = [
            ("tlsCASecretRef", &tls.tls_ca_secret_ref, Some("the certificate authority")),
            ("serverTLSSecretRef", &tls.server_tls_secret_ref, Some("the serving certificate")),
            ("clientTLSSecretRef", &tls.client_tls_secret_ref, of_client),
        ];
        found.extend(named.map(|(name, field, holds)| Reference {
            path: format!("{block}.{name}"),
            field,
            holds,
        }));
    }
    for (path, field, holds) in [
        ("spec.etcd.authSecretRef", etcd.map(|etcd| &etcd.auth_secret_ref), "the password of root"),
        (
            "spec.backup.store.secretRef",
            view.store().map(|store| &store.secret_ref),
            "the credentials of the store",
        ),
    ] {
        let set = field.filter(|field| field.is_set());
        found.extend(set.map(|field| Reference { path: path.to_owned(), field, holds: Some(holds) }));
    }
    found
}

/// Checks that references to Secrets are complete and stay in the Etcd's namespace: pods can't mount Secrets of other
/// namespaces.
pub(super) fn tls_secret_refs(view: &View<'_>, _: &Settings, report: &mut Report) {
    for Reference { path, field, holds } in secret_references(view) {
        if let Some(holds) = holds.filter(|_| !field.is_wrong()) {
            let detail =
                format_args!("write the name of the Secret that holds {holds}; a pod without it can't start");
            match field.get().map_or(&Field::Absent, |secret| &secret.name) {
                Field::Absent => _ = report.required(format_args!("{path}.name"), detail),
                Field::Set(name) if name.is_empty() => {
                    _ = report.invalid(format_args!("{path}.name"), name, detail);
                }
                Field::Set(_) | Field::Wrong(_) => {}
            }
        }
        let namespace = field.get().and_then(|secret| secret.namespace.text()).unwrap_or_default();
        if !namespace.is_empty() && namespace != view.namespace {
            let into = match view.namespace {
                "" => String::new(),
                own => format!(", and put the Secret into \"{own}\""),
            };
            let detail =
                format!("pods mount Secrets of their own namespace only; remove the namespace{into}");
            report.invalid(format_args!("{path}.namespace"), namespace, detail).about(NAMESPACE);
        }
    }
}
