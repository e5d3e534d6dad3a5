//! Builds the parts of a message. Each part records which words quote a manifest, and which name a
//! value to write.
//!
//! The audit log looks for credentials only in the quotes, and a test writes each value into the
//! manifest. Text that is borrowed from a manifest isn't `'static`, and so gets into a phrase only
//! through a function such as [`quote`].

use std::borrow::Cow;
use std::fmt::{self, Display};
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::{VALUE_MAX, escaped, quoted, shortened};

/// Fills the `{}` of a template with numbers, constants and other phrases.
macro_rules! phrase {
    ($template:literal, $($part:expr),+ $(,)?) => {{
        const {
            let parts = [$(stringify!($part)),+].len();
            let holes = $crate::base::text::phrase::count_holes($template);
            assert!(holes == parts, "each part needs one hole");
        }
        $crate::base::text::phrase::Phrase::fill(
            $template,
            [$($crate::base::text::phrase::Phrase::from($part)),+],
        )
    }};
}
pub(crate) use phrase;

/// A part of a message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Phrase {
    text: Cow<'static, str>,
    /// The marks of quotes are in the order of the text.
    marks: Vec<MarkedWords>,
}

/// Some words of a phrase.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct MarkedWords {
    range: Range<usize>,
    role: WordRole,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum WordRole {
    /// The words quote a manifest.
    Quote,
    /// The words are the value or the key of an edit, as YAML.
    Suggestion(Suggestion),
}

/// An edit of the manifest that a phrase names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Suggestion {
    pub(crate) action: FixAction,
    /// The field to edit, if the message is about another field.
    pub(crate) field: Option<Cow<'static, str>>,
}

/// What a suggestion does to the field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FixAction {
    /// Writes a value.
    Write,
    /// Writes one of all values that the field allows. Most of these values need other fields to
    /// match.
    Choose,
    /// Gives the field another key.
    Rename,
    /// Removes the field.
    Remove,
}

/// A problem and the fix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mistake {
    /// Empty if the rejected value needs no explanation.
    pub(crate) problem: Phrase,
    pub(crate) fix: Phrase,
}

impl Mistake {
    pub(crate) fn new(problem: impl Into<Phrase>, fix: impl Into<Phrase>) -> Self {
        Self { problem: problem.into(), fix: fix.into() }
    }
}

impl Display for Mistake {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.problem.is_empty() { "" } else { "; " };
        write!(formatter, "{}{separator}{}", self.problem, self.fix)
    }
}

impl Phrase {
    /// Does the work of [`phrase!`].
    pub(crate) fn fill<const PARTS: usize>(template: &'static str, parts: [Self; PARTS]) -> Self {
        let length = template.len() + parts.iter().map(|part| part.text.len()).sum::<usize>();
        let mut filled = Self { text: String::with_capacity(length).into(), ..Self::default() };
        let mut parts = parts.into_iter();
        let mut rest = template;
        while let Some((before, after)) = rest.split_once('{') {
            filled.text.to_mut().push_str(before);
            if let Some(after_hole) = after.strip_prefix('}') {
                filled.append(parts.next().unwrap_or_default());
                rest = after_hole;
            } else {
                filled.text.to_mut().push('{');
                rest = after;
            }
        }

        filled.text.to_mut().push_str(rest);
        filled
    }

    /// Joins phrases with commas.
    pub(crate) fn list(items: impl IntoIterator<Item = Self>) -> Self {
        let mut list = Self::default();
        for (index, item) in items.into_iter().enumerate() {
            if index > 0 {
                list.text.to_mut().push_str(", ");
            }
            list.append(item);
        }
        list
    }

    fn append(&mut self, other: Self) {
        let start = self.text.len();
        self.text.to_mut().push_str(&other.text);
        for MarkedWords { range, role } in other.marks {
            self.marks.push(MarkedWords { range: start + range.start..start + range.end, role });
        }
    }

    fn quotes(&self) -> impl DoubleEndedIterator<Item = &Range<usize>> {
        self.marks.iter().filter(|mark| mark.role == WordRole::Quote).map(|mark| &mark.range)
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.text.is_empty()
    }

    /// Whether the phrase quotes a manifest.
    pub(crate) fn has_quotes(&self) -> bool {
        self.quotes().next().is_some()
    }

    /// Lists the quotes.
    pub(crate) fn quoted(&self) -> impl Iterator<Item = &str> {
        self.quotes().filter_map(|range| self.text.get(range.clone()))
    }

