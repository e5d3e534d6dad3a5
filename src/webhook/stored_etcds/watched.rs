//! An Etcd from a watch, reduced to what the rules read.
//!
//! One malformed Etcd must not end the watch of all. So deserializing accepts any JSON: objects are
//! split into their fields level by level, and the values stay unparsed.

use std::borrow::Cow;
use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use kube::core::NamespaceResourceScope;
use serde::{Deserialize, Deserializer, Serialize};

use crate::base::util::raw_json::RawJson;
use crate::etcd::{self, BackupPlace, Etcd, Metadata, Spec, Status};

/// An object from a watch.
#[derive(Clone, Debug, Default)]
pub(crate) struct WatchedEtcd {
    /// Only name, namespace, UID and resource version.
    metadata: ObjectMeta,
    /// The fields that rules read, as JSON.
    json: String,
}

impl WatchedEtcd {
    pub(crate) fn from_json(json: &str) -> Self {
        let object = raw_fields(json);
        let metadata = object.get("metadata").map_or_default(|raw| raw_fields(raw.text()));
        let text =
            |name: &str| metadata.get(name).and_then(|raw| serde_json::from_str(raw.text()).ok());
        Self {
            metadata: ObjectMeta {
                name: text("name"),
                namespace: text("namespace"),
                uid: text("uid"),
                resource_version: text("resourceVersion"),
                ..ObjectMeta::default()
            },
            json: reduce(&object, metadata),
        }
    }

    /// Returns namespace and name, or `None` if either is missing.
    pub(crate) fn key(&self) -> Option<(&str, &str)> {
        Some((self.metadata.namespace.as_deref()?, self.metadata.name.as_deref()?))
    }

    pub(super) fn uid(&self) -> &str {
        self.metadata.uid.as_deref().unwrap_or_default()
    }

    pub(super) fn version(&self) -> &str {
        self.metadata.resource_version.as_deref().unwrap_or_default()
    }

    pub(crate) fn json(&self) -> &str {
        &self.json
    }

    /// Returns the object, and its namespace.
    pub(super) fn parse(&self) -> Option<(Etcd<'_>, &str)> {
        Some((Etcd::parse(&self.json)?, self.metadata.namespace.as_deref()?))
    }

    /// Returns where the Etcd's backups are.
    pub(crate) fn backup_place(&self) -> Option<BackupPlace> {
        let (etcd, namespace) = self.parse()?;
        BackupPlace::of(&etcd, namespace)
    }
}

type WatchedFields<'a> = BTreeMap<String, RawJson<&'a str>>;

/// Returns the fields of an object as unparsed JSON. Returns no fields if the JSON isn't an object.
fn raw_fields(json: &str) -> WatchedFields<'_> {
    serde_json::from_str(json).unwrap_or_default()
}

#[derive(Serialize)]
struct ReducedEtcd<'a> {
    metadata: WatchedFields<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    spec: Option<ReducedPart<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<ReducedPart<'a>>,
}

/// The known fields of an object, or another value in its place.
#[derive(Serialize)]
#[serde(untagged)]
enum ReducedPart<'a> {
    Known(WatchedFields<'a>),
    Other(RawJson<&'a str>),
}

/// Returns an object as JSON, with only the fields that rules read.
fn reduce(object: &WatchedFields<'_>, metadata: WatchedFields<'_>) -> String {
    // Other programs' labels and annotations are left out. Rules only check their syntax, which the
    // API server has already done for a stored object.
    let own_maps = ["labels", "annotations"]
        .map(|name| (name, metadata.get(name).and_then(|map| own_entries(*map))));
    let mut metadata = keep_known(metadata, Metadata::FIELDS);
    for (name, map) in &own_maps {
        metadata.remove(*name);
        metadata.extend(map.as_ref().map(|map| ((*name).to_owned(), map.as_borrowed())));
    }

    let reduced = ReducedEtcd {
        metadata,
        spec: object.get("spec").map(|raw| reduce_part(*raw, Spec::FIELDS)),
        status: object.get("status").map(|raw| reduce_part(*raw, Status::FIELDS)),
    };

    // Raw values can always be serialized.
    serde_json::to_string(&reduced).unwrap_or_default()
}

/// Returns the labels or annotations that are meant for this program, or `None` if there are none.
fn own_entries(map: RawJson<&str>) -> Option<RawJson<String>> {
    let mut entries = raw_fields(map.text());
    entries.retain(|key, _| etcd::annotations::has_similar_domain(key));
    if entries.is_empty() {
        return None;
    }
    RawJson::from_serializable(&entries).ok()
}

fn reduce_part<'a>(raw: RawJson<&'a str>, names: &[(&str, &str)]) -> ReducedPart<'a> {
    match serde_json::from_str::<WatchedFields<'a>>(raw.text()) {
        Ok(fields) => ReducedPart::Known(keep_known(fields, names)),
        Err(_) => ReducedPart::Other(raw),
    }
}

