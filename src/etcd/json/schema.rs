//! The structural schemas by which the CRD describes the types of the owned structs.
//!
//! This module defines names, types, defaults and descriptions only. [`crate::etcd::crd`] adds the
//! constraints on values.

use super::declaration::{Changed, Declared, Effect, ValueCheck};
use super::path::Path;
use super::scalar::IntOrText;
use crate::base::util::raw_json::RawJson;
use crate::etcd::json::audit::{Content, Layout, content, kubernetes};
use k8s_openapi::api::core::v1::{
    Affinity, EnvVar, ResourceRequirements, Toleration, TopologySpreadConstraint, Volume,
    VolumeMount,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::LazyLock;

/// A type that the CRD describes.
pub(crate) trait Schema {
    /// Whether the type is a list.
    const IS_LIST: bool = false;

    /// Returns the type's schema without a description, which belongs to the field.
    fn schema() -> Value;

    /// Returns which parts of such a value the audit log may record. `strings` comes from the
    /// field's `#[audit(…)]`, and applies to the strings in the value.
    fn layout(strings: Content) -> Layout;

    /// Lists the fields of a struct, including nested fields, with the effects of a change.
    fn fields() -> Vec<Declared> {
        Vec::new()
    }

    /// Appends the fields in which the old and the new value of a struct differ to `found`, each
    /// before its nested fields.
    fn find_changes(_values: [&Self; 2], _path: &Path<'_>, _found: &mut Vec<Changed>) {}
}

impl Schema for String {
    fn schema() -> Value {
        json!({"type": "string"})
    }

    fn layout(strings: Content) -> Layout {
        Layout::Scalar(strings)
    }
}

impl Schema for bool {
    fn schema() -> Value {
        json!({"type": "boolean"})
    }

    fn layout(_: Content) -> Layout {
        Layout::Scalar(content::ANY)
    }
}

/// Describes integers by their format in a CRD, which has no unsigned ones.
macro_rules! describe_integers {
    ($($type:ty => $format:literal),*) => {
        $(
            impl Schema for $type {
                fn schema() -> Value {
                    json!({"type": "integer", "format": $format})
                }

                fn layout(_: Content) -> Layout {
                    Layout::Scalar(content::ANY)
                }
            }
        )*
    };
}

describe_integers!(u16 => "int32", i32 => "int32", u32 => "int32", i64 => "int64", u64 => "int64");

impl Schema for IntOrText<'_> {
    fn schema() -> Value {
        json!({
            "x-kubernetes-int-or-string": true,
            "anyOf": [{"type": "integer"}, {"type": "string"}]
        })
    }

    fn layout(_: Content) -> Layout {
        Layout::Scalar(content::ANY)
    }
}

impl Schema for BTreeMap<String, String> {
    fn schema() -> Value {
        json!({"type": "object", "additionalProperties": {"type": "string"}})
    }

    fn layout(strings: Content) -> Layout {
        match strings {
            Content::Annotations => Layout::Annotations,
            other => Layout::Map(other),
        }
    }
}

impl<T: Schema> Schema for Vec<T> {
    const IS_LIST: bool = true;

    fn schema() -> Value {
        json!({"type": "array", "items": T::schema()})
    }

    fn layout(strings: Content) -> Layout {
        Layout::list(T::layout(strings))
    }

    fn fields() -> Vec<Declared> {
        T::fields()
    }
}

/// A time in the format of RFC 3339. An owned struct holds it as a `String`.
pub(crate) enum Time {}

impl Schema for Time {
    fn schema() -> Value {
        json!({"type": "string", "format": "date-time"})
    }

    fn layout(_: Content) -> Layout {
        Layout::Scalar(content::TIME)
    }
}

/// A volume, a mount or an environment variable. Only the name is described: the schema
/// of a volume alone would make the CRD too large for `kubectl apply`. An owned struct holds it as
/// JSON.
pub(crate) struct Named<T>(PhantomData<T>);

impl<T: Schema> Schema for Named<T> {
    fn schema() -> Value {
        let name = json!({"type": "string", "description": "Name of the volume or the variable."});
        json!({
            "type": "object", "required": ["name"], "properties": {"name": name},
            "x-kubernetes-preserve-unknown-fields": true,
        })
    }

    fn layout(strings: Content) -> Layout {
        T::layout(strings)
    }
}

/// Any JSON. The audit log records none of its strings.
impl Schema for Value {
    fn schema() -> Value {
        json!({"x-kubernetes-preserve-unknown-fields": true})
    }

    fn layout(_: Content) -> Layout {
        Layout::Scalar(Content::Unknown)
    }
}

/// The name and the schema of a property.
pub(crate) type Property = (&'static str, Value);

/// Returns a property with a type's schema. `documentation` has the lines of the field's doc
/// comment. `default` has the field's default, or is empty: a macro builds a slice more easily than
/// an `Option`.
pub(crate) fn property(
    name: &'static str,
    schema: Value,
    documentation: &[&str],
    default: &[Value],
) -> Property {
    let lines: Vec<&str> =
        documentation.iter().map(|line| line.trim()).filter(|line| !line.is_empty()).collect();
    let description = lines.join(" ");
    let Some(default) = default.first() else {
        return (name, with_description(schema, &description));
    };

    let mut schema = with_description(schema, &format!("{description} Default: {default}."));
    if let Some(schema) = schema.as_object_mut() {
        schema.insert("default".to_owned(), default.clone());
    }
    (name, schema)
}

/// Returns the declaration of a field of type `T`, followed by those of its nested fields. `name`
/// is the field's name in JSON.
pub(crate) fn declare<T: Schema>(
    [rust_name, name]: [&'static str; 2],
    effects: &'static [Effect],
    check: Option<ValueCheck>,
) -> Vec<Declared> {
    let fields = T::fields();
    let is_block = !fields.is_empty() && !T::IS_LIST;
    let own =
        Declared { path: name.to_owned(), names: vec![name], rust_name, effects, check, is_block };
    with_nested(own, name, fields)
}

fn with_nested(own: Declared, name: &'static str, nested: Vec<Declared>) -> Vec<Declared> {
    let within = nested.into_iter().map(|field| field.below(name));
    std::iter::once(own).chain(within).collect()
}

/// Appends the field at `path` to `found` if its old and new value differ, and then each nested
/// field that differs. A value is `None` if the field is absent.
pub(crate) fn compare<T: Schema + PartialEq>(
    [old, new]: [Option<&T>; 2],
    path: &Path<'_>,
    effects: &'static [Effect],
    found: &mut Vec<Changed>,
) {
    if old == new {
        return;
    }

    found.push(Changed { path: path.to_string(), effects });
    if let Some(old) = old
        && let Some(new) = new
    {
        T::find_changes([old, new], path, found);
    }
}

/// Converts a declared default to its field's type in an owned struct.
pub(crate) fn default_value<T: DeserializeOwned + Default>(default: Value) -> T {
    T::deserialize(default).unwrap_or_default()
}

/// Returns the schema of an object with these properties.
pub(crate) fn object(properties: Vec<Property>) -> Value {
    let properties: Map<String, Value> =
        properties.into_iter().map(|(name, schema)| (name.to_owned(), schema)).collect();
    // `json!` would copy all that is nested.
    Value::from_iter([("type", json!("object")), ("properties", properties.into())])
}

/// Adds a property to an object's schema.
pub(crate) fn with_property<T: Schema>(mut schema: Value, name: &str, description: &str) -> Value {
    if let Some(properties) = schema.get_mut("properties").and_then(Value::as_object_mut) {
        properties.insert(name.to_owned(), with_description(T::schema(), description));
    }
    schema
}

fn with_description(mut schema: Value, description: &str) -> Value {
    if let Some(schema) = schema.as_object_mut() {
        schema.insert("description".to_owned(), description.into());
    }
    schema
}

/// Schemas of Kubernetes' own types, by name. A test generates the file from the types.
static KUBERNETES_SCHEMAS: LazyLock<BTreeMap<&str, RawJson<&str>>> = LazyLock::new(|| {
    // That test also ensures that the file parses.
    serde_json::from_str(include_str!("kubernetes.json")).unwrap_or_default()
});

/// Describes Kubernetes' own types.
macro_rules! describe_kubernetes_types {
    ($($type:ident),*) => {
        $(
            impl Schema for $type {
                fn schema() -> Value {
                    KUBERNETES_SCHEMAS.get(stringify!($type)).and_then(|json| serde_json::from_str(json.text()).ok()).unwrap_or_default()
                }

                fn layout(_: Content) -> Layout {
                    static LAYOUT: LazyLock<Layout> =
                        LazyLock::new(|| kubernetes::layout(stringify!($type), &$type::schema()));
                    Layout::Kubernetes(&LAYOUT)
                }
            }
        )*

        #[cfg(all(test, feature = "schemars"))]
        fn generated() -> Value {
            json!({$(stringify!($type): generation::kubernetes::<$type>()),*})
        }
    };
}

describe_kubernetes_types!(
    Affinity,
    ResourceRequirements,
    TopologySpreadConstraint,
    LabelSelector,
    Toleration,
    EnvVar,
    Volume,
    VolumeMount
);

#[cfg(test)]
mod tests {
    #[test]
    fn schemas_of_kubernetes_are_from_the_locked_version() {
        let generated_from = "name = \"k8s-openapi\"\nversion = \"0.29.0\"";
        let is_current = include_str!("../../../Cargo.lock").contains(generated_from);
        assert!(is_current, "run BLESS=1 tests/run schemas, and write the new version here");
    }
}

#[cfg(test)]
#[cfg(feature = "schemars")]
mod generation {
    use super::*;

    #[test]
    fn schemas_of_kubernetes_are_those_of_its_types() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/src/etcd/json/kubernetes.json");
        let generated = generated();
        if std::env::var_os("BLESS").is_some() {
            std::fs::write(file, format!("{generated}\n")).unwrap();
        }

        let written: Value = serde_json::from_str(&std::fs::read_to_string(file).unwrap()).unwrap();
        assert!(written == generated, "{file}: run BLESS=1 tests/run schemas");
    }

    /// Returns the schema of one of Kubernetes' own types.
    pub(super) fn kubernetes<T: schemars::JsonSchema>() -> Value {
        let mut settings = schemars::generate::SchemaSettings::openapi3();
        settings.inline_subschemas = true;
        settings.meta_schema = None;
        let mut schema = settings.into_generator().into_root_schema_for::<T>().to_value();
        if let Some(schema) = schema.as_object_mut() {
            schema.remove("title");
        }

        complete(&mut schema);
        schema
    }

    /// Adds the keywords that are missing in the schemas of Kubernetes' own types.
    fn complete(schema: &mut Value) {
        match schema {
            Value::Object(object) => {
                if object.contains_key("x-kubernetes-int-or-string") {
                    quantity(object);
                } else if is_selector(object) {
                    object.insert("x-kubernetes-map-type".to_owned(), "atomic".into());
                }
                object.values_mut().for_each(complete);
            }
            Value::Array(items) => items.iter_mut().for_each(complete),
            _ => {}
        }
    }

    /// Describes a quantity as an integer or a string. Removes Kubernetes' own description, which
    /// is so long that its copies would be half of the CRD.
    fn quantity(schema: &mut Map<String, Value>) {
        schema.remove("description");
        schema.insert("anyOf".to_owned(), json!([{"type": "integer"}, {"type": "string"}]));
        schema.insert("pattern".to_owned(), QUANTITY.into());
    }

    /// The pattern of a quantity.
    const QUANTITY: &str = r"^[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+))?$";

    /// Whether a schema describes a selector. Server-side apply replaces selectors as a whole.
    fn is_selector(schema: &Map<String, Value>) -> bool {
        let has = |name: &str| {
            schema.get("properties").is_some_and(|properties| properties.get(name).is_some())
        };
        has("nodeSelectorTerms")
            || (has("matchExpressions") && (has("matchLabels") || has("matchFields")))
    }
}
