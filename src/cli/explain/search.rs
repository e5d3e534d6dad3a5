//! Finds rules by keywords and synonyms.

use crate::base::text::typos::count_typos;
use crate::lint::{find, search};
use crate::rules::{Entry, entries};

/// Terms that ids and summaries spell differently or not at all, each group with the matching
/// rules, the most relevant first. The terms have only lower-case letters and digits.
const SYNONYMS: [(&[&str], &[&str]); 8] = [
    (
        &["immutable", "immutability", "readonly", "unchangeable", "freeze", "locked"],
        &[
            "bootstrap-frozen",
            "bootstrap-create-only",
            "bootstrap-no-removal",
            "bootstrap-replicas-frozen",
            "bootstrap-settings-frozen",
            "member-name-prefix-immutable",
            "storage-class-immutable",
            "volume-claim-template-immutable",
            "takeover-frozen",
            "status-snapshot-write-once",
            "status-bootstrap-sticky",
        ],
    ),
    (&["createonly", "creationonly", "creationtime", "oncreate"], &["bootstrap-create-only"]),
    (&["membercount", "numberofmembers", "minitems", "maxitems"], &["bootstrap-members"]),
    (&["rfc1123", "dns1123", "dnslabel"], &["bootstrap-member-name", "member-name-prefix"]),
    (
        &["urlscheme", "tlsscheme", "https"],
        &["bootstrap-peer-url-scheme", "bootstrap-client-endpoint-scheme"],
    ),
    (&["tls", "ssl", "mtls"], &["bootstrap-peer-url-scheme", "bootstrap-client-endpoint-scheme"]),
    (
        &["join", "joining", "bootstrapwithexistingcluster"],
        &[
            "bootstrap-create-only",
            "bootstrap-frozen",
            "bootstrap-members",
            "bootstrap-member-name",
            "bootstrap-peer-url-scheme",
            "bootstrap-client-endpoint-scheme",
        ],
    ),
    (&["scaledown"], &["replicas-no-shrink", "scale-in"]),
];

/// Searches the rules and warnings. Returns first those whose id is one typo away from the words,
/// then those that `SYNONYMS` lists for the words, and then those whose id, summary or page
/// contains the words.
pub(super) fn search_rules(words: &str) -> Vec<Entry> {
    let mut containing = search(words);
    if containing.is_empty() {
        containing = search(&words.replace(['-', '_'], " "));
    }

    // Match synonyms loosely only if the text search found nothing. Otherwise "storage class
    // immutable" would list every rule for "immutable".
    let is_fuzzy = containing.is_empty();
    let asked: String = words.to_lowercase().chars().filter(char::is_ascii_alphanumeric).collect();
    let rows = SYNONYMS
        .iter()
        .filter(|(terms, _)| terms.iter().any(|term| matches_term(&asked, term, is_fuzzy)));
    let by_synonym: Vec<Entry> =
        rows.flat_map(|(_, ids)| *ids).filter_map(|id| find(id).ok()).collect();

    if containing.is_empty() && by_synonym.is_empty() {
        // A mistyped id alone is no result: the caller's error suggests the nearest ids.
        return Vec::new();
    }
    let mistyped = entries().filter(|entry| is_one_typo_from(words, entry.id));

    let mut found: Vec<Entry> = Vec::new();
    for entry in mistyped.chain(by_synonym).chain(containing) {
        if !found.iter().any(|earlier| earlier.id == entry.id) {
            found.push(entry);
        }
    }
    found
}

/// Whether the asked text is a term. A fuzzy match also accepts further words, or one typo.
fn matches_term(asked: &str, term: &str, is_fuzzy: bool) -> bool {
    asked == term || (is_fuzzy && (asked.contains(term) || is_one_typo_from(asked, term)))
}

/// Whether a text is a long word with one typo. A short word is one letter away from too many other
/// words.
fn is_one_typo_from(typed: &str, word: &str) -> bool {
    word.len() >= 8 && count_typos(typed, word) == 1
}

#[cfg(test)]
mod tests {
    use super::super::text::format_list;
    use super::*;

    fn ids(words: &str) -> Vec<&'static str> {
        search_rules(words).iter().map(|entry| entry.id).collect()
    }

    #[test]
    fn relevant_rule_is_printed_first() {
        for (words, first) in [
            ("immutable", "bootstrap-frozen"),
            ("rfc1123", "bootstrap-member-name"),
            ("RFC-1123", "bootstrap-member-name"),
            ("rfc1123 names", "bootstrap-member-name"),
            ("creation-only", "bootstrap-create-only"),
            ("create-only", "bootstrap-create-only"),
            ("member-count", "bootstrap-members"),
            ("url scheme", "bootstrap-peer-url-scheme"),
            ("storage class immutable", "storage-class-immutable"),
            ("imutable", "bootstrap-frozen"),
            ("bootstrap-peer-url-schema", "bootstrap-peer-url-scheme"),
            ("bootstrapWithExistingCluster", "bootstrap-create-only"),
            ("peer_url_unique", "bootstrap-peer-url-unique"),
        ] {
            let printed =
                anstream::adapter::strip_str(&format_list(&search_rules(words), 98)).to_string();
            let line = printed.lines().nth(1).unwrap();
            assert_eq!(line.split_whitespace().next(), Some(first), "{words}: {printed}");
        }
    }

    #[test]
    fn each_synonym_finds_its_rules_once() {
        for (terms, expected) in SYNONYMS {
            for term in terms {
                let found = ids(term);
                assert!(found.starts_with(expected), "{term}: {found:?}");
                assert!(
                    !found[expected.len()..].iter().any(|id| expected.contains(id)),
                    "{term}: {found:?}"
                );
            }
        }
    }

    #[test]
    fn unknown_word_finds_nothing() {
        assert_eq!(ids("xyzzy"), [""; 0]);
    }
}
