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
        let name = |name: &str| match name {
            "cpu" | "memory" | "ephemeral-storage" => format!("requests.{name}"),
            "count/pods" => "pods".to_owned(),
            _ => name.to_owned(),
        };
        let amount = |text| Quantity::read(text).and_then(Quantity::thousandths).unwrap_or_default();
        Self(all.into_iter().map(|(key, text)| (name(key), amount(text))).collect())
    }
}

fn entries(list: &Value) -> impl Iterator<Item = (&str, &str)> {
    list.as_object().into_iter().flatten().filter_map(|(name, size)| Some((name.as_str(), size.as_str()?)))
}

impl Demand {
    /// Returns that of a pod, or of its template.
    pub(in crate::controller) fn of(pod: &Value) -> Self {
        let (mut running, mut peak) = (Self::from_iter([("pods", "1")]), Self::default());
        for container in items_of(at(pod, "spec.initContainers")) {
            let with_it = running.clone().merge(&Self::of_container(container), u64::saturating_add);
            peak = peak.merge(&with_it, u64::max);
            if at(container, "restartPolicy") == "Always" {
                running = with_it;
            }
        }
        let containers = items_of(at(pod, "spec.containers")).iter().map(Self::of_container);
        containers.fold(running, |sum, one| sum.merge(&one, u64::saturating_add)).merge(&peak, u64::max)
    }

    /// A container with only a limit requests as much.
    fn of_container(container: &Value) -> Self {
        let all = [("limits", "limits"), ("requests", "limits"), ("requests", "requests")]
            .into_iter()
            .flat_map(|(kind, from)| {
                entries(at(at(container, "resources"), from))
                    .map(move |(name, size)| (format!("{kind}.{name}"), size))
            });
        all.collect::<Vec<_>>().iter().map(|(name, size)| (name.as_str(), *size)).collect()
    }

    pub(in crate::controller) fn get(&self, name: &str) -> u64 {
        self.0.get(name).copied().unwrap_or_default()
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
}

/// Lists what the quotas leave for pods of a template, once these pods are gone.
pub(in crate::controller) fn rooms<'a>(
    quotas: &'a [Value],
    template: &Value,
    gone: &[&Value],
) -> Vec<Room<'a>> {
    let mut all = Vec::new();
    for quota in quotas.iter().filter(|quota| covers(quota, template)) {
        let [hard, used]: [Demand; 2] =
            ["status.hard", "status.used"].map(|path| entries(at(quota, path)).collect());
        let counted = gone.iter().filter(|pod| covers(quota, pod));
        let used = counted.fold(used, |used, pod| used.merge(&Demand::of(pod), u64::saturating_sub));
        let quota = at(quota, "metadata.name").as_str().unwrap_or_default();
        all.extend(hard.0.into_iter().map(|(resource, hard)| Room {
            quota,
            free: hard.saturating_sub(used.get(&resource)),
            resource,
        }));
    }
    all
}

/// Whether a quota's scopes match a member's pod, which has requests and no deadline.
fn covers(quota: &Value, pod: &Value) -> bool {
    let class = at(pod, "spec.priorityClassName");
    let matches = |scope: &Value, term: &Value| match (scope.as_str(), at(term, "operator").as_str()) {
        (Some("PriorityClass"), Some(operator @ ("In" | "NotIn"))) => {
            items_of(at(term, "values")).contains(class) == (operator == "In")
        }
        (Some("PriorityClass"), operator) => class.is_null() == (operator == Some("DoesNotExist")),
        (scope, _) => matches!(scope, Some("NotTerminating" | "NotBestEffort")),
    };
    items_of(at(quota, "spec.scopes")).iter().all(|scope| matches(scope, &Value::Null))
        && items_of(at(quota, "spec.scopeSelector.matchExpressions"))
            .iter()
            .all(|term| matches(at(term, "scopeName"), term))
}

/// The result of trying a pod: what it is known to take, or why it can't be created or started.
pub(in crate::controller) type Trial = Result<Demand, String>;

/// Writes bytes as a quantity, in the largest unit that is exact.
pub(in crate::controller) fn quantity(bytes: u64) -> String {
    let unit =
        [(30, "Gi"), (20, "Mi"), (10, "Ki")].into_iter().find(|(bits, _)| bytes.trailing_zeros() >= *bits);
    unit.map_or_else(|| bytes.to_string(), |(bits, name)| format!("{}{name}", bytes >> bits))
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
            assert_eq!(Demand::of(&pod).get("requests.memory"), expected);
        }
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
