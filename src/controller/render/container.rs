//! What the containers of a member's pod share.

use k8s_openapi::api::core::v1::{
    Capabilities, Container, EnvVar, EnvVarSource, ObjectFieldSelector, SecurityContext,
    VolumeMount,
};
use serde_json::Value;

use super::Render;
use super::user_fields::{ListEntry, join_entries};
use crate::etcd::desired::variables;

/// Directory of a member's data.
pub(super) const DATA_DIRECTORY: &str = "/var/etcd/data";

/// Returns a container with the fields that all containers have in common.
pub(super) fn base_container(render: Render<'_>, name: &str, image: &str) -> Container {
    Container {
        name: name.to_owned(),
        image: Some(image.to_owned()),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        security_context: Some(container_security(render.etcd.spec.run_as_root)),
        ..Container::default()
    }
}

/// Returns the security context of a container. Root keeps its capabilities, without which it
/// couldn't read files of other users.
fn container_security(is_root: bool) -> SecurityContext {
    let drop_all = Capabilities { drop: Some(vec!["ALL".to_owned()]), add: None };
    SecurityContext {
        allow_privilege_escalation: Some(false),
        capabilities: if is_root { None } else { Some(drop_all) },
        ..SecurityContext::default()
    }
}

/// Returns the environment variables that name the pod, followed by the user's.
pub(super) fn environment<'a>(user: impl IntoIterator<Item = &'a Value>) -> Vec<ListEntry<EnvVar>> {
    let own = [
        variable_from_field("POD_NAME", "metadata.name"),
        variable_from_field("POD_NAMESPACE", "metadata.namespace"),
        variable_from_field("POD_UID", "metadata.uid"),
    ];
    join_entries(own, variables(user))
}

fn variable_from_field(name: &str, field_path: &str) -> EnvVar {
    let field = ObjectFieldSelector { field_path: field_path.to_owned(), api_version: None };
    let source = EnvVarSource { field_ref: Some(field), ..EnvVarSource::default() };
    EnvVar { name: name.to_owned(), value_from: Some(source), value: None }
}

pub(super) fn writable_mount(volume: impl Into<String>, path: &str) -> VolumeMount {
    VolumeMount { name: volume.into(), mount_path: path.to_owned(), ..VolumeMount::default() }
}

pub(super) fn read_only_mount(volume: impl Into<String>, path: &str) -> VolumeMount {
    VolumeMount { read_only: Some(true), ..writable_mount(volume, path) }
}