    /// Replaces each quote for which `replace` returns another text. The result is only for
    /// printing.
    pub(crate) fn replace_quotes<'r>(&self, replace: impl Fn(&str) -> Option<&'r str>) -> Self {
        let mut text = self.text.to_string();
        for range in self.quotes().rev() {
            if let Some(replacement) = self.text.get(range.clone()).and_then(&replace) {
                text.replace_range(range.clone(), replacement);
            }
        }
        Self { text: text.into(), ..Self::default() }
    }

    /// Lists the edits that the phrase names, each with the marked words.
    #[cfg(test)]
    pub(crate) fn suggestions(&self) -> impl Iterator<Item = (&Suggestion, &str)> {
        self.marks.iter().filter_map(|mark| match &mark.role {
            WordRole::Suggestion(suggestion) => Some((suggestion, &self.text[mark.range.clone()])),
            WordRole::Quote => None,
        })
    }

    /// Says that the phrase's edits are for another field than the one that the message is about.
    pub(crate) fn at(mut self, field: impl Into<Cow<'static, str>>) -> Self {
        let field = field.into();
        for mark in &mut self.marks {
            if let WordRole::Suggestion(suggestion) = &mut mark.role {
                suggestion.field = Some(field.clone());
            }
        }
        self
    }

    fn suggesting(mut self, action: FixAction) -> Self {
        let role = WordRole::Suggestion(Suggestion { action, field: None });
        self.marks.push(MarkedWords { range: 0..self.text.len(), role });
        self
    }

    fn quoting(text: String, range: Range<usize>) -> Self {
        Self { text: text.into(), marks: vec![MarkedWords { range, role: WordRole::Quote }] }
    }
}

impl Display for Phrase {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text)
    }
}

impl From<&'static str> for Phrase {
    fn from(words: &'static str) -> Self {
        Self { text: words.into(), ..Self::default() }
    }
}

impl From<&Self> for Phrase {
    fn from(phrase: &Self) -> Self {
        phrase.clone()
    }
}

macro_rules! from_numbers {
    ($($number:ty),+) => {$(
        impl From<$number> for Phrase {
            fn from(number: $number) -> Self {
                plain(number)
            }
        }
    )+};
}
from_numbers!(u16, u64, usize, i64, i128);

/// Counts the `{}` in a template.
pub(crate) const fn count_holes(template: &str) -> usize {
    let mut count = 0;
    let mut rest = template.as_bytes();
    while let [first, after @ ..] = rest {
        if *first == b'{' && matches!(after, [b'}', ..]) {
            count += 1;
        }
        rest = after;
    }

    count
}

/// Quotes a text that is taken or derived from the manifest, in quotation marks.
pub(crate) fn quote(text: &str) -> Phrase {
    let shown = quoted(text);
    let within_marks = 1..shown.len() - 1;
    Phrase::quoting(shown, within_marks)
}

/// Quotes like [`quote`], but without quotation marks.
pub(crate) fn bare(text: impl Display) -> Phrase {
    let shown = escaped(&shortened(&text.to_string(), VALUE_MAX));
    let whole = 0..shown.len();
    Phrase::quoting(shown, whole)
}

/// Returns words that hold no value of the manifest, such as the path of a field.
pub(crate) fn plain(words: impl Display) -> Phrase {
    Phrase { text: words.to_string().into(), ..Phrase::default() }
}

/// Names a value to write, as YAML.
pub(crate) fn value(yaml: impl Into<Phrase>) -> Phrase {
    yaml.into().suggesting(FixAction::Write)
}

/// Names a string to write, in quotation marks.
pub(crate) fn string(text: &'static str) -> Phrase {
    value(phrase!("\"{}\"", text))
}

/// Names one of all values that a field allows, as YAML.
pub(crate) fn choice(yaml: impl Into<Phrase>) -> Phrase {
    yaml.into().suggesting(FixAction::Choose)
}

/// Lists all values that a field allows.
pub(crate) fn choices(words: &[&'static str]) -> Phrase {
    Phrase::list(words.iter().map(|word| choice(*word)))
}

/// Names the key to write instead of a field's own, as YAML.
pub(crate) fn key(yaml: impl Into<Phrase>) -> Phrase {
    yaml.into().suggesting(FixAction::Rename)
}

/// Marks words that advise to remove a field.
pub(crate) fn removal(words: impl Into<Phrase>) -> Phrase {
    words.into().suggesting(FixAction::Remove)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_quotes_are_replaced() {
        let inner = phrase!("{} would replace {}", quote("to"), bare("from"));
        let outer = phrase!("can't change from {} to {ä}: {}", 1_i64, inner);
        assert_eq!(outer.as_str(), "can't change from 1 to {ä}: \"to\" would replace from");
        let replaced = outer.replace_quotes(|_| Some("?"));
        assert_eq!(replaced.as_str(), "can't change from 1 to {ä}: \"?\" would replace ?");
    }

    #[test]
    fn suggestions_keep_their_words_and_fields() {
        let fix = phrase!("write {}, or {}", string("30m"), removal("remove that").at("spec.a"));
        let fix = phrase!("first {}", fix);
        let found = fix.suggestions().map(|(it, words)| (it.action, it.field.as_deref(), words));
        assert_eq!(
            found.collect::<Vec<_>>(),
            [
                (FixAction::Write, None, "\"30m\""),
                (FixAction::Remove, Some("spec.a"), "remove that")
            ]
        );
    }
}
