//! The names of a pod's volumes and PVCs.

use crate::controller::etcd::Etcd;
use crate::controller::render::Render;

/// Returns the name of the volume claim template.
pub(crate) fn template(etcd: &Etcd) -> &str {
    etcd.spec.volume_claim_template.as_deref().unwrap_or(&etcd.name)
}

/// Returns the name of a pod's PVC.
pub(crate) fn claim_name(etcd: &Etcd, pod: &str) -> String {
    format!("{}-{pod}", template(etcd))
}

/// Returns the name of one of the controller's own volumes. The result never equals the name of the
/// claim template, which the user can choose freely.
pub(super) fn volume_name(render: Render<'_>, name: &str) -> String {
    if template(render.etcd) == name { format!("{name}-volume") } else { name.to_owned() }
}
