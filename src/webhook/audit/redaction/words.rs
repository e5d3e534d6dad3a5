//! Hides single words of a value in the message of an old audit record. The message may have
//! escaped, shortened or split the value, so a search for the whole value isn't enough.
//!
//! A *word* is a run of letters and digits. The marker `(removed)` replaces hidden words:
//! `has the port "hunter22"` becomes `has the port "(removed)"`. A message may already contain that
//! marker, or `(removed-old)`, which stands for a value of the stored object. Both stay intact.

use std::collections::HashSet;

use super::fields::for_each_text_within;
use crate::base::text::escaped;
use crate::base::util::credentials::REMOVED;
use crate::base::util::tree::Tree;

/// Precedes the value in a Kubernetes field error, such as `Invalid value: 7391: must be a port`.
const BEFORE_VALUE: &str = " value: ";

/// Returns the words of all values at a field and below it.
pub(super) fn words_within<'t, 'a: 't>(
    objects: impl IntoIterator<Item = &'t Tree<'a>>,
    field: &str,
) -> HashSet<String> {
    let mut words = HashSet::new();
    for object in objects {
        for_each_text_within(object, field, |text| words.extend(list_words(text)));
    }
    words
}

/// Lists the words of a value in lower case: those of the value itself, and those of its escaped
/// form, which messages show.
pub(super) fn list_words(value: &str) -> Vec<String> {
    let spellings = [value.to_lowercase(), escaped(value).to_lowercase()];
    let words = spellings.iter().flat_map(|text| text.split(is_separator));
    words.filter(|word| !is_always_kept(word)).map(str::to_owned).collect()
}

/// Whether a word is never hidden, even if a removed value contains it.
fn is_always_kept(word: &str) -> bool {
    // A scheme is no secret, and many fixes suggest a URL.
    let is_scheme = word == "http" || word == "https";
    let is_word_of_marker = word == "removed";
    word.is_empty() || is_scheme || is_word_of_marker
}

/// Hides the words between quotes for which `must_hide` is true. It gets each word in lower case.
pub(super) fn without_quoted_words(message: &str, must_hide: impl Fn(&String) -> bool) -> String {
    // Shortening may have cut off a quote. And `\"` is either an escaped quote, or the end of a
    // value with a backslash. So all of such a message is searched.
    if message.contains('…') || message.contains("\\\"") {
        return without_words(message, &must_hide);
    }

    let mut clean = String::new();
    let mut is_quoted = false;
    for part in message.split_inclusive('"') {
        if is_quoted {
            clean += &without_words(part, &must_hide);
        } else {
            clean += part;
        }
        is_quoted = !is_quoted;
    }

    clean
}

/// Like [`without_quoted_words`], but searches only VALUE in `Invalid value: VALUE: reason`.
pub(super) fn without_words_of_value(message: &str, must_hide: impl Fn(&String) -> bool) -> String {
    let Some((head, rest)) = message.split_once(BEFORE_VALUE) else { return message.to_owned() };
    let is_value_quoted = rest.starts_with('"');
    let after_value = if is_value_quoted { "\": " } else { ": " };
    let (value, tail) = rest.split_at(rest.find(after_value).unwrap_or(rest.len()));
    format!("{head}{BEFORE_VALUE}{}{tail}", without_words(value, &must_hide))
}

/// Replaces the words for which `must_hide` is true by `(removed)`. Consecutive hidden words share
/// one marker, which also replaces the separators between them.
fn without_words(text: &str, must_hide: &impl Fn(&String) -> bool) -> String {
    let mut clean = String::new();
    let mut rest = text;
    let mut is_previous_hidden = false;
    while let Some(start) = rest.find(|character| !is_separator(character)) {
        let (separators, from_word) = rest.split_at(start);
        let (word, after) =
            from_word.split_at(from_word.find(is_separator).unwrap_or(from_word.len()));
        let lower_case = word.to_lowercase();

        // The `old` of the marker `(removed-old)`.
        let is_end_of_marker = word == "old" && separators == "-" && clean.ends_with("(removed");
        let must_stay = is_always_kept(&lower_case) || is_end_of_marker;
        // `must_hide` can't recognize a word that shortening has cut, such as `hunt…`.
        let may_be_cut = separators.ends_with('…') || after.starts_with('…');
        let is_hidden = !must_stay && (may_be_cut || must_hide(&lower_case));

        // The colons in `field: problem: reason` give a message its structure, so they stay.
        let shares_previous_marker = is_previous_hidden && !separators.contains(": ");
        if !is_hidden {
            clean.extend([separators, word]);
        } else if !shares_previous_marker {
            clean.extend([separators, REMOVED]);
        }

        rest = after;
        is_previous_hidden = is_hidden;
    }

    clean + rest
}

fn is_separator(character: char) -> bool {
    !character.is_alphanumeric()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backslash_before_a_closing_quote_reveals_nothing() {
        let message = r#"Invalid value: "dir\": has the port "hunter22""#;
        let clean = without_quoted_words(message, |word| word == "hunter22");
        assert_eq!(clean, r#"Invalid value: "dir\": has the port "(removed)""#);
    }
}
