//! Finds the words of a value in a message, which may have escaped, shortened or split the value.

use std::collections::HashSet;

use super::fields::any_text_within;
use crate::base::text::escaped;
use crate::base::util::credentials::REMOVED;
use crate::base::util::tree::Tree;

/// Precedes the value in a message of Kubernetes' form.
const BEFORE_VALUE: &str = " value: ";

/// Returns the words of all values at a field and below it.
pub(super) fn words_within<'t, 'a: 't>(
    objects: impl IntoIterator<Item = &'t Tree<'a>>,
    field: &str,
) -> HashSet<String> {
    let mut words = HashSet::new();
    for object in objects {
        any_text_within(object, field, &mut |text| {
            words.extend(list_words(text));
            false
        });
    }
    words
}

/// Lists the words of a value in lower case, as it is and as messages escape it.
pub(super) fn list_words(value: &str) -> Vec<String> {
    let spellings = [value.to_lowercase(), escaped(value).to_lowercase()];
    let words = spellings.iter().flat_map(|text| text.split(is_separator));
    words.filter(|word| !is_always_kept(word)).map(str::to_owned).collect()
}

/// Several URLs in one value make a scheme look like a part of a password, and many fixes name one.
/// A mark stays a mark.
fn is_always_kept(word: &str) -> bool {
    ["", "http", "https", "removed"].contains(&word)
}

/// Removes words between quotation marks. A message that is shortened may lack a mark, or have a
/// value that can't be found whole, so such a message loses the words everywhere.
pub(super) fn without_quoted_words(message: &str, is_lost: impl Fn(&String) -> bool) -> String {
    if message.contains('…') {
        return without_words(message, &is_lost);
    }

    let mut clean = String::new();
    let mut is_quoted = false;
    for part in message.split_inclusive('"') {
        if is_quoted {
            clean += &without_words(part, &is_lost);
        } else {
            clean += part;
        }
        is_quoted ^= !part.ends_with("\\\"");
    }

    clean
}

/// Removes words from the value that a message of Kubernetes' form begins with.
pub(super) fn without_words_of_value(message: &str, is_lost: impl Fn(&String) -> bool) -> String {
    let Some((head, rest)) = message.split_once(BEFORE_VALUE) else { return message.to_owned() };
    let end = if rest.starts_with('"') { "\": " } else { ": " };
    let (value, tail) = rest.split_at(rest.find(end).unwrap_or(rest.len()));
    format!("{head}{BEFORE_VALUE}{}{tail}", without_words(value, &is_lost))
}

/// Replaces each run of lost words. Messages shorten a value with an ellipsis. The words next to
/// it are incomplete, so they are replaced too.
fn without_words(text: &str, is_lost: &impl Fn(&String) -> bool) -> String {
    let mut clean = String::new();
    let mut rest = text;
    let mut follows_removed = false;
    while let Some(start) = rest.find(|character| !is_separator(character)) {
        let (gap, from_word) = rest.split_at(start);
        let (word, after) =
            from_word.split_at(from_word.find(is_separator).unwrap_or(from_word.len()));
        let lower_case = word.to_lowercase();
        let is_cut = gap.ends_with('…') || after.starts_with('…');
        let is_mark = word == "old" && gap == "-" && clean.ends_with("(removed");
        let is_removed =
            !is_always_kept(&lower_case) && !is_mark && (is_cut || is_lost(&lower_case));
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
