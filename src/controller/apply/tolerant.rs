//! Parses the API server's objects leniently. With a strict parser, one bad object would fail the
//! whole list, and so stop the watch for all tenants.

use std::borrow::Cow;
use std::collections::BTreeMap;

use kube::Resource;
use kube::core::{ApiResource, DynamicObject, DynamicResourceScope, ObjectMeta, TypeMeta};
use kube::runtime::watcher::Event;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::base::util::raw_json::RawJson;

/// An object in which each *part*, a top-level field such as `spec`, is parsed separately. A part
/// that can't be parsed is replaced by the error's text, so that only this object is unreadable.
///
/// The API server stores more than `serde_json` reads: deeper nesting, and a key that the crate
/// reserves. With `ONLY_METADATA`, kube requests only the objects' metadata.
#[derive(Clone, Debug)]
pub(super) struct Tolerant<const ONLY_METADATA: bool = false>(DynamicObject);

impl<const ONLY_METADATA: bool> Tolerant<ONLY_METADATA> {
    pub(super) fn unwrap_event(event: Event<Self>) -> Event<DynamicObject> {
        match event {
            Event::Init => Event::Init,
            Event::InitApply(object) => Event::InitApply(object.0),
            Event::InitDone => Event::InitDone,
            Event::Apply(object) => Event::Apply(object.0),
            Event::Delete(object) => Event::Delete(object.0),
        }
    }
}

impl From<Tolerant> for DynamicObject {
    fn from(object: Tolerant) -> Self {
        object.0
    }
}

impl<'de, const ONLY_METADATA: bool> Deserialize<'de> for Tolerant<ONLY_METADATA> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let raw = RawJson::<&str>::deserialize(deserializer)?;
        read_object(raw).map(Self).map_err(D::Error::custom)
    }
}

/// Builds the object from its parts, since `DynamicObject`'s own parser copies all of them twice.
fn read_object(raw: RawJson<&str>) -> Result<DynamicObject, serde_json::Error> {
    let mut data = read_parts(raw);
    let mut take = |name| data.as_object_mut().and_then(|parts| parts.remove(name));
    let metadata = serde_json::from_value(take("metadata").unwrap_or_default())?;
    let types = match (take("apiVersion"), take("kind")) {
        (Some(Value::String(api_version)), Some(Value::String(kind))) => {
            Some(TypeMeta { api_version, kind })
        }
        _ => None,
    };
    Ok(DynamicObject { types, metadata, data })
}

/// Parses each field of an object by itself.
fn read_parts(object: RawJson<&str>) -> Value {
    let parts: BTreeMap<String, RawJson<&str>> =
        serde_json::from_str(object.text()).unwrap_or_default();
    // Skip `managedFields`: it mirrors the spec's nesting, so it may be too deep to parse, and no
    // cache keeps it.
    let parts = parts.into_iter().filter(|(name, _)| name != "managedFields");
    parts.map(|(name, raw)| (name.clone(), read_part(&name, raw))).collect()
}

fn read_part(name: &str, raw: RawJson<&str>) -> Value {
    // Split the metadata too, so that `read_parts` can skip its `managedFields`.
    if name == "metadata" {
        return read_parts(raw);
    }
    serde_json::from_str(raw.text()).unwrap_or_else(|error| Value::String(error.to_string()))
}

impl<const ONLY_METADATA: bool> Resource for Tolerant<ONLY_METADATA> {
    type DynamicType = ApiResource;
    type Scope = DynamicResourceScope;

    fn kind(resource: &ApiResource) -> Cow<'_, str> {
        DynamicObject::kind(resource)
    }

    fn group(resource: &ApiResource) -> Cow<'_, str> {
        DynamicObject::group(resource)
    }

    fn version(resource: &ApiResource) -> Cow<'_, str> {
        DynamicObject::version(resource)
    }

    fn plural(resource: &ApiResource) -> Cow<'_, str> {
        DynamicObject::plural(resource)
    }

    fn metadata_api() -> bool {
        ONLY_METADATA
    }

    fn meta(&self) -> &ObjectMeta {
        &self.0.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.0.metadata
    }
}

#[cfg(test)]
mod tests {
    use kube::core::ObjectList;

    use super::*;
    use crate::controller::etcd::Etcd;

    /// Returns an object whose string has such an object again, a hundred lists deeper.
    fn nest_in_reserved_keys(times: usize) -> String {
        (0..times).fold("1".to_owned(), |inner, _| {
            let deep = "[".repeat(100) + &inner + &"]".repeat(100);
            let escaped = deep.replace('\\', r"\u005c").replace('"', r"\u0022");
            format!(r#"{{"$serde_json::private::RawValue": "{escaped}"}}"#)
        })
    }

    #[test]
    fn unparsable_etcd_is_unreadable_and_others_are_listed() {
        let deep = format!("{}1{}", r#"{"a":"#.repeat(200), "}".repeat(200));
        let nested = nest_in_reserved_keys(300);
        for odd in [r#"{"$serde_json::private::RawValue": "x"}"#, &deep, &nested] {
            let list = format!(
                r#"{{"metadata": {{}}, "items": [
                    {{"metadata": {{"name": "odd", "managedFields": [{{"fieldsV1": {deep}}}]}},
                      "spec": {{"replicas": 3, "volumes": [{odd}]}}, "status": {{"ready": true}}}},
                    {{"metadata": {{"name": "main"}}, "spec": {{"replicas": 3}}}}]}}"#
            );

            assert!(serde_json::from_str::<ObjectList<DynamicObject>>(&list).is_err());
            let items = serde_json::from_str::<ObjectList<Tolerant>>(&list).unwrap().items;
            assert!(
                Etcd::read(&items[0].0).unwrap_err().to_string().starts_with("spec can't be read")
            );
            assert_eq!(items[0].0.metadata.name.as_deref(), Some("odd"));
            assert_eq!(items[0].0.data["status"]["ready"], true);
            assert_eq!(Etcd::read(&items[1].0).unwrap().spec.replicas, 3);
        }
    }
}
