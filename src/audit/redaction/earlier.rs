//! Filters a record that an earlier release wrote. Its messages are only text, so the removed values
//! have to be found in them.

use std::collections::HashSet;

use serde::Deserialize as _;
use serde_json::Value;

use super::fields::is_garbled;
use super::words::{without_quoted_words, without_words_after_value, words_within};
use super::{Redacted, take_values};
use crate::audit::{Before, restored};
use crate::util::credentials::{REMOVED_OLD, without_credentials};
use crate::util::tree::Tree;

/// Returns a record with only the values that the server records today.
pub(in crate::audit) fn redact(former: &Value) -> Value {
    let mut record = former.clone();
    let manifest = former.get("manifest").unwrap_or(&Value::Null);
    let mut before = former.get("before").and_then(|list| Vec::<Before>::deserialize(list).ok());
    let stored = before.as_ref().and_then(|before| restored(manifest.clone(), before));
    let stored = stored.unwrap_or_default();

    let mut redacted = Redacted::new(Tree::from_value(manifest), None);
    let mut stored_tree = Tree::from_value(&stored);
    redacted.filter(&mut stored_tree, REMOVED_OLD);
    take_values(before.as_deref_mut().unwrap_or_default(), &stored_tree);
    redacted.others.push(stored_tree);

    if let Some(manifest) = record.get_mut("manifest") {
        *manifest = redacted.manifest.as_ref().map(Tree::to_value).unwrap_or_default();
    }
    if let Some(list) = record.get_mut("before") {
        *list = serde_json::to_value(before).unwrap_or_default();
    }

    let originals = [manifest, &stored].map(Tree::from_value);
    let filter = MessageFilter { redacted: &redacted, originals: &originals };
    for violation in items(&mut record, "violations") {
        let field = violation.get("field").and_then(Value::as_str).unwrap_or_default().to_owned();
        for part in ["message", "problem", "fix"] {
            filter.clean(violation.get_mut(part), Some(&field));
        }
    }
    for warning in items(&mut record, "warnings") {
        filter.clean(Some(warning), None);
    }
    filter.clean(record.get_mut("message"), None);

    record
}

fn items<'r>(record: &'r mut Value, list: &str) -> &'r mut [Value] {
    record.get_mut(list).and_then(Value::as_array_mut).map_or(&mut [], Vec::as_mut_slice)
}

struct MessageFilter<'f, 'a> {
    redacted: &'f Redacted<'a>,
    originals: &'f [Tree<'a>],
}

impl MessageFilter<'_, '_> {
    /// Cleans a message about a field. Only the text of a warning says which fields it is about.
    fn clean(&self, message: Option<&mut Value>, field: Option<&str>) {
        let Some(Value::String(message)) = message else { return };
        let fields = field.map_or_else(|| find_fields(message), |field| vec![field]);
        let words = self.find_removed_words(&fields);

        let mut clean = self.without_whole_values(message, !words.is_empty());
        if !words.is_empty() {
            // If the value isn't quoted as today, its end is unknown.
            let is_value_found = clean != *message;
            clean = if is_value_found {
                without_quoted_words(&clean, &words)
            } else {
                without_words_after_value(&clean, &words)
            };
        }
        if self.redacted.has_invalid_word(&clean) {
            clean = without_quoted_words(&clean, self.redacted.invalid_words());
        }
        *message = without_credentials(&clean).into_owned();
    }

    /// Returns the words that these fields have lost.
    fn find_removed_words(&self, fields: &[&str]) -> HashSet<String> {
        let fields: Vec<&str> =
            fields.iter().map(|field| if is_garbled(field) { "" } else { *field }).collect();
        &words_within(self.originals, &fields) - &words_within(self.redacted.objects(), &fields)
    }

    fn without_whole_values(&self, message: &str, has_field_lost_words: bool) -> String {
        let replacements = self.redacted.replacements().iter();
        let mut quoted: Vec<_> =
            replacements.filter(|(value, _)| message.contains(*value)).collect();
        // One value can be a part of another one.
        quoted.sort_by_key(|(value, _)| (usize::MAX - value.len(), *value));

        let mut clean = message.to_owned();
        for (value, replacement) in quoted {
            if has_field_lost_words || !self.redacted.recorded().contains(value) {
                clean = clean.replace(&format!("\"{value}\""), &format!("\"{replacement}\""));
            }
            if !may_be_our_words(value) && !self.redacted.recorded().contains(value) {
                clean = clean.replace(value, replacement);
            }
        }
        clean
    }
}

/// Whether a text could be one of the message's own words or numbers.
fn may_be_our_words(text: &str) -> bool {
    const SYMBOL_MAX: usize = 3;
    const WORDS_MAX: usize = 24;

    let is_lower_case = text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b' '));
    text.len() <= if is_lower_case { WORDS_MAX } else { SYMBOL_MAX }
}

/// Returns the field paths in a text.
fn find_fields(text: &str) -> Vec<&str> {
    let is_root = |name: &str| ["metadata", "spec", "status"].contains(&name);
    // Without a colon after it, `spec` is an ordinary word.
    let is_field = |word: &&str| word.split_once(['.', ':']).is_some_and(|(it, _)| is_root(it));
    let words = text.split([' ', '(']).filter(is_field);
    words.map(|word| word.trim_end_matches([')', ',', ':', ';'])).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Filters a record whose manifest has this spec, and returns the message about a field.
    fn clean(spec: &Value, field: &str, message: &str) -> Value {
        let violations = json!([{"field": field, "message": message}]);
        let mut record = redact(&json!({"manifest": {"spec": spec}, "violations": violations}));
        record["violations"][0]["message"].take()
    }

    fn with_endpoint(url: &str) -> Value {
        json!({"etcd": {"bootstrapWithExistingCluster": {"clientEndpoints": [url]}}})
    }

    const ENDPOINT: &str = "spec.etcd.bootstrapWithExistingCluster.clientEndpoints[0]";

    #[test]
    fn removed_annotation_leaves_other_messages_whole() {
        let spec = json!({"annotations": {"link": "example.com/d?orgId=1&to=now", "a": "write"}});
        let message = "write 1, or 0 to hibernate [rule]";
        assert_eq!(clean(&spec, "spec.replicas", message), message);
    }

    #[test]
    fn fix_keeps_its_scheme_next_to_a_list_of_urls() {
        let spec = with_endpoint("https://a:2379,https://root:hunter22@b:2379");
        assert_eq!(
            clean(&spec, ENDPOINT, "has \"hunter22\": write \"https://\" [rule]"),
            "has \"(removed)\": write \"https://\" [rule]"
        );
    }

    #[test]
    fn malformed_url_only_changes_quotes() {
        let spec = with_endpoint("https://a.io:hunter22 is the port");
        assert_eq!(
            clean(&spec, ENDPOINT, "has the port \"hunter22\"; write a port [rule]"),
            "has the port \"(removed)\"; write a port [rule]"
        );
    }

    #[test]
    fn only_messages_about_variables_lose_their_values() {
        let spec = json!({"etcd": {"env": ["KEY=true/ports"]}});
        for (field, message, expected) in [
            ("spec.etcd.env[0]", "\"KEY=true/ports\": no [ports]", "\"(removed)\": no [ports]"),
            ("spec.runAsRoot", "write true [type]", "write true [type]"),
        ] {
            assert_eq!(clean(&spec, field, message), expected);
        }
    }
}
