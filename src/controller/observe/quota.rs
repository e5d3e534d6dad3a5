//! Counts what a pod takes of a `ResourceQuota`, in the way that Kubernetes does. A dry run can't
//! tell whether a pod's replacement fits, since the old pod still counts against the quota.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Container, PodSpec, ResourceQuota, ScopedResourceSelectorRequirement,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as KubernetesQuantity;

use crate::controller::typed::MetadataExt as _;
use crate::etcd::checks::Quantity;

/// Amounts in thousandths, by a quota's name for the resource, such as `requests.cpu`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct QuotaDemand(pub(super) BTreeMap<String, u64>);

impl<'a> FromIterator<(&'a str, &'a str)> for QuotaDemand {
    fn from_iter<I: IntoIterator<Item = (&'a str, &'a str)>>(all: I) -> Self {
        Self(all.into_iter().map(|(key, text)| (resource_name(key), amount(text))).collect())
    }
}

/// Returns the canonical name of a resource: to a quota, `cpu` and `requests.cpu` are the same.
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

fn entries(
    list: Option<&BTreeMap<String, KubernetesQuantity>>,
) -> impl Iterator<Item = (&str, &str)> {
    list.into_iter().flatten().map(|(name, size)| (name.as_str(), size.0.as_str()))
}

impl QuotaDemand {
    /// Returns the demand of a pod, or of a pod template: the sum of its containers and sidecars,
    /// or the peak while an init container runs, if that is higher.
    pub(crate) fn from_pod(pod: &PodSpec) -> Self {
        let mut running = Self::from_iter([("pods", "1")]);
        let mut peak = Self::default();
        for container in pod.init_containers.iter().flatten() {
            let with_container =
                running.clone().merge(&Self::from_container(container), u64::saturating_add);
            peak = peak.merge(&with_container, u64::max);
            let is_sidecar = container.restart_policy.as_deref() == Some("Always");
            if is_sidecar {
                running = with_container;
            }
        }

        for container in &pod.containers {
            running = running.merge(&Self::from_container(container), u64::saturating_add);
        }
        running.merge(&peak, u64::max)
    }

    /// Returns the demand of a container. With only a limit, it requests as much as the limit.
    fn from_container(container: &Container) -> Self {
        let Some(resources) = &container.resources else { return Self::default() };
        let mut amounts = BTreeMap::new();
        for (name, size) in entries(resources.limits.as_ref()) {
            amounts.insert(format!("limits.{name}"), amount(size));
            amounts.insert(format!("requests.{name}"), amount(size));
        }

        for (name, size) in entries(resources.requests.as_ref()) {
            amounts.insert(format!("requests.{name}"), amount(size));
        }
        Self(amounts)
    }

    pub(crate) fn get(&self, name: &str) -> u64 {
        self.0.get(name).copied().unwrap_or_default()
    }

    fn without(self, pods: &[&PodSpec]) -> Self {
        pods.iter().fold(self, |used, pod| used.merge(&Self::from_pod(pod), u64::saturating_sub))
    }

    /// Sets each resource that `other` has to `combine(own amount, other's amount)`.
    pub(super) fn merge(mut self, other: &Self, combine: fn(u64, u64) -> u64) -> Self {
        for (name, amount) in &other.0 {
            self.0.insert(name.clone(), combine(self.get(name), *amount));
        }
        self
    }
}

/// What a quota leaves of one resource.
pub(crate) struct QuotaRoom<'a> {
    pub(crate) quota: &'a str,
    pub(crate) resource: String,
    /// In thousandths.
    pub(crate) free: u64,
    /// Whether the quota applies to the next pods, and to no present pod.
    pub(super) is_new: bool,
}

