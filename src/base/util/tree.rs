//! JSON that borrows its strings from the text. A tree is compared and serialized like a [`Value`],
//! which copies each string.

use std::borrow::Cow;
use std::{fmt, mem};

use serde::de::value::SeqAccessDeserializer;
use serde::de::{DeserializeSeed, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use super::raw_json::RESERVED_KEY;

/// A JSON value.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub(crate) enum Tree<'a> {
    /// `null`, a boolean or a number.
    Scalar(Value),
    Text(Cow<'a, str>),
    List(Vec<Self>),
    /// The fields, sorted by name. Of several with one name, the last one counts.
    #[serde(serialize_with = "as_map")]
    Object(Vec<(Cow<'a, str>, Self)>),
}

fn as_map<S: Serializer>(
    fields: &[(Cow<'_, str>, Tree<'_>)],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_map(fields.iter().map(|(name, field)| (name, field)))
}

impl<'a> Tree<'a> {
    /// Converts a [`Value`], or a reference to one. That can't fail.
    pub(crate) fn from_value(value: impl Deserializer<'a>) -> Self {
        Self::deserialize(value).unwrap_or(Self::Scalar(Value::Null))
    }

    pub(crate) fn to_value(&self) -> Value {
        serde_json::to_value(self).unwrap_or_default()
    }

    /// Returns a field of an object.
    pub(crate) fn get(&self, name: &str) -> Option<&Self> {
        let Self::Object(fields) = self else { return None };
        let at = fields.binary_search_by_key(&name, |(name, _)| name).ok()?;
        fields.get(at).map(|(_, field)| field)
    }
}

/// Parses a [`Value`] in which [`RESERVED_KEY`] is like any other key. `serde_json` itself replaces
/// an object with that key by the JSON in the key's string, or fails. Returns `null` if the text
/// isn't JSON.
pub(crate) fn parse_value(json: &str) -> Value {
    if json.contains(RESERVED_KEY) {
        return serde_json::from_str(json).as_ref().map_or_default(Tree::to_value);
    }
    serde_json::from_str(json).unwrap_or_default()
}

/// Deserializes an optional field like [`parse_value`]. A field that is present gives `Some` even
/// if it is `null`, which serde would turn into `None`.
pub(crate) fn present<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Value>, D::Error> {
    Tree::deserialize(deserializer).map(|tree| Some(tree.to_value()))
}

impl<'de> Deserialize<'de> for Tree<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Without(&[]).deserialize(deserializer)
    }
}

/// Parses a tree without some fields. Each name comes with what to skip within its field, or with
/// `None` to skip the whole field.
#[derive(Clone, Copy)]
pub(crate) struct Without(pub(crate) &'static [(&'static str, Option<Self>)]);

impl<'de> DeserializeSeed<'de> for Without {
    type Value = Tree<'de>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Tree<'de>, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Without {
    type Value = Tree<'de>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Tree<'de>, A::Error> {
        let mut fields: Vec<(Cow<'de, str>, Tree<'de>)> = Vec::new();
        while let Some(Tree::Text(name)) = object.next_key()? {
            match self.0.iter().find(|(skipped, _)| *skipped == name) {
                None => fields.push((name, object.next_value()?)),
                Some((_, Some(within))) => fields.push((name, object.next_value_seed(*within)?)),
                Some((_, None)) => drop(object.next_value::<IgnoredAny>()?),
            }
        }

        // The usual case: the API server sends the fields sorted, and without duplicates.
        if fields.is_sorted_by(|(one, _), (next, _)| one < next) {
            return Ok(Tree::Object(fields));
        }

        fields.sort_by(|(one, _), (other, _)| one.cmp(other));
        // The last of equal names must win, but `dedup_by` drops `later`. Hence the swap.
        fields.dedup_by(|later, kept| {
            let is_duplicate = later.0 == kept.0;
            if is_duplicate {
                mem::swap(later, kept);
            }
            is_duplicate
        });
        Ok(Tree::Object(fields))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Tree<'de>, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(list)).map(Tree::List)
    }

    fn visit_borrowed_str<E: Error>(self, text: &'de str) -> Result<Tree<'de>, E> {
        Ok(Tree::Text(text.into()))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Tree<'de>, E> {
        Ok(Tree::Text(text.to_owned().into()))
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Tree<'de>, E> {
        Ok(Tree::Scalar(number.into()))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Tree<'de>, E> {
        Ok(Tree::Scalar(number.into()))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<Tree<'de>, E> {
        Ok(Tree::Scalar(number.into()))
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Tree<'de>, E> {
        Ok(Tree::Scalar(value.into()))
    }

    fn visit_unit<E: Error>(self) -> Result<Tree<'de>, E> {
        Ok(Tree::Scalar(Value::Null))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Returns JSON with unsorted and duplicate keys, escapes, white space and odd numbers.
    fn json() -> impl Strategy<Value = String> {
        let text = r#""(a|b|Z|é|😀|\\u0061|\\uFFFF|\\n|\\/|\\"){0,2}""#;
        let scalar = "null|true|-?(0|1|1\\.0|1E2|0\\.1|18446744073709551615|18446744073709551616)";
        prop_oneof![text, scalar].prop_recursive(3, 40, 6, move |inner| {
            let field = (text, inner.clone()).prop_map(|(name, value)| format!("{name} : {value}"));
            prop_oneof![
                prop::collection::vec(inner, 0..3)
                    .prop_map(|items| format!("[{}]", items.join(", "))),
                prop::collection::vec(field, 0..8)
                    .prop_map(|fields| format!("{{{}}}", fields.join(",\n"))),
            ]
        })
    }

    proptest! {
        // The hashes in audit records depend on it.
        #[test]
        fn tree_is_written_like_a_value(json in json()) {
            let (tree, value): (Tree<'_>, Value) =
                (serde_json::from_str(&json).unwrap(), serde_json::from_str(&json).unwrap());
            prop_assert_eq!(serde_json::to_string(&tree).unwrap(), value.to_string());
            prop_assert_eq!(&tree, &Tree::from_value(&value));
            for (name, field) in value.as_object().into_iter().flatten() {
                prop_assert_eq!(&tree.get(name).unwrap().to_value(), field);
            }
        }
    }
}
