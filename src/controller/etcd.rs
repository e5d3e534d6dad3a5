//! A whole Etcd, in the form that the controller reads.

use std::collections::BTreeMap;

use kube::core::{DynamicObject, ObjectMeta};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::stored_results::complete_operations;
use crate::etcd::desired::Desired;
use crate::etcd::json::own::read_owned;
use crate::etcd::{
    ALLOW_QUORUM_LOSS, ConditionType, LEAVE_FINALIZER, MemberNames, OwnedSpec, OwnedStatus,
};

/// An Etcd.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Etcd {
    /// `metadata.name`.
    pub name: String,
    /// `metadata.namespace`.
    pub namespace: String,
    /// `metadata.uid`.
    pub uid: String,
    /// `metadata.generation`, which counts changes of the spec.
    pub generation: i64,
    /// `metadata.resourceVersion`.
    pub resource_version: String,
    /// `metadata.creationTimestamp`.
    pub created: Option<jiff::Timestamp>,
    /// Whether the Etcd is being deleted.
    pub is_terminating: bool,
    /// `metadata.annotations`.
    pub annotations: BTreeMap<String, String>,
    /// `metadata.finalizers`.
    pub finalizers: Vec<String>,
    /// The spec.
    pub spec: OwnedSpec,
    /// The status.
    pub status: OwnedStatus,
    /// Fields of the spec that this version doesn't know, from a later CRD.
    pub unknown: Vec<String>,
}

/// An Etcd that the installed CRD accepts, and that this controller can't parse.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{part} can't be read: {cause}: correct it, or install the CRD of this version \
     (etcd-warden crd)"
)]
pub struct Unreadable {
    part: &'static str,
    cause: String,
}

impl Etcd {
    /// Reads the metadata of an unreadable Etcd, and its status if that can be read.
    pub(crate) fn read_without_spec(object: &DynamicObject) -> Self {
        let status = read_status(object).unwrap_or_default();
        Self { status, ..Self::from_metadata(object.metadata.clone()) }
    }

    /// Reads an object of the API server.
    pub fn read(object: &DynamicObject) -> Result<Self, Unreadable> {
        let raw = object.data.get("spec").cloned().unwrap_or_default();
        let spec: OwnedSpec = read_part("spec", raw.clone())?;
        let status = read_status(object)?;

        let mut unknown = Vec::new();
        collect_unknown_fields(
            &raw,
            &serde_json::to_value(&spec).unwrap_or_default(),
            "spec",
            &mut unknown,
        );

        Ok(Self { spec, status, unknown, ..Self::from_metadata(object.metadata.clone()) })
    }

    fn from_metadata(metadata: ObjectMeta) -> Self {
        Self {
            name: metadata.name.unwrap_or_default(),
            namespace: metadata.namespace.unwrap_or_default(),
            uid: metadata.uid.unwrap_or_default(),
            generation: metadata.generation.unwrap_or_default(),
            resource_version: metadata.resource_version.unwrap_or_default(),
            created: metadata.creation_timestamp.map(|created| created.0),
            is_terminating: metadata.deletion_timestamp.is_some(),
            annotations: metadata.annotations.unwrap_or_default(),
            finalizers: metadata.finalizers.unwrap_or_default(),
            ..Self::default()
        }
    }

    /// Returns namespace and name.
    pub(crate) fn key(&self) -> (String, String) {
        (self.namespace.clone(), self.name.clone())
    }

