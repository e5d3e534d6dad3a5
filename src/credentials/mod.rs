//! Removes what may be a credential from manifests, and from the messages that quote them.
//!
//! A removed value keeps its form where rules read that: a variable still has a value, and a URL still has a user.

mod place;
mod urls;

use std::borrow::Cow;
use std::collections::HashSet;

use jsonptr::Pointer;
use serde_json::Value;

use crate::text::escaped;
use crate::tree::Tree;
use place::Place;
pub(crate) use urls::without_credentials;

/// Replaces a value.
pub(crate) const REMOVED: &str = "(removed)";
/// Replaces a stored value that an update changes, so that the two still differ.
const REMOVED_OLD: &str = "(removed-old)";

/// The words of the values that were removed from the objects of one review.
#[derive(Debug, Default)]
pub(crate) struct Credentials {
    /// The words by the topic of the messages that can quote them. Other messages keep such common words as `true`.
    words: Vec<(&'static str, HashSet<String>)>,
}

impl Credentials {
    /// Whether nothing was removed.
    pub(crate) fn is_empty(&self) -> bool {
        self.words.is_empty()
    }

    /// Removes the credentials from an object.
    pub(crate) fn remove_from_manifest(&mut self, manifest: &mut Tree<'_>) {
        self.remove(Place::Other, manifest, REMOVED);
    }

    /// Removes the credentials from the part of the stored object at `path`.
    pub(crate) fn remove_from_stored(&mut self, path: &Pointer, part: &mut Value) {
        let place = path.tokens().fold(Place::Other, |place, name| place.child(&name.decoded()));
        let mut tree = Tree::of(&*part);
        self.remove(place, &mut tree, REMOVED_OLD);
        *part = tree.to_value();
    }

    fn remove(&mut self, place: Place, value: &mut Tree<'_>, mark: &'static str) {
        match value {
            Tree::Object(fields) => {
                for (name, field) in fields {
                    self.remove(place.child(name), field, mark);
                }
            }
            Tree::List(items) => items.iter_mut().for_each(|item| self.remove(place.child(""), item, mark)),
            Tree::Text(text) => self.remove_from_text(place, text, mark),
            Tree::Scalar(Value::Number(number)) if place.is_literal() => {
                self.note(place.topic(), &number.to_string());
                *value = Tree::Text(mark.into());
            }
            Tree::Scalar(_) => {}
        }
    }

    fn remove_from_text(&mut self, place: Place, text: &mut Cow<'_, str>, mark: &str) {
        if let Some(secret) = place.secret(text).filter(|secret| !is_mark(secret)) {
            let start = text.len() - secret.len();
            self.note(place.topic(), secret);
            text.to_mut().replace_range(start.., mark);
        }
        let secrets = urls::find_in_value(text);
        if secrets.is_empty() {
            return;
        }
        for secret in secrets.iter().filter_map(|range| text.get(range.clone())) {
            // The name of a user is often an ordinary word.
            self.note("", secret.split_once(':').map_or(secret, |(_, password)| password));
        }
        *text = urls::replaced(text, &secrets, mark).into();
    }

    fn note(&mut self, topic: &'static str, secret: &str) {
        let (plain, shown) = (secret.to_lowercase(), escaped(secret).to_lowercase());
        let words = [&plain, &shown].into_iter().flat_map(|text| text.split(is_separator));
        // Several URLs in one value make a scheme look like a part of a password, and many fixes name one.
        let words = words.filter(|word| !["", "http", "https"].contains(word)).map(str::to_owned);
        match self.words.iter_mut().find(|(known, _)| *known == topic) {
            Some((_, known)) => known.extend(words),
            None => self.words.push((topic, words.collect())),
        }
    }

