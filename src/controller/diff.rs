//! Compares a rendered object with the one that exists: an object that is as it should be isn't written.
//!
//! The API server adds fields and defaults, and others may add theirs: only what is rendered has to be there. A hash of what
//! was applied last shows whether a field that isn't rendered any more has to go.

use std::collections::BTreeMap;

use serde_json::Value;

use super::render::{annotation, hash};
use crate::etcd::checks::Quantity;
use crate::etcd::raw::at;

/// Annotation with the hash of what was applied last.
const APPLIED: &str = "etcd-warden.dev/applied";

/// Lists in which an added element takes effect, so that they must be equal as a whole.
const WHOLE: &[&str] = &["/rules", "/subjects"];

/// What the safety of a cluster rests on. No webhook may change it.
const ESSENTIAL: &[&str] = &[
    "/data",
    "/spec/replicas",
    "/spec/updateStrategy",
    "/spec/minAvailable",
    "/spec/selector",
    "/metadata/annotations/etcd-warden.dev",
];

/// The paths at which an object differs from the wanted one, each with the value that it has.
pub(super) type Differences = Vec<(String, Value)>;

/// How the API server has changed the objects that were applied last, by kind and name. Its answer is accepted: a webhook or a
/// platform would make the same change again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Adjustments(BTreeMap<String, Differences>);

impl Adjustments {
    /// Notes the answer to an apply. Returns a warning if it differs in a new way, and an error if it can't be accepted.
    pub(super) fn note(&mut self, wanted: &Value, answer: &Value) -> Result<Option<String>, String> {
        let (title, found) = (title(wanted), differences(wanted, answer));
        let before = self.0.remove(&title);
        let paths: Vec<&str> = found.iter().map(|(path, _)| path.as_str()).collect();
        if let Some(path) =
            paths.iter().find(|path| ESSENTIAL.iter().any(|essential| path.starts_with(essential)))
        {
            return Err(format!(
                "a webhook changes {path} of the {title}, which the controller must decide: exempt it"
            ));
        }
        if found.is_empty() {
            return Ok(None);
        }
        let warning =
            format!("the API server has stored the {title} with other values: {}", paths.join(", "));
        let is_new = before.as_ref() != Some(&found);
        self.0.insert(title, found);
        Ok(is_new.then_some(warning))
    }

    /// Whether this object was applied last, and hasn't changed since.
    pub(super) fn is_applied(&self, wanted: &Value, existing: &Value) -> bool {
        annotation(existing, APPLIED) == Some(&hash(wanted)) && {
            let found = differences(wanted, existing);
            found.is_empty() || self.0.get(&title(wanted)) == Some(&found)
        }
    }
}

fn title(object: &Value) -> String {
    ["kind", "metadata.name"].map(|path| at(object, path).as_str().unwrap_or_default()).join(" ")
}

/// Returns an object with the hash of itself.
pub(super) fn with_hash(mut object: Value) -> Value {
    let hash = hash(&object);
    if let Some(annotations) = object.pointer_mut("/metadata/annotations") {
        annotations[APPLIED] = hash.into();
    }
    object
}

pub(super) fn differences(wanted: &Value, existing: &Value) -> Differences {
    let mut found = Vec::new();
    compare(wanted, existing, "", &mut found);
    found
}

fn compare(wanted: &Value, existing: &Value, path: &str, found: &mut Differences) {
    match (wanted, existing) {
        (Value::Object(wanted), _) => {
            for (key, wanted) in wanted {
                let existing = existing.get(key).unwrap_or(&Value::Null);
                if wanted != existing {
                    compare(wanted, existing, &format!("{path}/{key}"), found);
                }
            }
        }
        // Objects may be in any order, scalars may not.
        (Value::Array(wanted), Value::Array(all))
            if wanted.first().is_some_and(Value::is_object) && !WHOLE.contains(&path) =>
        {
            for (index, wanted) in
                wanted.iter().enumerate().filter(|(_, wanted)| !all.iter().any(|one| contains(one, wanted)))
            {
                match all.iter().find(|one| wanted.get("name").is_some_and(|name| one["name"] == *name)) {
                    Some(namesake) => compare(wanted, namesake, &format!("{path}/{index}"), found),
                    None => found.push((format!("{path}/{index}"), existing.clone())),
                }
            }
        }
        (Value::Array(wanted), Value::Array(all))
            if wanted.len() == all.len()
                && all.iter().zip(wanted).all(|(one, wanted)| contains(one, wanted)) => {}
        // The API server drops empty values.
        (Value::Array(wanted), Value::Null) if wanted.is_empty() => {}
        (Value::String(wanted), Value::Null) if wanted.is_empty() => {}
        (Value::String(wanted), Value::String(existing)) if same_quantity(wanted, existing) => {}
        _ => found.extend((wanted != existing).then(|| (path.to_owned(), existing.clone()))),
    }
}

/// Whether an object has all that is wanted.
pub(super) fn contains(existing: &Value, wanted: &Value) -> bool {
    differences(wanted, existing).is_empty()
}

/// Whether two texts are equal, or the same quantity: the API server writes 1000m as 1.
pub(super) fn same_quantity(one: &str, other: &str) -> bool {
    one == other || Quantity::read(one).is_some_and(|one| Some(one) == Quantity::read(other))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn difference(wanted: &Value, existing: &Value) -> Option<String> {
        differences(wanted, existing).into_iter().next().map(|(path, _)| path)
    }

    #[test]
    fn answer_is_accepted_until_either_side_changes() {
        let set = |cpu: &str, replicas: u32| json!({"kind": "StatefulSet", "metadata": {"annotations": {}}, "spec": {"replicas": replicas, "cpu": cpu, "class": ""}});
        let (wanted, mut all) = (set("50m", 3), Adjustments::default());
        let mut answer = with_hash(wanted.clone());
        answer["spec"] = json!({"replicas": 3, "cpu": "250m"});
        assert!(!all.is_applied(&wanted, &answer));
        assert!(all.note(&wanted, &answer).unwrap().unwrap().ends_with("values: /spec/cpu"));
        assert!(all.is_applied(&wanted, &answer) && !all.is_applied(&set("60m", 3), &answer));
        answer["spec"]["cpu"] = "1".into();
        assert!(!all.is_applied(&wanted, &answer));
        assert!(all.note(&wanted, &set("50m", 2)).unwrap_err().contains("/spec/replicas"));
    }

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
        let before = with_hash(json!({"metadata": {"annotations": {}}, "a": 1, "b": 1}));
        let after = with_hash(json!({"metadata": {"annotations": {}}, "a": 1}));
        assert_eq!(
            difference(&after, &before).as_deref(),
            Some(&*format!("/metadata/annotations/{APPLIED}"))
        );
    }
}
