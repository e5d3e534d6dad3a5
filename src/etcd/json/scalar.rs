//! The scalar and collection types of the resource.

use super::field::{Decode, Field, Json, Wrong};
use foldhash::fast::RandomState;
use serde::de::{Error, MapAccess, SeqAccess};
use serde::{Deserialize, Deserializer, Serialize};
use std::borrow::Cow;
use std::collections::HashMap;
use std::collections::hash_map::Entry::{Occupied, Vacant};

/// A string. Without escapes, the string is borrowed from the JSON text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Text<'a>(pub Cow<'a, str>);

impl std::ops::Deref for Text<'_> {
    type Target = str;
    fn deref(&self) -> &str {
        &self.0
    }
}

impl<'de> Decode<'de> for Text<'de> {
    const EXPECTED: &'static str = "a string";

    fn scalar(json: Json<'de>) -> Field<Self> {
        match json {
            Json::Text(text) => Field::Set(Self(text)),
            other => Field::Wrong(Wrong::new(Self::EXPECTED, &other)),
        }
    }
}

impl Field<Text<'_>> {
    /// Returns the string, or `None` if the field is absent or has the wrong type.
    pub fn text(&self) -> Option<&str> {
        self.get().map(|text| &**text)
    }
}

/// An integer of the format `int32`. `3.0` is accepted too.
pub type Int32 = Int<32>;
/// An integer of the format `int64`. `3.0` is accepted too.
pub type Int64 = Int<64>;

/// A signed integer that fits `BITS` bits. `BITS` is 32 or 64.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(transparent)]
pub struct Int<const BITS: u32>(pub i64);

impl<const BITS: u32> Int<BITS> {
    /// Zero.
    pub(crate) const ZERO: Self = Self(0);

    fn fits(value: i64) -> bool {
        BITS >= i64::BITS || i32::try_from(value).is_ok()
    }
}

impl<'de, const BITS: u32> Decode<'de> for Int<BITS> {
    const EXPECTED: &'static str = if BITS == 32 {
        "a whole number that fits 32 bits"
    } else {
        "a whole number that fits 64 bits"
    };

    fn scalar(json: Json<'de>) -> Field<Self> {
        let whole = match json {
            Json::Integer(value) => Some(value),
            Json::Number(value) => to_whole_number(value),
            _ => None,
        };
        match whole {
            Some(value) if Self::fits(value) => Field::Set(Self(value)),
            _ => Field::Wrong(Wrong::new(Self::EXPECTED, &json)),
        }
    }
}

impl<const BITS: u32> Field<Int<BITS>> {
    /// Returns the number, or `None` if the field is absent or has the wrong type.
    pub fn number(&self) -> Option<i64> {
        self.get().map(|value| value.0)
    }
}

/// Converts a floating-point number to an integer. Returns `None` if the number has a fraction or
/// doesn't fit 64 bits.
// the bounds are checked first
#[allow(clippy::cast_possible_truncation, clippy::cast_precision_loss)]
fn to_whole_number(value: f64) -> Option<i64> {
    (value.fract() == 0.0 && value >= i64::MIN as f64 && value < i64::MAX as f64)
        .then_some(value as i64)
}

impl Field<bool> {
    /// Whether the field is set to `true`.
    pub(crate) fn is_true(&self) -> bool {
        self.get() == Some(&true)
    }
}

impl<'de> Decode<'de> for bool {
    const EXPECTED: &'static str = "true or false";

    fn scalar(json: Json<'de>) -> Field<Self> {
        match json {
            Json::Bool(value) => Field::Set(value),
            other => Field::Wrong(Wrong::new(Self::EXPECTED, &other)),
        }
    }
}

/// A quantity such as `8Gi`, or a whole number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum IntOrText<'a> {
    /// A whole number.
    Int(i64),
    /// A string.
    Text(Text<'a>),
}

impl IntOrText<'_> {
    /// Returns the value as text.
    pub fn as_text(&self) -> Cow<'_, str> {
        match self {
            Self::Int(value) => Cow::Owned(value.to_string()),
            Self::Text(text) => Cow::Borrowed(text),
        }
    }

    pub(super) fn to_static(&self) -> IntOrText<'static> {
        match self {
            Self::Int(number) => IntOrText::Int(*number),
            Self::Text(text) => IntOrText::Text(Text(text.to_string().into())),
        }
    }
}

impl Default for IntOrText<'_> {
    fn default() -> Self {
        Self::Int(0)
    }
}

impl<'de> Deserialize<'de> for IntOrText<'static> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let read = Field::<IntOrText<'de>>::deserialize(deserializer)?;
        let size = read.get().map(IntOrText::to_static);
        size.ok_or_else(|| D::Error::custom(format_args!("expected {}", IntOrText::EXPECTED)))
    }
}

impl<'de> Decode<'de> for IntOrText<'de> {
    const EXPECTED: &'static str = "a quantity: a string such as \"8Gi\", or a whole number";

    fn scalar(json: Json<'de>) -> Field<Self> {
        match json {
            Json::Text(text) => Field::Set(Self::Text(Text(text))),
            Json::Integer(value) => Field::Set(Self::Int(value)),
            Json::Number(number) => match to_whole_number(number) {
                Some(value) => Field::Set(Self::Int(value)),
                None => Field::Wrong(Wrong::new(Self::EXPECTED, &json)),
            },
            other => Field::Wrong(Wrong::new(Self::EXPECTED, &other)),
        }
    }
}