/// Keeps the fields in `names`, which is a struct's `FIELDS`. The second of each pair is the name
/// in JSON.
fn keep_known<'a>(mut fields: WatchedFields<'a>, names: &[(&str, &str)]) -> WatchedFields<'a> {
    fields.retain(|field, _| names.iter().any(|(_, name)| name == field));
    fields
}

impl<'de> Deserialize<'de> for WatchedEtcd {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        RawJson::<&str>::deserialize(deserializer).map(|raw| Self::from_json(raw.text()))
    }
}

impl Resource for WatchedEtcd {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind((): &()) -> Cow<'_, str> {
        etcd::KIND.into()
    }

    fn group((): &()) -> Cow<'_, str> {
        etcd::GROUP.into()
    }

    fn version((): &()) -> Cow<'_, str> {
        etcd::VERSION.into()
    }

    fn plural((): &()) -> Cow<'_, str> {
        etcd::RESOURCE.into()
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watched_drops_fields_that_no_rule_reads() {
        let watched = WatchedEtcd::from_json(
            r#"{"apiVersion":"druid.gardener.cloud/v1alpha1","kind":"Etcd",
                "metadata":{"name":"main","namespace":"shop","uid":"u","resourceVersion":"7","managedFields":[{"a":1}],
                  "annotations":{"kubectl.kubernetes.io/last-applied-configuration":"{}","etcd-warden.dev/x":"true"}},
                "spec":{"replicas":3,"unknown":{"b":2}},"status":{"members":[{"name":"m"}],"conditions":[],"peerUrlTLSEnabled":true}}"#,
        );

        assert_eq!(watched.key(), Some(("shop", "main")));
        assert_eq!((watched.uid(), watched.version()), ("u", "7"));
        assert_eq!(
            watched.json(),
            r#"{"metadata":{"annotations":{"etcd-warden.dev/x":"true"},"name":"main","namespace":"shop","resourceVersion":"7","uid":"u"},"spec":{"replicas":3},"status":{"conditions":[],"members":[{"name":"m"}]}}"#
        );
    }

    #[derive(Deserialize)]
    struct List {
        items: Vec<WatchedEtcd>,
    }

    #[test]
    fn watched_reads_a_malformed_object_where_possible() {
        let deep = format!("{}1{}", r#"{"a":"#.repeat(500), "}".repeat(500));
        for (spec, kept) in
            [("3", "3"), ("[1]", "[1]"), (r#"{"replicas":"x"}"#, r#"{"replicas":"x"}"#)]
        {
            let json = format!(
                r#"{{"metadata":{{"name":"m","namespace":"n","labels":3}},"spec":{spec}}}"#
            );
            let watched = WatchedEtcd::from_json(&json);
            assert_eq!(watched.key(), Some(("n", "m")));
            assert!(watched.json().ends_with(&format!(r#""spec":{kept}}}"#)), "{}", watched.json());
        }

        let json = format!(
            r#"{{"items":[{{"metadata":{{"name":"m","namespace":"n"}},"spec":{{"etcd":{deep},"other":{deep}}}}},3]}}"#
        );
        let items = serde_json::from_str::<List>(&json).unwrap().items;
        assert_eq!(
            items.iter().map(WatchedEtcd::key).collect::<Vec<_>>(),
            [Some(("n", "m")), None]
        );
        assert!(items[0].json().contains(&deep));
        assert!(!items[0].json().contains("other"));
    }
}
