//! Finds rules and warnings by id, in the catalogue and among the rules that only `lint` has.

use super::own::LINT_RULES;
use crate::base::text::quoted;
use crate::base::text::typos::rank_similar;
use crate::rules::{self, Entry};

/// Maximum number of ids that are suggested for an unknown one. More would be a list, which
/// `etcd-warden explain` prints.
const SUGGESTIONS_MAX: usize = 5;

/// Returns every rule, then every warning, then what only `lint` has, in the order of the tables.
pub fn entries() -> impl Iterator<Item = Entry> {
    rules::entries().chain(LINT_RULES.iter().map(Entry::from))
}

/// An id that no rule or warning has.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no rule or warning is called {}{}", quoted(asked), format_suggestions(offered))]
pub struct UnknownId {
    asked: String,
    /// The most similar ids.
    offered: Vec<&'static str>,
}

/// Finds the rule or warning with an id. Accepts the brackets that messages have around the id.
pub fn find(asked: &str) -> Result<Entry, UnknownId> {
    let id = without_brackets(asked);
    let found = entries().find(|entry| entry.id == id);
    found.ok_or_else(|| UnknownId { asked: id.to_owned(), offered: suggest_ids(id) })
}

/// Finds the rules and warnings that contain all words: in the id, otherwise in the summary,
/// otherwise on the page.
pub(crate) fn search(words: &str) -> Vec<Entry> {
    let words: Vec<String> = words.split_whitespace().map(str::to_lowercase).collect();
    if words.is_empty() {
        return Vec::new();
    }

    let texts: [fn(&Entry) -> &'static str; 3] =
        [|entry| entry.id, |entry| entry.summary, Entry::text];
    for text_of in texts {
        let found: Vec<Entry> =
            entries().filter(|entry| contains_all(text_of(entry), &words)).collect();
        if !found.is_empty() {
            return found;
        }
    }

    Vec::new()
}

/// Whether a text, in any letter case, contains each of these lower-case words.
fn contains_all(text: &str, words: &[String]) -> bool {
    let text = text.to_lowercase();
    words.iter().all(|word| text.contains(word))
}

/// Removes the brackets that messages have around an id.
pub(crate) fn without_brackets(asked: &str) -> &str {
    asked.trim().trim_start_matches('[').trim_end_matches(']')
}

fn format_suggestions(offered: &[&str]) -> String {
    const LIST: &str = "`etcd-warden explain` lists all";
    match offered {
        [] => format!("; {LIST}"),
        names => format!("; did you mean {}? {LIST}", names.join(" or ")),
    }
}

/// Returns the ids that were probably meant: the ids that contain the given text, otherwise the
/// most similar ids.
fn suggest_ids(asked: &str) -> Vec<&'static str> {
    let asked = asked.to_lowercase().replace(['_', ' '], "-");
    let ids = || entries().map(|entry| entry.id);
    let containing: Vec<&str> = ids().filter(|id| asked.len() > 2 && id.contains(&asked)).collect();
    if (1..=SUGGESTIONS_MAX).contains(&containing.len()) {
        return containing;
    }

    rank_similar(&asked, ids()).into_iter().take(3).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_id_is_offered_first() {
        for (asked, first) in [
            ("bootstrap-peer-url-scheem", Some("bootstrap-peer-url-scheme")),
            ("bootstrap_peer_url_scheme", Some("bootstrap-peer-url-scheme")),
            ("Replicas-No-Shrink", Some("replicas-no-shrink")),
            ("shrink", Some("replicas-no-shrink")),
            ("port", Some("ports")),
            ("quota", Some("quota-lowered")),
            ("sintax", Some("syntax")),
            ("unknown-fields", Some("unknown-field")),
            ("xyzzy", None),
            ("", None),
        ] {
            assert_eq!(suggest_ids(asked).first().copied(), first, "{asked}");
        }
    }

    #[test]
    fn unknown_id_error_suggests_what_to_do() {
        for (asked, rest) in [
            ("prts", "\"prts\"; did you mean ports? `etcd-warden explain` lists all"),
            ("xyzzy\u{1b}", "\"xyzzy\\u{1b}\"; `etcd-warden explain` lists all"),
            ("[prts]", "\"prts\"; did you mean ports? `etcd-warden explain` lists all"),
        ] {
            let expected = format!("no rule or warning is called {rest}");
            assert_eq!(find(asked).map(|entry| entry.id).unwrap_err().to_string(), expected);
        }
    }

    #[test]
    fn search_prefers_ids_to_summaries_and_pages() {
        let found = |words: &str| search(words).iter().map(|entry| entry.id).collect::<Vec<_>>();
        assert!(found("bootstrap").len() > 15);
        assert!(found("bootstrap").iter().all(|id| id.contains("bootstrap")));
        assert_eq!(found("Peer URL unique"), ["bootstrap-peer-url-unique"]);
        assert_eq!(found("even number of voters"), ["even-voters"]);
        assert!(found("member count is unequal").contains(&"bootstrap-members"));

        for nothing in ["", " ", "xyzzy"] {
            assert!(found(nothing).is_empty(), "{nothing:?}");
        }
    }

    #[test]
    fn an_id_may_be_copied_with_its_brackets() {
        for (asked, id) in [("ports", "ports"), ("[ports]", "ports"), (" [syntax]", "syntax")] {
            assert_eq!(find(asked).unwrap().id, id);
        }
    }
}
