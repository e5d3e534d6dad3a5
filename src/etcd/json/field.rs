//! A field of a JSON object: absent, of the wrong type, or set.

use serde::de::{Deserialize, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Serialize, Serializer};
use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

/// The value of a field. `null` counts as absent, as in the API server.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Field<T> {
    /// No value, or `null`.
    #[default]
    Absent,
    /// A value of the wrong JSON type.
    Wrong(Box<Wrong>),
    /// A value of the right type.
    Set(T),
}

impl<T> Field<T> {
    /// Returns the value, or `None` if the field is absent or has the wrong type.
    pub fn get(&self) -> Option<&T> {
        match self {
            Self::Set(value) => Some(value),
            Self::Absent | Self::Wrong(_) => None,
        }
    }

    /// Returns the value for a change in place.
    pub(crate) fn get_mut(&mut self) -> Option<&mut T> {
        match self {
            Self::Set(value) => Some(value),
            Self::Absent | Self::Wrong(_) => None,
        }
    }

    /// Whether the field is absent.
    pub fn is_absent(&self) -> bool {
        matches!(self, Self::Absent)
    }

    /// Whether the value has the wrong JSON type.
    pub fn is_wrong(&self) -> bool {
        matches!(self, Self::Wrong(_))
    }

    /// Whether there is a value of the right type.
    pub fn is_set(&self) -> bool {
        matches!(self, Self::Set(_))
    }

    /// Returns the details if the value has the wrong type.
    pub fn wrong(&self) -> Option<&Wrong> {
        match self {
            Self::Wrong(wrong) => Some(wrong),
            Self::Absent | Self::Set(_) => None,
        }
    }
}

/// Details of a value of the wrong JSON type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wrong {
    /// The expected type, with its article: "a list of members".
    pub expected: &'static str,
    /// The type that was found: "a string".
    pub found: &'static str,
    /// The value as JSON; composite values as `{…}` and `[…]`.
    pub shown: String,
}

impl Wrong {
    /// Describes a value that was found instead of `expected`.
    #[expect(clippy::unnecessary_box_returns, reason = "a field holds it in a box")]
    pub(crate) fn new(expected: &'static str, json: &Json<'_>) -> Box<Self> {
        Box::new(Self { expected, found: json.kind(), shown: json.shown() })
    }

    /// Whether the value that was found is neither a list nor an object.
    pub(crate) fn is_scalar(&self) -> bool {
        self.found != LIST_TYPE && self.found != OBJECT_TYPE
    }
}

const LIST_TYPE: &str = "a list";
const OBJECT_TYPE: &str = "an object";

/// A scalar, or a list or an object without its content.
#[derive(Clone, Debug, PartialEq)]
pub enum Json<'a> {
    /// `null` in a list, where `null` doesn't count as absent.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A whole number that fits 64 bits with a sign.
    Integer(i64),
    /// Any other number, with the precision of a 64-bit floating-point number.
    Number(f64),
    /// A string.
    Text(Cow<'a, str>),
    /// A list.
    List,
    /// An object.
    Object,
}

impl Json<'_> {
    fn kind(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "a boolean",
            Self::Integer(_) | Self::Number(_) => "a number",
            Self::Text(_) => "a string",
            Self::List => LIST_TYPE,
            Self::Object => OBJECT_TYPE,
        }
    }

    fn shown(&self) -> String {
        match self {
            Self::Null => "null".to_owned(),
            Self::Bool(value) => value.to_string(),
            Self::Integer(value) => value.to_string(),
            Self::Number(value) => value.to_string(),
            Self::Text(text) => format!("\"{text}\""),
            Self::List => "[…]".to_owned(),
            Self::Object => "{…}".to_owned(),
        }
    }
}

/// A type that is read from one JSON type. Any other JSON type is read as [`Field::Wrong`].
///
/// By default, `scalar`, `list` and `object` skip their value and report it as wrong. An
/// implementation overrides the method for the JSON type that it accepts.
pub trait Decode<'de>: Sized {
    /// The type's name with its article, for messages: "a string".
    const EXPECTED: &'static str;

    /// Reads a value of any JSON type.
    fn decode<D: Deserializer<'de>>(deserializer: D) -> Result<Field<Self>, D::Error> {
        deserializer.deserialize_any(FieldVisitor(PhantomData))
    }

    /// Reads a scalar. Also gets [`Json::List`] or [`Json::Object`] for a value that was skipped.
    fn scalar(json: Json<'de>) -> Field<Self> {
        Field::Wrong(Wrong::new(Self::EXPECTED, &json))
    }

    /// Reads a list.
    fn list<A: SeqAccess<'de>>(mut list: A) -> Result<Field<Self>, A::Error> {
        while list.next_element::<IgnoredAny>()?.is_some() {}
        Ok(Self::scalar(Json::List))
    }

    /// Reads an object.
    fn object<A: MapAccess<'de>>(mut object: A) -> Result<Field<Self>, A::Error> {
        while object.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
        Ok(Self::scalar(Json::Object))
    }
}

impl<'de, T: Decode<'de>> Deserialize<'de> for Field<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::decode(deserializer)
    }
}

struct FieldVisitor<T>(PhantomData<T>);

impl<'de, T: Decode<'de>> Visitor<'de> for FieldVisitor<T> {
    type Value = Field<T>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(T::EXPECTED)
    }

    fn visit_unit<E: Error>(self) -> Result<Self::Value, E> {
        Ok(Field::Absent)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Self::Value, E> {
        Ok(T::scalar(Json::Bool(value)))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Self::Value, E> {
        Ok(T::scalar(Json::Integer(value)))
    }

    #[allow(clippy::cast_precision_loss)] // no field accepts a number beyond `i64` anyway
    fn visit_u64<E: Error>(self, value: u64) -> Result<Self::Value, E> {
        Ok(T::scalar(
            i64::try_from(value).map_or_else(|_| Json::Number(value as f64), Json::Integer),
        ))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Self::Value, E> {
        Ok(T::scalar(Json::Number(value)))
    }

    fn visit_borrowed_str<E: Error>(self, value: &'de str) -> Result<Self::Value, E> {
        Ok(T::scalar(Json::Text(Cow::Borrowed(value))))
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Self::Value, E> {
        Ok(T::scalar(Json::Text(Cow::Owned(value.to_owned()))))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Self::Value, A::Error> {
        T::list(list)
    }

    fn visit_map<A: MapAccess<'de>>(self, object: A) -> Result<Self::Value, A::Error> {
        T::object(object)
    }
}

/// Serializes the value for the parameters of a [`validator::ValidationError`]. An update compares
/// these parameters for the old and the new object, to tolerate a stored mistake (ratcheting).
impl<T: Serialize> Serialize for Field<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Absent => serializer.serialize_unit(),
            Self::Wrong(wrong) => serializer.serialize_str(&wrong.shown),
            Self::Set(value) => value.serialize(serializer),
        }
    }
}

/// Validates the value. A struct that is absent or has the wrong type has no fields to validate.
impl<T: validator::Validate> validator::Validate for Field<T> {
    fn validate(&self) -> Result<(), validator::ValidationErrors> {
        self.get().map_or(Ok(()), T::validate)
    }
}
