//! Fits a long text into several warnings, without a cut in the middle of a clause.

use crate::base::text::shortened;

// Each separator begins with a punctuation mark and a space. A split drops these two characters,
// and keeps a word such as "or".
const SENTENCE_ENDS: &[&str] = &[". ", "; "];
/// The separators before a clause that only explains the words before it.
const EXPLANATIONS: &[&str] = &[": ", ", so ", ", and ", ", but ", ", since ", ", which "];
/// The separators before an alternative or a further step of a fix.
const STEPS: &[&str] = &[", or ", ", and ", ", then "];
/// Length to which a value or a path may be shortened, in characters.
const WORD_MIN: usize = 24;

/// Splits a problem into texts of at most `room` characters. A sentence that is too long loses its
/// last explanations, and then its parentheses. The first `head_bytes` have the field and the
/// value, and are never split off.
pub(super) fn split_problem(text: &str, mut head_bytes: usize, room: usize) -> Vec<String> {
    let mut parts = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let (sentences, after) = take_fitting(rest, head_bytes, room, SENTENCE_ENDS);
        let (clauses, _dropped_explanations) =
            take_fitting(sentences, head_bytes, room, EXPLANATIONS);
        parts.push(shorten_words(&drop_parentheses(clauses, head_bytes, room), room));
        rest = after;
        head_bytes = 0;
    }
    parts
}

/// Splits a fix into texts of at most `room` characters. Nothing is dropped, since any clause may
/// be a condition of the advice.
pub(super) fn split_fix(text: &str, room: usize) -> Vec<String> {
    let mut parts = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let (mut sentences, after) = take_fitting(rest, 0, room, SENTENCE_ENDS);
        while !sentences.is_empty() {
            let (steps, later) = take_fitting(sentences, 0, room, STEPS);
            parts.push(shorten_words(steps, room));
            sentences = later;
        }
        rest = after;
    }
    parts
}

/// Returns the start of a text that fits into `room`, and the rest. Splits at the last separator
/// that fits, or else at the first one, so the start may still be too long. Separators in the first
/// `head_bytes` don't count.
fn take_fitting<'t>(
    text: &'t str,
    head_bytes: usize,
    room: usize,
    separators: &[&str],
) -> (&'t str, &'t str) {
    let Some((limit, _)) = text.char_indices().nth(room) else { return (text, "") };
    let mut places = find_separators(text, separators);
    places.retain(|at| *at > head_bytes);

    let Some(at) = places.iter().rfind(|at| **at <= limit).or_else(|| places.first()) else {
        return (text, "");
    };
    let (first, rest) = text.split_at(*at);
    (first, rest.get(". ".len()..).unwrap_or_default())
}

/// Drops the longest parentheses after `head_bytes`, until a clause fits.
fn drop_parentheses(clause: &str, head_bytes: usize, room: usize) -> String {
    let mut clause = clause.to_owned();
    while clause.chars().count() > room {
        // Separators within brackets aren't found, so the next one follows the closing parenthesis.
        let ends = find_separators(&clause, &[" ", ",", ":"]);
        let find_end = |start| ends.iter().copied().find(|end| *end > start);
        let starts =
            find_separators(&clause, &[" ("]).into_iter().filter(|start| *start > head_bytes);
        let ranges = starts.map(|start| start..find_end(start).unwrap_or(clause.len()));
        let Some(longest) = ranges.max_by_key(ExactSizeIterator::len) else { break };
        clause.replace_range(longest, "");
    }
    clause
}

/// Returns where the separators are, outside of quotes and brackets.
fn find_separators(text: &str, separators: &[&str]) -> Vec<usize> {
    let mut places = Vec::new();
    let mut depth = 0_usize;
    let mut is_quoted = false;
    let mut previous = ' ';
    for (at, character) in text.char_indices() {
        let rest = text.get(at..).unwrap_or_default();
        match character {
            '"' if previous != '\\' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth = depth.saturating_sub(1),
            _ if depth == 0 && separators.iter().any(|separator| rest.starts_with(separator)) => {
                places.push(at);
            }
            _ => {}
        }
        previous = character;
    }
    places
}

/// Shortens the long words of a clause until it fits: first the quoted values, and then the paths.
fn shorten_words(clause: &str, room: usize) -> String {
    let length = |text: &str| text.chars().count();
    let mut excess = length(clause).saturating_sub(room);
    let mut words: Vec<String> = clause.split(' ').map(str::to_owned).collect();
    while excess > 0
        && let Some(longest) = words
            .iter_mut()
            .filter(|word| length(word) > WORD_MIN)
            .max_by_key(|word| (word.contains('"'), length(word)))
    {
        let cut = excess.min(length(longest) - WORD_MIN);
        *longest = shortened(longest, length(longest) - cut);
        excess -= cut;
    }
    shortened(&words.join(" "), room)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problem_loses_explanations_and_keeps_sentences() {
        let text = "spec.a: is \"x, so y\" (see: z), so it fails: for good. It stays";
        assert_eq!(
            split_problem(text, 8, 45),
            ["spec.a: is \"x, so y\" (see: z), so it fails", "It stays"]
        );
        assert_eq!(split_problem(text, 8, 35), ["spec.a: is \"x, so y\" (see: z)", "It stays"]);
        assert_eq!(split_problem(text, 8, 25), ["spec.a: is \"x, so y\"", "It stays"]);
    }

    #[test]
    fn fix_keeps_every_clause() {
        let text = "write a if b is set, or else remove c. If d, stop";
        assert_eq!(split_fix(text, 40), ["write a if b is set, or else remove c", "If d, stop"]);
        assert_eq!(split_fix(text, 20), ["write a if b is set", "or else remove c", "If d, stop"]);
    }

    #[test]
    fn clause_that_is_too_long_loses_only_a_part_of_its_value() {
        let parts = split_fix(&format!("write \"{}\" if it uses TLS", "ä".repeat(160)), 50);
        let half = "ä".repeat(13);
        assert_eq!(parts, [format!("write \"{half}…{half}\" if it uses TLS")]);
    }
}
