//! Recognizes the records with credentials that `audit list` and `audit show` have always hidden.
//! These commands print every other record of an earlier release whole.

use serde_json::Value;

use crate::base::text::key_names::names_credential;
use crate::base::util::credentials::{
    FieldKind, REMOVED, is_mark, is_size, without_url_credentials,
};

/// Length from which a text in Base64 can hold a manifest. A checksum in Base64 is shorter.
const ENCODED_MIN: usize = 100;

/// The fields whose values lose nothing but credentials.
const URL_LISTS: [&str; 3] = ["peerUrls", "clientEndpoints", "urls"];

/// Whether the filter has removed an evident credential from a record.
pub(crate) fn has_lost_credential(record: &Value, filtered: &Value) -> bool {
    let at = |key: &str| [record, filtered].map(|it| it.get(key).unwrap_or(&Value::Null));
    let [manifest, filtered_manifest] = at("manifest");
    let [before, filtered_before] = at("before").map(|list| list.as_array().into_iter().flatten());

    is_lost(&mut Vec::new(), manifest, filtered_manifest)
        || before.zip(filtered_before).any(|(old, filtered)| {
            let path = old["path"].as_str().unwrap_or_default();
            let mut names =
                path.split('/').skip(1).filter(|name| name.parse::<usize>().is_err()).collect();
            is_lost(&mut names, &old["value"], &filtered["value"])
        })
}

fn is_lost<'v>(path: &mut Vec<&'v str>, value: &'v Value, filtered: &Value) -> bool {
    match value {
        _ if value == filtered => false,
        Value::Array(items) => {
            items.iter().enumerate().any(|(index, item)| is_lost(path, item, &filtered[index]))
        }
        Value::Object(fields) => fields.iter().any(|(key, field)| {
            path.push(key);
            // Only the key of a URL changes.
            let is_found = filtered.get(key).is_none_or(|kept| is_lost(path, field, kept));
            path.pop();
            is_found
        }),
        // A URL has lost a part.
        _ if !filtered.as_str().is_some_and(is_mark) => true,
        _ if path.get(1) == Some(&"etcd")
            && path.last().is_some_and(|it| URL_LISTS.contains(it)) =>
        {
            true
        }
        Value::String(text) => is_credential(path, text),
        other => is_credential(path, &other.to_string()),
    }
}

fn is_credential(path: &[&str], text: &str) -> bool {
    let is_in_place = match path {
        [.., "annotations", key] => names_credential(key) || may_be_manifest(text),
        [.., "valueFrom", _, "name" | "key" | "fieldPath" | "resource" | "containerName"] => false,
        [.., "env", "name"] => text.contains('='),
        _ if path.contains(&"env") => !is_size(text),
        _ => ["annotations", "volumeAttributes", "options"].iter().any(|it| path.contains(it)),
    };
    is_in_place || without_url_credentials(text, FieldKind::Text, REMOVED).is_some()
}

/// Whether a text is JSON, YAML, or Base64, in which tools store a compressed copy of the manifest.
fn may_be_manifest(text: &str) -> bool {
    let is_encoded = text.len() >= ENCODED_MIN
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=-_\r\n".contains(&byte))
        && text.contains(char::is_uppercase);
    is_encoded || (text.contains(':') && (text.contains('{') || text.trim().contains('\n')))
}