/// Lists what the quotas leave for an admitted pod, once the pods in `gone` are deleted.
pub(crate) fn rooms<'a>(
    quotas: &'a [ResourceQuota],
    pod: &PodSpec,
    gone: &[&PodSpec],
) -> Vec<QuotaRoom<'a>> {
    let mut all = Vec::new();
    for quota in quotas.iter().filter(|quota| covers(quota, pod)) {
        let counted: Vec<&PodSpec> =
            gone.iter().copied().filter(|pod| covers(quota, pod)).collect();
        let Some(status) = &quota.status else { continue };
        let used: QuotaDemand = entries(status.used.as_ref()).collect();
        let used = used.without(&counted);

        // Each limit gets its own entry, since a quota may have both `cpu` and `requests.cpu`.
        all.extend(entries(status.hard.as_ref()).map(|(name, hard)| QuotaRoom {
            quota: quota.metadata.name(),
            free: amount(hard).saturating_sub(used.get(&resource_name(name))),
            resource: resource_name(name),
            is_new: counted.is_empty() && !gone.is_empty(),
        }));
    }

    all
}

/// Whether a quota's scopes match a member's pod, which has requests and no deadline.
fn covers(quota: &ResourceQuota, pod: &PodSpec) -> bool {
    let Some(spec) = &quota.spec else { return true };
    let mut terms = spec.scope_selector.iter().flat_map(|it| it.match_expressions.iter().flatten());
    spec.scopes.iter().flatten().all(|scope| matches_scope(pod, scope, None))
        && terms.all(|term| matches_scope(pod, &term.scope_name, Some(term)))
}

/// Whether a pod matches one scope. `term` is the scope selector's expression, or `None` for a plain
/// scope.
fn matches_scope(
    pod: &PodSpec,
    scope: &str,
    term: Option<&ScopedResourceSelectorRequirement>,
) -> bool {
    let class = pod.priority_class_name.as_ref();
    match (scope, term.map(|term| term.operator.as_str())) {
        ("PriorityClass", Some(operator @ ("In" | "NotIn"))) => {
            let mut values = term.into_iter().flat_map(|term| term.values.iter().flatten());
            values.any(|value| Some(value) == class) == (operator == "In")
        }
        ("PriorityClass", operator) => class.is_none() == (operator == Some("DoesNotExist")),
        ("CrossNamespacePodAffinity", _) => crosses_namespaces(pod),
        (scope, _) => matches!(scope, "NotTerminating" | "NotBestEffort"),
    }
}

/// Whether a term of a pod's affinity or anti-affinity names other namespaces.
fn crosses_namespaces(pod: &PodSpec) -> bool {
    let Some(affinity) = &pod.affinity else { return false };
    let attracting = affinity.pod_affinity.iter().map(|it| {
        (
            &it.required_during_scheduling_ignored_during_execution,
            &it.preferred_during_scheduling_ignored_during_execution,
        )
    });
    let repelling = affinity.pod_anti_affinity.iter().map(|it| {
        (
            &it.required_during_scheduling_ignored_during_execution,
            &it.preferred_during_scheduling_ignored_during_execution,
        )
    });

    let mut terms = attracting.chain(repelling).flat_map(|(required, preferred)| {
        let preferred = preferred.iter().flatten().map(|weighted| &weighted.pod_affinity_term);
        required.iter().flatten().chain(preferred)
    });
    terms.any(|term| {
        term.namespaces.iter().flatten().next().is_some() || term.namespace_selector.is_some()
    })
}

/// A quota's rejection of a pod, which names only the exceeded resources.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QuotaRejection {
    quota: String,
    pub(super) requested: QuotaDemand,
    used: QuotaDemand,
    limited: QuotaDemand,
}

impl QuotaRejection {
    /// Parses the API server's message. The API server has no structured form of the rejection.
    pub(crate) fn read(error: &str) -> Option<Self> {
        let (_, rest) = error.split_once("exceeded quota: ")?;
        let (quota, rest) = rest.split_once(", requested: ")?;
        let (requested, rest) = rest.split_once(", used: ")?;
        let (used, limited) = rest.split_once(", limited: ")?;
        let [requested, used, limited] = [requested, used, limited]
            .map(|list| list.split(',').filter_map(|entry| entry.split_once('=')).collect());
        Some(Self { quota: quota.to_owned(), requested, used, limited })
    }

