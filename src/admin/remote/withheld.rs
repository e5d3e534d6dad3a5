//! Redacts the files of a bug report. The audit log's filter removes the values that may be secret
//! from the Etcd. The same values are then replaced in every other file, since the controller
//! copies them into objects, and conditions, events and logs quote them.

use std::borrow::Cow;
use std::cmp::Reverse;

use serde_json::{Value, json};

use crate::base::text::replace_ranges;
use crate::base::util::credentials::REMOVED;
use crate::base::util::tree::Tree;
use crate::etcd::image::{after_login, resembles_image};
use crate::webhook::audit::Redacted;

/// From this length on, a value is replaced even inside a word. A shorter value is replaced only as
/// a whole word, so that removing `info` leaves `information` intact.
const ANYWHERE_BYTES: usize = 8;

/// The removed values, the longest first.
#[derive(Debug, Default)]
pub(super) struct Withheld(Vec<String>);

impl Withheld {
    /// Redacts an Etcd's metadata and spec in place, as the audit log does, and returns the removed
    /// values. The status stays, since a report needs the controller's messages.
    pub(super) fn from_etcd(etcd: &mut Value) -> Self {
        let mut written = json!({"metadata": etcd["metadata"], "spec": etcd["spec"]});
        if let Some(metadata) = written.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.remove("managedFields");
        }

        let redacted = Redacted::new(Tree::from_value(written), None);
        let filtered = redacted.manifest.as_ref().map(Tree::to_value);
        if let (Some(Value::Object(filtered)), Some(whole)) = (filtered, etcd.as_object_mut()) {
            whole.extend(filtered);
        }

        // Also search for each value escaped once and twice: a member's report and its
        // configuration are JSON within JSON.
        let mut all = Vec::new();
        for value in redacted.list_removed() {
            let escaped = escape_for_json(&value);
            all.extend([escape_for_json(&escaped), escaped, value]);
        }
        all.sort_by_key(|value| (Reverse(value.len()), value.clone()));
        all.dedup();
        Self(all)
    }

    /// Replaces each removed value in a text, which may be JSON.
    pub(super) fn remove_from(&self, text: &str) -> String {
        let mut clean = without_image_logins(text).into_owned();
        for value in &self.0 {
            let found = clean.match_indices(value).map(|(at, _)| at..at + value.len());
            let found: Vec<_> = found
                .filter(|range| {
                    let before = clean.get(..range.start).and_then(|it| it.chars().next_back());
                    let after = clean.get(range.end..).and_then(|it| it.chars().next());
                    let is_key = clean.get(range.end..).is_some_and(|it| it.starts_with("\":"));
                    let is_ordinary_key = is_key && is_field_name(value);
                    is_real_occurrence(value, [before, after]) && !is_ordinary_key
                })
                .collect();
            if !found.is_empty() {
                clean = replace_ranges(&clean, &found, REMOVED).into_owned();
            }
        }
        clean
    }
}

/// Whether a value reads like `name` or `status`, which Kubernetes has as keys anyway.
fn is_field_name(value: &str) -> bool {
    value.len() < ANYWHERE_BYTES && value.bytes().all(|byte| byte.is_ascii_lowercase())
}

/// Removes `user:password` from each image such as `user:password@registry/etcd`. Old events and
/// pods may have such a login even if the present spec has none.
fn without_image_logins(text: &str) -> Cow<'_, str> {
    let mut start = 0;
    let mut logins = Vec::new();
    for word in text.split([' ', '\n', '"', '\\']) {
        let is_url = word.contains("://");
        if let Some(image) = after_login(word)
            && !is_url
            && image.contains('/')
            && resembles_image(image)
        {
            logins.push(start..start + word.len() - image.len());
        }
        start += word.len() + 1;
    }
    replace_ranges(text, &logins, REMOVED)
}

/// Returns a text as it appears between the quotes of a JSON string.
fn escape_for_json(text: &str) -> String {
    let quoted = Value::from(text).to_string();
    quoted.get(1..quoted.len() - 1).unwrap_or_default().to_owned()
}

/// Whether a match of a value is no coincidence, judging by the characters before and after it. A
/// value that JSON also has outside its strings, such as `2379` or `true`, counts only if it is a
/// whole string. Mere punctuation, such as `{}`, never counts if it is shorter than four bytes.
fn is_real_occurrence(value: &str, around: [Option<char>; 2]) -> bool {
    let is_common = value.len() < 4
        || ["true", "false", "null"].contains(&value)
        || value.parse::<u16>().is_ok_and(|number| number < 10_000);
    if is_common {
        return around == [Some('"'); 2] && value.contains(char::is_alphanumeric);
    }
    value.len() >= ANYWHERE_BYTES || !around.into_iter().flatten().any(char::is_alphanumeric)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_repeats_what_the_filter_removes() {
        let mut etcd = json!({
            "metadata": {"name": "main", "annotations": {"note": "say \"PLANTED-1\"", "n": "3"}},
            "spec": {
                "replicas": 3,
                "security": {"authentication": {"passwordKey": "PLANTED2"}},
                "etcd": {
                    "image": "kim:PLANTED3@registry.example/etcd:v3.6.4",
                    "env": [{"name": "LEVEL", "value": "info"}]
                },
                "backup": {"store": {"prefix": "p?sv=2022-11-02&sig=PLANTED4"}}
            },
            "status": {"phase": "Running"}
        });
        let original = etcd.clone();
        let withheld = Withheld::from_etcd(&mut etcd);
        assert_eq!(etcd["spec"]["etcd"]["image"], "(removed)@registry.example/etcd:v3.6.4");
        assert_eq!(etcd["status"], original["status"]);

        let copies = json!({"object": original, "data": original.to_string()});
        let clean = withheld.remove_from(&format!("{copies:#}"));
        assert!(!format!("{etcd}{clean}").contains("PLANTED"), "{clean}");
        let clean: Value = serde_json::from_str(&clean).unwrap();
        assert_eq!(clean["object"]["spec"]["replicas"], 3);

        assert_eq!(
            withheld.remove_from("main-0: no key PLANTED2, 3 times; sig%3D PLANTED4 information"),
            "main-0: no key (removed), 3 times; sig%3D (removed) information"
        );
    }

    #[test]
    fn login_of_a_former_image_goes_and_keys_stay() {
        let mut etcd =
            json!({"metadata": {"annotations": {"a": "name", "b": "48213"}}, "spec": {}});
        let text = r#"{"name": "can't pull \"kim:Zqx7@r.example/etcd:v3\", no key 48213"}"#;

        assert_eq!(
            Withheld::from_etcd(&mut etcd).remove_from(text),
            r#"{"name": "can't pull \"(removed)@r.example/etcd:v3\", no key (removed)"}"#
        );
    }

    #[test]
    fn login_goes_also_from_an_image_that_is_invalid() {
        for image in ["r.example/etcd@sha256:2d71", "r.example/Etcd", "r.example/etcd:-debian"] {
            let text = format!("can't parse kim:Zqx7@{image}");
            assert_eq!(without_image_logins(&text), format!("can't parse (removed)@{image}"));
        }
    }
}