    /// Removes the credentials from a message about a field. Call it after they were removed from the objects.
    pub(crate) fn remove_from_message(&self, field: &str, message: &mut String) {
        if let Cow::Owned(clean) = without_credentials(message) {
            *message = clean;
        }
        let (sentence, id) = message.split_at(message.rfind(" [").unwrap_or(message.len()));
        let is_about = |topic: &str| field.contains(topic) || sentence.contains(topic);
        let known: Vec<_> = self.words.iter().filter(|(topic, _)| is_about(topic)).collect();
        if !known.is_empty() {
            let is_secret = |word: &str| known.iter().any(|(_, words)| words.contains(&word.to_lowercase()));
            *message = without_words(sentence, is_secret) + id;
        }
    }
}

/// Replaces each run of secret words. Messages escape values, quote parts of them, and shorten them with an ellipsis. The
/// words next to one are incomplete, so they count as secret.
fn without_words(text: &str, is_secret: impl Fn(&str) -> bool) -> String {
    let (mut clean, mut rest, mut follows_secret) = (String::new(), text, false);
    while let Some(start) = rest.find(|character| !is_separator(character)) {
        let (gap, from_word) = rest.split_at(start);
        let (word, after) = from_word.split_at(from_word.find(is_separator).unwrap_or(from_word.len()));
        let is_removed = is_secret(word) || gap.ends_with('…') || after.starts_with('…');
        match (is_removed, follows_secret && !gap.contains(": ")) {
            (true, true) => {}
            (true, false) => clean.extend([gap, REMOVED]),
            (false, _) => clean.extend([gap, word]),
        }
        (rest, follows_secret) = (after, is_removed);
    }
    clean + rest
}

fn is_separator(character: char) -> bool {
    !character.is_alphanumeric()
}

fn is_mark(text: &str) -> bool {
    [REMOVED, REMOVED_OLD].contains(&text)
}

/// Whether a value was removed at a field such as `spec.etcd.env[0]`, or below it.
pub(crate) fn is_removed_within(object: &Value, field: &str) -> bool {
    let field = field.trim_start_matches(['.', '[', ']']);
    let below = |name: &str, child| {
        let rest =
            field.strip_prefix(name).filter(|rest| rest.is_empty() || rest.starts_with(['.', '[', ']']));
        rest.or_else(|| field.is_empty().then_some("")).is_some_and(|rest| is_removed_within(child, rest))
    };
    match object {
        Value::Object(fields) => fields.iter().any(|(name, child)| below(name, child)),
        Value::Array(items) => items.iter().enumerate().any(|(index, item)| below(&index.to_string(), item)),
        Value::String(text) => text.contains(REMOVED) || text.contains(REMOVED_OLD),
        Value::Number(_) | Value::Bool(_) | Value::Null => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn cleaned(manifest: Value) -> Value {
        let mut manifest = Tree::of(manifest);
        Credentials::default().remove_from_manifest(&mut manifest);
        manifest.to_value()
    }

    #[test]
    fn fix_keeps_its_scheme_next_to_a_list_of_urls() {
        let mut credentials = Credentials::default();
        credentials.remove_from_manifest(&mut Tree::of(json!("https://a:2379,https://root:hunter22@b:2379")));
        let mut message = "hunter22: write \"https://\" [rule]".to_owned();
        credentials.remove_from_message("spec", &mut message);
        assert_eq!(message, "(removed): write \"https://\" [rule]");
    }

    #[test]
    fn what_is_no_credential_stays() {
        let manifest = json!({
            "metadata": {"annotations": {"owner": "ask jane@example.com", "sum": "0f".repeat(64), "port": 80}},
            "spec": {"etcd": {
                "image": "registry.example:5000/etcd:v3.6.4@sha256:0f",
                "env": [
                    {"name": "GOMEMLIMIT", "value": "512MiB"},
                    {"name": "EMPTY", "value": ""},
                    {"name": "KEY", "valueFrom": {"secretKeyRef": {"name": "store", "key": "key"}}},
                ],
                "clientEndpoints": ["https://[2001:db8::1]:2379"],
            }},
        });
        assert_eq!(cleaned(manifest.clone()), manifest);
    }

    #[test]
    fn removed_values_keep_their_form_and_stay_as_they_are() {
        let manifest = json!({
            "env": [{"name": "A", "value": "x"}, {"name": "B=x"}],
            "urls": ["https://me:x@host:1/path?sig=x", "me:x@host:1"],
        });
        let expected = json!({
            "env": [{"name": "A", "value": "(removed)"}, {"name": "B=(removed)"}],
            "urls": ["https://(removed)@host:1/path?(removed)", "(removed)@host:1"],
        });
        assert_eq!(cleaned(manifest), expected);
        let (mut again, mut found) = (Tree::of(&expected), Credentials::default());
        found.remove_from_manifest(&mut again);
        assert!(again.to_value() == expected && found.is_empty(), "{again:?} {found:?}");
    }

    #[test]
    fn only_messages_about_variables_lose_their_values() {
        let mut found = Credentials::default();
        found.remove_from_manifest(&mut Tree::of(json!({"env": ["KEY=true/ports"]})));
        for (field, message, expected) in [
            ("spec.etcd.env[0]", "\"KEY=true/ports\": no [ports]", "\"(removed)\": no [ports]"),
            ("spec.runAsRoot", "write true [type]", "write true [type]"),
        ] {
            let mut message = message.to_owned();
            found.remove_from_message(field, &mut message);
            assert_eq!(message, expected);
        }
    }

    #[test]
    fn removed_value_is_found_at_its_field_and_above() {
        let object =
            json!({"spec": {"env": [{"name": "A"}, {"value": REMOVED}]}, "notes": {"a.b/c": REMOVED}});
        for field in ["spec", "spec.env", "spec.env[1]", "spec.env[1].value", "notes[a.b/c]"] {
            assert!(is_removed_within(&object, field), "{field}");
        }
        for field in ["spec.env[0]", "spec.env[10]", "spec.environment", "notes[a.b/d]", "status"] {
            assert!(!is_removed_within(&object, field), "{field}");
        }
    }
}
