//! The parts of a spec that go into the members' pods, and a normal form in which two specs that
//! give the same pods are equal.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::api::resource;
use serde_json::{Map, Value};

use super::Desired;
use super::names::member_labels;
use crate::etcd::checks::Quantity;
use crate::etcd::extras::{explain_dropped_mount, explain_dropped_variable, malformed_volume};
use crate::etcd::resource::object::{OwnedPullSecret, OwnedSpec};
use crate::etcd::{IntOrText, Operator};

/// Resources of a container that can be changed without a restart.
pub(crate) const RESIZABLE: [&str; 2] = ["cpu", "memory"];

/// The fields of a volume that are maps. In such a map, an empty value differs from an absent key.
const MAP_FIELDS: [&str; 5] =
    ["annotations", "labels", "matchLabels", "options", "volumeAttributes"];

/// The fields of a PVC in which `""` means no class. If such a field is absent, the PVC gets the
/// default class.
const CLASS_FIELDS: [&str; 2] = ["storageClassName", "volumeAttributesClassName"];

/// A container whose resources the spec names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Container {
    Etcd,
    Backup,
}

/// The facts about etcd's container from which the init container's resources follow. A
/// `ResourceQuota` on a limit demands that limit in every container. And a pod has the class
/// `Guaranteed` only if all its containers request as much as their limits.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct InitSizing<'a> {
    /// The resources that have a limit.
    pub(crate) limited: Vec<&'a str>,
    /// Whether as much CPU and memory is requested as the limits allow.
    pub(crate) is_guaranteed: bool,
}

impl<'a> Desired<'a> {
    /// Returns the user's labels together with the labels that select the pods.
    pub(crate) fn pod_labels(self) -> BTreeMap<String, String> {
        let own = member_labels(self.name, Operator::Warden)
            .map(|(key, value)| (key.to_owned(), value.to_owned()));
        self.spec.labels.clone().into_iter().chain(own).collect()
    }

    /// Returns the `ServiceAccount` that the spec names.
    pub(crate) fn account(self) -> Option<&'a str> {
        self.spec.service_account_name.as_deref().filter(|name| !name.is_empty())
    }

    pub(crate) fn pull_secrets(self) -> BTreeSet<&'a String> {
        self.spec
            .image_pull_secrets
            .iter()
            .map(|secret| &secret.name)
            .filter(|name| !name.is_empty())
            .collect()
    }

    /// Returns `spec.volumes`, without the entries that the API server would reject in a pod.
    pub(crate) fn volumes(self) -> impl Iterator<Item = Value> {
        self.spec
            .volumes
            .iter()
            .filter(|volume| malformed_volume(volume).is_none())
            .map(without_unset)
    }

    pub(crate) fn resources(self, container: Container) -> ResourceRequirements {
        let written = match container {
            Container::Etcd => &self.spec.etcd.resources,
            Container::Backup => &self.spec.backup.resources,
        };
        written.clone().unwrap_or_else(default_resources)
    }

    pub(crate) fn init_sizing(self) -> InitSizing<'a> {
        let resources = self.spec.etcd.resources.as_ref();
        let limits = resources.and_then(|all| all.limits.as_ref());
        let requests = resources.and_then(|all| all.requests.as_ref());

        InitSizing {
            limited: limits.into_iter().flatten().map(|(name, _)| name.as_str()).collect(),
            is_guaranteed: RESIZABLE.into_iter().all(|name| is_at_limit(name, limits, requests)),
        }
    }
}

type Quantities = BTreeMap<String, resource::Quantity>;

/// Whether a resource has a limit, and a request that equals the limit. An absent request defaults
/// to the limit.
fn is_at_limit(name: &str, limits: Option<&Quantities>, requests: Option<&Quantities>) -> bool {
    let Some(limit) = read_quantity(limits, name) else { return false };
    read_quantity(requests, name).is_none_or(|request| request == limit)
}

