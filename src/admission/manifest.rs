//! The manifest as it is stored in the audit log: without its managed fields and without kubectl's copy of it.

use std::fmt;

use serde::de::value::SeqAccessDeserializer;
use serde::de::{DeserializeSeed, Error, IgnoredAny, IntoDeserializer as _, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};

use crate::etcd::annotations::LAST_APPLIED;
use crate::text::sha256;

/// Both objects of a body.
#[derive(Default)]
pub(super) struct Manifests {
    /// `request.object`.
    pub(super) new: Option<Value>,
    /// `request.oldObject`.
    pub(super) old: Option<Value>,
}

#[derive(Deserialize)]
struct Review {
    request: Request,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Request {
    #[serde(default, deserialize_with = "kept")]
    object: Value,
    #[serde(default, deserialize_with = "kept")]
    old_object: Value,
}

impl Manifests {
    /// Returns the objects of a body that was parsed before.
    pub(super) fn of(body: &[u8]) -> Self {
        let present = |value: Value| Some(value).filter(|value| !value.is_null());
        serde_json::from_slice::<Review>(body)
            .map(|Review { request }| Self { new: present(request.object), old: present(request.old_object) })
            .unwrap_or_default()
    }

    /// Whether both objects have the same `spec`, regardless of key order and white space.
    pub(super) fn same_spec(&self) -> bool {
        let [new, old] = [&self.new, &self.old].map(|manifest| manifest.as_ref()?.get("spec"));
        new == old
    }
}

fn kept<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
    Level::Manifest.deserialize(deserializer)
}

/// Which object is being parsed. What the audit log doesn't store is skipped, since it is most of many manifests.
#[derive(Clone, Copy)]
enum Level {
    Manifest,
    Metadata,
    Annotations,
}

impl<'de> DeserializeSeed<'de> for Level {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Level {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Value, A::Error> {
        let mut object = Map::new();
        while let Some(name) = fields.next_key::<String>()? {
            let value = match (self, name.as_str()) {
                (Self::Metadata, "managedFields") | (Self::Annotations, LAST_APPLIED) => {
                    fields.next_value::<IgnoredAny>()?;
                    continue;
                }
                (Self::Manifest, "metadata") => fields.next_value_seed(Self::Metadata)?,
                (Self::Metadata, "annotations") => fields.next_value_seed(Self::Annotations)?,
                _ => fields.next_value()?,
            };
            object.insert(name, value);
        }
        Ok(Value::Object(object))
    }

    // Anything else in the place of an object is kept as it is.

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Value, A::Error> {
        Value::deserialize(SeqAccessDeserializer::new(list))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Value, E> {
        Value::deserialize(text.into_deserializer())
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }
}

/// Returns the SHA-256 hash of a manifest's text, truncated to 32 hexadecimal digits.
pub(super) fn hash(manifest: &str) -> String {
    let mut hash = sha256(manifest.as_bytes());
    hash.truncate(32);
    hash
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn new(object: &Value) -> Option<Value> {
        Manifests::of(json!({"request": {"object": object}}).to_string().as_bytes()).new
    }

    #[test]
    fn managed_fields_and_the_last_applied_annotation_are_dropped() {
        let object = json!({
            "managedFields": 1,
            "metadata": {
                "name": "main",
                "managedFields": [{"manager": "kubectl"}],
                "annotations": {LAST_APPLIED: "{}", "managedFields": "x", "a": "b"},
            },
            "spec": {"metadata": {"managedFields": []}, "numbers": [1, -1, 0.5, null, true]},
        });
        let mut expected = object.clone();
        expected["metadata"] = json!({"name": "main", "annotations": {"managedFields": "x", "a": "b"}});
        assert_eq!(new(&object), Some(expected));
    }

    #[test]
    fn a_value_in_the_place_of_an_object_is_kept() {
        for value in [json!(1), json!(-1), json!(0.5), json!("a"), json!(true), json!([{"a": [null]}])] {
            assert_eq!(new(&value), Some(value.clone()));
            let metadata = json!({"metadata": value});
            assert_eq!(new(&metadata), Some(metadata.clone()));
        }
        assert_eq!(new(&Value::Null), None);
        let metadata = json!({"metadata": null});
        assert_eq!(new(&metadata), Some(metadata.clone()));
    }
}
