//! The warning about keys without a value, such as `authentication:`. The parsed object treats such
//! keys as absent, so this module reads the JSON.

use serde_json::Value;

use crate::base::text::phrase::{phrase, value};
use crate::etcd::annotations::LAST_APPLIED;
use crate::etcd::raw::at;
use crate::etcd::switches;
use crate::rules::catalogue::BARE_KEY;
use crate::rules::finding::{Finding, field_warning};
use crate::rules::input::security::{AUTHENTICATION, ISSUED, SECURITY, TLS_FIELDS};

/// Returns a warning for each bare key of an object, unless the old object had the same bare key.
pub(crate) fn bare_keys(new: &Value, old: Option<&Value>) -> Vec<Finding> {
    let before = old.map_or_default(find_bare_keys);
    find_bare_keys(new)
        .into_iter()
        .filter(|field| !before.contains(field))
        .map(warn_of_bare_key)
        .collect()
}

fn warn_of_bare_key(field: &str) -> Finding {
    let switch_on = match field {
        SECURITY => "write tls: {} and authentication: {} below it".into(),
        ISSUED => phrase!("write tls: {}", value("{}")),
        AUTHENTICATION => phrase!("write authentication: {}", value("{}")),
        _ => "indent its fields below it".into(),
    };
    let draft = field_warning(field, "has no value, so it is switched off");
    let protects = [SECURITY, AUTHENTICATION].contains(&field) || TLS_FIELDS.contains(&field);
    draft
        .fix(phrase!("{}, or remove the key", switch_on))
        .with_id(BARE_KEY)
        .rejects_under_controller_if(protects)
}

fn find_bare_keys(object: &Value) -> Vec<&'static str> {
    // `kubectl apply` drops such keys from the object, but not from its copy of the manifest.
    let applied = at(object, "metadata.annotations")[LAST_APPLIED].as_str();
    let applied: Value =
        applied.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    let absent = switches().iter().copied().filter(|field| at(object, field).is_null());
    absent.filter(|field| is_bare(object, field) || is_bare(&applied, field)).collect()
}

fn is_bare(object: &Value, field: &str) -> bool {
    field.split('.').try_fold(object, Value::get).is_some_and(Value::is_null)
}
