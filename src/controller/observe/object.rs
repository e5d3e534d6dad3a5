//! An object that exists in the API server.

use k8s_openapi::api::autoscaling::v1::ScaleSpec;
use kube::core::{DynamicObject, TypeMeta};
use serde::Deserialize as _;
use serde_json::Value;

use crate::controller::kind::Kind;
use crate::controller::render::{BELONGS_TO, annotation};
use crate::etcd::raw::at;

/// An object that exists in the API server.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LiveObject {
    /// The object's kind.
    pub kind: Kind,
    /// The object's name.
    pub name: String,
    /// The object's UID.
    pub uid: String,
    /// Whether the object is being deleted.
    pub is_terminating: bool,
    /// The whole object.
    pub object: Value,
}

impl LiveObject {
    pub(crate) fn read(kind: Kind, object: DynamicObject) -> Self {
        // The objects in a list don't name their kind.
        let types =
            TypeMeta { api_version: kind.api_version().to_owned(), kind: kind.name().to_owned() };
        let object = DynamicObject { types: Some(types), ..object };
        Self {
            kind,
            name: object.metadata.name.clone().unwrap_or_default(),
            uid: object.metadata.uid.clone().unwrap_or_default(),
            is_terminating: object.metadata.deletion_timestamp.is_some(),
            // An object that was deserialized can be serialized.
            object: serde_json::to_value(object).unwrap_or_default(),
        }
    }

    /// Returns `spec.replicas` of a StatefulSet.
    pub(crate) fn replicas(&self) -> Option<u32> {
        // Unlike the whole spec, the part that a Scale has is quick to read.
        ScaleSpec::deserialize(self.object.get("spec")?).ok()?.replicas?.try_into().ok()
    }

    /// Returns how many pods a StatefulSet keeps. The StatefulSet is about to delete any further
    /// pods.
    pub(crate) fn kept_pods(&self) -> u32 {
        if self.is_terminating { 0 } else { self.replicas().unwrap_or_default() }
    }

    /// Whether a ConfigMap has this key.
    pub(crate) fn has_key(&self, key: &str) -> bool {
        at(&self.object, "data").get(key).is_some()
    }

    /// Whether the object was created for the Etcd with this UID.
    pub(crate) fn belongs_to(&self, uid: &str) -> bool {
        annotation(&self.object, BELONGS_TO) == Some(uid)
    }
}
