//! Removes what may be a credential from manifests, and from the messages that quote them.
//!
//! A removed value keeps its form where rules read that: a variable still has a value, and a URL
//! still has a user.

mod malformed;
mod older;
mod place;
mod urls;

use std::borrow::Cow;
use std::collections::HashMap;

use jsonptr::Pointer;
use serde_json::Value;

use crate::text::phrase::{bare, quote};
use crate::text::replace_ranges;
use crate::util::tree::Tree;
use malformed::find_suspect_end;
pub(crate) use older::SecretWords;
use place::Place;
pub(crate) use urls::without_credentials;

/// Replaces a value.
pub(crate) const REMOVED: &str = "(removed)";
/// Replaces a stored value that an update changes, so that the two still differ.
const REMOVED_OLD: &str = "(removed-old)";

/// What was removed from the objects of one review.
#[derive(Debug, Default)]
pub(crate) struct Credentials {
    /// Each secret, with the topic of its place.
    secrets: Vec<(&'static str, String)>,
    /// What was removed from malformed URLs. These parts may well be ordinary words.
    suspects: Vec<String>,
    /// The values with credentials in a URL, as messages quote them: from the original to the
    /// cleaned value.
    urls: HashMap<String, String>,
}

impl Credentials {
    /// Whether nothing was removed.
    pub(crate) fn is_empty(&self) -> bool {
        self.secrets.is_empty() && self.urls.is_empty()
    }

    /// Removes the credentials from an object.
    pub(crate) fn remove_from_manifest(&mut self, manifest: &mut Tree<'_>) {
        self.remove(Place::Other, manifest, REMOVED);
    }

    /// Removes the credentials from the part of the stored object at `path`.
    pub(crate) fn remove_from_stored(&mut self, path: &Pointer, part: &mut Value) {
        let place = path.tokens().fold(Place::Other, |place, name| place.child(&name.decoded()));
        let mut tree = Tree::from_value(&*part);
        self.remove(place, &mut tree, REMOVED_OLD);
        *part = tree.to_value();
    }

    fn remove(&mut self, place: Place, value: &mut Tree<'_>, mark: &'static str) {
        match value {
            Tree::Object(fields) => {
                for (name, field) in fields {
                    self.remove(place.child(name), field, mark);
                    // YAML makes a key of a URL with a space after a colon.
                    if place == Place::Url {
                        self.remove_from_text(place, name, mark);
                    }
                }
            }
            Tree::List(items) => {
                for item in items {
                    self.remove(place.child(""), item, mark);
                }
            }
            Tree::Text(text) => self.remove_from_text(place, text, mark),
            Tree::Scalar(Value::Number(number)) if place.is_literal() => {
                self.secrets.push((place.topic(), number.to_string()));
                *value = Tree::Text(mark.into());
            }
            Tree::Scalar(_) => {}
        }
    }

    fn remove_from_text(&mut self, place: Place, text: &mut Cow<'_, str>, mark: &str) {
        if let Some(secret) = place.secret(text).filter(|secret| !is_mark(secret)) {
            let start = text.len() - secret.len();
            self.secrets.push((place.topic(), secret.to_owned()));
            text.to_mut().replace_range(start.., mark);
        }

        let secrets = urls::find_in_value(text);
        let mut clean = replace_ranges(text, &secrets, mark);
        if let Some(start) = find_suspect_end(&clean, place == Place::Url) {
            let suspect = clean.to_mut().split_off(start);
            self.suspects.push(suspect.replace(mark, ""));
            clean.to_mut().push_str(mark);
        }

        let Cow::Owned(clean) = clean else { return };
        // Older logs have kept links without a scheme, whose queries consist of ordinary words.
        if text.contains("://") || text.contains('@') {
            for secret in secrets.iter().filter_map(|range| text.get(range.clone())) {
                // The name of a user is often an ordinary word.
                let password = secret.split_once(':').map_or(secret, |(_, password)| password);
                self.secrets.push(("", password.to_owned()));
            }
        }

        for show in [quote, |text: &str| bare(text)] {
            self.urls.entry(show(text).quoted_text()).or_insert_with(|| show(&clean).quoted_text());
        }
        *text = clean.into();
    }

