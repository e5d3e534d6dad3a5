//! Reads kubeconfig files as kubectl does, and finds their entries.
//!
//! A kubeconfig has credentials, so an error names a line or a field, and never a value. The errors
//! of the parsers do quote values, so none of them is passed on.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use serde_saphyr::options::DuplicateKeyPolicy;
use zeroize::Zeroizing;

use super::ConnectError;
use crate::base::text::file::FileText;

/// A kubeconfig file, without the fields that are empty.
pub(super) struct File {
    path: PathBuf,
    fields: Map<String, Value>,
}

/// A cluster, a context or a user.
pub(super) struct Entry<'f> {
    file: &'f File,
    /// The entry's path in the file, such as `users[0].user`.
    place: String,
    fields: Map<String, Value>,
}

impl File {
    pub(super) fn read(path: &Path) -> Result<Self, ConnectError> {
        let mut file = Self { path: path.to_owned(), fields: Map::new() };
        let text = FileText::read(path).and_then(FileText::exact).map(Zeroizing::new);
        let text = text.map_err(|error| file.error(error))?;

        let options = serde_saphyr::options! { duplicate_keys: DuplicateKeyPolicy::LastWins };
        // kubectl reads only the first document.
        let first =
            serde_saphyr::read_with_options::<_, Value>(&mut text.as_bytes(), options).next();
        match first {
            None | Some(Ok(Value::Null)) => {}
            Some(Ok(Value::Object(fields))) => file.fields = without_empty(fields),
            Some(Ok(_)) => return Err(file.error("it is no mapping with clusters and contexts")),
            Some(Err(error)) => {
                let place = error.location().map_or_default(|place| {
                    format!(" at line {}, column {}", place.line(), place.column())
                });
                return Err(file.error(format!("invalid YAML{place}")));
            }
        }

        for list in ["clusters", "contexts", "users"] {
            if file.fields.get(list).is_some_and(|value| !value.is_array()) {
                return Err(file.error(format!("{list} is no list")));
            }
        }
        Ok(file)
    }

    pub(super) fn current_context(&self) -> Option<&str> {
        self.fields.get("current-context")?.as_str()
    }

    pub(super) fn error(&self, cause: impl Display) -> ConnectError {
        ConnectError::Kubeconfig { path: self.path.clone(), cause: cause.to_string() }
    }

    /// Finds the `cluster`, `context` or `user` with a name.
    pub(super) fn find(&self, kind: &str, name: &str) -> Option<Entry<'_>> {
        let list = self.fields.get(&format!("{kind}s"))?.as_array()?;
        // An entry without a name has the empty name.
        let has_name =
            |named: &Value| named.get("name").map_or(Some(""), Value::as_str) == Some(name);
        let (index, named) = list.iter().enumerate().find(|(_, named)| has_name(named))?;

        let mut fields = named.get(kind).and_then(Value::as_object).cloned().unwrap_or_default();
        // Incomplete extensions are dropped: kube requires both fields, and kubectl neither.
        if let Some(Value::Array(extensions)) = fields.get_mut("extensions") {
            extensions.retain(|item| item.get("name").is_some() && item.get("extension").is_some());
        }
        Some(Entry {
            file: self,
            place: format!("{kind}s[{index}].{kind}"),
            fields: without_empty(fields),
        })
    }
}

/// Removes the fields that are null or an empty string, in nested mappings too. Go doesn't
/// distinguish them from missing fields.
fn without_empty(mut fields: Map<String, Value>) -> Map<String, Value> {
    fields.retain(|_, value| !value.is_null() && value.as_str() != Some(""));
    for value in fields.values_mut() {
        if let Value::Object(inner) = value {
            *inner = without_empty(std::mem::take(inner));
        }
    }
    fields
}

impl Entry<'_> {
    pub(super) fn error(&self, field: &str, cause: impl Display) -> ConnectError {
        self.file.error(format!("{}.{field}: {cause}", self.place))
    }

    /// Returns a field that must be a string.
    pub(super) fn text(&self, field: &str) -> Result<Option<&str>, ConnectError> {
        let value = self.fields.get(field);
        value
            .map(|value| value.as_str().ok_or_else(|| self.error(field, "is no string")))
            .transpose()
    }

    /// Converts the entry to a type whose fields are all optional.
    pub(super) fn parse<T: DeserializeOwned>(&self) -> Result<T, ConnectError> {
        serde_json::from_value(Value::Object(self.fields.clone())).map_err(|_| {
            // serde's error may quote a value. So each field is parsed alone to find the invalid
            // one, which works because all others are optional.
            let is_invalid = |(field, value): &(&String, &Value)| {
                serde_json::from_value::<T>(json!({ field.as_str(): value })).is_err()
            };
            let field = self.fields.iter().find(is_invalid).map_or("", |(field, _)| field.as_str());
            self.error(field, "has a value of the wrong type, or lacks one")
        })
    }

    /// Resolves a path, which is relative to the entry's file.
    pub(super) fn resolve(&self, path: &str) -> PathBuf {
        self.file.path.parent().unwrap_or_else(|| Path::new("")).join(path)
    }

    /// Parses the PEM of a field such as `client-key`: the Base64 in `client-key-data`, or else the
    /// file that `client-key` names.
    pub(super) fn read_pem<T, E: Display>(
        &self,
        field: &str,
        parse: impl Fn(&[u8]) -> Result<T, E>,
    ) -> Result<Option<T>, ConnectError> {
        let data_field = format!("{field}-data");
        let (used_field, pem) = if let Some(data) = self.text(&data_field)? {
            let bytes = STANDARD.decode(data.replace(['\r', '\n'], "")).map(Zeroizing::new);
            let bytes = bytes.map_err(|_| self.error(&data_field, "isn't Base64"))?;
            (data_field.as_str(), FileText::decode(&bytes).into_pem())
        } else if let Some(path) = self.text(field)? {
            let pem = FileText::read_pem(&self.resolve(path));
            (
                field,
                pem.map_err(|error| self.error(field, format!("can't read the file: {error}")))?,
            )
        } else {
            return Ok(None);
        };

        parse(&Zeroizing::new(pem)).map(Some).map_err(|error| self.error(used_field, error))
    }
}