/// A map of strings, in the order of the manifest. If a key occurs twice, its last value counts, as
/// in the API server.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(transparent)]
pub struct StringMap<'a>(pub Vec<(Cow<'a, str>, Field<Text<'a>>)>);

impl StringMap<'_> {
    /// Returns the value of a key.
    pub fn value(&self, key: &str) -> Option<&str> {
        self.0.iter().find(|(name, _)| name == key).and_then(|(_, value)| value.text())
    }
}

impl<'de> Decode<'de> for StringMap<'de> {
    const EXPECTED: &'static str = "an object of strings";

    fn object<A: MapAccess<'de>>(mut object: A) -> Result<Field<Self>, A::Error> {
        let mut entries: Vec<(Cow<'de, str>, Field<Text<'de>>)> = Vec::new();
        let mut places: HashMap<Cow<'de, str>, usize, RandomState> = HashMap::default();
        while let Some(JsonKey(key)) = object.next_key()? {
            let value = object.next_value()?;
            match places.entry(key.clone()) {
                Occupied(place) => {
                    if let Some((_, earlier_value)) = entries.get_mut(*place.get()) {
                        *earlier_value = value;
                    }
                }
                Vacant(place) => {
                    place.insert(entries.len());
                    entries.push((key, value));
                }
            }
        }

        Ok(Field::Set(Self(entries)))
    }
}

/// A key of a JSON object. Without escapes, the key is borrowed from the JSON text.
pub(crate) struct JsonKey<'a>(pub(crate) Cow<'a, str>);

impl<'de> Deserialize<'de> for JsonKey<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct KeyVisitor;

        impl<'de> serde::de::Visitor<'de> for KeyVisitor {
            type Value = JsonKey<'de>;
            fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter.write_str("a key")
            }
            fn visit_borrowed_str<E>(self, key: &'de str) -> Result<Self::Value, E> {
                Ok(JsonKey(Cow::Borrowed(key)))
            }
            fn visit_str<E>(self, key: &str) -> Result<Self::Value, E> {
                Ok(JsonKey(Cow::Owned(key.to_owned())))
            }
        }
        deserializer.deserialize_str(KeyVisitor)
    }
}

/// Reads a list. `null` in a list counts as a value of the wrong type.
impl<'de, T: Decode<'de>> Decode<'de> for Vec<Field<T>> {
    const EXPECTED: &'static str = "a list";

    fn list<A: SeqAccess<'de>>(mut list: A) -> Result<Field<Self>, A::Error> {
        let mut items = Self::with_capacity(list.size_hint().unwrap_or(0));
        while let Some(item) = list.next_element::<Field<T>>()? {
            items.push(match item {
                Field::Absent => Field::Wrong(Wrong::new(T::EXPECTED, &Json::Null)),
                read => read,
            });
        }
        Ok(Field::Set(items))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read<'a, T: Decode<'a>>(json: &'a str) -> Field<T> {
        serde_json::from_str(json).unwrap()
    }

    #[test]
    fn integers_follow_the_format() {
        for (json, int32, int64) in [
            ("3", Some(3), Some(3)),
            ("3.0", Some(3), Some(3)),
            ("-1", Some(-1), Some(-1)),
            ("1e3", Some(1000), Some(1000)),
            ("3.5", None, None),
            ("2147483647", Some(2_147_483_647), Some(2_147_483_647)),
            ("2147483648", None, Some(2_147_483_648)),
            ("9223372036854775807", None, Some(i64::MAX)),
            ("9223372036854775808", None, None),
            ("99999999999999999999999999", None, None),
            ("\"3\"", None, None),
            ("true", None, None),
            ("[3]", None, None),
            ("null", None, None),
        ] {
            assert_eq!(read::<Int32>(json).number(), int32, "{json} as int32");
            assert_eq!(read::<Int64>(json).number(), int64, "{json} as int64");
        }
    }

    #[test]
    fn null_is_absent_but_wrong_in_a_list() {
        assert!(read::<Text<'_>>("null").is_absent());
        let list = read::<Vec<Field<Text<'_>>>>(r#"["a", null]"#);
        let items = list.get().unwrap();
        assert_eq!(items[0].text(), Some("a"));
        assert_eq!(items[1].wrong().unwrap().found, "null");
    }

    #[test]
    fn last_value_of_a_duplicate_key_counts() {
        let map = read::<StringMap<'_>>(r#"{"a": "1", "b": "2", "a": "3"}"#);
        let map = map.get().unwrap();
        assert_eq!((map.value("a"), map.0.len()), (Some("3"), 2));
    }

    #[test]
    fn string_without_escapes_is_borrowed() {
        assert!(matches!(read::<Text<'_>>(r#""plain""#).get().unwrap().0, Cow::Borrowed("plain")));
        assert_eq!(read::<Text<'_>>(r#""a\u0000b""#).text(), Some("a\0b"));
    }
}
