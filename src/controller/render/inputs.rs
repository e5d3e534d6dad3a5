//! Reads back what was rendered into a StatefulSet.

use serde_json::Value;

use crate::controller::render::backup::is_of_store;
use crate::etcd::desired::{CONTAINER, COPY_AGENT};
use crate::etcd::raw::{at, items_of};

/// Annotations of the StatefulSet with the images as they were rendered. A webhook may rewrite those in the template.
pub(in crate::controller) const AGENT_IMAGE: &str = "etcd-warden.dev/agent-image";
pub(in crate::controller) const ETCD_IMAGE: &str = "etcd-warden.dev/etcd-image";

pub(in crate::controller) fn annotation<'v>(object: &'v Value, name: &str) -> Option<&'v str> {
    object.get("metadata")?.get("annotations")?.get(name)?.as_str()
}

/// Returns the size of the volumes in a StatefulSet.
pub(in crate::controller) fn storage(stateful_set: &Value) -> Option<String> {
    stateful_set
        .pointer("/spec/volumeClaimTemplates/0/spec/resources/requests/storage")?
        .as_str()
        .map(str::to_owned)
}

/// Returns the class of the volumes in a StatefulSet, unless it is the default one.
pub(in crate::controller) fn storage_class(stateful_set: &Value) -> Option<&str> {
    stateful_set.pointer("/spec/volumeClaimTemplates/0/spec/storageClassName")?.as_str()
}

/// Returns the image from which the pods of a StatefulSet copy their agent.
pub(in crate::controller) fn agent_image(stateful_set: &Value) -> Option<&str> {
    annotation(stateful_set, AGENT_IMAGE).or_else(|| agent_of_pod(at(stateful_set, "spec.template")))
}

pub(in crate::controller) fn agent_of_pod(pod: &Value) -> Option<&str> {
    items_of(at(pod, "spec.initContainers")).iter().find(|container| container["name"] == COPY_AGENT)?["image"].as_str()
}

/// Flag of the agent with the client endpoints of this Etcd and of the cluster that it joins.
pub(super) const SERVICE_ENDPOINTS: &str = "--service-endpoints";

/// Returns the image of etcd in a StatefulSet.
pub(in crate::controller) fn image(stateful_set: &Value) -> Option<&str> {
    annotation(stateful_set, ETCD_IMAGE).or_else(|| container(stateful_set)?.get("image")?.as_str())
}

/// Whether the container of etcd in a StatefulSet can read a backup.
pub(in crate::controller) fn can_restore(stateful_set: &Value) -> bool {
    let mounts = container(stateful_set).and_then(|container| container["volumeMounts"].as_array());
    mounts.is_some_and(|mounts| mounts.iter().any(|mount| is_of_store(&mount["mountPath"])))
}

fn container(stateful_set: &Value) -> Option<&Value> {
    let containers = stateful_set.pointer("/spec/template/spec/containers")?.as_array()?;
    containers.iter().find(|container| container["name"] == CONTAINER)
}

/// Returns the client endpoints of the source cluster that a StatefulSet passes to its pods.
pub(in crate::controller) fn source_endpoints(stateful_set: &Value) -> Option<Vec<String>> {
    let container = container(stateful_set)?;
    let command: Vec<&str> = container["command"].as_array()?.iter().filter_map(Value::as_str).collect();
    let at = command.iter().position(|word| *word == SERVICE_ENDPOINTS)?;
    Some(command.get(at + 1)?.split(',').skip(1).map(str::to_owned).collect())
}

/// Returns the revision of a StatefulSet's present template, once its controller has seen it.
pub(in crate::controller) fn current_revision(set: &Value) -> Option<&str> {
    let generation = set.pointer("/metadata/generation")?;
    let observed = set.pointer("/status/observedGeneration")?;
    set.pointer("/status/updateRevision")?.as_str().filter(|_| generation == observed)
}
