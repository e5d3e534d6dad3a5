//! Values of Kubernetes' own types in a spec, such as `resources` and `affinity`.

use std::sync::OnceLock;

use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::field::{Decode, Field};
use crate::base::util::raw_json::RawJson;
use crate::base::util::tree::parse_value;

/// A value that is kept as JSON text, and parsed only on first use.
#[derive(Clone, Debug)]
pub struct Raw {
    json: RawJson<String>,
    parsed: OnceLock<Box<Value>>,
}

impl PartialEq for Raw {
    fn eq(&self, other: &Self) -> bool {
        self.json == other.json
    }
}

impl<'de> Decode<'de> for Raw {
    const EXPECTED: &'static str = "JSON";

    fn decode<D: Deserializer<'de>>(deserializer: D) -> Result<Field<Self>, D::Error> {
        let raw = Option::<RawJson<String>>::deserialize(deserializer)?;
        Ok(raw.map_or(Field::Absent, |json| Field::Set(Self { json, parsed: OnceLock::new() })))
    }
}

impl Raw {
    /// Returns a copy of the parsed value. Returns `null` if parsing fails, as for a number beyond
    /// the range of `f64`, which Kubernetes can't read either.
    pub fn value(&self) -> Value {
        self.parsed().clone()
    }

    /// Returns the parsed value. The text is parsed only once.
    pub(crate) fn parsed(&self) -> &Value {
        self.parsed.get_or_init(|| Box::new(parse_value(self.json.text())))
    }
}

impl Field<Raw> {
    /// Returns the parsed value, or `null` for an absent field.
    pub(crate) fn value(&self) -> &Value {
        self.get().map_or(&Value::Null, Raw::parsed)
    }
}

/// Returns the value at a path such as `spec.etcd.quota`, or `null`.
pub(crate) fn at<'v>(object: &'v Value, path: &str) -> &'v Value {
    path.split('.').fold(object, |value, name| &value[name])
}

/// Returns the items of a list, or no items if the value isn't a list.
pub(crate) fn items_of(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}
