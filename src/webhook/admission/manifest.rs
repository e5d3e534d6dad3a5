//! The manifest as it is stored in the audit log: without managed fields, and without kubectl's
//! last-applied annotation.

use aws_lc_rs::digest::{SHA256, digest};
use data_encoding::HEXLOWER;
use serde::de::DeserializeSeed;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::base::util::tree::{Tree, Without};
use crate::etcd::annotations::LAST_APPLIED;

/// Both objects of a body.
#[derive(Default, Deserialize)]
pub(super) struct Manifests<'a> {
    #[serde(rename = "object", default, borrow, deserialize_with = "parse_object")]
    pub(super) new: Option<Tree<'a>>,
    #[serde(rename = "oldObject", default, borrow, deserialize_with = "parse_object")]
    pub(super) old: Option<Tree<'a>>,
}

impl<'a> Manifests<'a> {
    /// Returns the objects of a body that was parsed before.
    pub(super) fn from_body(body: &'a str) -> Self {
        #[derive(Deserialize)]
        struct Review<'a> {
            #[serde(borrow)]
            request: Manifests<'a>,
        }
        serde_json::from_str(body).map_or_default(|Review { request }| request)
    }

    /// Whether both objects have the same `spec`, regardless of key order and white space.
    pub(super) fn same_spec(&self) -> bool {
        let new = self.new.as_ref().and_then(|new| new.get("spec"));
        let old = self.old.as_ref().and_then(|old| old.get("spec"));
        new == old
    }
}

/// Parses an object. Skips the fields that the audit log doesn't store.
fn parse_object<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Tree<'de>>, D::Error> {
    const ANNOTATIONS: Without = Without(&[(LAST_APPLIED, None)]);
    const METADATA: Without =
        Without(&[("managedFields", None), ("selfLink", None), ("annotations", Some(ANNOTATIONS))]);
    let object = Without(&[("metadata", Some(METADATA))]).deserialize(deserializer)?;
    if object == Tree::Scalar(Value::Null) { Ok(None) } else { Ok(Some(object)) }
}

/// Returns the SHA-256 hash of a manifest's text, truncated to 32 hexadecimal digits.
pub(super) fn hash(manifest: &str) -> String {
    const BYTES: usize = 16;

    let hash = digest(&SHA256, manifest.as_bytes());
    HEXLOWER.encode(hash.as_ref().get(..BYTES).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn new(object: &Value) -> Option<Value> {
        Manifests::from_body(&json!({"request": {"object": object}}).to_string())
            .new
            .as_ref()
            .map(Tree::to_value)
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
        expected["metadata"] =
            json!({"name": "main", "annotations": {"managedFields": "x", "a": "b"}});
        assert_eq!(new(&object), Some(expected));
    }

    #[test]
    fn key_that_serde_json_reserves_hides_nothing() {
        for text in ["no JSON", r#"{"a": "b"}"#] {
            let object = json!({"spec": {"labels": {"$serde_json::private::RawValue": text}}});
            assert_eq!(new(&object), Some(object.clone()));
        }
    }

    #[test]
    fn a_value_in_the_place_of_an_object_is_kept() {
        for value in
            [json!(1), json!(-1), json!(0.5), json!("a"), json!(true), json!([{"a": [null]}])]
        {
            assert_eq!(new(&value), Some(value.clone()));
            let metadata = json!({"metadata": value});
            assert_eq!(new(&metadata), Some(metadata.clone()));
        }

        assert_eq!(new(&Value::Null), None);
        let metadata = json!({"metadata": null});
        assert_eq!(new(&metadata), Some(metadata.clone()));
    }
}
