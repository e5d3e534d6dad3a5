//! An Etcd in full, as the controller reads it.

use std::collections::BTreeMap;

use kube::core::DynamicObject;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::etcd::desired::Desired;
use crate::etcd::json::own::read_owned;
use crate::etcd::{ALLOW_QUORUM_LOSS, LEAVE_FINALIZER, MemberNames, OwnedSpec, OwnedStatus, SOURCES_LEFT};

/// An Etcd.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Etcd {
    /// Its name.
    pub name: String,
    /// Its namespace.
    pub namespace: String,
    /// Its UID.
    pub uid: String,
    /// Its generation, which counts changes of its spec.
    pub generation: i64,
    /// Its resource version.
    pub resource_version: String,
    /// Whether it is being deleted.
    pub is_terminating: bool,
    /// Its annotations.
    pub annotations: BTreeMap<String, String>,
    /// Its finalizers.
    pub finalizers: Vec<String>,
    /// Its spec.
    pub spec: OwnedSpec,
    /// Its status.
    pub status: OwnedStatus,
    /// Fields of the spec that this version doesn't know, from a later CRD.
    pub unknown: Vec<String>,
}

/// An Etcd that can't be read: the installed CRD accepts it, and this controller doesn't.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{part} can't be read: {cause}: correct it, or install the CRD of this version (etcd-warden crd)")]
pub struct Unreadable {
    part: &'static str,
    cause: String,
}

impl Etcd {
    /// Reads an object of the API server.
    pub fn read(object: &DynamicObject) -> Result<Self, Unreadable> {
        let metadata = object.metadata.clone();
        let raw = object.data.get("spec").cloned().unwrap_or_default();
        let spec: OwnedSpec = part("spec", raw.clone())?;
        let status = part("status", object.data.get("status").cloned().unwrap_or_default())?;
        let mut unknown = Vec::new();
        unread(&raw, &serde_json::to_value(&spec).unwrap_or_default(), "spec", &mut unknown);

        Ok(Self {
            name: metadata.name.unwrap_or_default(),
            namespace: metadata.namespace.unwrap_or_default(),
            uid: metadata.uid.unwrap_or_default(),
            generation: metadata.generation.unwrap_or_default(),
            resource_version: metadata.resource_version.unwrap_or_default(),
            is_terminating: metadata.deletion_timestamp.is_some(),
            annotations: metadata.annotations.unwrap_or_default(),
            finalizers: metadata.finalizers.unwrap_or_default(),
            spec,
            status,
            unknown,
        })
    }

    /// Returns namespace and name.
    pub(super) fn key(&self) -> (String, String) {
        (self.namespace.clone(), self.name.clone())
    }

    /// Returns what its spec means.
    pub(crate) fn desired(&self) -> Desired<'_> {
        Desired { name: &self.name, spec: &self.spec }
    }

    /// Returns the name of a member, as etcd knows it.
    pub fn member(&self, ordinal: u32) -> String {
        match &self.spec.member_name_prefix {
            Some(prefix) => format!("{prefix}-{}-{ordinal}", self.name),
            None => format!("{}-{ordinal}", self.name),
        }
    }

    /// Returns the name of a member's pod.
    pub(crate) fn pod_name(&self, ordinal: u32) -> String {
        format!("{}-{ordinal}", self.name)
    }

    /// Returns the ordinal of a member, or `None` if the name isn't that of a member of this Etcd.
    pub fn ordinal(&self, member: &str) -> Option<u32> {
        let names = MemberNames { prefix: self.spec.member_name_prefix.as_deref(), name: &self.name };
        names.ordinal(member).and_then(|ordinal| u32::try_from(ordinal).ok())
    }

    /// Returns how many pods the members in its status need. During a scale-in, that is more than `spec.replicas`.
    pub(crate) fn pods_of_known_members(&self) -> u32 {
        let ordinals = self.status.members.iter().filter_map(|member| self.ordinal(&member.name));
        ordinals.max().map_or(0, |last| last.saturating_add(1))
    }

    /// Counts the members of a combined cluster that came from the source cluster.
    pub(super) fn sources(&self) -> usize {
        let status = &self.status;
        if status.is_true(SOURCES_LEFT) {
            return 0;
        }

        match (&status.bootstrap_with_existing_cluster, self.spec.source()) {
            (Some(snapshot), _) => snapshot.members.len(),
            (None, Some(source)) => source.members.len(),
            (None, None) => 0,
        }
    }

    /// Whether it has the controller's finalizer.
    pub fn has_finalizer(&self) -> bool {
        self.finalizers.iter().any(|finalizer| finalizer == LEAVE_FINALIZER)
    }

    /// Whether its administrator allows the combined cluster to lose its quorum.
    pub fn allows_quorum_loss(&self) -> bool {
        self.annotations.get(ALLOW_QUORUM_LOSS).is_some_and(|value| value == "true")
    }
}

