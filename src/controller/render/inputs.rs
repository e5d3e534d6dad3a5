//! Reads back what was rendered into a StatefulSet.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Container, PersistentVolumeClaim, PodSpec, VolumeMount};
use serde_json::Value;

use crate::controller::typed::{MetadataExt as _, PodLike as _};
use crate::etcd::desired::{CONTAINER, COPY_AGENT};

/// Annotations of the StatefulSet with the images as they were rendered. A webhook may rewrite the
/// images in the template.
pub(crate) const AGENT_IMAGE: &str = "etcd-warden.dev/agent-image";
pub(crate) const ETCD_IMAGE: &str = "etcd-warden.dev/etcd-image";

/// Returns an annotation of an object in JSON.
pub(crate) fn annotation<'v>(object: &'v Value, name: &str) -> Option<&'v str> {
    crate::etcd::raw::at(object, "metadata.annotations").get(name)?.as_str()
}

/// Returns the pod template of a StatefulSet in JSON.
pub(crate) fn template_of(stateful_set: &Value) -> &Value {
    crate::etcd::raw::at(stateful_set, "spec.template")
}

/// Returns the template of the members' PVCs.
pub(crate) fn first_claim(set: &StatefulSet) -> Option<&PersistentVolumeClaim> {
    set.spec.as_ref()?.volume_claim_templates.as_ref()?.first()
}

/// Returns the size of the volumes in a StatefulSet.
pub(crate) fn storage(set: &StatefulSet) -> Option<String> {
    let requests = first_claim(set)?.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?;
    Some(requests.get("storage")?.0.clone())
}

/// Returns the class of the volumes in a StatefulSet, or `None` for the default class.
pub(crate) fn storage_class(set: &StatefulSet) -> Option<&str> {
    first_claim(set)?.spec.as_ref()?.storage_class_name.as_deref()
}

/// Returns the image from which the pods of a StatefulSet copy their agent.
pub(crate) fn agent_image(set: &StatefulSet) -> Option<&str> {
    set.metadata.annotation(AGENT_IMAGE).or_else(|| agent_of_pod(set.pod_spec()))
}

pub(crate) fn agent_of_pod(pod: &PodSpec) -> Option<&str> {
    let mut containers = pod.init_containers.iter().flatten();
    containers.find(|container| container.name == COPY_AGENT)?.image.as_deref()
}

/// Flag of the agent with the client endpoints of this Etcd and of the cluster that it joins.
pub(super) const SERVICE_ENDPOINTS: &str = "--service-endpoints";

/// Returns the image of etcd in a StatefulSet.
pub(crate) fn image(set: &StatefulSet) -> Option<&str> {
    let in_template = || etcd_container(set.pod_spec())?.image.as_deref();
    set.metadata.annotation(ETCD_IMAGE).or_else(in_template)
}

pub(crate) fn etcd_container(pod: &PodSpec) -> Option<&Container> {
    pod.containers.iter().find(|container| container.name == CONTAINER)
}

/// Finds what etcd's container has mounted at a path.
pub(crate) fn mount_at<'p>(pod: &'p PodSpec, path: &str) -> Option<&'p VolumeMount> {
    etcd_container(pod)?.volume_mounts.iter().flatten().find(|mount| mount.mount_path == path)
}

/// Returns the words of the command of etcd's container.
pub(super) fn command(pod: &PodSpec) -> impl Iterator<Item = &str> {
    let words = etcd_container(pod).and_then(|container| container.command.as_ref());
    words.into_iter().flatten().map(String::as_str)
}

/// Returns the client endpoints of the source cluster in a pod's command.
pub(crate) fn source_endpoints(pod: &PodSpec) -> Option<Vec<String>> {
    let endpoints = command(pod).skip_while(|word| *word != SERVICE_ENDPOINTS).nth(1)?;
    // The first endpoint is this Etcd's own client Service.
    Some(endpoints.split(',').skip(1).map(str::to_owned).collect())
}

/// Returns the revision of a StatefulSet's present template, once Kubernetes' StatefulSet
/// controller has seen that template.
pub(crate) fn current_revision(set: &StatefulSet) -> Option<&str> {
    let status = set.status.as_ref()?;
    if set.metadata.generation? != status.observed_generation? {
        return None;
    }
    status.update_revision.as_deref()
}
