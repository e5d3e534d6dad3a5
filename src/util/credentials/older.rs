//! Removes credentials from the messages in an audit log of an earlier release. Such a message is
//! only text, so each word is suspect.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

use super::{Credentials, REMOVED, without_credentials};
use crate::text::escaped;

/// The words of the credentials of one record, by the topic of the messages that can quote them.
/// Other messages keep such common words as `true`.
pub(crate) struct SecretWords {
    by_topic: HashMap<&'static str, HashSet<String>>,
    /// The words that only count between quotation marks.
    if_quoted: HashSet<String>,
}

impl SecretWords {
    pub(crate) fn from_credentials(credentials: &Credentials) -> Self {
        let mut by_topic: HashMap<_, HashSet<String>> = HashMap::new();
        for (topic, secret) in &credentials.secrets {
            by_topic.entry(*topic).or_default().extend(words_in(secret));
        }
        Self {
            by_topic,
            if_quoted: credentials.suspects.iter().flat_map(|text| words_in(text)).collect(),
        }
    }

    fn without_quoted_words(&self, message: &str) -> String {
        let mut clean = String::new();
        let mut is_quoted = false;
        for part in message.split_inclusive('"') {
            if is_quoted {
                clean += &without_words(part, |word| self.if_quoted.contains(&word.to_lowercase()));
            } else {
                clean += part;
            }
            is_quoted ^= !part.ends_with("\\\"");
        }

        clean
    }

    /// Removes the secret words from a message about a field.
    pub(crate) fn remove_from_message(&self, field: &str, message: &mut String) {
        if let Cow::Owned(clean) = without_credentials(message) {
            *message = clean;
        }
        if !self.if_quoted.is_empty() {
            *message = self.without_quoted_words(message);
        }

        let (sentence, id) = message.split_at(message.rfind(" [").unwrap_or(message.len()));
        let is_about = |topic: &str| field.contains(topic) || sentence.contains(topic);
        let known: Vec<_> = self.by_topic.iter().filter(|(topic, _)| is_about(topic)).collect();
        if !known.is_empty() {
            let is_secret =
                |word: &str| known.iter().any(|(_, words)| words.contains(&word.to_lowercase()));
            *message = without_words(sentence, is_secret) + id;
        }
    }
}

fn words_in(secret: &str) -> Vec<String> {
    let spellings = [secret.to_lowercase(), escaped(secret).to_lowercase()];
    let words = spellings.iter().flat_map(|text| text.split(is_separator));
    // Several URLs in one value make a scheme look like a part of a password, and many fixes name
    // one.
    words.filter(|word| !["", "http", "https"].contains(word)).map(str::to_owned).collect()
}

/// Replaces each run of secret words. Messages escape values, quote parts of them, and shorten them
/// with an ellipsis. The words next to an ellipsis are incomplete, so they count as secret.
fn without_words(text: &str, is_secret: impl Fn(&str) -> bool) -> String {
    let mut clean = String::new();
    let mut rest = text;
    let mut follows_secret = false;
    while let Some(start) = rest.find(|character| !is_separator(character)) {
        let (gap, from_word) = rest.split_at(start);
        let (word, after) =
            from_word.split_at(from_word.find(is_separator).unwrap_or(from_word.len()));
        let is_removed = is_secret(word) || gap.ends_with('…') || after.starts_with('…');
        match (is_removed, follows_secret && !gap.contains(": ")) {
            (true, true) => {}
            (true, false) => clean.extend([gap, REMOVED]),
            (false, _) => clean.extend([gap, word]),
        }

        rest = after;
        follows_secret = is_removed;
    }

    clean + rest
}

fn is_separator(character: char) -> bool {
    !character.is_alphanumeric()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::util::tree::Tree;

    fn words_of(manifest: Value) -> SecretWords {
        let mut credentials = Credentials::default();
        credentials.remove_from_manifest(&mut Tree::from_value(manifest));
        SecretWords::from_credentials(&credentials)
    }

    #[test]
    fn link_without_a_scheme_leaves_messages_whole() {
        let words = words_of(json!("grafana.example.com/d/etcd?orgId=1&to=now"));
        let mut message = "write 1, or 0 to hibernate [rule]".to_owned();
        words.remove_from_message("spec.replicas", &mut message);
        assert_eq!(message, "write 1, or 0 to hibernate [rule]");
    }

    #[test]
    fn fix_keeps_its_scheme_next_to_a_list_of_urls() {
        let words = words_of(json!("https://a:2379,https://root:hunter22@b:2379"));
        let mut message = "hunter22: write \"https://\" [rule]".to_owned();
        words.remove_from_message("spec", &mut message);
        assert_eq!(message, "(removed): write \"https://\" [rule]");
    }

    #[test]
    fn malformed_url_only_changes_quotes() {
        let words = words_of(json!("https://a.io:hunter22 is the port"));
        let mut message = "has the port \"hunter22\"; write a port [rule]".to_owned();
        words.remove_from_message("spec", &mut message);
        assert_eq!(message, "has the port \"(removed)\"; write a port [rule]");
    }

    #[test]
    fn only_messages_about_variables_lose_their_values() {
        let words = words_of(json!({"env": ["KEY=true/ports"]}));
        for (field, message, expected) in [
            ("spec.etcd.env[0]", "\"KEY=true/ports\": no [ports]", "\"(removed)\": no [ports]"),
            ("spec.runAsRoot", "write true [type]", "write true [type]"),
        ] {
            let mut message = message.to_owned();
            words.remove_from_message(field, &mut message);
            assert_eq!(message, expected);
        }
    }
}
