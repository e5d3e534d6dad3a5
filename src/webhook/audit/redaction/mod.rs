//! Removes from a record each value that isn't known to be harmless.
//!
//! [`values`] filters the objects of a review by the declarations of their fields. The quotes in messages follow
//! from what that has removed. [`earlier`] filters the records of earlier releases.

pub(crate) mod earlier;
pub(crate) mod evident;
mod fields;
mod values;
mod words;

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::{HashMap, HashSet};

use foldhash::fast::RandomState;
use jsonptr::Pointer;

use super::before::{Before, differences};
use crate::base::text::phrase::{bare, quote};
use crate::base::text::{VALUE_MAX, escaped, is_plain};
use crate::base::util::credentials::{REMOVED, REMOVED_OLD, is_mark};
use crate::base::util::tree::Tree;
use crate::etcd::audited::etcd_layout;
pub(crate) use fields::is_removed_within;
use fields::{any_text_within, is_garbled};
use values::{Removal, RemovedValues, ValueFilter};
use words::{list_words, words_within};

/// A shorter word of a removed value says little about that value, and occurs by chance.
const WORD_BYTES_MIN: usize = 5;

/// The objects of one review, with only the values that a record may contain.
#[derive(Debug, Default)]
pub(crate) struct Redacted<'a> {
    pub(crate) manifest: Option<Tree<'a>>,
    /// The stored values that differ from the manifest.
    pub(crate) before: Option<Vec<Before>>,
    /// The objects that only messages can quote: the stored one, or the Etcd of a Scale.
    others: Vec<Tree<'a>>,
    removed: RemovedValues<'a>,
    /// From each changed value to its replacement, as messages quote the two.
    replacements: OnceCell<HashMap<String, String, RandomState>>,
    /// Each recorded value, as messages quote it.
    recorded: OnceCell<HashSet<String, RandomState>>,
    /// The words that only the invalid values have.
    invalid_words: OnceCell<HashSet<String>>,
}

impl<'a> Redacted<'a> {
    /// Filters a manifest, and the stored object if the manifest updates one.
    pub(crate) fn new(mut manifest: Tree<'a>, stored: Option<Tree<'a>>) -> Self {
        let mut redacted = Self::default();
        let mut before = stored.as_ref().map(|stored| differences(&manifest, stored));
        redacted.filter(&mut manifest, REMOVED);

        if let Some(mut stored) = stored {
            redacted.filter(&mut stored, REMOVED_OLD);
            take_values(before.as_deref_mut().unwrap_or_default(), &stored);
            redacted.others.push(stored);
        }
        Self { manifest: Some(manifest), before, ..redacted }
    }

    /// Adds an object that the record omits, and that messages can quote.
    pub(crate) fn add_quoted(&mut self, mut object: Tree<'a>) {
        self.filter(&mut object, REMOVED);
        self.others.push(object);
    }

    fn filter(&mut self, object: &mut Tree<'a>, mark: &'static str) {
        ValueFilter { mark, removed: &mut self.removed }.filter(etcd_layout(), object);
    }