    /// Returns what a record shows instead of a quote in a message, or `None` if the quote can
    /// stay.
    ///
    /// A message quotes whole values of any field, but parts of values only of its own field. So
    /// all quotes are suspect in a message about a field with a credential. In other messages, only
    /// a whole value with a credential is suspect.
    pub(crate) fn replace_quote(&self, quote: &str, is_at_credential: bool) -> Option<&str> {
        match self.urls.get(quote) {
            Some(clean) => Some(clean),
            None => is_at_credential.then_some(REMOVED),
        }
    }
}

fn is_mark(text: &str) -> bool {
    [REMOVED, REMOVED_OLD].contains(&text)
}

/// Whether a value was removed at the field of a finding or below it, or the field's path is too
/// garbled to tell.
pub(crate) fn may_be_removed_at(object: &Tree<'_>, field: &str) -> bool {
    field.contains(['…', '\\']) || is_removed_within(object, field)
}

/// Whether a value was removed at a field such as `spec.etcd.env[0]`, or below it.
pub(crate) fn is_removed_within(object: &Tree<'_>, field: &str) -> bool {
    const SEPARATORS: [char; 3] = ['.', '[', ']'];
    match object {
        Tree::Scalar(_) => false,
        Tree::Text(text) => text.contains(REMOVED) || text.contains(REMOVED_OLD),
        Tree::List(items) if field.is_empty() => {
            items.iter().any(|item| is_removed_within(item, ""))
        }
        Tree::Object(fields) if field.is_empty() => {
            fields.iter().any(|(_, child)| is_removed_within(child, ""))
        }
        Tree::List(items) => {
            let Some((index, rest)) = field.trim_start_matches('[').split_once(']') else {
                return false;
            };
            let item = index.parse().ok().and_then(|index: usize| items.get(index));
            item.is_some_and(|item| is_removed_within(item, rest))
        }
        Tree::Object(fields) => {
            let (field, end) = match field.strip_prefix('[') {
                Some(key) => (key, "]"),
                None => (field.strip_prefix('.').unwrap_or(field), ""),
            };
            // A key of a map may contain separators, so several can match.
            fields.iter().any(|(name, child)| {
                let Some(rest) =
                    field.strip_prefix(&**name).and_then(|rest| rest.strip_prefix(end))
                else {
                    return false;
                };
                (rest.is_empty() || rest.starts_with(SEPARATORS)) && is_removed_within(child, rest)
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn cleaned(manifest: Value) -> Value {
        let mut manifest = Tree::from_value(manifest);
        Credentials::default().remove_from_manifest(&mut manifest);
        manifest.to_value()
    }

    #[test]
    fn what_is_no_credential_stays() {
        let manifest = json!({
            "metadata": {
                "annotations": {"owner": "ask jane@example.com", "sum": "0f".repeat(64), "port": 80}
            },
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
            "urls": ["https://me:x@host:1/path?sig=x", "me:x@host:1", {"https://me:x@a.io": 1}],
        });
        let expected = json!({
            "env": [{"name": "A", "value": "(removed)"}, {"name": "B=(removed)"}],
            "urls": [
                "https://(removed)@host:1/path?(removed)",
                "(removed)@host:1",
                {"https://(removed)@a.io": 1}
            ],
        });

        assert_eq!(cleaned(manifest), expected);
        let (mut again, mut found) = (Tree::from_value(&expected), Credentials::default());
        found.remove_from_manifest(&mut again);
        assert_eq!(again.to_value(), expected, "{again:?} {found:?}");
        assert!(found.is_empty(), "{again:?} {found:?}");
    }

    #[test]
    fn removed_value_is_found_at_its_field_and_above() {
        let object = Tree::from_value(json!({
            "spec": {"env": [{"name": "A"}, {"value": REMOVED}]},
            "notes": {"a.b/c": REMOVED, ".[]": REMOVED}
        }));
        for field in
            ["spec", "spec.env", "spec.env[1]", "spec.env[1].value", "notes[a.b/c]", "notes[.[]]"]
        {
            assert!(is_removed_within(&object, field), "{field}");
        }
        for field in ["spec.env[0]", "spec.env[10]", "spec.environment", "notes[a.b/d]", "status"] {
            assert!(!is_removed_within(&object, field), "{field}");
        }
    }
}
