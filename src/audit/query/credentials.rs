//! Removes the credentials from a record that an earlier release wrote.

use serde_json::Value;

use crate::util::credentials::{Credentials, SecretWords};
use crate::util::tree::{Tree, parse_value};

/// Returns the line of a record without its credentials, or `None` if the record has no
/// credentials.
pub(super) fn without_credentials(line: &[u8]) -> Option<Vec<u8>> {
    let mut record = parse_value(str::from_utf8(line).ok()?);

    let mut credentials = Credentials::default();
    if let Some(manifest) = record.get_mut("manifest") {
        let mut tree = Tree::from_value(&*manifest);
        credentials.remove_from_manifest(&mut tree);
        *manifest = tree.to_value();
    }

    for before in items(&mut record, "before") {
        let path =
            before.get("path").and_then(|path| path.as_str()?.parse::<jsonptr::PointerBuf>().ok());
        if let Some(path) = path
            && let Some(value) = before.get_mut("value")
        {
            credentials.remove_from_stored(&path, value);
        }
    }

    let words = SecretWords::from_credentials(&credentials);
    let mut is_changed = false;
    for violation in items(&mut record, "violations") {
        let field = violation.get("field").and_then(Value::as_str).unwrap_or_default().to_owned();
        for part in ["message", "problem", "fix"] {
            if let Some(message) = violation.get_mut(part) {
                is_changed |= clean_message(&words, &field, message);
            }
        }
    }

    for warning in items(&mut record, "warnings") {
        is_changed |= clean_message(&words, "", warning);
    }

    (is_changed || !credentials.is_empty()).then(|| record.to_string().into_bytes())
}

/// Removes the credentials from a message about a field. Returns whether the message has changed.
fn clean_message(words: &SecretWords, field: &str, message: &mut Value) -> bool {
    let Value::String(message) = message else { return false };
    let former = message.clone();
    words.remove_from_message(field, message);
    former != *message
}

fn items<'r>(record: &'r mut Value, list: &str) -> &'r mut [Value] {
    record.get_mut(list).and_then(Value::as_array_mut).map_or(&mut [], Vec::as_mut_slice)
}
