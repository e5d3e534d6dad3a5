//! Resizes running pods in place. If a pod differs from the present template only in CPU and
//! memory, the containers are resized, and etcd doesn't restart.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Container, Pod as KubernetesPod, PodCondition};
use serde_json::{Value, json};

use super::node::condition;
use super::object::LiveObject;
use crate::controller::diff::contains;
use crate::controller::observe::{Observed, Pod};
use crate::controller::render::template_of;
use crate::controller::render::{POD_HASH, annotation};
use crate::controller::sync_error::SyncErrorCode;
use crate::controller::typed::{MetadataExt as _, PodLike as _};
use crate::etcd::checks::Quantity;
use crate::etcd::desired::RESIZABLE;

/// How long a node may take to resize a pod. The node may have no room, or the pod may use more
/// memory than the new limit. The pod is replaced after this time, perhaps on another node.
const RESIZE_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

/// The revision label of a pod during its resize. With its original label, the pod would count as
/// up to date if the spec were reverted meanwhile.
pub(crate) const RESIZING: &str = "resizing";

/// What a pod needs to match the present template.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Resize {
    /// The pod has to be replaced.
    Impossible,
    /// These containers need other resources. Each entry has a name and resources, in the form of a
    /// patch.
    Needed(Vec<Value>),
    /// The pod's node has yet to carry out the resize.
    UnderWay(String),
    /// The pod matches the template.
    Done,
}

/// A container's requests and limits, by keys such as `("limits", "cpu")`.
type Sizes<'a> = BTreeMap<(&'static str, &'static str), &'a str>;

/// Compares a pod of an earlier revision with the present template of its StatefulSet.
pub(crate) fn resize(observed: &Observed, pod: &Pod, set: &LiveObject) -> Resize {
    let Some(live) = &pod.outdated_object else { return Resize::Impossible };
    let Some(typed_set) = set.as_set() else { return Resize::Impossible };
    if pod.is_terminating || observed.inputs.write_error(SyncErrorCode::ResizeUnsupported).is_some()
    {
        return Resize::Impossible;
    }

    // A resize can't be followed if the kubelet reports no observed generation.
    let Some(seen_generation) = live.status.as_ref().and_then(|status| status.observed_generation)
    else {
        return Resize::Impossible;
    };
    if !differs_in_resources_alone(template_of(set.json()), &live.to_json()) {
        return Resize::Impossible;
    }

    let mut needed = Vec::new();
    for container in &typed_set.pod_spec().containers {
        let name = &container.name;
        let Some(running) = live.pod_spec().containers.iter().find(|other| other.name == *name)
        else {
            return Resize::Impossible;
        };

        let wanted = sizes(container);
        let present = sizes(running);

        // A resize can't remove a request or a limit, so that takes a new pod. But if a LimitRange
        // has added values to the pod, a new pod would get them too.
        let has_defaults = live.metadata.annotation("kubernetes.io/limit-ranger").is_some();
        if !has_defaults && present.keys().any(|size| !wanted.contains_key(size)) {
            return Resize::Impossible;
        }

        if !has_all_sizes(&present, &wanted) {
            needed.push(json!({"name": name, "resources": resources(&wanted)}));
        }
    }

    if needed.is_empty() {
        progress(live, seen_generation, observed.inputs.now)
    } else {
        Resize::Needed(needed)
    }
}

/// Whether the node of a ready pod has yet to resize the pod.
pub(crate) fn is_being_resized(observed: &Observed, pod: &Pod) -> bool {
    if !pod.is_ready || pod.revision != RESIZING {
        return false;
    }
    let Some(set) = observed.inputs.stateful_set() else { return false };
    matches!(resize(observed, pod, set), Resize::UnderWay(_))
}

/// Whether the pod has all fields of the template, except for CPU and memory. These fields include
/// the annotation [`POD_HASH`], a hash of the rendered template. So a field that the controller
/// doesn't render any more is a difference too.
fn differs_in_resources_alone(template: &Value, live: &Value) -> bool {
    /// The fields of a container that aren't compared, since webhooks often rewrite them in a pod.
    /// `POD_HASH` still covers all of them except `resources`.
    const REWRITTEN: [&str; 6] = [
        "resources",
        "image",
        "imagePullPolicy",
        "livenessProbe",
        "readinessProbe",
        "startupProbe",
    ];

    let mut wanted = template.clone();
    // Compare only annotations and labels: a template has no creation time, for example.
    if let Some(metadata) = wanted.pointer_mut("/metadata").and_then(Value::as_object_mut) {
        metadata.retain(|name, _| ["annotations", "labels"].contains(&name.as_str()));
    }

    for list in ["/spec/containers", "/spec/initContainers"] {
        let containers = wanted.pointer_mut(list).and_then(Value::as_array_mut);
        for container in containers.into_iter().flatten().filter_map(Value::as_object_mut) {
            container.retain(|field, _| !REWRITTEN.contains(&field.as_str()));
        }
    }
    annotation(template, POD_HASH).is_some() && contains(live, &wanted)
}

/// Returns CPU and memory of a container. A container with only a limit requests as much as the
/// limit. The API server derives that request only when it creates a pod.
fn sizes(container: &Container) -> Sizes<'_> {
    let mut sizes = Sizes::new();
    let Some(resources) = &container.resources else { return sizes };
    for name in RESIZABLE {
        let [request, limit] = [&resources.requests, &resources.limits]
            .map(|all| Some(all.as_ref()?.get(name)?.0.as_str()));
        sizes.extend(limit.map(|size| (("limits", name), size)));
        sizes.extend(request.or(limit).map(|size| (("requests", name), size)));
    }
    sizes
}

fn has_all_sizes(present: &Sizes<'_>, wanted: &Sizes<'_>) -> bool {
    wanted.iter().all(|(key, wanted)| {
        present.get(key).is_some_and(|present| Quantity::read(present) == Quantity::read(wanted))
    })
}

fn resources(sizes: &Sizes<'_>) -> Value {
    json!({"requests": sizes_of_kind(sizes, "requests"), "limits": sizes_of_kind(sizes, "limits")})
}

fn sizes_of_kind(sizes: &Sizes<'_>, wanted: &str) -> Value {
    let sizes = sizes.iter().filter(|((kind, _), _)| *kind == wanted);
    sizes.map(|((_, name), size)| ((*name).to_owned(), Value::from(*size))).collect()
}

fn is_late(condition: &PodCondition, now: Timestamp) -> bool {
    let since = condition.last_transition_time.as_ref().map(|time| time.0);
    since.is_some_and(|since| now.duration_since(since) > RESIZE_TIMEOUT)
}

/// Returns how far the node is with a resize. `seen_generation` is the pod's generation that the
/// node has observed.
fn progress(live: &KubernetesPod, seen_generation: i64, now: Timestamp) -> Resize {
    let find = |kind| condition(live, kind, "True");
    let generation = live.metadata.generation;

    match find("PodResizePending").or_else(|| find("PodResizeInProgress")) {
        Some(condition)
            if condition.reason.as_deref() == Some("Infeasible") || is_late(condition, now) =>
        {
            Resize::Impossible
        }
        Some(condition) => Resize::UnderWay(condition.message.clone().unwrap_or_default()),
        None if generation.is_some_and(|generation| seen_generation < generation) => {
            Resize::UnderWay(String::new())
        }
        None => Resize::Done,
    }
}
