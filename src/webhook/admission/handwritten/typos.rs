//! Warns of misspelt and misplaced fields in a hand-written review. An unknown field that resembles
//! no known one gets no warning, since it may belong to a newer etcd-druid or Kubernetes.

use super::known::REVIEW;
use crate::base::text::known_fields::KnownFields;
use crate::base::text::phrase::plain;
use crate::base::text::typos::count_typos;
use crate::base::util::tree::Tree;
use crate::etcd::Path;
use crate::rules::{Finding, REVIEW_TYPO, warning};

/// Most unknown fields that are examined in a review. Each field takes a search in all known
/// fields.
const UNKNOWN_MAX: usize = 100;
/// Maximum length of an examined name. A name beyond it can't resemble a known one.
const NAME_MAX: usize = 64;
/// Maximum length of a generic name, such as `name` or `port`, which a newer field may well reuse.
/// A longer name counts as misplaced however far away its known place is.
const GENERIC_NAME_MAX: usize = 10;
/// How many levels away from its known place a generic name still counts as misplaced.
const GENERIC_LEVELS_MAX: usize = 2;

pub(super) fn find_typos(body: &str) -> Vec<Finding> {
    let mut search = TypoSearch::default();
    if let Ok(review) = serde_json::from_str(body) {
        search.visit(&review, &REVIEW, &Path::Root);
    }
    search.found
}

#[derive(Default)]
struct TypoSearch {
    /// The names that lead to the visited value.
    parents: Vec<&'static str>,
    unknown_count: usize,
    found: Vec<Finding>,
}

impl TypoSearch {
    fn visit(&mut self, value: &Tree<'_>, known: &'static KnownFields, path: &Path<'_>) {
        // A scalar, or a map with free keys, such as labels.
        if known.fields.is_empty() {
            return;
        }
        match value {
            Tree::List(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.visit(item, known, &Path::Index(path, index));
                }
            }
            Tree::Object(fields) => {
                for (name, field) in fields {
                    let Some((name, within)) = known.fields.get_key_value(name.as_ref()) else {
                        self.examine(name, field, known, path);
                        continue;
                    };

                    self.parents.push(name);
                    self.visit(field, within, &Path::Field(path, name));
                    self.parents.pop();
                }
            }
            Tree::Scalar(_) | Tree::Text(_) => {}
        }
    }

    /// Warns of an unknown field if there is a likely fix. `siblings` are the known fields of the
    /// object that contains it.
    fn examine(&mut self, name: &str, value: &Tree<'_>, siblings: &KnownFields, parent: &Path<'_>) {
        self.unknown_count += 1;
        if self.unknown_count > UNKNOWN_MAX || name.len() > NAME_MAX {
            return;
        }

        let levels_max =
            if name.len() > GENERIC_NAME_MAX { usize::MAX } else { GENERIC_LEVELS_MAX };
        // The likeliest mistake first: a typo, a place one level off, half a name, a place far off.
        let fix = advise_name(name, value, siblings)
            .or_else(|| advise_place(name, &self.parents, 1))
            .or_else(|| advise_longer_name(name, siblings))
            .or_else(|| advise_place(name, &self.parents, levels_max));
        let Some(fix) = fix else { return };

        let field =
            if self.parents.is_empty() { name.to_owned() } else { format!("{parent}.{name}") };
        let problem = plain(format_args!("{field} is unknown, and is ignored"));
        self.found.push(warning(&field, problem).fix(plain(fix)).with_id(REVIEW_TYPO).at_key());
    }
}

/// Suggests the known sibling whose name is the most similar.
fn advise_name(name: &str, value: &Tree<'_>, siblings: &KnownFields) -> Option<String> {
    let typed = name.to_lowercase().replace(['_', '-', ' '], "");
    let similar = siblings
        .fields
        .keys()
        .filter_map(|known| Some((count_tolerated_typos(&typed, &known.to_lowercase())?, known)));
    let (typos, meant) = similar.min()?;

    // A name that is known elsewhere is more likely misplaced than badly misspelt. For example,
    // `peerUrls` isn't meant as `peerUrlTls`.
    if typos > 1 && !REVIEW.find_paths(name).is_empty() {
        return None;
    }

    let lacks_list = siblings.fields.get(meant)?.is_list && !matches!(value, Tree::List(_));
    Some(format!("write \"{meant}\"{}", if lacks_list { ", with a list" } else { "" }))
}

/// Returns the number of wrong letters, or `None` if there are too many for a typo.
fn count_tolerated_typos(typed: &str, known: &str) -> Option<usize> {
    let typos = count_typos(typed, known);
    let tolerated = match known.len() {
        // Letters are only missing: an abbreviation, such as `peerTls` for `peerUrlTls`.
        letters if letters == typed.len() + typos => letters / 3,
        ..=3 => 0,
        4..=9 => 1,
        _ => 2,
    };
    (typos <= tolerated).then_some(typos)
}

/// Suggests the known siblings whose names begin or end with `name`, such as
/// `bootstrapWithExistingCluster` for `bootstrap`.
fn advise_longer_name(name: &str, siblings: &KnownFields) -> Option<String> {
    let meant: Vec<String> = siblings
        .fields
        .keys()
        .filter(|known| has_outer_words(known, name))
        .map(|known| format!("\"{known}\""))
        .collect();
    if meant.is_empty() {
        return None;
    }

    Some(format!("write {}", meant.join(" or ")))
}

/// Whether a name in camel case begins or ends with these whole words.
fn has_outer_words(known: &str, words: &str) -> bool {
    let mut splits = known.match_indices(char::is_uppercase).map(|(at, _)| known.split_at(at));
    splits.any(|(start, end)| start.eq_ignore_ascii_case(words) || end.eq_ignore_ascii_case(words))
}

/// Names the nearest known paths of a field that are at most `levels_max` levels up and down from
/// `parents`.
fn advise_place(name: &str, parents: &[&str], levels_max: usize) -> Option<String> {
    // A field in `object` isn't sent to a place within `oldObject`, nor the other way round.
    let other_object = if parents.contains(&"oldObject") { "object" } else { "oldObject" };
    let mut places = REVIEW.find_paths(name);
    places
        .retain(|place| !matches!(place.as_slice(), [_, object, _, ..] if *object == other_object));

    let fewest = places.iter().map(|place| count_levels(parents, place)).min()?;
    if fewest > levels_max {
        return None;
    }

    places.retain(|place| count_levels(parents, place) == fewest);
    let paths: Vec<String> = places.iter().take(2).map(|place| place.join(".")).collect();
    Some(format!("move it to {}", paths.join(" or ")))
}

/// Counts the levels up and down from `parents` to the parent of the field at `place`.
fn count_levels(parents: &[&str], place: &[&str]) -> usize {
    let shared = place.iter().zip(parents).take_while(|(one, other)| one == other).count();
    // The levels up and down leave out the shared ones. The 1 is the field's own name in `place`.
    (parents.len() + place.len()).saturating_sub(2 * shared + 1)
}
