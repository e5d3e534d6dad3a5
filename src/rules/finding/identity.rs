//! What ratcheting compares to recognize a violation that the old object already had.

use std::fmt::{self, Debug, Display, Write};
use std::hash::{DefaultHasher, Hash, Hasher};

/// A violation's identity consists of its rule's id, its field, and the values that are wrong. This
/// key has the values, and what replaces the field, if anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ViolationKey {
    /// Replaces the field if the violation can be reported at one of several fields.
    place: Option<&'static str>,
    /// A hash of the values that violate the rule, so that a large value isn't copied.
    values: u64,
}

impl ViolationKey {
    pub(super) fn from_value(value: impl Display) -> Self {
        Self { place: None, values: hash_text(0, value) }
    }

    pub(super) fn at_place(place: &'static str, value: impl Display) -> Self {
        Self { place: Some(place), ..Self::from_value(value) }
    }

    /// Whether the violation may have been reported at another field of the old object.
    pub(super) const fn may_move(self) -> bool {
        self.place.is_some()
    }

    pub(super) fn add(&mut self, value: impl Display) {
        self.values = hash_text(self.values, value);
    }

    /// Replaces the values by a pair whose order doesn't count.
    pub(super) fn set_pair(&mut self, one: &str, other: &str) {
        self.values = hash_text(0, one.min(other));
        self.add(one.max(other));
    }

    /// Returns a hash that is equal for the same rule and values, regardless of their position in a
    /// list.
    pub(super) fn hash_with(self, rule: &str, field: &str) -> u64 {
        let place = self.place.map_or_else(|| without_indices(field), str::to_owned);
        let mut hasher = DefaultHasher::new();
        (rule, place, self.values).hash(&mut hasher);
        hasher.finish()
    }
}

/// Returns a hash that is equal for equal values.
pub(crate) fn fingerprint(value: &dyn Debug) -> u64 {
    hash_text(0, format_args!("{value:?}"))
}

/// Hashes a text after an earlier hash, without storing the text.
fn hash_text(earlier: u64, text: impl Display) -> u64 {
    struct Digest(DefaultHasher);

    impl Write for Digest {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            self.0.write(text.as_bytes());
            Ok(())
        }
    }

    let mut digest = Digest(DefaultHasher::new());
    digest.0.write_u64(earlier);

    // Writing to a hasher can't fail.
    let _ = write!(digest, "{text}");
    digest.0.finish()
}

/// Removes list indices from a field path, because a value may move within its list.
///
/// A numeric key of a map, as in `spec.labels[7]`, is removed too. So a rule about a map's value
/// adds the key to the identity, with `Finding::depends_on`.
fn without_indices(field: &str) -> String {
    let mut out = String::with_capacity(field.len());
    let mut rest = field;
    while let Some((before, after)) = rest.split_once('[') {
        out.push_str(before);
        match after.split_once(']') {
            Some((index, behind)) if index.bytes().all(|byte| byte.is_ascii_digit()) => {
                rest = behind;
            }
            // A key of a map, which may itself contain brackets. The rest of the path stays.
            _ => return out + "[" + after,
        }
    }

    out + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_indices_are_removed_and_map_keys_kept() {
        for (field, place) in [
            ("spec.replicas", "spec.replicas"),
            ("spec.members[12].peerUrls[0]", "spec.members.peerUrls"),
            ("spec.labels[app]", "spec.labels[app]"),
            ("spec.annotations[a[0]]", "spec.annotations[a[0]]"),
        ] {
            assert_eq!(without_indices(field), place);
        }
    }
}
