//! Decides whether a record of an earlier release contains an *evident* credential: a value whose
//! field or form suggests a secret, such as a URL with a password or an environment variable.
//!
//! Today's filter removes much more, namely all that isn't known to be harmless. `audit list` and
//! `audit show` print the filtered record only if the original has an evident credential.

use serde_json::Value;

use crate::base::text::key_names::names_credential;
use crate::base::util::credentials::{
    FieldKind, REMOVED, is_removal_marker, is_size, without_url_credentials,
};

/// Length from which a text in Base64 can hold a manifest. A checksum in Base64 is shorter.
const ENCODED_MIN: usize = 100;

/// The lists of URLs in `spec.etcd`. The filter removes nothing but credentials from them.
const URL_LISTS: [&str; 3] = ["peerUrls", "clientEndpoints", "urls"];

/// Whether the filter has removed an evident credential from a record.
pub(crate) fn has_lost_credential(record: &Value, filtered: &Value) -> bool {
    if has_lost_credential_at(&mut Vec::new(), &record["manifest"], &filtered["manifest"]) {
        return true;
    }

    // `before` lists the values that an update has replaced, each with its JSON pointer.
    let before = record["before"].as_array().into_iter().flatten();
    let filtered_before = filtered["before"].as_array().into_iter().flatten();
    before.zip(filtered_before).any(|(old, filtered_old)| {
        let pointer = old["path"].as_str().unwrap_or_default();
        let tokens = pointer.split('/').skip(1);
        let mut path = tokens.filter(|token| token.parse::<usize>().is_err()).collect();
        has_lost_credential_at(&mut path, &old["value"], &filtered_old["value"])
    })
}

/// Compares a value with its filtered form. `path` has the field names that lead to the value,
/// without the indices of lists.
fn has_lost_credential_at<'v>(path: &mut Vec<&'v str>, value: &'v Value, filtered: &Value) -> bool {
    match value {
        _ if value == filtered => false,
        Value::Array(items) => items
            .iter()
            .enumerate()
            .any(|(index, item)| has_lost_credential_at(path, item, &filtered[index])),
        Value::Object(fields) => fields.iter().any(|(key, field)| {
            path.push(key);
            // If the filter has changed the key itself, that key counts as a credential.
            let is_found =
                filtered.get(key).is_none_or(|kept| has_lost_credential_at(path, field, kept));
            path.pop();
            is_found
        }),
        // The filter removes only a part of a value if it has found a credential, as in a URL.
        _ if !is_wholly_removed(filtered) => true,
        _ if is_url_list(path) => true,
        Value::String(text) => is_credential(path, text),
        other => is_credential(path, &other.to_string()),
    }
}

/// Whether a filtered value is nothing but `(removed)` or `(removed-old)`.
fn is_wholly_removed(filtered: &Value) -> bool {
    filtered.as_str().is_some_and(is_removal_marker)
}

fn is_url_list(path: &[&str]) -> bool {
    matches!(path, [_, "etcd", ..]) && path.last().is_some_and(|name| URL_LISTS.contains(name))
}

/// Whether a value that the filter has removed as a whole is an evident credential.
fn is_credential(path: &[&str], text: &str) -> bool {
    let is_suspect_in_field = match path {
        // A copy of the manifest repeats all its credentials.
        [.., "annotations", key] => names_credential(key) || may_be_manifest(text),
        // These only refer to a value. The arms for `env` below would match them too.
        [.., "valueFrom", _, "name" | "key" | "fieldPath" | "resource" | "containerName"] => false,
        // `NAME=VALUE`, written as the variable's name.
        [.., "env", "name"] => text.contains('='),
        // Any variable may be a secret, except a size such as that of `GOMEMLIMIT`.
        _ if path.contains(&"env") => !is_size(text),
        // Free-form maps, such as the options of a volume's driver.
        _ => ["annotations", "volumeAttributes", "options"].iter().any(|it| path.contains(it)),
    };
    is_suspect_in_field || without_url_credentials(text, FieldKind::Text, REMOVED).is_some()
}

/// Whether a text is JSON, YAML, or Base64, in which tools store a compressed copy of the manifest.
fn may_be_manifest(text: &str) -> bool {
    let is_encoded = text.len() >= ENCODED_MIN
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=-_\r\n".contains(&byte))
        && text.contains(char::is_uppercase);
    is_encoded || (text.contains(':') && (text.contains('{') || text.trim().contains('\n')))
}
