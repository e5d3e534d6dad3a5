//! Filters a record that an earlier release wrote, so that it has only what is recorded today.
//!
//! The record's objects pass today's filter, which removes some of their values. The record's
//! messages are only text, and may still quote those values. A message may have escaped, shortened
//! or split a value, so it is searched in four passes:
//!
//! | pass | what is replaced | example |
//! |---|---|---|
//! | 1 | a removed value as a whole | `write "Pw!hunter22" again` |
//! | 2 | words of the invalid value that aren't recorded at its field | `Invalid value: 7391:` |
//! | 3 | single words of a removed value, between quotation marks | `has the port "hunter22"` |
//! | 4 | the credentials of any URL | `https://root:hunter22@a:2379` |
//!
//! Passes 2 and 3 may also hit harmless words. So they only run on a message that may quote a
//! removed value.

use std::collections::{HashMap, HashSet};

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::fields::{WHOLE_OBJECT, is_shortened_or_escaped};
use super::words::{list_words, without_quoted_words, without_words_of_value, words_within};
use super::{Redacted, as_quoted, filter_before};
use crate::base::util::credentials::{REMOVED, REMOVED_OLD, without_credentials};
use crate::base::util::tree::Tree;
use crate::etcd::audited::filter_path;
use crate::webhook::audit::{Before, restored};

/// How many quotation marks of a message pass 1 considers. It tries every pair of them.
const QUOTES_MAX: usize = 32;

/// Whether the filter would leave the manifest of a record as it is. This is a quick test before
/// [`redact`]. It doesn't examine `before`, and returns `false` if that list has entries.
pub(crate) fn has_filtered_objects(line: &[u8]) -> bool {
    #[derive(Deserialize)]
    #[serde(bound = "Tree<'a>: Deserialize<'de>")]
    struct Objects<'a> {
        manifest: Tree<'a>,
        #[serde(default)]
        before: Vec<IgnoredAny>,
    }

    let Ok(Objects { manifest, before }) = serde_json::from_slice(line) else { return false };
    before.is_empty() && Redacted::new(manifest.clone(), None).manifest == Some(manifest)
}

/// Returns a record with only the values that the server records today.
pub(crate) fn redact(original: &Value) -> Value {
    let mut record = original.clone();
    // `manifest` and `stored` are `null` if the record lacks that object. The record has the stored
    // object only as `before`, the list of its differences from the manifest.
    let manifest = original.get("manifest").unwrap_or(&Value::Null);
    let mut before = original.get("before").and_then(|list| Vec::<Before>::deserialize(list).ok());
    let stored = before.as_ref().and_then(|before| restored(manifest.clone(), before));
    let stored = stored.unwrap_or_default();

    let mut redacted = Redacted::new(Tree::from_value(manifest), None);
    let mut stored_tree = Tree::from_value(&stored);
    redacted.filter(&mut stored_tree, REMOVED_OLD);
    if let Some(before) = &mut before {
        filter_before(before, &stored_tree);
    }
    redacted.stored = Some(stored_tree);

    if let Some(manifest) = record.get_mut("manifest") {
        *manifest = redacted.manifest.as_ref().map_or_default(Tree::to_value);
    }
    if let Some(list) = record.get_mut("before") {
        *list = serde_json::to_value(before).unwrap_or_default();
    }

    // The messages may quote an object that the record doesn't have. Those about a Scale may quote
    // its Etcd.
    let is_update = original.get("operation").is_some_and(|operation| operation == "UPDATE");
    let is_scale = original.get("subresource").is_some_and(|subresource| subresource == "scale");
    let lacks_object = manifest.is_null() || is_scale || (is_update && stored.is_null());
    if redacted.has_removed_nothing() && !lacks_object {
        return record;
    }

    let originals = [manifest, &stored].map(Tree::from_value);
    let mut filter = MessageFilter {
        redacted: &redacted,
        originals: &originals,
        allowed_words: lacks_object.then(|| words_within(redacted.objects(), WHOLE_OBJECT)),
        words_by_field: HashMap::new(),
    };
    for violation in items(&mut record, "violations") {
        let field = violation.get("field").and_then(Value::as_str).unwrap_or_default().to_owned();
        let original_problem = violation.get("problem").cloned();
        for part in ["message", "problem", "fix"] {
            if let Some(Value::String(text)) = violation.get_mut(part) {
                *text = filter.clean(text, &[&field]);
            }
        }

        if let Some(Value::String(field)) = violation.get_mut("field")
            && let Some(clean) = filter_path(field)
        {
            *field = clean;
        }

        // `value` repeats what `problem` quotes, so it goes if `problem` had anything to hide.
        if violation.get("problem") != original_problem.as_ref()
            && let Some(parts) = violation.as_object_mut()
        {
            parts.remove("value");
        }
    }
    for warning in items(&mut record, "warnings") {
        if let Value::String(text) = warning {
            *text = filter.clean(text, &find_fields(text));
        }
    }
    if let Some(Value::String(text)) = record.get_mut("message") {
        *text = filter.without_whole_values(text, RecordedElsewhere::Keep);
    }

    record
}

