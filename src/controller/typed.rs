//! Kubernetes' objects as k8s-openapi's types. The controller reads fields through these types, and
//! uses JSON only where it compares an object with a rendered one.

use std::ops::Deref;
use std::sync::{Arc, LazyLock};

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Pod, PodSpec, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize as _;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::etcd::raw::at;

/// An object has a field of another type than Kubernetes' API defines.
#[derive(Debug, thiserror::Error)]
#[error(
    "the {kind} {name} can't be read, so no object of this Etcd is changed: {cause}. Correct it, or \
     use a release of etcd-warden that supports this version of Kubernetes"
)]
pub(crate) struct Unparsable {
    kind: &'static str,
    name: String,
    cause: String,
}

impl Unparsable {
    fn new<T: k8s_openapi::Resource>(object: &Value, cause: &serde_json::Error) -> Self {
        Self { kind: T::KIND, name: object_name(object).to_owned(), cause: cause.to_string() }
    }
}

/// Parses an object.
pub(crate) fn parse<T>(object: &Value) -> Result<T, Unparsable>
where
    T: DeserializeOwned + k8s_openapi::Resource,
{
    T::deserialize(object).map_err(|cause| Unparsable::new::<T>(object, &cause))
}

/// Returns the name of an object in JSON.
pub(crate) fn object_name(object: &Value) -> &str {
    at(object, "metadata.name").as_str().unwrap_or_default()
}

/// Parses the metadata of an object in JSON, such as a custom resource.
pub(crate) fn metadata_of(object: &Value) -> ObjectMeta {
    ObjectMeta::deserialize(at(object, "metadata")).unwrap_or_default()
}

/// A parsed object with its JSON text, which also has the fields that a later Kubernetes adds.
/// Clones share both.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Whole<T> {
    typed: Arc<T>,
    text: Arc<str>,
}

impl<T: DeserializeOwned + k8s_openapi::Resource> Whole<T> {
    pub(crate) fn from_text(text: Arc<str>) -> Result<Self, Unparsable> {
        match serde_json::from_str(&text) {
            Ok(typed) => Ok(Self { typed: Arc::new(typed), text }),
            Err(cause) => Err(Unparsable::new::<T>(&to_json(&text), &cause)),
        }
    }

    pub(crate) fn from_json(object: &Value) -> Result<Self, Unparsable> {
        Self::from_text(object.to_string().into())
    }

    /// Returns all fields, for a comparison with a rendered object.
    pub(crate) fn to_json(&self) -> Value {
        to_json(&self.text)
    }
}

fn to_json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_default()
}

impl<T> Deref for Whole<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.typed
    }
}

/// Reads single entries of an object's metadata.
pub(crate) trait MetadataExt {
    fn name(&self) -> &str;
    fn label(&self, key: &str) -> Option<&str>;
    fn annotation(&self, key: &str) -> Option<&str>;
    fn created(&self) -> Option<Timestamp>;
}

impl MetadataExt for ObjectMeta {
    fn name(&self) -> &str {
        self.name.as_deref().unwrap_or_default()
    }

    fn label(&self, key: &str) -> Option<&str> {
        self.labels.as_ref()?.get(key).map(String::as_str)
    }

    fn annotation(&self, key: &str) -> Option<&str> {
        self.annotations.as_ref()?.get(key).map(String::as_str)
    }

    fn created(&self) -> Option<Timestamp> {
        self.creation_timestamp.as_ref().map(|created| created.0)
    }
}

/// A pod, or what pods are created from.
pub(crate) trait PodLike {
    /// Returns an empty spec if there is none.
    fn pod_spec(&self) -> &PodSpec;
    fn pod_annotation(&self, key: &str) -> Option<&str>;
}

/// Returns a pod's spec, or else an empty one.
pub(crate) fn or_empty(spec: Option<&PodSpec>) -> &PodSpec {
    static EMPTY: LazyLock<PodSpec> = LazyLock::new(PodSpec::default);
    spec.unwrap_or(&EMPTY)
}

impl PodLike for Pod {
    fn pod_spec(&self) -> &PodSpec {
        or_empty(self.spec.as_ref())
    }

    fn pod_annotation(&self, key: &str) -> Option<&str> {
        self.metadata.annotation(key)
    }
}

impl PodLike for PodTemplateSpec {
    fn pod_spec(&self) -> &PodSpec {
        or_empty(self.spec.as_ref())
    }

    fn pod_annotation(&self, key: &str) -> Option<&str> {
        self.metadata.as_ref()?.annotation(key)
    }
}

impl PodLike for StatefulSet {
    fn pod_spec(&self) -> &PodSpec {
        or_empty(self.spec.as_ref().and_then(|spec| spec.template.spec.as_ref()))
    }

    fn pod_annotation(&self, key: &str) -> Option<&str> {
        self.spec.as_ref()?.template.pod_annotation(key)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn field_of_a_later_kubernetes_is_kept() {
        let pod = json!({"metadata": {"name": "main-0"}, "spec": {"nodeName": "a", "later": [1]}});
        let whole = Whole::<Pod>::from_json(&pod).unwrap();
        assert_eq!(whole.pod_spec().node_name.as_deref(), Some("a"));
        assert_eq!(whole.to_json(), pod);
    }

    #[test]
    fn field_of_another_type_names_the_object() {
        let pod = json!({"metadata": {"name": "main-0"}, "spec": {"nodeName": ["a"]}});
        for error in [Whole::<Pod>::from_json(&pod).unwrap_err(), parse::<Pod>(&pod).unwrap_err()] {
            let message = error.to_string();
            assert!(message.starts_with("the Pod main-0 can't be read"), "{message}");
            assert!(message.contains("expected a string"), "{message}");
        }
    }
}
