//! Decides what the audit log may record of Kubernetes' own types, such as `Volume`.
//!
//! Their fields have no `#[audit(…)]` in this crate. So the [`Layout`], a type's tree of fields
//! with the [`Content`] of each, is derived from the type's schema and the names of its fields.

use serde_json::Value;

use super::Layout;
use super::content::{
    ANY, Content, ENUM, HOST, IDENTIFIER, IMAGE, KEY, LABEL_KEY, LABEL_VALUE, OBJECT_NAME, PATH,
};
use crate::etcd::shape::Shape;

/// A field of the pod, as in `status.podIP` or `metadata.labels['app']`.
const FIELD_PATH: Content =
    Content::IfValid(|path| match path.strip_suffix("']").and_then(|path| path.split_once("['")) {
        Some((map, key)) => {
            ["metadata.labels", "metadata.annotations"].contains(&map) && LABEL_KEY.accepts(key)
        }
        None => is_plain_pod_field(path),
    });

/// Whether a path is a section of the pod and one short word, as in `status.podIP`. Also accepts
/// `spec.serviceAccountName`, which is too long for such a word.
fn is_plain_pod_field(path: &str) -> bool {
    ["metadata.", "spec.", "status."]
        .iter()
        .any(|section| path.strip_prefix(section).is_some_and(|name| ENUM.accepts(name)))
        || path == "spec.serviceAccountName"
}

/// Derives the layout of the type `kind` from its schema.
pub(crate) fn layout(kind: &str, schema: &Value) -> Layout {
    from_shape(&Shape::from_schema(schema), kind, "")
}

/// Derives the layout of the field `name` in the object `parent`, such as `server` in `nfs`. At the
/// root, `name` is empty, and `parent` is the type's name, such as `EnvVar`.
fn from_shape(shape: &Shape, parent: &str, name: &str) -> Layout {
    match shape {
        Shape::Any => Layout::Scalar(Content::Unknown),
        Shape::Quantity | Shape::Bool | Shape::Int32 | Shape::Int64 => Layout::Scalar(ANY),
        Shape::Text => Layout::Scalar(string_content(parent, name)),
        Shape::List(item) => Layout::list(from_shape(item, parent, name)),
        Shape::Map(_) if name == "annotations" => Layout::Annotations,
        Shape::Map(entry) => match from_shape(entry, parent, name) {
            Layout::Scalar(content) => Layout::Map(content),
            _ => Layout::Map(Content::Unknown),
        },
        Shape::Object { fields, .. } => {
            let parent = if name.is_empty() { parent } else { name };
            let layouts =
                fields.iter().map(|(field, shape)| (*field, from_shape(shape, parent, field)));
            Layout::Object(layouts.collect())
        }
    }
}

/// Returns what the strings of a field hold.
fn string_content(parent: &str, name: &str) -> Content {
    match (parent, name) {
        ("EnvVar", "name") | ("secretKeyRef" | "configMapKeyRef" | "items", "key") => KEY,
        ("Toleration", "value") | (_, "values" | "matchLabels" | "labels") => LABEL_VALUE,
        ("image", "reference") => IMAGE,
        ("nfs", "server") => HOST,
        (_, "fieldPath") => FIELD_PATH,
        (_, "path" | "mountPath" | "subPath") => PATH,
        (
            _,
            "key" | "topologyKey" | "matchLabelKeys" | "mismatchLabelKeys" | "apiVersion"
            | "signerName",
        ) => LABEL_KEY,
        (
            _,
            "name"
            | "namespace"
            | "namespaces"
            | "secretName"
            | "claimName"
            | "containerName"
            | "storageClassName"
            | "volumeAttributesClassName"
            | "volumeName"
            | "driver"
            | "apiGroup"
            | "resource"
            | "request"
            | "fsType"
            | "audience",
        ) => OBJECT_NAME,
        (_, "kind" | "type") => IDENTIFIER,
        (
            _,
            "operator" | "effect" | "whenUnsatisfiable" | "nodeAffinityPolicy" | "nodeTaintsPolicy"
            | "mountPropagation" | "recursiveReadOnly" | "medium" | "accessModes" | "volumeMode"
            | "pullPolicy",
        ) => ENUM,
        _ => Content::Unknown,
    }
}
