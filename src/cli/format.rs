//! The formats of `--output`.

use clap::ValueEnum;

use super::CommandError;
use crate::base::text::{is_unsafe, printable_json};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Output {
    Text,
    Json,
    Yaml,
}

impl Output {
    /// Serializes a value as JSON or YAML. Returns `None` for text, which the caller formats.
    pub(super) fn document(
        self,
        value: &impl serde::Serialize,
    ) -> Result<Option<String>, CommandError> {
        match self {
            Self::Text => Ok(None),
            Self::Json => pretty_json(value).map(Some),
            Self::Yaml => printable_yaml(value).map(Some),
        }
    }
}

/// Returns a document as indented JSON.
pub(super) fn pretty_json(value: &impl serde::Serialize) -> Result<String, CommandError> {
    let json = serde_json::to_vec_pretty(value);
    let json = json.map_err(|error| CommandError::Failed(format!("can't write JSON: {error}")))?;
    Ok(json_line(&json))
}

/// Returns JSON for a terminal, with a line break.
pub(super) fn json_line(json: &[u8]) -> String {
    String::from_utf8_lossy(&printable_json(json)).into_owned() + "\n"
}

/// Returns a record or a document as YAML.
pub(super) fn yaml(value: &impl serde::Serialize) -> Result<String, CommandError> {
    serde_saphyr::to_string(value)
        .map_err(|error| CommandError::Failed(format!("can't write YAML: {error}")))
}

/// Returns a document as YAML for a terminal. A document with characters that a terminal would
/// interpret is returned as JSON, which is YAML too, and can escape these characters.
pub(super) fn printable_yaml(value: &impl serde::Serialize) -> Result<String, CommandError> {
    let text = yaml(value)?;
    let needs_escape = |character| character != '\n' && is_unsafe(character);
    if text.contains(needs_escape) { pretty_json(value) } else { Ok(text) }
}

/// Returns one item of a YAML list, so that a list can be printed item by item.
pub(super) fn yaml_item(value: &impl serde::Serialize) -> Result<String, CommandError> {
    let text = printable_yaml(value)?;
    Ok(format!("- {}\n", text.strip_suffix('\n').unwrap_or(&text).replace('\n', "\n  ")))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn items_in_yaml_are_read_as_they_were() {
        let texts = [
            "12e45678",
            "0123",
            "no",
            "null",
            "",
            "a: b",
            "two\nlines\n\n",
            "\u{1b}[2J",
            "\u{202e}",
        ];
        let items = texts.map(|text| json!({"id": 1, "text": text}));
        let list: String = items.iter().map(|item| yaml_item(item).unwrap()).collect();
        assert_eq!(serde_saphyr::from_str::<Value>(&list).unwrap(), json!(items), "{list}");
    }
}
