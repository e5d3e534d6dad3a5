//! Removes from a record each value that isn't known to be harmless.
//!
//! Each field of an Etcd declares which values are harmless. [`values`] replaces the others by a
//! *marker*, which [`is_removal_marker`] recognizes: `(removed)` in the manifest, and
//! `(removed-old)` in the stored object of an update.
//!
//! A value is *invalid* here if it was removed because it fails its field's check, like a Secret's
//! name with spaces. Rules read such values, so their messages may quote parts of them.
//!
//! The rules' findings arrive here already filtered. Only [`earlier`] has to search messages, in
//! the records of earlier releases.

pub(crate) mod earlier;
pub(crate) mod evident;
mod fields;
mod values;
mod words;

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::{HashMap, HashSet};

use foldhash::fast::RandomState;
use jsonptr::{Pointer, PointerBuf};

use super::before::{Before, differences};
use crate::base::text::{VALUE_MAX, escaped, is_plain, shortened};
use crate::base::util::credentials::{REMOVED, REMOVED_OLD, is_removal_marker};
use crate::base::util::tree::Tree;
use crate::etcd::audited::{etcd_layout, filter_key};
pub(crate) use fields::is_removed_within;
use fields::{WHOLE_OBJECT, for_each_text_within};
use values::{Removal, RemovedValues, ValueFilter};
use words::{list_words, words_within};

/// Minimum length of a word in [`Redacted::list_removed`]. A shorter word reveals little of its
/// value, and would also match unrelated text.
const WORD_BYTES_MIN: usize = 5;

/// The objects of one review, with only the values that a record may contain.
#[derive(Debug, Default)]
pub(crate) struct Redacted<'a> {
    pub(crate) manifest: Option<Tree<'a>>,
    /// The stored values that differ from the manifest.
    pub(crate) before: Option<Vec<Before>>,
    /// The stored object, if the manifest updates one.
    stored: Option<Tree<'a>>,
    removed: RemovedValues<'a>,
    /// Maps each removed value to what the record has in its place, both in the forms of
    /// [`as_quoted`].
    replacements: OnceCell<HashMap<String, String, RandomState>>,
    /// The values of the filtered objects, in the forms of [`as_quoted`].
    recorded: OnceCell<HashSet<String, RandomState>>,
    /// The words of the invalid values, except those that the filtered objects contain too.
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
            if let Some(before) = &mut before {
                filter_before(before, &stored);
            }
            redacted.stored = Some(stored);
        }
        Self { manifest: Some(manifest), before, ..redacted }
    }

    fn filter(&mut self, object: &mut Tree<'a>, marker: &'static str) {
        ValueFilter { marker, removed: &mut self.removed }.filter(etcd_layout(), object);
    }

    fn objects(&self) -> impl Iterator<Item = &Tree<'a>> {
        self.manifest.iter().chain(&self.stored)
    }

    /// Lists the strings by which another text, such as a log, could reveal a removed value: its
    /// quoted forms, its lines, and for some values their words. Leaves out the strings that the
    /// filtered objects show anyway.
    pub(crate) fn list_removed(&self) -> Vec<String> {
        let recorded_words = words_within(self.objects(), WHOLE_OBJECT);
        let mut all = Vec::new();
        for Removal { original, recorded } in &self.removed.all {
            all.extend(as_quoted(original).map(Cow::into_owned));
            all.extend(original.lines().map(|line| line.trim().to_owned()));

            // Rules and programs parse URLs and invalid values, and may quote single parts.
            let is_partly_removed = !is_removal_marker(recorded);
            if is_partly_removed || self.removed.invalid.contains(original) {
                let words = original.split(|character: char| !character.is_alphanumeric());
                let words = words.filter(|word| word.len() >= WORD_BYTES_MIN);
                let words = words.filter(|word| !recorded_words.contains(&word.to_lowercase()));
                // A scheme is no secret. `http` is below the minimum length anyway.
                all.extend(words.filter(|word| *word != "https").map(str::to_owned));
            }
        }
        all.retain(|text| !text.is_empty() && !self.recorded().contains(text));
        all
    }

    fn has_removed_nothing(&self) -> bool {
        self.removed.all.is_empty()
    }

    /// Whether objects that come from a record have lost an invalid value when that record was
    /// written. They then arrive here with a marker in a key, or in a field that has a check.
    pub(crate) fn lacks_invalid_value(&self) -> bool {
        self.removed.invalid.iter().any(|value| is_removal_marker(value))
    }

    fn has_invalid_word(&self, message: &str) -> bool {
        !self.removed.invalid.is_empty()
            && list_words(message).iter().any(|word| self.invalid_words().contains(word))
    }

    fn invalid_words(&self) -> &HashSet<String> {
        self.invalid_words.get_or_init(|| {
            let words = self.removed.invalid.iter().flat_map(|value| list_words(value));
            &words.collect::<HashSet<_>>() - &words_within(self.objects(), WHOLE_OBJECT)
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
                for_each_text_within(object, WHOLE_OBJECT, |text| {
                    all.extend(as_quoted(text).map(Cow::into_owned));
                });
            }
            all
        })
    }
}

/// Returns a value as messages show it, shortened and escaped: first as it stands between quotes,
/// where `"` becomes `\"`, and then as it stands without quotes.
fn as_quoted(value: &str) -> [Cow<'_, str>; 2] {
    if value.len() <= VALUE_MAX && is_plain(value) && !value.contains('"') {
        return [value.into(), value.into()];
    }
    let bare = escaped(&shortened(value, VALUE_MAX));
    [bare.replace('"', "\\\"").into(), bare.into()]
}

/// Filters the keys in the paths of `before`, and replaces its values by those of the filtered
/// stored object.
fn filter_before(before: &mut Vec<Before>, stored: &Tree<'_>) {
    let mut has_changed_key = false;
    for Before { path, value } in before.iter_mut() {
        if path.tokens().any(|token| filter_key(&token.decoded()).is_some()) {
            let keys = path.tokens().map(|token| token.decoded().into_owned());
            *path = PointerBuf::from_tokens(keys.map(|key| filter_key(&key).unwrap_or(key)));
            has_changed_key = true;
        }
        if let Some(value) = value {
            *value = resolve(stored, path).map_or_else(|| REMOVED_OLD.into(), Tree::to_value);
        }
    }

    // Filtered keys can make two paths equal. `restored` would fail to delete that path twice.
    if has_changed_key {
        let mut seen = HashSet::new();
        before.retain(|place| seen.insert((place.path.clone(), place.value.is_some())));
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
