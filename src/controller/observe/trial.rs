//! Checks whether a pod could be created from a template: by a dry run, by the objects that the pod
//! refers to, and by the namespace's quotas.
//!
//! The checks here only read the results in `Inputs::trials`. A template without a result passes.
//! `reconcile` then runs its trial, and decides again before it writes anything.
//!
//! A template that fails isn't applied, so a member that is evicted meanwhile still returns.

use k8s_openapi::api::core::v1::{PodSpec, PodTemplateSpec};
use serde::Deserialize;
use serde_json::{Value, json};

use super::inputs::Inputs;
use super::object::LiveObject;
use super::quota::{PodVerdict, QuotaDemand, QuotaRoom, TrialError, rooms};
use crate::controller::etcd::Etcd;
use crate::controller::kind::{Kind, Resource};
use crate::controller::render::{claim_name, claim_template};
use crate::controller::safeguard::Safeguard;
use crate::controller::typed::PodLike as _;
use crate::etcd::raw::{at, items_of};
use crate::etcd::space::quantity;

/// Returns the pod that the StatefulSet would create from a template, under a name that no member
/// has.
pub(crate) fn trial_pod(etcd: &Etcd, set: &LiveObject, template: &Value) -> Value {
    let name = &etcd.name;
    let first = etcd.pod_name(0);
    let data = json!({
        "name": claim_template(etcd),
        "persistentVolumeClaim": {"claimName": claim_name(etcd, &first)}
    });
    let volumes: Vec<&Value> =
        items_of(at(template, "spec.volumes")).iter().chain([&data]).collect();
    let owner = json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "name": name,
        "uid": set.uid,
        "controller": true
    });

    let mut pod = template.clone();
    let own = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": format!("{name}-dry-run"), "ownerReferences": [owner]},
        "spec": {"volumes": volumes, "hostname": first, "subdomain": format!("{name}-peer")},
    });
    json_patch::merge(&mut pod, &own);
    pod
}

/// A Secret or a ConfigMap without which a pod can't start, with the required keys.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PodReference<'a> {
    pub(crate) resource: Resource,
    pub(crate) name: &'a str,
    pub(crate) keys: Vec<&'a str>,
}

/// What the volume sources, projections and key selectors of Secrets and `ConfigMaps` share.
#[derive(Deserialize)]
struct ReferenceSource<'a> {
    #[serde(alias = "secretName")]
    name: &'a str,
    optional: Option<bool>,
    key: Option<&'a str>,
    items: Option<Vec<MountedKey<'a>>>,
}

#[derive(Deserialize)]
struct MountedKey<'a> {
    key: &'a str,
}

/// Lists the required Secrets and `ConfigMaps` in the volumes and variables of a pod's spec.
pub(crate) fn references(value: &Value) -> Vec<PodReference<'_>> {
    let mut all: Vec<PodReference<'_>> = items_of(value).iter().flat_map(references).collect();
    for (field, source) in value.as_object().into_iter().flatten() {
        let resource = match field.as_str() {
            "secret" | "secretKeyRef" | "secretRef" => Resource::Secret,
            "configMap" | "configMapKeyRef" | "configMapRef" => Resource::Object(Kind::ConfigMap),
            _ => {
                all.extend(references(source));
                continue;
            }
        };

        if let Ok(source) = ReferenceSource::deserialize(source)
            && source.optional != Some(true)
        {
            let items = source.items.into_iter().flatten().map(|item| item.key);
            let keys = items.chain(source.key).collect();
            all.push(PodReference { resource, name: source.name, keys });
        }
    }

    all
}

/// Why a pod couldn't be created or started.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum PodBlocker {
    #[error("the StatefulSet {name} is being deleted, and is created again once it is gone")]
    TerminatingSet { name: String, finalizers: Vec<String> },
    /// The dry run has failed, or the pod refers to a Secret, a ConfigMap or a key that is missing.
    #[error(transparent)]
    FailedTrial(TrialError),
    #[error("the ResourceQuota {quota} lacks {lack} of {resource}")]
    OverQuota { quota: String, resource: String, lack: String },
}

/// A pod must stay, because its successor couldn't start.
#[derive(Debug)]
pub(crate) struct NoSuccessor {
    pub(crate) pod: String,
    pub(crate) blocker: PodBlocker,
}

impl Inputs {
    /// Lists the specs of the pods, with what admission has added.
    pub(crate) fn pod_specs(&self) -> Vec<&PodSpec> {
        self.pods.iter().map(|pod| pod.whole.pod_spec()).collect()
    }

    /// Checks that the present template can give a member its next pod, once the pod with this name
    /// is gone.
    pub(crate) fn check_successor(&self, pod: &str) -> Result<(), PodBlocker> {
        self.check_set_stays()?;
        let Some(template) = self.template() else { return Ok(()) };
        let gone: Vec<&PodSpec> = self
            .pods
            .iter()
            .filter(|other| other.name == pod)
            .map(|gone| gone.whole.pod_spec())
            .collect();
        self.check_pods(template, &gone, 1, &QuotaDemand::default())
    }

