//! Values of Kubernetes' own types in a spec, such as `resources` and `affinity`, and their check against a schema.

use serde::{Deserialize, Deserializer};
use serde_json::Value;
use serde_json::value::RawValue;

use super::field::{Decode, Field, Json, Wrong};

/// A value that is kept as JSON text, and parsed only by the rules that read it.
#[derive(Clone, Debug)]
pub struct Raw(Box<RawValue>);

impl PartialEq for Raw {
    fn eq(&self, other: &Self) -> bool {
        self.0.get() == other.0.get()
    }
}

impl<'de> Decode<'de> for Raw {
    const EXPECTED: &'static str = "JSON";

    fn decode<D: Deserializer<'de>>(deserializer: D) -> Result<Field<Self>, D::Error> {
        let raw = Option::<Box<RawValue>>::deserialize(deserializer)?;
        Ok(raw.map_or(Field::Absent, |raw| Field::Set(Self(raw))))
    }
}

impl Raw {
    /// Parses the value. It is `null` if it has a number that no Go program can read.
    pub fn value(&self) -> Value {
        serde_json::from_str(self.0.get()).unwrap_or_default()
    }
}

impl Field<Raw> {
    /// Parses the value. It is `null` if it is absent.
    pub(crate) fn value(&self) -> Value {
        self.get().map(Raw::value).unwrap_or_default()
    }
}

/// How a value differs from its schema.
pub(crate) enum Misfit {
    Type(Box<Wrong>),
    /// A required field is absent.
    Missing,
}

/// Calls `visit` with the path of each value that an API server would reject by its type, or because it is absent.
pub(crate) fn find_misfits(value: &Value, schema: &Value, path: &str, visit: &mut dyn FnMut(&str, Misfit)) {
    if let Some(expected) = expected(value, schema) {
        return visit(path, Misfit::Type(Wrong::new(expected, &outline(value))));
    }
    let items = value.as_array().into_iter().flatten().enumerate();
    for (index, item) in items {
        find_misfits(item, &schema["items"], &format!("{path}[{index}]"), visit);
    }
    let Value::Object(fields) = value else { return };
    for name in schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        if fields.get(name).is_none_or(Value::is_null) {
            visit(&format!("{path}.{name}"), Misfit::Missing);
        }
    }
    // The API server treats a field that is `null` as absent.
    for (name, field) in fields.iter().filter(|(_, field)| !field.is_null()) {
        match (schema["properties"].get(name), schema.get("additionalProperties")) {
            (Some(schema), _) => find_misfits(field, schema, &format!("{path}.{name}"), visit),
            (None, Some(schema)) => find_misfits(field, schema, &format!("{path}[{name}]"), visit),
            (None, None) => {}
        }
    }
}

/// Returns the type that a schema expects, or `None` if the value has it.
fn expected(value: &Value, schema: &Value) -> Option<&'static str> {
    let is_whole = value.is_i64() || value.as_f64().is_some_and(|number| number.fract() == 0.0);
    let int32 = f64::from(i32::MIN)..=f64::from(i32::MAX);
    let is_int32 = is_whole && value.as_f64().is_some_and(|number| int32.contains(&number));
    let (fits, expected) = match schema["type"].as_str() {
        _ if schema.get("x-kubernetes-int-or-string").is_some() => {
            (value.is_string() || is_whole, "a string, or a whole number")
        }
        Some("object") => (value.is_object(), "an object"),
        Some("array") => (value.is_array(), "a list"),
        Some("string") => (value.is_string(), "a string"),
        Some("boolean") => (value.is_boolean(), "true or false"),
        Some("integer") if schema["format"] == "int32" => (is_int32, "a whole number that fits 32 bits"),
        Some("integer") => (is_whole, "a whole number that fits 64 bits"),
        _ => return None,
    };
    (!fits).then_some(expected)
}

/// Returns a value as messages show it.
fn outline(value: &Value) -> Json<'_> {
    match value {
        Value::Null => Json::Null,
        Value::Bool(value) => Json::Bool(*value),
        Value::String(text) => Json::Text(text.as_str().into()),
        Value::Number(number) => {
            number.as_i64().map_or_else(|| Json::Number(number.as_f64().unwrap_or(f64::NAN)), Json::Integer)
        }
        Value::Array(_) => Json::List,
        Value::Object(_) => Json::Object,
    }
}

/// Returns the value at a path such as `spec.etcd.quota`, or `null`.
pub(crate) fn at<'v>(object: &'v Value, path: &str) -> &'v Value {
    path.split('.').fold(object, |value, name| &value[name])
}

/// Returns the items of a list, or none if the value isn't one.
pub(crate) fn items_of(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}