fn read_quantity(quantities: Option<&Quantities>, name: &str) -> Option<Quantity> {
    Quantity::read(&quantities?.get(name)?.0)
}

/// Rewrites a spec to its normal form: fills in the operator's defaults, drops what pods don't get,
/// and unifies spellings. Two specs that are equal afterwards give the same pods.
pub(crate) fn normalize(spec: &mut OwnedSpec, operator: Operator) {
    // Nothing here depends on the name.
    const fn desired(spec: &OwnedSpec) -> Desired<'_> {
        Desired { name: "", spec }
    }

    // The operator's own labels override the user's labels with the same key.
    spec.labels.retain(|key, _| member_labels("", operator).iter().all(|(own, _)| own != key));
    spec.service_account_name = desired(spec).account().map(str::to_owned);
    let pull_secrets = desired(spec).pull_secrets().into_iter().cloned();
    spec.image_pull_secrets = pull_secrets.map(|name| OwnedPullSecret { name }).collect();
    spec.volumes = desired(spec).volumes().collect();
    spec.shared_config.auto_compaction_mode = Some(desired(spec).compaction_mode().to_owned());
    spec.shared_config.auto_compaction_retention =
        Some(desired(spec).compaction_retention().to_owned());

    let quota_bytes = desired(spec)
        .quota()
        .and_then(Quantity::rounded_up)
        .and_then(|bytes| bytes.try_into().ok());
    spec.etcd.quota = quota_bytes.map_or_default(IntOrText::Int);
    spec.etcd.client_port = Some(desired(spec).client_port());
    spec.etcd.wrapper_port = Some(desired(spec).readiness_port());
    spec.etcd.settings = desired(spec).settings();
    spec.etcd.env = variables(&spec.etcd.env);
    spec.etcd.volume_mounts = mounts(&spec.etcd.volume_mounts);

    spec.backup.delta_snapshot_retention_period =
        Some(desired(spec).wal_retention(operator).to_owned());
    // The length of this period makes no difference to the pods, only whether it is 0 ("never").
    spec.backup.garbage_collection_period =
        desired(spec).keeps_all_backups().then(|| "0s".to_owned());
    spec.backup.env = variables(&spec.backup.env);
    spec.backup.volume_mounts = mounts(&spec.backup.volume_mounts);
}

/// Returns the resources of a container without `resources` in the spec. The defaults are
/// etcd-druid's.
pub(crate) fn default_resources() -> ResourceRequirements {
    let requests = [("cpu", "50m"), ("memory", "128Mi")]
        .map(|(name, size)| (name.to_owned(), resource::Quantity(size.to_owned())));
    ResourceRequirements { requests: Some(requests.into()), ..ResourceRequirements::default() }
}

/// A part of a container's requests and limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sizes {
    /// Those in [`RESIZABLE`], which can change while the pod runs.
    Resizable,
    /// All others.
    Fixed,
}

/// Keeps only the resizable, or only the fixed, requests and limits in a container's `resources`.
/// Removes `requests` or `limits` if it becomes empty.
pub(crate) fn keep_sizes(resources: &mut Value, kept: Sizes) {
    let keeps_resizable = kept == Sizes::Resizable;
    let Some(resources) = resources.as_object_mut() else { return };
    for sizes in resources.values_mut().filter_map(Value::as_object_mut) {
        sizes.retain(|name, _| RESIZABLE.contains(&name.as_str()) == keeps_resizable);
    }
    resources.retain(|_, sizes| sizes.as_object().is_none_or(|sizes| !sizes.is_empty()));
}

/// Returns the entries of `env` that a container gets: those that are neither reserved nor
/// malformed. Of two variables with one name, the last counts, as in Kubernetes.
pub(crate) fn variables<'v>(wanted: impl IntoIterator<Item = &'v Value>) -> Vec<Value> {
    last_of_each(
        "name",
        wanted.into_iter().filter(|variable| explain_dropped_variable(variable).is_none()),
    )
}

