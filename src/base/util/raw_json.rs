//! A JSON value that is kept as its text.
//!
//! `serde_json`'s own `RawValue` rejects an object that begins with [`RESERVED_KEY`]. Any tenant can
//! write that key into a map of an Etcd, and would so end the watch of all Etcds. [`RawJson`] asks
//! `serde_json` for the text in the same way as `RawValue` does, and accepts any JSON.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{Error, IgnoredAny, MapAccess, Visitor};
use serde::ser::SerializeStruct as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The name by which `serde_json` recognises a raw value.
pub(crate) const RESERVED_KEY: &str = "$serde_json::private::RawValue";

/// The text of one JSON value, of any depth. `T` is `&str` or `String`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RawJson<T>(T);

impl<'a> RawJson<&'a str> {
    pub(crate) const fn text(self) -> &'a str {
        self.0
    }
}

impl RawJson<String> {
    /// Writes a value as JSON without white space.
    pub(crate) fn from_serializable(value: &impl Serialize) -> serde_json::Result<Self> {
        serde_json::to_string(value).map(Self)
    }

    pub(crate) fn text(&self) -> &str {
        &self.0
    }

    pub(crate) fn as_borrowed(&self) -> RawJson<&str> {
        RawJson(&self.0)
    }
}

impl<T: AsRef<str>> Serialize for RawJson<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut raw = serializer.serialize_struct(RESERVED_KEY, 1)?;
        raw.serialize_field(RESERVED_KEY, self.0.as_ref())?;
        raw.end()
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for RawJson<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_newtype_struct(RESERVED_KEY, TextVisitor(PhantomData)).map(Self)
    }
}

struct TextVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for TextVisitor<T> {
    type Value = T;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JSON")
    }

    /// `serde_json` has checked the syntax, and passes the text as the only entry of a map.
    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<T, A::Error> {
        let entry = map.next_entry::<IgnoredAny, T>()?;
        entry.map(|(_, text)| text).ok_or_else(|| A::Error::missing_field(RESERVED_KEY))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_json_is_read_and_written_unchanged() {
        let deep = "[".repeat(500) + &"]".repeat(500);
        let reserved = format!(r#"{{"a": {{"{RESERVED_KEY}": "x"}}}}"#);
        for text in ["null", "1e400", r#""a\u0062""#, &deep, &reserved] {
            let list = format!("[{text},1]");
            let items: Vec<RawJson<&str>> = serde_json::from_str(&list).unwrap();
            assert_eq!(items[0].text(), text);
            assert_eq!(serde_json::to_string(&items).unwrap(), list);
        }
    }

    #[test]
    fn text_that_is_no_json_is_rejected() {
        for text in ["", "{", "[1,]", r#"1,"role":"admin""#] {
            assert!(serde_json::from_str::<RawJson<String>>(text).is_err(), "{text}");
        }
    }
}
