//! The names by which kubectl knows a kind.

use super::built_in::{BUILT_IN, BuiltIn, is_plural};
use super::object::Object;

impl Object {
    /// Whether a word names the object's kind, as `NAME`, `NAME.GROUP` or `NAME.VERSION.GROUP`.
    /// Ignores case.
    pub(super) fn is_called(&self, word: &str) -> bool {
        let word = word.to_ascii_lowercase();
        let (name, group) = split(&word);
        let built_in = BuiltIn::of_resource(&self.resource);
        let further = built_in.into_iter().flat_map(|row| row.names);
        let plural = self.resource.rsplit('/').take(1).filter(|name| *name != "specs");
        let mut names = plural.chain(further.copied());
        let is_named = self.kind.eq_ignore_ascii_case(name)
            || names.any(|known| known == name || is_plural(known, name));

        match self.custom() {
            Some((own, _)) => {
                own == word
                    || (is_named
                        && own.starts_with(group)
                        && (built_in.is_some() || !is_built_in(&word)))
            }
            // An opaque value doesn't name its group.
            None => {
                is_named
                    && (self.group.starts_with(group) || (self.uid.is_none() && built_in.is_none()))
            }
        }
    }
}

/// Whether a word names a built-in kind, which kubectl prefers to a custom kind.
pub(super) fn is_built_in(word: &str) -> bool {
    let names = BUILT_IN
        .iter()
        .flat_map(|row| row.resource.rsplit('/').take(1).chain(row.names.iter().copied()));
    let mut names = names.filter(|name| !["all", "controllers", "minions", "specs"].contains(name));
    names.any(|name| name == word || is_plural(name, word))
}

/// Returns the name and the group in a word.
pub(super) fn split(word: &str) -> (&str, &str) {
    let (name, rest) = word.split_once('.').unwrap_or((word, ""));
    let is_version = |text: &str| matches!(text.as_bytes(), [b'v', b'0'..=b'9', ..]);
    match rest.split_once('.') {
        Some((version, group)) if is_version(version) => (name, group),
        _ => (name, rest),
    }
}