fn items<'r>(record: &'r mut Value, list: &str) -> &'r mut [Value] {
    record.get_mut(list).and_then(Value::as_array_mut).map_or(&mut [], Vec::as_mut_slice)
}

/// Removes from messages the values that the filter has removed from a record's objects.
struct MessageFilter<'f, 'a> {
    /// The objects after the filter.
    redacted: &'f Redacted<'a>,
    /// The objects before the filter.
    originals: &'f [Tree<'a>],
    /// Set if the record lacks an object. Its values are unknown, so they can't be searched for.
    /// Instead, a message may only quote these words, which the filtered objects contain.
    allowed_words: Option<HashSet<String>>,
    /// A cache, since many messages are about the same field.
    words_by_field: HashMap<String, FieldWords>,
}

/// The words of the values at a field and below it.
struct FieldWords {
    /// The words that the filter has kept.
    recorded: HashSet<String>,
    /// The words that only the original values have.
    removed: HashSet<String>,
}

/// What happens to a quoted value that is removed at one field, and recorded at another.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RecordedElsewhere {
    Keep,
    Replace,
}

impl MessageFilter<'_, '_> {
    /// Runs the four passes on a message about these fields.
    fn clean(&mut self, message: &str, fields: &[&str]) -> String {
        let path_words: Vec<String> = fields.iter().flat_map(|field| list_words(field)).collect();
        // A path that can't be followed might mean any field.
        let fields: Vec<&str> = fields
            .iter()
            .map(|field| if is_shortened_or_escaped(field) { WHOLE_OBJECT } else { *field })
            .collect();
        for field in &fields {
            self.collect_words(field);
        }

        let field_words = || fields.iter().filter_map(|field| self.words_by_field.get(*field));
        let has_field_lost_words = field_words().any(|words| !words.removed.is_empty());
        let may_quote_removed = has_field_lost_words || self.allowed_words.is_some();

        // Pass 1. The same text may be removed at one field and recorded at another. If the
        // message's own field has lost nothing, the message quotes the recorded one.
        let elsewhere =
            if has_field_lost_words { RecordedElsewhere::Replace } else { RecordedElsewhere::Keep };
        let mut clean = self.without_whole_values(message, elsewhere);

        // Pass 2. The invalid value may be a map's key. The path shows that key, so its words stay.
        if may_quote_removed {
            clean = without_words_of_value(&clean, |word| {
                let is_recorded = field_words().any(|words| words.recorded.contains(word));
                !is_recorded && !path_words.contains(word)
            });
        }

        // Pass 3. A message about any field may quote a part of an invalid value.
        if may_quote_removed || self.redacted.has_invalid_word(&clean) {
            clean = without_quoted_words(&clean, |word| {
                field_words().any(|words| words.removed.contains(word))
                    || self.redacted.invalid_words().contains(word)
                    || self.allowed_words.as_ref().is_some_and(|allowed| !allowed.contains(word))
            });
        }

        // Pass 4.
        without_credentials(&clean).into_owned()
    }

    fn collect_words(&mut self, field: &str) {
        if !self.words_by_field.contains_key(field) {
            let recorded = words_within(self.redacted.objects(), field);
            let removed = &words_within(self.originals, field) - &recorded;
            self.words_by_field.insert(field.to_owned(), FieldWords { recorded, removed });
        }
    }

