//! CPU and memory of a pod that runs: if a pod differs from the present template in nothing else, its containers are resized, and
//! etcd doesn't restart.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::condition::Condition;
use crate::controller::diff::contains;
use crate::controller::observe::{Derived, Pod};
use crate::controller::problem::ProblemCode;
use crate::controller::render::{POD_HASH, annotation};
use crate::etcd::checks::Quantity;
use crate::etcd::desired::RESIZABLE;

/// How long a pod's node may take: it may have no room, or the pod uses more memory than it is to have. The pod is replaced
/// then, perhaps on another node.
const WAITS_FOR_NODE: SignedDuration = SignedDuration::from_mins(5);

/// Marks a pod that gets other resources. If the spec goes back to the revision that it was created from, the pod must not count as
/// updated.
pub(in crate::controller) const RESIZING: &str = "resizing";

/// What it takes until a pod is as the present template wants it.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::controller) enum Resize {
    /// Another pod.
    Impossible,
    /// Other resources of these containers: a list of their names and resources, as a patch has them.
    Needed(Vec<Value>),
    /// Its node has still to carry that out.
    UnderWay(String),
    /// Nothing any more.
    Done,
}

/// Requests and limits, by kind and name.
type Sizes<'a> = BTreeMap<(&'static str, &'static str), &'a str>;

/// Compares a pod of an earlier revision with the present template of its StatefulSet.
pub(in crate::controller) fn resize(observed: &Derived, pod: &Pod, set: &Value) -> Resize {
    let Some(live) = &pod.outdated else { return Resize::Impossible };
    let Some(template) = set.pointer("/spec/template") else { return Resize::Impossible };
    if pod.is_terminating || observed.failure(ProblemCode::ResizeUnsupported).is_some() {
        return Resize::Impossible;
    }

    // A kubelet that doesn't say what it has seen can't be followed.
    let Some(seen) = live.pointer("/status/observedGeneration").and_then(Value::as_i64) else {
        return Resize::Impossible;
    };
    if !differs_in_resources_alone(template, live) {
        return Resize::Impossible;
    }

    let mut needed = Vec::new();
    for container in containers(template) {
        let name = container.get("name");
        let Some(present) = containers(live).find(|live| live.get("name") == name) else {
            return Resize::Impossible;
        };

        let wanted = sizes(container);
        let present = sizes(present);

        // A request or a limit can't be removed. One that a LimitRange has added would be added again.
        let has_defaults = annotation(live, "kubernetes.io/limit-ranger").is_some();
        if !has_defaults && present.keys().any(|size| !wanted.contains_key(size)) {
            return Resize::Impossible;
        }

        let is_same = |(size, wanted): (_, &&str)| {
            present.get(size).is_some_and(|present| Quantity::read(present) == Quantity::read(wanted))
        };
        if !wanted.iter().all(is_same) {
            needed.push(json!({"name": name, "resources": resources(&wanted)}));
        }
    }

    if needed.is_empty() { progress(live, seen, observed.now) } else { Resize::Needed(needed) }
}

/// Whether the node of a ready pod has still to give it other resources.
pub(in crate::controller) fn is_being_resized(observed: &Derived, pod: &Pod) -> bool {
    if !pod.is_ready || pod.revision != RESIZING {
        return false;
    }
    let Some(set) = observed.stateful_set() else { return false };
    matches!(resize(observed, pod, &set.object), Resize::UnderWay(_))
}

/// Whether the pod has everything else in the template. What the controller doesn't render any more shows in the hash, and what
/// others have added to the template has to be there, too.
fn differs_in_resources_alone(template: &Value, live: &Value) -> bool {
    /// Webhooks often rewrite these in a pod. The hash covers all but the resources.
    const REWRITTEN: [&str; 6] =
        ["resources", "image", "imagePullPolicy", "livenessProbe", "readinessProbe", "startupProbe"];

    let mut wanted = template.clone();
    // The pod has a time there, and the template has none.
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

fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    pod.pointer("/spec/containers").and_then(Value::as_array).into_iter().flatten()
}

/// Returns CPU and memory of a container. One with only a limit requests as much: the API server derives that only when it
/// creates a pod.
fn sizes(container: &Value) -> Sizes<'_> {
    let size = |kind: &str, name: &str| container.get("resources")?.get(kind)?.get(name)?.as_str();
    let mut sizes = Sizes::new();
    for name in RESIZABLE {
        let limit = size("limits", name);
        sizes.extend(limit.map(|size| (("limits", name), size)));
        sizes.extend(size("requests", name).or(limit).map(|size| (("requests", name), size)));
    }
    sizes
}

fn resources(sizes: &Sizes<'_>) -> Value {
    let of = |wanted: &str| -> Value {
        let sizes = sizes.iter().filter(|((kind, _), _)| *kind == wanted);
        sizes.map(|((_, name), size)| ((*name).to_owned(), Value::from(*size))).collect()
    };
    json!({"requests": of("requests"), "limits": of("limits")})
}

/// Returns how far a pod's node is, which has seen this generation of the pod.
fn progress(live: &Value, seen: i64, now: Timestamp) -> Resize {
    let find = |kind| Condition::find(live, kind).filter(Condition::is_true);
    let is_late = |condition: &Condition<'_>| {
        let since = condition.last_transition_time.and_then(|time| time.parse().ok());
        since.is_some_and(|since| now.duration_since(since) > WAITS_FOR_NODE)
    };
    let generation = live.pointer("/metadata/generation").and_then(Value::as_i64);

    match find("PodResizePending").or_else(|| find("PodResizeInProgress")) {
        Some(condition) if condition.reason == Some("Infeasible") || is_late(&condition) => {
            Resize::Impossible
        }
        Some(condition) => Resize::UnderWay(condition.message.unwrap_or_default().to_owned()),
        None if generation.is_some_and(|generation| seen < generation) => Resize::UnderWay(String::new()),
        None => Resize::Done,
    }
}
