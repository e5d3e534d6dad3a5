//! Converts the CRD's schema to a JSON Schema, for editors and kubeconform.

use k8s_openapi::api::core::v1::{EnvVar, Volume, VolumeMount};
use serde_json::{Map, Value, json};

use super::node::{self, SchemaPathError};
use super::{Cel, Strength, schema};
use crate::etcd::json::raw::items_of;
use crate::etcd::json::schema::Schema;
use crate::etcd::{GROUP, KIND, VERSION, settings, switches};

/// Returns the JSON Schema, which also describes what the CRD leaves open, and allows no unknown
/// field.
pub(crate) fn json_schema() -> Result<Value, SchemaPathError> {
    let mut root = schema(Strength::Full, Cel::Omitted)?;

    // A CRD doesn't describe `metadata`. A volume's schema embeds that of `ObjectMeta`, so copy it.
    let mut volume = Volume::schema();
    let metadata = node::at(&mut volume, "ephemeral.volumeClaimTemplate.metadata")?.clone();
    *node::at(&mut root, "metadata")? = metadata;

    for (path, keyword, value) in [
        ("", "$schema", json!("http://json-schema.org/draft-07/schema#")),
        ("", "title", json!(KIND)),
        ("", "required", json!(["apiVersion", "kind", "metadata", "spec"])),
        ("apiVersion", "enum", json!([format!("{GROUP}/{VERSION}")])),
        ("kind", "enum", json!([KIND])),
        ("metadata", "description", json!("Name, namespace, labels and annotations of the Etcd.")),
        ("spec.etcd.settings", "properties", settings::json_schema()),
        ("spec.volumes", "items", volume),
        ("spec.etcd.env", "items", EnvVar::schema()),
        ("spec.backup.env", "items", EnvVar::schema()),
        ("spec.etcd.volumeMounts", "items", VolumeMount::schema()),
        ("spec.backup.volumeMounts", "items", VolumeMount::schema()),
    ] {
        node::set(&mut root, path, keyword, value)?;
    }

    convert_to_json_schema(&mut root, "", Presence::Required);
    Ok(root)
}

/// Whether a value may be absent. If so, it may also be `null`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Presence {
    Required,
    Optional,
}

/// Rewrites the schema of the field at `path`, and all nested schemas, in place.
fn convert_to_json_schema(schema: &mut Value, path: &str, presence: Presence) {
    let Value::Object(keywords) = schema else { return };
    if keywords.contains_key("x-kubernetes-int-or-string") {
        keywords.remove("anyOf");
        keywords.insert("type".to_owned(), json!(["integer", "string"]));
    }

    // Strict validators reject the keywords and formats of OpenAPI.
    keywords.retain(|keyword, _| {
        !keyword.starts_with("x-") && !["format", "nullable"].contains(&keyword.as_str())
    });

    // `switches` are the blocks that enable something by being present. They may not be `null`: a
    // bare `tls:` looks enabled, but counts as absent.
    if presence == Presence::Optional && !switches().contains(&path) {
        allow_null(keywords);
    }

    // A list's items can't be `null`, and a map's values can.
    for (keyword, entry_presence) in
        [("items", Presence::Required), ("additionalProperties", Presence::Optional)]
    {
        if let Some(entry_schema) = keywords.get_mut(keyword) {
            convert_to_json_schema(entry_schema, path, entry_presence);
        }
    }

    let required = keywords.get("required").cloned().unwrap_or_default();
    if let Some(Value::Object(properties)) = keywords.get_mut("properties") {
        for (name, schema) in properties {
            let is_required = items_of(&required).iter().any(|listed| listed == name);
            let presence = if is_required { Presence::Required } else { Presence::Optional };
            convert_to_json_schema(
                schema,
                format!("{path}.{name}").trim_start_matches('.'),
                presence,
            );
        }
        keywords.insert("additionalProperties".to_owned(), false.into());
    }
}

/// Lets a key have no value, which is common in the output of templates. The API server treats such
/// a key as absent.
fn allow_null(keywords: &mut Map<String, Value>) {
    for (keyword, nothing) in [("type", json!("null")), ("enum", Value::Null)] {
        match keywords.get_mut(keyword) {
            Some(Value::Array(allowed)) => allowed.push(nothing),
            Some(only) => *only = json!([only, nothing]),
            None => {}
        }
    }
}