fn part<T: DeserializeOwned + Default>(part: &'static str, value: Value) -> Result<T, Unreadable> {
    if value.is_null() {
        return Ok(T::default());
    }
    read_owned(value).map_err(|error| Unreadable { part, cause: error.to_string() })
}

/// Finds fields of `raw` that were lost when it was read.
fn unread(raw: &Value, read: &Value, path: &str, found: &mut Vec<String>) {
    let Value::Object(fields) = raw else { return };
    for (key, value) in fields.iter().filter(|(_, value)| !value.is_null()) {
        let path = format!("{path}.{key}");
        match read.get(key) {
            // An empty value isn't written back.
            None if is_empty(value) => {}
            None => found.push(path),
            Some(read) => unread(value, read, &path, found),
        }
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Object(fields) => fields.is_empty(),
        Value::Array(items) => items.is_empty(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::controller::sample;

    fn object(spec: &Value, status: &Value) -> DynamicObject {
        let object = json!({"apiVersion": "v", "kind": "Etcd", "metadata": {"name": "main"}, "spec": spec, "status": status});
        serde_json::from_value(object).unwrap()
    }

    fn read(spec: &Value, status: &Value) -> Result<Etcd, Unreadable> {
        Etcd::read(&object(spec, status))
    }

    #[test]
    fn every_field_of_the_crd_is_read_and_no_other_is_known() {
        let sample = sample::etcd();
        let etcd = read(&sample["spec"], &sample["status"]).unwrap();
        assert_eq!(etcd.unknown, Vec::<String>::new());
        assert_eq!(serde_json::to_value(&etcd.spec).unwrap(), sample["spec"]);
        assert_eq!(serde_json::to_value(&etcd.status).unwrap(), sample["status"]);
    }

    #[test]
    fn nulls_are_absent_and_later_fields_are_named() {
        let spec = json!({
            "replicas": 3, "selector": null, "labels": null, "later": {}, "more": 1,
            "etcd": {"quota": 5, "resources": {"limits": {"cpu": 1}}, "metrix": "basic", "clientService": {"x": [1]}}
        });
        let etcd = read(&spec, &Value::Null).unwrap();
        assert_eq!(etcd.unknown, ["spec.etcd.clientService.x", "spec.etcd.metrix", "spec.more"]);

        let limits = etcd.spec.etcd.resources.unwrap().limits.unwrap();
        assert_eq!(limits["cpu"].0, "1");
    }

    #[test]
    fn a_quantity_may_be_a_number_of_more_than_32_bits() {
        let spec = json!({"storageCapacity": 17_179_869_184_i64, "etcd": {"quota": "8Gi"}});
        let spec = read(&spec, &Value::Null).unwrap().spec;
        assert_eq!((&*spec.storage_capacity.as_text(), &*spec.etcd.quota.as_text()), ("17179869184", "8Gi"));
    }

    #[test]
    fn what_can_not_be_read_is_named_with_the_remedy() {
        let error = read(&json!({"replicas": "three"}), &Value::Null).unwrap_err().to_string();
        assert!(error.starts_with("spec can't be read: "), "{error}");
        assert!(error.contains("etcd-warden crd"), "{error}");
    }
}
