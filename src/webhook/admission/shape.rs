//! Measures the depth and the number of values of unparsed JSON, so that a hostile body is rejected
//! before it is parsed. The same pass finds two bulky values that the parser can leave out:
//! `metadata.managedFields`, and kubectl's last-applied annotation.

use std::ops::Range;

use super::last_applied::skip_quoted_json;
use super::managed_fields::{skip_list, skip_plain_bytes};
use crate::etcd::annotations::LAST_APPLIED;

/// Nesting depth of an object's `metadata` in a review: within the review, `request` and the
/// object.
const METADATA_DEPTH: usize = 4;
const ANNOTATIONS_DEPTH: usize = METADATA_DEPTH + 1;

/// The properties that make a text expensive to parse.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ParseCost {
    /// Maximum nesting depth of arrays and objects.
    pub(super) depth: usize,
    /// Minimum number of values: one for each comma, array and object.
    pub(super) values: usize,
    /// For a review: the bytes between the brackets of each `metadata.managedFields` that this pass
    /// has found to be valid JSON.
    pub(super) managed_fields: Vec<Range<usize>>,
    /// Likewise, the bytes between the quotes of each last-applied annotation.
    pub(super) last_applied: Vec<Range<usize>>,
}

/// Measures a text, which needn't be valid JSON.
pub(super) fn shape(json: &[u8]) -> ParseCost {
    let mut shape = ParseCost::default();
    let mut depth = 0_usize;
    let mut is_in_metadata = false;
    let mut is_in_annotations = false;
    let mut rest = json;
    while let Some((byte, after)) = rest.split_first() {
        let start = json.len() - rest.len();
        let (before, from_byte) = json.split_at(start);
        rest = after;
        match byte {
            b'"' if depth == ANNOTATIONS_DEPTH
                && is_in_annotations
                && ends_with_key(before, LAST_APPLIED)
                && let Some(after_annotation) = skip_quoted_json(rest) =>
            {
                let closing_quote = json.len() - after_annotation.len() - 1;
                shape.last_applied.push(start + 1..closing_quote);
                rest = after_annotation;
            }
            b'"' => rest = after_string(rest),
            b'[' if depth == METADATA_DEPTH
                && is_in_metadata
                && ends_with_key(before, "managedFields")
                && let Some(list) = skip_list(from_byte) =>
            {
                shape.depth = shape.depth.max(depth + list.depth);
                shape.values += list.values;
                let closing_bracket = start + list.bytes - 1;
                shape.managed_fields.push(start + 1..closing_bracket);
                rest = from_byte.get(list.bytes..).unwrap_or_default();
            }
            b'{' | b'[' => {
                depth += 1;
                shape.depth = shape.depth.max(depth);
                shape.values += 1;
                if depth == METADATA_DEPTH {
                    is_in_metadata = ends_with_key(before, "metadata");
                } else if depth == ANNOTATIONS_DEPTH {
                    is_in_annotations = is_in_metadata && ends_with_key(before, "annotations");
                }
            }
            b'}' | b']' => depth = depth.saturating_sub(1),
            b',' => shape.values += 1,
            _ => {}
        }
    }

    shape
}

/// Whether JSON ends with `{"key":` or `,"key":`. The brace or comma rules out a longer key with an
/// escaped quote, such as `"x\"key":`.
fn ends_with_key(json: &[u8], key: &str) -> bool {
    let Some(json) = json.strip_suffix(b"\":") else { return false };
    matches!(json.strip_suffix(key.as_bytes()), Some([.., b'{' | b',', b'"']))
}

/// Returns what follows a string, which needn't be valid. `json` begins after the opening quote.
fn after_string(mut json: &[u8]) -> &[u8] {
    loop {
        json = match skip_plain_bytes(json) {
            [] => return &[],
            [b'"', after @ ..] => return after,
            [b'\\', _, rest @ ..] | [_, rest @ ..] => rest,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brackets_in_strings_do_not_count() {
        for (json, depth, values) in [
            ("", 0, 0),
            ("{}", 1, 1),
            (r#"{"a": [[]], "b": {}}"#, 3, 5),
            (r#"["[[[[", "\"[[[", "\\"]"#, 1, 3),
            (r#"["\\\"[[", [1]]"#, 2, 3),
            (r#"["open [[,,"#, 1, 1),
        ] {
            let expected = ParseCost { depth, values, ..ParseCost::default() };
            assert_eq!(shape(json.as_bytes()), expected, "{json}");
        }
    }

    #[test]
    fn skipped_managed_fields_count_as_others_do() {
        let list = r#"[{"a":"[,","b":{"c":{},"d":{}}},{}]"#;
        let review =
            |key| format!(r#"{{"request":{{"object":{{"metadata":{{"{key}":{list},"e":[]}}}}}}}}"#);

        let skipped = shape(review("managedFields").as_bytes());

        assert_eq!(skipped.managed_fields.len(), 1);
        assert_eq!(
            ParseCost { managed_fields: Vec::new(), ..skipped },
            shape(review("other").as_bytes())
        );
    }
}
