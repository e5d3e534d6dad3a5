//! Finds the field of a status that the controller can't parse.

use std::mem::discriminant;

use serde_json::{Value, json};

use crate::base::text::{escaped, shortened};
use crate::etcd::OwnedStatus;
use crate::etcd::json::own::read_owned;

/// A value that makes a status unreadable.
pub(super) struct StatusFinding {
    pub(super) field: String,
    pub(super) fix: String,
}

/// Wraps a value in a status that has nothing else. For the field `status.a.b`, it turns `value`
/// into `{"a": {"b": value}}`.
type Embed<'e> = &'e dyn Fn(Value) -> Value;

/// Returns the first value that makes a status unreadable. The parser's error names no field, so
/// the search parses statuses with a single value each.
pub(super) fn find_mistyped_field(status: &Value) -> Option<StatusFinding> {
    if status.is_null() {
        return None;
    }
    search(status, "status", &|status| status)
}

/// Returns the innermost field that can't be parsed, at or below `field`, whose value is `value`.
fn search(value: &Value, field: &str, embed: Embed<'_>) -> Option<StatusFinding> {
    let parse = |value: Value| read_owned::<OwnedStatus>(embed(value));
    let error = parse(value.clone()).err()?;

    // If an empty object or list can be parsed here, the type is right, and the mistake is within.
    let nested = match value {
        Value::Object(fields) if parse(json!({})).is_ok() => {
            fields.iter().find_map(|(name, value)| {
                search(value, &format!("{field}.{name}"), &|value| embed(json!({name: value})))
            })
        }
        Value::Array(items) if parse(json!([])).is_ok() => {
            items.iter().enumerate().find_map(|(index, item)| {
                search(item, &format!("{field}[{index}]"), &|item| embed(json!([item])))
            })
        }
        _ => None,
    };
    if nested.is_some() {
        return nested;
    }

    // Find the expected type by trying a sample of each. An object comes before a list, since serde
    // also reads a struct from a list.
    let samples = [
        (json!({}), "an object"),
        (json!([]), "a list"),
        (json!(""), "a string, in quotes"),
        (json!(true), "true or false, without quotes"),
        (json!(0), "a whole number, without quotes"),
    ];
    let fix = match samples.into_iter().find(|(sample, _)| parse(sample.clone()).is_ok()) {
        Some((sample, words)) if discriminant(&sample) != discriminant(value) => {
            format!("write {words}")
        }
        _ => escaped(&shortened(&error.to_string(), 200)),
    };
    Some(StatusFinding { field: field.to_owned(), fix })
}
