//! Finds the values that the field path of a message names.

use serde_json::Value;

use crate::base::util::credentials::{REMOVED, REMOVED_OLD};
use crate::base::util::tree::Tree;

/// Whether a message has shortened or escaped a field path, which then leads nowhere.
pub(super) fn is_shortened_or_escaped(field: &str) -> bool {
    field.contains(['…', '\\'])
}

/// Whether a value was removed at a field such as `spec.etcd.env[0]`, or below it.
pub(crate) fn is_removed_within(object: &Tree<'_>, field: &str) -> bool {
    any_text_within(object, field, &mut |text| text.contains(REMOVED) || text.contains(REMOVED_OLD))
}

/// Whether a string or a number at a field or below it matches. A scalar in the place of one of the
/// field's parents counts too.
pub(super) fn any_text_within(
    object: &Tree<'_>,
    field: &str,
    matches: &mut dyn FnMut(&str) -> bool,
) -> bool {
    match object {
        Tree::Text(text) => matches(text),
        Tree::Scalar(Value::Number(number)) => matches(&number.to_string()),
        Tree::Scalar(_) => false,
        Tree::List(items) if field.is_empty() => {
            items.iter().any(|item| any_text_within(item, "", matches))
        }
        Tree::Object(fields) if field.is_empty() => {
            fields.iter().any(|(_, child)| any_text_within(child, "", matches))
        }
        Tree::List(items) => {
            let Some((index, rest)) = field.trim_start_matches('[').split_once(']') else {
                return false;
            };
            let item = index.parse().ok().and_then(|index: usize| items.get(index));
            item.is_some_and(|item| any_text_within(item, rest, matches))
        }
        Tree::Object(_) if let Some(key) = field.strip_prefix('[') => {
            // A key of a map may contain brackets, so several keys can match.
            key.match_indices(']').any(|(length, _)| {
                let (key, rest) = key.split_at(length);
                let rest = rest.strip_prefix(']').unwrap_or(rest);
                object.get(key).is_some_and(|entry| any_text_within(entry, rest, matches))
            })
        }
        Tree::Object(_) => {
            let field = field.strip_prefix('.').unwrap_or(field);
            let length = field.bytes().position(|byte| matches!(byte, b'.' | b'['));
            let (name, rest) = field.split_at(length.unwrap_or(field.len()));
            // The name of an unknown field may contain a dot, and ends the path.
            match object.get(name) {
                Some(child) => any_text_within(child, rest, matches),
                None => object.get(field).is_some_and(|child| any_text_within(child, "", matches)),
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
