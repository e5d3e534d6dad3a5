//! Renders the volumes of a pod: its data, the agent, and Secrets.

use k8s_openapi::api::core::v1::{
    EmptyDirVolumeSource, PersistentVolumeClaim, PersistentVolumeClaimSpec, Volume, VolumeMount,
    VolumeResourceRequirements,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::controller::render::container::{DATA_DIRECTORY, read_only_mount, writable_mount};
use crate::controller::render::names::{template, volume_name};
use crate::controller::render::tls::{MountedSecret, checked_copies};
use crate::controller::render::user_fields::{ListEntry, join_entries};
use crate::controller::render::{Render, backup, platform};

const PROGRAM_VOLUME: &str = "etcd-warden";

/// Directory into which the init container copies the agent.
pub(crate) const PROGRAM_DIRECTORY: &str = "/warden";

/// Returns the volumes of a pod, except for its PVC.
pub(super) fn pod_volumes(render: Render<'_>) -> Vec<ListEntry<Volume>> {
    let mut own = vec![program_volume(render)];
    own.extend(MountedSecret::all(render).iter().map(|secret| secret.volume(render)));
    own.extend(checked_copies(render).map(|copies| copies.volume));
    own.extend(backup::volumes(render));

    join_entries(own, platform::user_volumes(render))
}

/// Returns the mounts of the container that runs etcd.
pub(super) fn etcd_mounts(render: Render<'_>) -> Vec<ListEntry<VolumeMount>> {
    let mut own = vec![
        writable_mount(template(render.etcd), DATA_DIRECTORY),
        read_only_mount(volume_name(render, PROGRAM_VOLUME), PROGRAM_DIRECTORY),
    ];
    own.extend(MountedSecret::all(render).iter().map(|secret| secret.mount(render)));
    own.extend(checked_copies(render).map(|copies| copies.mount));
    own.extend(backup::restore_mounts(render));

    let spec = &render.etcd.spec;
    let user = backup::needed_for_restore(render, &spec.backup.volume_mounts)
        .iter()
        .chain(&spec.etcd.volume_mounts);
    join_entries(own, platform::user_mounts(render, user))
}

/// Returns the volume into which the init container copies the agent.
pub(super) fn program_volume(render: Render<'_>) -> Volume {
    empty_dir(volume_name(render, PROGRAM_VOLUME))
}

/// Returns the mount of the init container that copies the agent.
pub(super) fn program_mount(render: Render<'_>) -> VolumeMount {
    writable_mount(volume_name(render, PROGRAM_VOLUME), PROGRAM_DIRECTORY)
}

pub(super) fn empty_dir(name: String) -> Volume {
    Volume { name, empty_dir: Some(EmptyDirVolumeSource::default()), ..Volume::default() }
}

/// Returns the volume claim template. An existing template keeps its size and class, since the API
/// server rejects any change.
pub(super) fn claim_template(render: Render<'_>) -> PersistentVolumeClaim {
    let target = render.target;
    let size =
        target.storage.clone().unwrap_or_else(|| target.storage_capacity.as_text().into_owned());
    let class = target.storage_class.as_ref().or(render.etcd.spec.storage_class.as_ref());

    let requests = [("storage".to_owned(), Quantity(size))];
    let spec = PersistentVolumeClaimSpec {
        access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
        resources: Some(VolumeResourceRequirements {
            requests: Some(requests.into()),
            limits: None,
        }),
        storage_class_name: class.filter(|class| !class.is_empty()).cloned(),
        ..PersistentVolumeClaimSpec::default()
    };
    PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: Some(template(render.etcd).to_owned()),
            ..ObjectMeta::default()
        },
        spec: Some(spec),
        status: None,
    }
}
