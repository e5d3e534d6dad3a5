//! Encodes everything that is stored on a volume or exchanged between the controller and the
//! agents.
//!
//! Both sides may be of different releases: an upgrade replaces the pods one by one, and may be
//! rolled back. So a reader ignores unknown fields, fields that are added later have a default, and
//! each text carries a format version. The version increases only if an older reader would
//! misinterpret the fields that it knows.

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// The highest version that this release reads, and the version that this release writes.
const CURRENT_VERSION: u32 = 1;

#[derive(Serialize)]
struct VersionedView<'a, T> {
    format: u32,
    #[serde(flatten)]
    content: &'a T,
}

#[derive(Deserialize)]
struct Versioned<T> {
    #[serde(default = "current", rename = "format", deserialize_with = "supported")]
    _format: u32,
    #[serde(flatten)]
    content: T,
}

const fn current() -> u32 {
    CURRENT_VERSION
}

fn supported<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    let format = u32::deserialize(deserializer)?;
    if format <= CURRENT_VERSION {
        return Ok(format);
    }
    Err(D::Error::custom(LaterFormatError(format.into())))
}

/// Writes a value as JSON, with the format version.
pub fn encode<T: Serialize>(content: &T) -> String {
    // This can't fail: serde_json rejects only maps whose keys aren't strings, and these types have
    // none.
    serde_json::to_string(&VersionedView { format: CURRENT_VERSION, content }).unwrap_or_default()
}

/// Writes a value like [`encode`], but indented for people.
pub(crate) fn encode_pretty<T: Serialize>(content: &T) -> String {
    serde_json::to_string_pretty(&VersionedView { format: CURRENT_VERSION, content })
        .unwrap_or_default()
}

/// Reads a value. The error explains what is wrong with the text.
pub fn decode<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    serde_json::from_str::<Versioned<T>>(text)
        .map(|read| read.content)
        .map_err(|error| error.to_string())
}

/// A text has a format that only a later release can read.
#[derive(Debug, thiserror::Error)]
#[error("it has format {0}, and this release of etcd-warden reads up to format {max}: use a later \
         release", max = CURRENT_VERSION)]
pub(crate) struct LaterFormatError(u64);

/// Fails for a text that has a later format, and so must not be overwritten.
pub(crate) fn check_version(text: &str) -> Result<(), LaterFormatError> {
    let Ok(fields) = serde_json::from_str::<Value>(text) else { return Ok(()) };
    match fields.get("format").and_then(Value::as_u64) {
        Some(format) if format > u64::from(CURRENT_VERSION) => Err(LaterFormatError(format)),
        _ => Ok(()),
    }
}

/// Reads a field that may have a value which only later releases know. Such a value counts as
/// missing.
pub(crate) fn known<'de, D: Deserializer<'de>, T: DeserializeOwned + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(serde_json::from_value(Value::deserialize(deserializer)?).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    struct Sample {
        number: u64,
        #[serde(default, deserialize_with = "known")]
        later: Option<bool>,
    }

    #[test]
    fn decode_ignores_unknown_fields_and_rejects_later_format() {
        let sample = Sample { number: u64::MAX, later: Some(true) };
        assert_eq!(encode(&sample), r#"{"format":1,"number":18446744073709551615,"later":true}"#);
        assert_eq!(decode(&encode(&sample)), Ok(sample));
        assert_eq!(decode(r#"{"number":1,"more":{}}"#), Ok(Sample { number: 1, later: None }));
        assert_eq!(
            decode(r#"{"number":1,"later":"sometimes"}"#),
            Ok(Sample { number: 1, later: None })
        );

        let error = decode::<Sample>(r#"{"format":2,"number":1}"#).unwrap_err();
        assert!(error.contains("format 2"), "{error}");
        assert!(error.contains("later release"), "{error}");
        assert!(decode::<Sample>("").is_err());
    }
}