    /// Pass 1: replaces each removed value that stands between quotation marks. A value that has
    /// failed its field's check is also replaced where it stands without them.
    fn without_whole_values(&self, message: &str, elsewhere: RecordedElsewhere) -> String {
        let Redacted { removed, .. } = self.redacted;
        let is_recorded = |value: &str| self.redacted.recorded().contains(value);
        let quote_offsets: Vec<usize> =
            message.match_indices('"').map(|(at, _)| at).take(QUOTES_MAX).collect();

        let mut clean = message.to_owned();
        for (number, start) in quote_offsets.iter().enumerate() {
            // A value may contain quotation marks, so any later one may end it. The longest
            // candidate is tried first.
            for end in quote_offsets.iter().skip(number + 1).rev() {
                let value = message.get(start + 1..*end).unwrap_or_default();
                if let Some(replacement) = self.redacted.replacements().get(value)
                    && (elsewhere == RecordedElsewhere::Replace || !is_recorded(value))
                {
                    clean = clean.replace(&format!("\"{value}\""), &format!("\"{replacement}\""));
                }
            }
        }

        for value in &removed.invalid {
            let [_, bare] = as_quoted(value);
            if clean.contains(&*bare) && !may_be_ordinary_text(&bare) && !is_recorded(&bare) {
                clean = clean.replace(&*bare, REMOVED);
            }
        }
        clean
    }
}

/// Whether a value could just as well be a part of the message's own sentence, such as `write`, `1`
/// or `://`. Replacing such a value outside of quotation marks would make the message unreadable.
fn may_be_ordinary_text(text: &str) -> bool {
    /// Longest such text in bytes, if it has signs or upper case.
    const SYMBOL_MAX: usize = 3;
    /// Longest such text in bytes, if it has only lower case, digits and spaces.
    const WORDS_MAX: usize = 24;

    let is_lower_case = text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b' '));
    text.len() <= if is_lower_case { WORDS_MAX } else { SYMBOL_MAX }
}

/// Returns the field paths in a text.
fn find_fields(text: &str) -> Vec<&str> {
    let is_root = |name: &str| ["metadata", "spec", "status"].contains(&name);
    // `spec.replicas` and `spec:` are paths, but a bare `spec` is an ordinary word.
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
    fn shortened_value_is_removed_without_its_quotation_marks() {
        let spec = json!({"storageClass": "One!Two!Three!Four!Five"});
        for message in [r#"it was "One!Tw…; write "One!Two!Th…ur!Five""#, "to One!Two!Th…ur!Five"]
        {
            let clean = clean(&spec, "spec.storageClass", message).to_string();
            assert!(!clean.contains("One") && !clean.contains("Five"), "{clean}");
        }
    }

    #[test]
    fn number_in_another_spelling_is_removed() {
        let message = "Invalid value: 7391000000000000000000000000000: this is a number [type]";
        assert_eq!(
            clean(&json!({"storageClass": 7.391e30}), "spec.storageClass", message),
            "Invalid value: (removed): this is a number [type]"
        );
    }

    #[test]
    fn record_that_lacks_an_object_quotes_only_what_it_has() {
        let message = r#"it was "Old!1", and can't become "fast"; write "Old!1" again [rule]"#;
        let violations = json!([{"field": "spec.storageClass", "message": message}]);
        let manifest = json!({"spec": {"storageClass": "fast"}});
        for (manifest, new) in [(manifest, "fast"), (Value::Null, REMOVED)] {
            let record =
                json!({"operation": "UPDATE", "manifest": manifest, "violations": violations});
            assert_eq!(
                redact(&record)["violations"][0]["message"],
                message.replace("Old!1", REMOVED).replace("fast", new)
            );
        }
    }

    #[test]
    fn violation_loses_its_value_with_the_quote_in_its_problem() {
        let violation = json!({
            "field": "spec.storageClass",
            "problem": "Invalid value: \"Pw!hunter22\": is no name",
            "value": "\"Pw!hunter22\"",
        });
        let manifest = json!({"spec": {"storageClass": "Pw!hunter22"}});
        let record = redact(&json!({"manifest": manifest, "violations": [violation]}));
        assert!(!record.to_string().contains("hunter22"), "{record}");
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
