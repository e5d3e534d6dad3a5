//! Finds the words of a value in a message, which may have escaped, shortened or split the value.

use std::collections::HashSet;

use super::fields::any_text_within;
use crate::text::escaped;
use crate::util::credentials::REMOVED;
use crate::util::tree::Tree;

/// Precedes the value in a message of Kubernetes' form.
const BEFORE_VALUE: &str = " value: ";

/// Returns the words of all values at these fields and below them.
pub(super) fn words_within<'t, 'a: 't>(
    objects: impl IntoIterator<Item = &'t Tree<'a>>,
    fields: &[&str],
) -> HashSet<String> {
    let mut words = HashSet::new();
    for object in objects {
        for field in fields {
            any_text_within(object, field, &mut |text| {
                words.extend(list_words(text));
                false
            });
        }
    }
    words
}

/// Lists the words of a value in lower case, as it is and as messages escape it.
pub(super) fn list_words(value: &str) -> Vec<String> {
    let spellings = [value.to_lowercase(), escaped(value).to_lowercase()];
    let words = spellings.iter().flat_map(|text| text.split(is_separator));
    // Several URLs in one value make a scheme look like a part of a password, and many fixes name
    // one.
    words.filter(|word| !["", "http", "https"].contains(word)).map(str::to_owned).collect()
}

/// Removes words between quotation marks.
pub(super) fn without_quoted_words(message: &str, words: &HashSet<String>) -> String {
    let mut clean = String::new();
    let mut is_quoted = false;
    for part in message.split_inclusive('"') {
        if is_quoted {
            clean += &without_words(part, words);
        } else {
            clean += part;
        }
        is_quoted ^= !part.ends_with("\\\"");
    }

    clean
}

/// Removes words from the value of a message, and from there to the last quotation mark.
pub(super) fn without_words_after_value(message: &str, words: &HashSet<String>) -> String {
    let value = message.find(BEFORE_VALUE).map(|at| at + BEFORE_VALUE.len());
    let Some(start) = value.into_iter().chain(message.find('"')).min() else {
        return message.to_owned();
    };

    let (head, rest) = message.split_at(start);
    let value_end = if value == Some(start) { rest.find(": ").unwrap_or(rest.len()) } else { 0 };
    let (suspect, tail) = rest.split_at(value_end.max(rest.rfind('"').unwrap_or_default()));
    format!("{head}{}{tail}", without_words(suspect, words))
}

/// Replaces each run of these words. Messages shorten a value with an ellipsis. The words next to
/// it are incomplete, so they are replaced too.
fn without_words(text: &str, words: &HashSet<String>) -> String {
    let mut clean = String::new();
    let mut rest = text;
    let mut follows_removed = false;
    while let Some(start) = rest.find(|character| !is_separator(character)) {
        let (gap, from_word) = rest.split_at(start);
        let (word, after) =
            from_word.split_at(from_word.find(is_separator).unwrap_or(from_word.len()));
        let is_removed =
            words.contains(&word.to_lowercase()) || gap.ends_with('…') || after.starts_with('…');
        match (is_removed, follows_removed && !gap.contains(": ")) {
            (true, true) => {}
            (true, false) => clean.extend([gap, REMOVED]),
            (false, _) => clean.extend([gap, word]),
        }

        rest = after;
        follows_removed = is_removed;
    }

    clean + rest
}

fn is_separator(character: char) -> bool {
    !character.is_alphanumeric()
}
