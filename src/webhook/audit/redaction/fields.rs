//! Finds the values of an object at the field path that a message names, such as
//! `spec.etcd.env[0].value` or `metadata.labels[app]`.

use serde_json::Value;

use crate::base::util::credentials::{REMOVED, REMOVED_OLD};
use crate::base::util::tree::Tree;

/// The empty field path, below which all values of an object are.
pub(super) const WHOLE_OBJECT: &str = "";

/// Whether a message has shortened or escaped a field path, which then matches no field.
pub(super) fn is_shortened_or_escaped(field: &str) -> bool {
    field.contains(['…', '\\'])
}

/// Whether a value was removed at a field such as `spec.etcd.env[0]`, or below it.
pub(crate) fn is_removed_within(object: &Tree<'_>, field: &str) -> bool {
    any_text_within(object, field, &mut |text| text.contains(REMOVED) || text.contains(REMOVED_OLD))
}

/// Calls `visit` with each string and number at a field or below it.
pub(super) fn for_each_text_within(object: &Tree<'_>, field: &str, mut visit: impl FnMut(&str)) {
    // A search in which nothing matches visits every value.
    any_text_within(object, field, &mut |text| {
        visit(text);
        false
    });
}

/// Whether a string or a number at a field or below it matches. If the path ends early at a string
/// or a number, as `spec.etcd.env` does in `spec: {etcd: "x"}`, that value is tested.
fn any_text_within(object: &Tree<'_>, field: &str, matches: &mut dyn FnMut(&str) -> bool) -> bool {
    match object {
        Tree::Text(text) => matches(text),
        Tree::Scalar(Value::Number(number)) => matches(&number.to_string()),
        Tree::Scalar(_) => false,
        Tree::List(items) if field == WHOLE_OBJECT => {
            items.iter().any(|item| any_text_within(item, WHOLE_OBJECT, matches))
        }
        Tree::Object(fields) if field == WHOLE_OBJECT => {
            fields.iter().any(|(_, child)| any_text_within(child, WHOLE_OBJECT, matches))
        }
        // The path goes on with `[index]`.
        Tree::List(items) => {
            let Some((index, rest)) = field.trim_start_matches('[').split_once(']') else {
                return false;
            };
            let item = index.parse().ok().and_then(|index: usize| items.get(index));
            item.is_some_and(|item| any_text_within(item, rest, matches))
        }
        // The path goes on with `[key]`. A key may contain `]`, so each one is tried as its end.
        Tree::Object(_) if let Some(from_key) = field.strip_prefix('[') => {
            from_key.match_indices(']').any(|(length, _)| {
                let (key, rest) = from_key.split_at(length);
                let rest = rest.strip_prefix(']').unwrap_or(rest);
                object.get(key).is_some_and(|entry| any_text_within(entry, rest, matches))
            })
        }
        // The path goes on with `.name`.
        Tree::Object(_) => {
            let field = field.strip_prefix('.').unwrap_or(field);
            let length = field.bytes().position(|byte| matches!(byte, b'.' | b'['));
            let (name, rest) = field.split_at(length.unwrap_or(field.len()));
            match object.get(name) {
                Some(child) => any_text_within(child, rest, matches),
                // The rest of the path may be one name with a dot in it, that of an unknown field.
                None => object
                    .get(field)
                    .is_some_and(|child| any_text_within(child, WHOLE_OBJECT, matches)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn removed_value_is_found_at_its_field_and_above() {
        let object = Tree::from_value(json!({
            "spec": {"env": [{"name": "A"}, {"value": REMOVED}]},
            "notes": {"a.b/c": REMOVED, ".[]": REMOVED}
        }));
        for field in
            ["spec", "spec.env", "spec.env[1]", "spec.env[1].value", "notes[a.b/c]", "notes[.[]]"]
        {
            assert!(is_removed_within(&object, field), "{field}");
        }
        for field in ["spec.env[0]", "spec.env[10]", "spec.environment", "notes[a.b/d]", "status"] {
            assert!(!is_removed_within(&object, field), "{field}");
        }
    }
}
