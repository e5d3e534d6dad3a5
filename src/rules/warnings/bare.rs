//! The warning about keys without a value, such as `authentication:`. The parsed object takes them for absent, so this reads JSON.

use serde_json::Value;

use super::super::report::Warning;
use crate::etcd::annotations::LAST_APPLIED;
use crate::etcd::raw::at;
use crate::etcd::switches;

/// Returns a warning for each bare key of an object, unless the object that it replaces had it.
pub(crate) fn bare_keys(new: &Value, old: Option<&Value>) -> Vec<Warning> {
    let before = old.map(find).unwrap_or_default();
    let warning = |field: &str| {
        let fix = match field {
            "spec.security" => "write tls: {} and authentication: {} below it",
            "spec.security.tls" => "write tls: {}",
            "spec.security.authentication" => "write authentication: {}",
            _ => "indent its fields below it",
        };
        Warning::new(
            super::BARE_KEY,
            format_args!("{field} has no value, so it is switched off; {fix}, or remove the key"),
        )
        .at(field)
    };
    find(new).into_iter().filter(|field| !before.contains(field)).map(warning).collect()
}

fn find(object: &Value) -> Vec<&'static str> {
    // `kubectl apply` drops such keys from the object, but not from its copy of the manifest.
    let applied = at(object, "metadata.annotations")[LAST_APPLIED].as_str();
    let applied: Value = applied.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    let is_bare = |object: &Value, field: &str| {
        field.split('.').try_fold(object, Value::get).is_some_and(Value::is_null)
    };
    let absent = switches().iter().copied().filter(|field| at(object, field).is_null());
    absent.filter(|field| is_bare(object, field) || is_bare(&applied, field)).collect()
}
