//! What a pod takes of a `ResourceQuota`, as Kubernetes counts it. A dry run can't tell whether a successor fits, since the pod that
//! it replaces still counts.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::etcd::checks::Quantity;
use crate::etcd::raw::{at, items_of};

/// Amounts in thousandths, by the name that a quota has for them, such as `requests.cpu`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::controller) struct Demand(pub(super) BTreeMap<String, u64>);

impl<'a> FromIterator<(&'a str, &'a str)> for Demand {
    fn from_iter<I: IntoIterator<Item = (&'a str, &'a str)>>(all: I) -> Self {
        Self(all.into_iter().map(|(key, text)| (resource_name(key), amount(text))).collect())
    }
}

/// Returns the one name of a resource for which quotas have two.
fn resource_name(name: &str) -> String {
    match name {
        "cpu" | "memory" | "ephemeral-storage" => format!("requests.{name}"),
        "count/pods" => "pods".to_owned(),
        _ => name.to_owned(),
    }
}

fn amount(text: &str) -> u64 {
    Quantity::read(text).and_then(Quantity::thousandths).unwrap_or_default()
}

fn entries(list: &Value) -> impl Iterator<Item = (&str, &str)> {
    list.as_object().into_iter().flatten().filter_map(|(name, size)| Some((name.as_str(), size.as_str()?)))
}

impl Demand {
    /// Returns that of a pod, or of its template.
    pub(in crate::controller) fn from_pod(pod: &Value) -> Self {
        let mut running = Self::from_iter([("pods", "1")]);
        let mut peak = Self::default();
        for container in items_of(at(pod, "spec.initContainers")) {
            let with_it = running.clone().merge(&Self::of_container(container), u64::saturating_add);
            peak = peak.merge(&with_it, u64::max);
            if at(container, "restartPolicy") == "Always" {
                running = with_it;
            }
        }

        for container in items_of(at(pod, "spec.containers")) {
            running = running.merge(&Self::of_container(container), u64::saturating_add);
        }
        running.merge(&peak, u64::max)
    }

    /// A container with only a limit requests as much.
    fn of_container(container: &Value) -> Self {
        let mut amounts = BTreeMap::new();
        for (name, size) in entries(at(container, "resources.limits")) {
            amounts.insert(format!("limits.{name}"), amount(size));
            amounts.insert(format!("requests.{name}"), amount(size));
        }

        for (name, size) in entries(at(container, "resources.requests")) {
            amounts.insert(format!("requests.{name}"), amount(size));
        }
        Self(amounts)
    }

    pub(in crate::controller) fn get(&self, name: &str) -> u64 {
        self.0.get(name).copied().unwrap_or_default()
    }

    fn without(self, pods: &[&Value]) -> Self {
        pods.iter().fold(self, |used, pod| used.merge(&Self::from_pod(pod), u64::saturating_sub))
    }

    pub(super) fn merge(mut self, other: &Self, both: fn(u64, u64) -> u64) -> Self {
        for (name, amount) in &other.0 {
            self.0.insert(name.clone(), both(self.get(name), *amount));
        }
        self
    }
}

/// What a quota leaves of one resource.
pub(in crate::controller) struct Room<'a> {
    pub(in crate::controller) quota: &'a str,
    pub(in crate::controller) resource: String,
    /// In thousandths.
    pub(in crate::controller) free: u64,
    /// Whether the quota applies to the next pods, and to none of the present ones.
    pub(super) is_new: bool,
}

/// Lists what the quotas leave for a pod as admission has changed it, once these pods are gone.
pub(in crate::controller) fn rooms<'a>(quotas: &'a [Value], pod: &Value, gone: &[&Value]) -> Vec<Room<'a>> {
    let mut all = Vec::new();
    for quota in quotas.iter().filter(|quota| covers(quota, pod)) {
        let counted: Vec<&Value> = gone.iter().copied().filter(|pod| covers(quota, pod)).collect();
        let used: Demand = entries(at(quota, "status.used")).collect();
        let used = used.without(&counted);

        // A quota may limit one resource under both of its names.
        all.extend(entries(at(quota, "status.hard")).map(|(name, hard)| Room {
            quota: name_of(quota),
            free: amount(hard).saturating_sub(used.get(&resource_name(name))),
            resource: resource_name(name),
            is_new: counted.is_empty() && !gone.is_empty(),
        }));
    }

    all
}

fn name_of(quota: &Value) -> &str {
    at(quota, "metadata.name").as_str().unwrap_or_default()
}

/// Whether a quota's scopes match a member's pod, which has requests and no deadline.
fn covers(quota: &Value, pod: &Value) -> bool {
    let class = at(pod, "spec.priorityClassName");
    let matches = |scope: &Value, term: &Value| match (scope.as_str(), at(term, "operator").as_str()) {
        (Some("PriorityClass"), Some(operator @ ("In" | "NotIn"))) => {
            items_of(at(term, "values")).contains(class) == (operator == "In")
        }
        (Some("PriorityClass"), operator) => class.is_null() == (operator == Some("DoesNotExist")),
        (Some("CrossNamespacePodAffinity"), _) => crosses_namespaces(pod),
        (scope, _) => matches!(scope, Some("NotTerminating" | "NotBestEffort")),
    };

    let scopes = items_of(at(quota, "spec.scopes"));
    let terms = items_of(at(quota, "spec.scopeSelector.matchExpressions"));
    scopes.iter().all(|scope| matches(scope, &Value::Null))
        && terms.iter().all(|term| matches(at(term, "scopeName"), term))
}