/// Returns the entries of `volumeMounts` that a container gets: those that are neither reserved nor
/// malformed. Of two mounts at one path, the last counts.
pub(crate) fn mounts<'v>(wanted: impl IntoIterator<Item = &'v Value>) -> Vec<Value> {
    last_of_each(
        "mountPath",
        wanted.into_iter().filter(|mount| explain_dropped_mount(mount).is_none()),
    )
}

/// Keeps the last entry for each value of the field `key`, in the original order. The kept entries
/// pass through [`without_unset`].
fn last_of_each<'v>(key: &str, entries: impl Iterator<Item = &'v Value>) -> Vec<Value> {
    let entries: Vec<&Value> = entries.collect();
    let mut seen = BTreeSet::new();
    let last = entries
        .into_iter()
        .rev()
        .filter(|entry| seen.insert(entry.get(key).and_then(Value::as_str)));
    let mut all: Vec<Value> = last.map(without_unset).collect();
    all.reverse();
    all
}

/// Removes each `false` and `""` that means the same as an absent field, so that both spellings
/// give the same pod.
fn without_unset(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(without_unset).collect(),
        Value::Object(fields) => {
            let mut kept = Map::new();
            for (name, field) in fields {
                if MAP_FIELDS.contains(&name.as_str()) || CLASS_FIELDS.contains(&name.as_str()) {
                    kept.insert(name.clone(), field.clone());
                } else if *field != false && *field != "" {
                    kept.insert(name.clone(), without_unset(field));
                }
            }

            kept.into()
        }
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn empty_text_with_a_meaning_stays() {
        let claim = json!({
            "metadata": {"labels": {"a": ""}, "annotations": {"a": ""}},
            "spec": {
                "storageClassName": "",
                "volumeAttributesClassName": "",
                "selector": {"matchLabels": {"a": ""}}
            },
        });
        for volume in [
            json!({"ephemeral": {"volumeClaimTemplate": claim}}),
            json!({"csi": {"volumeAttributes": {"a": ""}}}),
            json!({"flexVolume": {"options": {"a": ""}}}),
            json!({
                "projected": {
                    "sources": [{
                        "clusterTrustBundle": {"labelSelector": {"matchLabels": {"a": ""}}}
                    }]
                }
            }),
        ] {
            assert_eq!(without_unset(&volume), volume);
        }
    }

    /// Keeping one of these would change the pods' hash, and so restart members at an upgrade.
    #[test]
    fn unset_fields_are_removed() {
        for (written, rendered) in [
            (json!({"name": "A", "value": ""}), json!({"name": "A"})),
            (json!({"name": "a", "readOnly": false, "subPath": ""}), json!({"name": "a"})),
            (json!({"emptyDir": {"medium": ""}}), json!({"emptyDir": {}})),
            (json!({"hostPath": {"type": ""}}), json!({"hostPath": {}})),
            (json!({"csi": {"fsType": "", "readOnly": false}}), json!({"csi": {}})),
            (
                json!({"sources": [{"secret": {"optional": false}}]}),
                json!({"sources": [{"secret": {}}]}),
            ),
        ] {
            assert_eq!(without_unset(&written), rendered);
        }
    }

    #[test]
    fn every_map_of_texts_in_the_schemas_is_known() {
        let schemas: Value = serde_json::from_str(include_str!("../json/kubernetes.json")).unwrap();
        let mut open = vec![&schemas["Volume"], &schemas["VolumeMount"], &schemas["EnvVar"]];
        let mut maps = BTreeSet::new();
        while let Some(schema) = open.pop() {
            open.extend(schema.get("items"));
            for (name, field) in schema["properties"].as_object().into_iter().flatten() {
                if field["additionalProperties"]["type"] == "string" {
                    maps.insert(name.as_str());
                }
                open.push(field);
            }
        }

        assert_eq!(maps, MAP_FIELDS.into());
    }
}
