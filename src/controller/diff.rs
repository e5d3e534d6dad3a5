//! Compares a rendered object with the one that exists: an object that is as it should be isn't written.
//!
//! The API server adds fields and defaults, and others may add theirs: only what is rendered has to be there. A hash of what
//! was applied last shows whether a field that isn't rendered any more has to go.

use serde_json::Value;

use super::render::{Rendered, hash};
use crate::etcd::checks::Quantity;

/// Annotation with the hash of what was applied last.
const APPLIED: &str = "etcd-warden.dev/applied";

/// Lists in which an added element takes effect, so that they must be equal as a whole.
const WHOLE: &[&str] = &["/rules", "/subjects"];

/// Returns a rendered object with the hash of itself.
pub(super) fn marked(rendered: &Rendered) -> Value {
    with_hash(rendered.object.clone())
}

/// Does the same for any object.
pub(super) fn with_hash(mut object: Value) -> Value {
    let hash = hash(&object);
    if let Some(annotations) = object.pointer_mut("/metadata/annotations") {
        annotations[APPLIED] = hash.into();
    }
    object
}

/// Returns the first path at which the existing object differs from the wanted one.
pub(super) fn difference(wanted: &Value, existing: &Value) -> Option<String> {
    differs(wanted, existing, "")
}

fn differs(wanted: &Value, existing: &Value, path: &str) -> Option<String> {
    match (wanted, existing) {
        (Value::Object(wanted), _) => wanted.iter().find_map(|(key, value)| {
            differs(value, existing.get(key).unwrap_or(&Value::Null), &format!("{path}/{key}"))
        }),
        (Value::Array(wanted), Value::Array(existing)) => list_differs(wanted, existing, path),
        // The API server drops an empty list.
        (Value::Array(wanted), Value::Null) if wanted.is_empty() => None,
        (Value::String(wanted), Value::String(existing)) if same_quantity(wanted, existing) => None,
        _ => (wanted != existing).then(|| path.to_owned()),
    }
}

/// Compares lists: objects may be in any order, scalars may not.
fn list_differs(wanted: &[Value], existing: &[Value], path: &str) -> Option<String> {
    let objects = wanted.iter().all(Value::is_object) && !wanted.is_empty();
    if !objects || WHOLE.contains(&path) {
        let same = wanted.len() == existing.len()
            && wanted
                .iter()
                .zip(existing)
                .all(|(wanted, existing)| differs(wanted, existing, path).is_none());
        return (!same).then(|| path.to_owned());
    }
    let is_missing = |wanted| existing.iter().all(|existing| differs(wanted, existing, path).is_some());
    wanted.iter().position(is_missing).map(|index| format!("{path}/{index}"))
}

/// Whether two texts are equal, or the same quantity: the API server writes 1000m as 1.
pub(super) fn same_quantity(one: &str, other: &str) -> bool {
    one == other || Quantity::read(one).is_some_and(|one| Some(one) == Quantity::read(other))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_others_add_makes_no_difference() {
        let wanted = json!({"a": {"b": 1}, "list": [{"name": "x", "n": "1Gi"}], "empty": [], "none": {}, "words": ["a", "b"]});
        let stands = json!({
            "a": {"b": 1, "c": 2}, "list": [{"name": "injected"}, {"name": "x", "n": "1024Mi", "m": 1}], "words": ["a", "b"], "z": 1
        });
        assert_eq!(difference(&wanted, &stands), None);
    }

    #[test]
    fn what_differs_is_named() {
        for (wanted, stands, place) in [
            (json!({"a": 1}), json!({}), "/a"),
            (json!({"a": {"b": 1}}), json!({"a": {"b": 2}}), "/a/b"),
            (json!({"a": ["x"]}), json!({"a": ["x", "y"]}), "/a"),
            (json!({"a": [{"n": 1}, {"n": 2}]}), json!({"a": [{"n": 1}]}), "/a/1"),
            (json!({"rules": [{"n": 1}]}), json!({"rules": [{"n": 1}, {"n": 2}]}), "/rules"),
            (json!({"a": "1Gi"}), json!({"a": "2Gi"}), "/a"),
            (json!({"a": [{"n": 1}]}), json!({}), "/a"),
        ] {
            assert_eq!(difference(&wanted, &stands).as_deref(), Some(place), "{wanted} {stands}");
        }
    }

    #[test]
    fn what_was_applied_once_and_is_not_wanted_any_more_shows_in_the_hash() {
        let rendered = |object| Rendered { kind: crate::controller::Kind::Role, name: String::new(), object };
        let before = marked(&rendered(json!({"metadata": {"annotations": {}}, "a": 1, "b": 1})));
        let after = marked(&rendered(json!({"metadata": {"annotations": {}}, "a": 1})));
        assert_eq!(
            difference(&after, &before).as_deref(),
            Some(&*format!("/metadata/annotations/{APPLIED}"))
        );
    }
}