    /// Checks that the StatefulSet isn't being deleted. A terminating StatefulSet creates no pods,
    /// and can't be replaced yet.
    pub(crate) fn check_set_stays(&self) -> Result<(), PodBlocker> {
        let Some(set) = self.stateful_set().filter(|set| set.is_terminating) else { return Ok(()) };

        Err(PodBlocker::TerminatingSet {
            name: set.name.clone(),
            finalizers: set.metadata().finalizers.clone().unwrap_or_default(),
        })
    }

    /// Checks that a pod which is about to be deleted can have a successor.
    pub(crate) fn check_deletion(&self, pod: &str) -> Result<(), NoSuccessor> {
        self.check_successor(pod).map_err(|blocker| NoSuccessor { pod: pod.to_owned(), blocker })
    }

    /// Checks that all members can get pods of another template. A quota that is exceeded already
    /// is no reason to refuse a template that demands no more than the present template.
    pub(crate) fn check_template(&self, template: &Value) -> Result<(), PodBlocker> {
        let present = self.template_spec().map_or_default(|present| self.estimate(present));
        let count = self.pods.len().max(self.etcd.status.members.len());
        self.check_pods(template, &self.pod_specs(), count, &present)
    }

    /// Checks that `count` pods of a template can be created once the pods in `gone` are deleted.
    /// A quota that the present pods are under already may lack room, as long as a new pod demands
    /// no more than `tolerated`.
    fn check_pods(
        &self,
        template: &Value,
        gone: &[&PodSpec],
        count: usize,
        tolerated: &QuotaDemand,
    ) -> Result<(), PodBlocker> {
        if !Safeguard::TrySuccessor.is_on() {
            return Ok(());
        }

        let tried = self.trials.iter().find(|(tried, _)| tried == template);
        let Some((_, trial)) = tried else { return Ok(()) };
        let verdict = trial.as_ref().map_err(|why| PodBlocker::FailedTrial(why.clone()))?;
        let template = PodTemplateSpec::deserialize(template)
            .map_err(|why| PodBlocker::FailedTrial(TrialError::Rejected(why.to_string())))?;
        let template = template.pod_spec();
        let (tried_demand, rooms) = match verdict {
            PodVerdict::Admitted(pod) => {
                (QuotaDemand::from_pod(pod), rooms(&self.quotas, pod, gone))
            }
            PodVerdict::Unknown => (QuotaDemand::default(), self.expected_rooms(template, gone)),
            PodVerdict::OverQuota(rejection) => {
                // The API server names only the first quota that is exceeded.
                let mut rooms = rejection.rooms(&self.quotas, gone);
                rooms.extend(self.expected_rooms(template, gone));
                (rejection.requested.clone(), rooms)
            }
        };

        // The amounts that the trial has shown replace the estimated ones.
        let demand = self.estimate(template).merge(&tried_demand, |_, tried| tried);
        for QuotaRoom { quota, resource, free, is_new } in rooms {
            let needed = demand.get(&resource).saturating_mul(count as u64);
            if needed > free && (is_new || demand.get(&resource) > tolerated.get(&resource)) {
                // Amounts are in thousandths.
                let lack = needed - free;
                let lack = if lack.is_multiple_of(1000) {
                    quantity(lack / 1000)
                } else {
                    format!("{lack}m")
                };
                return Err(PodBlocker::OverQuota { quota: quota.to_owned(), resource, lack });
            }
        }

        Ok(())
    }

    /// Lists what the quotas leave for pods of a template. A template without a `PriorityClass`
    /// gets the default class, which the present pods show.
    pub(crate) fn expected_rooms(
        &self,
        template: &PodSpec,
        gone: &[&PodSpec],
    ) -> Vec<QuotaRoom<'_>> {
        let class = |pod: &PodSpec| pod.priority_class_name.clone();
        let pods_have_default_class = self.template_spec().and_then(class).is_none();
        let mut expected = class(template);
        if expected.is_none() && pods_have_default_class {
            expected = self.pod_specs().into_iter().find_map(class);
        }

        rooms(&self.quotas, &PodSpec { priority_class_name: expected, ..template.clone() }, gone)
    }

    /// Adds to a template's demand what admission has added to the present pods: defaults and
    /// sidecars.
    fn estimate(&self, template: &PodSpec) -> QuotaDemand {
        let smallest_pod = self
            .pod_specs()
            .into_iter()
            .map(QuotaDemand::from_pod)
            .reduce(|smallest, pod| smallest.merge(&pod, u64::min));
        let present_template = self.template_spec().map_or_default(QuotaDemand::from_pod);
        let added = smallest_pod.unwrap_or_default().merge(&present_template, u64::saturating_sub);
        added.merge(&QuotaDemand::from_pod(template), u64::saturating_add)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn optional_references_are_not_needed() {
        let spec = json!({
            "containers": [{"env": [{"valueFrom": {"secretKeyRef": {"name": "a", "key": "k"}}}]}],
            "volumes": [
                {"secret": {"secretName": "b", "optional": true}},
                {"projected": {"sources": [{"configMap": {"name": "c", "items": [{"key": "l"}]}}]}},
            ],
        });
        let found: Vec<_> = references(&spec).into_iter().map(|it| (it.name, it.keys)).collect();
        assert_eq!(found, [("a", vec!["k"]), ("c", vec!["l"])]);
    }
}
