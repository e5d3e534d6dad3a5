//! Compares a typed name with known ones, to recognize a typo and to suggest the name that was
//! meant.
//!
//! The metrics here aren't interchangeable. Some callers reject or warn at a threshold, so giving
//! them another metric would change which names they accept.

use super::{VALUE_MAX, shortened};

/// The [`similarity`] from which a name is a typo of another: three characters in ten may be wrong.
const SIMILARITY_MIN: f64 = 0.7;
/// The Jaro-Winkler similarity from which [`nearest`] suggests a name.
const NEARNESS_MIN: f64 = 0.8;

/// Counts the characters that are missing, extra or wrong, and the pairs that are swapped (optimal
/// string alignment).
pub(crate) fn count_typos(typed: &str, known: &str) -> usize {
    strsim::osa_distance(typed, known)
}

/// Whether [`count_typos`] gives at most `most`. For most names, this is quicker than counting.
pub(crate) fn has_typos_at_most(typed: &str, known: &str, most: usize) -> bool {
    // Counting takes quadratic time, so two cheap lower bounds come first: the difference of the
    // lengths, and the number of typed characters that the known name lacks.
    let foreign = typed.chars().filter(|character| !known.contains(*character));
    typed.chars().count().abs_diff(known.chars().count()) <= most
        && foreign.count() <= most
        && count_typos(typed, known) <= most
}

/// Counts like [`count_typos`], but a swapped pair counts twice (Levenshtein distance).
pub(crate) fn count_edits(typed: &str, known: &str) -> usize {
    strsim::levenshtein(typed, known)
}

/// Returns the share of the longer name that needs no edit, from 0 to 1 (normalized
/// Damerau-Levenshtein distance).
pub(crate) fn similarity(typed: &str, known: &str) -> f64 {
    strsim::normalized_damerau_levenshtein(typed, known)
}

/// Whether a name is the known one, or has few typos for its length.
pub(crate) fn is_similar(typed: &str, known: &str) -> bool {
    similarity(typed, known) >= SIMILARITY_MIN
}

/// Returns the known names for which [`is_similar`] holds, the most similar first. Ties keep their
/// order.
pub(crate) fn rank_similar<'k>(
    typed: &str,
    known: impl IntoIterator<Item = &'k str>,
) -> Vec<&'k str> {
    let mut similar: Vec<&str> =
        known.into_iter().filter(|known| is_similar(typed, known)).collect();
    similar.sort_by(|one, other| similarity(typed, other).total_cmp(&similarity(typed, one)));
    similar
}

/// Returns the known name that was probably meant. Ignores letter case, and favours a common
/// prefix, so an abbreviation is found too.
pub(crate) fn nearest<'k>(
    typed: &str,
    known: impl IntoIterator<Item = &'k str>,
) -> Option<&'k str> {
    let (name, nearness) = nearest_with_score(typed, known)?;
    (nearness >= NEARNESS_MIN).then_some(name)
}

/// Searches like [`nearest`], but returns the best name however far it is, with its Jaro-Winkler
/// similarity.
pub(crate) fn nearest_with_score<'k>(
    typed: &str,
    known: impl IntoIterator<Item = &'k str>,
) -> Option<(&'k str, f64)> {
    let typed = shortened(typed, VALUE_MAX).to_lowercase();
    let scored =
        known.into_iter().map(|name| (name, strsim::jaro_winkler(&typed, &name.to_lowercase())));
    scored.max_by(|(_, one), (_, other)| one.total_cmp(other))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn limit_agrees_with_the_count(typed in "[a-dé]{0,6}", known in "[b-eé]{0,6}") {
            let typos = count_typos(&typed, &known);
            for most in 0..4 {
                prop_assert_eq!(has_typos_at_most(&typed, &known, most), typos <= most);
            }
        }
    }

    #[test]
    fn swapped_pair_is_one_typo_and_two_edits() {
        assert_eq!(count_typos("qouta", "quota"), 1);
        assert_eq!(count_edits("qouta", "quota"), 2);
    }

    #[test]
    fn similar_names_are_ranked_and_others_dropped() {
        let ranked = rank_similar("restor", ["restart", "lead", "restore"]);
        assert_eq!(ranked, ["restore", "restart"]);
    }

    #[test]
    fn nearest_finds_an_abbreviation_in_any_case() {
        assert_eq!(nearest("REPL", ["labels", "replicas"]), Some("replicas"));
        assert_eq!(nearest("xyzzy", ["labels", "replicas"]), None);
    }
}
