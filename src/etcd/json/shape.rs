//! Checks a value of one of Kubernetes' own types against the types and the required fields of its
//! schema.

use serde_json::Value;

use super::field::{Json, Wrong};
use super::path::Path;
use super::raw::items_of;

/// What a quantity is expected to be, in messages.
pub(crate) const QUANTITY: &str = "a string, or a whole number";

/// What a schema says about types, in a form that is quick to check.
#[derive(Debug)]
pub(crate) enum Shape {
    Any,
    Quantity,
    Text,
    Bool,
    Int32,
    Int64,
    List(Box<Self>),
    Map(Box<Self>),
    Object { fields: Vec<(&'static str, Self)>, required: Vec<&'static str> },
}

/// How a value differs from its schema.
pub(crate) enum ShapeFinding<'m> {
    Type(Box<Wrong>),
    /// A required field is absent.
    Missing,
    /// A required field is an empty string or list. The schema allows that, but the API server
    /// rejects most such values in a pod.
    Empty,
    /// An object has an unknown field: its name, and the fields that the schema knows.
    Unknown(&'m str, &'m [(&'static str, Shape)]),
}

impl Shape {
    /// Converts a schema. The field names are never freed, so keep the result in a static.
    pub(crate) fn from_schema(schema: &Value) -> Self {
        let leak = |name: &str| &*name.to_owned().leak();
        match schema["type"].as_str() {
            _ if schema.get("x-kubernetes-int-or-string").is_some() => Self::Quantity,
            Some("object") if let Some(fields) = schema["properties"].as_object() => Self::Object {
                fields: fields
                    .iter()
                    .map(|(name, field)| (leak(name), Self::from_schema(field)))
                    .collect(),
                required: items_of(&schema["required"])
                    .iter()
                    .filter_map(Value::as_str)
                    .map(leak)
                    .collect(),
            },
            Some("object") => Self::Map(Self::from_schema(&schema["additionalProperties"]).into()),
            Some("array") => Self::List(Self::from_schema(&schema["items"]).into()),
            Some("string") => Self::Text,
            Some("boolean") => Self::Bool,
            Some("integer") if schema["format"] == "int32" => Self::Int32,
            Some("integer") => Self::Int64,
            _ => Self::Any,
        }
    }

    /// Calls `visit` for each finding in a value. As in the API server, a field that is `null` is
    /// absent.
    pub(crate) fn check_value(
        &self,
        value: &Value,
        path: &Path<'_>,
        visit: &mut dyn FnMut(&Path<'_>, ShapeFinding<'_>),
    ) {
        match (self, value) {
            (Self::List(shape), Value::Array(items)) => {
                for (index, item) in items.iter().enumerate() {
                    shape.check_value(item, &Path::Index(path, index), visit);
                }
            }
            (Self::Map(shape), Value::Object(entries)) => {
                for (key, entry) in entries.iter().filter(|(_, entry)| !entry.is_null()) {
                    shape.check_value(entry, &Path::Entry(path, key), visit);
                }
            }
            (Self::Object { fields, required }, Value::Object(given)) => {
                for name in required {
                    match &value[name] {
                        Value::Null => visit(&Path::Field(path, name), ShapeFinding::Missing),
                        field if field == "" || field.as_array().is_some_and(Vec::is_empty) => {
                            visit(&Path::Field(path, name), ShapeFinding::Empty);
                        }
                        _ => {}
                    }
                }

                for (name, field) in given.iter().filter(|(_, field)| !field.is_null()) {
                    match fields.iter().find(|(known, _)| known == name) {
                        Some((name, shape)) => {
                            shape.check_value(field, &Path::Field(path, name), visit);
                        }
                        None => visit(path, ShapeFinding::Unknown(name, fields)),
                    }
                }
            }
            _ if let Some(expected) = self.expected_if_mismatched(value) => {
                visit(path, ShapeFinding::Type(Wrong::new(expected, &outline(value))));
            }
            _ => {}
        }
    }

    /// Names the expected type if the value has another type. Returns `None` if the value fits.
    fn expected_if_mismatched(&self, value: &Value) -> Option<&'static str> {
        let whole = value.as_f64().filter(|number| number.fract() == 0.0);
        let int32 = f64::from(i32::MIN)..=f64::from(i32::MAX);
        let (fits, expected) = match self {
            Self::Any => return None,
            Self::Quantity => (value.is_string() || whole.is_some(), QUANTITY),
            Self::Map(_) | Self::Object { .. } => (value.is_object(), "an object"),
            Self::List(_) => (value.is_array(), "a list"),
            Self::Text => (value.is_string(), "a string"),
            Self::Bool => (value.is_boolean(), "true or false"),
            Self::Int32 => (
                whole.is_some_and(|number| int32.contains(&number)),
                "a whole number that fits 32 bits",
            ),
            Self::Int64 => (whole.is_some(), "a whole number that fits 64 bits"),
        };
        (!fits).then_some(expected)
    }
}

/// Returns a value without the content of lists and objects, for messages.
fn outline(value: &Value) -> Json<'_> {
    match value {
        Value::Null => Json::Null,
        Value::Bool(value) => Json::Bool(*value),
        Value::String(text) => Json::Text(text.as_str().into()),
        Value::Number(number) => number
            .as_i64()
            .map_or_else(|| Json::Number(number.as_f64().unwrap_or(f64::NAN)), Json::Integer),
        Value::Array(_) => Json::List,
        Value::Object(_) => Json::Object,
    }
}
