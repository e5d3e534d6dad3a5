//! Renders annotations of the peer Service that say which PVCs and Secrets an Etcd needs. The
//! admission policy `etcd-warden-data-fallback` reads them there, so that it can reject the
//! deletion of these objects even while the API server can't read Etcds.

use std::collections::{BTreeMap, BTreeSet};

use super::{Render, claim_name};
use crate::etcd::desired::Port;
use crate::etcd::{DELETION_PROTECTION, GARDENER_CONFIRMATION};

/// Lists the PVCs and Secrets that the Etcd needs, and that may lack its labels.
const NEEDS_ANNOTATION: &str = "etcd-warden.dev/needs";
/// Is set while stopping a pod would destroy a volume.
const USES_DELETED_PVC_ANNOTATION: &str = "etcd-warden.dev/uses-deleted-pvc";

/// The PVCs that an Etcd can't do without.
#[derive(Clone, Debug, Default)]
pub(crate) struct NeededClaims {
    pub(crate) ordinals: Vec<u32>,
    /// Whether a member runs on a deleted PVC.
    pub(crate) has_deleted: bool,
}

pub(super) fn annotations(render: Render<'_>) -> BTreeMap<&'static str, String> {
    let etcd = render.etcd;
    let claims = &render.target.needed_claims;
    let pods = claims.ordinals.iter().map(|ordinal| etcd.pod_name(*ordinal));
    let mut needed: Vec<String> =
        pods.map(|pod| format!("pvc/{}", claim_name(etcd, &pod))).collect();
    needed.extend(needed_secrets(render).iter().map(|name| format!("secret/{name}")));

    let mut annotations = BTreeMap::from([(NEEDS_ANNOTATION, needed.join(","))]);
    if claims.has_deleted {
        annotations.insert(USES_DELETED_PVC_ANNOTATION, true.to_string());
    }

    // Copy the Etcd's deletion protection. "default" leaves the decision to the installation's
    // setting. The annotation is always written, to overwrite an edit of the Service.
    let is_deletion_confirmed =
        etcd.annotations.get(GARDENER_CONFIRMATION).is_some_and(|value| value == "true");
    let protection = match etcd.annotations.get(DELETION_PROTECTION) {
        Some(value) if value != "false" => "true",
        None if !is_deletion_confirmed => "default",
        _ => "false",
    };
    annotations.insert(DELETION_PROTECTION, protection.to_owned());
    annotations
}

/// Names the Secrets that the spec refers to, and the certificates that the pods mount.
fn needed_secrets(render: Render<'_>) -> BTreeSet<String> {
    let spec = &render.etcd.spec;
    let mut names = BTreeSet::new();
    names.extend(spec.etcd.auth_secret_ref.as_ref().map(|secret| secret.name.clone()));
    names.extend(
        spec.backup.store.as_ref().and_then(|store| Some(store.secret_ref.as_ref()?.name.clone())),
    );
    names.extend(spec.security.tls.as_ref().and_then(|tls| tls.ca_secret_name.clone()));

    for mounted in
        Port::ALL.iter().filter_map(|port| render.target.protection.side(*port).secrets())
    {
        names.extend([&mounted.ca, &mounted.server].into_iter().chain(&mounted.client).cloned());
    }
    names.remove("");
    names
}