    fn objects(&self) -> impl Iterator<Item = &Tree<'a>> {
        self.manifest.iter().chain(&self.others)
    }

    /// Lists each removed value in the forms in which another text may repeat it, and the words of
    /// those that rules and programs take apart. Leaves out what the record has elsewhere.
    pub(crate) fn list_removed(&self) -> Vec<String> {
        let known_words = words_within(self.objects(), "");
        let mut all = Vec::new();
        for Removal { original, recorded } in &self.removed.all {
            all.extend(as_quoted(original).map(Cow::into_owned));
            all.extend(original.lines().map(|line| line.trim().to_owned()));
            if !is_mark(recorded) || self.removed.invalid.contains(original) {
                let words = original.split(|character: char| !character.is_alphanumeric());
                let words = words.filter(|word| word.len() >= WORD_BYTES_MIN);
                let lost = words.filter(|word| !known_words.contains(&word.to_lowercase()));
                all.extend(lost.filter(|word| *word != "https").map(str::to_owned));
            }
        }
        all.retain(|text| !text.is_empty() && !self.recorded().contains(text));
        all
    }

    /// Whether every value is recorded.
    pub(crate) fn is_whole(&self) -> bool {
        self.removed.all.is_empty()
    }

    /// Whether the server has removed an invalid value from the objects of a record.
    pub(crate) fn lacks_invalid_value(&self) -> bool {
        self.removed.invalid.iter().any(|value| is_mark(value))
    }

    /// Returns the function that replaces the quotes in a message about a field. The function
    /// returns `None` for a quote that can stay.
    ///
    /// If anything was removed from that field, a quote stays only if the record has it there.
    /// Otherwise the quote may be a variant of the field's value, such as the URL with another
    /// scheme. It then stays unless it is a removed value, or has a word of an invalid one.
    pub(crate) fn quote_filter<'r>(&'r self, field: &'r str) -> impl Fn(&str) -> Option<&'r str> {
        let is_field_whole =
            !is_garbled(field) && !self.objects().any(|object| is_removed_within(object, field));
        move |quote| {
            if ["true", "false"].contains(&quote) {
                return None;
            }

            let replacement = self.replacements().get(quote).map(String::as_str);
            if is_field_whole {
                let replacement =
                    replacement.or_else(|| self.has_invalid_word(quote).then_some(REMOVED))?;
                return (!self.recorded().contains(quote)).then_some(replacement);
            }

            let mut is_quoted = |text: &str| as_quoted(text).contains(&quote.into());
            if self.objects().any(|object| any_text_within(object, field, &mut is_quoted)) {
                return None;
            }
            replacement.or_else(|| (!self.is_harmless(quote)).then_some(REMOVED))
        }
    }

    /// If a field is an entry of a map, and its key has lost a credential, returns the path of the
    /// map, and the key as it is recorded.
    pub(crate) fn find_cut_key<'f>(&self, field: &'f str) -> Option<(&'f str, String)> {
        self.removed.cut_keys.iter().find_map(|start| {
            let (map, _) = field.split_once(&format!("[{}", escaped(start)))?;
            Some((map, format!("{start}{REMOVED}")))
        })
    }

    /// Whether a quote is a punctuation mark, or is the object's name or namespace.
    fn is_harmless(&self, quote: &str) -> bool {
        let metadata = self.manifest.as_ref().and_then(|manifest| manifest.get("metadata"));
        let is_at =
            |field| metadata.and_then(|it| it.get(field)) == Some(&Tree::Text(quote.into()));
        (quote.len() == 1 && !quote.contains(char::is_alphanumeric))
            || is_at("name")
            || is_at("namespace")
    }

    fn has_invalid_word(&self, quote: &str) -> bool {
        !self.removed.invalid.is_empty()
            && list_words(quote).iter().any(|word| self.invalid_words().contains(word))
    }

    fn invalid_words(&self) -> &HashSet<String> {
        self.invalid_words.get_or_init(|| {
            let words = self.removed.invalid.iter().flat_map(|value| list_words(value));
            &words.collect::<HashSet<_>>() - &words_within(self.objects(), "")
        })
    }

    fn replacements(&self) -> &HashMap<String, String, RandomState> {
        self.replacements.get_or_init(|| {
            let mut all = HashMap::default();
            for Removal { original, recorded } in &self.removed.all {
                for (quote, replacement) in as_quoted(original).into_iter().zip(as_quoted(recorded))
                {
                    if !all.contains_key(&*quote) {
                        all.insert(quote.into_owned(), replacement.into_owned());
                    }
                }
            }
            all
        })
    }

    fn recorded(&self) -> &HashSet<String, RandomState> {
        self.recorded.get_or_init(|| {
            let mut all = HashSet::default();
            for object in self.objects() {
                any_text_within(object, "", &mut |text| {
                    all.extend(as_quoted(text).map(Cow::into_owned));
                    false
                });
            }
            all
        })
    }
}

/// Returns a value in the two ways that messages quote it, without the quotation marks.
fn as_quoted(value: &str) -> [Cow<'_, str>; 2] {
    if value.len() <= VALUE_MAX && is_plain(value) && !value.contains('"') {
        return [value.into(), value.into()];
    }
    [quote(value), bare(value)].map(|phrase| phrase.quoted().collect::<String>().into())
}

/// Replaces the values of `before` by those of the filtered stored object.
fn take_values(before: &mut [Before], stored: &Tree<'_>) {
    for Before { path, value } in before {
        if let Some(value) = value {
            *value = resolve(stored, path).map_or_else(|| REMOVED_OLD.into(), Tree::to_value);
        }
    }
}

fn resolve<'t, 'a>(object: &'t Tree<'a>, path: &Pointer) -> Option<&'t Tree<'a>> {
    path.tokens().try_fold(object, |value, token| {
        let name: Cow<'_, str> = token.decoded();
        match value {
            Tree::List(items) => items.get(name.parse::<usize>().ok()?),
            other => other.get(&name),
        }
    })
}