/// Whether a term of a pod's affinity or anti-affinity names other namespaces.
fn crosses_namespaces(pod: &Value) -> bool {
    ["spec.affinity.podAffinity", "spec.affinity.podAntiAffinity"].iter().any(|path| {
        let required = items_of(at(at(pod, path), "requiredDuringSchedulingIgnoredDuringExecution"));
        let preferred = items_of(at(at(pod, path), "preferredDuringSchedulingIgnoredDuringExecution"));
        let mut terms =
            required.iter().chain(preferred.iter().map(|weighted| at(weighted, "podAffinityTerm")));
        terms.any(|term| {
            !items_of(at(term, "namespaces")).is_empty() || !at(term, "namespaceSelector").is_null()
        })
    })
}

/// A quota's rejection of a pod. It has only the resources that are exceeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::controller) struct Rejection {
    quota: String,
    pub(super) requested: Demand,
    used: Demand,
    limited: Demand,
}

impl Rejection {
    /// Reads the API server's message, which is the only form that it has.
    pub(in crate::controller) fn read(error: &str) -> Option<Self> {
        let (_, rest) = error.split_once("exceeded quota: ")?;
        let (quota, rest) = rest.split_once(", requested: ")?;
        let (requested, rest) = rest.split_once(", used: ")?;
        let (used, limited) = rest.split_once(", limited: ")?;
        let [requested, used, limited] = [requested, used, limited]
            .map(|list| list.split(',').filter_map(|entry| entry.split_once('=')).collect());
        Some(Self { quota: quota.to_owned(), requested, used, limited })
    }

    /// Lists what the quota leaves once these pods are gone. It may be no object of the namespace.
    pub(super) fn rooms(&self, quotas: &[Value], gone: &[&Value]) -> Vec<Room<'_>> {
        let known = quotas.iter().find(|quota| name_of(quota) == self.quota);
        let is_counted = |pod: &&Value| {
            let fits = |(name, used): (&String, &u64)| Demand::from_pod(pod).get(name) <= *used;
            known.is_none_or(|quota| covers(quota, pod)) && self.used.0.iter().all(fits)
        };
        let counted: Vec<&Value> = gone.iter().copied().filter(is_counted).collect();
        let used = self.used.clone().without(&counted);
        let room = |(resource, limit): (&String, &u64)| Room {
            quota: &self.quota,
            resource: resource.clone(),
            free: limit.saturating_sub(used.get(resource)),
            is_new: counted.is_empty() && !gone.is_empty(),
        };
        self.limited.0.iter().map(room).collect()
    }
}

/// What the API server has said about a pod that nothing but a quota hinders.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::controller) enum Verdict {
    /// It would be created like this.
    Admitted(Value),
    /// That may change when the pod that it replaces is gone.
    OverQuota(Rejection),
    /// The controller has no permission to ask.
    Unknown,
}

/// The result of trying a pod. The error says why it can't be created or started.
pub(in crate::controller) type Trial = Result<Verdict, String>;

/// Writes bytes as a quantity, in the largest unit that is exact.
pub(in crate::controller) fn quantity(bytes: u64) -> String {
    for (bits, unit) in [(30, "Gi"), (20, "Mi"), (10, "Ki")] {
        if bytes.trailing_zeros() >= bits {
            return format!("{}{unit}", bytes >> bits);
        }
    }
    bytes.to_string()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn sidecars_add_up_and_other_init_containers_only_peak() {
        let container = |memory: &str, policy: &str| json!({"restartPolicy": policy, "resources": {"limits": {"memory": memory}}});
        for (init, expected) in [("1", 14_000), ("20", 24_000)] {
            let pod = json!({"spec": {"initContainers": [container("4", "Always"), container(init, "")], "containers": [container("10", "")]}});
            assert_eq!(Demand::from_pod(&pod).get("requests.memory"), expected);
        }
    }

    #[test]
    fn tighter_of_two_names_for_one_resource_counts() {
        let pod = json!({"spec": {"containers": []}});
        let quotas = [json!({"status": {"hard": {"cpu": "1", "requests.cpu": "5"}, "used": {"cpu": "0"}}})];
        assert_eq!(rooms(&quotas, &pod, &[]).iter().map(|room| room.free).min(), Some(1000));
    }

    #[test]
    fn only_a_quota_with_a_matching_scope_counts() {
        let pod = json!({"spec": {"priorityClassName": "high", "containers": [{"resources": {"requests": {"cpu": "300m"}}}]}});
        let class = |operator: &str| json!({"scopeSelector": {"matchExpressions": [{"scopeName": "PriorityClass", "operator": operator, "values": ["high"]}]}});
        for (spec, free) in [
            (json!({}), Some(400)),
            (json!({"scopes": ["BestEffort"]}), None),
            (class("In"), Some(400)),
            (class("NotIn"), None),
        ] {
            let quotas = [json!({"spec": spec, "status": {"hard": {"cpu": "1"}, "used": {"cpu": "900m"}}})];
            assert_eq!(rooms(&quotas, &pod, &[&pod]).first().map(|room| room.free), free, "{spec}");
        }
    }
}
