//! Renders the volumes of a pod: its data, the agent, and Secrets.

use serde_json::{Value, json};

use crate::controller::render::container::DATA;
use crate::controller::render::names::{template, volume_name};
use crate::controller::render::tls::{Mounted, copies};
use crate::controller::render::{Render, backup, platform, with};

const PROGRAM: &str = "etcd-warden";

/// Directory into which the init container copies the agent.
pub(crate) const PROGRAM_DIRECTORY: &str = "/warden";

/// Returns the volumes of a pod, except for its persistent volume claim.
pub(super) fn volumes(render: Render<'_>) -> Vec<Value> {
    let program = json!({"name": volume_name(render, PROGRAM), "emptyDir": {}});
    let secrets = Mounted::all(render);
    let secrets = secrets.iter().map(|secret| secret.volume(render));
    std::iter::once(program)
        .chain(secrets)
        .chain(copies(render).map(|copies| copies.volume))
        .chain(backup::volumes(render))
        .chain(platform::volumes(render))
        .collect()
}

/// Returns the mounts of the container that runs etcd.
pub(super) fn mounts(render: Render<'_>) -> Vec<Value> {
    let own = [
        json!({"name": template(render.etcd), "mountPath": DATA}),
        json!({"name": volume_name(render, PROGRAM), "mountPath": PROGRAM_DIRECTORY, "readOnly": true}),
    ];
    let secrets = Mounted::all(render);
    let secrets = secrets.iter().map(|secret| secret.mount(render));
    let spec = &render.etcd.spec;
    let further =
        backup::of_restore(render, &spec.backup.volume_mounts).iter().chain(&spec.etcd.volume_mounts);

    own.into_iter()
        .chain(secrets)
        .chain(copies(render).map(|copies| copies.mount))
        .chain(backup::restore_mounts(render))
        .chain(platform::mounts(render, further))
        .collect()
}

/// Returns the mount of the init container that copies the agent.
pub(super) fn program_mount(render: Render<'_>) -> Value {
    json!({"name": volume_name(render, PROGRAM), "mountPath": PROGRAM_DIRECTORY})
}

/// Returns the volume claim template. The API server rejects any change to an existing one, so its size and class are kept.
pub(super) fn claim_template(render: Render<'_>) -> Value {
    let spec = &render.etcd.spec;
    let claim_spec = json!({
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": storage(render)}},
    });
    let class = render.target.storage_class.as_ref().or(spec.storage_class.as_ref());
    let class = class.map(String::as_str).filter(|class| !class.is_empty()).map(Value::from);
    let claim_spec = with(claim_spec, "storageClassName", class);
    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": template(render.etcd)}, "spec": claim_spec})
}

fn storage(render: Render<'_>) -> String {
    let wanted = || render.target.storage_capacity.as_text().into_owned();
    render.target.storage.clone().unwrap_or_else(wanted)
}
