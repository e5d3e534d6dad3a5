//! Reads back what was rendered into a StatefulSet.

use serde_json::Value;

use crate::etcd::desired::{CONTAINER, COPY_AGENT};
use crate::etcd::raw::{at, items_of};

/// Annotations of the StatefulSet with the images as they were rendered. A webhook may rewrite the
/// images in the template.
pub(crate) const AGENT_IMAGE: &str = "etcd-warden.dev/agent-image";
pub(crate) const ETCD_IMAGE: &str = "etcd-warden.dev/etcd-image";

pub(crate) fn annotation<'v>(object: &'v Value, name: &str) -> Option<&'v str> {
    object.get("metadata")?.get("annotations")?.get(name)?.as_str()
}

/// Returns the size of the volumes in a StatefulSet.
pub(crate) fn storage(stateful_set: &Value) -> Option<String> {
    stateful_set
        .pointer("/spec/volumeClaimTemplates/0/spec/resources/requests/storage")?
        .as_str()
        .map(str::to_owned)
}

/// Returns the class of the volumes in a StatefulSet, or `None` for the default class.
pub(crate) fn storage_class(stateful_set: &Value) -> Option<&str> {
    stateful_set.pointer("/spec/volumeClaimTemplates/0/spec/storageClassName")?.as_str()
}

/// Returns the image from which the pods of a StatefulSet copy their agent.
pub(crate) fn agent_image(stateful_set: &Value) -> Option<&str> {
    annotation(stateful_set, AGENT_IMAGE)
        .or_else(|| agent_of_pod(at(stateful_set, "spec.template")))
}

pub(crate) fn agent_of_pod(pod: &Value) -> Option<&str> {
    named(at(pod, "spec.initContainers"), COPY_AGENT)["image"].as_str()
}

/// Flag of the agent with the client endpoints of this Etcd and of the cluster that it joins.
pub(super) const SERVICE_ENDPOINTS: &str = "--service-endpoints";

/// Returns the image of etcd in a StatefulSet.
pub(crate) fn image(stateful_set: &Value) -> Option<&str> {
    annotation(stateful_set, ETCD_IMAGE)
        .or_else(|| etcd_container(at(stateful_set, "spec.template"))["image"].as_str())
}

/// Returns the container of etcd in a pod or a template, or `null`.
pub(super) fn etcd_container(pod: &Value) -> &Value {
    named(at(pod, "spec.containers"), CONTAINER)
}

/// Returns the entry of a list that has this name, or `null`.
pub(super) fn named<'v>(list: &'v Value, name: &str) -> &'v Value {
    items_of(list).iter().find(|entry| entry["name"] == name).unwrap_or(&Value::Null)
}

/// Returns the words of the command of etcd's container.
pub(super) fn command(pod: &Value) -> impl Iterator<Item = &str> {
    items_of(&etcd_container(pod)["command"]).iter().filter_map(Value::as_str)
}

/// Returns the client endpoints of the source cluster that a StatefulSet passes to its pods.
pub(crate) fn source_endpoints(stateful_set: &Value) -> Option<Vec<String>> {
    let endpoints = command(at(stateful_set, "spec.template"))
        .skip_while(|word| *word != SERVICE_ENDPOINTS)
        .nth(1)?;
    Some(endpoints.split(',').skip(1).map(str::to_owned).collect())
}

/// Returns the revision of a StatefulSet's present template, once Kubernetes' StatefulSet
/// controller has seen that template.
pub(crate) fn current_revision(set: &Value) -> Option<&str> {
    let generation = set.pointer("/metadata/generation")?;
    let observed = set.pointer("/status/observedGeneration")?;
    if generation != observed {
        return None;
    }
    set.pointer("/status/updateRevision")?.as_str()
}
