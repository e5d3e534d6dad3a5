//! An object that exists in the API server.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Service, ServiceAccount};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use crate::controller::kind::Kind;
use crate::controller::render::BELONGS_TO;
use crate::controller::typed::{MetadataExt as _, Unparsable, parse};

/// An object that exists in the API server. Clones share the content.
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
    typed: Arc<TypedObject>,
    json: Arc<Value>,
}

/// An object of each [`Kind`].
#[derive(Debug, PartialEq)]
pub(crate) enum TypedObject {
    ServiceAccount(Box<ServiceAccount>),
    Role(Box<Role>),
    RoleBinding(Box<RoleBinding>),
    ConfigMap(Box<ConfigMap>),
    Service(Box<Service>),
    PodDisruptionBudget(Box<PodDisruptionBudget>),
    StatefulSet(Box<StatefulSet>),
}

impl TypedObject {
    fn parse(kind: Kind, json: &Value) -> Result<Self, Unparsable> {
        Ok(match kind {
            Kind::ServiceAccount => Self::ServiceAccount(Box::new(parse(json)?)),
            Kind::Role => Self::Role(Box::new(parse(json)?)),
            Kind::RoleBinding => Self::RoleBinding(Box::new(parse(json)?)),
            Kind::ConfigMap => Self::ConfigMap(Box::new(parse(json)?)),
            Kind::Service => Self::Service(Box::new(parse(json)?)),
            Kind::PodDisruptionBudget => Self::PodDisruptionBudget(Box::new(parse(json)?)),
            Kind::StatefulSet => Self::StatefulSet(Box::new(parse(json)?)),
        })
    }

    fn metadata(&self) -> &ObjectMeta {
        match self {
            Self::ServiceAccount(account) => &account.metadata,
            Self::Role(role) => &role.metadata,
            Self::RoleBinding(binding) => &binding.metadata,
            Self::ConfigMap(map) => &map.metadata,
            Self::Service(service) => &service.metadata,
            Self::PodDisruptionBudget(budget) => &budget.metadata,
            Self::StatefulSet(set) => &set.metadata,
        }
    }
}

impl LiveObject {
    pub(crate) fn read(kind: Kind, mut json: Value) -> Result<Self, Unparsable> {
        // The objects in a list don't name their kind.
        if let Some(fields) = json.as_object_mut() {
            fields.insert("apiVersion".to_owned(), kind.api_version().into());
            fields.insert("kind".to_owned(), kind.name().into());
        }

        let typed = TypedObject::parse(kind, &json)?;
        let metadata = typed.metadata();
        Ok(Self {
            kind,
            name: metadata.name().to_owned(),
            uid: metadata.uid.clone().unwrap_or_default(),
            is_terminating: metadata.deletion_timestamp.is_some(),
            typed: Arc::new(typed),
            json: Arc::new(json),
        })
    }

    /// Returns all fields, for a comparison with a rendered object.
    pub(crate) fn json(&self) -> &Value {
        &self.json
    }

    pub(crate) fn typed(&self) -> &TypedObject {
        &self.typed
    }

    pub(crate) fn metadata(&self) -> &ObjectMeta {
        self.typed.metadata()
    }

    pub(crate) fn as_set(&self) -> Option<&StatefulSet> {
        if let TypedObject::StatefulSet(set) = self.typed() { Some(set) } else { None }
    }

    pub(crate) fn as_config_map(&self) -> Option<&ConfigMap> {
        if let TypedObject::ConfigMap(map) = self.typed() { Some(map) } else { None }
    }

    pub(crate) fn as_budget(&self) -> Option<&PodDisruptionBudget> {
        if let TypedObject::PodDisruptionBudget(it) = self.typed() { Some(it) } else { None }
    }

    /// Returns `spec.replicas` of a StatefulSet.
    pub(crate) fn replicas(&self) -> Option<u32> {
        self.as_set()?.spec.as_ref()?.replicas?.try_into().ok()
    }

    /// Returns how many pods a StatefulSet keeps. The StatefulSet is about to delete any further
    /// pods.
    pub(crate) fn kept_pods(&self) -> u32 {
        if self.is_terminating { 0 } else { self.replicas().unwrap_or_default() }
    }

    /// Returns the entries of a ConfigMap.
    pub(crate) fn data(&self) -> Option<&BTreeMap<String, String>> {
        self.as_config_map()?.data.as_ref()
    }

    /// Returns an entry of a ConfigMap.
    pub(crate) fn entry(&self, key: &str) -> Option<&str> {
        self.data()?.get(key).map(String::as_str)
    }

    /// Whether the object was created for the Etcd with this UID.
    pub(crate) fn belongs_to(&self, uid: &str) -> bool {
        self.metadata().annotation(BELONGS_TO) == Some(uid)
    }
}

#[cfg(test)]
pub(crate) use editing::JsonEdit;

#[cfg(test)]
mod editing {
    use std::ops::{Deref, DerefMut};

    use super::*;

    /// The JSON of an object, which is parsed again when the edit ends.
    pub(crate) struct JsonEdit<'a>(&'a mut LiveObject);

    impl LiveObject {
        /// Creates an object whose JSON needn't repeat its name and its UID.
        pub(crate) fn named(kind: Kind, name: &str, uid: &str, json: Value) -> Self {
            let typed = Arc::new(TypedObject::parse(kind, &json).unwrap());
            let (name, uid) = (name.to_owned(), uid.to_owned());
            Self { kind, name, uid, is_terminating: false, typed, json: Arc::new(json) }
        }

        pub(crate) const fn json_mut(&mut self) -> JsonEdit<'_> {
            JsonEdit(self)
        }
    }

    impl Deref for JsonEdit<'_> {
        type Target = Value;

        fn deref(&self) -> &Value {
            &self.0.json
        }
    }

    impl DerefMut for JsonEdit<'_> {
        fn deref_mut(&mut self) -> &mut Value {
            Arc::make_mut(&mut self.0.json)
        }
    }

    impl Drop for JsonEdit<'_> {
        fn drop(&mut self) {
            self.0.typed = Arc::new(TypedObject::parse(self.0.kind, &self.0.json).unwrap());
        }
    }
}