    /// Lists what the rejecting quota leaves once the pods in `gone` are deleted. That quota may be
    /// defined outside the namespace, and so be missing from `quotas`. Its scopes are unknown then,
    /// and it is assumed to cover each pod.
    pub(super) fn rooms(&self, quotas: &[ResourceQuota], gone: &[&PodSpec]) -> Vec<QuotaRoom<'_>> {
        let known = quotas.iter().find(|quota| quota.metadata.name() == self.quota);
        let covered =
            gone.iter().copied().filter(|pod| known.is_none_or(|quota| covers(quota, pod)));
        let counted: Vec<&PodSpec> = covered.filter(|pod| self.may_include(pod)).collect();
        let used = self.used.clone().without(&counted);

        let rooms = self.limited.0.iter().map(|(resource, limit)| QuotaRoom {
            quota: &self.quota,
            resource: resource.clone(),
            free: limit.saturating_sub(used.get(resource)),
            is_new: counted.is_empty() && !gone.is_empty(),
        });
        rooms.collect()
    }

    /// Whether the used amounts are large enough to include a pod.
    fn may_include(&self, pod: &PodSpec) -> bool {
        let demand = QuotaDemand::from_pod(pod);
        self.used.0.iter().all(|(name, used)| demand.get(name) <= *used)
    }
}

/// The result of a pod's dry run that has found no error, except perhaps an exceeded quota.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum PodVerdict {
    /// The pod would be created in this form.
    Admitted(Box<PodSpec>),
    /// A quota rejects the pod, which may change when the replaced pod is gone.
    OverQuota(QuotaRejection),
    /// The controller has no permission to ask.
    Unknown,
}

/// Why a tried pod can't be created or started. `title` is the kind and name of a Secret or a
/// ConfigMap.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub(crate) enum TrialError {
    #[error("{title} doesn't exist")]
    MissingObject { title: String },
    #[error("{title} has no key {key}")]
    MissingKey { title: String, key: String },
    /// The API server has rejected the pod with this answer.
    #[error("in a dry run, {0}")]
    Rejected(String),
    /// A request to the API server has failed with this message.
    #[error("{0}")]
    RequestFailed(String),
}

/// The result of trying a pod.
pub(crate) type Trial = Result<PodVerdict, TrialError>;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::controller::sample::{to_pod_spec, to_typed};

    #[test]
    fn sidecars_add_up_and_other_init_containers_only_peak() {
        let container = |memory: &str, policy: &str| {
            json!({
                "restartPolicy": policy,
                "resources": {"limits": {"memory": memory}}
            })
        };
        for (init, expected) in [("1", 14_000), ("20", 24_000)] {
            let pod = json!({
                "spec": {
                    "initContainers": [container("4", "Always"), container(init, "")],
                    "containers": [container("10", "")]
                }
            });
            assert_eq!(QuotaDemand::from_pod(&to_pod_spec(&pod)).get("requests.memory"), expected);
        }
    }

    #[test]
    fn tighter_of_two_names_for_one_resource_counts() {
        let pod = json!({"spec": {"containers": []}});
        let quotas =
            [json!({"status": {"hard": {"cpu": "1", "requests.cpu": "5"}, "used": {"cpu": "0"}}})];
        let quotas = quotas.each_ref().map(to_typed);
        assert_eq!(
            rooms(&quotas, &to_pod_spec(&pod), &[]).iter().map(|room| room.free).min(),
            Some(1000)
        );
    }

    #[test]
    fn only_a_quota_with_a_matching_scope_counts() {
        let pod = json!({
            "spec": {
                "priorityClassName": "high",
                "containers": [{"resources": {"requests": {"cpu": "300m"}}}]
            }
        });
        let class = |operator: &str| {
            json!({
                "scopeSelector": {
                    "matchExpressions": [{
                        "scopeName": "PriorityClass",
                        "operator": operator,
                        "values": ["high"]
                    }]
                }
            })
        };
        for (spec, free) in [
            (json!({}), Some(400)),
            (json!({"scopes": ["BestEffort"]}), None),
            (class("In"), Some(400)),
            (class("NotIn"), None),
        ] {
            let quotas =
                [json!({"spec": spec, "status": {"hard": {"cpu": "1"}, "used": {"cpu": "900m"}}})];
            let (quotas, pod) = (quotas.each_ref().map(to_typed), to_pod_spec(&pod));
            assert_eq!(rooms(&quotas, &pod, &[&pod]).first().map(|room| room.free), free, "{spec}");
        }
    }
}
