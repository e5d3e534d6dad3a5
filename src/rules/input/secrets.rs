//! The references to Secrets in a spec.

use super::view::{CLIENT_TLS, PEER_TLS, View};
use crate::etcd::{Field, SecretRef, Tls};

/// A field that names a Secret for the pods.
pub(crate) struct SecretReference<'a> {
    pub(crate) path: String,
    pub(crate) field: &'a Field<SecretRef<'a>>,
    /// What the Secret holds, in words for a message. `None` if a pod can start without the Secret.
    pub(crate) holds: Option<&'static str>,
}

/// Lists a spec's references to Secrets. Each TLS block that is set has all three of its references
/// listed, even the absent ones.
pub(crate) fn secret_references<'a>(view: &View<'a>) -> Vec<SecretReference<'a>> {
    let mut found = Vec::new();
    if let Some(etcd) = view.config() {
        add_tls(
            &mut found,
            CLIENT_TLS,
            &etcd.client_url_tls,
            Some("the client certificate of the members"),
        );
        add_tls(&mut found, PEER_TLS, &etcd.peer_url_tls, None);
    }

    if let Some(backup) = view.backup() {
        add_tls(&mut found, "spec.backup.tls", &backup.tls, None);
    }

    if let Some(etcd) = view.config() {
        add_if_set(
            &mut found,
            "spec.etcd.authSecretRef",
            &etcd.auth_secret_ref,
            "the password of root",
        );
    }
    if let Some(store) = view.store() {
        add_if_set(
            &mut found,
            "spec.backup.store.secretRef",
            &store.secret_ref,
            "the credentials of the store",
        );
    }
    found
}

fn add_if_set<'a>(
    found: &mut Vec<SecretReference<'a>>,
    path: &str,
    field: &'a Field<SecretRef<'a>>,
    holds: &'static str,
) {
    if field.is_set() {
        found.push(SecretReference { path: path.to_owned(), field, holds: Some(holds) });
    }
}

/// Adds the references of a TLS block. `client_secret_holds` is `None` if the block's
/// `clientTLSSecretRef` is optional.
fn add_tls<'a>(
    found: &mut Vec<SecretReference<'a>>,
    block: &str,
    tls: &'a Field<Tls<'a>>,
    client_secret_holds: Option<&'static str>,
) {
    let Some(tls) = tls.get() else { return };
    for (name, field, holds) in [
        ("tlsCASecretRef", &tls.tls_ca_secret_ref, Some("the certificate authority")),
        ("serverTLSSecretRef", &tls.server_tls_secret_ref, Some("the serving certificate")),
        ("clientTLSSecretRef", &tls.client_tls_secret_ref, client_secret_holds),
    ] {
        found.push(SecretReference { path: format!("{block}.{name}"), field, holds });
    }
}
