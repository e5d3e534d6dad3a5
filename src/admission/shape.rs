//! Measures the depth and the size of unparsed JSON.

use memchr::memchr2;

/// The properties that make a text expensive to parse.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Shape {
    /// Maximum nesting depth of arrays and objects.
    pub(super) depth: usize,
    /// Minimum number of values: one for each comma, array and object.
    pub(super) values: usize,
}

/// Measures a text, which needn't be valid JSON.
pub(super) fn shape(json: &[u8]) -> Shape {
    let mut shape = Shape::default();
    let mut depth = 0_usize;
    let mut at = 0;
    while let Some(byte) = json.get(at) {
        at += 1;
        match byte {
            b'"' => at = end_of_string(json, at),
            b'{' | b'[' => {
                depth += 1;
                shape.depth = shape.depth.max(depth);
                shape.values += 1;
            }
            b'}' | b']' => depth = depth.saturating_sub(1),
            b',' => shape.values += 1,
            _ => {}
        }
    }

    shape
}

/// Returns the index after the closing quote of the string whose content begins at `from`.
fn end_of_string(json: &[u8], from: usize) -> usize {
    let mut at = from;
    while let Some(found) = json.get(at..).and_then(|rest| memchr2(b'"', b'\\', rest)) {
        at += found;
        if json.get(at) == Some(&b'"') {
            return at + 1;
        }
        at += 2; // skips the backslash and the escaped character
    }

    json.len()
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
            assert_eq!(shape(json.as_bytes()), Shape { depth, values }, "{json}");
        }
    }
}
