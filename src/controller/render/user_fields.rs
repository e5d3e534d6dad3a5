//! Serializes a pod, and adds the parts of the Etcd's spec that k8s-openapi's types would change.
//!
//! Those types drop a field that they don't know, and write `""` for a required field that is
//! absent. Either would change the hash of the pods. So a user's volumes, mounts and environment
//! variables stay JSON, and only this file puts them into a pod.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Container, EnvVar, PodSpec, Volume, VolumeMount};
use serde::Serialize;
use serde_json::{Value, json};

use super::with;

/// An entry of a list to which both the controller and the user contribute.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum ListEntry<T> {
    Own(T),
    User(Value),
}

/// Lists the controller's entries, and then the user's.
pub(super) fn join_entries<T>(
    own: impl IntoIterator<Item = T>,
    user: impl IntoIterator<Item = Value>,
) -> Vec<ListEntry<T>> {
    own.into_iter().map(ListEntry::Own).chain(user.into_iter().map(ListEntry::User)).collect()
}

/// A container before serialization. `typed` has all fields but the three that follow.
pub(super) struct ContainerDraft {
    pub(super) typed: Container,
    pub(super) env: Vec<ListEntry<EnvVar>>,
    pub(super) volume_mounts: Vec<ListEntry<VolumeMount>>,
    /// JSON, since the spec's numbers may exceed the `i32` of a typed probe. The API server must
    /// see and reject such a number.
    pub(super) readiness_probe: Option<Value>,
}

impl ContainerDraft {
    fn into_json(self) -> Value {
        let container = json!(self.typed);
        let container = with(container, "env", Some(json!(self.env)));
        let container = with(container, "volumeMounts", Some(json!(self.volume_mounts)));
        with(container, "readinessProbe", self.readiness_probe)
    }
}

/// A pod's spec before serialization. `typed` has all fields but the containers and the volumes.
pub(super) struct PodDraft {
    pub(super) typed: PodSpec,
    pub(super) containers: Vec<ContainerDraft>,
    pub(super) volumes: Vec<ListEntry<Volume>>,
}

impl PodDraft {
    pub(super) fn into_json(self) -> Value {
        let containers = self.containers.into_iter().map(ContainerDraft::into_json).collect();
        let pod = with(json!(self.typed), "containers", Some(containers));
        with(pod, "volumes", Some(json!(self.volumes)))
    }
}

/// Serializes a StatefulSet, and gives its template the serialized spec of a pod.
pub(super) fn with_pod_spec(stateful_set: &StatefulSet, pod_spec: Value) -> Value {
    let mut object = json!(stateful_set);
    if let Some(Value::Object(template)) = object.pointer_mut("/spec/template") {
        template.insert("spec".to_owned(), pod_spec);
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_unknown_to_k8s_openapi_survive() {
        let entry = json!({"name": "user", "laterField": {"list": [], "size": 1024}});
        let container = ContainerDraft {
            typed: Container::default(),
            env: join_entries([], [entry.clone()]),
            volume_mounts: join_entries([], [entry.clone()]),
            readiness_probe: None,
        };
        let own_volume = Volume { name: "own".to_owned(), ..Volume::default() };
        let volumes = join_entries([own_volume], [entry.clone()]);

        let pod = PodDraft { typed: PodSpec::default(), containers: vec![container], volumes }
            .into_json();
        assert_eq!(pod["volumes"], json!([{"name": "own"}, entry]));
        assert_eq!(pod["containers"][0]["env"], json!([entry]));
        assert_eq!(pod["containers"][0]["volumeMounts"], json!([entry]));
    }
}
