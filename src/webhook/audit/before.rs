//! Records what an update replaced: the places where the stored object differs from the manifest.

use jsonptr::{PointerBuf, Token};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::util::tree::{Tree, present};

/// Maximum number of recorded differences. Beyond that number, the whole stored object is recorded
/// instead.
const PLACES_MAX: usize = 256;

/// Maximum total length of the recorded paths, in bytes. A field name can be as long as the
/// manifest, and each path repeats the names above it.
const PATH_BYTES_MAX: usize = 16 * 1024;

/// A place in the manifest where the stored object has a different value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Before {
    /// JSON pointer (RFC 6901) into the manifest; empty for the whole manifest.
    pub path: PointerBuf,
    /// The stored value, or `None` if nothing was stored there. A stored `null` is a value.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    pub value: Option<Value>,
}

/// Returns the places where `old` differs from `manifest`. If there are too many, returns the whole
/// of `old` instead, so that the result is never much longer than `old`.
pub(super) fn differences(manifest: &Tree<'_>, old: &Tree<'_>) -> Vec<Before> {
    let mut found = Differences::default();
    found.compare(&mut PointerBuf::default(), Some(manifest), Some(old));
    if found.are_too_many() {
        vec![Before { path: PointerBuf::default(), value: Some(old.to_value()) }]
    } else {
        found.places
    }
}

/// Restores the stored object from the manifest and its differences. Returns `None` if they don't
/// belong together.
pub(crate) fn restored(mut manifest: Value, before: &[Before]) -> Option<Value> {
    for Before { path, value } in before {
        match value {
            Some(value) => drop(path.assign(&mut manifest, value.clone()).ok()?),
            None => drop(path.delete(&mut manifest)?),
        }
    }
    Some(manifest)
}

#[derive(Default)]
struct Differences {
    places: Vec<Before>,
    path_bytes: usize,
}

impl Differences {
    fn are_too_many(&self) -> bool {
        self.places.len() > PLACES_MAX || self.path_bytes > PATH_BYTES_MAX
    }

    fn compare_child(
        &mut self,
        at: &mut PointerBuf,
        token: Token<'_>,
        new: Option<&Tree<'_>>,
        old: Option<&Tree<'_>>,
    ) {
        if self.are_too_many() {
            return;
        }

        at.push_back(token);
        self.compare(at, new, old);
        at.pop_back();
    }

    fn compare(&mut self, at: &mut PointerBuf, new: Option<&Tree<'_>>, old: Option<&Tree<'_>>) {
        match (new, old) {
            (Some(new @ Tree::Object(fields)), Some(old @ Tree::Object(stored))) => {
                for (name, field) in fields {
                    self.compare_child(at, Token::new(&**name), Some(field), old.get(name));
                }
                for (name, field) in stored.iter().filter(|(name, _)| new.get(name).is_none()) {
                    self.compare_child(at, Token::new(&**name), None, Some(field));
                }
            }
            (Some(Tree::List(new)), Some(Tree::List(old))) if new.len() == old.len() => {
                for (index, (new, old)) in new.iter().zip(old).enumerate() {
                    self.compare_child(at, Token::from(index), Some(new), Some(old));
                }
            }
            _ if new == old => {}
            _ => {
                self.path_bytes += at.len();
                self.places.push(Before { path: at.clone(), value: old.map(Tree::to_value) });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde_json::{Map, json};

    fn before(manifest: &Value, old: &Value) -> Vec<Before> {
        differences(&Tree::from_value(manifest), &Tree::from_value(old))
    }

    fn line(before: &[Before]) -> String {
        serde_json::to_string(before).unwrap()
    }

    #[test]
    fn before_returns_only_differences() {
        for (new, old, expected) in [
            (json!({"a": 1}), json!({"a": 1}), r"[]"),
            (
                json!({"a": {"b": 1, "c": 2}}),
                json!({"a": {"b": 3, "c": 2}}),
                r#"[{"path":"/a/b","value":3}]"#,
            ),
            (json!({"a": 1, "b": 2}), json!({"a": 1}), r#"[{"path":"/b"}]"#),
            (json!({"a": 1}), json!({"a": 1, "b": null}), r#"[{"path":"/b","value":null}]"#),
            (json!({"a": [1, 2]}), json!({"a": [1, 3]}), r#"[{"path":"/a/1","value":3}]"#),
            (json!({"a": [1, 2]}), json!({"a": [1]}), r#"[{"path":"/a","value":[1]}]"#),
            (
                json!({"a/b": {"c~": 1}}),
                json!({"a/b": {"c~": 2}}),
                r#"[{"path":"/a~1b/c~0","value":2}]"#,
            ),
            (json!(1), json!({}), r#"[{"path":"","value":{}}]"#),
        ] {
            assert_eq!(line(&before(&new, &old)), expected, "{new}");
        }
    }

    #[test]
    fn before_with_many_differences_returns_whole() {
        let many = |value: i32| json!({"list": vec![value; 100_000]});
        let long_name = "x".repeat(PATH_BYTES_MAX);
        let below_a_long_name =
            |value: i32| json!({long_name.as_str(): {"a": value, "b": value, "c": value}});
        for (new, old) in [(many(1), many(2)), (below_a_long_name(1), below_a_long_name(2))] {
            let places = before(&new, &old);
            assert_eq!(places, [Before { path: PointerBuf::default(), value: Some(old.clone()) }]);
            assert_eq!(restored(new, &places), Some(old));
        }
    }

    #[test]
    fn restored_with_foreign_path_is_none() {
        let gone = Before { path: PointerBuf::parse("/a/b").unwrap(), value: None };
        assert_eq!(restored(json!({"a": {}}), &[gone]), None);
    }

    fn any_json() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            (0..3i32).prop_map(Value::from),
            "[ab/~0]{0,2}".prop_map(Value::from),
        ];
        leaf.prop_recursive(4, 40, 4, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::btree_map("[ab/~01]{0,2}", inner, 0..4)
                    .prop_map(|map| map.into_iter().collect::<Map<_, _>>().into()),
            ]
        })
    }

    proptest! {
        #[test]
        fn restored_returns_the_stored_object(new in any_json(), old in any_json()) {
            let places = before(&new, &old);
            let read: Vec<Before> = serde_json::from_str(&line(&places)).unwrap();
            prop_assert_eq!(restored(new, &read), Some(old));
        }
    }
}