    /// Returns what the spec means.
    pub(crate) fn desired(&self) -> Desired<'_> {
        Desired { name: &self.name, spec: &self.spec }
    }

    /// Returns a member's name in etcd's member list.
    pub(crate) fn member(&self, ordinal: u32) -> String {
        match &self.spec.member_name_prefix {
            Some(prefix) => format!("{prefix}-{}-{ordinal}", self.name),
            None => format!("{}-{ordinal}", self.name),
        }
    }

    /// Returns the name of a member's pod.
    pub(crate) fn pod_name(&self, ordinal: u32) -> String {
        format!("{}-{ordinal}", self.name)
    }

    /// Returns the ordinal of a member, or `None` if no member of this Etcd can have the name.
    pub(crate) fn ordinal(&self, member: &str) -> Option<u32> {
        let names =
            MemberNames { prefix: self.spec.member_name_prefix.as_deref(), name: &self.name };
        names.ordinal(member).and_then(|ordinal| u32::try_from(ordinal).ok())
    }

    /// Returns how many pods the members in the status need. During a scale-in, the number exceeds
    /// `spec.replicas`.
    pub(crate) fn pods_of_known_members(&self) -> u32 {
        let ordinals = self.status.members.iter().filter_map(|member| self.ordinal(&member.name));
        ordinals.max().map_or(0, |last| last.saturating_add(1))
    }

    /// Counts the source's members: as the status has recorded them at the join, or else as the
    /// spec lists them. Returns 0 once the source has left.
    pub(super) fn source_member_count(&self) -> usize {
        let status = &self.status;
        if status.holds(ConditionType::SourcesLeft) {
            return 0;
        }

        match (&status.bootstrap_with_existing_cluster, self.spec.source()) {
            (Some(join_record), _) => join_record.members.len(),
            (None, Some(source)) => source.members.len(),
            (None, None) => 0,
        }
    }

    /// Whether the members have yet to join the source cluster that the spec names.
    pub(super) fn is_joining(&self) -> bool {
        self.spec.source().is_some() && self.status.bootstrap_with_existing_cluster.is_none()
    }

    /// Whether the Etcd has the controller's finalizer.
    pub(crate) fn has_finalizer(&self) -> bool {
        self.finalizers.iter().any(|finalizer| finalizer == LEAVE_FINALIZER)
    }

    /// Whether the administrator allows the shared cluster to lose its quorum.
    pub(crate) fn allows_quorum_loss(&self) -> bool {
        self.annotations.get(ALLOW_QUORUM_LOSS).is_some_and(|value| value == "true")
    }
}

fn read_status(object: &DynamicObject) -> Result<OwnedStatus, Unreadable> {
    let mut status = read_part("status", object.data.get("status").cloned().unwrap_or_default())?;
    complete_operations(&mut status);
    Ok(status)
}

fn read_part<T: DeserializeOwned + Default>(
    part: &'static str,
    value: Value,
) -> Result<T, Unreadable> {
    if value.is_null() {
        return Ok(T::default());
    }
    read_owned(value).map_err(|error| Unreadable { part, cause: error.to_string() })
}

/// Collects the paths of the fields in `raw` that parsing has dropped. `read` is the parsed value,
/// serialized again.
fn collect_unknown_fields(raw: &Value, read: &Value, path: &str, found: &mut Vec<String>) {
    if let (Value::Array(raw), Value::Array(read)) = (raw, read) {
        for (index, (raw, read)) in raw.iter().zip(read).enumerate() {
            collect_unknown_fields(raw, read, &format!("{path}[{index}]"), found);
        }
    }

    let Value::Object(fields) = raw else { return };
    for (key, value) in fields.iter().filter(|(_, value)| !value.is_null()) {
        let path = format!("{path}.{key}");
        match read.get(key) {
            // Serializing also omits known fields if they are empty.
            None if is_empty(value) => {}
            None => found.push(path),
            Some(read) => collect_unknown_fields(value, read, &path, found),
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
        let object = json!({
            "apiVersion": "v",
            "kind": "Etcd",
            "metadata": {"name": "main"},
            "spec": spec,
            "status": status
        });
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
            "etcd": {
                "quota": 5,
                "resources": {"limits": {"cpu": 1}},
                "metrix": "basic",
                "clientService": {"x": [1]}
            }
        });
        let etcd = read(&spec, &Value::Null).unwrap();
        assert_eq!(etcd.unknown, ["spec.etcd.clientService.x", "spec.etcd.metrix", "spec.more"]);

        let limits = etcd.spec.etcd.resources.unwrap().limits.unwrap();
        assert_eq!(limits["cpu"].0, "1");
    }

    #[test]
    fn later_field_in_a_list_is_named() {
        let users = json!([{"name": "a", "read": ["/a/"]}, {"name": "b", "later": true}]);
        let etcd = read(&json!({"security": {"authentication": {"users": users}}}), &Value::Null);
        assert_eq!(etcd.unwrap().unknown, ["spec.security.authentication.users[1].later"]);
    }

    #[test]
    fn a_quantity_may_be_a_number_of_more_than_32_bits() {
        let spec = json!({"storageCapacity": 17_179_869_184_i64, "etcd": {"quota": "8Gi"}});
        let spec = read(&spec, &Value::Null).unwrap().spec;
        assert_eq!(
            (&*spec.storage_capacity.unwrap().as_text(), &*spec.etcd.quota.as_text()),
            ("17179869184", "8Gi")
        );
    }

    #[test]
    fn what_can_not_be_read_is_named_with_the_remedy() {
        let error = read(&json!({"replicas": "three"}), &Value::Null).unwrap_err().to_string();
        assert!(error.starts_with("spec can't be read: "), "{error}");
        assert!(error.contains("etcd-warden crd"), "{error}");
    }
}
